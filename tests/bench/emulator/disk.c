/*
 * A worker's cache without bytes.  The linker puts these functions in front of
 * a real store (--wrap).  Cached files are rows of a table here, and read as
 * zeros.  They must fit in one page of the store.  Drafts, and anything else
 * that is not in the table, go to the real store.
 */

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "emulator.h"

#define CAPACITY      (UINT64_C(4) << 40)
#define REAL_CAPACITY (UINT64_C(64) << 20)

/* Declares a wrapper, and the function behind it. */
#define WRAP(name) extern typeof(name) __wrap_##name, __real_##name

WRAP(store_drop);
WRAP(store_file_state);
WRAP(store_fill);
WRAP(store_has_any);
WRAP(store_list_files);
WRAP(store_present);
WRAP(store_read);
WRAP(store_set_rules);
WRAP(store_take_changes);
WRAP(store_totals);
WRAP(store_try_read);

typedef void (*change_fn)(void *owner, uint64_t file, enum store_change what);

struct disk {
	struct map files; /* id -> length, which is not 0 */
	uint64_t bytes;
	struct map changed; /* the set of files not yet reported */
};

static struct map disks; /* struct store -> struct disk */
static uint64_t fills;

static struct disk *disk_of(const struct store *s)
{
	return map_get(&disks, (uintptr_t)s);
}

static uint64_t disk_length(const struct store *s, uint64_t file)
{
	const struct disk *d = disk_of(s);

	return d ? (uintptr_t)map_get(&d->files, file) : 0;
}

static void disk_add(struct disk *d, uint64_t file, uint64_t length)
{
	if (!map_put(&d->files, file, (void *)(uintptr_t)length))
		d->bytes += length;
	map_put(&d->changed, file, d);
}

struct store *disk_open(const char *dir)
{
	const struct store_dir store_dir = {
		.path = mem_printf("%s/cache", dir),
		.capacity = REAL_CAPACITY,
	};
	const struct store_options o = {
		.dirs = &store_dir,
		.n_dirs = 1,
		.evictor = "retain",
		.loop = emulator.loop,
	};
	struct store *s;
	struct err err;

	emulator_check(store_open(&s, &o, &err), &err);
	map_put(&disks, (uintptr_t)s, mem_alloc(sizeof(struct disk)));
	return s;
}

uint64_t disk_adopt(struct store *store, const char *path)
{
	FILE *list = fopen(path, "re");
	uint64_t id, n = 0;

	if (!list)
		return 0;
	for (; fread(&id, sizeof(id), 1, list) == 1; n++)
		disk_add(disk_of(store), id, EMULATED_FILE_BYTES);
	fclose(list);
	unlink(path);
	return n;
}

uint64_t disk_count_fills(void)
{
	return fills;
}

/* ---- contents ---- */

static void on_filled(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	req->done(req, (ssize_t)req->len);
}

void __wrap_store_fill(struct store *s, struct store_req *req,
		       store_done_fn done)
{
	assert(req->len == req->file_size && req->len <= STORE_PAGE);
	disk_add(disk_of(s), req->file, req->len);
	fills++;
	req->done = done;
	loop_post(req->loop, &req->task, on_filled);
}

uint64_t __wrap_store_present(struct store *s, uint64_t file, uint64_t offset,
			      uint64_t len)
{
	const uint64_t length = disk_length(s, file);

	if (offset >= length)
		return __real_store_present(s, file, offset, len);
	return length - offset < len ? length - offset : len;
}

bool __wrap_store_has_any(struct store *s, uint64_t file, uint64_t offset,
			  uint64_t len)
{
	return offset < disk_length(s, file) ||
	       __real_store_has_any(s, file, offset, len);
}

ssize_t __wrap_store_try_read(struct store *s, struct store_req *req)
{
	size_t len;

	if (!disk_length(s, req->file))
		return __real_store_try_read(s, req);
	len = __wrap_store_present(s, req->file, req->offset, req->len);
	memset(req->buf, 0, len);
	return (ssize_t)len;
}

static void on_read(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	req->done(req, __wrap_store_try_read(req->store, req));
}

void __wrap_store_read(struct store *s, struct store_req *req,
		       store_done_fn done)
{
	if (!disk_length(s, req->file)) {
		__real_store_read(s, req, done);
		return;
	}
	req->store = s;
	req->done = done;
	loop_post(req->loop, &req->task, on_read);
}

uint64_t __wrap_store_drop(struct store *s, uint64_t file)
{
	const uint64_t length = disk_length(s, file);
	struct disk *d = disk_of(s);

	if (!length)
		return __real_store_drop(s, file);
	map_remove(&d->files, file);
	map_put(&d->changed, file, d);
	d->bytes -= length;
	return length;
}

/* ---- states and reports ---- */

/* Nothing is ever evicted, so policies need not be kept. */
bool __wrap_store_set_rules(struct store *s, uint64_t file,
			    const struct store_rules *rules)
{
	return disk_length(s, file) || __real_store_set_rules(s, file, rules);
}

int __wrap_store_file_state(struct store *s, uint64_t file,
			    struct store_file_state *out)
{
	const uint64_t length = disk_length(s, file);

	if (!length)
		return __real_store_file_state(s, file, out);
	*out = (struct store_file_state){
		.size = length,
		.present = length,
		.complete = true,
		.verified = true,
		.tier = TIER_SSD,
		.dir = "emulated",
	};
	return 0;
}

void __wrap_store_totals(struct store *s, struct store_totals *out)
{
	const struct disk *d = disk_of(s);

	__real_store_totals(s, out);
	if (!d)
		return;
	out->capacity = CAPACITY;
	out->used += d->bytes;
	out->files += d->files.used;
}

void __wrap_store_take_changes(struct store *s, change_fn fn, void *owner)
{
	struct disk *d = disk_of(s);
	struct map changed = d->changed;
	const struct map_slot *slot;
	size_t at = 0;

	map_init(&d->changed);
	while ((slot = map_next(&changed, &at)))
		fn(owner, slot->key,
		   disk_length(s, slot->key) ? STORE_COMPLETE : STORE_REMOVED);
	map_close(&changed);
	__real_store_take_changes(s, fn, owner);
}

void __wrap_store_list_files(struct store *s, change_fn fn, void *owner)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&disk_of(s)->files, &at)))
		fn(owner, slot->key, STORE_COMPLETE);
	__real_store_list_files(s, fn, owner);
}
