/*
 * Grants the leases of sessions, and ends them (session.h).
 *
 * A lease, or a part of it, ends only when the client has acknowledged a change
 * that invalidates all earlier replies under it, and has not been granted it
 * again since that change.  So replies may reach the client in any order.
 *
 * A lease that the client gives back ends in the same way, by a change that is
 * made up for the purpose.  Its position must be later than that of every reply
 * so far.  The leader gets such a position by journalling a *tick*, a record
 * without effect.
 */
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/leases/session.h"
#include "master/leases/shared_dirs.h"
#include "runtime/report/metrics.h"

enum {
	/* Limits for one session.  Beyond them, leases last longer. */
	ENDINGS_MAX = 2 * SESSION_CHANGES_MAX,
	MUTED_MAX = 2048,
	RECALLED_MAX = 32 * LEASE_BATCH,

	SWEEP_DELAY_MS = 30000, /* so that one sweep serves many sessions */
	SWEEP_PAUSE_MS = 10,
	SWEEP_DIRS = 2048, /* between two pauses */
};

struct ending {
	uint64_t position[ENDING_KINDS]; /* 0: none is planned */
};

struct muted_dir {
	uint64_t dir, parent;
};

static void publish_size(const struct sessions *t)
{
	metric_set(METRIC_leased_dirs, t->table.by_dir.used);
}

/* Does nothing if the list has `max` directories. */
static void dir_list_add(struct dir_list *l, uint64_t dir, size_t max)
{
	if (l->n == max)
		return;
	if (l->n == l->size) {
		l->size += LEASE_BATCH;
		l->at = mem_resize(l->at, l->size, sizeof(*l->at));
	}
	l->at[l->n++] = dir;
}

/* ---- endings ---- */

void session_plan_ending(struct client_session *s, uint64_t dir,
			 enum ending_kind kind)
{
	struct ending *e = map_get(&s->endings, dir);

	if (!e && s->endings.used == ENDINGS_MAX)
		return;
	if (!e) {
		e = mem_alloc(sizeof(*e));
		map_put(&s->endings, dir, e);
	}
	e->position[kind] = s->t->o.log->position;
}

void session_cancel_endings(struct client_session *s, uint64_t dir)
{
	free(map_remove(&s->endings, dir));
}

static void cancel_ending(struct client_session *s, uint64_t dir,
			  enum ending_kind kind)
{
	struct ending *e = map_get(&s->endings, dir);

	if (e)
		e->position[kind] = 0;
}

/* Unmutes the subdirectories of `parent`, or all directories if that is 0. */
static void unmute_below(struct client_session *s, uint64_t parent)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_muted; i++)
		if (parent && s->muted[i].parent != parent)
			s->muted[n++] = s->muted[i];
		else
			lease_table_remove(&s->t->table, s->muted[i].dir,
					   LEASE_MUTED, s->holder);
	s->n_muted = n;
}

static void mute(struct client_session *s, uint64_t dir)
{
	struct inode_view v;

	if (namespace_get(sessions_tree(s->t), dir, &v))
		return;
	if (s->n_muted == MUTED_MAX)
		unmute_below(s, 0);
	if (!s->muted)
		s->muted = mem_resize(NULL, MUTED_MAX, sizeof(*s->muted));
	if (lease_table_add(&s->t->table, dir, LEASE_MUTED, s->holder))
		s->muted[s->n_muted++] = (struct muted_dir){ dir, v.parent };
}

static void end_lease(struct client_session *s, uint64_t dir,
		      enum ending_kind kind, uint64_t position)
{
	struct lease_table *table = &s->t->table;

	switch (kind) {
	case ENDING_NAMES:
		lease_table_remove(table, dir, LEASE_NAMES, s->holder);
		break;
	case ENDING_ATTRS:
		/* A page since the change may have had the attributes. */
		if (s->paged < position)
			mute(s, dir);
		break;
	default:
		for (unsigned k = LEASE_ENTRIES; k <= LEASE_MUTED; k++)
			lease_table_remove(table, dir, k, s->holder);
	}
}

