/*
 * The "distributedCp" and "distributedMv" jobs, which copy or move a directory
 * tree within the namespace (wire/copy_job.h).  The phases are:
 *
 * 1. Count the files, listing directories from the storage where needed.
 * 2. Copy each entry (copy_entry.c), a directory before its contents.
 * 3. Wait for the copies that must be persisted.  A move removes each source
 * once its copy is safe, if the source is still the version that was copied.
 * 4. Set the directories' mtimes, deepest first.  A move removes the source
 *    directories that are empty.
 *
 * Phases 3 and 4 go through a list of the copied entries, which the next leader
 * does not have.  So a job that continues from a checkpoint walks the source
 * once more after phase 2, and *recalls* each copy by its attributes.  A move
 * also requires the ID of the source (copy_mark.h).
 *
 * Failures: a failed entry is counted, and the job continues.  The job waits
 * for an unreachable storage until it is cancelled.
 */
#include "master/jobs/copy.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "base/time_ns.h"
#include "master/metadata/own_options.h"
#include "wire/copy_job.h"

#define POLL_MS 50 /* polling interval while a copy is being persisted */

/* Files in flight take at most 1/SPACE_SHARE of the cache capacity. */
#define SPACE_SHARE 8

static struct copy_job *copy_of(struct running_job *job)
{
	return container_of(job, struct copy_job, job);
}

static struct namespace *tree(const struct copy_job *c)
{
	return journal_namespace(c->job.jobs->o.journal);
}

/* Setup. */

/* Paths are compared bytewise, so only the canonical form is accepted. */
static bool is_canonical(schema_bytes path)
{
	return path_ok(path.ptr, path.len) &&
	       !memmem(path.ptr, path.len, "//", 2) &&
	       (path.len == 1 || path_trimmed(path.ptr, path.len) == path.len);
}

static int copy_check(const struct jobs *, const struct submit_job_request *req,
		      struct err *err)
{
	const schema_bytes *from = &req->path, *to = req->paths.at;

	if (req->paths.n != COPY_JOB_WORDS || !is_canonical(*from) ||
	    !is_canonical(to[COPY_JOB_TO]))
		return err_set(
			err, -EINVAL,
			"a copy job needs two absolute paths and its options");
	if (from->len == 1 || (to->len >= from->len &&
			       memcmp(to->ptr, from->ptr, from->len) == 0 &&
			       (to->len == from->len ||
				((const char *)to->ptr)[from->len] == '/')))
		return err_set(err, -EINVAL,
			       "cannot copy or move %.*s into itself",
			       (int)from->len, (const char *)from->ptr);
	return 0;
}

static void copy_begin(struct running_job *job, const struct job_info *info)
{
	struct copy_job *c = copy_of(job);
	const struct job_walk_options o = { .recursive = true,
					    .only_path = true };
	char *words[COPY_JOB_WORDS];
	schema_bytes word;
	uint32_t place = 0;
	size_t i;

	for (i = 0; i < COPY_JOB_WORDS; i++) {
		if (namespace_job_path(tree(c), job->id, &place, &word))
			word = info->path; /* ruled out by copy_check() */
		words[i] = mem_strn(word.ptr, word.len);
	}
	c->from = mem_strn(info->path.ptr, info->path.len);
	c->to = words[COPY_JOB_TO];
	c->type = write_type_named(words[COPY_JOB_TYPE],
				   strlen(words[COPY_JOB_TYPE]));
	c->replace = strcmp(words[COPY_JOB_IF_EXISTS], COPY_JOB_REPLACE) == 0;
	c->move = job->kind == &job_move;
	c->started_ns = info->started_ms * TIME_NS_MS;
	free(words[COPY_JOB_TYPE]);
	free(words[COPY_JOB_IF_EXISTS]);
	list_init(&c->poll.link);
	job_walk_open(&c->walk, job, info, &o);
}

static int count_next(struct copy_job *c)
{
	struct inode_view v;
	const int rv = job_walk_next(&c->walk, &v);

	if (rv == 1 && S_ISREG(v.mode)) {
		c->job.files++;
		c->job.bytes += v.length;
	}
	return rv;
}

/* Entries. */

void copy_job_note(struct copy_job *c, const struct copied *copied)
{
	if (c->n_copied == c->capacity) {
		c->capacity = c->capacity ? 2 * c->capacity : 64;
		c->copied =
			mem_resize(c->copied, c->capacity, sizeof(*c->copied));
	}
	c->copied[c->n_copied++] = *copied;
}

