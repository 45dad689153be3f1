/*
 * Entries collect in a buffer.  A full buffer is sorted and appended to an
 * unlinked file, as a run of small blocks.  One pass then merges all runs, and
 * releases their disk space as it goes.
 *
 * The merge holds one block of each run.  With buffers of 48 MiB, that is about
 * 40 MiB for a billion entries.
 */

#include "manifest/entry_sort.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "manifest/format.h"
#include "runtime/system/io.h"

enum {
	BUFFER_MIN = 16 << 10, /* holds the largest entry */
	RUN_BLOCK_RECORDS = 64,
	RUN_BLOCK_TEXT = 8 << 10,
	RELEASE_BYTES = 1 << 20,
};

/* Precedes each block in the file. */
struct frame {
	uint32_t len, crc;
};

struct run {
	off_t released, at, end;
	struct manifest_block *block; /* while it is being merged */
	unsigned i;
};

struct entry_sort {
	entry_order_fn order;
	const char *directory;

	/* Pointers grow from the start of the buffer, and the entries with
	 * their strings from its end. */
	const struct manifest_entry **buffer;
	size_t size, n, entries_at;

	int fd;
	struct run *runs; /* a heap during the merge */
	size_t n_runs;
};

struct entry_sort *entry_sort_new(entry_order_fn order, const char *directory,
				  size_t memory)
{
	struct entry_sort *s = mem_alloc(sizeof(*s));

	s->order = order;
	s->directory = directory;
	s->size = s->entries_at = memory > BUFFER_MIN ? memory : BUFFER_MIN;
	s->buffer = mem_resize(NULL, s->size, 1);
	s->fd = -1;
	return s;
}

void entry_sort_free(struct entry_sort *s)
{
	if (!s)
		return;
	for (size_t i = 0; i < s->n_runs; i++)
		free(s->runs[i].block);
	if (s->fd >= 0)
		close(s->fd);
	free(s->runs);
	free(s->buffer);
	free(s);
}

static int sort_file_error(const struct entry_sort *s, int code,
			   struct err *err)
{
	err_set(err, code,
		"cannot sort the listing in %s: %s; set TMPDIR to a directory "
		"with about 100 bytes of free space per file",
		s->directory, err_text(code));
	return code;
}

/* ---- writing runs ---- */

static int sort_compare(const void *a, const void *b, void *arg)
{
	const struct entry_sort *s = arg;

	return s->order(*(const struct manifest_entry *const *)a,
			*(const struct manifest_entry *const *)b);
}

static void sort_buffer(struct entry_sort *s)
{
	qsort_r(s->buffer, s->n, sizeof(void *), sort_compare, s);
}

static int sort_create_file(struct entry_sort *s)
{
	char *name = mem_printf("%s/acached-sort-XXXXXX", s->directory);
	int rv;

	s->fd = mkostemp(name, O_CLOEXEC);
	rv = s->fd < 0 || unlink(name) ? -errno : 0;
	free(name);
	return rv;
}

static int run_write_block(struct run *r, int fd, struct manifest_encoder *c)
{
	struct frame frame;
	int rv;

	manifest_encode_block(c, 0);
	frame.len = (uint32_t)c->block.len;
	frame.crc = crc32c(0, c->block.at, frame.len);
	r->end += (off_t)(sizeof(frame) + frame.len);
	rv = io_write(fd, &frame, sizeof(frame));
	return rv ? rv : io_write(fd, c->block.at, frame.len);
}

static int sort_spill(struct entry_sort *s, struct err *err)
{
	const off_t start = s->n_runs ? s->runs[s->n_runs - 1].end : 0;
	struct run run = { .released = start, .at = start, .end = start };
	struct manifest_encoder c = { 0 };
	int rv = s->fd < 0 ? sort_create_file(s) : 0;

	sort_buffer(s);
	for (size_t i = 0; i < s->n && !rv; i++) {
		manifest_encode_entry(&c, s->buffer[i]);
		if (c.n == RUN_BLOCK_RECORDS || c.text >= RUN_BLOCK_TEXT ||
		    i + 1 == s->n)
			rv = run_write_block(&run, s->fd, &c);
	}
	manifest_encoder_close(&c);
	if (rv)
		return sort_file_error(s, rv, err);
	s->runs = mem_resize(s->runs, s->n_runs + 1, sizeof(run));
	s->runs[s->n_runs++] = run;
	s->n = 0;
	s->entries_at = s->size;
	return 0;
}

