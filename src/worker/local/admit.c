/*
 * Decides whether an open on this host finds a local replica, starts one, or
 * goes to the file's home.
 *
 * A replica is started at a repeated open, if the store has room and the home
 * has cached the file.  The home also supplies the file's metadata, so that the
 * masters get no call from each host.
 *
 * Failures: if the home refuses or does not answer, no replica is started.
 * After a timeout no home is asked for a while.  All homes may be waiting for
 * an unreachable master, and each open would then wait too.
 */

#include <errno.h>

#include "runtime/timeout.h"
#include "worker/local/local_replicas.h"

#define HOME_MS  timeout_scaled(500) /* for the home's answer */
#define PAUSE_MS 5000                /* after a timeout */

/* Asking this worker costs a client about an eighth of what a replica saves.
 * CREDIT_MAX useless opens in a row make the clients quiet, and CREDIT_ASK ends
 * that. */
enum { CREDIT_USEFUL = 7, CREDIT_ASK = 64, CREDIT_MAX = 4096 };

/* The size assumed before the home has told the real one. */
#define USUAL_SIZE STORE_PAGE

void local_replicas_init(struct local_replicas *l, struct worker_env *env,
			 struct fetcher *fetcher, bool enabled)
{
	l->env = env;
	l->fetcher = fetcher;
	l->enabled = enabled;
	l->credit = CREDIT_MAX;
	l->check_due = true;
	list_init(&l->own_copies);
	list_init(&l->checks);
}

void local_replicas_close(struct local_replicas *l)
{
	sightings_close(&l->sightings);
}

/* Nobody counts the replicas, so a limit must allow one on every worker. */
bool local_replicas_allowed(const struct local_replicas *l, bool never,
			    unsigned max_replicas)
{
	return l->enabled && !never &&
	       (!max_replicas || max_replicas >= l->env->cluster->set.homes.n);
}

static void count_open(struct local_replicas *l, bool useful)
{
	if (useful)
		l->credit += CREDIT_USEFUL;
	else if (l->credit)
		l->credit--;
	if (l->credit > CREDIT_MAX)
		l->credit = CREDIT_MAX;
	l->quiet = l->credit < (l->quiet ? CREDIT_ASK : 1);
}

/* Records an open.  Returns whether the file has a replica or may get one. */
static bool note_open(struct local_replicas *l, uint64_t file,
		      struct store_file_state *st)
{
	struct store *store = l->env->store;
	const bool repeat = sightings_note(&l->sightings, file);

	l->env->has_local_replicas = true;
	store_touch(store, store_replica_id(file));
	*st = (struct store_file_state){ 0 };
	return !store_file_state(store, store_replica_id(file), st) ||
	       (repeat && store_admits_replica(store, file, USUAL_SIZE,
					       &(struct store_rules){ 0 }));
}

void local_replicas_note_opens(struct local_replicas *l, schema_u64_array files)
{
	struct store_file_state st;

	for (size_t i = 0; l->enabled && i < files.n; i++)
		count_open(l, note_open(l, files.at[i], &st));
}

static void open_end(struct local_open *o, enum local_replica result)
{
	count_open(o->replicas, result != LOCAL_REPLICA_NONE);
	o->done(o, result);
}

/* Returns whether the file is being copied now. */
static bool open_start_copy(struct local_open *o, const struct file_info *info)
{
	struct local_replicas *l = o->replicas;
	const struct store_rules rules = file_rules(&info->rules);
	struct store_file_state st;
	struct file *f;

	if (info->id != o->file ||
	    !local_replicas_allowed(l, info->rules.never, info->rules.max) ||
	    (store_file_state(l->env->store, store_replica_id(o->file), &st) &&
	     !store_admits_replica(l->env->store, o->file, info->length,
				   &rules)))
		return false;
	f = file_get(l->fetcher, o->file);
	file_take_info(f, info, l->env->cluster->set.live.epoch);
	local_replicas_start_copy(l, f, o->revocations);
	file_put(f);
	o->length = info->length;
	return true;
}

static void on_described(struct cluster_call *call, int code, const void *reply)
{
	struct local_open *o = container_of(call, struct local_open, call);
	struct local_replicas *l = o->replicas;
	struct peer *home = peer_set_get(&l->env->cluster->set, call->worker);
	const struct describe_primary_reply *r = reply;

	if (!code && open_start_copy(o, &r->file)) {
		open_end(o, LOCAL_REPLICA_COPYING);
		return;
	}
	/* A policy, a quota or the home's release will not change soon. */
	if (!code || code == -EOPNOTSUPP)
		sightings_defer(&l->sightings, o->file);
	if (code == -ETIMEDOUT)
		l->ask_from_ms = loop_now_ms(l->env->loop) + PAUSE_MS;
	if (code == -ETIMEDOUT && home)
		peer_suspect(home, o->sent_ms);
	open_end(o, LOCAL_REPLICA_NONE);
}

/* Returns false if the home is unavailable. */
static bool open_ask_home(struct local_open *o)
{
	struct worker_env *env = o->replicas->env;
	const struct peer_set *set = &env->cluster->set;
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = peer_set_home(set, (struct block_id){ o->file, 0 }),
		.once = true,
		.answer_ms = HOME_MS,
	};
	const struct peer *home = peer_set_get_live(set, how.worker);

	if (!env->id || env->stopping || !home || peer_is_suspect(home) ||
	    loop_now_ms(env->loop) < o->replicas->ask_from_ms)
		return false;
	o->sent_ms = loop_now_ms(env->loop);
	o->revocations = o->replicas->revocations;
	cluster_send(env->cluster, &o->call, &how,
		     RPC_WORKER_METHOD(describe_primary),
		     &(struct describe_primary_request){ o->file },
		     on_described);
	return true;
}

void local_replicas_open(struct local_replicas *l, struct local_open *o,
			 uint64_t file)
{
	struct store_file_state st;
	bool wanted;

	o->replicas = l;
	o->file = file;
	if (!l->enabled) {
		o->done(o, LOCAL_REPLICA_OFF);
		return;
	}
	wanted = note_open(l, file, &st);
	o->length = st.size;
	if (st.complete)
		open_end(o, LOCAL_REPLICA_PRESENT);
	else if (!wanted || !open_ask_home(o))
		open_end(o, LOCAL_REPLICA_NONE);
}
