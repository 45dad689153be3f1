/*
 * Copies one file, symlink or directory for a copy or move job, with the
 * journal records that a client's calls would produce.
 *
 * The destination is looked up first, also in its storage.  A directory is
 * created in place.  Any other entry is created under a temporary name, gets
 * its extended attributes, a move's mark (copy_mark.h), then its data
 * (copy_draft.h) or only its mtime, and is renamed.  The temporary name is
 * deterministic, so a new leader resumes the same entry.  It skips copies that
 * are already complete.
 *
 * Failures: the temporary entry is removed, and the copy is retried from the
 * start (job_file.h) unless the error is permanent.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/acl.h"
#include "core/temp_name.h"
#include "master/jobs/copy.h"
#include "master/jobs/copy_draft.h"
#include "master/metadata/precheck.h"
#include "master/metadata/resolve.h"
#include "master/metadata/write_plan.h"

struct copy_entry {
	struct job_file file;
	char *to;
	char *temporary; /* NULL for a directory, which is created in place */
	uint32_t mode;
	uint64_t mtime_ns;
	char *link_path; /* as in struct copied */

	uint64_t ino; /* of the created entry; 0: none yet */
	struct write_plan plan;
	bool awaited;
	uint32_t next_xattr;
	struct err err;

	struct resolve resolve;
	struct journal_record rename;
	struct precheck precheck;
	struct journal_req journal;
	struct copy_draft draft;
};

static struct copy_job *job_of(const struct copy_entry *e)
{
	return container_of(e->file.job, struct copy_job, job);
}

static struct namespace *tree(const struct copy_entry *e)
{
	return journal_namespace(e->file.job->jobs->o.journal);
}

static struct copy_entry *entry_of(struct journal_req *req)
{
	return container_of(req, struct copy_entry, journal);
}

static void submit(struct copy_entry *e, struct journal_record *r,
		   void (*done)(struct journal_req *req,
				const struct namespace_result *res))
{
	journal_submit(e->file.job->jobs->o.journal, r, &e->journal, done);
}

static struct path_at at_path(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, { path, strlen(path) } };
}

/* Ending an attempt. */

static void forget_paths(struct copy_entry *e)
{
	free(e->to);
	free(e->temporary);
	free(e->link_path);
	e->to = e->temporary = e->link_path = NULL;
}

static void entry_done(struct copy_entry *e)
{
	struct copy_job *c = job_of(e);
	struct copied copied = {
		.source = e->file.id,
		.ino = e->ino,
		.mtime_ns = e->mtime_ns,
		.is_directory = S_ISDIR(e->mode),
		.awaited = e->awaited,
	};

	if (S_ISREG(e->mode))
		job_file_count_done(&e->file);
	if (c->job.files_done > c->job.files) { /* The tree has grown. */
		c->job.files = c->job.files_done;
		c->job.bytes += e->file.length;
	}
	if (!c->must_recall &&
	    (c->move || copied.is_directory || copied.awaited)) {
		copied.link_path = e->link_path ? mem_str(e->link_path) : NULL;
		copy_job_note(c, &copied);
	}
	forget_paths(e);
	job_file_end(&e->file, 0, NULL);
}

static bool is_permanent(int code)
{
	return code == -EEXIST || code == -EROFS || code == -ENOTDIR ||
	       code == -EISDIR || code == -ENOENT || code == -ENAMETOOLONG ||
	       code == -EDQUOT || code == -EFBIG || code == -ENOSPC ||
	       code == -EOPNOTSUPP || code == -EILSEQ;
}

static void entry_failed(struct copy_entry *e)
{
	const struct err err = e->err;

	forget_paths(e);
	if (is_permanent(err.code))
		job_file_end(&e->file, err.code, err.msg);
	else
		job_file_try_later(&e->file, err.code, err.msg);
}

static void on_discarded(struct journal_req *req,
			 const struct namespace_result *)
{
	entry_failed(entry_of(req));
}

/* `why` may be NULL, for the standard text of `code`. */
static void give_up(struct copy_entry *e, int code, const char *why)
{
	struct journal_record r = { .type = JOURNAL_remove };

	if (code == -EEXIST)
		err_set(&e->err, code, "%s already exists", e->to);
	else
		err_set(&e->err, code, "%s: %s", e->to,
			why ? why : err_text(code));
	if (!e->ino || !e->temporary || e->file.job->jobs->stopping) {
		entry_failed(e);
		return;
	}
	r.remove.at = at_path(e->temporary);
	r.remove.what = REMOVE_FILE;
	submit(e, &r, on_discarded);
}

