/*
 * Copies the data of one file, as an asynchronous state machine.
 *
 * It opens the source and creates a temporary file.  Chunks are read ahead and
 * written in order; chunks of zeros are skipped and become holes.  Finally the
 * temporary file is renamed to the destination.
 *
 * After the first error, or when the copy stops, no new I/O starts.  Once the
 * I/O in flight has completed, the temporary file is removed.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/copy/side.h"

static void copy_file_advance(struct task *t);

static void schedule_advance(struct copy_file *f)
{
	if (f->advance_posted)
		return;
	f->advance_posted = true;
	loop_post(f->copy->cli->loop, &f->advance_task, copy_file_advance);
}

static void record_error(struct copy_file *f, int code, const char *path,
			 const char *why)
{
	if (code < 0 && !f->err.code)
		copy_set_error(&f->err, code, path, why);
}

void copy_file_stage_done(struct copy_file *f, int code, const char *why)
{
	record_error(f, code, f->stage == FILE_OPEN ? f->from : f->to, why);
	f->stage_running = false;
	schedule_advance(f);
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
		record_error(f, (int)n, f->to, why);
		chunk_free(chunk);
	} else {
		if (n == -ESTALE || n == ERR_CHANGED ||
		    (n >= 0 && (size_t)n != chunk->len))
			record_error(
				f, -ESTALE, f->from,
				"the file changed while it was being copied");
		record_error(f, (int)n, f->from, why);
		chunk->state = CHUNK_READ;
	}
	schedule_advance(f);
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
		left = f->item->length - f->read_to;
		chunk->file = f;
		chunk->offset = f->read_to;
		chunk->len = left < COPY_CHUNK ? left : COPY_CHUNK;
		if (!chunk->buf) /* No later chunk is longer. */
			chunk->buf = mem_resize(NULL, chunk->len, 1);
		chunk->state = CHUNK_READING;
		f->read_to += chunk->len;
		f->item->root->from.side->read(chunk);
	}
}

/* Starts the reads and writes that are possible.  Returns true when none is in
 * flight and none remains to be started. */
static bool transfer_chunks(struct copy_file *f)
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
	for (i = 0; i < COPY_CHUNKS; i++) {
		f->chunks[i].state = CHUNK_FREE;
		free(f->chunks[i].buf);
		f->chunks[i].buf = NULL;
	}
	free(f->from);
	free(f->to);
	free(f->temporary);
	copy_file_ended(f);
}

static void copy_file_advance(struct task *t)
{
	struct copy_file *f = container_of(t, struct copy_file, advance_task);
	const struct copy_side *to = f->item->root->to.side;

	f->advance_posted = false;
	if (f->stage_running)
		return;
	if (f->copy->stopping && f->stage < FILE_COMMIT)
		record_error(f, -ECANCELED, f->from, NULL);
	if (f->stage == FILE_CREATE)
		f->stage = FILE_TRANSFER;
	if (f->stage == FILE_TRANSFER &&
	    (!transfer_chunks(f) || f->advance_posted))
		return;
	f->stage_running = true;
	if (f->err.code && f->has_temporary && f->stage != FILE_DISCARD) {
		f->stage = FILE_DISCARD;
		to->discard(f);
	} else if (f->err.code || f->stage == FILE_COMMIT) {
		file_end(f);
	} else if (f->stage == FILE_OPEN) {
		f->stage = FILE_CREATE;
		to->create(f);
	} else {
		f->stage = FILE_COMMIT;
		to->commit(f);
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
	f->stage_running = true;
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
