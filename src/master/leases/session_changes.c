/*
 * Finds the sessions that a command concerns, and queues its changes for their
 * next `renew` reply (session.h).  No other session is visited.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/leases/session.h"
#include "master/leases/shared_dirs.h"
#include "runtime/report/metrics.h"

/* ---- the queue of a session ---- */

static void drop_queue(struct client_session *s)
{
	free(s->queue);
	s->queue = NULL;
	s->n_queued = s->queue_size = 0;
}

/* The client must discard its whole cache. */
static void reset_session(struct client_session *s)
{
	s->reset = s->t->o.log->position;
	drop_queue(s);
}

void session_queue(struct client_session *s, struct change c)
{
	if (s->n_queued == SESSION_CHANGES_MAX) {
		reset_session(s);
		return;
	}
	if (s->n_queued == s->queue_size) {
		s->queue_size = s->queue_size ? 2 * s->queue_size : 8;
		s->queue = mem_resize(s->queue, s->queue_size, sizeof(c));
	}
	c.position = s->t->o.log->position;
	s->queue[s->n_queued++] = c;
}

void session_trim_queue(struct client_session *s)
{
	size_t n = 0;

	while (n < s->n_queued && s->queue[n].position <= s->heard)
		n++;
	if (s->queued_from < s->heard)
		s->queued_from = s->heard;
	s->n_queued -= n;
	if (s->n_queued)
		memmove(s->queue, s->queue + n,
			s->n_queued * sizeof(*s->queue));
	else
		drop_queue(s);
}

/* Whether `c` concerns a directory that the session's user may not search, or
 * has moved one out of its reach.  The client must then forget the names below
 * it, which its kernel would still let programs open. */
static bool session_is_denied(const struct client_session *s,
			      const struct change *c)
{
	const struct namespace *ns = sessions_tree(s->t);
	struct principal p = { .role = PRINCIPAL_USER, .user = s->user };
	struct access_caller caller;
	struct access_place place;
	struct inode_view v;

	if (!s->user_name || namespace_get(ns, c->id, &v) || !S_ISDIR(v.mode))
		return false;
	p.name = (schema_str){ s->user_name, strlen(s->user_name) };
	return access_caller_init(&caller, ns, &p, NULL) ||
	       !access_permits(ns, &caller, &v, ACCESS_SEARCH) ||
	       (c->gone && access_reach(ns, &caller, c->id, &place) == -EACCES);
}

void session_list_changes(const struct client_session *s, struct change *space,
			  struct renew_reply *reply)
{
	size_t n = 0;

	if (s->heard < s->queued_from)
		n = change_log_between(
			s->t->o.log, s->heard, s->queued_from, s->id, space,
			SESSION_CHANGES_MAX - s->n_queued, &reply->all);
	if (s->scoped)
		n = scoped_changes_filter(s->scoped, sessions_tree(s->t), space,
					  n, &reply->all);
	for (size_t i = 0; i < n && !reply->all; i++)
		reply->all = session_is_denied(s, &space[i]);
	if (reply->all)
		return;
	for (size_t i = 0; i < s->n_queued; i++)
		space[n++] = s->queue[i];
	reply->changes = (schema_change_array){ space, n };
}

void session_fall_behind(struct client_session *s)
{
	s->owed_before = s->owed;
	s->owed = s->t->o.log->position;
	if (list_empty(&s->behind))
		list_push_back(&s->t->behind, &s->behind);
	session_watch_exit(s);
	session_plan_reply(s);
}

void sessions_exempt_author(struct sessions *t, uint64_t author)
{
	struct client_session *s = map_get(&t->by_id, author);
	const uint64_t position = t->o.log->position;
	const struct change *c;

	change_log_set_author(t->o.log, author);
	if (!s || s->owed != position)
		return;
	while (s->n_queued && s->queue[s->n_queued - 1].position == position) {
		c = &s->queue[--s->n_queued];
		session_cancel_endings(s, c->id ? c->id : c->dir);
	}
	s->owed = s->owed_before;
	if (s->done >= s->owed)
		list_remove(&s->behind);
	session_plan_reply(s);
}

