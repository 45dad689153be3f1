/*
 * Copies one file.
 *
 * When all goes well: the source is opened and a temporary file is made. Chunks
 * are read ahead, and written in their order; those of zeros are left as holes.
 * Then the temporary file gets its name.
 *
 * After the first failure, or when the copy stops, nothing more is begun; when
 * what is under way has ended, the temporary file is taken away.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/copy/side.h"

static void on_turn(struct task *t);

static void post_turn(struct copy_file *f)
{
	if (f->turn_posted)
		return;
	f->turn_posted = true;
	loop_post(f->copy->cli->loop, &f->turn, on_turn);
}

static void keep_failure(struct copy_file *f, int code, const char *path,
			 const char *why)
{
	if (code < 0 && !f->err.code)
		copy_explain(&f->err, code, path, why);
}

void copy_file_staged(struct copy_file *f, int code, const char *why)
{
	keep_failure(f, code, f->stage == FILE_OPEN ? f->from : f->to, why);
	f->staging = false;
	post_turn(f);
}

static void chunk_free(struct copy_chunk *chunk)
{
	chunk->state = CHUNK_FREE;
	chunk->file->bytes_done += chunk->len;
	chunk->file->copy->count.bytes_done += chunk->len;
}

void copy_chunk_done(struct copy_chunk *chunk, ssize_t n, const char *why)
{
	struct copy_file *f = chunk->file;

	if (chunk->state == CHUNK_WRITING) {
		keep_failure(f, (int)n, f->to, why);
		chunk_free(chunk);
	} else {
		if (n == -ESTALE || n == ERR_CHANGED ||
		    (n >= 0 && (size_t)n != chunk->len))
			keep_failure(f, -ESTALE, f->from,
				     "it has changed while it was copied");
		keep_failure(f, (int)n, f->from, why);
		chunk->state = CHUNK_READ;
	}
	post_turn(f);
}

static struct copy_chunk *chunk_at(struct copy_file *f, uint64_t offset)
{
	return &f->chunks[offset / COPY_CHUNK % COPY_CHUNKS];
}

static void begin_writes(struct copy_file *f)
{
	struct copy_chunk *chunk;

	while (!f->err.code && f->written_to < f->read_to) {
		chunk = chunk_at(f, f->written_to);
		if (chunk->state != CHUNK_READ)
			return;
		f->written_to += chunk->len;
		chunk->state = CHUNK_WRITING;
		if (chunk->buf[0] ||
		    memcmp(chunk->buf, chunk->buf + 1, chunk->len - 1) != 0)
			f->item->root->to.side->write(chunk);
		else
			chunk_free(chunk);
	}
}

static void begin_reads(struct copy_file *f)
{
	struct copy_chunk *chunk;
	uint64_t left;

	while (!f->err.code && f->read_to < f->item->length) {
		chunk = chunk_at(f, f->read_to);
		if (chunk->state != CHUNK_FREE)
			return;
		if (!chunk->buf)
			chunk->buf = mem_resize(NULL, COPY_CHUNK, 1);
		left = f->item->length - f->read_to;
		chunk->file = f;
		chunk->offset = f->read_to;
		chunk->len = left < COPY_CHUNK ? left : COPY_CHUNK;
		chunk->state = CHUNK_READING;
		f->read_to += chunk->len;
		f->item->root->from.side->read(chunk);
	}
}

/* Whether no more bytes are to come. */
static bool move_bytes(struct copy_file *f)
{
	const struct copy_chunk *chunk;

	begin_writes(f);
	begin_reads(f);
	for (chunk = f->chunks; chunk < f->chunks + COPY_CHUNKS; chunk++)
		if (chunk->state == CHUNK_READING ||
		    chunk->state == CHUNK_WRITING)
			return false;
	return f->err.code || f->written_to == f->item->length;
}

static void file_end(struct copy_file *f)
{
	size_t i;

	if (f->from_fd >= 0)
		close(f->from_fd);
	for (i = 0; i < COPY_CHUNKS; i++)
		f->chunks[i].state = CHUNK_FREE;
	free(f->from);
	free(f->to);
	free(f->temporary);
	copy_file_ended(f);
}

static void on_turn(struct task *t)
{
	struct copy_file *f = container_of(t, struct copy_file, turn);
	const struct copy_side *to = f->item->root->to.side;

	f->turn_posted = false;
	if (f->staging)
		return;
	if (f->copy->stopping && f->stage < FILE_KEEP)
		keep_failure(f, -ECANCELED, f->from, NULL);
	if (f->stage == FILE_CREATE)
		f->stage = FILE_MOVE;
	if (f->stage == FILE_MOVE && (!move_bytes(f) || f->turn_posted))
		return;
	f->staging = true;
	if (f->err.code && f->has_temporary && f->stage != FILE_DISCARD) {
		f->stage = FILE_DISCARD;
		to->discard(f);
	} else if (f->err.code || f->stage == FILE_KEEP) {
		file_end(f);
	} else if (f->stage == FILE_OPEN) {
		f->stage = FILE_CREATE;
		to->create(f);
	} else {
		f->stage = FILE_KEEP;
		to->keep(f);
	}
}

void copy_file_start(struct copy_file *f, struct copy *c,
		     struct copy_item *item)
{
	f->copy = c;
	f->item = item;
	f->from = copy_from_path(item);
	f->to = copy_to_path(item);
	f->temporary = copy_temporary(f->to);
	f->has_temporary = false;
	f->from_fd = f->to_fd = -1;
	f->read_to = f->written_to = f->bytes_done = 0;
	f->err.code = 0;
	f->stage = FILE_OPEN;
	f->staging = true;
	item->root->from.side->open(f);
}

void copy_file_stop(struct copy_file *f)
{
	struct copy_chunk *chunk;

	for (chunk = f->chunks; chunk < f->chunks + COPY_CHUNKS; chunk++)
		if (chunk->state == CHUNK_READING &&
		    f->item->root->from.side->cancel_read)
			f->item->root->from.side->cancel_read(chunk);
}

void copy_file_close(struct copy_file *f)
{
	size_t i;

	for (i = 0; i < COPY_CHUNKS; i++)
		free(f->chunks[i].buf);
	free(f->writer_memory);
}
