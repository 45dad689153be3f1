/*
 * Deletes files, except those that another writer has created or changed since
 * acached saw or copied them.
 *
 * The files are checked first (targets.c), and the rest are deleted together.
 * Each delete carries the version that the check has found.  Many storages
 * ignore that, so a change between the two requests goes unnoticed there.  A
 * file that the storage does not let us check is deleted, with a warning.
 *
 * Some servers reject conditions that hold.  So a rejection decides nothing,
 * and only causes another check.  If that finds no change, the files are
 * deleted without conditions.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "worker/persist/execution.h"

#define LOG_MODULE "worker"
#include "runtime/report/log_job.h"

/* After so many in a row, the mount's deletes get no conditions. */
constexpr unsigned WRONG_REJECTIONS_MAX = 3;

/* ---- checked files ---- */

struct removal {
	struct storage_call op;
	struct storage_call *parent;
	storage_call_fn done;
	struct target *targets;
	size_t n;
	const char **doomed;
	struct ufs_version *versions; /* of `doomed` */
	enum {
		REMOVAL_FIRST,
		REMOVAL_REPEATED,     /* The storage had reason to reject it. */
		REMOVAL_UNCONDITIONAL /* It had none. */
	} round;
	size_t n_unchanged; /* when the last request was sent */
};

static struct removal *removal_of(struct storage_call *op)
{
	return container_of(op, struct removal, op);
}

static void removal_end(struct storage_call *op, int code)
{
	struct removal *r = removal_of(op);
	struct storage_call *parent = r->parent;
	const storage_call_fn done = r->done;

	parent->write.err = code ? *op->err : (struct err){ 0 };
	parent->err = &parent->write.err;
	op->exec->links.may_destroy = nullptr;
	free(r->doomed);
	free(r->versions);
	free(r);
	done(parent, code);
}

/* A link that a file hides is a leftover, and goes with that file. */
static bool removal_may_destroy(void *owner, const char *path,
				const struct ufs_stat *link)
{
	struct removal *r = owner;

	for (struct target *t = r->targets; t < r->targets + r->n; t++)
		if (t->state == TARGET_MISSING && !strcmp(t->path, path) &&
		    !execution_admits_link(r->op.exec, t->wanted, link)) {
			t->state = TARGET_FOREIGN;
			return false;
		}
	return true;
}

/* A missing file is deleted all the same if the name may have a link that is
 * ours, or that the file has hidden.  A directory is no file, so nothing
 * remains to do. */
static bool target_is_doomed(const struct target *t)
{
	if (t->state == TARGET_MISSING)
		return t->wanted->kind == REQUIRES_VERSION ||
		       t->wanted->unsure ||
		       seen_is_symlink_version(t->wanted->version);
	return t->state != TARGET_FOREIGN;
}

/* A batch that has failed may still have deleted most of its files. */
static bool target_was_missing(const struct target *t, bool is_retry)
{
	return t->state == TARGET_MISSING &&
	       !(is_retry && t->wanted->kind == REQUIRES_VERSION) &&
	       !seen_is_symlink_version(t->wanted->version);
}

/* The condition of a missing file protects one that appears meanwhile. */
static struct ufs_version target_condition(const struct target *t)
{
	if (t->state == TARGET_SEEN)
		return ufs_version_live(&t->found.version);
	if (t->state == TARGET_MISSING && t->wanted->kind == REQUIRES_VERSION)
		return execution_condition_version(t->wanted);
	return (struct ufs_version){ 0 };
}

static size_t removal_count_unchanged(const struct removal *r)
{
	size_t n = 0;

	for (size_t i = 0; i < r->n; i++)
		n += r->targets[i].state == TARGET_SEEN;
	return n;
}

static void removal_send(struct storage_call *op, int code);

/* Each repetition with conditions has fewer files, so they come to an end. */
static void on_rejection_checked(struct storage_call *op, int code)
{
	struct removal *r = removal_of(op);

	r->round = removal_count_unchanged(r) < r->n_unchanged
			   ? REMOVAL_REPEATED
			   : REMOVAL_UNCONDITIONAL;
	removal_send(op, code);
}

static void on_removed(struct storage_call *op, int code)
{
	struct removal *r = removal_of(op);
	struct open_mount *mount = op->exec->mount;
	const bool absent = mount_path_is_missing(code) || code == -EISDIR;

	if (code == ERR_CONFLICT && op->write.versions) {
		targets_check(op, r->targets, r->n, on_rejection_checked);
		return;
	}
	if (!code && op->write.versions)
		mount->wrong_rejections = 0;
	else if (!code && r->round == REMOVAL_UNCONDITIONAL && r->n_unchanged)
		mount->wrong_rejections++;
	removal_end(op, absent && op->write.n_paths == 1 ? 0 : code);
}

static void on_nothing_doomed(struct task *t)
{
	removal_end(container_of(t, struct storage_call, task), 0);
}

