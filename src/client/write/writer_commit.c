/*
 * Commits a file that is being written: makes its edits the file's new version.
 *
 * A commit first has the workers sync the draft (the written data) to disk.  It
 * then saves the request that it is about to send, its intent, in the writer's
 * memory, and sends it to the master.  Finally it waits for the storage, if the
 * write type requires that or too few workers have the data.
 *
 * If the master's reply is lost or the process is killed, the next commit first
 * resends the saved intent, and the master applies it only once.  If another
 * host has committed in the meantime, merge.c builds a new draft from that
 * host's version, and that draft is committed instead.
 */
#include "client/write/writer_private.h"

#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/write/draft_private.h"

enum { MERGE_ATTEMPTS = 3 }; /* onto one version that cannot be read */

/* ---- states ---- */

/* One step runs at a time.  writer_commit_run() chooses the next. */
static const unsigned step_transitions[] = {
	[COMMIT_STEP_NONE] = TO(COMMIT_STEP_MERGE) | TO(COMMIT_STEP_MASTER) |
			     TO(COMMIT_STEP_STORAGE),
	[COMMIT_STEP_MERGE] = TO(COMMIT_STEP_NONE),
	[COMMIT_STEP_MASTER] = TO(COMMIT_STEP_NONE),
	[COMMIT_STEP_STORAGE] = TO(COMMIT_STEP_NONE),
};

/* A step may produce any outcome, since that depends on a remote reply.  No
 * step runs after the last two, and only the end of the operation resets them.
 */
#define ANY_OUTCOME                                                    \
	(TO(OUTCOME_OK) | TO(OUTCOME_CONFLICT) | TO(OUTCOME_REMOVED) | \
	 TO(OUTCOME_FAILED))

static const unsigned outcome_transitions[] = {
	[OUTCOME_OK] = ANY_OUTCOME,
	[OUTCOME_CONFLICT] = ANY_OUTCOME,
	[OUTCOME_REMOVED] = TO(OUTCOME_OK),
	[OUTCOME_FAILED] = TO(OUTCOME_OK),
};

static void set_step(struct writer *w, enum commit_step to)
{
	ASSERT_TRANSITION(step_transitions, w->step, to);
	w->step = to;
}

static void set_outcome(struct writer *w, enum commit_outcome to)
{
	ASSERT_TRANSITION(outcome_transitions, w->outcome, to);
	w->outcome = to;
}

/* Ends the current step.  A non-zero `code` fails the operation. */
static void end_step(struct writer *w, int code, const struct err *err)
{
	set_step(w, COMMIT_STEP_NONE);
	if (code) {
		set_outcome(w, OUTCOME_FAILED);
		w->error = code;
		writer_first_op(w)->err = *err;
	}
	writer_advance(w);
}

static void save(struct writer *w)
{
	writer_memory_save(w->draft.memory, &w->draft.s);
}

/* ---- the master's reply ---- */

static void free_merge(struct writer *w)
{
	if (w->merge)
		merge_free(w->merge, state_has_intent(&w->draft.s));
	w->merge = NULL;
}

void writer_commit_free_reply(struct commit_reply *r)
{
	if (r)
		free((void *)(uintptr_t)r->applied.changes.at);
	free(r);
}

/* Copies the reply for the operation's callback.  If one operation makes two
 * commits, only the second reply is kept.  The changes of the first then arrive
 * through the leases, like those of other clients. */
static void keep_reply(struct writer *w, const struct commit_reply *r)
{
	const schema_change_array *changes = &r->applied.changes;

	writer_commit_free_reply(w->reply);
	w->reply = mem_copy(r, sizeof(*r));
	w->reply->attr.version = w->reply->attr.target = (schema_bytes){ 0 };
	w->reply->applied.attrs = (schema_attr_array){ 0 };
	w->reply->applied.changes.at =
		changes->n ? mem_copy(changes->at,
				      changes->n * sizeof(*changes->at))
			   : NULL;
}