void session_end_leases(struct client_session *s)
{
	struct map all = s->endings;
	const struct map_slot *slot;
	struct ending *e;
	size_t at = 0;
	bool pending;

	map_init(&s->endings);
	while ((slot = map_next(&all, &at))) {
		e = slot->value;
		pending = false;
		for (unsigned kind = 0; kind < ENDING_KINDS; kind++) {
			if (e->position[kind] > s->done) {
				pending = true;
			} else if (e->position[kind]) {
				end_lease(s, slot->key, kind,
					  e->position[kind]);
				e->position[kind] = 0;
			}
		}
		if (pending)
			map_put(&s->endings, slot->key, e);
		else
			free(e);
	}
	map_close(&all);
	publish_size(s->t);
}

static void drop_endings(struct client_session *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->endings, &at)))
		free(slot->value);
	map_close(&s->endings);
	map_init(&s->endings);
}

void session_free_leases(struct client_session *s)
{
	drop_endings(s);
	free(s->muted);
	free(s->recalled.at);
	free(s->returned.at);
}

/* ---- grants ---- */

/* If a directory has the holder in LEASE_BELOW, so do all its ancestors. */
static void mark_ancestors(struct sessions *t, uint64_t dir, unsigned holder)
{
	struct inode_view v;

	while (dir != NAMESPACE_ROOT &&
	       !namespace_get(sessions_tree(t), dir, &v) &&
	       lease_table_add(&t->table, v.parent, LEASE_BELOW, holder))
		dir = v.parent;
}

/* Returns true if the session had no lease on the directory. */
static bool add_lease(struct client_session *s, uint64_t dir,
		      enum lease_cover cover)
{
	struct sessions *t = s->t;
	const bool added =
		lease_table_add(&t->table, dir, LEASE_ENTRIES, s->holder);

	/* A new name there may change where the scope's paths lead. */
	if (cover < COVER_NAMES && s->scoped &&
	    scoped_changes_place(s->scoped, sessions_tree(t), dir) ==
		    SCOPE_ABOVE)
		cover = COVER_NAMES;
	if (cover >= COVER_NAMES)
		lease_table_add(&t->table, dir, LEASE_NAMES, s->holder);
	if (cover >= COVER_PAGES)
		lease_table_add(&t->table, dir, LEASE_PAGES, s->holder);
	if (added) {
		mark_ancestors(t, dir, s->holder);
		publish_size(t);
	}
	syncer_note_lease(t->o.syncer, dir, false);
	return added;
}

static void grant(struct client_session *s, uint64_t dir,
		  enum lease_cover cover)
{
	s->granted = s->t->o.log->position;
	if (add_lease(s, dir, cover) && s->scoped)
		scoped_changes_leased(s->scoped, sessions_tree(s->t));
	syncer_note_lease(s->t->o.syncer, dir, true);
	syncer_wake(s->t->o.syncer, &s->kept);
	cancel_ending(s, dir, ENDING_ALL);
	if (cover >= COVER_NAMES)
		cancel_ending(s, dir, ENDING_NAMES);
	if (cover >= COVER_PAGES) {
		s->paged = s->granted;
		unmute_below(s, dir);
	}
}

static struct client_session *grantee(const struct sessions *t, uint64_t id)
{
	struct client_session *s = map_get(&t->by_id, id);

	return s && !s->beginning && !t->stopped ? s : NULL;
}

uint64_t sessions_lease(struct sessions *t, uint64_t session, uint64_t dir,
			enum lease_cover cover)
{
	struct client_session *s = grantee(t, session);

	if (!s)
		return 0;
	grant(s, dir, cover);
	return s->granted;
}

uint64_t sessions_lease_entry(struct sessions *t, uint64_t session,
			      const struct inode_view *v)
{
	struct client_session *s = grantee(t, session);

	if (!s)
		return 0;
	grant(s, v->parent, COVER_ENTRIES);
	if (S_ISDIR(v->mode)) {
		grant(s, v->id, COVER_ENTRIES);
		cancel_ending(s, v->id, ENDING_ATTRS);
		lease_table_remove(&t->table, v->id, LEASE_MUTED, s->holder);
	}
	return s->granted;
}

