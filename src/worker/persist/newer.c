/*
 * Keeps the changes of an interrupted `acached run` from destroying what was
 * written since (launch/run_hints.h).  The job has usually continued on other
 * nodes, so "the last writer wins" would restore an old checkpoint.
 *
 * Before the operation runs, each file that it would replace, rename or delete
 * is examined.  A newer one makes it a refused change, which loses nothing.
 */

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "core/namespace/persist/persist_ops.h"
#include "ufs/ufs_temporary.h"
#include "worker/persist/execution.h"

struct newer_check {
	struct storage_call op;
	size_t next; /* 0: the target; 1: a move's source; then req->others */
	char *path;
};

int execution_refuse_newer(const struct execution *exec, const char *path,
			   const struct ufs_stat *found, struct err *err)
{
	/* Object stores truncate times to seconds. */
	const int64_t unit = time_ns_rest(found->mtime_ns, TIME_NS_S)
				     ? TIME_NS_MS
				     : TIME_NS_S;

	if (!exec->interrupted_ms || S_ISDIR(found->mode) ||
	    ufs_is_spill(path) ||
	    time_ns_in(found->mtime_ns, unit) <
		    time_ns_in(exec->interrupted_ms * TIME_NS_MS, unit))
		return 0;
	return err_set(err, ERR_REFUSED,
		       "%s was modified in the storage after the interrupted "
		       "run, so the change of that run is not applied",
		       path);
}

/* A conditional operation protects its target itself. */
static char *newer_next_path(struct newer_check *c)
{
	const struct execution *exec = c->op.exec;
	const schema_bytes_array *others = &exec->req->others;

	while (c->next < 2 + others->n) {
		const size_t i = c->next++;

		if (i == 0 && exec->condition.kind == UFS_ALWAYS)
			return mem_str(execution_target(exec));
		if (i == 1 && exec->req->kind == PERSIST_OP_MOVE)
			return mem_str(exec->path);
		if (i >= 2)
			return mem_strn(others->at[i - 2].ptr,
					others->at[i - 2].len);
	}
	return NULL;
}

/* The source of a move may have been uploaded just now. */
static bool newer_is_own_version(const struct storage_call *op)
{
	const schema_bytes known = op->exec->req->source.version;
	const struct ufs_version *found = &op->query.stat.version;

	return known.len && known.len == found->len &&
	       memcmp(known.ptr, found->bytes, known.len) == 0;
}

static void newer_continue(struct storage_call *op, int code)
{
	struct newer_check *c = container_of(op, struct newer_check, op);

	if (mount_path_is_missing(code))
		code = 0;
	else if (!code && c->path && !newer_is_own_version(op))
		code = execution_refuse_newer(op->exec, c->path,
					      &op->query.stat, &op->query.err);
	free(c->path);
	op->query.path = c->path = code ? NULL : newer_next_path(c);
	if (c->path) {
		storage_call_query(op, op->exec->ufs->ops->stat,
				   newer_continue);
		return;
	}
	if (code)
		staging_end(op->exec, code, op->err);
	else
		execute_operation(op->exec);
	ufs_req_close(&op->query);
	free(c);
}

void execute_unless_newer(struct execution *exec)
{
	const struct carry_out_request *req = exec->req;
	struct newer_check *c;

	if (!exec->interrupted_ms || req->give_up || !req->path.len ||
	    exec->phase == PUT_STAGE || req->kind == PERSIST_OP_ATTRS ||
	    req->kind == PERSIST_OP_SET_ASIDE) {
		execute_operation(exec);
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->op.exec = exec;
	newer_continue(&c->op, 0);
}