static void apply_commit_reply(struct writer *w, const struct commit_reply *r)
{
	struct writer_state *s = &w->draft.s;
	const struct commit_intent i = s->intent;
	const bool waits = s->type == WRITE_CACHE_THROUGH ||
			   s->type == WRITE_THROUGH ||
			   (i.place.draft && i.place.n_workers < s->durable);

	keep_reply(w, r);
	writer_first_op(w)->merged |= i.merged;
	s->intent = (struct commit_intent){ 0 };
	state_set_first_commit(s, FIRST_COMMIT_DONE);
	s->fresh &= i.background;
	s->last_commit = i.flags & COMMIT_HELD    ? LAST_HELD
			 : i.flags & COMMIT_PACED ? LAST_PACED
			 : i.background           ? LAST_BACKGROUND
						  : LAST_EXPLICIT;
	s->lock_session = 0;
	s->owes_storage = waits && r->attr.persistence != NOT_PERSISTED &&
			  (r->attr.persistence != PERSISTED ||
			   writer_first_op(w)->storage_later);
	s->version = r->attr.id;
	s->version_place = i.place;
	s->committed = i.edit;
	s->committed_length = i.own_length;
	s->diverged = i.merged;
	if (i.edit < s->last) { /* The commit was resent after further edits. */
		s->baseless &= i.length != 0; /* An empty base is not needed. */
		/* Only appends are sure to follow the committed length. */
		if (!state_only_appends(s))
			state_set_edit_pattern(s, EDITS_OVERWRITE);
		save(w);
		return;
	}
	s->length = s->committed_length = i.length;
	s->diverged = false;
	state_set_edit_pattern(s, EDITS_APPEND);
	draft_committed(&w->draft);
}

/* Edits cannot be merged into a file that was replaced in its storage. */
static int refuse_replaced(struct err *err)
{
	return err_set(err, -ESTALE,
		       "the file was changed in its storage while it was being "
		       "written: open it again");
}

static void on_committed(struct cluster_call *call, int code, const void *reply)
{
	struct writer *w = container_of(call, struct writer, call);
	const bool replaces_any = !w->draft.s.intent.base;

	/* There is still no leader.  check_intent() has to run again. */
	if (code == -EAGAIN && !call->heard) {
		free_merge(w);
		end_step(w, 0, NULL);
		return;
	}
	w->first_sent_ms = 0;
	/* The master no longer remembers whether it has applied this commit.
	 * Resend it with a base: if the version is unchanged, it has not. */
	if (code == -ETIME && replaces_any) {
		w->draft.s.intent.base = w->draft.s.version;
		end_step(w, 0, NULL);
		return;
	}
	if (!code) {
		apply_commit_reply(w, reply);
	} else if (code == -ETIME || code == -ENOLCK) {
		code = w->draft.s.lost = -EIO;
		save(w);
	} else if (call->heard && code != -EAGAIN) {
		w->draft.s.intent = (struct commit_intent){ 0 };
		if (code == ERR_CHANGED &&
		    state_first_commit(&w->draft.s) == FIRST_COMMIT_CREATES)
			state_set_first_commit(&w->draft.s, FIRST_COMMIT_DONE);
		/* The other host's commit now controls write-back. */
		if (code == ERR_CHANGED && !state_has_edits(&w->draft.s))
			w->draft.s.last_commit = LAST_BACKGROUND;
		save(w);
	}
	free_merge(w);
	if (code == ERR_CHANGED) {
		set_outcome(w, OUTCOME_CONFLICT);
		code = replaces_any ? refuse_replaced(&call->err) : 0;
	} else if (code == -ESTALE || code == -ENOENT) {
		set_outcome(w, OUTCOME_REMOVED);
		code = 0;
	} else {
		set_outcome(w, OUTCOME_OK);
	}
	end_step(w, code, &call->err);
}

/* ---- preparing and sending a commit ---- */

/* A commit that is sent late must not name a draft that the workers have
 * dropped in the meantime, so the draft is synced again.  That is impossible
 * for the draft of a merge. */
static int check_intent(struct writer *w)
{
	struct writer_state *s = &w->draft.s;
	const uint64_t now_ms = loop_now_ms(w->draft.client->loop);

	if (s->intent.merged && now_ms - s->intent.made_ms > DRAFT_SYNC_MS) {
		s->lost = -EIO;
		save(w);
	}
	if (s->lost || (s->intent.place.draft && !s->intent.merged))
		return draft_reach_synced(&w->draft);
	return 0;
}

