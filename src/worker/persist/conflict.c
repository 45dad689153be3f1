/*
 * Handles conditional writes to the storage, which detect that another writer
 * has changed a file.
 *
 * If the storage rejects the condition, the worker stats the target, and the
 * operation ends with PERSIST_OP_CONFLICT and that file's attributes.  The
 * storage drivers themselves recognize an earlier attempt at the same operation
 * (ufs/ufs_write.h).  A file that cannot be proven to be ours counts as a
 * conflict, because that preserves both versions.
 */

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/time_ns.h"
#include "core/namespace/persist/persist_ops.h"
#include "worker/persist/execution.h"

bool execution_condition_is_valid(const struct persist_op_condition *c)
{
	return c->kind <= REQUIRES_NO_LOSS &&
	       c->version.len <= sizeof(((struct ufs_version *)0)->bytes);
}

void execution_set_condition(struct execution *exec)
{
	const struct persist_op_condition *wanted = &exec->req->condition;

	exec->guarded = wanted->kind == REQUIRES_NO_LOSS;
	exec->condition.kind =
		exec->guarded || wanted->kind == REQUIRES_ABSENT ? UFS_IF_ABSENT
		: wanted->kind == REQUIRES_VERSION ? UFS_IF_VERSION
						   : UFS_ALWAYS;
	exec->condition.version.len = (uint8_t)wanted->version.len;
	if (wanted->version.len)
		memcpy(exec->condition.version.bytes, wanted->version.ptr,
		       wanted->version.len);
	exec->condition_unsure = wanted->unsure;
}

int execution_refuse_loss(struct execution *exec, const char *path,
			  struct err *err)
{
	exec->result = PERSIST_OP_REFUSED;
	return err_set(err, -EEXIST,
		       "%s was not replaced or removed, because the storage "
		       "refused an earlier change to that path: check the "
		       "path, and repeat this change",
		       path);
}

const char *execution_target(const struct execution *exec)
{
	return exec->req->kind == PERSIST_OP_MOVE ? exec->to : exec->path;
}

/* A storage may truncate times to milliseconds or seconds. */
static bool is_time_of_put(uint64_t found_ns, uint64_t put_ns)
{
	return found_ns == put_ns || found_ns == put_ns - put_ns % TIME_NS_MS ||
	       found_ns == put_ns - put_ns % TIME_NS_S;
}

bool execution_is_own_file(const struct execution *exec,
			   const struct ufs_stat *found, uint64_t length,
			   uint64_t mtime_ns)
{
	return !exec->ufs->ops->write->recognize && S_ISREG(found->mode) &&
	       found->size == length &&
	       is_time_of_put(found->mtime_ns, mtime_ns);
}

enum conflict_verdict execution_check_conflict(struct execution *exec,
					       const struct ufs_stat *found)
{
	const struct ufs_condition *wanted = &exec->condition;
	const bool is_file = found && S_ISREG(found->mode);

	if (wanted->kind == UFS_IF_ABSENT
		    ? !found
		    : is_file && ufs_version_equal(&found->version,
						   &wanted->version))
		return CONFLICT_GONE;
	if (is_file && exec->condition_unsure &&
	    execution_is_own_file(exec, found, exec->req->condition.length,
				  exec->req->condition.mtime_ns)) {
		exec->condition = (struct ufs_condition){ UFS_IF_VERSION,
							  found->version };
		exec->condition_unsure = false;
		return CONFLICT_OWN_VERSION;
	}
	exec->result = PERSIST_OP_CONFLICT;
	if (found) {
		exec->theirs = *found;
		exec->version = found->version;
	}
	return CONFLICT_REAL;
}
