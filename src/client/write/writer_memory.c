/*
 * Stores a writer's state and its buffered edits so that they survive a kill of
 * the process.
 *
 * The memory holds two copies of the state, of which one is current, a ring of
 * edits, and a ring with the data of those edits.  The data ring is divided
 * into sections of EDIT_BYTES_MAX, and no edit crosses a section boundary.  As
 * a result, a sequentially written file is sent to workers in whole pages.
 */

#include "client/write/writer_memory.h"

#include <assert.h>
#include <stdatomic.h>
#include <string.h>

#define LAYOUT     (UINT64_C(0x6163777201) << 24 | sizeof(struct writer_state))
#define RING_BYTES (7 * EDIT_BYTES_MAX)
#define RING_EDITS 1024
#define FILE_PAGE  4096
/* The most edits that one operation can be split into. */
#define OPERATION_EDITS (WRITE_BYTES_MAX / EDIT_BYTES_MAX + 1)

struct kept_edit {
	uint64_t kind, offset, len;
	uint64_t at; /* writer_state.end before this edit's data was added */
};

struct writer_memory {
	_Atomic uint64_t layout; /* 0 until the first state is saved */
	_Atomic uint64_t current;
	struct writer_state states[2];
	struct kept_edit edits[RING_EDITS];
	/* In what was padding, so the layout is unchanged.  The rest is valid
	 * unless `last` is 0. */
	struct {
		_Atomic uint64_t last;
		uint64_t after, start, end;
	} span;
	alignas(64) char ring[RING_BYTES];
};

static_assert(sizeof(struct writer_memory) <= WRITER_MEMORY,
	      "WRITER_MEMORY is too small");
static_assert(offsetof(struct writer_memory, edits) <= WRITER_HEAD,
	      "WRITER_HEAD is too small for the state");
static_assert(offsetof(struct writer_memory, ring) -
			      offsetof(struct writer_memory, span) <
		      64,
	      "the span has moved the ring");

struct writer_memory *writer_memory_init(void *bytes)
{
	struct writer_memory *m = bytes;

	atomic_store(&m->layout, 0);
	atomic_store(&m->current, 0);
	return m;
}

void writer_memory_save(struct writer_memory *m, const struct writer_state *s)
{
	const uint64_t other = !atomic_load(&m->current);

	m->states[other] = *s;
	atomic_store_explicit(&m->current, other, memory_order_release);
	atomic_store_explicit(&m->layout, LAYOUT, memory_order_release);
}

bool writer_memory_load(void *bytes, struct writer_state *out)
{
	struct writer_memory *m = bytes;
	struct kept_edit *last;

	if (atomic_load(&m->layout) != LAYOUT)
		return false;
	*out = m->states[atomic_load(&m->current)];
	/* The last edit may have grown by a write that was not saved. */
	last = &m->edits[out->last % RING_EDITS];
	if (out->last > out->released && last->kind == EDIT_WRITE)
		last->len = out->end - last->at;
	return true;
}

uint64_t writer_memory_bytes_after(const struct writer_memory *m,
				   const struct writer_state *s, uint64_t edit)
{
	assert(edit >= s->released);
	if (edit == s->last)
		return 0;
	return s->end - m->edits[(edit + 1) % RING_EDITS].at;
}

bool writer_memory_has_space(const struct writer_memory *m,
			     const struct writer_state *s)
{
	return s->last - s->released + OPERATION_EDITS <= RING_EDITS &&
	       writer_memory_bytes_after(m, s, s->released) + WRITE_BYTES_MAX <=
		       RING_BYTES;
}

static struct kept_edit *new_edit(struct writer_memory *m,
				  struct writer_state *s, uint32_t kind,
				  uint64_t offset)
{
	struct kept_edit *e = &m->edits[++s->last % RING_EDITS];

	*e = (struct kept_edit){ .kind = kind, .offset = offset, .at = s->end };
	return e;
}

