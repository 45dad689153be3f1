/*
 * Answers the call `busiest`: which files are opened most.
 *
 * Only the last opens are remembered, in a ring; they are counted when somebody
 * asks.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "worker/read/reads.h"

#define LAST_OPENS 4096 /* that are remembered */
#define REPLY_MAX  1000
#define LAST_MS    60000 /* if the caller does not say */

struct recent_open {
	uint64_t file, ms;
};

void busiest_note(struct reads *reads, uint64_t file)
{
	struct busiest *b = &reads->busiest;

	if (!b->ring)
		b->ring = mem_array(LAST_OPENS, sizeof(*b->ring));
	b->ring[b->next++ % LAST_OPENS] =
		(struct recent_open){ file, loop_now_ms(reads->loop) };
}

static int by_id(const void *a, const void *b)
{
	const struct heat *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

/* The most first; of equal ones the same order each time. */
static int by_opens(const void *a, const void *b)
{
	const struct heat *x = a, *y = b;

	if (x->opens != y->opens)
		return x->opens < y->opens ? 1 : -1;
	return by_id(a, b);
}

/* The opens since `from`, one entry each; how many. */
static size_t take_recent(const struct busiest *b, uint64_t from,
			  struct heat *out)
{
	size_t n = 0, i;

	for (i = 0; b->ring && i < LAST_OPENS && i < b->next; i++)
		if (b->ring[i].ms >= from)
			out[n++] = (struct heat){ b->ring[i].file, 1 };
	return n;
}

/* Makes one entry of all those of a file; how many there are then. */
static size_t sum_opens(struct heat *at, size_t n)
{
	size_t i, last = 0;

	qsort(at, n, sizeof(*at), by_id);
	for (i = 1; i < n; i++)
		if (at[i].id == at[last].id)
			at[last].opens++;
		else
			at[++last] = at[i];
	return n ? last + 1 : 0;
}

void serve_busiest(struct reads *reads, struct rpc_call *call,
		   const struct busiest_request *req)
{
	struct heat *files = mem_array(LAST_OPENS, sizeof(*files));
	struct busiest_reply reply = { .files = { files, 0 } };
	const uint64_t now = loop_now_ms(reads->loop);
	const uint64_t last = req->last_ms ? req->last_ms : LAST_MS;
	size_t n, limit;

	reply.opens = take_recent(&reads->busiest, now > last ? now - last : 0,
				  files);
	n = sum_opens(files, reply.opens);
	qsort(files, n, sizeof(*files), by_opens);
	limit = req->limit && req->limit < REPLY_MAX ? req->limit : REPLY_MAX;
	reply.files.n = n < limit ? n : limit;
	rpc_reply(call, &reply);
	free(files);
}

void busiest_close(struct busiest *b)
{
	free(b->ring);
}
