/*
 * Jobs: what the master does in the background, because somebody asked for it.
 *
 * A job's beginning and end are in the namespace.  The next leader continues it
 * from its last checkpoint (job_checkpoint.h), or else from its beginning.
 * What a job does is up to its kind (kind.h).  Master's loop.
 */
#pragma once

#include "master/metadata/loader.h"
#include "master/workers/replicator.h"

/* The pieces of work that all jobs together have in flight, unless their kind
 * has a limit of its own: so many for each live worker, and in the whole
 * cluster.  Each job has an equal part, and one at least. */
#define JOBS_PER_WORKER  256
#define JOBS_PER_CLUSTER 65536

struct jobs_options {
	struct loop *loop;
	struct journal *journal;
	struct loader *loader;
	struct workers *workers;
	struct load_dispatcher *dispatcher;
	struct replicator *replicator;
	unsigned durable; /* replication.durable */
};

/* What a job has found that asked under-storage again. */
struct job_found {
	uint64_t id;
	struct loader_found found;
	struct err warning; /* see JOB_FOUND_REPLY */
};

#define JOBS_FOUND 64

struct jobs {
	struct jobs_options o;
	struct list running;
	struct list claims; /* see admission.h */
	unsigned n_running;
	bool stopping;
	struct job_found found[JOBS_FOUND]; /* of the last ones, by id */
};

void jobs_init(struct jobs *j, const struct jobs_options *o);
/* No job goes on; jobs_idle() is true on a later turn, when nothing that one
 * asked for is under way. */
void jobs_stop(struct jobs *j);
/* Whether no job runs: then there is nothing to be freed. */
bool jobs_idle(const struct jobs *j);

/* Whether a job can begin as it is asked for, or -EINVAL. */
int jobs_check(const struct jobs *j, const struct submit_job_request *req,
	       struct err *err);
/* Begins a job that the journal has; nothing if it runs or has ended.  `client`
 * is as in admission.h. */
void jobs_start(struct jobs *j, uint64_t id, uint64_t client);
/* A part of the job's long list has arrived. */
void jobs_wake(struct jobs *j, uint64_t id);
/* Call it after each record that may have renamed an entry. */
void jobs_renamed(struct jobs *j);
/* Cancels the jobs of revoked tokens and identities. */
void jobs_revoked(struct jobs *j);
/* Begins all that the journal says run: after a restart. */
void jobs_resume(struct jobs *j);
/* The job begins nothing more, and `done` comes when the journal says that it
 * was cancelled: from then on it does not begin again.  -ENOENT: there is no
 * such job; -EALREADY: it has ended, or was cancelled before. */
void jobs_cancel(struct jobs *j, uint64_t id, const struct origin *origin,
		 struct journal_req *req,
		 void (*done)(struct journal_req *req,
			      const struct namespace_result *res));
/* Of a job of this term; NULL: it is forgotten. */
const struct job_found *jobs_found(const struct jobs *j, uint64_t id);
/* Puts the progress of a job that runs into what the journal knows of it. */
void jobs_progress(const struct jobs *j, struct job_info *info);
