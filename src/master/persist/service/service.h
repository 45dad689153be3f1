/* What the files of this folder offer to each other. */
#pragma once

#include "master/persist/ops/op.h"
#include "master/persist/persister.h"
#include "master/persist/steps/claims.h"

/* health.c */

/* Updates the survey of the backlogs and the metrics, if they are due. */
void health_update(struct persister *p);
/* Returns why the operation is stalled.  Returns NULL if it is not, or if its
 * own error gives the cause. */
const char *health_op_stall(const struct scheduled_op *s);
/* Returns a message if the journal stalls all operations and claims, or
 * NULL. */
const char *health_journal_stall(const struct persister *p);
void health_stop(void);

/* flush.c */

/* Expedites the changes that stopping workers wait for, and replies to them. */
void flushes_update(struct persister *p);
/* Like claims_collect(), for the entries that stopping workers wait for. */
void flushes_collect_claims(struct persister *p, struct round_claims *r);
void flushes_stop(struct persister *p);

/* probes.c */

enum presence {
	PRESENCE_ABSENT,
	PRESENCE_UNKNOWN, /* the persister is woken when it is known */
	PRESENCE_RUNNING,
};

/* The earliest rounds whose probes count.  A failure may count for longer than
 * a reply, because it only causes more to be persisted. */
struct probe_rounds {
	uint64_t answered, failed;
};

/* Returns a number that stands for the present moment in probes_check(). */
uint64_t probes_new_round(struct persister *p);
/* Returns the result of the worker's last probe, if that counts.  Otherwise
 * sends a new one. */
enum presence probes_check(struct persister *p, struct known_worker *k,
			   const struct probe_rounds *from);
void probes_cancel_all(struct persister *p);
void probes_close(struct persister *p);

/* unstored.c */

void unstored_stop(struct persister *p);

/* conflicts.c */

/* Logs and counts the conflicts that have occurred since the last call. */
void persister_log_conflicts(struct persister *p);
/* Returns a warning about files that have a conflict name, or NULL.  The caller
 * frees it. */
char *persister_conflict_warning(const struct persister *p);
/* Calls `each` for every file with a conflict name that is below `top`, or
 * whose original name is that of `top`. */
void persister_each_conflict(
	const struct persister *p, const struct inode_view *top,
	void (*each)(void *owner, const struct inode_view *v), void *owner);

/* not_removed.c */

/* Call when a delete has got its result. */
void not_removed_note(const struct scheduled_op *s);
/* Calls `each` for the recently dropped removals at and below `top`, which is
 * empty for the root. */
void not_removed_each(const struct persister *p, const char *top,
		      void (*each)(void *owner, const char *path,
				   const char *cause),
		      void *owner);
/* Returns a warning about the latest one, or NULL.  The caller frees it. */
char *not_removed_warning(const struct persister *p);
void not_removed_close(struct persister *p);

/* waits.c */

/* Replies to the waits that are complete, and expedites the operations of the
 * others. */
void waits_update(struct persister *p);
/* Like claims_collect(), for the entries that clients wait for. */
void waits_collect_claims(struct persister *p, struct round_claims *r);
void waits_stop(struct persister *p);
