/*
 * Reads the existing content that a writer starts from when it modifies a file.
 * This base is another draft, or a version of any file.
 *
 * A draft is read from this worker or from another.  A version is read as for a
 * client: from the store, or else by fetching with read-ahead.  It counts as
 * open meanwhile.
 *
 * Failures: if the draft cannot be read, perhaps because it was persisted and
 * dropped, the version is read instead.  Errors of the master or of a fetch go
 * to the caller.
 */

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "worker/write/draft.h"
#include "worker/write/draft_base.h"

#define AHEAD (4 * FETCH_UNIT)

static void read_version(struct draft_base *base);

void draft_base_open(struct draft_base *base)
{
	base->holds = base->staged.draft &&
		      drafts_hold(base->drafts, base->staged.draft);
	if (base->version)
		in_use_renew(base->drafts->fetcher, base->version);
}

void draft_base_close(struct draft_base *base)
{
	if (base->holds)
		drafts_release(base->drafts, base->staged.draft);
	if (base->file)
		file_put(base->file);
}

static void on_staged(struct draft_range_read *read, int code)
{
	struct draft_base *base = container_of(read, struct draft_base, read);

	if (code && base->version) {
		base->staged_failed = true;
		read_version(base);
		return;
	}
	/* A writer would take -ENODATA to mean that its own edits are lost. */
	if (code == -ENODATA && !base->is_copy)
		code = read->err.code = -ESTALE;
	base->hole = read->hole;
	base->staged_length = read->length;
	base->done(base, code, &read->err);
}

void draft_base_read(struct draft_base *base)
{
	base->got = 0;
	base->hole = 0;
	if (base->version)
		in_use_renew(base->drafts->fetcher, base->version);
	if (!base->staged.draft || base->staged_failed) {
		read_version(base);
		return;
	}
	base->read = (struct draft_range_read){
		.from = base->staged,
		.offset = base->offset,
		.buf = base->buf,
		.len = base->len,
		.done = on_staged,
	};
	draft_reader_start(base->drafts->fetcher, &base->read);
}

static void on_read(struct store_req *req, ssize_t n)
{
	struct draft_base *base = container_of(req, struct draft_base, store);

	if (n > 0)
		base->got += (size_t)n;
	else if (n != -ENOENT)
		base->skip_store = true;
	read_version(base);
}

static void base_continue(struct draft_base *base, int code,
			  const struct err *err)
{
	if (code)
		base->done(base, code, err);
	else
		read_version(base);
}

static void on_info(struct file_wait *wait, int code, const struct err *err)
{
	base_continue(container_of(wait, struct draft_base, info), code, err);
}

static void on_master_checked(struct cluster_call *call, int, const void *)
{
	struct draft_base *base =
		container_of(call, struct draft_base, suspect);

	base->done(base, -ESTALE, &base->missed);
}

/* After -ESTALE the writer asks the master for the current version.  So the
 * master must first have seen that the storage has replaced this one. */
static void on_fetched(struct fetch_wait *wait, int code, const struct err *err)
{
	struct draft_base *base =
		container_of(wait, struct draft_base, fetched);
	const struct suspect_request req = { .id = base->version };

	if (code != -ESTALE) {
		base_continue(base, code, err);
		return;
	}
	base->missed = *err;
	cluster_send(base->drafts->fetcher->cluster, &base->suspect,
		     &(struct cluster_call_options){ 0 },
		     RPC_MASTER_METHOD(suspect), &req, on_master_checked);
}

/* Returns whether the caller can continue without waiting. */
static bool read_missing(struct draft_base *base)
{
	const uint64_t at = base->offset + base->got;
	uint64_t end = base->offset + base->len;
	struct fetch *fetch;
	struct err err;

	if (!base->file && base->version)
		base->file = file_get(base->drafts->fetcher, base->version);
	base->info.done = on_info;
	if (base->file && !file_await_info(base->file, &base->info))
		return false;
	if (!base->file || base->file->length < base->length) {
		err_set(&err, -ESTALE,
			"version %" PRIu64 " is shorter than the %" PRIu64
			" bytes that the write was based on",
			base->version, base->length);
		base->done(base, err.code, &err);
		return false;
	}
	fetch_missing(base->file, at,
		      at + AHEAD < base->length ? at + AHEAD : base->length,
		      (struct fetch_options){ 0 }, base->skip_store);
	fetch = fetch_find(base->file, at);
	if (!fetch) /* The range has reached the store meanwhile. */
		return true;
	end = end < fetch->end ? end : fetch->end;
	if (fetch->offset + fetch->got < end) {
		base->fetched.done = on_fetched;
		fetch_wait(fetch, &base->fetched, end);
		return false;
	}
	memcpy(base->buf + base->got, fetch->buf + (at - fetch->offset),
	       end - at);
	fetch->use.bytes += end - at;
	base->got += end - at;
	return true;
}

static void read_version(struct draft_base *base)
{
	struct drafts *drafts = base->drafts;

	while (base->got < base->len) {
		base->store = (struct store_req){
			.loop = drafts->loop,
			.file = base->version,
			.offset = base->offset + base->got,
			.buf = base->buf + base->got,
			.len = base->len - base->got,
		};
		if (!base->skip_store &&
		    store_present(drafts->store, base->version,
				  base->store.offset, 1)) {
			store_read(drafts->store, &base->store, on_read);
			return;
		}
		if (!read_missing(base))
			return;
	}
	base->done(base, 0, NULL);
}