/* Checks the result of a step, and that the source is still the same version,
 * which it returns in *source.  Otherwise ends the attempt and returns false.
 */
static bool may_continue(struct copy_entry *e, int code,
			 struct inode_view *source)
{
	if (!code && (e->file.job->cancelled || e->file.job->jobs->stopping))
		code = -ECANCELED;
	if (code) {
		give_up(e, code, NULL);
		return false;
	}
	if (namespace_get(tree(e), e->file.id, source)) {
		give_up(e, -ESTALE,
			"the source changed while it was being copied");
		return false;
	}
	return true;
}

/* The steps, in reverse order. */

static void on_renamed(struct journal_req *req,
		       const struct namespace_result *res)
{
	if (res->code)
		give_up(entry_of(req), res->code, NULL);
	else
		entry_done(entry_of(req));
}

static void on_precheck(struct precheck *g, int code, const struct err *err)
{
	struct copy_entry *e = container_of(g, struct copy_entry, precheck);

	if (code)
		give_up(e, code, err->msg);
	else
		submit(e, &e->rename, on_renamed);
}

static void on_filled(struct journal_req *req,
		      const struct namespace_result *res)
{
	struct copy_entry *e = entry_of(req);

	if (res->code) {
		give_up(e, res->code, NULL);
		return;
	}
	e->rename = (struct journal_record){
		.type = JOURNAL_rename,
		.rename = { .from = at_path(e->temporary),
			    .to = at_path(e->to),
			    .keep = !job_of(e)->replace },
	};
	precheck_start(&e->precheck, e->file.job->jobs->o.loader, &e->rename,
		       on_precheck);
}

/* If leadership was lost, the next leader may still apply the commit, so the
 * draft must stay open. */
static void on_committed(struct journal_req *req,
			 const struct namespace_result *res)
{
	copy_draft_end_commit(&entry_of(req)->draft);
	if (res->code != -ESHUTDOWN && res->code != ERR_NOT_LEADER)
		copy_draft_close(&entry_of(req)->draft);
	on_filled(req, res);
}

static void on_drafted(struct copy_draft *d, int code)
{
	struct copy_entry *e = container_of(d, struct copy_entry, draft);
	struct journal_record r = { .type = JOURNAL_commit };

	if (!code)
		code = copy_draft_begin_commit(d);
	if (code) {
		copy_draft_close(d);
		give_up(e, code == -ENOENT ? -ESTALE : code, d->err.msg);
		return;
	}
	if (d->staged.workers.n < e->plan.durable &&
	    e->plan.type != WRITE_MUST_CACHE)
		e->awaited = true;
	r.commit.ino = e->ino;
	r.commit.staged = d->staged;
	r.commit.length = e->file.length;
	r.commit.mtime_ns = e->mtime_ns;
	r.commit.type = e->plan.type;
	submit(e, &r, on_committed);
}

static void fill(struct copy_entry *e, const struct inode_view *source)
{
	struct journal_record r = { .type = JOURNAL_set_attr };
	int rv;

	if (S_ISREG(e->mode) && e->file.length) {
		e->draft.job = e->file.job;
		e->draft.done = on_drafted;
		rv = copy_draft_start(&e->draft, source, e->ino, &e->plan);
		if (rv)
			give_up(e, rv, e->draft.err.msg);
		return;
	}
	if (S_ISREG(e->mode)) {
		r = (struct journal_record){
			.type = JOURNAL_commit,
			.commit = { .ino = e->ino,
				    .mtime_ns = e->mtime_ns,
				    .type = e->plan.type },
		};
	} else {
		r.set_attr.at.dir = e->ino;
		r.set_attr.given = GIVEN_TIME;
		r.set_attr.mtime_ns = e->mtime_ns;
	}
	submit(e, &r, on_filled);
}

/* The source's own attributes may leave no room for the mark.  Only a new
 * leader would miss it, and then keep the source. */
static void on_marked(struct journal_req *req,
		      const struct namespace_result *res)
{
	struct copy_entry *e = entry_of(req);
	struct inode_view source;

	if (may_continue(e, res->code == -ENOSPC ? 0 : res->code, &source))
		fill(e, &source);
}

