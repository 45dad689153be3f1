/*
 * Decides whether an open on this host finds a local replica, starts one, or
 * goes to the file's home.
 *
 * A client asks the worker on its host before it opens a file at its home.  If
 * a replica is started, the client reads through this worker (copy.c).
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

#include "runtime/loop/timeout.h"
#include "worker/replicas/replicas.h"

#define HOME_MS  timeout_scaled(500) /* for the home's answer */
#define PAUSE_MS 5000                /* after a timeout */

/* The size assumed before the home has told the real one. */
#define USUAL_SIZE STORE_PAGE

/* Nobody counts the replicas, so a limit must allow one on every worker. */
bool local_replicas_allowed(const struct replicas *replicas, bool never,
			    unsigned max_replicas)
{
	return replicas->local_enabled && !never &&
	       (!max_replicas ||
		max_replicas >= replicas->cluster->set.homes.n);
}

static void count_open(struct replicas *replicas, bool useful)
{
	if (useful)
		replicas->credit += CREDIT_USEFUL;
	else if (replicas->credit)
		replicas->credit--;
	if (replicas->credit > CREDIT_MAX)
		replicas->credit = CREDIT_MAX;
	replicas->quiet = replicas->credit < (replicas->quiet ? CREDIT_ASK : 1);
}

/* Records an open.  Returns whether the file has a replica or may get one. */
static bool note_open(struct replicas *replicas, uint64_t file,
		      struct store_file_state *st)
{
	struct store *store = replicas->store;
	const bool repeat = sightings_note(&replicas->sightings, file);

	replicas->env->has_local_replicas = true;
	store_touch(store, store_replica_id(file));
	*st = (struct store_file_state){ 0 };
	return !store_file_state(store, store_replica_id(file), st) ||
	       (repeat && store_admits_replica(store, file, USUAL_SIZE,
					       &(struct store_rules){ 0 }));
}

void local_replicas_note_opens(struct replicas *replicas,
			       schema_u64_array files)
{
	struct store_file_state st;

	for (size_t i = 0; replicas->local_enabled && i < files.n; i++)
		count_open(replicas, note_open(replicas, files.at[i], &st));
}

static void open_end(struct local_open *o, enum local_replica result)
{
	count_open(o->replicas, result != LOCAL_REPLICA_NONE);
	o->done(o, result);
}

/* Returns whether the file is being copied now. */
static bool open_start_copy(struct local_open *o, const struct file_info *info)
{
	struct replicas *replicas = o->replicas;
	const struct store_rules rules = file_rules(&info->rules);
	struct store_file_state st;
	struct file *f;

	if (info->id != o->file ||
	    !local_replicas_allowed(replicas, info->rules.never,
				    info->rules.max) ||
	    (store_file_state(replicas->store, store_replica_id(o->file),
			      &st) &&
	     !store_admits_replica(replicas->store, o->file, info->length,
				   &rules)))
		return false;
	f = file_get(replicas->fetcher, o->file);
	file_take_info(f, info, replicas->cluster->set.live.epoch);
	local_replicas_start_copy(replicas, f, o->revocations);
	file_put(f);
	o->length = info->length;
	return true;
}

static void on_described(struct cluster_call *call, int code, const void *reply)
{
	struct local_open *o = container_of(call, struct local_open, call);
	struct replicas *replicas = o->replicas;
	struct peer *home = peer_set_get(&replicas->cluster->set, call->worker);
	const struct describe_primary_reply *r = reply;

	if (!code && open_start_copy(o, &r->file)) {
		open_end(o, LOCAL_REPLICA_COPYING);
		return;
	}
	/* A policy or a quota will not change soon. */
	if (!code)
		sightings_defer(&replicas->sightings, o->file);
	if (code == -ETIMEDOUT)
		replicas->ask_from_ms = loop_now_ms(replicas->loop) + PAUSE_MS;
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

void local_replicas_open(struct replicas *replicas, struct local_open *o,
			 uint64_t file)
{
	struct store_file_state st;
	bool wanted;

	o->replicas = replicas;
	o->file = file;
	if (!replicas->local_enabled) {
		o->done(o, LOCAL_REPLICA_OFF);
		return;
	}
	wanted = note_open(replicas, file, &st);
	o->length = st.size;
	if (st.complete)
		open_end(o, LOCAL_REPLICA_PRESENT);
	else if (!wanted || !open_ask_home(o))
		open_end(o, LOCAL_REPLICA_NONE);
}
