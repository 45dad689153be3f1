/* Sets up and tears down the parts of the read module. */

#include "worker/read/reads.h"

void reads_init(struct reads *reads, struct worker_env *env,
		const struct reads_options *o)
{
	reads->env = env;
	reads->loop = env->loop;
	reads->store = env->store;
	reads->cluster = env->cluster;
	reads->budget = o->budget;
	reads->fetcher = o->fetcher;
	reads->loads = o->loads;
	reads->replicas = o->replicas;
	list_init(&reads->waiting);
	mappings_init(&reads->mappings);
}

void reads_stop(struct reads *reads)
{
	grants_close(reads);
	mappings_close(&reads->mappings);
}

void reads_close(struct reads *reads)
{
	busiest_close(&reads->busiest);
}