/* ---- the sessions that a change concerns ---- */

static bool is_directory(const struct sessions *t, uint64_t id)
{
	struct inode_view v;

	return !namespace_get(sessions_tree(t), id, &v) && S_ISDIR(v.mode);
}

/* `ending` is what follows from the acknowledgement, or ENDING_KINDS. */
static void send_change(struct sessions *t, const struct holder_set *holders,
			const struct namespace_result *res,
			const struct change *c, enum ending_kind ending)
{
	enum scoped_verdict verdict;
	struct client_session *s;

	for (int h = 0; (h = holder_set_next(holders, (unsigned)h)) >= 0; h++) {
		s = t->holders[h];
		if (s->report == REPORT_NONE)
			continue;
		verdict = s->scoped ? scoped_changes_judge(s->scoped,
							   sessions_tree(t),
							   res, c)
				    : SCOPED_KEEP;
		if (verdict == SCOPED_DROP)
			continue;
		holder_set_add(&t->concerned, s->holder);
		if (verdict == SCOPED_RESET) {
			reset_session(s);
			continue;
		}
		session_queue(s, *c);
		if (ending != ENDING_KINDS)
			session_plan_ending(s, c->id ? c->id : c->dir, ending);
	}
}

/* A filter does not tell which directories are on the way to a scope. */
static void collect_scoped_filters(const struct sessions *t, uint64_t dir,
				   struct holder_set *out)
{
	struct holder_set all;

	all.words = 0;
	lease_table_collect_filters(&t->table, dir, &all);
	for (int h = 0; (h = holder_set_next(&all, (unsigned)h)) >= 0; h++)
		if (t->holders[h]->scoped)
			holder_set_add(out, (unsigned)h);
}

static void apply_change(struct sessions *t, const struct namespace_result *res,
			 const struct change *c)
{
	const struct lease_table *table = &t->table;
	enum ending_kind ending = ENDING_KINDS;
	struct holder_set holders;

	holders.words = 0;
	if (!c->id) {
		ending = ENDING_NAMES;
		lease_table_collect(table, c->dir, LEASE_NAMES, &holders);
		collect_scoped_filters(t, c->dir, &holders);
	} else if (!c->gone && is_directory(t, c->id)) {
		ending = ENDING_ATTRS;
		lease_table_collect(table, c->id, LEASE_ENTRIES, &holders);
		lease_table_collect(table, c->dir, LEASE_PAGES, &holders);
		lease_table_exclude(table, c->id, LEASE_MUTED, &holders);
	} else {
		lease_table_collect(table, c->dir, LEASE_ENTRIES, &holders);
	}
	lease_table_collect_filters(
		table, c->id ? c->dir : lease_listing(c->dir), &holders);
	shares_apply_change(t, c, ending == ENDING_ATTRS, &holders);
	send_change(t, &holders, res, c, ending);
}

/* A directory that is moved may leave the scope of any session that uses it. */
static void apply_departure(struct sessions *t,
			    const struct namespace_result *res, uint64_t id)
{
	struct holder_set holders;

	if (!map_get(&t->table.by_dir, id))
		return;
	holders.words = 0;
	lease_table_collect(&t->table, id, LEASE_ENTRIES, &holders);
	lease_table_collect(&t->table, id, LEASE_BELOW, &holders);
	for (int h = 0; (h = holder_set_next(&holders, (unsigned)h)) >= 0; h++)
		if (!t->holders[h]->scoped)
			holder_set_remove(&holders, (unsigned)h);
	send_change(t, &holders, res, &(struct change){ .dir = id },
		    ENDING_KINDS);
	sessions_dir_left(t, id);
}

static bool may_change_permissions(const struct journal_record *r)
{
	return r->type == JOURNAL_set_xattr ||
	       (r->type == JOURNAL_set_attr && r->set_attr.given != GIVEN_TIME);
}