int copy_job_source_path(const struct copy_job *c, uint64_t id,
			 char path[PATH_BYTES])
{
	const size_t len = strlen(c->from);
	const ssize_t n = namespace_path(tree(c), id, path, PATH_BYTES);

	if (n < 0)
		return (int)n;
	if (strncmp(path, c->from, len) != 0 || (path[len] && path[len] != '/'))
		return -ENOENT;
	return 0;
}

static uint64_t cache_capacity(struct copy_job *c)
{
	const struct worker_set set = workers_set(c->job.jobs->o.workers);

	if (c->capacity_epoch != set.epoch) {
		c->capacity_epoch = set.epoch;
		c->cache_capacity = 0;
		for (unsigned i = 0; i < set.n; i++)
			c->cache_capacity += set.workers[i].weight;
	}
	return c->cache_capacity;
}

/* Whether the entry must wait for its parent directory, for the limit of its
 * storage, or for cache space.  Partly written files cannot be persisted, so
 * too many of them would deadlock. */
static bool must_wait(struct copy_job *c, const struct inode_view *v)
{
	const struct running_job *job = &c->job;
	const unsigned limit =
		own_options_of(tree(c), v->mount).background_requests;

	if (map_get(&job->directories_at_work, v->parent))
		return true;
	if (limit &&
	    job->in_flight >= job_share(job, limit / LOAD_REQUESTS_PER_FILE))
		return true;
	return job->bytes_at_work &&
	       job->bytes_at_work + v->length > cache_capacity(c) / SPACE_SHARE;
}

/* Like job_walk_next(), but returns the entry that had to wait first. */
static int source_next(struct copy_job *c, struct inode_view *v)
{
	const uint64_t held = c->held;

	c->held = 0;
	if (held && !namespace_get_ino(tree(c), held, v))
		return 1;
	return job_walk_next(&c->walk, v);
}

static int entries_next(struct copy_job *c)
{
	struct inode_view v;
	const int rv = source_next(c, &v);

	if (rv != 1)
		return rv;
	if (must_wait(c, &v)) {
		c->held = v.ino;
		return -EAGAIN;
	}
	copy_entry_start(c, &v);
	return 1;
}

/* The phases after copying. */

struct final_change {
	struct journal_req journal;
	struct copy_job *job;
	uint64_t source; /* that is being removed; or 0 */
};

static void report_source_kept(struct copy_job *c, uint64_t source, int code,
			       const char *why)
{
	char path[PATH_BYTES];
	struct inode_view v;
	struct err err;

	if (namespace_get_ino(tree(c), source, &v) ||
	    namespace_path(tree(c), v.id, path, sizeof(path)) < 0)
		return; /* it is gone anyway */
	err_set(&err, code, "%s was not removed: %s", path, why);
	job_keep_error_with(&c->job, code, err.msg,
			    "compare it with the destination, and then move or "
			    "remove it with `acached fs`");
	c->job.files_failed++;
}

/* A directory that is not empty because a file has failed is not counted as a
 * further failure. */
static void on_changed(struct journal_req *req,
		       const struct namespace_result *res)
{
	struct final_change *l =
		container_of(req, struct final_change, journal);
	struct copy_job *c = l->job;

	if (res->code && l->source &&
	    !(res->code == -ENOTEMPTY && c->job.err.code))
		report_source_kept(c, l->source, res->code,
				   err_text(res->code));
	free(l);
	job_work_end(&c->job);
}

static void change(struct copy_job *c, struct journal_record *r,
		   uint64_t source)
{
	struct final_change *l = mem_alloc(sizeof(*l));

	l->job = c;
	l->source = source;
	job_work_begin(&c->job);
	journal_submit(c->job.jobs->o.journal, r, &l->journal, on_changed);
}

/* The record names both the path and the version, so it removes nothing that an
 * earlier record has renamed or rewritten. */
static void remove_source(struct copy_job *c, const struct copied *k)
{
	struct journal_record r = { .type = JOURNAL_remove };
	char found[PATH_BYTES];
	const char *path = k->link_path ? k->link_path : found;

	if (!k->link_path && copy_job_source_path(c, k->source, found)) {
		report_source_kept(c, k->source, -ESTALE,
				   "it was changed or moved during the job");
		return;
	}
	r.remove.at =
		(struct path_at){ NAMESPACE_ROOT, { path, strlen(path) } };
	r.remove.only = k->source;
	r.remove.what = k->is_directory ? REMOVE_DIRECTORY : REMOVE_FILE;
	change(c, &r, k->source);
}