bool sessions_has_lease(const struct sessions *t, uint64_t session,
			uint64_t dir)
{
	const struct client_session *s = map_get(&t->by_id, session);

	return s &&
	       (lease_table_has(&t->table, dir, LEASE_ENTRIES, s->holder) ||
		lease_table_filter_has(&t->table, dir, s->holder));
}

bool sessions_dir_is_leased(const struct sessions *t, uint64_t dir)
{
	struct holder_set holders;

	holders.words = 0;
	lease_table_collect(&t->table, dir, LEASE_ENTRIES, &holders);
	lease_table_collect_filters(&t->table, dir, &holders);
	holder_set_merge(&holders, &t->unreported);
	return holder_set_next(&holders, 0) >= 0 || shares_cover(t, dir);
}

void sessions_dir_left(struct sessions *t, uint64_t dir)
{
	struct holder_set holders;
	struct inode_view v;

	if (namespace_get(sessions_tree(t), dir, &v)) {
		for (unsigned kind = 0; kind < LEASE_KINDS; kind++)
			lease_table_clear(&t->table, dir, kind);
		publish_size(t);
		return;
	}
	/* A page of its new parent would not unmute it. */
	lease_table_clear(&t->table, dir, LEASE_MUTED);
	holders.words = 0;
	lease_table_collect(&t->table, dir, LEASE_ENTRIES, &holders);
	lease_table_collect(&t->table, dir, LEASE_BELOW, &holders);
	for (int h = 0; (h = holder_set_next(&holders, (unsigned)h)) >= 0; h++)
		mark_ancestors(t, dir, (unsigned)h);
}

/* ---- leases that clients give back ---- */

unsigned sessions_poll_holders(struct sessions *t, uint64_t dir)
{
	struct holder_set holders;
	unsigned n = 0;

	holders.words = 0;
	lease_table_collect(&t->table, dir, LEASE_ENTRIES, &holders);
	shares_collect(t, dir, &holders);
	for (int h = 0; (h = holder_set_next(&holders, (unsigned)h)) >= 0;
	     h++, n++)
		dir_list_add(&t->holders[h]->recalled, dir, RECALLED_MAX);
	return n;
}

void sessions_recall(struct sessions *t, uint64_t dir)
{
	shares_recall(t, dir);
	sessions_poll_holders(t, dir);
}

/* The client also has the directory's attributes under its parent's lease. */
static void end_returned_dir(struct client_session *s, uint64_t dir)
{
	struct inode_view v;

	if ((lease_table_has(&s->t->table, dir, LEASE_ENTRIES, s->holder) ||
	     (s->may_share && shares_cover(s->t, dir))) &&
	    !namespace_get(sessions_tree(s->t), dir, &v))
		session_queue(s, (struct change){ .dir = v.parent, .id = dir });
	session_queue(s, (struct change){ .dir = dir, .gone = true });
	session_plan_ending(s, dir, ENDING_ALL);
}

/* Leaves space in the queue, whose overflow costs the client its cache. */
static void end_returned(struct client_session *s)
{
	for (size_t i = 0; i < s->returned.n && s->n_queued < 2 * LEASE_BATCH;
	     i++)
		end_returned_dir(s, s->returned.at[i]);
	session_plan_reply(s);
}

void session_keep_returned(struct client_session *s)
{
	free(s->returned.at);
	s->returned = (struct dir_list){ 0 };
	list_remove(&s->returning);
}

/* After a failure the leases stay, until their clients offer them again. */
static void on_tick(struct journal_req *req, const struct namespace_result *res)
{
	struct sessions *t = container_of(req, struct sessions, tick);
	const uint64_t position = t->o.log->position;
	struct client_session *s;

	t->records--;
	t->ticking = false;
	while (!list_empty(&t->returning)) {
		s = list_entry(t->returning.next, struct client_session,
			       returning);
		if (!res->code && !t->stopped && s->granted < position &&
		    s->heard < position)
			end_returned(s);
		session_keep_returned(s);
	}
}

static void tick(struct client_session *s)
{
	struct sessions *t = s->t;
	struct journal_record r = {
		.type = JOURNAL_session,
		.session = { s->id, false },
	};

	if (list_empty(&s->returning))
		list_push_back(&t->returning, &s->returning);
	if (t->ticking)
		return;
	t->ticking = true;
	t->records++;
	journal_submit(t->o.journal, &r, &t->tick, on_tick);
}

