/* Implements run_memory.h. */
#include "cli/run/run_memory.h"

#include <inttypes.h>

#include "runtime/memory/job_memory.h"
#include "runtime/memory/job_page.h"
#include "runtime/memory/memory.h"
#include "runtime/memory/memory_ledger.h"

#define FINDING "names exceed the memory budget"
/* A job that affords less has next to no page cache. */
#define NAME_FILE_LEAST (32 << 20)

void run_memory_export(struct run_words *sets, const struct run_options *o,
		       uint64_t names_on_disk)
{
	uint64_t cap;

	job_page_export();
	job_memory_export(memory_for_sizing(""),
			  o->n_storages + (o->s3 ? 1 : 0));
	/* A file that the page cache cannot hold costs a disk read per name. */
	cap = job_memory_cap(JOB_NAME_FILES, names_on_disk);
	if (cap < NAME_FILE_LEAST)
		run_words_add(sets, "metadata.cache-disk=off");
	else if (cap < names_on_disk)
		run_words_add(sets, "metadata.cache-disk=%" PRIu64 "M",
			      cap >> 20);
}

void run_memory_check(struct keeper *k)
{
	const struct memory_use use = memory_ledger_read();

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