/* It must follow the removal of the source, since a new leader needs it until
 * then. */
static void remove_mark(struct copy_job *c, const struct copied *k)
{
	struct journal_record r = { .type = JOURNAL_set_xattr };
	char value[COPY_MARK_BYTES];

	r.set_xattr.at.dir = k->ino;
	r.set_xattr.xattr = copy_mark_for(k->source, value);
	r.set_xattr.how = XATTR_REMOVE;
	change(c, &r, 0);
}

static void on_poll(struct timer *t)
{
	job_schedule(&container_of(t, struct copy_job, poll)->job);
}

/* Returns 1, or -EAGAIN if the copy is still being persisted. */
static int settle(struct copy_job *c, const struct copied *k)
{
	struct inode_view copy;
	bool is_safe = namespace_get_ino(tree(c), k->ino, &copy) == 0;

	if (is_safe && k->awaited && copy.mount &&
	    copy.persistence != PERSISTED) {
		if (copy.persistence == TO_BE_PERSISTED) {
			loop_timer_stop(&c->poll);
			loop_timer_start(c->job.jobs->o.loop, &c->poll, POLL_MS,
					 on_poll);
			return -EAGAIN;
		}
		is_safe = false;
	}
	if (!c->move || k->is_directory)
		return 1;
	if (is_safe)
		remove_source(c, k);
	else
		report_source_kept(c, k->source, -ESTALE,
				   "its copy is missing or not persisted");
	remove_mark(c, k);
	return 1;
}

static int settle_next(struct copy_job *c)
{
	if (c->at == c->n_copied)
		return 0;
	if (settle(c, &c->copied[c->at]) == -EAGAIN)
		return -EAGAIN;
	c->at++;
	return 1;
}

static void set_directory_time(struct copy_job *c, const struct copied *k)
{
	struct journal_record r = { .type = JOURNAL_set_attr };

	r.set_attr.at.dir = k->ino;
	r.set_attr.given = GIVEN_TIME;
	r.set_attr.mtime_ns = k->mtime_ns;
	if (k->mtime_ns)
		change(c, &r, 0);
}

/*
 * Does the work of phases 3 and 4 for one entry.  A move leaves two things to
 * those phases: removing a directory, and settling a file with hard links,
 * since the removal of one name would make the others look changed.
 */
static int recall_next(struct copy_job *c)
{
	struct inode_view v;
	struct copied k;
	int rv = source_next(c, &v);

	if (rv != 1)
		return rv;
	if (!copy_entry_recall(c, &v, &k)) {
		if (c->move && !c->job.err.code)
			report_source_kept(c, v.id, -ESTALE,
					   "it or its copy was changed during "
					   "the job");
	} else if (k.is_directory) {
		/* An earlier leader's removals may have changed the time. */
		if (!c->move || (int64_t)k.mtime_ns < (int64_t)c->started_ns)
			set_directory_time(c, &k);
		k.mtime_ns = 0;
		if (c->move)
			copy_job_note(c, &k);
	} else if (k.link_path) {
		copy_job_note(c, &k);
	} else {
		rv = settle(c, &k);
		c->held = rv == -EAGAIN ? v.ino : 0;
	}
	return rv;
}

/* Records are applied in order, so a directory need not wait for the records of
 * its contents. */
static int directories_next(struct copy_job *c)
{
	const struct copied *k;

	if (!c->at)
		return 0;
	k = &c->copied[--c->at];
	if (!k->is_directory)
		return 1;
	set_directory_time(c, k);
	if (c->move)
		remove_source(c, k);
	return 1;
}

/* The phases. */

static int copy_next(struct running_job *job)
{
	struct copy_job *c = copy_of(job);

	switch (c->phase) {
	case COPY_COUNT:
		return count_next(c);
	case COPY_ENTRIES:
		return entries_next(c);
	case COPY_RECALL:
		return recall_next(c);
	case COPY_SETTLE:
		return settle_next(c);
	default:
		return directories_next(c);
	}
}

/* Starts with the source directory itself, which the walk does not return.
 * Returns false if the source does not exist.  That is no error for a move that
 * finished under the previous leader. */
