/*
 * The buffer of a file writer (writer.h).  It holds the writer's state, and the
 * edits that may not have reached all of its workers yet.  The memory can
 * outlive the process, so that the next process can resume the writer.
 *
 * The process may be killed between any two instructions.  The writer therefore
 * works on a private copy of the state, and writer_memory_save() publishes that
 * copy atomically.  Anything added after the last save is ignored on resume.
 */
#pragma once

#include "client/write/writer_state.h"

#define WRITE_BYTES_MAX (UINT64_C(1) << 20) /* per operation */
#define EDIT_BYTES_MAX  (UINT64_C(512) << 10)

struct writer_memory;

/* The edits after the commit of edit number `after`, up to number `last`, are
 * writes that cover exactly the bytes from `start` to `end`. */
struct draft_span {
	uint64_t after, last, start, end;
};

/* `bytes` has WRITER_MEMORY bytes.  writer_memory_load() returns false if they
 * hold no saved state with this layout. */
struct writer_memory *writer_memory_init(void *bytes);
bool writer_memory_load(void *bytes, struct writer_state *out);
void writer_memory_save(struct writer_memory *m, const struct writer_state *s);

/* Whether there is space for one more operation of any size. */
bool writer_memory_has_space(const struct writer_memory *m,
			     const struct writer_state *s);
/* Adds an operation as one or more edits, and saves the state.  A write may be
 * coalesced with the last edit if that edit's number is above `sent`. */
void writer_memory_add(struct writer_memory *m, struct writer_state *s,
		       const struct edit *operation, uint64_t sent);
/* Frees the edits up to and including number `edit`, and saves the state. */
void writer_memory_release(struct writer_memory *m, struct writer_state *s,
			   uint64_t edit);

/* The span is saved apart from the state.  Adding an operation or discarding
 * the memory after WRITER_HEAD leaves an empty one, whose `last` is 0. */
void writer_memory_save_span(struct writer_memory *m,
			     const struct draft_span *span);
struct draft_span writer_memory_load_span(const struct writer_memory *m);

/* Whether the next write could be coalesced with the last edit, which must
 * still be in memory. */
bool writer_memory_last_may_grow(const struct writer_memory *m,
				 const struct writer_state *s);
/* Returns an edit that is still in memory.  Its data points into the ring. */
struct edit writer_memory_edit(const struct writer_memory *m, uint64_t edit);
/* The total size of the edits after number `edit`. */
uint64_t writer_memory_bytes_after(const struct writer_memory *m,
				   const struct writer_state *s, uint64_t edit);

struct staged location_to_wire(const struct draft_location *p);
struct draft_location location_from_wire(const struct staged *s);