static const char *copy_string(char **to, const char *from, size_t len)
{
	char *copy = memcpy(*to, from, len);

	copy[len] = '\0';
	*to += len + 1;
	return copy;
}

int entry_sort_add(struct entry_sort *s, const struct manifest_entry *e,
		   struct err *err)
{
	const size_t align = alignof(struct manifest_entry);
	const size_t len = sizeof(*e) + manifest_entry_text(e) + 4; /* NULs */
	struct manifest_entry *copy;
	char *text;

	if ((s->n + 1) * sizeof(void *) + len + align > s->entries_at) {
		const int rv = sort_spill(s, err);

		if (rv)
			return rv;
	}
	s->entries_at = (s->entries_at - len) / align * align;
	copy = memcpy((char *)s->buffer + s->entries_at, e, sizeof(*e));
	text = (char *)(copy + 1);
	copy->path = copy_string(&text, e->path, strlen(e->path));
	copy->etag = copy_string(&text, e->etag, e->etag_len);
	copy->version_id =
		copy_string(&text, e->version_id, strlen(e->version_id));
	copy->target = copy_string(&text, e->target, strlen(e->target));
	s->buffer[s->n++] = copy;
	return 0;
}

/* ---- merging runs ---- */

static bool run_read(struct run *r, int fd, void *to, size_t len)
{
	const ssize_t n = io_read_at(fd, to, len, r->at);

	r->at += (off_t)len;
	return n == (ssize_t)len;
}

static int run_next_block(const struct entry_sort *s, struct run *r,
			  struct err *err)
{
	struct frame frame;
	const char *fault;
	void *bytes;

	free(r->block);
	r->block = NULL;
	r->i = 0;
	if (!run_read(r, s->fd, &frame, sizeof(frame)) ||
	    frame.len > MANIFEST_RANGE_MAX)
		return sort_file_error(s, -EIO, err);
	bytes = mem_alloc(frame.len);
	if (run_read(r, s->fd, bytes, frame.len) &&
	    crc32c(0, bytes, frame.len) == frame.crc)
		r->block = manifest_decode_block(bytes, frame.len, &fault);
	free(bytes);
	if (r->at - r->released >= RELEASE_BYTES) {
		/* If this fails, close() releases the space. */
		(void)fallocate(s->fd,
				FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				r->released, r->at - r->released);
		r->released = r->at;
	}
	return r->block ? 0 : sort_file_error(s, -EIO, err);
}

static bool run_precedes(const struct entry_sort *s, const struct run *a,
			 const struct run *b)
{
	return s->order(&a->block->entries[a->i], &b->block->entries[b->i]) < 0;
}

static void heap_sift_down(struct entry_sort *s, size_t i)
{
	const struct run moved = s->runs[i];

	for (size_t child; (child = 2 * i + 1) < s->n_runs; i = child) {
		if (child + 1 < s->n_runs &&
		    run_precedes(s, &s->runs[child + 1], &s->runs[child]))
			child++;
		if (!run_precedes(s, &s->runs[child], &moved))
			break;
		s->runs[i] = s->runs[child];
	}
	s->runs[i] = moved;
}

static int sort_merge(struct entry_sort *s, entry_take_fn take, void *arg,
		      struct err *err)
{
	struct run *top = s->runs;
	int rv = 0;

	for (size_t i = s->n_runs; !rv && i-- > 0;) {
		rv = run_next_block(s, &s->runs[i], err);
		if (!rv)
			heap_sift_down(s, i);
	}
	while (!rv && s->n_runs) {
		heap_sift_down(s, 0);
		rv = take(arg, &top->block->entries[top->i++], err);
		if (rv || top->i < top->block->n)
			continue;
		if (top->at < top->end) {
			rv = run_next_block(s, top, err);
		} else {
			free(top->block);
			*top = s->runs[--s->n_runs];
		}
	}
	return rv;
}

int entry_sort_drain(struct entry_sort *s, entry_take_fn take, void *arg,
		     struct err *err)
{
	int rv = 0;

	if (s->n_runs) {
		rv = sort_spill(s, err);
		free(s->buffer);
		s->buffer = NULL;
		return rv ? rv : sort_merge(s, take, arg, err);
	}
	sort_buffer(s);
	for (size_t i = 0; i < s->n && !rv; i++)
		rv = take(arg, s->buffer[i], err);
	return rv;
}
