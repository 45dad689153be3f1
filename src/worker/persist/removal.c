/*
 * Deletes a batch of files, except those that another writer has created or
 * changed since acached saw them.
 *
 * The files are checked first (targets.c), and the rest are deleted together.
 * Most storages have no conditional delete, so a change between those requests
 * goes unnoticed.  A file that the storage does not let us check is deleted,
 * with a warning.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "worker/persist/execution.h"

struct removal {
	struct storage_call op;
	char **paths;
	struct target *targets;
	const char **doomed;
	size_t n;
};

static void removal_end(struct storage_call *op, int code)
{
	struct removal *r = container_of(op, struct removal, op);

	execution_end(op->exec, code, op->err);
	while (r->n)
		free(r->paths[--r->n]);
	free(r->paths);
	free(r->targets);
	free(r->doomed);
	free(r);
}

/* If a batch fails, the leader retries each path separately. */
static void on_removed(struct storage_call *op, int code)
{
	const struct removal *r = container_of(op, struct removal, op);
	const bool absent = mount_path_is_missing(code) || code == -EISDIR;
	struct execution *exec = op->exec;

	exec->kept = mem_array(r->n, sizeof(*exec->kept));
	for (uint32_t i = 0; i < r->n; i++)
		if (r->targets[i].state == TARGET_FOREIGN &&
		    !S_ISDIR(r->targets[i].found.mode))
			exec->kept[exec->n_kept++] = i;
	removal_end(op, absent && op->write.n_paths == 1 ? 0 : code);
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

static void on_checked(struct storage_call *op, int code)
{
	struct removal *r = container_of(op, struct removal, op);
	struct execution *exec = op->exec;
	size_t n = 0;

	if (code) {
		removal_end(op, code);
		return;
	}
	exec->links.may_destroy = removal_may_destroy;
	exec->links.owner = r;
	for (uint32_t i = 0; i < r->n; i++) {
		const struct target *t = &r->targets[i];

		if (t->state == TARGET_UNCHECKED && t->wanted->kind)
			execution_warn_unchecked(exec);
		if (!target_is_doomed(t))
			continue;
		r->doomed[n++] = t->path;
		op->n_missing += target_was_missing(t, exec->req->again);
	}
	op->write = (struct ufs_write){ .paths = r->doomed,
					.n_paths = n,
					.stat.mode = S_IFREG };
	if (n)
		storage_call_write(op, exec->ufs->ops->write->remove,
				   on_removed);
	else
		on_removed(op, 0);
}

void execute_removal(struct execution *exec)
{
	static const struct persist_op_condition none;
	const struct carry_out_request *req = exec->req;
	struct removal *r = mem_alloc(sizeof(*r));

	r->op.exec = exec;
	r->n = req->others.n + 1;
	r->paths = mem_array(r->n, sizeof(*r->paths));
	r->targets = mem_array(r->n, sizeof(*r->targets));
	r->doomed = mem_array(r->n, sizeof(*r->doomed));
	r->targets[0].path = r->paths[0] = mem_str(exec->path);
	r->targets[0].wanted = &req->condition;
	for (size_t i = 0; i < req->others.n; i++) {
		r->targets[i + 1].path = r->paths[i + 1] =
			mem_strn(req->others.at[i].ptr, req->others.at[i].len);
		r->targets[i + 1].wanted =
			req->other_conditions.n ? &req->other_conditions.at[i]
						: &none;
	}
	targets_check(&r->op, r->targets, r->n, on_checked);
}
