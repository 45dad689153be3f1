/*
 * The condition of a step, and what follows when the storage refuses it.
 *
 * The worker looks at what has the name now, and the step ends with
 * PERSIST_OP_CONFLICT and that file's attributes.  The drivers themselves
 * recognise an earlier attempt at the same step (ufs/ufs_write.h).  A file that
 * cannot be shown to be ours is a conflict, because that keeps both versions.
 */

#include <string.h>
#include <sys/stat.h>

#include "base/time_ns.h"
#include "core/namespace/persist_ops.h"
#include "worker/persist/execution.h"

bool carry_condition_ok(const struct persist_op_condition *c)
{
	return c->kind <= REQUIRES_VERSION &&
	       c->version.len <= sizeof(((struct ufs_version *)0)->bytes);
}

void carry_take_condition(struct carry *c)
{
	const struct persist_op_condition *wanted = &c->req->condition;

	c->condition.kind = wanted->kind == REQUIRES_ABSENT    ? UFS_IF_ABSENT
			    : wanted->kind == REQUIRES_VERSION ? UFS_IF_VERSION
							       : UFS_ALWAYS;
	c->condition.version.len = (uint8_t)wanted->version.len;
	if (wanted->version.len)
		memcpy(c->condition.version.bytes, wanted->version.ptr,
		       wanted->version.len);
	c->condition_unsure = wanted->unsure;
}

const char *carry_target(const struct carry *c)
{
	return c->req->kind == PERSIST_OP_MOVE ? c->to : c->path;
}

/* A storage may keep only milliseconds, or seconds. */
static bool is_time_of_put(uint64_t found_ns, uint64_t put_ns)
{
	return found_ns == put_ns || found_ns == put_ns - put_ns % TIME_NS_MS ||
	       found_ns == put_ns - put_ns % TIME_NS_S;
}

bool carry_is_own_file(const struct carry *c, const struct ufs_stat *found,
		       uint64_t length, uint64_t mtime_ns)
{
	return !c->ufs->ops->write->recognize && S_ISREG(found->mode) &&
	       found->size == length &&
	       is_time_of_put(found->mtime_ns, mtime_ns);
}

enum conflict_verdict carry_judge_conflict(struct carry *c,
					   const struct ufs_stat *found)
{
	const struct ufs_condition *wanted = &c->condition;
	const bool is_file = found && S_ISREG(found->mode);

	if (wanted->kind == UFS_IF_ABSENT
		    ? !found
		    : is_file && ufs_version_equal(&found->version,
						   &wanted->version))
		return CONFLICT_GONE;
	if (is_file && c->condition_unsure &&
	    carry_is_own_file(c, found, c->req->condition.length,
			      c->req->condition.mtime_ns)) {
		c->condition = (struct ufs_condition){ UFS_IF_VERSION,
						       found->version };
		c->condition_unsure = false;
		return CONFLICT_OWN_VERSION;
	}
	c->result = PERSIST_OP_CONFLICT;
	if (found) {
		c->theirs = *found;
		c->version = found->version;
	}
	return CONFLICT_REAL;
}