static void add_write(struct writer_memory *m, struct writer_state *s,
		      uint64_t offset, schema_bytes bytes, uint64_t sent)
{
	struct kept_edit *e = &m->edits[s->last % RING_EDITS];
	const uint64_t stop = offset + bytes.len;
	const char *from = bytes.ptr;
	uint64_t at, n;

	if (s->last <= sent || s->last == s->released ||
	    e->kind != EDIT_WRITE || e->offset + e->len != offset)
		e = NULL;
	for (; offset < stop; offset += n, from += n) {
		at = s->end % RING_BYTES;
		if (!e || at % EDIT_BYTES_MAX == 0)
			e = new_edit(m, s, EDIT_WRITE, offset);
		n = stop - offset;
		if (n > EDIT_BYTES_MAX - at % EDIT_BYTES_MAX)
			n = EDIT_BYTES_MAX - at % EDIT_BYTES_MAX;
		memcpy(m->ring + at, from, n);
		e->len += n;
		s->end += n;
	}
	if (stop > s->length)
		s->length = stop;
	s->draft_bytes += bytes.len;
}

void writer_memory_add(struct writer_memory *m, struct writer_state *s,
		       const struct edit *operation, uint64_t sent)
{
	assert(writer_memory_has_space(m, s));
	assert(operation->bytes.len <= WRITE_BYTES_MAX);
	atomic_store(&m->span.last, 0);
	if (operation->kind == EDIT_WRITE)
		add_write(m, s, operation->offset, operation->bytes, sent);
	else
		new_edit(m, s, operation->kind, operation->offset)->len =
			operation->len;
	if (operation->kind == EDIT_RESIZE)
		s->length = operation->offset;
	writer_memory_save(m, s);
}

void writer_memory_release(struct writer_memory *m, struct writer_state *s,
			   uint64_t edit)
{
	if (edit > s->released)
		s->released = edit;
	/* Rewind the empty ring, so that small writes touch only its first
	 * pages. */
	if (s->released == s->last)
		s->end = s->length % FILE_PAGE;
	writer_memory_save(m, s);
}

void writer_memory_save_span(struct writer_memory *m,
			     const struct draft_span *span)
{
	assert(atomic_load(&m->span.last) == 0);
	m->span.after = span->after;
	m->span.start = span->start;
	m->span.end = span->end;
	atomic_store_explicit(&m->span.last, span->last, memory_order_release);
}

struct draft_span writer_memory_load_span(const struct writer_memory *m)
{
	const uint64_t last = atomic_load(&m->span.last);

	if (!last)
		return (struct draft_span){ 0 };
	return (struct draft_span){ m->span.after, last, m->span.start,
				    m->span.end };
}

bool writer_memory_last_may_grow(const struct writer_memory *m,
				 const struct writer_state *s)
{
	return m->edits[s->last % RING_EDITS].kind == EDIT_WRITE &&
	       s->end % EDIT_BYTES_MAX;
}

struct edit writer_memory_edit(const struct writer_memory *m, uint64_t edit)
{
	const struct kept_edit *e = &m->edits[edit % RING_EDITS];

	return (struct edit){
		.kind = (uint32_t)e->kind,
		.offset = e->offset,
		.len = e->len,
		.bytes = { m->ring + e->at % RING_BYTES,
			   e->kind == EDIT_WRITE ? e->len : 0 },
	};
}

struct staged location_to_wire(const struct draft_location *p)
{
	return (struct staged){ p->draft,
				p->seq,
				{ p->workers, p->n_workers } };
}

struct draft_location location_from_wire(const struct staged *s)
{
	struct draft_location p = { .draft = s->draft, .seq = s->mark };

	for (; p.n_workers < s->workers.n && p.n_workers < DURABLE_MAX;
	     p.n_workers++)
		p.workers[p.n_workers] = s->workers.at[p.n_workers];
	return p;
}
