/*
 * Feeds the upload of a file that is too large for the cache (spill.h).
 *
 * The upload first receives the bytes that the store already has, which are
 * then released.  After that, the upload supplies a buffer for each part that
 * it needs (a "pull").  The data of each write call is copied directly into
 * these buffers, and the call waits while there is none.  A sync ends the
 * upload, and its reply names the uploaded object.
 *
 * An edit that would change bytes already uploaded fails the spill.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "worker/write/spill_state.h"

#define EDITS_PAGE 1024

/* Returns the offset before which bytes can no longer be changed. */
static uint64_t spill_released(const struct spill *s)
{
	return s->copied > s->stored ? s->copied : s->stored;
}

/* ---- replies ---- */

static struct rpc_call *spill_pop_call(struct spill *s)
{
	struct spill_call *c =
		list_entry(list_pop_front(&s->calls), struct spill_call, link);
	struct rpc_call *call = c->call;

	free(c);
	return call;
}

void spill_fail_calls(struct spill *s, const struct err *why)
{
	while (!list_empty(&s->calls))
		rpc_fail_err(spill_pop_call(s), why->code, why);
}

static void spill_reply(struct spill *s)
{
	const struct spill_note *n = s->note;
	struct draft_write_reply reply = {
		.mark = s->mark,
		.length = s->length,
		.spills = true,
		.released = spill_released(s),
	};

	if (s->state == SPILL_COMPLETE)
		reply.spilled = (struct spilled){
			.path = { n->path, strlen(n->path) },
			.dir = n->dir,
			.version = { s->put.version.bytes, s->put.version.len },
		};
	rpc_reply(spill_pop_call(s), &reply);
}

/* ---- parts that the upload has requested ---- */

static struct ufs_pull *spill_pop_pull(struct spill *s)
{
	struct ufs_pull *pull = s->pulls[0];

	for (unsigned i = 1; i < s->n_pulls; i++)
		s->pulls[i - 1] = s->pulls[i];
	s->n_pulls--;
	return pull;
}

/* Completes the open parts, at the end of the file or after a failure. */
static void spill_end_pulls(struct spill *s)
{
	struct ufs_pull *pull;

	while (s->n_pulls && !s->reading) {
		pull = spill_pop_pull(s);
		pull->len = pull->offset < s->length
				    ? least(pull->len, s->length - pull->offset)
				    : 0;
		pull->done(pull, s->state == SPILL_ENDING ? 0 : -ECANCELED);
	}
}

/* ---- from edits to parts ---- */

/* Records that these bytes have been copied into a part. */
static void spill_count(struct spill *s, const char *bytes, uint64_t len)
{
	const uint64_t end = s->copied + len;
	uint64_t at, n;

	for (at = end - least(len, TAIL_BYTES); at < end; at += n) {
		n = least(end - at, TAIL_BYTES - at % TAIL_BYTES);
		memcpy(s->tail + at % TAIL_BYTES, bytes + (at - s->copied), n);
	}
	s->copied = end;
}

/* Returns how many bytes at the start of an edit merely repeat uploaded bytes,
 * or 0 if it would change any.  After a fuse process crashes, the kernel
 * resends the write that got no reply. */
static uint64_t spill_repeated(const struct spill *s, const struct edit *e)
{
	const uint64_t end = least(e->offset + e->bytes.len, s->copied);
	const char *bytes = e->bytes.ptr;
	uint64_t at, n;

	if (e->kind != EDIT_WRITE || s->copied - e->offset > TAIL_BYTES)
		return 0;
	for (at = e->offset; at < end; at += n) {
		n = least(end - at, TAIL_BYTES - at % TAIL_BYTES);
		if (memcmp(s->tail + at % TAIL_BYTES, bytes + (at - e->offset),
			   n) != 0)
			return 0;
	}
	return end - e->offset;
}

static void on_store_read(struct draft_range_read *read, int code)
{
	struct spill *s = container_of(read, struct spill, read);

	s->reading = false;
	if (code)
		spill_fail(s, -EIO, read->err.msg);
	else
		spill_count(s, read->buf, read->len);
	if (s->copied == s->stored)
		spill_release_draft(s);
	spill_advance(s);
}

/* Returns where to copy the next bytes, and reduces *len to what fits.  Returns
 * NULL if no part is open.  A full part is submitted only here, when more bytes
 * follow, so that the upload can recognize its last part. */
static char *spill_next_buffer(struct spill *s, uint64_t *len)
{
	struct ufs_pull *pull;

	if (s->n_pulls && s->pulls[0]->offset + s->pulls[0]->len == s->copied) {
		pull = spill_pop_pull(s);
		pull->done(pull, 0);
	}
	if (!s->n_pulls)
		return NULL;
	pull = s->pulls[0];
	assert(pull->offset <= s->copied &&
	       s->copied < pull->offset + pull->len);
	*len = least(*len, pull->offset + pull->len - s->copied);
	return (char *)pull->buf + (s->copied - pull->offset);
}

static void spill_read_store(struct spill *s)
{
	uint64_t len = least(s->stored - s->copied, FETCH_UNIT);
	char *to = spill_next_buffer(s, &len);

	if (!to)
		return;
	s->read = (struct draft_range_read){
		.from = { .draft = s->draft, .mark = s->stored_mark },
		.offset = s->copied,
		.buf = to,
		.len = len,
		.done = on_store_read,
	};
	s->reading = true;
	drafts_read_for_upload(s->drafts, &s->read);
}