static void removal_send(struct storage_call *op, int code)
{
	struct removal *r = removal_of(op);
	struct execution *exec = op->exec;
	bool is_conditional = false;
	size_t n = 0;

	if (code) {
		removal_end(op, code);
		return;
	}
	op->n_missing = 0;
	for (size_t i = 0; i < r->n; i++) {
		const struct target *t = &r->targets[i];

		if (t->state == TARGET_UNCHECKED && t->wanted->kind)
			execution_warn_unchecked(exec);
		if (!target_is_doomed(t))
			continue;
		is_conditional |= t->state != TARGET_UNCHECKED;
		r->versions[n] = target_condition(t);
		r->doomed[n++] = t->path;
		op->n_missing += target_was_missing(
			t, exec->req->again || r->round != REMOVAL_FIRST);
	}
	r->n_unchanged = removal_count_unchanged(r);
	op->write = (struct ufs_write){ .paths = r->doomed,
					.n_paths = n,
					.stat.mode = S_IFREG };
	if (is_conditional && r->round != REMOVAL_UNCONDITIONAL &&
	    exec->mount->wrong_rejections < WRONG_REJECTIONS_MAX)
		op->write.versions = r->versions;
	exec->links.may_destroy = removal_may_destroy;
	exec->links.owner = r;
	if (n)
		storage_call_write(op, exec->ufs->ops->write->remove,
				   on_removed);
	else
		loop_post(exec->executor->loop, &op->task, on_nothing_doomed);
}

static struct removal *removal_new(struct storage_call *parent,
				   struct target *targets, size_t n,
				   storage_call_fn done)
{
	struct removal *r = mem_alloc(sizeof(*r));

	r->op.exec = parent->exec;
	r->parent = parent;
	r->done = done;
	r->targets = targets;
	r->n = n;
	r->doomed = mem_array(n, sizeof(*r->doomed));
	r->versions = mem_array(n, sizeof(*r->versions));
	return r;
}

void targets_remove(struct storage_call *parent, struct target *targets,
		    size_t n, storage_call_fn done)
{
	removal_send(&removal_new(parent, targets, n, done)->op, 0);
}

void targets_check_and_remove(struct storage_call *parent,
			      struct target *targets, size_t n,
			      storage_call_fn done)
{
	targets_check(&removal_new(parent, targets, n, done)->op, targets, n,
		      removal_send);
}

/* Whether another writer's file or link has kept the name. */
static bool target_is_kept(const struct target *t)
{
	return t->state == TARGET_FOREIGN && !S_ISDIR(t->found.mode);
}

/* ---- the source of a move ---- */

struct source_removal {
	struct storage_call op;
	struct storage_call *parent;
	storage_call_fn done;
	struct persist_op_condition copied;
	struct target source;
};

void source_warn_of_change(const struct execution *exec, const char *path)
{
	log_job_outcome(
		"the source of a rename was not removed from the storage",
		"changed source stays",
		"mount=%" PRIu32
		" error=\"another writer has changed ./%s since its copy "
		"began, so it stays there\"",
		exec->req->mount, path);
}

static void on_source_removed(struct storage_call *op, int code)
{
	struct source_removal *s = container_of(op, struct source_removal, op);
	struct storage_call *parent = s->parent;
	const storage_call_fn done = s->done;

	if (!code && target_is_kept(&s->source))
		source_warn_of_change(op->exec, s->source.path);
	parent->write.err = *op->err;
	parent->err = &parent->write.err;
	free(s);
	done(parent, code);
}

void source_remove(struct storage_call *parent, const struct ufs_stat *copied,
		   storage_call_fn done)
{
	struct source_removal *s = mem_alloc(sizeof(*s));
	struct execution *exec = parent->exec;

	s->op.exec = exec;
	s->parent = parent;
	s->done = done;
	s->copied = (struct persist_op_condition){
		.kind = REQUIRES_VERSION,
		.version = { copied->version.bytes, copied->version.len },
	};
	if (S_ISLNK(copied->mode))
		s->copied = (struct persist_op_condition){
			.kind = REQUIRES_ABSENT,
			.version = { exec->own_link, strlen(exec->own_link) },
		};
	s->source = (struct target){ .path = exec->path, .wanted = &s->copied };
	targets_check_and_remove(&s->op, &s->source, 1, on_source_removed);
}

/* ---- a batch of deletes ---- */

struct delete_batch {
	struct storage_call op;
	char **paths;
	struct target *targets;
	size_t n;
};

/* If a batch fails, the leader retries each path separately. */
static void on_batch_removed(struct storage_call *op, int code)
{
	struct delete_batch *b = container_of(op, struct delete_batch, op);
	struct execution *exec = op->exec;

	exec->kept = mem_array(b->n, sizeof(*exec->kept));
	for (uint32_t i = 0; i < b->n; i++)
		if (target_is_kept(&b->targets[i]))
			exec->kept[exec->n_kept++] = i;
	execution_end(exec, code, op->err);
	while (b->n)
		free(b->paths[--b->n]);
	free(b->paths);
	free(b->targets);
	free(b);
}

void execute_removal(struct execution *exec)
{
	static const struct persist_op_condition none;
	const struct carry_out_request *req = exec->req;
	struct delete_batch *b = mem_alloc(sizeof(*b));

	b->op.exec = exec;
	b->n = req->others.n + 1;
	b->paths = mem_array(b->n, sizeof(*b->paths));
	b->targets = mem_array(b->n, sizeof(*b->targets));
	b->targets[0].path = b->paths[0] = mem_str(exec->path);
	b->targets[0].wanted = &req->condition;
	for (size_t i = 0; i < req->others.n; i++) {
		b->targets[i + 1].path = b->paths[i + 1] =
			mem_strn(req->others.at[i].ptr, req->others.at[i].len);
		b->targets[i + 1].wanted =
			req->other_conditions.n ? &req->other_conditions.at[i]
						: &none;
	}
	targets_check_and_remove(&b->op, b->targets, b->n, on_batch_removed);
}
