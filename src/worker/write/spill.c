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
#include "base/time_ns.h"
#include "runtime/secret.h"
#include "ufs/ufs_parts.h"
#include "ufs/ufs_temporary.h"
#include "worker/state.h"
#include "worker/write/spill_note.h"

#define LOG_MODULE "worker"
#include "runtime/log.h"

#define UPLOAD_BYTES (UINT64_C(64) << 20) /* of memory, as a rule */
#define TAIL_BYTES   (UINT64_C(1) << 20)  /* the longest write of a client */
#define EDITS_PAGE   1024

enum spill_state {
	SPILL_PREPARING, /* the master, the mount, the note */
	SPILL_SENDING,
	SPILL_ENDING, /* The put has all bytes. */
	SPILL_COMPLETE,
	SPILL_FAILED,
};

/* A call of draft_write that waits. */
struct spill_call {
	struct list link;
	struct rpc_call *call;
	const struct draft_write_request *req;
};

struct spill {
	struct list link;
	struct worker *w;
	uint64_t draft;
	enum spill_state state;
	bool busy; /* A callback of the preparation or of the put will come. */
	bool closed; /* by the writer, or by its silence */
	struct timer silence;
	struct list calls;
	struct err err; /* why there was no room; later why it has failed */

	uint64_t mark, length; /* of the last edit that was taken */
	/* The store has the bytes before `stored`, at this mark. */
	uint64_t stored, stored_mark;
	bool holds, reading;
	struct staged_read read;
	uint64_t given;   /* bytes that are in parts */
	uint64_t in_edit; /* of them, those of the edit behind `mark` */
	char *tail; /* the last of them, each at its offset modulo TAIL_BYTES */

	struct cluster_call place;
	struct mount_wait mount_wait;
	struct mount *mount;
	struct spill_note *note;
	struct ufs_write put;
	bool putting;
	void (*located)(struct ufs_write *put);
	struct ufs_pull *pulls[UFS_PARTS_WIDTH]; /* open, in their order */
	unsigned n_pulls;
};

static void spill_go_on(struct spill *s);

static struct spill *spill_find(const struct worker *w, uint64_t draft)
{
	const struct list *l;

	for (l = w->drafting.spills.all.next; l != &w->drafting.spills.all;
	     l = l->next)
		if (list_entry(l, struct spill, link)->draft == draft)
			return list_entry(l, struct spill, link);
	return NULL;
}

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

/* ---- the end ---- */

static void spill_let_go_of_store(struct spill *s)
{
	if (s->holds)
		drafts_let_go(s->w, s->draft);
	s->holds = false;
}

/* After each event: gives back what is no longer needed, at last `s` itself. */
static void spill_settle(struct spill *s)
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

static void spill_done_with_storage(struct spill *s)
{
	struct worker *w = s->w;

	if (s->mount)
		mount_put(s->mount);
	s->mount = NULL;
	s->busy = false;
	w->drafting.spills.uploading--;
	w->budget.held -= UPLOAD_BYTES;
	spill_settle(s);
	worker_end(w);
}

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

/* Before the put has begun the draft is left as it was, and `s` is forgotten.
 */
