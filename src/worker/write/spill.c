/*
 * Manages the life cycle of spills: uploads of files that do not fit into the
 * cache, which run while the file is still being written.
 *
 * A spill begins when a sequential write finds no space.  From then on it takes
 * all writes to that draft (spill_edits.c) and sends them to the storage
 * (spill_upload.c).  It is freed when the writer closes the draft or times out.
 *
 * Failures: before the upload has begun, the waiting calls fail with -ENOSPC
 * and the draft is unchanged.  Later, a storage error, an edit of uploaded
 * bytes or a shutdown aborts the upload, and all further calls for the draft
 * fail.  The lack of a master aborts nothing: the calls fail with -ESHUTDOWN,
 * so the writer retries them for as long as it waits for a leader.
 */
#include "worker/write/spill.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/write/spill_state.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

static struct spill *spill_find(const struct drafts *drafts, uint64_t draft)
{
	const struct list *l;

	for (l = drafts->spills.all.next; l != &drafts->spills.all; l = l->next)
		if (list_entry(l, struct spill, link)->draft == draft)
			return list_entry(l, struct spill, link);
	return NULL;
}

const struct draft_writer *spill_writer(const struct drafts *drafts,
					uint64_t draft)
{
	const struct spill *s = spill_find(drafts, draft);

	return s ? &s->writer : NULL;
}

static void spills_report(const struct spills *spills)
{
	const struct spill *s;
	const struct list *l;
	bool running = false;

	for (l = spills->all.next; l != &spills->all; l = l->next) {
		s = list_entry(l, struct spill, link);
		running |= !s->closed && s->state != SPILL_FAILED;
	}
	if (spills->on_change)
		spills->on_change(spills->owner, running);
}

/* ---- ending a spill ---- */

void spill_release_draft(struct spill *s)
{
	if (s->holds)
		drafts_release(s->drafts, s->draft);
	s->holds = false;
}

void spill_settle(struct spill *s)
{
	if (s->busy || (s->state != SPILL_FAILED && !s->closed))
		return;
	spill_release_draft(s);
	if (s->note)
		spill_note_clean_up(s->note);
	s->note = NULL;
	if (!s->closed)
		return;
	assert(list_empty(&s->calls));
	list_remove(&s->link);
	loop_timer_stop(&s->writer_timeout);
	free(s->tail);
	free(s);
}

/* Other errors, such as ESTALE and ENODATA, would mislead the writer. */
static int code_for_writer(int code)
{
	switch (code) {
	case -EACCES:
	case -EDQUOT:
	case -EFBIG:
	case -ENOSPC:
	case -EPERM:
	case -EROFS:
	case -ESPIPE:
		return code;
	default:
		return -EIO;
	}
}

void spill_fail(struct spill *s, int code, const char *why)
{
	const struct err full = s->err;

	if (s->state == SPILL_FAILED)
		return;
	if (s->state == SPILL_PREPARING) {
		err_set(&s->err,
			s->drafts->env->stopping || code == -ESHUTDOWN
				? -ESHUTDOWN
				: -ENOSPC,
			"%s, and the file cannot be uploaded to its storage "
			"while it is written: %s",
			full.msg, why);
		spill_release_draft(s);
		s->closed = true;
		s->draft = 0;
	} else {
		err_set(&s->err, code_for_writer(code),
			"the upload of a file that is larger than the cache "
			"has failed, and the file keeps its previous content: "
			"%s",
			why);
		log_warn("aborted the upload of a file that is larger than the "
			 "cache",
			 "path=%s bytes=%" PRIu64 " error=\"%s\"",
			 s->note->path, s->copied, why);
	}
	s->state = SPILL_FAILED;
	spills_report(&s->drafts->spills);
	if (s->note)
		s->note->given_up = true;
	if (s->putting)
		s->mount->ufs->ops->write->cancel(s->mount->ufs, &s->put);
	spill_advance(s);
}

/* ---- the writer ---- */

/* A complete upload is not aborted, since a commit may refer to it. */
static void spill_close(struct spill *s, const char *why)
{
	if (s->state != SPILL_COMPLETE)
		spill_fail(s, -EIO, why);
	s->closed = true;
	spills_report(&s->drafts->spills);
	spill_settle(s);
}

static void on_writer_timeout(struct timer *t)
{
	spill_close(container_of(t, struct spill, writer_timeout),
		    "the writer stopped responding");
}

static void spill_arm_writer_timeout(struct spill *s)
{
	loop_timer_stop(&s->writer_timeout);
	if (!s->drafts->spills.stopped)
		loop_timer_start(s->drafts->loop, &s->writer_timeout,
				 DRAFT_SILENT_MS, on_writer_timeout);
}

