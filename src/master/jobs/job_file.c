/* Retries a job's operation on one file until it succeeds or reaches the
 * attempt limit for its error (job_file.h). */
#include "master/jobs/job_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"

#define TRIES             5
#define TRIES_UNREACHABLE 30 /* while a worker is unreachable */
#define TRIES_PART        4  /* while only a part is cached: 3 s */
#define WAIT_MS           1000
/* A file is not cached for 2 s after a change in its storage, and a change made
 * through acached takes about 2 s to get there. */
#define TRIES_CHANGED 8

void job_file_start(struct running_job *job, const struct inode_view *v,
		    size_t size, void (*try)(struct job_file *f))
{
	struct job_file *f = mem_alloc(size + v->name.len);
	char *name = (char *)f + size;

	memcpy(name, v->name.ptr, v->name.len);
	f->job = job;
	f->try = try;
	f->batch = job_batch_enter(job);
	f->ino = v->ino;
	f->parent = v->parent;
	f->name = name;
	f->name_len = v->name.len;
	list_init(&f->next_try.link);
	list_push_back(&job->at_work, &f->link);
	job_work_begin(job);
	job_file_try(f);
}

/* Takes the version of the last attempt out of the job's totals. */
static void job_file_uncount(struct job_file *f)
{
	f->job->bytes_at_work -= f->length;
	if (map_get(&f->job->directories_at_work, f->id) == f)
		map_remove(&f->job->directories_at_work, f->id);
}

void job_file_try(struct job_file *f)
{
	const struct jobs *jobs = f->job->jobs;
	const struct namespace *ns = journal_namespace(jobs->o.journal);
	struct inode_view v;

	if (jobs->stopping || /* the connections to the workers are closed */
	    (namespace_get_ino(ns, f->ino, &v) &&
	     namespace_child(ns, f->parent, f->name, f->name_len, &v))) {
		job_file_end(f, 0, NULL);
		return;
	}
	job_file_uncount(f);
	f->job->bytes_at_work += v.length;
	if (S_ISDIR(v.mode))
		map_put(&f->job->directories_at_work, v.file_id, f);
	f->ino = v.ino;
	f->id = v.file_id;
	f->entry = v.id;
	f->mount = v.mount;
	f->length = v.length;
	f->try(f);
}

/* Files that have failed together are due together, so they take turns. */
static void on_next_try(struct timer *t)
{
	struct job_file *f = container_of(t, struct job_file, next_try);

	list_push_back(&f->job->retries, &f->retry_link);
	job_schedule(f->job);
}

void job_file_retry_due(struct running_job *job, unsigned most)
{
	struct list *link;

	while (most-- && (link = list_pop_front(&job->retries)))
		job_file_try(list_entry(link, struct job_file, retry_link));
	if (!list_empty(&job->retries))
		job_schedule(job);
}

static unsigned tries_for(int code)
{
	switch (code) {
	case ERR_NO_WORKER:
	case -ECONNREFUSED:
	case -ECONNRESET:
	case -ECANCELED:
	case -EPIPE:
	case -ETIMEDOUT:
		return TRIES_UNREACHABLE;
	case ERR_NOT_ADMITTED:
		return TRIES_PART;
	case -EAGAIN:
		return TRIES_CHANGED;
	default:
		return TRIES;
	}
}

void job_file_try_later(struct job_file *f, int code, const char *text)
{
	if (f->job->cancelled || f->job->jobs->stopping)
		job_file_end(f, 0, NULL);
	else if (++f->tries >= tries_for(code))
		job_file_end(f, code, text);
	else
		loop_timer_start(f->job->jobs->o.loop, &f->next_try, WAIT_MS,
				 on_next_try);
}

void job_file_count_done(struct job_file *f)
{
	job_batch_count(f->job, f->batch,
			(struct job_results){ .files = 1, .bytes = f->length });
}

void job_file_end(struct job_file *f, int code, const char *text)
{
	struct running_job *job = f->job;

	if (code) {
		job_batch_count(job, f->batch,
				(struct job_results){ .failed = 1 });
		job_keep_error(job, code, text);
	}
	job_file_uncount(f);
	job_batch_leave(f->batch);
	list_remove(&f->link);
	free(f);
	job_work_end(job);
}
