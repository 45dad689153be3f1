/*
 * Re-examines the copies on this worker after a change.  A check walks over the
 * store in slices.
 *
 * When the set of workers changes, a check updates the roles at once.  Changes
 * during that check share one further check.
 *
 * A check of the local replicas asks their homes whether they still cache those
 * files, and under which policy.  So its cost falls on the workers, and no
 * missed message can leave a replica behind for good.
 *
 * A paced check of all of them runs after a start, after a change of the set
 * of workers, and whenever the leader's count of revocations has changed.  For
 * `fs free` and TTLs the leader also calls `drop_replicas`, and waits.
 *
 * Failures: the replicas of a home that does not answer stay, and are checked
 * again.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "worker/replicas/replicas.h"

#define SLICE       1024 /* cached files examined at once */
#define QUERY_FILES 256  /* per call */
#define HOME_MS     timeout_scaled(3000)

/* The pace of the background check: a pause after each slice that has replicas,
 * and the least time that a whole check occupies for each of its calls. */
#define PAUSE_MS 64
#define CALL_MS  10

struct replica_check {
	struct list link;
	struct replicas *replicas;
	enum store_walk_kind kind;
	struct rpc_call *call; /* `drop_replicas`, or NULL */
	uint32_t first_slot, last_slot;
	struct store_walk *walk;
	bool more;
	bool again;         /* Another walk follows this one. */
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
static bool replica_drop(struct replicas *replicas, uint64_t file)
{
	struct file *f = file_find(replicas->fetcher, file);

	if (f)
		f->copies_locally = false;
	return store_drop(replicas->store, store_replica_id(file)) > 0;
}

static void check_end(struct replica_check *c)
{
	struct replicas *replicas = c->replicas;
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&c->filling, &at)))
		free(slot->value);
	map_close(&c->filling);
	if (c->call)
		rpc_reply(c->call, &(struct drop_replicas_reply){ c->dropped });
	if (c == replicas->background)
		replicas->background = NULL;
	if (c == replicas->roles)
		replicas->roles = NULL;
	loop_timer_stop(&c->next);
	list_remove(&c->link);
	store_walk_end(c->walk);
	free(c);
}

static void check_continue(struct replica_check *c, bool pause)
{
	const struct worker_env *env = c->replicas->env;

	if (!c->more && c->again) {
		store_walk_end(c->walk);
		c->walk = store_walk_begin(c->replicas->store, c->kind);
		c->more = true;
		c->again = false;
	}
	if (!c->more || env->stopping)
		check_end(c);
	else
		loop_timer_start(
			env->loop, &c->next,
			pause && c == c->replicas->background ? PAUSE_MS : 0,
			on_slice);
}

static void check_apply(struct replica_check *c, uint64_t file,
			const struct rules *rules)
{
	struct replicas *replicas = c->replicas;
	const struct store_rules quota = { .group = rules->quota_dir,
					   .quota = rules->quota };

	if (local_replicas_allowed(replicas, rules->never, rules->max))
		store_set_rules(replicas->store, store_replica_id(file),
				&quota);
	else
		c->dropped += replica_drop(replicas, file);
}

static void on_checked(struct cluster_call *call, int code, const void *reply)
{
	struct home_query *q = container_of(call, struct home_query, call);
	const struct check_primaries_reply *r = reply;
	struct replica_check *c = q->check;

	for (size_t i = 0; i < q->n; i++) {
		if (!code && i < r->rules.n)
			check_apply(c, q->files[i], &r->rules.at[i]);
		else
			c->replicas->check_due = true;
	}
	free(q);
	if (--c->calls == 0)
		check_continue(c, true);
}

static void query_send(struct home_query *q)
{
	struct replicas *replicas = q->check->replicas;
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = q->home,
		.once = true,
		.answer_ms = HOME_MS,
	};

	q->check->calls++;
	if (q->check == replicas->background)
		replicas->check_from_ms += CALL_MS;
	cluster_send(replicas->cluster, &q->call, &how,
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
	struct replicas *replicas = c->replicas;
	const struct peer_set *set = &replicas->cluster->set;
	struct store_file_state st;
	uint32_t home;

	if ((uint32_t)file < c->first_slot || (uint32_t)file > c->last_slot)
		return 0;
	/* A load or a hot replica may have made this one redundant. */
	if (!replicas->local_enabled ||
	    (!store_file_state(replicas->store, file, &st) && st.complete)) {
		c->dropped += replica_drop(replicas, file);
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
		if (c->kind == STORE_WALK_ROLES)
			replicas_update_role(c->replicas, files[i]);
		else if ((home = check_find_home(c, files[i])))
			check_add(c, home, files[i]);
	}
	if (!c->more)
		check_send_rest(c);
	if (!c->calls)
		check_continue(c, n > 0);
}

static struct replica_check *check_start(struct replicas *replicas,
					 enum store_walk_kind kind)
{
	struct replica_check *c = mem_alloc(sizeof(*c));

	c->replicas = replicas;
	c->kind = kind;
	c->last_slot = UINT32_MAX;
	c->walk = store_walk_begin(replicas->store, kind);
	map_init(&c->filling);
	list_init(&c->next.link);
	list_push_back(&replicas->checks, &c->link);
	loop_timer_start(replicas->loop, &c->next, 0, on_slice);
	return c;
}

void replicas_heartbeat(struct replicas *replicas, uint64_t revocations)
{
	const uint64_t now_ms = loop_now_ms(replicas->loop);

	replicas->check_due |= revocations != replicas->revocations;
	replicas->revocations = revocations;
	if (!replicas->check_due || replicas->background ||
	    now_ms < replicas->check_from_ms || replicas->env->stopping)
		return;
	replicas->check_due = false;
	replicas->check_from_ms = now_ms;
	replicas->background = check_start(replicas, STORE_WALK_LOCAL);
}

void replicas_workers_changed(struct replicas *replicas)
{
	replicas->check_due = true;
	if (replicas->roles)
		replicas->roles->again = true;
	else if (!replicas->env->stopping)
		replicas->roles = check_start(replicas, STORE_WALK_ROLES);
}

void replicas_stop_checks(struct replicas *replicas)
{
	struct replica_check *c;
	struct list *at, *next;

	for (at = replicas->checks.next; at != &replicas->checks; at = next) {
		next = at->next;
		c = list_entry(at, struct replica_check, link);
		if (!c->calls)
			check_end(c);
	}
}

void serve_drop_replicas(struct replicas *replicas, struct rpc_call *call,
			 const struct drop_replicas_request *req)
{
	struct drop_replicas_reply reply = { 0 };
	struct replica_check *c;

	if (!req->ids.n && !replicas->env->stopping) {
		c = check_start(replicas, STORE_WALK_LOCAL);
		c->first_slot = req->first_slot;
		c->last_slot = req->last_slot;
		c->call = call;
		return;
	}
	for (size_t i = 0; i < req->ids.n; i++)
		reply.files += replica_drop(replicas, req->ids.at[i]);
	rpc_reply(call, &reply);
}