/* Copies `bytes`, or zeros if that is NULL, up to the offset `end`.  Returns
 * whether all of them fit. */
static bool spill_copy_bytes(struct spill *s, const char *bytes, uint64_t end)
{
	uint64_t len;
	char *to;

	while (s->copied < end) {
		len = end - s->copied;
		to = spill_next_buffer(s, &len);
		if (!to)
			return false;
		if (bytes) {
			memcpy(to, bytes, len);
			bytes += len;
			s->in_edit += len;
		} else {
			memset(to, 0, len);
		}
		spill_count(s, to, len);
	}
	return true;
}

static uint64_t edit_len(const struct edit *e)
{
	return e->kind == EDIT_WRITE ? e->bytes.len : e->len;
}

static bool edit_changes_before(const struct edit *e, uint64_t offset)
{
	return e->offset < offset && (e->kind == EDIT_RESIZE || edit_len(e));
}

/* Applies edit number `mark` + 1.  Returns whether it is complete. */
static bool spill_take_edit(struct spill *s, const struct edit *e)
{
	const uint64_t end = e->offset + edit_len(e);

	if (!s->in_edit && edit_changes_before(e, s->copied) &&
	    !(s->in_edit = spill_repeated(s, e))) {
		spill_fail(
			s, -ESPIPE,
			"the file was not written sequentially; write it from "
			"start to end, or give the worker more cache space");
		return false;
	}
	if (e->kind == EDIT_RESIZE) {
		s->length = e->offset;
	} else if (e->kind == EDIT_WRITE && e->bytes.len) {
		if (!spill_copy_bytes(s, NULL, e->offset) ||
		    !spill_copy_bytes(
			    s, (const char *)e->bytes.ptr + s->in_edit, end))
			return false;
		s->length = end > s->length ? end : s->length;
	}
	s->in_edit = 0;
	s->mark++;
	return true;
}

/* Processes the first waiting call.  Returns whether it has been answered. */
static bool spill_serve(struct spill *s, const struct draft_write_request *req)
{
	const uint64_t behind = req->first + req->edits.n;

	if (req->first > s->mark + 1) {
		rpc_fail(spill_pop_call(s), -ENODATA,
			 "draft %016" PRIx64 " has %" PRIu64
			 " edits, not %" PRIu64,
			 s->draft, s->mark, req->first - 1);
		return true;
	}
	if (s->state == SPILL_COMPLETE && s->mark + 1 < behind) {
		rpc_fail(spill_pop_call(s), -EFBIG,
			 "the file is larger than the cache, and its upload is "
			 "complete: it accepts no more writes");
		return true;
	}
	while (s->mark + 1 < behind)
		if (!spill_take_edit(s,
				     &req->edits.at[s->mark + 1 - req->first]))
			return false;
	/* A retransmitted sync may be older than the last edit. */
	if (!req->seal || s->mark + 1 > behind || s->state == SPILL_COMPLETE) {
		spill_reply(s);
		return true;
	}
	if (!spill_copy_bytes(s, NULL, s->length))
		return false;
	s->state = SPILL_ENDING;
	s->put.stat.size = s->length;
	spill_end_pulls(s);
	return false;
}

void spill_advance(struct spill *s)
{
	if (s->state == SPILL_FAILED) {
		spill_end_pulls(s);
		spill_fail_calls(s, &s->err);
	} else if (s->state == SPILL_ENDING) {
		spill_end_pulls(s);
	} else if (s->state == SPILL_PREPARING || s->reading) {
		return;
	} else if (s->copied < s->stored) {
		spill_read_store(s);
	} else {
		while (!list_empty(&s->calls) &&
		       spill_serve(s, list_entry(s->calls.next,
						 struct spill_call, link)
					      ->req))
			continue;
	}
}

/* ---- whether a draft can spill ---- */

uint64_t spill_written_end(struct store *store, uint64_t draft,
			   const struct store_draft_state *st)
{
	struct store_edit edits[EDITS_PAGE];
	struct store_draft_state base;
	uint64_t after, end;
	ssize_t n, i;

	if (!store_draft_state_at(store, draft, 0, &base))
		return st->length;
	end = base.length;
	for (after = 0; after < st->edit_seq; after += (uint64_t)n) {
		n = store_draft_edits(store, draft, after, edits, EDITS_PAGE);
		if (n <= 0)
			return st->length;
		for (i = 0; i < n; i++)
			if (edits[i].kind == STORE_RESIZE)
				end = least(end, edits[i].offset);
			else if (edits[i].kind == STORE_WRITE && edits[i].len &&
				 edits[i].offset + edits[i].len > end)
				end = edits[i].offset + edits[i].len;
	}
	return end;
}

bool spill_is_sequential(const struct draft_write_request *req, uint64_t mark,
			 uint64_t end)
{
	const struct edit *e;
	bool writes = false;

	if (req->first > mark + 1)
		return false;
	for (uint64_t i = mark + 1 - req->first; i < req->edits.n; i++) {
		e = &req->edits.at[i];
		if (edit_changes_before(e, end))
			return false;
		if (e->kind == EDIT_WRITE && e->bytes.len) {
			end = e->offset + e->bytes.len;
			writes = true;
		}
	}
	return writes;
}