static void apply_permissions(struct sessions *t, const struct change *c)
{
	const uint64_t id = c->id;
	struct holder_set holders;

	if (!is_directory(t, id))
		return;
	holders.words = 0;
	holder_set_merge(&holders, &t->table.filtered);
	lease_table_collect(&t->table, id, LEASE_ENTRIES, &holders);
	lease_table_collect(&t->table, id, LEASE_BELOW, &holders);
	for (int h = 0; (h = holder_set_next(&holders, (unsigned)h)) >= 0; h++)
		if (session_is_denied(t->holders[h], c)) {
			reset_session(t->holders[h]);
			holder_set_add(&t->concerned, (unsigned)h);
		}
}

/* The command has changed more than it lists. */
static void apply_unlisted(struct sessions *t,
			   const struct namespace_result *res)
{
	struct holder_set holders;
	struct inode_view v;

	holders.words = 0;
	holder_set_merge(&holders,
			 res->n_subtrees ? &t->table.filtered : &t->table.live);
	for (size_t i = 0; i < res->n_subtrees; i++) {
		lease_table_collect(&t->table, res->subtrees[i], LEASE_ENTRIES,
				    &holders);
		lease_table_collect(&t->table, res->subtrees[i], LEASE_BELOW,
				    &holders);
		/* A page of the parent has the flags of a mount's root. */
		if (!namespace_get(sessions_tree(t), res->subtrees[i], &v))
			apply_change(t, res,
				     &(struct change){ .dir = v.parent,
						       .id = v.id });
	}
	shares_apply_unlisted(t, res, &holders);
	for (int h = 0; (h = holder_set_next(&holders, (unsigned)h)) >= 0; h++)
		reset_session(t->holders[h]);
	holder_set_merge(&t->concerned, &holders);
	sessions_plan_sweep(t);
}

/* What a program has cached depends on its user's groups and rights. */
static void apply_user(struct sessions *t, const schema_str *name)
{
	struct client_session *s;
	schema_str own;

	for (struct list *l = t->all.next; l != &t->all; l = l->next) {
		s = list_entry(l, struct client_session, link);
		if (!s->program || !s->user_name)
			continue;
		own = (schema_str){ s->user_name, strlen(s->user_name) };
		if (schema_str_same(&own, name)) {
			reset_session(s);
			holder_set_add(&t->concerned, s->holder);
		}
	}
}

void sessions_applied(struct sessions *t, const struct journal_record *record,
		      const struct namespace_result *res)
{
	struct client_session *s;
	size_t i;

	t->concerned.words = 0;
	if (record->type == JOURNAL_user)
		apply_user(t, &record->user.user.name);
	else if (!res->n_changes && !res->changed_all)
		return;
	if (res->changed_all)
		apply_unlisted(t, res);
	for (i = 0; i < res->n_changes; i++)
		apply_change(t, res, &res->changes[i]);
	for (i = 0; i < res->n_changes; i++) {
		if (res->changes[i].gone || may_change_permissions(record))
			apply_permissions(t, &res->changes[i]);
		if (res->changes[i].gone)
			apply_departure(t, res, res->changes[i].id);
	}
	holder_set_merge(&t->concerned, &t->unreported);
	for (int h = 0; (h = holder_set_next(&t->concerned, (unsigned)h)) >= 0;
	     h++) {
		s = t->holders[h];
		if (s->beginning)
			continue;
		if (s->report == REPORT_NONE)
			s->queued_from = t->o.log->position;
		session_fall_behind(s);
		metric_add(METRIC_invalidations, 1);
	}
}

bool sessions_have_received(const struct sessions *t, uint64_t position)
{
	const struct client_session *s;
	const struct list *l;

	for (l = t->behind.next; l != &t->behind; l = l->next) {
		s = list_entry(l, struct client_session, behind);
		if (s->heard < position && s->heard < s->owed)
			return false;
	}
	return true;
}
