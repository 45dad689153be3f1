/*
 * Finds the leader among the masters, and follows it when it changes.
 *
 * Normally the first master that is tried is the leader.  The client requests
 * the list of members with its first call, and then about once a minute.
 *
 * A call that finds no leader starts a search, which queries every master.  The
 * leader replies immediately, and so does a master that knows a leader of a
 * later term.  The others reply when they learn of one, or when their wait
 * times out.  The first reply that names a leader ends the search.  Otherwise
 * the search repeats with exponential backoff, as long as calls keep failing.
 *
 * A search also starts if a master is silent for 300 to 600 ms while a call is
 * waiting for it.  The call stays with that master until a leader of a later
 * term is reported, so a leader that is merely slow keeps its calls.  But if
 * there is no connection, and the leader replies at another address, the calls
 * go there.
 *
 * Unreachable masters are retried with exponential backoff from 10 ms to 500
 * ms, with 50 % jitter.  For a long poll, the silence starts when its reply is
 * due: after one second for `renew`.
 *
 * The client accepts a loopback address only if it learned that address over
 * loopback or a unix socket.
 */

#include "cluster/masters.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "rpc/method.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"
#include "runtime/secrets/secret.h"

/* Silence after which a search starts. */
#define SILENT_MS timeout_scaled(300)
/* The same for a master that holds a query. */
#define HOLDING_MS timeout_scaled(900)
/* Masters wait 5 s for a leader. */
#define QUERY_MS           (5000 + timeout_scaled(1000))
#define BACKOFF_FIRST_MS   10
#define BACKOFF_MAX_MS     500
#define WANTED_MS          2000  /* search this long after a failed call */
#define MEMBERS_REFRESH_MS 60000 /* between refreshes of the member list */
#define MEMBERS_RETRY_MS   4000  /* the same, after a master's id was lost */

static void start_search(struct masters *m);

/* ---- addresses ---- */

static bool has_prefix(const char *s, const char *with)
{
	return strncmp(s, with, strlen(with)) == 0;
}

/* Whether the address refers to whichever host uses it. */
static bool is_loopback(const char *address)
{
	return has_prefix(address, "unix:") || has_prefix(address, "127.") ||
	       has_prefix(address, "localhost:") ||
	       has_prefix(address, "[::1]:") ||
	       has_prefix(address, "0.0.0.0:") || has_prefix(address, "[::]:");
}

static struct master_address *add_address(struct masters *m, char *address,
					  bool configured)
{
	struct master_address *a = mem_alloc(sizeof(*a));

	a->address = address;
	a->configured = configured;
	a->masters = m;
	m->at = mem_resize(m->at, m->n + 1, sizeof(struct master_address *));
	m->at[m->n++] = a;
	return a;
}

static void disconnect(struct master_address *a)
{
	if (a->rpc)
		rpc_client_close(a->rpc);
	a->rpc = NULL;
	a->silent = false;
}

static void free_address(struct master_address *a)
{
	free(a->address);
	free(a);
}

static void remove_address(struct masters *m, unsigned which)
{
	struct master_address *a = m->at[which];

	memmove(&m->at[which], &m->at[which + 1],
		(--m->n - which) * sizeof(struct master_address *));
	if (m->current == which)
		m->known = false;
	if (m->current > which || m->current == m->n)
		m->current--;
	disconnect(a);
	if (a->querying)
		a->forgotten = true;
	else
		free_address(a);
}

/* Returns m->n if no address belongs to that master. */
static unsigned find_address(const struct masters *m, uint64_t id)
{
	unsigned i;

	for (i = 0; i < m->n && m->at[i]->id != id; i++)
		;
	return i;
}

static unsigned index_of(const struct masters *m,
			 const struct master_address *a)
{
	unsigned i;

	for (i = 0; i < m->n && m->at[i] != a; i++)
		;
	assert(i < m->n);
	return i;
}

/* ---- connections ---- */

static void on_lost(void *owner)
{
	struct master_address *a = owner;
	struct masters *m = a->masters;

	if (m->stopped || m->at[m->current] != a)
		return;
	m->known = false;
	m->wanted_ms = loop_now_ms(m->o.loop);
	start_search(m);
}

static void on_silent(void *owner, bool silent)
{
	struct master_address *a = owner;
	struct masters *m = a->masters;

	a->silent = silent;
	if (silent && !m->stopped && m->at[m->current] == a)
		start_search(m);
}

static struct rpc_client *connection(struct master_address *a)
{
	const struct masters_options *o = &a->masters->o;