static void send_intent(struct writer *w)
{
	const struct writer_state *s = &w->draft.s;
	const uint64_t now_ms = loop_now_ms(w->draft.client->loop);
	const struct cluster_call_options how = {
		.target = CLUSTER_MASTER,
		.valid_until_ms = now_ms + DRAFT_SYNC_MS,
		.began_ms = w->first_sent_ms,
	};
	struct commit_request req = {
		.origin = s->intent.origin,
		.session = s->session,
		.ino = s->ino,
		.base = s->intent.base,
		.staged = location_to_wire(&s->intent.place),
		.length = s->intent.length,
		.mtime_ns = s->intent.mtime_ns,
		.type = s->type,
		.lock_session = s->lock_session,
		.flags = s->intent.flags,
	};

	if (!w->first_sent_ms)
		w->first_sent_ms = now_ms;
	draft_fill_commit(&w->draft, &req);
	set_step(w, COMMIT_STEP_MASTER);
	cluster_send(&w->draft.client->cluster, &w->call, &how,
		     RPC_MASTER_METHOD(commit), &req, on_committed);
}

static bool is_log(const struct writer_state *s)
{
	return state_only_appends(s) && s->last_commit != LAST_HELD;
}

/* A file that was written from its start and is now complete is not marked as
 * growing, although its last commit extends the earlier background commits. */
static uint8_t flags_of_commit(const struct writer_state *s, bool merged,
			       bool background)
{
	const bool extends =
		merged ? state_only_appends(s) : state_keeps_committed_bytes(s);
	const bool grows = is_log(s) ? s->length > s->committed_length ||
					       state_owes_commit(s)
				     : extends && s->committed_length &&
					       s->last_commit == LAST_EXPLICIT;
	uint8_t flags = extends && !state_replaces_file(s) ? COMMIT_EXTENDS : 0;

	if (background || grows)
		flags |= COMMIT_GROWING;
	if (background)
		flags |= s->length < WRITER_LARGE || is_log(s) ? COMMIT_PACED
							       : COMMIT_HELD;
	return flags;
}

/* Saves the intent to commit `d`: the writer's own draft, or that of a merge.
 * `d` is synced or empty. */
static void save_intent(struct writer *w, const struct draft *d)
{
	struct writer_state *s = &w->draft.s;
	struct client *c = w->draft.client;
	const bool merged = d != &w->draft;

	s->intent = (struct commit_intent){
		.origin = { c->id, ++c->sequence },
		.base = !merged && (state_replaces_file(s) ||
				    (!s->length && s->last > s->committed))
				? 0
				: d->s.version,
		.length = d->s.length,
		.mtime_ns = writer_first_op(w)->mtime_ns,
		.edit = s->last,
		.own_length = s->length,
		.made_ms = loop_now_ms(c->loop),
		.merged = merged,
		.background = writer_first_op(w)->background,
		.flags = flags_of_commit(s, merged,
					 writer_first_op(w)->background),
	};
	if (writer_first_op(w)->ctime_is_mtime)
		s->intent.flags |= COMMIT_CTIME_IS_MTIME;
	if (writer_first_op(w)->keeps_time)
		s->intent.flags |= COMMIT_KEEPS_TIME;
	if (d->s.length)
		s->intent.place = draft_location_now(d);
	save(w);
}

static void on_merged(void *owner, int code, const struct draft *onto,
		      const struct err *err)
{
	struct writer *w = owner;
	struct err why = *err;

	if (code == -ESTALE)
		set_outcome(w, OUTCOME_REMOVED);
	if (code == ERR_CHANGED)
		code = refuse_replaced(&why);
	if (!code && !onto->s.baseless) {
		save_intent(w, onto);
	} else {
		if (!code && onto->s.version != w->unreadable) {
			w->unreadable = onto->s.version;
			w->failed_merges = 0;
		}
		/* The storage lacks the master's current version. */
		if (!code && ++w->failed_merges == MERGE_ATTEMPTS)
			code = refuse_replaced(&why);
		free_merge(w);
	}
	end_step(w, w->outcome == OUTCOME_REMOVED ? 0 : code, &why);
}

static void on_persisted(struct cluster_call *call, int code, const void *reply)
{
	struct writer *w = container_of(call, struct writer, call);

	code = storage_wait_check(w->draft.client, &w->storage, code, reply,
				  &call->err);
	if (!code) {
		w->draft.s.owes_storage = false;
		save(w);
	}
	end_step(w, code == -EINPROGRESS ? 0 : code, &call->err);
}

/* Returns 1 if a new commit should be made now.  A background commit must not
 * sync a draft that is spilling, as that would complete the upload.  It first
 * waits for the workers' replies, which show whether the draft is spilling. */
