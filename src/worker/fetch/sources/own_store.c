/* Implements own_store.h.  Any error of the store is a miss. */

#include "worker/fetch/sources/own_store.h"

#include <stdlib.h>

#include "base/mem.h"
#include "worker/fetch/fetcher.h"

struct own_store_read {
	struct store_req req;
	struct fetch *fetch;
};

static void own_store_on_read(struct store_req *req, ssize_t n);

bool own_store_has(const struct fetch *fetch, uint64_t id)
{
	return store_present(fetch->file->fetcher->store, id,
			     fetch->offset + fetch->kept,
			     fetch_gap(fetch)) >= fetch_gap(fetch);
}

static bool own_store_choose(struct fetch *fetch)
{
	const bool is_due = fetch->own_store_is_due;

	fetch->own_store_is_due = false;
	return is_due && own_store_has(fetch, fetch->file->id);
}

static void own_store_start(struct fetch *fetch)
{
	own_store_read(fetch, fetch->file->id);
}

void own_store_read(struct fetch *fetch, uint64_t id)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct own_store_read *r = mem_alloc(sizeof(*r));

	r->fetch = fetch;
	r->req = (struct store_req){
		.loop = fetcher->loop,
		.file = id,
		.offset = fetch->offset + fetch->kept,
		.buf = fetch->buf + fetch->kept,
		.len = fetch_gap(fetch),
	};
	fetch->source = SOURCE_LOCAL;
	store_read(fetcher->store, &r->req, own_store_on_read);
}

static void own_store_on_read(struct store_req *req, ssize_t n)
{
	struct own_store_read *r =
		container_of(req, struct own_store_read, req);
	struct fetch *fetch = r->fetch;

	if (n != (ssize_t)req->len) {
		fetch->report->missed(fetch, NULL);
	} else {
		if (req->file != fetch->file->id)
			store_note_copied(fetch->file->fetcher->store,
					  req->file, req->len);
		fetch->report->arrived(fetch);
	}
	free(r);
}

const struct source source_own_store = {
	.choose = own_store_choose,
	.start = own_store_start,
};
