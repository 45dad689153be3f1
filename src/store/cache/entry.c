/* One cached file: its pages, its checksums, its backing file. */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "store/dirs/index.h"
#include "store/disk.h"

void *buffer_add(struct buffer *b, size_t len)
{
	void *at;

	if (b->room - b->len < len) {
		b->room = (b->len + len) * 2;
		b->at = mem_resize(b->at, b->room, 1);
	}
	at = b->at + b->len;
	b->len += len;
	return at;
}

void buffer_close(struct buffer *b)
{
	free(b->at);
	*b = (struct buffer){ 0 };
}

static size_t entry_bitmap_words(uint64_t size)
{
	return (entry_pages(size) + 31) / 32;
}

static size_t entry_words(uint64_t size)
{
	return entry_pages(size) + 2 * entry_bitmap_words(size);
}

struct entry *entry_new(struct dir *d, uint64_t file, uint64_t size)
{
	struct entry *e;

	e = mem_alloc(sizeof(*e) + entry_words(size) * sizeof(e->words[0]) +
		      entry_pages(size) * sizeof(atomic_uchar));
	list_init(&e->place.link);
	e->place.is_entry = true;
	e->dir = d;
	e->size = size;
	e->node.id = file;
	e->role = store_is_replica(file) ? STORE_LOCAL_REPLICA : STORE_PRIMARY;
	return e;
}

void entry_free(struct entry *e)
{
	free(e->member);
	free(e);
}

uint32_t *entry_seen(struct entry *e)
{
	return e->words + entry_pages(e->size) + entry_bitmap_words(e->size);
}

atomic_uchar *entry_stamps(struct entry *e)
{
	return (atomic_uchar *)(e->words + entry_words(e->size));
}

bool entry_is_less_than_a_page(const struct entry *e, uint64_t offset,
			       uint64_t len)
{
	return len < STORE_PAGE &&
	       (offset + len < e->size ||
		offset > (e->size - 1) / STORE_PAGE * STORE_PAGE);
}

bool entry_has(const struct entry *e, uint64_t page)
{
	const uint32_t *bits = e->words + entry_pages(e->size);

	return bits[page / 32] >> page % 32 & 1;
}

uint64_t entry_next_page(const struct entry *e, uint64_t page, bool present)
{
	const uint64_t n = entry_pages(e->size);
	const uint32_t *bits = e->words + n;
	uint32_t wanted;

	for (; page < n; page = (page / 32 + 1) * 32) {
		wanted = present ? bits[page / 32] : ~bits[page / 32];
		wanted >>= page % 32;
		if (wanted) {
			page += (unsigned)__builtin_ctz(wanted);
			break;
		}
	}
	return page < n ? page : n;
}

static void set(struct entry *e, uint64_t page)
{
	const uint64_t n = entry_pages(e->size);
	uint32_t *bits = e->words + n;

	if (entry_has(e, page))
		return;
	e->n_present++;
	e->n_runs++;
	e->n_runs -= page > 0 && entry_has(e, page - 1);
	e->n_runs -= page + 1 < n && entry_has(e, page + 1);
	bits[page / 32] |= UINT32_C(1) << page % 32;
}

void entry_filled_locked(struct entry *e, uint64_t first, uint64_t n,
			 const uint32_t *sums)
{
	uint64_t i;

	e->dir->live_bytes -= index_record_bytes(e);
	memcpy(e->words + first, sums, n * sizeof(*sums));
	for (i = 0; i < n; i++)
		set(e, first + i);
	e->dir->live_bytes += index_record_bytes(e);
}

void entry_forget_locked(struct entry *e, uint64_t page, uint64_t to)
{
	const uint64_t n = entry_pages(e->size);
	uint32_t *bits = e->words + n;
	uint64_t end;

	e->dir->live_bytes -= index_record_bytes(e);
	while ((page = entry_next_page(e, page, true)) < to) {
		end = entry_next_page(e, page, false);
		if (end > to) {
			end = to;
			e->n_runs++;
		}
		e->n_runs -= page == 0 || !entry_has(e, page - 1);
		e->n_present -= (uint32_t)(end - page);
		for (; page < end; page++)
			bits[page / 32] &= ~(UINT32_C(1) << page % 32);
	}
	e->dir->live_bytes += index_record_bytes(e);
}

bool entry_complete(const struct entry *e)
{
	return e->n_present == entry_pages(e->size);
}

uint64_t entry_present_bytes(const struct entry *e)
{
	const uint64_t bytes = e->n_present * STORE_PAGE;

	/* The last page is short. */
	if (e->size % STORE_PAGE && entry_has(e, e->size / STORE_PAGE))
		return bytes - (STORE_PAGE - e->size % STORE_PAGE);
	return bytes;
}

uint64_t entry_present(const struct entry *e, uint64_t offset, uint64_t len)
{
	uint64_t end, to;

	if (offset >= e->size)
		return 0;
	end = len < e->size - offset ? offset + len : e->size;
	if (entry_complete(e))
		return end - offset;
	to = entry_next_page(e, offset / STORE_PAGE, false) * STORE_PAGE;
	if (to <= offset)
		return 0;
	return (to < end ? to : end) - offset;
}

bool entry_check(const struct entry *e, const void *buf, uint64_t offset,
		 size_t len, uint64_t *bad)
{
	uint64_t page = (offset + STORE_PAGE - 1) / STORE_PAGE;
	uint64_t end = offset + len, from, to;
	const char *at;

	for (; page * STORE_PAGE < end; page++) {
		from = page * STORE_PAGE;
		to = from + STORE_PAGE < e->size ? from + STORE_PAGE : e->size;
		if (to > end)
			break;
		at = (const char *)buf + (from - offset);
		if (crc32c(0, at, to - from) != e->words[page]) {
			*bad = from;
			return false;
		}
	}
	return true;
}

uint64_t entry_extents_share(uint64_t size)
{
	return disk_space_of_extents(entry_pages(size));
}

uint64_t entry_disk_bytes(uint64_t size, const struct stat *st)
{
	return (uint64_t)st->st_blocks * 512 + INODE_SHARE +
	       entry_extents_share(size);
}

void entry_resize_locked(struct entry *e, uint64_t used)
{
	e->dir->entry_bytes += used - e->used;
	rules_charge_locked(e, used - e->used);
	e->used = used;
	rules_resized_locked(e);
}

void entry_path(const struct entry *e, char path[40])
{
	snprintf(path, 40, BACKING_PATH, (unsigned)(e->node.id % N_SUBDIRS),
		 e->node.id, e->seq);
}

static int entry_openat(const struct entry *e, int flags)
{
	char path[40];
	int fd;

	entry_path(e, path);
	do
		fd = openat(e->dir->fd, path, flags | O_CLOEXEC, 0600);
	while (fd < 0 && errno == EINTR);
	return fd < 0 ? -errno : fd;
}

/* Updating the access time may wait for the disk, even if the data is in
 * memory.  Only the file's owner may turn that off. */
int entry_open_file(struct entry *e, int flags)
{
	int fd = entry_openat(e, flags | O_NOATIME);

	if (fd == -EPERM)
		fd = entry_openat(e, flags);
	if (fd >= 0)
		residency_note_open(e);
	return fd;
}