	if (a->rpc)
		return a->rpc;
	a->rpc = rpc_client_new(o->loop, a->address, o->identity);
	rpc_client_expect(a->rpc, RPC_MASTER, a->configured ? 0 : a->id);
	rpc_client_on_lost(a->rpc, on_lost, a);
	rpc_client_watch(a->rpc, SILENT_MS, on_silent, a);
	return a->rpc;
}

/* ---- replies to queries ---- */

static bool is_member(const struct quorum_reply *r, uint64_t id)
{
	size_t i;

	for (i = 0; i < r->members.n && r->members.at[i].id != id; i++)
		;
	return i < r->members.n;
}

/* Whether to give up the address at which a member was known, because the
 * masters now report another one.  Names are resolved again anyway, but the
 * answer may be stale, and the other reported addresses are not. */
static bool has_moved(const struct master_address *a, const char *reported)
{
	const size_t len = strlen(a->address);

	if (a->configured && a->silent && !rpc_client_is_ready(a->rpc))
		return strcmp(a->address, reported) != 0;
	if (a->configured)
		return a->silent && (strncmp(a->address, reported, len) != 0 ||
				     (reported[len] && reported[len] != ','));
	return strcmp(a->address, reported) != 0 &&
	       (!a->rpc || a->silent || !rpc_client_is_ready(a->rpc));
}

static void add_member(struct masters *m, uint64_t id, const char *address)
{
	struct master_address *a = NULL;
	unsigned i;

	for (i = 0; i < m->n && !a; i++)
		if (strcmp(m->at[i]->address, address) == 0)
			a = m->at[i];
	/* Over TCP, the master will require one of these. */
	if (!a && (m->o.identity->key || m->o.identity->credential))
		a = add_address(m, mem_str(address), false);
	if (!a)
		return;
	a->id = id;
	if (a->rpc && !a->configured)
		rpc_client_expect(a->rpc, RPC_MASTER, id);
}

/* Does nothing if the member responds at another address, such as `by`. */
static void locate_member(struct masters *m, uint64_t id, const char *address,
			  const struct master_address *by)
{
	const unsigned i = find_address(m, id);

	if (i < m->n && m->at[i] != by && has_moved(m->at[i], address)) {
		if (m->at[i]->configured)
			m->at[i]->id = 0;
		else
			remove_address(m, i);
	}
	if (find_address(m, id) == m->n)
		add_member(m, id, address);
}

static void learn_member(struct masters *m, const struct member_info *info,
			 const struct master_address *by)
{
	const schema_str text =
		info->addresses.len ? info->addresses : info->address;
	char *address = mem_strn(text.ptr, text.len);

	if (text.len && (is_loopback(by->address) || !is_loopback(address))) {
		locate_member(m, info->id, address, by);
		if (info->id == m->reported_leader && info->id != by->id &&
		    !m->reported_address) {
			m->reported_address = address;
			return;
		}
	}
	free(address);
}

/* `by` is the address that the reply came from. */
static void learn_members(struct masters *m, struct master_address *by,
			  const struct quorum_reply *r)
{
	unsigned i;

	by->id = r->self;
	free(m->reported_address);
	m->reported_address = NULL;
	m->reported_leader = r->leader;
	for (i = m->n; i-- > 0;)
		if (!m->at[i]->configured && m->at[i] != by &&
		    !is_member(r, m->at[i]->id))
			remove_address(m, i);
	for (i = 0; i < r->members.n; i++)
		learn_member(m, &r->members.at[i], by);
}

/* A master that holds our query looks silent between two pings. */
static bool is_holding_query(const struct master_address *a)
{
	return a->querying && rpc_client_is_ready(a->rpc) &&
	       loop_now_ms(a->masters->o.loop) - rpc_client_heard_ms(a->rpc) <
		       HOLDING_MS;
}

/* A mountpoint's calls to a follower are for pages, and have their own limit of
 * silence. */
static bool is_sending_pages(const struct master_address *a)
{
	const struct masters *m = a->masters;

	return m->o.identity->role != RPC_WORKER && m->known &&
	       a != m->at[m->current] &&
	       rpc_client_count_calls(a->rpc) > a->querying;
}

/* A silent master would otherwise be pinged forever. */
static void disconnect_if_silent(struct master_address *a)
{
	const struct masters *m = a->masters;

	if (a->silent && (a != m->at[m->current] || !m->known) &&
	    !is_holding_query(a) && !is_sending_pages(a))
		disconnect(a);
}

