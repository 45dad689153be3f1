/*
 * Implements the table of open files: one stored entry per file handle, and an
 * index by version that each process rebuilds at startup.
 */
#include "fuse/nodes/open_files.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/mem.h"
#include "fuse/session/memory_file.h"
#include "wire/acl_flags.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

#define REPORT_RETRY_MS 250

/* A handle is a sequence number, followed by the index of its entry. */
#define INDEX_BITS    18
#define INDEX(handle) ((uint32_t)((handle) & ((UINT64_C(1) << INDEX_BITS) - 1)))
static_assert(OPEN_FILES_MAX == 1 << INDEX_BITS, "INDEX_BITS is wrong");

/* Stored in the memory file.  Existing fields must keep their offsets and
 * sizes, so add new ones only at the end. */
struct open_table {
	uint64_t last;        /* the number of the last handle */
	_Atomic uint32_t end; /* Entries from this index on were never used. */
	uint32_t overflowed;  /* An open was not recorded. */
	_Atomic int32_t last_backing;
	/* Set before an entry with this backing file is added or removed. */
	_Atomic int32_t loose_backing;
	uint32_t reserved[10];
	struct open_entry {
		_Atomic uint64_t handle; /* 0: unused; written last */
		uint64_t id, length, mtime_ns;
		uint32_t mode, uid, gid, how;
	} at[OPEN_FILES_MAX];
	struct backing backings[OPEN_FILES_MAX]; /* one for each entry */
	uint64_t uniques[OPEN_FILES_MAX];        /* of the OPEN that made it */
	struct {
		uint64_t ino, ctime_ns;
	} more[OPEN_FILES_MAX];
};

static_assert(sizeof(struct open_table) <= MEMORY_LONG_REQUESTS / 2,
	      "the table of open files overlaps the next region");

/* A version that is open, once or several times. */
struct open_file {
	struct attr attr;
	struct backing backing;
	struct open_counts opens;
};

static void schedule_report(struct open_files *o, uint64_t delay_ms);

static void on_report(struct timer *t)
{
	struct open_files *o = container_of(t, struct open_files, timer);
	struct client_file *files;
	const struct open_file *f;
	struct map_slot *slot;
	size_t at = 0, n = 0;

	o->report_scheduled = false;
	if (o->by_id.used == 0)
		return;
	/* A new process must not skip its first report, or versions that were
	 * replaced while open could be released before the next one. */
	if (!client_knows_workers(o->client)) {
		schedule_report(o, REPORT_RETRY_MS);
		return;
	}
	files = mem_array(o->by_id.used, sizeof(*files));
	while ((slot = map_next(&o->by_id, &at))) {
		f = slot->value;
		if (!f->attr.mode ||
		    (o->has_own_copy && o->has_own_copy(o, f->attr.id)))
			continue;
		files[n] = (struct client_file){ f->attr.id, f->attr.length };
		if (o->reads)
			o->reads(o, &files[n]);
		n += files[n].id != 0;
	}
	client_in_use(o->client, files, n);
	free(files);
	schedule_report(o, client_in_use_ms(o->client));
}

static void schedule_report(struct open_files *o, uint64_t delay_ms)
{
	if (o->report_scheduled)
		return;
	o->report_scheduled = true;
	loop_timer_start(o->loop, &o->timer, delay_ms, on_report);
}

static void note_open(struct open_files *o, const struct attr *a,
		      struct backing backing)
{
	struct open_file *f = map_get(&o->by_id, a->id);

	if (!f) {
		f = mem_alloc(sizeof(*f));
		map_put(&o->by_id, a->id, f);
	}
	if (a->mode)
		f->attr = *a;
	f->backing = backing;
	f->attr.version = (schema_bytes){ 0 };
	f->attr.target = (schema_bytes){ 0 };
	f->opens.all++;
}

/* `step` is 1 or -1. */
static void count_how(struct open_files *o, const struct open_entry *e,
		      int step)
{
	struct open_file *f = map_get(&o->by_id, e->id);

	if (e->how & OPEN_WRITES)
		f->opens.writers += (size_t)step;
	if (e->how == OPEN_WRITES || (e->how & OPEN_MAPPABLE))
		f->opens.page_writers += (size_t)step;
}

static void note_unused(struct open_files *o, uint32_t index)
{
	if (o->n_unused == o->capacity) {
		o->capacity = o->capacity ? 2 * o->capacity : 64;
		o->unused =
			mem_resize(o->unused, o->capacity, sizeof(*o->unused));
	}
	o->unused[o->n_unused++] = index;
}

static void take_over(struct open_files *o)
{
	struct open_entry *e;
	uint32_t i, end = atomic_load(&o->table->end);

	for (i = 0; i < end && i < OPEN_FILES_MAX; i++) {
		e = &o->table->at[i];
		if (!atomic_load(&e->handle)) {
			note_unused(o, i);
			continue;
		}
		if (o->table->uniques[i])
			map_put(&o->inherited, o->table->uniques[i], e);
		if (o->table->backings[i].id == o->table->loose_backing)
			o->table->loose_backing = 0;
		note_open(o,
			  &(struct attr){
				  .id = e->id,
				  .length = e->length,
				  .mode = e->mode,
				  .uid = e->uid,
				  .gid = e->gid,
				  .mtime_ns = e->mtime_ns,
				  .ino = o->table->more[i].ino,
				  .ctime_ns = o->table->more[i].ctime_ns,
			  },
			  o->table->backings[i]);
		count_how(o, e, 1);
	}
	if (o->by_id.used)
		schedule_report(o, 0);
}

