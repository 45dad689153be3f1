/*
 * Asks mountpoints which directories their hosts hold, and tracks who has
 * answered (sessions.h).
 *
 * On the wire a census has the term in its upper half, so an answer to another
 * leader does not count.
 */
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "master/leases/session.h"

/* A mountpoint whose session has expired.  Its kernel may still be running. */
struct absentee {
	struct list link;
	uint64_t session, since_ms;
	uint32_t census;
};

static uint64_t census_on_wire(const struct sessions *t, uint32_t number)
{
	return t->report << 32 | number;
}

bool sessions_census_asks(const struct sessions *t, const struct rpc_call *call,
			  uint64_t session)
{
	return rpc_call_peer(call)->role == RPC_FUSE &&
	       (session || map_get(&t->connections,
				   rpc_session_number(rpc_call_session(call))));
}

uint64_t session_census_due(const struct client_session *s)
{
	return !s->no_kernel && s->census < s->t->census
		       ? census_on_wire(s->t, s->t->census)
		       : 0;
}

/* Dates the release anew, so that only a later census covers it. */
static void census_keep(struct sessions *t, uint64_t dir)
{
	if (!last_use_has(t->o.use, dir, USE_RELEASED))
		return;
	last_use_note(t->o.use, dir);
	last_use_set(t->o.use, dir, USE_RELEASED);
}

void session_take_census(struct client_session *s,
			 const struct renew_request *req)
{
	const struct namespace *ns = sessions_tree(s->t);
	const uint32_t number = (uint32_t)req->census;
	struct inode_view v;
	size_t rest;

	if (req->census != census_on_wire(s->t, number) ||
	    number <= s->census || number > s->t->census ||
	    req->held_dirs.n + req->held_paths.n > CENSUS_MAX)
		return;
	for (size_t i = 0; i < req->held_dirs.n; i++)
		if (!namespace_get_ino(ns, req->held_dirs.at[i], &v))
			census_keep(s->t, v.id);
	for (size_t i = 0; i < req->held_paths.n; i++)
		if (!namespace_find(ns, req->held_paths.at[i].ptr,
				    req->held_paths.at[i].len, &v, &rest))
			census_keep(s->t, v.id);
	s->census = number;
}

/* Drops those that have returned, or have been absent for `ms`. */
void sessions_drop_absentees(struct sessions *t, uint64_t ms)
{
	struct list all, *link;

	list_take(&all, &t->absentees);
	while ((link = list_pop_front(&all))) {
		struct absentee *a = list_entry(link, struct absentee, link);

		if (loop_now_ms(t->o.loop) - a->since_ms >= ms ||
		    map_get(&t->by_id, a->session))
			free(a);
		else
			list_push_back(&t->absentees, link);
	}
}

void session_note_absent(struct client_session *s)
{
	struct absentee *a;

	if (s->no_kernel)
		return;
	sessions_drop_absentees(s->t, CENSUS_ABSENCE_MS);
	a = mem_alloc(sizeof(*a));
	a->session = s->id;
	a->since_ms = loop_now_ms(s->t->o.loop);
	a->census = s->census;
	list_push_back(&s->t->absentees, &a->link);
}

uint32_t sessions_census(struct sessions *t, uint32_t number)
{
	uint64_t answered = number;
	struct list *l;

	t->census = number;
	sessions_drop_absentees(t, CENSUS_ABSENCE_MS);
	for (l = t->absentees.next; l != &t->absentees; l = l->next)
		answered = least(answered,
				 list_entry(l, struct absentee, link)->census);
	for (l = t->all.next; l != &t->all; l = l->next) {
		const struct client_session *s =
			list_entry(l, struct client_session, link);

		if (!s->no_kernel)
			answered = least(answered, s->census);
	}
	return (uint32_t)answered;
}
