/*
 * The owner of a job is the restricted caller that has submitted it.  The
 * journal keeps its principal, so that any leader walks the job's paths with
 * the owner's permissions, and shows the job to nobody else.  The jobs of
 * administrators have no owner.  Nor have those of a worker's token, whose
 * principal is kept only for job_owner_is_revoked().
 *
 * A job that was submitted below FORMAT_0_3 has no owner in the journal, and is
 * finished as an administrator's.
 */
#pragma once

#include "core/namespace/security/access.h"
#include "master/jobs/jobs.h"

struct job_owner;

/* Writes the `owner` of a job's record: nothing for an administrator. */
void job_owner_encode(const struct principal *p, msgpack_sbuffer *out);

/* Returns NULL if the job has no owner. */
struct job_owner *job_owner_load(const struct jobs *j, uint64_t job);
/* Accepts NULL. */
void job_owner_free(struct job_owner *o);

/* Whether `p` owns the job.  All hosts that have joined by one token count as
 * one owner, and each uid on them as another. */
bool job_owner_is(const struct jobs *j, uint64_t job,
		  const struct principal *p);

/* Whether the token or identity that submitted the job has been revoked. */
bool job_owner_is_revoked(const struct jobs *j, uint64_t job);

/* The job's client, as in admission.h; 0 if it has no owner. */
uint64_t job_owner_client(const struct jobs *j, uint64_t job);

/* Checks that the path is in the owner's scope, and that the owner reaches it.
 * Fails with -ENOENT or -EACCES.  Always succeeds if `o` is NULL. */
int job_owner_check_path(const struct job_owner *o, const struct namespace *ns,
			 schema_bytes path) MUST_CHECK;
/* Whether the owner may read the file, or list the directory.  Always true if
 * `o` is NULL. */
bool job_owner_may_read(const struct job_owner *o, const struct namespace *ns,
			const struct inode_view *v);
