/*
 * The "loadMetadata" job: refreshes the metadata below some paths from the
 * storage, and counts the files.  It has one phase, in which the walk does all
 * the work.
 */
#include <sys/stat.h>

#include "master/jobs/job_walk.h"

struct load_metadata {
	struct running_job job;
	struct job_walk walk;
};

static void load_metadata_begin(struct running_job *job,
				const struct job_info *info)
{
	struct load_metadata *l = container_of(job, struct load_metadata, job);
	const struct job_walk_options o = { .refresh = true,
					    .recursive = info->recursive };

	job_walk_open(&l->walk, job, info, &o);
}

static int load_metadata_next(struct running_job *job)
{
	struct load_metadata *l = container_of(job, struct load_metadata, job);
	struct inode_view v;
	const int rv = job_walk_next(&l->walk, &v);

	if (rv == 1 && S_ISREG(v.mode)) {
		job->files++;
		job->files_done++;
		job->bytes += v.length;
	}
	if (rv != 1)
		job_keep_found(job);
	return rv;
}

static bool load_metadata_close(struct running_job *job)
{
	return job_walk_close(
		&container_of(job, struct load_metadata, job)->walk);
}

const struct job_kind job_load_metadata = {
	.name = "loadMetadata",
	.size = sizeof(struct load_metadata),
	.begin = load_metadata_begin,
	.next = load_metadata_next,
	.close = load_metadata_close,
};
