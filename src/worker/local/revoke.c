/*
 * Drops the local replicas that are no longer allowed.
 *
 * A check walks over the replicas in slices, and asks their homes whether they
 * still cache those files, and under which policy.  So its cost falls on the
 * workers, and no missed message can leave a replica behind for good.
 *
 * A paced check of all replicas runs after a start, after a change of the set
 * of workers, and whenever the leader's count of revocations has changed.  For
 * `fs free` and TTLs the leader also calls `drop_replicas`, and waits.
 *
 * Failures: the replicas of a home that does not answer stay, and are checked
 * again.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/timeout.h"
#include "worker/local/local_replicas.h"

#define SLICE       1024 /* cached files examined at once */
#define QUERY_FILES 256  /* per call */
#define HOME_MS     timeout_scaled(3000)

/* The pace of the background check: a pause after each slice that has replicas,
 * and the least time that a whole check occupies for each of its calls. */
#define PAUSE_MS 64
#define CALL_MS  10

struct replica_check {
	struct list link;
	struct local_replicas *replicas;
	struct rpc_call *call; /* NULL for the paced check */
	uint32_t first_slot, last_slot;
	struct store_walk *walk;
	bool more;
	struct map filling; /* home -> struct home_query, not yet sent */
	unsigned calls;     /* in flight */
	uint64_t dropped;
	struct timer next;
};

/* One `check_primaries` call. */
struct home_query {
	struct cluster_call call;
	struct replica_check *check;
	uint32_t home;
	size_t n;
	uint64_t files[QUERY_FILES];
};

static void on_slice(struct timer *t);

/* Returns whether there was a replica. */
static bool replica_drop(struct local_replicas *l, uint64_t file)
{
	struct file *f = file_find(l->fetcher, file);

	if (f)
		f->copies_locally = false;
	return store_drop(l->env->store, store_replica_id(file)) > 0;
}

static void check_end(struct replica_check *c)
{
	struct local_replicas *l = c->replicas;
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&c->filling, &at)))
		free(slot->value);
	map_close(&c->filling);
	if (c->call)
		rpc_reply(c->call, &(struct drop_replicas_reply){ c->dropped });
	else
		l->background = NULL;
	loop_timer_stop(&c->next);
	list_remove(&c->link);
	store_walk_end(c->walk);
	free(c);
}

static void check_continue(struct replica_check *c, bool pause)
{
	const struct worker_env *env = c->replicas->env;

	if (!c->more || env->stopping)
		check_end(c);
	else
		loop_timer_start(env->loop, &c->next,
				 pause && !c->call ? PAUSE_MS : 0, on_slice);
}

static void check_apply(struct replica_check *c, uint64_t file,
			const struct rules *rules)
{
	struct local_replicas *l = c->replicas;
	const struct store_rules quota = { .group = rules->quota_dir,
					   .quota = rules->quota };

	if (local_replicas_allowed(l, rules->never, rules->max))
		store_set_rules(l->env->store, store_replica_id(file), &quota);
	else
		c->dropped += replica_drop(l, file);
}

static void on_checked(struct cluster_call *call, int code, const void *reply)
{
	struct home_query *q = container_of(call, struct home_query, call);
	const struct check_primaries_reply *r = reply;
	struct replica_check *c = q->check;

	for (size_t i = 0; i < q->n; i++) {
		if (!code && i < r->rules.n)
			check_apply(c, q->files[i], &r->rules.at[i]);
		else if (code == -EOPNOTSUPP)
			c->dropped += replica_drop(c->replicas, q->files[i]);
		else
			c->replicas->check_due = true;
	}
	free(q);
	if (--c->calls == 0)
		check_continue(c, true);
}

static void query_send(struct home_query *q)
{
	struct local_replicas *l = q->check->replicas;
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = q->home,
		.once = true,
		.answer_ms = HOME_MS,
	};

	q->check->calls++;
	if (!q->check->call)
		l->check_from_ms += CALL_MS;
	cluster_send(l->env->cluster, &q->call, &how,
		     RPC_WORKER_METHOD(check_primaries),
		     &(struct check_primaries_request){ { q->files, q->n } },
		     on_checked);
}

