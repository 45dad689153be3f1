/*
 * Handles conditional writes to the storage, which detect that another writer
 * has changed a file.
 *
 * If the storage rejects the condition, the worker stats the target, and the
 * operation ends with PERSIST_OP_CONFLICT and that file's attributes.  The
 * storage drivers themselves recognize an earlier attempt at the same operation
 * (ufs/ufs_write.h).  A file that cannot be proven to be ours counts as a
 * conflict, because that preserves both versions.
 *
 * An implied condition (wire/persist.h) must not disturb a job that has the
 * storage to itself.  It is adjusted if nothing would be lost, and waived if
 * the storage does not show whether the file is our own.
 *
 * Known races: a file gets a conflict name needlessly if a response of an
 * object store is lost.  So does a file that is replaced with If-Match before
 * its conditional rename is persisted, if that rename conflicts.
 */

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/time_ns.h"
#include "core/namespace/persist/persist_ops.h"
#include "worker/persist/execution.h"

#define LOG_MODULE "worker"
#include "runtime/report/log_job.h"

static bool condition_is_valid(const struct persist_op_condition *c)
{
	return c->kind <= (c->implied ? REQUIRES_VERSION : REQUIRES_NO_LOSS) &&
	       c->version.len <= sizeof(((struct ufs_version *)0)->bytes);
}

/* Only implied conditions can be checked for a batch. */
static bool condition_suits_batch(const struct persist_op_condition *c)
{
	return condition_is_valid(c) && (c->implied || !c->kind);
}

bool execution_conditions_are_valid(const struct carry_out_request *req)
{
	if (!req->other_conditions.n)
		return condition_is_valid(&req->condition);
	for (size_t i = 0; i < req->other_conditions.n; i++)
		if (!condition_suits_batch(&req->other_conditions.at[i]))
			return false;
	return req->kind == PERSIST_OP_DELETE &&
	       req->other_conditions.n == req->others.n &&
	       condition_suits_batch(&req->condition);
}

struct ufs_version execution_condition_version(
	const struct persist_op_condition *c)
{
	struct ufs_version version = { .len = (uint8_t)c->version.len };

	if (version.len)
		memcpy(version.bytes, c->version.ptr, version.len);
	return version;
}

void execution_set_condition(struct execution *exec)
{
	const struct persist_op_condition *wanted = &exec->req->condition;

	exec->guarded = wanted->kind == REQUIRES_NO_LOSS;
	exec->condition.kind =
		exec->guarded || wanted->kind == REQUIRES_ABSENT ? UFS_IF_ABSENT
		: wanted->kind == REQUIRES_VERSION ? UFS_IF_VERSION
						   : UFS_ALWAYS;
	exec->condition.version = execution_condition_version(wanted);
	exec->condition.lenient = wanted->implied && wanted->kind;
	exec->condition_unsure = wanted->unsure;
}

void execution_warn_unchecked(const struct execution *exec)
{
	if (exec->mount->warned_unchecked)
		return;
	exec->mount->warned_unchecked = true;
	log_job_warn("changes of other programs may be overwritten",
		     "conflicts cannot be detected",
		     "mount=%" PRIu32
		     " error=\"the storage does not show whether an object has "
		     "changed: give these credentials the right to read "
		     "objects\"",
		     exec->req->mount);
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

void execution_set_link(struct execution *exec, const char *target)
{
	exec->own_link[0] = '\0';
	if (target)
		seen_symlink_version((schema_bytes){ target, strlen(target) },
				     exec->own_link);
}

bool execution_admits_link(const struct execution *exec,
			   const struct persist_op_condition *c,
			   const struct ufs_stat *found)
{
	const struct ufs_version known = execution_condition_version(c);
	const char *target = found->target ? found->target : "";
	char buf[LINK_VERSION_SIZE];
	schema_bytes version;

	if (!S_ISLNK(found->mode))
		return false;
	version = seen_symlink_version((schema_bytes){ target, strlen(target) },
				       buf);
	return c->unsure || !strcmp(buf, exec->own_link) ||
	       (known.len == version.len &&
		!memcmp(known.bytes, buf, known.len)) ||
	       (c->kind == REQUIRES_VERSION &&
		ufs_version_equal(&known, &found->version));
}

void execution_set_conflict(struct execution *exec,
			    const struct ufs_stat *found)
{
	exec->result = PERSIST_OP_CONFLICT;
	if (found) {
		exec->theirs = *found;
		exec->version = found->version;
	}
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
		exec->condition.kind = UFS_IF_VERSION;
		exec->condition.version = found->version;
		exec->condition_unsure = false;
		return CONFLICT_RESOLVED;
	}
	execution_set_conflict(exec, found);
	return CONFLICT_REAL;
}

/* Whether an earlier attempt, or an earlier operation, may have written a
 * target that we may not read. */
static bool target_may_be_ours(const struct execution *exec,
			       const struct target *t, uint64_t size)
{
	if (t->state == TARGET_UNCHECKED && t->wanted->unsure)
		return true;
	return t->is_unreadable && (exec->req->again || exec->unsure) &&
	       (!t->found.mode || t->found.size == size);
}

enum conflict_verdict execution_check_target(struct execution *exec,
					     const struct target *t,
					     uint64_t size)
{
	struct ufs_condition *c = &exec->condition;

	if (t->state == TARGET_MISSING) {
		if (c->kind == UFS_IF_ABSENT)
			return CONFLICT_GONE;
		c->kind = UFS_IF_ABSENT;
	} else if (t->state == TARGET_SEEN) {
		if (c->kind == UFS_IF_VERSION &&
		    ufs_version_equal(&c->version, &t->found.version))
			return CONFLICT_GONE;
		c->kind = UFS_IF_VERSION;
		c->version = t->found.version;
	} else if (target_may_be_ours(exec, t, size)) {
		c->kind = UFS_ALWAYS;
	} else if (S_ISREG(t->found.mode) && t->found.size == size &&
		   !t->is_unreadable) {
		return CONFLICT_SAME_SIZE;
	} else {
		execution_set_conflict(exec, &t->found);
		if (!t->found.mode) /* Something is there, of whatever type. */
			exec->theirs.mode = S_IFMT;
		return CONFLICT_REAL;
	}
	return CONFLICT_RESOLVED;
}
