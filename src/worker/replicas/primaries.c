/*
 * Serves the calls with which other workers ask this one, as the home of a
 * file's first block, whether they may make and keep local replicas of it.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/fetch/sources/broadcast.h"
#include "worker/replicas/replicas.h"

struct describe_call {
	struct worker_env *env;
	struct rpc_call *call;
	struct file *file;
	struct file_wait info;
};

/* Returns the policy of a cached file, or `never` for any other file. */
static struct rules primary_rules(struct fetcher *fetcher, uint64_t file)
{
	struct store_file_state st;

	if (store_file_state(fetcher->store, file, &st) ||
	    in_use_is_stale(fetcher, file))
		return (struct rules){ .never = true };
	return (struct rules){
		.pinned = st.rules.pinned,
		.partial = st.rules.partial,
		.tiers = st.rules.tiers,
		.max = st.rules.max_replicas,
		.never = st.rules.never,
		.quota_dir = st.rules.group,
		.quota = st.rules.quota,
	};
}

static schema_bytes bytes_of(const char *text)
{
	return (schema_bytes){ text, text ? strlen(text) : 0 };
}

static struct file_info primary_info(const struct file *f)
{
	struct file_info info = {
		.id = f->id,
		.mount = f->mount,
		.path = bytes_of(f->path),
		.length = f->length,
		.version = { f->version.bytes, f->version.len },
		.rules = primary_rules(f->fetcher, f->id),
		.staged = { f->staged.draft,
			    f->staged.mark,
			    { f->staged.workers, f->staged.n_workers } },
		.next_path = bytes_of(f->next_path),
		.changing = f->changing,
		.server_time = f->server_time,
	};

	/* Release 0.2.0 did not store the limit with the cached file. */
	if (!info.rules.max)
		info.rules.max = f->rules.max_replicas;
	if (f->must_cache)
		info.rules.write_type = WRITE_MUST_CACHE;
	return info;
}

static void on_info(struct file_wait *wait, int code, const struct err *)
{
	struct describe_call *d =
		container_of(wait, struct describe_call, info);

	if (code || d->file->replaced)
		rpc_fail(d->call, -ENOENT, "the file has no current version");
	else
		rpc_reply(d->call, &(struct describe_primary_reply){
					   primary_info(d->file) });
	file_put(d->file);
	env_release(d->env);
	free(d);
}

static void on_cancel(void *owner)
{
	struct describe_call *d = owner;

	list_remove(&d->info.link);
	on_info(&d->info, -ECANCELED, NULL);
}

/* Only a chain broadcast makes the home fetch for another worker.  So each host
 * would get the missing part of a shorter file from the storage. */
static bool can_supply(const struct worker_env *env, uint64_t file)
{
	struct store_file_state st;

	return !store_file_state(env->store, file, &st) &&
	       (st.complete || st.size >= BROADCAST_MIN_BYTES ||
		store_present(env->store, file, 0, env->block_size) ==
			env->block_size);
}

void serve_describe_primary(struct replicas *replicas, struct rpc_call *call,
			    const struct describe_primary_request *req)
{
	struct describe_call *d;

	if (primary_rules(replicas->fetcher, req->id).never ||
	    !can_supply(replicas->env, req->id)) {
		rpc_fail(call, -ENOENT, "the file is not cached at its home");
		return;
	}
	/* The version must be retained if it is replaced before the client has
	 * reported its open. */
	in_use_note_open(replicas->fetcher, req->id);
	d = mem_alloc(sizeof(*d));
	d->env = replicas->env;
	d->call = call;
	d->file = file_get(replicas->fetcher, req->id);
	d->info.done = on_info;
	list_init(&d->info.link);
	env_hold(replicas->env);
	if (file_await_info(d->file, &d->info))
		on_info(&d->info, 0, NULL);
	else
		rpc_call_on_cancel(call, on_cancel, d);
}

void serve_check_primaries(struct replicas *replicas, struct rpc_call *call,
			   const struct check_primaries_request *req)
{
	struct rules *rules = mem_array(req->ids.n + 1, sizeof(*rules));

	for (size_t i = 0; i < req->ids.n; i++)
		rules[i] = primary_rules(replicas->fetcher, req->ids.at[i]);
	rpc_reply(call,
		  &(struct check_primaries_reply){ { rules, req->ids.n } });
	free(rules);
}
