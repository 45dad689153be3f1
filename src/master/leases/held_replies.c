/*
 * Delays the reply to a change until the sessions that it concerns have
 * acknowledged it, or have ended (sessions.h).
 *
 * A reply counts the sessions that it waits for, and each session lists the
 * replies that wait for it.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/leases/session.h"

struct held_reply {
	struct rpc_call *call;
	unsigned waits; /* for so many sessions */
};

struct awaited_ack {
	struct held_reply *reply;
	uint64_t position;
};

/* Allocates *r for the first session. */
static void wait_for(struct held_reply **r, struct client_session *s)
{
	if (!*r)
		*r = mem_alloc(sizeof(**r));
	if (s->n_acks == s->acks_size) {
		s->acks_size = 2 * s->acks_size + 4;
		s->acks = mem_resize(s->acks, s->acks_size, sizeof(*s->acks));
	}
	s->acks[s->n_acks++] = (struct awaited_ack){ *r, s->owed };
	(*r)->waits++;
}

/* Returns NULL if no session but the author's is behind. */
static struct held_reply *wait_for_behind(struct sessions *t, uint64_t author)
{
	struct held_reply *r = NULL;
	struct client_session *s;

	for (struct list *l = t->behind.next; l != &t->behind; l = l->next) {
		s = list_entry(l, struct client_session, behind);
		if (s->id != author)
			wait_for(&r, s);
	}
	return r;
}

/* Returns NULL if the last command concerns no session but the author's. */
static struct held_reply *wait_for_concerned(struct sessions *t,
					     uint64_t author)
{
	struct held_reply *r = NULL;
	struct client_session *s;

	for (int h = 0; (h = holder_set_next(&t->concerned, (unsigned)h)) >= 0;
	     h++) {
		s = t->holders[h];
		if (s && s->id != author && !list_empty(&s->behind))
			wait_for(&r, s);
	}
	return r;
}

void session_release_replies(struct client_session *s, int code)
{
	const bool all = code || list_empty(&s->behind);
	struct held_reply *r;
	size_t n = 0;

	for (size_t i = 0; i < s->n_acks; i++) {
		r = s->acks[i].reply;
		if (!all && s->done < s->acks[i].position) {
			s->acks[n++] = s->acks[i];
		} else if (--r->waits == 0) {
			rpc_call_release(r->call, code);
			free(r);
		}
	}
	s->n_acks = n;
}

static void on_answer(void *owner, struct rpc_call *call)
{
	struct sessions *t = owner;

	if (list_empty(&t->behind))
		rpc_call_release(call, 0);
	else if (t->stopped)
		rpc_call_release(call, -ESHUTDOWN);
	else
		wait_for_behind(t, 0)->call = call;
}

void sessions_hold_answer(struct sessions *t, struct rpc_call *call)
{
	rpc_call_hold(call, on_answer, t);
}

static void on_change_answered(void *owner, struct rpc_call *call)
{
	struct held_reply *r = owner;

	r->call = call;
}

void sessions_hold_change(struct sessions *t, struct rpc_call *call,
			  uint64_t author, bool just_applied)
{
	struct held_reply *r;

	if (t->stopped) {
		sessions_hold_answer(t, call);
		return;
	}
	if (just_applied && author)
		sessions_exempt_author(t, author);
	r = just_applied ? wait_for_concerned(t, author)
			 : wait_for_behind(t, author);
	if (r)
		rpc_call_hold(call, on_change_answered, r);
}