/* A copy does not inherit the mark of another move. */
static bool source_next_xattr(struct copy_entry *e, uint64_t source,
			      struct xattr *out)
{
	while (namespace_next_xattr(tree(e), source, &e->next_xattr, out))
		if (!copy_mark_is(out))
			return true;
	return false;
}

/* Called after the entry was created, and after each extended attribute was
 * set. */
static void copy_next_xattr(struct journal_req *req,
			    const struct namespace_result *res)
{
	struct copy_entry *e = entry_of(req);
	struct journal_record r = { .type = JOURNAL_set_xattr };
	char value[COPY_MARK_BYTES];
	struct inode_view source;

	if (!may_continue(e, res->code, &source))
		return;
	r.set_xattr.at.dir = e->ino;
	if (source_next_xattr(e, source.id, &r.set_xattr.xattr)) {
		submit(e, &r, copy_next_xattr);
	} else if (S_ISDIR(e->mode)) {
		entry_done(e);
	} else if (job_of(e)->move) {
		r.set_xattr.xattr = copy_mark_for(source.file_id, value);
		submit(e, &r, on_marked);
	} else {
		fill(e, &source);
	}
}

static void on_created(struct journal_req *req,
		       const struct namespace_result *res)
{
	struct copy_entry *e = entry_of(req);
	const char *path = e->temporary ? e->temporary : e->to;
	struct namespace_result made = { .code = res->code };
	struct inode_view v;
	size_t rest;

	if (!made.code || made.code == -EEXIST)
		made.code =
			namespace_find(tree(e), path, strlen(path), &v, &rest);
	if (!made.code && (v.mode & S_IFMT) != (e->mode & S_IFMT))
		made.code = -EEXIST;
	if (!made.code)
		e->ino = v.ino;
	copy_next_xattr(req, &made);
}

/* Chooses the write type.  A file that is moved out of a storage must be
 * persisted in the destination's, whatever the write type there.  Returns true
 * if the job must wait until the copy is persisted. */
static bool plan_copy(const struct copy_job *c, const struct inode_view *source,
		      const struct inode_view *beside, struct write_plan *plan)
{
	const bool wants_storage = c->move && source->mount && beside->mount;

	*plan = write_plan_of(journal_namespace(c->job.jobs->o.journal), beside,
			      c->job.jobs->o.durable);
	if (c->type && beside->mount)
		plan->type = c->type;
	if (wants_storage && plan->type == WRITE_MUST_CACHE)
		plan->type = WRITE_ASYNC_THROUGH;
	return S_ISREG(source->mode) &&
	       (wants_storage || plan->type == WRITE_CACHE_THROUGH ||
		plan->type == WRITE_THROUGH);
}

/* Returns the mode that a default ACL of `dir` leaves of `mode`. */
static uint32_t copy_mode_in(const struct copy_job *c, uint64_t dir,
			     uint32_t mode)
{
	const struct namespace *ns = journal_namespace(c->job.jobs->o.journal);
	uint32_t place = 0;
	struct xattr x;

	while (namespace_next_xattr(ns, dir, &place, &x))
		if (x.name.len == strlen(ACL_DEFAULT_NAME) &&
		    !memcmp(x.name.ptr, ACL_DEFAULT_NAME, x.name.len))
			mode &= ~0777U | acl_mode(x.value.ptr, x.value.len);
	return mode;
}

/* Whether `existing` is a copy of the source that an earlier leader made.
 * The attributes show that neither has changed since. */
static bool is_copy(const struct copy_job *c, const struct inode_view *source,
		    const struct inode_view *existing)
{
	const struct namespace *ns = journal_namespace(c->job.jobs->o.journal);

	return c->job.resumed &&
	       (!c->move ||
		copy_mark_matches(ns, existing->id, source->file_id)) &&
	       (existing->mode == source->mode ||
		existing->mode ==
			copy_mode_in(c, existing->parent, source->mode)) &&
	       existing->length == source->length &&
	       existing->mtime_ns == source->mtime_ns &&
	       (int64_t)existing->ctime_ns >= (int64_t)c->started_ns &&
	       (int64_t)source->ctime_ns < (int64_t)existing->ctime_ns;
}

static void create(struct copy_entry *e, const struct inode_view *source)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = {
			.at = at_path(e->temporary ? e->temporary : e->to),
			.mode = source->mode,
			.uid = source->uid,
			.gid = source->gid,
			.target = source->target,
			.writing = S_ISREG(source->mode),
			.type = e->plan.type,
		},
	};
	struct err err;

	if (precheck_new_name(e->file.job->jobs->o.loader, &r.create, &err))
		give_up(e, err.code, err.msg);
	else
		submit(e, &r, on_created);
}

