/*
 * The `recover` record returns paths to the state that their storage has, after
 * unpersisted data was lost.  The leader plans its steps
 * (master/persist/service/recovery_plan.h).
 *
 * No step deletes or overwrites a stored file.  An entry that is in the way is
 * *kept*: it gets another path (base/kept_name.h), and is persisted there.
 */
#pragma once

#include "base/kept_name.h"
#include "core/namespace/persist/persist_ops.h"

/* A step whose operation has ended, or whose id is stale, does nothing. */
enum recover_action {
	/* Ends the operation with this number, which must not be running.
	 * Later overlapping operations must be undone first.  The entry of a
	 * put or an attribute change is queued again. */
	RECOVER_UNDO,
	RECOVER_KEEP_FILE, /* an unpersisted file */
	RECOVER_DROP,      /* removes an unpersisted file with all its names */
	RECOVER_KEEP_DIR,  /* also renames it in the storage */
	/* These two do nothing before FORMAT_0_5 (dropped.h). */
	RECOVER_LOG,         /* logs a file that a later step drops */
	RECOVER_ACKNOWLEDGE, /* ends the logged item with this number */
	/* Keeps a directory that earlier steps have brought back, and that may
	 * have no entry yet.  The id is that of its mount, and the path begins
	 * with a slash. */
	RECOVER_KEEP_PATH,
	/* Keeps the highest directory at or above the entry of which nothing is
	 * known to be stored, or else the file.  It needs FORMAT_0_6. */
	RECOVER_KEEP_UNSTORED,
	/* The following need FORMAT_0_7.  This is like the last one, for a
	 * directory that another writer has removed from the storage. */
	RECOVER_KEEP_GONE,
	/* Keeps a spilled file, and redirects its move, which has this number.
	 * The leader must be restarted afterwards. */
	RECOVER_KEEP_SPILL,
};

/*
 * Stops at the first step that fails.  res->id counts the dropped files.
 * The result is 0 even then, because earlier steps have taken effect, unless
 * it was the first step.  res->updated says that all steps were done.
 *
 * -EAGAIN: a newer change depends on the step's paths.  -EBUSY: the operation
 * moves a spilled upload, which is the only copy of its file.
 */
int recover_apply(struct namespace *ns, const struct recover_record *r,
		  struct namespace_result *res);

/* Whether an operation may have given the file's object an unknown version. */
bool recover_doubts_version(const struct namespace *ns, uint64_t id);
/* Whether the namespace alone cannot tell what a storage has at the path: a
 * change is pending there, or the version is in doubt. */
bool recover_needs_history(const struct namespace *ns, uint32_t mount,
			   schema_bytes path);
