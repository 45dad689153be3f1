/*
 * Feeds the upload of a file that is too large for the cache (spill.h).
 *
 * The upload first receives the bytes that the store already has, which are
 * then released.  Later edits are copied from their calls directly into the
 * parts that the upload requests ("pulls"); a call waits while no part is open.
 * A sync ends the upload, and its reply names the uploaded object.
 *
 * An edit that would change bytes already uploaded fails the spill.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "worker/write/spill_state.h"

#define EDITS_PAGE 1024

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Bytes before this offset cannot be changed any more. */
static uint64_t spill_released(const struct spill *s)
{
	return s->given > s->stored ? s->given : s->stored;
}

/* ---- answers ---- */

static struct rpc_call *spill_pop_call(struct spill *s)
{
	struct spill_call *c =
		list_entry(list_pop_front(&s->calls), struct spill_call, link);
	struct rpc_call *call = c->call;

	free(c);
	return call;
}

static void spill_answer(struct spill *s)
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

/* Ends the open pulls, at the end of the file or after a failure. */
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

/* These bytes are in a part now. */
static void spill_count(struct spill *s, const char *bytes, uint64_t len)
{
	const uint64_t end = s->given + len;
	uint64_t at, n;

	for (at = end - least(len, TAIL_BYTES); at < end; at += n) {
		n = least(end - at, TAIL_BYTES - at % TAIL_BYTES);
		memcpy(s->tail + at % TAIL_BYTES, bytes + (at - s->given), n);
	}
	s->given = end;
}

/*
 * How many bytes at the start of an edit only repeat what was given; 0 if it
 * would change any.  After a crash of a mountpoint's process the kernel sends
 * the write again that had no answer.
 */
static uint64_t spill_repeated(const struct spill *s, const struct edit *e)
{
	const uint64_t end = least(e->offset + e->bytes.len, s->given);
	const char *bytes = e->bytes.ptr;
	uint64_t at, n;

	if (e->kind != EDIT_WRITE || s->given - e->offset > TAIL_BYTES)
		return 0;
	for (at = e->offset; at < end; at += n) {
		n = least(end - at, TAIL_BYTES - at % TAIL_BYTES);
		if (memcmp(s->tail + at % TAIL_BYTES, bytes + (at - e->offset),
			   n) != 0)
			return 0;
	}
	return end - e->offset;
}

static void on_store_read(struct staged_read *read, int code)
{
	struct spill *s = container_of(read, struct spill, read);

	s->reading = false;
	if (code)
		spill_fail(s, -EIO, read->err.msg);
	else
		spill_count(s, read->buf, read->len);
	if (s->given == s->stored)
		spill_let_go_of_store(s);
	spill_go_on(s);
}

/*
 * Where the next bytes go, and in *len how many of that many; NULL: the put
 * pulls none now.  A full part leaves only here, when more bytes follow, so the
 * put knows of its last part that it is the last.
 */
static char *spill_room(struct spill *s, uint64_t *len)
{
	struct ufs_pull *pull;

	if (s->n_pulls && s->pulls[0]->offset + s->pulls[0]->len == s->given) {
		pull = spill_pop_pull(s);
		pull->done(pull, 0);
	}
	if (!s->n_pulls)
		return NULL;
	pull = s->pulls[0];
	assert(pull->offset <= s->given && s->given < pull->offset + pull->len);
	*len = least(*len, pull->offset + pull->len - s->given);
	return (char *)pull->buf + (s->given - pull->offset);
}

static void spill_read_store(struct spill *s)
{
	uint64_t len = least(s->stored - s->given, FETCH_UNIT);
	char *to = spill_room(s, &len);

	if (!to)
		return;
	s->read = (struct staged_read){
		.from = { .draft = s->draft, .mark = s->stored_mark },
		.offset = s->given,
		.buf = to,
		.len = len,
		.done = on_store_read,
	};
	s->reading = true;
	staged_read(s->drafts, &s->read);
}

/* Gives `bytes`, or zeros for NULL, up to the offset `end`; whether all went.
 */
static bool spill_give(struct spill *s, const char *bytes, uint64_t end)
{
	uint64_t len;
	char *to;

	while (s->given < end) {
		len = end - s->given;
		to = spill_room(s, &len);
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

/* Takes the edit behind `mark`; whether that is done. */
static bool spill_take_edit(struct spill *s, const struct edit *e)
{
	const uint64_t end = e->offset + edit_len(e);

	if (!s->in_edit && edit_changes_before(e, s->given) &&
	    !(s->in_edit = spill_repeated(s, e))) {
		spill_fail(s, -ESPIPE,
			   "it was not written in order; write it from start "
			   "to end, or give the worker more room");
		return false;
	}
	if (e->kind == EDIT_RESIZE) {
		s->length = e->offset;
	} else if (e->kind == EDIT_WRITE && e->bytes.len) {
		if (!spill_give(s, NULL, e->offset) ||
		    !spill_give(s, (const char *)e->bytes.ptr + s->in_edit,
				end))
			return false;
		s->length = end > s->length ? end : s->length;
	}
	s->in_edit = 0;
	s->mark++;
	return true;
}

/* Works on the first call; whether it is answered. */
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
			 "complete: it takes no more writes");
		return true;
	}
	while (s->mark + 1 < behind)
		if (!spill_take_edit(s,
				     &req->edits.at[s->mark + 1 - req->first]))
			return false;
	/* A seal that was sent again may be older than the last edit. */
	if (!req->seal || s->mark + 1 > behind || s->state == SPILL_COMPLETE) {
		spill_answer(s);
		return true;
	}
	if (!spill_give(s, NULL, s->length))
		return false;
	s->state = SPILL_ENDING;
	s->put.stat.size = s->length;
	spill_end_pulls(s);
	return false;
}

void spill_go_on(struct spill *s)
{
	if (s->state == SPILL_FAILED) {
		spill_end_pulls(s);
		while (!list_empty(&s->calls))
			rpc_fail_err(spill_pop_call(s), s->err.code, &s->err);
	} else if (s->state == SPILL_ENDING) {
		spill_end_pulls(s);
	} else if (s->state == SPILL_PREPARING || s->reading) {
		return;
	} else if (s->given < s->stored) {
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
	for (after = 0; after < st->mark; after += (uint64_t)n) {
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
