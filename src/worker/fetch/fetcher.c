/* Sets up and tears down the parts of the fetch module. */

#include "worker/fetch/fetcher.h"

void fetcher_init(struct fetcher *fetcher, struct worker_env *env,
		  const struct fetcher_options *o)
{
	fetcher->env = env;
	fetcher->loop = env->loop;
	fetcher->store = env->store;
	fetcher->cluster = env->cluster;
	fetcher->budget = o->budget;
	fetcher->mounts = o->mounts;
	fetcher->o = *o;
	files_init(fetcher);
	info_cache_init(&fetcher->infos, env, &o->info_space);
	readahead_init(fetcher);
	in_use_init(fetcher);
	fetches_open(fetcher);
	pool_sources_open(fetcher);
	prefetch_open(fetcher);
}

void fetcher_forget_files(struct fetcher *fetcher)
{
	files_forget(fetcher);
	readahead_forget(fetcher);
	in_use_forget(fetcher);
	history_close(&fetcher->history);
	refetches_close(&fetcher->refetches);
}

void fetcher_stop_readahead(struct fetcher *fetcher)
{
	info_cache_stop(&fetcher->infos);
	prefetch_stop(fetcher);
	streams_stop(fetcher);
}

void fetcher_close(struct fetcher *fetcher)
{
	readahead_close(fetcher);
	files_close(fetcher);
	info_cache_close(&fetcher->infos);
	in_use_close(fetcher);
	fetches_close(fetcher);
	pool_sources_close(fetcher);
	history_close(&fetcher->history);
	refetches_close(&fetcher->refetches);
}

const struct err *fetcher_error_for(const struct rpc_call *call, int code,
				    const struct err *err, struct err *room)
{
	if (!err || !err->msg[0] || code == ERR_WRONG_EPOCH ||
	    !principal_is_restricted(rpc_call_principal(call)))
		return err;
	err_set(room, code,
		"the worker cannot get the file: %s; an administrator finds "
		"the cause in the worker's log",
		err_text(code));
	return room;
}
