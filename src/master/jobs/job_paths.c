/* Reads the paths of a job from the namespace (job_paths.h). */
#include "master/jobs/job_paths.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/cluster/job_list.h"
#include "wire/path_list.h"

static const struct namespace *tree(const struct job_paths *p)
{
	return journal_namespace(p->job->jobs->o.journal);
}

void job_paths_open(struct job_paths *p, struct running_job *job,
		    const struct job_info *info, bool only_path)
{
	*p = (struct job_paths){ .job = job };
	list_init(&p->silence.link);
	p->n = only_path ? 0 : namespace_job_paths(tree(p), job->id);
	if (!p->n) {
		p->n = 1;
		p->source = PATHS_ONE;
		p->bytes.ptr = mem_copy(info->path.ptr, info->path.len);
		p->bytes.len = info->path.len;
	} else if (namespace_job_parts(tree(p), job->id)) {
		p->source = PATHS_LIST;
		p->cursor = mem_alloc(sizeof(*p->cursor));
	} else {
		p->source = PATHS_OF_RECORD;
	}
}

static void on_silence(struct timer *t)
{
	const struct job_paths *p = container_of(t, struct job_paths, silence);
	struct running_job *job = p->job;
	uint32_t place = p->place;
	schema_bytes part;

	/* The part may have come while the job was too busy to take it. */
	if (namespace_job_part(tree(p), job->id, &place, &part) != -EAGAIN)
		return;
	job->err.code = 0;
	job_keep_error_with(
		job, -ETIMEDOUT,
		"the command ended before it had sent the whole list",
		"run it again");
	job_cancel(job);
}

/* The part is copied, since finding the job in the namespace is too slow to do
 * for each path. */
static bool take_next_part(struct job_paths *p)
{
	schema_bytes part;

	if (namespace_job_part(tree(p), p->job->id, &p->place, &part)) {
		if (list_empty(&p->silence.link))
			loop_timer_start(p->job->jobs->o.loop, &p->silence,
					 JOB_PATHS_WAIT_MS, on_silence);
		return false;
	}
	free((void *)(uintptr_t)p->bytes.ptr);
	p->bytes = (schema_bytes){ mem_copy(part.ptr, part.len), part.len };
	p->cursor->at = p->cursor->len = 0;
	loop_timer_stop(&p->silence);
	return true;
}

bool job_paths_next(struct job_paths *p, schema_bytes *out)
{
	if (p->source == PATHS_OF_RECORD)
		return !namespace_job_path(tree(p), p->job->id, &p->place, out);
	if (p->source == PATHS_ONE) {
		*out = p->bytes;
		return true;
	}
	while (path_list_next(p->cursor, p->bytes) != 1)
		if (!take_next_part(p))
			return false;
	*out = (schema_bytes){ p->cursor->path, p->cursor->len };
	return true;
}

void job_paths_rewind(struct job_paths *p)
{
	p->place = 0;
	if (p->source != PATHS_LIST)
		return;
	p->bytes.len = 0;
	p->cursor->at = p->cursor->len = 0;
}

void job_paths_close(struct job_paths *p)
{
	loop_timer_stop(&p->silence);
	free((void *)(uintptr_t)p->bytes.ptr);
	free(p->cursor);
}