static void on_destination_resolved(struct resolve *r, int code,
				    const struct err *err)
{
	struct copy_entry *e = container_of(r, struct copy_entry, resolve);
	struct inode_view source, existing;
	size_t rest;

	if (code && code != -ENOENT) {
		give_up(e, code, err->msg);
		return;
	}
	if (!may_continue(e, 0, &source))
		return;
	code = namespace_find(tree(e), e->to, strlen(e->to), &existing, &rest);
	/* If it does not exist, `existing` is its parent directory. */
	e->awaited = plan_copy(job_of(e), &source, &existing, &e->plan);
	if (!code &&
	    (S_ISDIR(e->mode) ? S_ISDIR(existing.mode)
			      : is_copy(job_of(e), &source, &existing))) {
		e->ino = existing.ino;
		if (!e->file.job->resumed)
			e->mtime_ns = 0;
		entry_done(e);
	} else if (!code && (S_ISDIR(e->mode) || S_ISDIR(existing.mode) ||
			     !job_of(e)->replace)) {
		give_up(e, -EEXIST, NULL);
	} else {
		create(e, &source);
	}
}

/* Returns the path of the copy of the entry at `path`. */
static char *destination_of(const struct copy_job *c, const char *path)
{
	const char *below = path + strlen(c->from);

	return mem_printf("%s%s", *below && !c->to[1] ? "" : c->to, below);
}

bool copy_entry_recall(const struct copy_job *c,
		       const struct inode_view *source, struct copied *out)
{
	const struct namespace *ns = journal_namespace(c->job.jobs->o.journal);
	char path[PATH_BYTES], *to;
	struct write_plan plan;
	struct inode_view copy;
	size_t rest;
	int rv;

	if (copy_job_source_path(c, source->id, path))
		return false;
	to = destination_of(c, path);
	rv = namespace_find(ns, to, strlen(to), &copy, &rest);
	free(to);
	if (rv || !(S_ISDIR(source->mode) ? S_ISDIR(copy.mode)
					  : is_copy(c, source, &copy)))
		return false;
	*out = (struct copied){
		.source = source->file_id,
		.ino = copy.ino,
		.mtime_ns = source->mtime_ns,
		.is_directory = S_ISDIR(source->mode),
		.awaited = plan_copy(c, source, &copy, &plan),
	};
	if (copy.staged.workers.n && copy.staged.workers.n < plan.durable &&
	    plan.type != WRITE_MUST_CACHE)
		out->awaited = true;
	if (c->move && source->other_names)
		out->link_path = mem_str(path);
	return true;
}

/* Computes the destination paths.  -ENOENT: `source` has been moved out of the
 * tree that is being copied. */
static int find_paths(struct copy_entry *e, const struct inode_view *source)
{
	const struct copy_job *c = job_of(e);
	char path[PATH_BYTES];
	const int rv = copy_job_source_path(c, source->id, path);

	if (rv)
		return rv;
	e->to = destination_of(c, path);
	if (c->move && source->other_names)
		e->link_path = mem_str(path);
	if (!S_ISDIR(source->mode))
		e->temporary = temp_name_for_job(e->to, c->job.id, source->ino);
	return 0;
}

static void copy_entry_try(struct job_file *f)
{
	struct copy_entry *e = container_of(f, struct copy_entry, file);
	struct inode_view source;
	struct err err;
	int rv = namespace_get(tree(e), f->entry, &source);

	if (!rv)
		rv = find_paths(e, &source);
	if (rv) {
		err_set(&err, rv, "an entry of %s: %s", job_of(e)->from,
			rv == -ENOENT ? "it was moved while it was being copied"
				      : err_text(rv));
		job_file_end(f, rv, err.msg);
		return;
	}
	e->mode = source.mode;
	e->mtime_ns = source.mtime_ns;
	e->ino = 0;
	e->next_xattr = 0;
	resolve_start(&e->resolve, f->job->jobs->o.loader, e->to, strlen(e->to),
		      false, on_destination_resolved);
}

void copy_entry_start(struct copy_job *c, const struct inode_view *source)
{
	job_file_start(&c->job, source, sizeof(struct copy_entry),
		       copy_entry_try);
}

void copy_entry_cancel(struct job_file *f)
{
	copy_draft_cancel(&container_of(f, struct copy_entry, file)->draft);
}
