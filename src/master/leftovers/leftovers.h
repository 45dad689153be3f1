/*
 * Decides on the *leftovers* of an interrupted `acached run`: the changes that
 * it has not persisted.
 *
 * Only the mounts that the keeper has *adopted* are considered
 * (launch/run_hints.h). The leftovers of the others stay as they are, for a job
 * that names them.
 *
 * Leftovers are persisted as they are, unless the storage has a foreign object
 * (comparison.h).  Another job has then continued in that storage, and a part
 * of the leftovers would mix two saves.  So all renames and removals of the
 * mount are undone, and all its new data is kept (base/kept_name.h).
 */
#pragma once

#include "master/persist/persister.h"

struct leftovers;

/* Lives as long as the process.  `interrupted_ms`: as in struct run_hints. */
struct leftovers *leftovers_new(const char *state_dir, uint64_t interrupted_ms);
/* The same for a standing cluster, whose only leftovers are the changes that it
 * has restored from a backup.  `dir` is the master's directory. */
struct leftovers *leftovers_new_for_backups(const char *dir);
/* For those, as version_log_export(). */
char *leftovers_export(const struct leftovers *l, const struct namespace *ns,
		       size_t *len);
const char *leftovers_state_dir(const struct leftovers *l);
/* Whether this master serves only to persist the changes of an earlier run. */
bool leftovers_are_inherited(const struct leftovers *l);
/* Call it before the namespace is migrated from `format` (old_format.h).
 * Blocks. */
int leftovers_save_format(struct leftovers *l, uint32_t format,
			  struct err *err) MUST_CHECK;
/* Reads the keeper's list again.  Blocks. */
void leftovers_read_adopted(struct leftovers *l);
/* Whether the mount is inherited, but not adopted. */
bool leftovers_stay(const struct leftovers *l, uint32_t mount);
bool leftovers_stay_anywhere(const struct leftovers *l,
			     const struct namespace *ns);
/* Call it before each record is applied, also in a replay. */
void leftovers_applying(struct leftovers *l, const struct namespace *ns,
			const struct journal_record *r);
/* As confirmed_has(). */
bool leftovers_confirm(const struct leftovers *l, const struct file_info *f);
/* Serves RESET_COMPARE_LEFTOVERS.  Returns -EINPROGRESS until it is done.  It
 * stops the persister before it sets anything aside. */
int leftovers_poll(struct leftovers *l, struct persister *p,
		   struct mounts *mounts, struct err *err) MUST_CHECK;
/*
 * Another job may also continue while leftovers are being persisted, by a later
 * run or in the background.  So without a task on this node, each operation is
 * compared just before it starts.  Returns -EINPROGRESS meanwhile, and
 * ERR_REFUSED for the whole mount once it has a foreign object.
 *
 * The restored changes of a backup are compared in the same way, however late
 * they run, but get ERR_CONFLICT.  The put or move of a file then has what was
 * found at its target as its `condition`, which is valid until the next call.
 */
int leftovers_admit(struct leftovers *l, struct mounts *mounts,
		    const struct namespace *ns,
		    const struct persist_op_view *op,
		    struct persist_op_condition *condition,
		    struct err *err) MUST_CHECK;

/*
 * Decides in the same way on the unpersisted changes of a backup, before a
 * cluster starts from it.  `versions` is from leftovers_export(), and is
 * saved in `dir` for leftovers_new_for_backups().  `format` is the backup's
 * own; `ns` has been migrated.  If a storage cannot be examined, the changes to
 * it are guarded (refusals.h).
 *
 * It changes `ns` without a journal, and runs the loop of `mounts` until it is
 * done.  It fails if some changes could be neither set aside nor guarded.
 */
int leftovers_of_backup(struct namespace *ns, schema_bytes versions,
			uint32_t format, const char *dir, uint64_t now_ms,
			struct mounts *mounts, struct err *err) MUST_CHECK;
