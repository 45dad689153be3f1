/*
 * Helpers that every storage driver uses to begin, check and complete a write
 * operation (struct ufs_write).
 */
#pragma once

#include <errno.h>

#include "runtime/report/metrics.h"
#include "ufs/ufs_write.h"

/* Begins an operation, and clears the results of any earlier use of `w`. */
static inline void ufs_write_begin(struct ufs_write *w, ufs_written_fn done,
				   void *state)
{
	w->done = done;
	w->state = state;
	w->version.len = w->was.len = 0;
	w->server_time = 0;
	w->has_attrs = w->unsure = w->target_missing = w->is_copied = false;
	w->err.code = 0;
	w->err.msg[0] = '\0';
}

static inline bool ufs_write_may_publish(struct ufs_write *w)
{
	return !w->may_publish || w->may_publish(w);
}

/* Counts bytes of a put's file that the storage has accepted. */
static inline void ufs_write_count(struct ufs_write *w, uint64_t bytes)
{
	metric_add(METRIC_uploaded_bytes, bytes);
	if (w->progress)
		w->progress->accepted += bytes;
}

/* Checks w->condition against the version of the target, which is NULL if the
 * target does not exist.  Returns 0, or ERR_CONFLICT with its message. */
static inline int ufs_write_check(struct ufs_write *w,
				  const struct ufs_version *found)
{
	struct ufs_condition *c = &w->condition;

	if (c->lenient && c->kind == UFS_IF_VERSION && !found)
		c->kind = UFS_IF_ABSENT;
	if (c->kind == UFS_ALWAYS || (c->kind == UFS_IF_ABSENT && !found) ||
	    (c->kind == UFS_IF_VERSION && found &&
	     ufs_version_equal(found, &c->version)))
		return 0;
	w->target_missing = !found;
	return err_set(&w->err, ERR_CONFLICT,
		       "another writer has %s it in the storage",
		       !found                     ? "removed"
		       : c->kind == UFS_IF_ABSENT ? "created"
						  : "changed");
}

/* Returns the error of a publish that cannot use its staged data. */
static inline int ufs_write_stale(struct ufs_write *w)
{
	return err_set(&w->err, -ESTALE,
		       "the staged upload is gone or unusable, so the file "
		       "must be uploaded again");
}

static inline void ufs_write_end(struct ufs_write *w, int code)
{
	w->state = NULL;
	w->err.code = code;
	if (!code)
		w->err.msg[0] = '\0';
	w->done(w, code);
}