static bool begin_entries(struct copy_job *c)
{
	struct inode_view v;
	size_t rest;

	if (namespace_find(tree(c), c->from, strlen(c->from), &v, &rest)) {
		if (c->move && c->job.resumed && c->job.err.code == -ENOENT &&
		    !namespace_find(tree(c), c->to, strlen(c->to), &v, &rest)) {
			c->job.left_out = 0;
			c->job.err = (struct err){ 0 };
		}
		return false;
	}
	c->held = c->root = S_ISDIR(v.mode) ? v.ino : 0;
	job_walk_restart(&c->walk);
	return true;
}

static void end_entries(struct copy_job *c)
{
	struct running_job *job = &c->job;

	/* A leader of release 0.8.0 may have moved files since the checkpoint.
	 */
	if (c->move && job->checkpoints.is_continued && !job->err.code) {
		job->files = job->files_done;
		job->bytes = job->bytes_done;
	}
	if (!job->err.code && job->files_done < job->files) {
		job->left_out += job->files - job->files_done;
		job_keep_error(job, -ESTALE,
			       "files were removed or renamed before they were "
			       "copied");
	}
	if (!c->must_recall)
		return;
	job->files_failed += job->left_out; /* which the walk resets */
	c->held = c->root;
	job_walk_restart(&c->walk);
}

static bool copy_next_phase(struct running_job *job)
{
	struct copy_job *c = copy_of(job);

	if (c->phase == COPY_DIRECTORIES ||
	    (c->phase == COPY_COUNT && !begin_entries(c)))
		return false;
	if (c->phase == COPY_ENTRIES)
		end_entries(c);
	c->phase++;
	if (c->phase == COPY_RECALL && !c->must_recall)
		c->phase++;
	job->verifying = c->phase == COPY_RECALL || c->phase == COPY_SETTLE;
	return true;
}

/* A move recalls from the start of its source, which shrinks meanwhile. */
static bool copy_save(struct running_job *job, uint64_t words[CHECKPOINT_WORDS])
{
	const struct copy_job *c = copy_of(job);
	const bool walks =
		c->phase < COPY_RECALL || (c->phase == COPY_RECALL && !c->move);

	words[0] = walks ? c->phase : COPY_RECALL;
	words[1] = walks ? c->held : c->root;
	words[2] = c->root;
	return walks;
}

/* begin_entries() decides about a source that is gone. */
static bool copy_may_restore(struct running_job *job,
			     const uint64_t words[CHECKPOINT_WORDS])
{
	const struct copy_job *c = copy_of(job);
	struct inode_view v;
	size_t rest;

	return words[0] == COPY_COUNT ||
	       (words[0] <= COPY_RECALL &&
		!namespace_find(tree(c), c->from, strlen(c->from), &v, &rest) &&
		words[2] == (S_ISDIR(v.mode) ? v.ino : 0));
}

static void copy_restore(struct running_job *job,
			 const uint64_t words[CHECKPOINT_WORDS])
{
	struct copy_job *c = copy_of(job);

	c->phase = (enum copy_phase)words[0];
	c->held = words[1];
	c->root = words[2];
	c->must_recall = c->phase != COPY_COUNT;
	job->verifying = c->phase == COPY_RECALL;
}

static void copy_cancel(struct running_job *job)
{
	struct list *l;

	for (l = job->at_work.next; l != &job->at_work; l = l->next)
		copy_entry_cancel(list_entry(l, struct job_file, link));
}

static bool copy_close(struct running_job *job)
{
	struct copy_job *c = copy_of(job);

	if (!job_walk_close(&c->walk))
		return false;
	loop_timer_stop(&c->poll);
	for (size_t i = 0; i < c->n_copied; i++)
		free(c->copied[i].link_path);
	free(c->copied);
	free(c->from);
	free(c->to);
	return true;
}

const struct job_kind job_copy = {
	.name = COPY_JOB,
	.size = sizeof(struct copy_job),
	.check = copy_check,
	.begin = copy_begin,
	.save = copy_save,
	.may_restore = copy_may_restore,
	.restore = copy_restore,
	.next = copy_next,
	.next_phase = copy_next_phase,
	.cancel = copy_cancel,
	.close = copy_close,
};

const struct job_kind job_move = {
	.name = MOVE_JOB,
	.size = sizeof(struct copy_job),
	.check = copy_check,
	.begin = copy_begin,
	.save = copy_save,
	.may_restore = copy_may_restore,
	.restore = copy_restore,
	.next = copy_next,
	.next_phase = copy_next_phase,
	.cancel = copy_cancel,
	.close = copy_close,
};