static void spill_fail(struct spill *s, int code, const char *why)
{
	const struct err full = s->err;

	if (s->state == SPILL_FAILED)
		return;
	if (s->state == SPILL_PREPARING) {
		err_set(&s->err, s->w->stopping ? -ESHUTDOWN : -ENOSPC,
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
	staged_read(s->w, &s->read);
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

static void spill_go_on(struct spill *s)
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

/* ---- the upload, from its end ---- */

static void on_noted_complete(void *owner, int code)
{
	struct spill *s = owner;

	if (code)
		spill_fail(s, -EIO, "the worker cannot write to its directory");
	if (s->state == SPILL_ENDING)
		s->state = SPILL_COMPLETE;
	spill_go_on(s);
	spill_done_with_storage(s);
}

static void on_followed(void *owner, int code)
{
	struct spill *s = owner;

	if (code)
		spill_fail(s, -EIO,
			   code == -ETIMEDOUT
				   ? "the storage has not renamed its directory"
				   : "it is not found in its directory, which "
				     "may have been moved in the storage");
	if (s->state == SPILL_ENDING)
		spill_note_complete(s->note, on_noted_complete, s);
	else
		spill_done_with_storage(s);
}

static void on_put(struct ufs_write *put, int code)
{
	struct spill *s = container_of(put, struct spill, put);

	s->putting = false;
	if (code)
		spill_fail(s, code, put->err.msg);
	if (s->state == SPILL_ENDING && s->note->dir)
		spill_note_follow(s->note, s->mount->ufs, &put->version,
				  on_followed, s);
	else
		on_followed(s, 0);
}

static void on_located(void *owner, int code)
{
	struct spill *s = owner;

	if (!code)
		s->put.path = s->note->last_path;
	s->located(&s->put);
}

static void on_locate(struct ufs_write *put,
		      void (*then)(struct ufs_write *put))
{
	struct spill *s = container_of(put, struct spill, put);

	s->located = then;
	spill_note_locate(s->note, on_located, s);
}

static void on_pull(struct ufs_write *put, struct ufs_pull *pull)
{
	struct spill *s = container_of(put, struct spill, put);

	assert(s->n_pulls < ARRAY_SIZE(s->pulls));
	s->pulls[s->n_pulls++] = pull;
	spill_go_on(s);
}

static void on_noted(void *owner, int code)
{
	struct spill *s = owner;

	if (code)
		spill_fail(s, code, "the worker cannot write to its directory");
	if (s->state == SPILL_FAILED) {
		spill_done_with_storage(s);
		return;
	}
	log_info("a file that does not fit into the cache goes to its storage",
		 "path=%s bytes=%" PRIu64, s->note->path, s->stored);
	s->state = SPILL_SENDING;
	drafting_release(s->w, s->draft);
	if (!s->stored)
		spill_let_go_of_store(s);
	s->put.path = s->note->path;
	s->put.tag = s->note->tag;
	s->put.pull = on_pull;
	s->put.locate = on_locate;
	s->put.stat.size = UFS_SIZE_OPEN;
	s->put.stat.mtime_ns = worker_wall_ms(s->w) * TIME_NS_MS;
	s->putting = true;
	s->mount->ufs->ops->write->put(s->mount->ufs, &s->put, on_put);
}

static void on_mount(struct mount_wait *wait, struct mount *m, int code,
		     const struct err *err)
{
	struct spill *s = container_of(wait, struct spill, mount_wait);

	s->mount = m;
	if (!m || !m->ufs->ops->write)
		spill_fail(s, code,
			   m ? "the storage takes no writes" : err->msg);
	if (!m || s->state == SPILL_FAILED) {
		spill_note_free(s->note);
		s->note = NULL;
		spill_done_with_storage(s);
		return;
	}
	if (!m->ufs->ops->write->rename)
		s->note->dir = 0;
	spill_note_save(s->note, on_noted, s);
}

static void on_place(struct cluster_call *call, int code, const void *reply)
{
	struct spill *s = container_of(call, struct spill, place);
	const struct spill_place_reply *r = reply;
	struct spill_note *n;
	char *dir;

	if (code)
		spill_fail(s, code, call->err.msg);
	if (s->state == SPILL_FAILED) {
		spill_done_with_storage(s);
		return;
	}
	n = s->note = spill_note_new(s->w);
	n->draft = s->draft;
	n->mount = r->mount;
	n->dir = r->dir;
	secret_random(&n->tag, sizeof(n->tag));
	dir = mem_strn(r->path.len ? r->path.ptr : "", r->path.len);
	n->path = ufs_spill_path(dir, n->tag);
	free(dir);
	s->put.stat = (struct ufs_stat){ .mode = r->mode,
					 .uid = r->uid,
					 .gid = r->gid };
	s->mount_wait.done = on_mount;
	mount_get(s->w, &s->mount_wait, r->mount);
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
	if (!s->w->drafting.spills.stopped)
		loop_timer_start(s->w->loop, &s->silence, DRAFT_SILENT_MS,
				 on_silence);
}

/* Behind this offset the draft is a hole, as when it was given its length
 * first. */
static uint64_t written_end(struct store *store, uint64_t draft,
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

/* Whether the edits behind `mark` write bytes, and all go on from `end`. */
static bool goes_on_in_order(const struct draft_write_request *req,
			     uint64_t mark, uint64_t end)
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

bool spill_begin(struct worker *w, const struct draft_write_request *req,
		 const struct err *full)
{
	struct store_draft_state st;
	struct spill *s;
	uint64_t end;

	if (!req->may_spill || !w->o.spill_dir || w->drafting.spills.stopped ||
	    !store_draft_state(w->store, req->draft, &st) || st.damaged)
		return false;
	end = written_end(w->store, req->draft, &st);
	if (!goes_on_in_order(req, st.mark, end) || !drafts_hold(w, req->draft))
		return false;
	s = mem_alloc(sizeof(*s));
	s->w = w;
	s->draft = req->draft;
	s->err = *full;
	s->tail = mem_resize(NULL, TAIL_BYTES, 1);
	s->mark = s->stored_mark = st.mark;
	s->length = st.length;
	s->stored = end;
	s->holds = s->busy = true;
	list_init(&s->calls);
	list_init(&s->silence.link);
	list_push_back(&w->drafting.spills.all, &s->link);
	w->drafting.spills.uploading++;
	w->budget.held += UPLOAD_BYTES;
	worker_begin(w);
	cluster_ask(&w->cluster, &s->place,
		    &(struct cluster_how){ .target = CLUSTER_MASTER },
		    RPC_MASTER_METHOD(spill_place),
		    &(struct spill_place_request){ st.ino }, on_place);
	return true;
}

bool spill_write(struct worker *w, struct rpc_call *call,
		 const struct draft_write_request *req)
{
	struct spill *s = spill_find(w, req->draft);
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

bool spill_refuse_read(struct worker *w, struct rpc_call *call, uint64_t draft,
		       uint64_t mark)
{
	const struct spill *s = draft ? spill_find(w, draft) : NULL;

	if (!s || mark <= s->stored_mark)
		return false;
	rpc_fail(call, -ESPIPE,
		 "the file is larger than the cache, and its bytes have gone "
		 "to the storage: they can be neither read nor merged with "
		 "another writer's before the file is closed");
	return true;
}

bool spill_heard(struct worker *w, uint64_t draft)
{
	struct spill *s = draft ? spill_find(w, draft) : NULL;

	if (s)
		spill_await_silence(s);
	return s && s->state != SPILL_PREPARING;
}

void spill_closed(struct worker *w, uint64_t draft)
{
	struct spill *s = draft ? spill_find(w, draft) : NULL;

	if (s)
		spill_close(s, "its writer has given it up");
	spill_notes_closed(w, draft);
}

/* ---- all of a worker's ---- */

bool spills_have_memory(const struct worker *w)
{
	return w->drafting.spills.uploading * UPLOAD_BYTES <=
	       w->budget.max_held / 2;
}

bool spills_are_beginning(const struct worker *w)
{
	const struct spill *s;
	const struct list *l;

	for (l = w->drafting.spills.all.next; l != &w->drafting.spills.all;
	     l = l->next) {
		s = list_entry(l, struct spill, link);
		if (s->holds && !s->given && s->state != SPILL_FAILED)
			return true;
	}
	return false;
}

size_t spills_count(const struct worker *w)
{
	const struct list *l;
	size_t n = 0;

	for (l = w->drafting.spills.all.next; l != &w->drafting.spills.all;
	     l = l->next)
		n += !list_entry(l, struct spill, link)->closed;
	return n;
}

void spills_open(struct worker *w)
{
	list_init(&w->drafting.spills.all);
	list_init(&w->drafting.spills.notes);
	spill_notes_load(w);
}

void spills_stop(struct worker *w)
{
	struct list *l;
	struct spill *s;

	w->drafting.spills.stopped = true;
	for (l = w->drafting.spills.all.next; l != &w->drafting.spills.all;
	     l = l->next) {
		s = list_entry(l, struct spill, link);
		loop_timer_stop(&s->silence);
		if (s->state != SPILL_COMPLETE)
			spill_fail(s, -EIO, "its worker stops");
	}
	spill_notes_stop(w);
}

void spills_close(struct worker *w)
{
	struct list *l;
	struct spill *s;

	while ((l = list_pop_front(&w->drafting.spills.all))) {
		s = list_entry(l, struct spill, link);
		loop_timer_stop(&s->silence);
		if (s->note)
			spill_note_free(s->note);
		free(s->tail);
		free(s);
	}
	spill_notes_close(w);
}
