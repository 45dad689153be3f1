/*
 * Moves a draft (the data of a file being written) away from a worker that has
 * said that it is stopping.
 *
 * The stopping worker is dropped if the draft has another one, or if the edits
 * in memory are all that a new draft needs.  Otherwise the draft is first
 * copied to another worker, and the writer's operations wait for that copy.
 *
 * Failures: the draft stays if no other worker takes it, or if an operation has
 * waited too long.  A draft whose copy could not be merged stays until its next
 * commit.  The stopping worker serves it until its time limit.
 */
#include "client/write/draft_private.h"

#include "client/internal.h"

enum { MOVE_PAUSE_MS = 5000 }; /* for which a copy may delay an operation */

bool draft_worker_is_stopping(const struct draft *d, uint32_t worker)
{
	const struct peer *p = peer_set_get(&d->client->cluster.set, worker);

	return p && peer_is_stopping(p);
}

void drafts_note_stopping(struct client *c, uint32_t worker, bool remind)
{
	struct peer *p = peer_set_get(&c->cluster.set, worker);
	const struct list *all = &c->drafts.open;
	struct draft *d;

	if (!p || (peer_is_stopping(p) && !remind))
		return;
	p->stopping_ms = loop_now_ms(c->loop) | 1;
	cluster_refresh(&c->cluster);
	for (struct list *l = all->next; l != all; l = l->next) {
		d = list_entry(l, struct draft, link);
		if (!draft_feed_of(d, worker))
			continue;
		draft_readmit_target(d);
		draft_watch_workers(d);
	}
}

/* Returns the first of the draft's workers that is stopping, or that is up and
 * not stopping.  Returns 0 if there is none. */
static uint32_t move_find_worker(const struct draft *d, bool stopping)
{
	const struct draft_location *p = &d->s.place;

	for (unsigned i = 0; i < p->n_workers; i++)
		if (draft_worker_is_stopping(d, p->workers[i]) == stopping &&
		    (stopping || draft_worker_is_up(d, p->workers[i])))
			return p->workers[i];
	return 0;
}

/* Failed copies leave room for excluding workers that fail later. */
static bool move_has_target(const struct draft *d)
{
	const uint32_t next = draft_next_worker(d);

	return next && !draft_worker_is_stopping(d, next) &&
	       d->n_excluded < DRAFT_EXCLUDED_MAX / 2;
}

/* A commit with too few replicas waits for the storage.  So a replica is kept
 * while a refresh of the worker set may still bring a replacement. */
static bool move_awaits_worker_set(struct draft *d)
{
	if (!d->client->cluster.refreshing || move_has_target(d) ||
	    d->s.place.n_workers > d->s.durable)
		return false;
	draft_watch_workers(d);
	return true;
}

/* A new draft must not need the base: that version may be gone, and reading it
 * would delay the writer without a limit. */
static bool move_may_restart(const struct draft *d)
{
	return draft_can_restart(d) &&
	       (!d->s.committed_length || d->s.baseless);
}

/* A copy has the draft's content, but not the list of its edits.  A merge with
 * another host's commit must be able to do without that list. */
static bool move_may_copy(const struct draft *d)
{
	const struct writer_state *s = &d->s;
	struct edit all;

	return d->unmovable != s->place.draft && !s->baseless && !s->diverged &&
	       s->place.n_workers < DURABLE_MAX &&
	       (s->last == s->committed || state_replaces_file(s) ||
		draft_first_edits(d, &all) == s->last);
}

/* Takes one step.  Returns whether the draft is waiting for a reply. */
static bool move_advance(struct draft *d)
{
	uint32_t stopping;

	while ((stopping = move_find_worker(d, true))) {
		if (d->failed || d->s.lost || d->spill != SPILL_NONE ||
		    state_has_intent(&d->s))
			return false;
		if (d->copy_target)
			return d->moving;
		if (move_find_worker(d, false)) {
			if (move_awaits_worker_set(d))
				return false;
			draft_drop_worker(d, stopping);
			continue;
		}
		if (!move_has_target(d))
			return false;
		if (!move_may_restart(d))
			break;
		draft_reset(d);
		draft_save(d);
		draft_send(d);
		return false;
	}
	if (!stopping || !move_may_copy(d))
		return false;
	if (!d->want)
		d->want = WANT_ACKED;
	draft_send(d);
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		if (d->feeds[i].acked < d->s.last)
			return true;
	draft_copy_to(d, draft_next_worker(d), 0);
	return true;
}

/* After an exclusion, the next commit starts a new draft, which needs the same
 * slow copy for its base.  So the target is excluded only if it could otherwise
 * be chosen for a replica. */
static void move_give_up(struct draft *d)
{
	const uint32_t target = d->copy_target;

	d->moving = false;
	if (target && state_replicas(&d->s) > 1) {
		draft_drop_copy_target(d);
	} else if (target) {
		draft_cancel_calls(d, target);
		draft_report_closed(d, target);
	}
	d->unmovable = d->s.place.draft;
	d->move_awaited_ms = 0;
}

bool draft_move(struct draft *d, bool awaited)
{
	const uint64_t now_ms = loop_now_ms(d->client->loop) + 1;

	d->moving = move_advance(d);
	if (!d->moving || !awaited) {
		d->move_awaited_ms = 0;
	} else if (!d->move_awaited_ms) {
		d->move_awaited_ms = now_ms;
	} else if (now_ms - d->move_awaited_ms >= MOVE_PAUSE_MS) {
		move_give_up(d);
	}
	return d->moving;
}
