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
#include "worker/local/local_replicas.h"

#define SLICE    16384 /* cached files examined at once */
#define PAUSE_MS 1000  /* after a slice of the paced check that made calls */
#define HOME_MS  3000

struct replica_check {
	struct list link;
	struct local_replicas *replicas;
	struct rpc_call *call; /* NULL for the paced check */
	uint32_t first_slot, last_slot;
	struct store_walk *walk;
	bool more;
	unsigned calls; /* in flight */
	uint64_t dropped;
	struct timer next;
};

/* One `check_primaries` call. */
struct home_query {
	struct cluster_call call;
	struct replica_check *check;
	size_t n;
	uint64_t files[];
};

struct homed_file {
	uint32_t home;
	uint64_t file;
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

	if (c->call)
		rpc_reply(c->call, &(struct drop_replicas_reply){ c->dropped });
	else
		l->background = NULL;
	loop_timer_stop(&c->next);
	list_remove(&c->link);
	store_walk_end(c->walk);
	free(c);
}

static void check_continue(struct replica_check *c, uint64_t pause_ms)
{
	const struct worker_env *env = c->replicas->env;

	if (!c->more || env->stopping)
		check_end(c);
	else
		loop_timer_start(env->loop, &c->next, pause_ms, on_slice);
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
		check_continue(c, c->call ? 0 : PAUSE_MS);
}

static void check_ask(struct replica_check *c, const struct homed_file *files,
		      size_t n)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = files[0].home,
		.once = true,
		.answer_ms = HOME_MS,
	};
	struct home_query *q = mem_alloc(sizeof(*q) + n * sizeof(q->files[0]));

	q->check = c;
	for (; q->n < n; q->n++)
		q->files[q->n] = files[q->n].file;
	c->calls++;
	cluster_send(c->replicas->env->cluster, &q->call, &how,
		     RPC_WORKER_METHOD(check_primaries),
		     &(struct check_primaries_request){ { q->files, n } },
		     on_checked);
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

static int by_home(const void *a, const void *b)
{
	const struct homed_file *x = a, *y = b;

	return (x->home > y->home) - (x->home < y->home);
}

static void on_slice(struct timer *t)
{
	struct replica_check *c = container_of(t, struct replica_check, next);
	uint64_t *files = mem_resize(NULL, SLICE, sizeof(*files));
	struct homed_file *homed;
	size_t found, n = 0, from = 0;

	c->more = store_walk_next(c->walk, files, SLICE, &found);
	homed = mem_array(found + 1, sizeof(*homed));
	for (size_t i = 0; i < found; i++) {
		homed[n] = (struct homed_file){ check_find_home(c, files[i]),
						files[i] };
		n += homed[n].home != 0;
	}
	qsort(homed, n, sizeof(*homed), by_home);
	for (size_t i = 1; i <= n; i++) {
		if (i < n && homed[i].home == homed[from].home)
			continue;
		check_ask(c, homed + from, i - from);
		from = i;
	}
	free(homed);
	free(files);
	if (!n)
		check_continue(c, 0);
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
	list_init(&c->next.link);
	list_push_back(&l->checks, &c->link);
	loop_timer_start(l->env->loop, &c->next, 0, on_slice);
	return c;
}

void local_replicas_heartbeat(struct local_replicas *l, uint64_t revocations)
{
	struct store_totals t;

	/* A leader of release 0.2.0 does not count them. */
	l->check_due |= !revocations || revocations != l->revocations;
	l->revocations = revocations;
	if (!l->check_due || l->background || l->env->stopping)
		return;
	l->check_due = false;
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