static void end_search(struct masters *m)
{
	m->searching = false;
	m->rounds = 0;
	m->found_ms = loop_now_ms(m->o.loop);
	loop_timer_stop(&m->round);
	for (unsigned i = 0; i < m->n; i++) {
		m->at[i]->query.held_ms = QUERY_MS; /* No call waits for it. */
		disconnect_if_silent(m->at[i]);
	}
}

static void follow(struct masters *m, unsigned which)
{
	m->current = which;
	m->known = true;
	m->o.led(m);
	end_search(m);
}

static void learn_leader(struct masters *m, const struct master_address *by,
			 const struct quorum_reply *r)
{
	const struct master_address *current = m->at[m->current];
	unsigned leader;

	if (!r->leader)
		return;
	if (m->known && r->term <= m->term) {
		if (by == current && r->leader == by->id)
			end_search(m); /* the leader is merely slow */
		else if (r->term == m->term && r->leader == by->id &&
			 current->silent && !rpc_client_is_ready(current->rpc))
			follow(m, index_of(m, by)); /* it has another address */
		return;
	}
	leader = current->id == r->leader ? m->current
					  : find_address(m, r->leader);
	m->reports_leader = leader < m->n;
	if (!m->reports_leader) /* the leader's address is not usable from this
				   host */
		return;
	m->term = r->term;
	follow(m, leader);
	if (m->at[leader]->silent) /* the others have not noticed yet */
		start_search(m);
}

/* ---- the search for the leader ---- */

/* Returns a random delay between half of `ms` and `ms`. */
static uint64_t jitter(struct masters *m, uint64_t ms)
{
	m->random ^= m->random << 13;
	m->random ^= m->random >> 7;
	m->random ^= m->random << 17;
	return ms / 2 + m->random % (ms / 2 + 1);
}

static void on_members_timer(struct timer *t);

static void refresh_members_in(struct masters *m, uint64_t ms)
{
	loop_timer_stop(&m->members_timer);
	loop_timer_start(m->o.loop, &m->members_timer, jitter(m, ms),
			 on_members_timer);
}

static void on_query_reply(struct rpc_pending *p, int code, const void *reply)
{
	struct master_address *a =
		container_of(p, struct master_address, query);
	struct masters *m = a->masters;

	a->querying = false;
	a->silent &= !p->answered;
	if (a->forgotten) {
		free_address(a);
	} else if (!m->stopped && !code) {
		learn_members(m, a, reply);
		learn_leader(m, a, reply);
	} else if (p->answered || rpc_is_refusal(code)) {
		m->reports_leader =
			false; /* let each call get the error itself */
	} else if (code != -ECANCELED) {
		a->id = 0; /* a different master may have this address next */
		m->last_error = p->err;
		if (!m->stopped)
			refresh_members_in(m, MEMBERS_RETRY_MS);
		if (!m->searching)
			disconnect_if_silent(a);
	}
	m->o.release(m->o.owner);
}

/* With `wait`, the master delays its reply until it knows a leader of a later
 * term than ours. */
static void query(struct master_address *a, bool wait)
{
	const struct masters_options *o = &a->masters->o;
	const struct quorum_request req = { .wait = wait,
					    .term = a->masters->term };

	a->query.held_ms = 0;
	if (a->querying)
		return;
	a->querying = true;
	a->query.deadline_ms = loop_now_ms(o->loop) + QUERY_MS;
	o->hold(o->owner);
	rpc_call(connection(a), RPC_MASTER_METHOD(quorum), &a->query, &req,
		 on_query_reply);
}

/* Whether any call is waiting for the result of the search. */
static bool is_wanted(const struct masters *m)
{
	const struct master_address *current = m->at[m->current];

	return loop_now_ms(m->o.loop) - m->wanted_ms < WANTED_MS ||
	       (current->silent && !rpc_client_is_idle(current->rpc));
}

static void on_round(struct timer *t)
{
	struct masters *m = container_of(t, struct masters, round);
	unsigned i;

	if (!is_wanted(m)) {
		end_search(m);
		return;
	}
	/* Our connection may have looked alive when the leader was reported at
	 * a new address.  The others hold their next reply for a later term. */
	if (m->reported_address)
		locate_member(m, m->reported_leader, m->reported_address, NULL);
	for (i = 0; i < m->n; i++)
		if (!m->at[i]->silent)
			query(m->at[i], true);
	loop_timer_start(m->o.loop, &m->round,
			 jitter(m, backoff_ms(m->rounds++, BACKOFF_FIRST_MS,
					      BACKOFF_MAX_MS)),
			 on_round);
}

