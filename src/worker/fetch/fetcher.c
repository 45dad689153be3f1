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
	in_use_init(fetcher);
	fetches_open(fetcher, o->hooks);
	pool_sources_open(fetcher);
}

void fetcher_forget_files(struct fetcher *fetcher)
{
	files_forget(fetcher);
	in_use_forget(fetcher);
	history_close(&fetcher->history);
	refetches_close(&fetcher->refetches);
}

void fetcher_close(struct fetcher *fetcher)
{
	files_close(fetcher);
	info_cache_close(&fetcher->infos);
	in_use_close(fetcher);
	fetches_close(fetcher);
	pool_sources_close(fetcher);
	history_close(&fetcher->history);
	refetches_close(&fetcher->refetches);
}