static void take_unused(struct client_session *s,
			const struct renew_request *req)
{
	struct inode_view v;
	struct map in_use;
	size_t i;

	if (req->unused.n > LEASE_BATCH || req->open.n > LEASE_OPEN_MAX)
		return;
	map_init(&in_use);
	for (i = 0; i < req->open.n; i++) {
		/* A restricted client must not learn where another's file is.
		 */
		if (namespace_get_ino(sessions_tree(s->t), req->open.at[i],
				      &v) ||
		    (s->scoped &&
		     !scope_is_inside(scoped_changes_place(
			     s->scoped, sessions_tree(s->t), v.id))))
			continue;
		map_put(&in_use, v.id, s);
		map_put(&in_use, v.parent, s);
	}
	for (i = 0; i < req->unused.n; i++) {
		const uint64_t dir = req->unused.at[i];
		const bool is_open = map_get(&in_use, dir);

		syncer_note_offer(s->t->o.syncer, dir,
				  is_open ? &s->kept : NULL);
		if (!is_open)
			dir_list_add(&s->returned, dir, LEASE_BATCH);
	}
	map_close(&in_use);
	if (s->returned.n)
		tick(s);
}

/* ---- leases from earlier leaders, and from shares ---- */

/* Replies from workers have renewed leases without cancelling their endings.
 * The number must also differ from those of other leaders. */
void session_ask_report(struct client_session *s)
{
	drop_endings(s);
	unmute_below(s, 0);
	s->report = REPORT_PARTIAL;
	s->report_number += UINT64_C(1) << 44;
}

static void take_reported(struct client_session *s,
			  const struct renew_request *req)
{
	const struct namespace *ns = sessions_tree(s->t);
	const uint8_t *covers = req->covers.ptr;
	struct inode_view v;

	for (size_t i = 0; i < req->leased.n; i++) {
		if (namespace_get(ns, req->leased.at[i], &v) ||
		    !S_ISDIR(v.mode) ||
		    (s->scoped && scoped_changes_place(s->scoped, ns, v.id) ==
					  SCOPE_OUTSIDE))
			continue;
		add_lease(s, v.id, covers[i]);
	}
}

static void take_report(struct client_session *s,
			const struct renew_request *req)
{
	struct sessions *t = s->t;

	if (s->asked_for_held && req->held.len == sizeof(struct lease_set)) {
		lease_table_add_filter(&t->table, s->holder, req->held.ptr);
		s->report = REPORT_PARTIAL;
	}
	if (req->report == s->report_number && req->leased.n <= LEASE_BATCH &&
	    req->covers.len == req->leased.n) {
		take_reported(s, req);
		if (req->reported) {
			lease_table_remove_filter(&t->table, s->holder);
			shares_leave(s, false);
			s->report = REPORT_COMPLETE;
		}
	}
	if (s->report != REPORT_NONE)
		holder_set_remove(&t->unreported, s->holder);
}

void session_take_leases(struct client_session *s,
			 const struct renew_request *req)
{
	if (s->report != REPORT_COMPLETE || req->held.len)
		take_report(s, req);
	else if (req->unused.n && grantee(s->t, s->id))
		take_unused(s, req);
}

/* ---- sweeping the table ---- */

static bool dir_exists(void *owner, uint64_t dir)
{
	struct inode_view v;

	return !namespace_get(sessions_tree(owner), dir, &v);
}

static void on_sweep(struct timer *timer)
{
	struct sessions *t = container_of(timer, struct sessions, sweep);

	if (!t->table.to_sweep)
		t->sweep_wanted = false;
	if (!lease_table_sweep(&t->table, SWEEP_DIRS, dir_exists, t))
		loop_timer_start(t->o.loop, timer, SWEEP_PAUSE_MS, on_sweep);
	else if (t->sweep_wanted)
		sessions_plan_sweep(t);
	publish_size(t);
}

void sessions_plan_sweep(struct sessions *t)
{
	t->sweep_wanted = true;
	if (list_empty(&t->sweep.link) && !t->stopped)
		loop_timer_start(t->o.loop, &t->sweep, SWEEP_DELAY_MS,
				 on_sweep);
}