static void start_search(struct masters *m)
{
	bool again = loop_now_ms(m->o.loop) - m->found_ms < BACKOFF_FIRST_MS;

	if (m->searching || m->stopped)
		return;
	m->searching = true;
	loop_timer_start(m->o.loop, &m->round, again ? BACKOFF_FIRST_MS : 0,
			 on_round);
}

/* Otherwise a new leader would begin with a TLS handshake for each mountpoint.
 * Workers are connected for their block reports, and other clients are too
 * many. */
static void connect_to_followers(struct masters *m)
{
	for (unsigned i = 0; i < m->n; i++)
		if (m->at[i]->id && i != m->current &&
		    !rpc_client_is_ready(connection(m->at[i])))
			rpc_client_ping(m->at[i]->rpc);
}

static void on_members_timer(struct timer *t)
{
	struct masters *m = container_of(t, struct masters, members_timer);

	if (m->known)
		query(m->at[m->current], false);
	if (m->known && m->o.identity->role == RPC_FUSE)
		connect_to_followers(m);
	refresh_members_in(m, MEMBERS_REFRESH_MS);
}

/* ---- the interface ---- */

void masters_init(struct masters *m, const struct masters_options *o)
{
	const char *const *a;

	*m = (struct masters){ .o = *o };
	secret_random(&m->random, sizeof(m->random));
	m->random |= 1;
	list_init(&m->round.link);
	list_init(&m->members_timer.link);
	for (a = o->addresses; *a; a++)
		add_address(m, mem_str(*a), true);
	assert(m->n > 0);
}

void masters_disconnect(struct masters *m)
{
	unsigned i;

	m->stopped = true;
	loop_timer_stop(&m->round);
	loop_timer_stop(&m->members_timer);
	for (i = 0; i < m->n; i++)
		disconnect(m->at[i]);
}

void masters_close(struct masters *m)
{
	unsigned i;

	masters_disconnect(m);
	for (i = 0; i < m->n; i++)
		free_address(m->at[i]);
	free(m->at);
	free(m->reported_address);
}

void masters_suggest(struct masters *m, const char *addresses)
{
	char *one;

	while ((one = address_list_next(&addresses))) {
		bool known = false;

		for (unsigned i = 0; i < m->n; i++)
			known |= strcmp(m->at[i]->address, one) == 0;
		if (known)
			free(one);
		else
			add_address(m, one, false);
	}
}

void masters_inherit(struct masters *m, const struct masters *from)
{
	for (unsigned i = 0; i < from->n; i++) {
		const struct master_address *a = from->at[i];

		if (!a->configured)
			add_address(m, mem_str(a->address), false)->id = a->id;
	}
}

bool masters_are_local(const struct masters *m)
{
	for (unsigned i = 0; i < m->n; i++)
		if (!is_loopback(m->at[i]->address))
			return false;
	return true;
}

struct rpc_client *masters_rpc(struct masters *m)
{
	struct master_address *a = m->at[m->current];

	if (!a->rpc)
		query(a, false);
	return connection(a);
}

struct rpc_client *masters_member(struct masters *m, uint64_t id)
{
	unsigned i = id && !m->stopped ? find_address(m, id) : m->n;

	return i < m->n ? connection(m->at[i]) : NULL;
}

/* A late reply may come from a former leader, so it does not replace a known
 * one. */
void masters_answered(struct masters *m, const struct rpc_client *rpc)
{
	unsigned i;

	for (i = 0; i < m->n && m->at[i]->rpc != rpc; i++)
		;
	if (i == m->n || m->stopped)
		return;
	if (!m->known) {
		m->current = i;
		m->known = true;
		end_search(m);
	}
	if (list_empty(&m->members_timer.link))
		refresh_members_in(m, MEMBERS_REFRESH_MS);
}

bool masters_await_leader(struct masters *m)
{
	if (m->known || !m->searching || !m->reports_leader)
		return false;
	m->wanted_ms = loop_now_ms(m->o.loop);
	return true;
}

void masters_failed(struct masters *m, const struct rpc_client *rpc)
{
	if (m->stopped)
		return;
	m->wanted_ms = loop_now_ms(m->o.loop);
	if (m->at[m->current]->rpc == rpc) { /* otherwise already handled */
		m->known = false;
		m->current = (m->current + 1) % m->n;
	}
	if (!m->known)
		start_search(m);
}
