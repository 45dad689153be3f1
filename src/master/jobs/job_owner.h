/*
 * The owner of a job is the restricted caller that has submitted it.  The
 * journal keeps its principal, so that any leader walks the job's paths with
 * the owner's permissions, and shows the job to nobody else.  The jobs of
 * administrators have no owner.  Nor have those of a worker's token, whose
 * principal is kept only for job_owner_is_revoked().
 *
 * The format of release 0.2.0 has no room for the owner.  Until an upgrade is
 * finalized, only the leader holds it.  The next leader finishes the job as an
 * administrator's, which its owner no longer sees.
 */
#pragma once

#include "core/namespace/security/access.h"
#include "master/jobs/jobs.h"

struct job_owner;

/* Writes the `owner` of a job's record: nothing for an administrator. */
void job_owner_encode(const struct principal *p, msgpack_sbuffer *out);

/* Keeps the encoded owner of a job whose record has none, until
 * job_owners_release(). */
void job_owner_hold(struct jobs *j, uint64_t job, schema_bytes owner);
void job_owners_release(struct jobs *j);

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
