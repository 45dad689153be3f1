/* Implements run_memory.h. */
#include "cli/run/run_memory.h"

#include <inttypes.h>

#include "runtime/job_memory.h"
#include "runtime/memory.h"
#include "runtime/memory_ledger.h"

#define FINDING "names exceed the memory budget"

void run_memory_export(const struct run_options *o)
{
	job_memory_export(memory_for_sizing(""),
			  o->n_storages + (o->s3 ? 1 : 0));
}

void run_memory_check(struct keeper *k)
{
	const struct memory_use use = memory_ledger_read(k->plan->state_dir);

	if ((use.overruns || use.names > job_memory_budget()) &&
	    log_watch_finding(&k->log_watch, FINDING, FINDING))
		cli_warn(&k->cli,
			 "acached may exceed its memory budget of %" PRIu64
			 " MiB, because it cannot forget the names of files "
			 "that are cached, written or in use; raise the job's "
			 "memory limit (Slurm: --mem) by 1 GB for each million "
			 "such files",
			 job_memory_budget() >> 20);
}
