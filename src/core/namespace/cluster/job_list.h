/*
 * The long list of paths of a running job (wire/path_list.h).
 *
 * The job's record declares the numbers of parts and paths, and one `job_paths`
 * record adds each part.  All parts are freed when the job ends.  They have one
 * size, so the next list reuses their memory.
 */
#pragma once

#include "core/namespace/namespace.h"

/* The declared number of parts; 0 if the job has no such list, or has ended. */
uint32_t namespace_job_parts(const struct namespace *ns, uint64_t job);

/* Gets the part after *place, which is 0 for the first, and advances *place.
 * Fails with -EAGAIN if that part has not arrived, and with -ENOENT if the job
 * has no list. */
int namespace_job_part(const struct namespace *ns, uint64_t job,
		       uint32_t *place, schema_bytes *out) MUST_CHECK;

/* For the rest of this folder. */

struct job;

/* In jobs.c.  Returns NULL if there is no such job. */
struct job *job_find(const struct namespace *ns, uint64_t id);

bool job_has_list(const struct job *j);
bool job_list_is_valid(const struct job_record *r);
void job_list_create(struct namespace *ns, struct job *j,
		     const struct job_record *r);
void job_list_free(struct namespace *ns, struct job *j);
/* What the list takes of the arena. */
uint64_t job_list_bytes(const struct namespace *ns, const struct job *j);
int job_paths_apply(struct namespace *ns, const struct job_paths_record *r);