static int wants_commit(struct writer *w, struct writer_op *op)
{
	struct writer_state *s = &w->draft.s;
	int rv;

	if (state_has_intent(s))
		return 0;
	if (op->background) {
		if (!writer_may_commit_in_background(w))
			return 0;
		if (w->phase == OP_SYNCING)
			return 1;
		rv = writer_draft_result(w, op, draft_reach_acked(&w->draft));
		if (rv || draft_is_spilled(&w->draft))
			return rv;
		writer_set_phase(w, OP_SYNCING);
		return 1;
	}
	/* An existing draft can be committed again, but a new draft needs at
	 * least one edit. */
	if (state_owes_commit(s) && !state_has_edits(s) && !s->place.draft)
		draft_add(&w->draft, &(struct edit){ .kind = EDIT_RESIZE,
						     .offset = s->length });
	return state_has_edits(s) || state_owes_commit(s);
}

int writer_commit_run(struct writer *w, struct writer_op *op)
{
	struct writer_state *s = &w->draft.s;
	int rv;

	if (w->step != COMMIT_STEP_NONE)
		return -EINPROGRESS;
	if (w->outcome == OUTCOME_FAILED || w->outcome == OUTCOME_REMOVED)
		return w->error;
	rv = wants_commit(w, op);
	if (rv < 0)
		return rv;
	if (rv) {
		rv = 0;
		if (!s->lock_session)
			s->lock_session = op->lock_session;
		if (s->length || s->lost)
			rv = writer_draft_result(w, op,
						 draft_reach_synced(&w->draft));
		if (rv || w->holds_commits)
			return rv ? rv : -EINPROGRESS;
		if (s->length && !state_replaces_file(s) &&
		    (w->outcome == OUTCOME_CONFLICT || s->diverged)) {
			set_step(w, COMMIT_STEP_MERGE);
			w->merge = merge_start(&w->draft, on_merged, w);
			return -EINPROGRESS;
		}
		save_intent(w, &w->draft);
	}
	if (state_has_intent(s)) {
		rv = writer_draft_result(w, op, check_intent(w));
		if (rv)
			return rv;
		send_intent(w);
	} else if (s->owes_storage && !op->storage_later) {
		set_step(w, COMMIT_STEP_STORAGE);
		client_run(w->draft.client, &w->call,
			   storage_wait_request(&w->storage, s->ino),
			   on_persisted);
	}
	return w->step != COMMIT_STEP_NONE ? -EINPROGRESS : 0;
}

struct commit_reply *writer_commit_finish(struct writer *w)
{
	struct commit_reply *reply = w->reply;

	assert(w->step == COMMIT_STEP_NONE);
	set_outcome(w, OUTCOME_OK);
	w->error = 0;
	w->reply = NULL;
	w->storage = (struct storage_wait){ 0 };
	w->failed_merges = 0;
	w->first_sent_ms = 0;
	return reply;
}

void writer_hurry(struct writer *w)
{
	const struct list *calls = &w->draft.calls;

	w->draft.hurried = true;
	cluster_hurry(&w->call);
	for (struct list *l = calls->next; l != calls; l = l->next)
		cluster_hurry(&list_entry(l, struct draft_call, link)->call);
}

void writer_hold_commits(struct writer *w, bool hold)
{
	w->holds_commits = hold;
	if (!hold)
		writer_advance(w);
}

bool writer_may_defer_commit(const struct writer *w)
{
	return !write_type_waits(w->draft.s.type) && !w->draft.s.lost &&
	       !w->draft.failed;
}

/* A commit whose write-back is held would keep the file in the cache, so it is
 * not made for a large file that may need to spill to its storage. */
bool writer_may_commit_in_background(const struct writer *w)
{
	const struct writer_state *s = &w->draft.s;
	const bool may_spill =
		s->type == WRITE_THROUGH || s->type == WRITE_CACHE_THROUGH;

	if (s->last == s->committed || s->lost ||
	    !(s->fresh ||
	      (state_keeps_committed_bytes(s) && !state_replaces_file(s))))
		return false;
	return s->length < WRITER_LARGE || is_log(s) || !may_spill;
}

struct writer_progress writer_progress(const struct writer *w)
{
	const struct writer_state *s = &w->draft.s;

	return (struct writer_progress){
		.last_edit = s->last,
		.committed_edit = s->committed,
		.is_log = writer_may_commit_in_background(w) &&
			  !draft_is_spilled(&w->draft) &&
			  !(flags_of_commit(s, false, true) & COMMIT_HELD),
		.is_held = s->last_commit == LAST_HELD,
	};
}