static struct open_table *map_table(int memory, off_t offset)
{
	struct open_table *t = memory_file_map(memory, offset, sizeof(*t));

	if (t)
		return t;
	log_warn("cannot map the table of open files; it will not survive a "
		 "restart of the fuse process",
		 "errno=%d", errno);
	t = mmap(NULL, sizeof(*t), PROT_READ | PROT_WRITE,
		 MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (t == MAP_FAILED)
		abort();
	t->overflowed = true;
	return t;
}

void open_files_init(struct open_files *o, struct loop *loop,
		     struct client *client, int memory, off_t offset)
{
	*o = (struct open_files){ .loop = loop, .client = client };
	map_init(&o->by_id);
	map_init(&o->inherited);
	list_init(&o->timer.link);
	o->table = map_table(memory, offset);
	take_over(o);
}

void open_files_close(struct open_files *o)
{
	struct map_slot *slot;
	size_t at = 0;

	loop_timer_stop(&o->timer);
	while ((slot = map_next(&o->by_id, &at)))
		free(slot->value);
	map_close(&o->by_id);
	map_close(&o->inherited);
	free(o->unused);
	munmap(o->table, sizeof(*o->table));
}

uint64_t open_files_add(struct open_files *o, const struct attr *a,
			struct backing backing, uint64_t unique)
{
	struct open_table *t = o->table;
	struct open_entry *e;
	uint64_t handle;
	uint32_t i;

	t->loose_backing = backing.id;
	if (backing.id > t->last_backing)
		t->last_backing = backing.id;
	if (o->n_unused) {
		i = o->unused[--o->n_unused];
	} else {
		i = atomic_load(&t->end);
		if (i >= OPEN_FILES_MAX) {
			t->overflowed = true;
			if (backing.id) /* Later opens have to name it too. */
				note_open(o, a, backing);
			return 0;
		}
		atomic_store(&t->end, i + 1);
	}
	e = &t->at[i];
	e->id = a->id;
	e->length = a->length;
	e->mtime_ns = a->mtime_ns;
	e->mode = mode_without_acl(a->mode, a->flags);
	e->uid = a->uid;
	e->gid = a->gid;
	e->how = 0;
	t->more[i].ino = a->ino;
	t->more[i].ctime_ns = a->ctime_ns;
	t->backings[i] = backing;
	t->uniques[i] = unique;
	handle = ++t->last << INDEX_BITS | i;
	atomic_store(&e->handle, handle);
	note_open(o, a, backing);
	schedule_report(o, client_in_use_ms(o->client));
	return handle;
}

static struct open_entry *entry_of(const struct open_files *o, uint64_t handle)
{
	struct open_entry *e = &o->table->at[INDEX(handle)];

	return handle && atomic_load(&e->handle) == handle ? e : NULL;
}

void open_files_mark(struct open_files *o, uint64_t handle, unsigned how)
{
	struct open_entry *e = entry_of(o, handle);

	if (!e)
		return;
	count_how(o, e, -1);
	e->how = how;
	count_how(o, e, 1);
}

unsigned open_files_how(const struct open_files *o, uint64_t handle)
{
	const struct open_entry *e = entry_of(o, handle);

	return e ? e->how : 0;
}

uint64_t open_files_inherited(const struct open_files *o, uint64_t unique)
{
	const struct open_entry *e = map_get(&o->inherited, unique);

	return e ? atomic_load(&e->handle) : 0;
}

int32_t open_files_remove(struct open_files *o, uint64_t handle)
{
	struct open_entry *e = entry_of(o, handle);
	struct open_file *f;
	int32_t unneeded = 0;

	if (!e)
		return 0;
	count_how(o, e, -1);
	f = map_get(&o->by_id, e->id);
	if (--f->opens.all == 0) {
		unneeded = f->backing.id;
		map_remove(&o->by_id, e->id);
		free(f);
	}
	map_remove(&o->inherited, o->table->uniques[INDEX(handle)]);
	o->table->loose_backing = unneeded;
	atomic_store(&e->handle, 0);
	note_unused(o, INDEX(handle));
	return unneeded;
}

const struct attr *open_files_get(const struct open_files *o, uint64_t id)
{
	const struct open_file *f = map_get(&o->by_id, id);

	return f && f->attr.mode ? &f->attr : NULL;
}

struct open_counts open_files_count(const struct open_files *o, uint64_t id)
{
	const struct open_file *f = map_get(&o->by_id, id);

	return f ? f->opens : (struct open_counts){ 0 };
}

uint64_t open_files_version(struct open_files *o, uint64_t id)
{
	struct client_file file = { .id = id };

	if (o->reads)
		o->reads(o, &file);
	return file.id;
}

const struct backing *open_files_backing(const struct open_files *o,
					 uint64_t id)
{
	const struct open_file *f = map_get(&o->by_id, id);

	return f ? &f->backing : NULL;
}

uint64_t *open_files_backed(const struct open_files *o, size_t *n)
{
	uint64_t *ids = mem_array(o->by_id.used, sizeof(*ids));
	const struct map_slot *slot;
	size_t at = 0;

	*n = 0;
	while ((slot = map_next(&o->by_id, &at)))
		if (((const struct open_file *)slot->value)->backing.id)
			ids[(*n)++] = slot->key;
	return ids;
}

int32_t open_files_loose_backing(const struct open_files *o)
{
	return o->table->loose_backing;
}

int32_t open_files_last_backing(const struct open_files *o)
{
	return o->table->last_backing;
}

bool open_files_knows_all(const struct open_files *o)
{
	return !o->table->overflowed;
}
