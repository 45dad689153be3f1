/*
 * Uploads a draft that does not fit into the store while it is being written.
 *
 * The master names a directory, a note of the upload is saved, and a put of
 * unknown size begins under a hidden name.  It first gets what the store has,
 * which is released then.  Later edits are copied from their calls straight
 * into the parts that the put pulls, and a call waits while there is no part
 * to fill.  A seal ends the put, and is answered with the object.
 *
 * Failures: before the put has begun the calls fail with -ENOSPC, and the draft
 * is as it was.  After that a failure of the storage, an edit of released bytes
 * or a stop ends the upload, and all calls for the draft fail from then on.
 */
#include "worker/write/spill.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/write/spill_state.h"

#define LOG_MODULE "worker"
#include "runtime/log.h"

static struct spill *spill_find(const struct drafts *drafts, uint64_t draft)
{
	const struct list *l;

	for (l = drafts->spills.all.next; l != &drafts->spills.all; l = l->next)
		if (list_entry(l, struct spill, link)->draft == draft)
			return list_entry(l, struct spill, link);
	return NULL;
}

/* ---- the end ---- */

void spill_let_go_of_store(struct spill *s)
{
	if (s->holds)
		drafts_let_go(s->drafts, s->draft);
	s->holds = false;
}

void spill_settle(struct spill *s)
{
	if (s->busy || (s->state != SPILL_FAILED && !s->closed))
		return;
	spill_let_go_of_store(s);
	if (s->note)
		spill_note_clean_up(s->note);
	s->note = NULL;
	if (!s->closed)
		return;
	assert(list_empty(&s->calls));
	list_remove(&s->link);
	loop_timer_stop(&s->silence);
	free(s->tail);
	free(s);
}

/* Other errnos would mislead the writer, as ESTALE and ENODATA. */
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
			s->drafts->env->stopping ? -ESHUTDOWN : -ENOSPC,
			"%s, and it cannot go to its storage meanwhile: %s",
			full.msg, why);
		spill_let_go_of_store(s);
		s->closed = true;
		s->draft = 0;
	} else {
		err_set(&s->err, code_for_writer(code),
			"the upload of a file that is larger than the cache "
			"has failed, and the file is as it was: %s",
			why);
		log_warn("upload of a large file given up",
			 "path=%s bytes=%" PRIu64 " error=\"%s\"",
			 s->note->path, s->given, why);
	}
	s->state = SPILL_FAILED;
	if (s->note)
		s->note->given_up = true;
	if (s->putting)
		s->mount->ufs->ops->write->cancel(s->mount->ufs, &s->put);
	spill_go_on(s);
}

/* ---- the writer ---- */

/* A complete upload stays so: a commit may have taken it. */
static void spill_close(struct spill *s, const char *why)
{
	if (s->state != SPILL_COMPLETE)
		spill_fail(s, -EIO, why);
	s->closed = true;
	spill_settle(s);
}

static void on_silence(struct timer *t)
{
	spill_close(container_of(t, struct spill, silence),
		    "its writer is gone");
}

static void spill_await_silence(struct spill *s)
{
	loop_timer_stop(&s->silence);
	if (!s->drafts->spills.stopped)
		loop_timer_start(s->drafts->loop, &s->silence, DRAFT_SILENT_MS,
				 on_silence);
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
	if (!spill_is_sequential(req, st.mark, end) ||
	    !drafts_hold(drafts, req->draft))
		return false;
	s = mem_alloc(sizeof(*s));
	s->drafts = drafts;
	s->draft = req->draft;
	s->err = *full;
	s->tail = mem_resize(NULL, TAIL_BYTES, 1);
	s->mark = s->stored_mark = st.mark;
	s->length = st.length;
	s->stored = end;
	s->holds = true;
	list_init(&s->calls);
	list_init(&s->silence.link);
	list_push_back(&drafts->spills.all, &s->link);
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
	spill_await_silence(s);
	spill_go_on(s);
	return true;
}

bool spill_refuse_read(struct drafts *drafts, struct rpc_call *call,
		       uint64_t draft, uint64_t mark)
{
	const struct spill *s = draft ? spill_find(drafts, draft) : NULL;

	if (!s || mark <= s->stored_mark)
		return false;
	rpc_fail(call, -ESPIPE,
		 "the file is larger than the cache, and its bytes have gone "
		 "to the storage: they can be neither read nor merged with "
		 "another writer's before the file is closed");
	return true;
}

bool spill_heard(struct drafts *drafts, uint64_t draft)
{
	struct spill *s = draft ? spill_find(drafts, draft) : NULL;

	if (s)
		spill_await_silence(s);
	return s && s->state != SPILL_PREPARING;
}

void spill_closed(struct drafts *drafts, uint64_t draft)
{
	struct spill *s = draft ? spill_find(drafts, draft) : NULL;

	if (s)
		spill_close(s, "its writer has given it up");
	spill_notes_closed(drafts, draft);
}

/* ---- all of a worker's ---- */

bool spills_have_memory(const struct drafts *drafts)
{
	return drafts->spills.uploading * UPLOAD_BYTES <=
	       drafts->budget->max_held / 2;
}

bool spills_are_beginning(const struct drafts *drafts)
{
	const struct spill *s;
	const struct list *l;

	for (l = drafts->spills.all.next; l != &drafts->spills.all;
	     l = l->next) {
		s = list_entry(l, struct spill, link);
		if (s->holds && !s->given && s->state != SPILL_FAILED)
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
		loop_timer_stop(&s->silence);
		if (s->state != SPILL_COMPLETE)
			spill_fail(s, -EIO, "its worker stops");
	}
	spill_notes_stop(drafts);
}

void spills_close(struct drafts *drafts)
{
	struct list *l;
	struct spill *s;

	while ((l = list_pop_front(&drafts->spills.all))) {
		s = list_entry(l, struct spill, link);
		loop_timer_stop(&s->silence);
		if (s->note)
			spill_note_free(s->note);
		free(s->tail);
		free(s);
	}
	spill_notes_close(drafts);
}