bool spill_begin(struct drafts *drafts, const struct draft_write_request *req,
		 const struct err *full)
{
	struct store_draft_state st;
	struct spill *s;
	uint64_t end;

	if (!req->may_spill || !drafts->o.spill_dir || drafts->spills.stopped ||
	    !store_draft_state(drafts->store, req->draft, &st) || st.damaged)
		return false;
	end = spill_written_end(drafts->store, req->draft, &st);
	if (!spill_is_sequential(req, st.edit_seq, end) ||
	    !drafts_hold(drafts, req->draft))
		return false;
	s = mem_alloc(sizeof(*s));
	s->drafts = drafts;
	s->draft = req->draft;
	s->writer = ((struct worker_draft *)map_get(&drafts->by_id, req->draft))
			    ->writer;
	s->err = *full;
	s->tail = mem_resize(NULL, TAIL_BYTES, 1);
	s->mark = s->stored_mark = st.edit_seq;
	s->length = st.length;
	s->stored = end;
	s->holds = true;
	list_init(&s->calls);
	list_init(&s->writer_timeout.link);
	list_push_back(&drafts->spills.all, &s->link);
	spills_report(&drafts->spills);
	spill_upload_start(s, st.ino);
	return true;
}

bool spill_write(struct drafts *drafts, struct rpc_call *call,
		 const struct draft_write_request *req)
{
	struct spill *s = spill_find(drafts, req->draft);
	struct spill_call *c;

	if (!s)
		return false;
	c = mem_alloc(sizeof(*c));
	c->call = call;
	c->req = req;
	list_push_back(&s->calls, &c->link);
	spill_arm_writer_timeout(s);
	spill_advance(s);
	return true;
}

bool spill_refuse_read(struct drafts *drafts, struct rpc_call *call,
		       uint64_t draft, uint64_t mark)
{
	const struct spill *s = draft ? spill_find(drafts, draft) : NULL;

	if (!s || mark <= s->stored_mark)
		return false;
	rpc_fail(call, -ESPIPE,
		 "the file is larger than the cache, and its data has already "
		 "been sent to the storage: it cannot be read, or merged with "
		 "another writer's changes, until the file is closed");
	return true;
}

bool spill_renew(struct drafts *drafts, uint64_t draft)
{
	struct spill *s = draft ? spill_find(drafts, draft) : NULL;

	if (s)
		spill_arm_writer_timeout(s);
	return s && s->state != SPILL_PREPARING;
}

void spill_closed(struct drafts *drafts, uint64_t draft)
{
	struct spill *s = draft ? spill_find(drafts, draft) : NULL;

	if (s)
		spill_close(s, "the writer abandoned the file");
	spill_notes_closed(drafts, draft);
}

/* ---- all spills ---- */

uint64_t spills_memory(const struct drafts *drafts)
{
	return drafts->spills.uploading * UPLOAD_BYTES;
}

/* A write would fail otherwise, so a budget that has shrunk does not count. */
bool spills_have_memory(const struct drafts *drafts)
{
	return spills_memory(drafts) <= drafts->budget->first_max_held / 2;
}

bool spills_are_starting(const struct drafts *drafts)
{
	const struct spill *s;
	const struct list *l;

	for (l = drafts->spills.all.next; l != &drafts->spills.all;
	     l = l->next) {
		s = list_entry(l, struct spill, link);
		if (s->holds && !s->copied && s->state != SPILL_FAILED)
			return true;
	}
	return false;
}

size_t spills_count(const struct drafts *drafts)
{
	const struct list *l;
	size_t n = 0;

	for (l = drafts->spills.all.next; l != &drafts->spills.all; l = l->next)
		n += !list_entry(l, struct spill, link)->closed;
	return n;
}

void spills_open(struct drafts *drafts)
{
	list_init(&drafts->spills.all);
	list_init(&drafts->spills.notes);
	spill_notes_load(drafts);
}

void spills_stop(struct drafts *drafts)
{
	struct list *l;
	struct spill *s;

	drafts->spills.stopped = true;
	for (l = drafts->spills.all.next; l != &drafts->spills.all;
	     l = l->next) {
		s = list_entry(l, struct spill, link);
		loop_timer_stop(&s->writer_timeout);
		if (s->state != SPILL_COMPLETE)
			spill_fail(s, -EIO, "the worker is shutting down");
	}
	spill_notes_stop(drafts);
}

void spills_close(struct drafts *drafts)
{
	struct list *l;
	struct spill *s;

	while ((l = list_pop_front(&drafts->spills.all))) {
		s = list_entry(l, struct spill, link);
		loop_timer_stop(&s->writer_timeout);
		if (s->note)
			spill_note_free(s->note);
		free(s->tail);
		free(s);
	}
	spill_notes_close(drafts);
}