/* A query is filled over many slices, so that calls stay few however many homes
 * there are. */
static void check_add(struct replica_check *c, uint32_t home, uint64_t file)
{
	struct home_query *q = map_get(&c->filling, home);

	if (!q) {
		q = mem_alloc(sizeof(*q));
		q->check = c;
		q->home = home;
		map_put(&c->filling, home, q);
	}
	q->files[q->n++] = file;
	if (q->n == QUERY_FILES)
		query_send(map_remove(&c->filling, home));
}

static void check_send_rest(struct replica_check *c)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&c->filling, &at)))
		query_send(slot->value);
	map_close(&c->filling);
	map_init(&c->filling);
}

/* Returns the home to ask about a replica, or 0. */
static uint32_t check_find_home(struct replica_check *c, uint64_t file)
{
	struct local_replicas *l = c->replicas;
	const struct peer_set *set = &l->env->cluster->set;
	struct store_file_state st;
	uint32_t home;

	if ((uint32_t)file < c->first_slot || (uint32_t)file > c->last_slot)
		return 0;
	/* A load or a hot replica may have made this one redundant. */
	if (!l->enabled ||
	    (!store_file_state(l->env->store, file, &st) && st.complete)) {
		c->dropped += replica_drop(l, file);
		return 0;
	}
	/* The return of a restarting home starts another check. */
	home = peer_set_lasting_home(set, (struct block_id){ file, 0 });
	return peer_set_get_live(set, home) ? home : 0;
}

static void on_slice(struct timer *t)
{
	struct replica_check *c = container_of(t, struct replica_check, next);
	uint64_t files[SLICE];
	uint32_t home;
	size_t n;

	c->more = store_walk_next(c->walk, files, SLICE, &n);
	for (size_t i = 0; i < n; i++) {
		home = check_find_home(c, files[i]);
		if (home)
			check_add(c, home, files[i]);
	}
	if (!c->more)
		check_send_rest(c);
	if (!c->calls)
		check_continue(c, n > 0);
}

static struct replica_check *check_start(struct local_replicas *l,
					 uint32_t first_slot,
					 uint32_t last_slot)
{
	struct replica_check *c = mem_alloc(sizeof(*c));

	c->replicas = l;
	c->first_slot = first_slot;
	c->last_slot = last_slot;
	c->walk = store_walk_begin(l->env->store);
	map_init(&c->filling);
	list_init(&c->next.link);
	list_push_back(&l->checks, &c->link);
	loop_timer_start(l->env->loop, &c->next, 0, on_slice);
	return c;
}

void local_replicas_heartbeat(struct local_replicas *l, uint64_t revocations)
{
	const uint64_t now_ms = loop_now_ms(l->env->loop);
	struct store_totals t;

	/* A leader of release 0.2.0 does not count them. */
	l->check_due |= !revocations || revocations != l->revocations;
	l->revocations = revocations;
	if (!l->check_due || l->background || now_ms < l->check_from_ms ||
	    l->env->stopping)
		return;
	l->check_due = false;
	l->check_from_ms = now_ms;
	store_totals(l->env->store, &t);
	if (t.replicas)
		l->background = check_start(l, 0, UINT32_MAX);
}

void local_replicas_stop(struct local_replicas *l)
{
	struct replica_check *c;
	struct list *at, *next;

	for (at = l->checks.next; at != &l->checks; at = next) {
		next = at->next;
		c = list_entry(at, struct replica_check, link);
		if (!c->calls)
			check_end(c);
	}
}

void serve_drop_replicas(struct local_replicas *l, struct rpc_call *call,
			 const struct drop_replicas_request *req)
{
	struct drop_replicas_reply reply = { 0 };

	if (!req->ids.n && !l->env->stopping) {
		check_start(l, req->first_slot, req->last_slot)->call = call;
		return;
	}
	for (size_t i = 0; i < req->ids.n; i++)
		reply.files += replica_drop(l, req->ids.at[i]);
	rpc_reply(call, &reply);
}
