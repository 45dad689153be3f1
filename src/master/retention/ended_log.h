/*
 * A log of the file versions that were recently overwritten or removed, with
 * the location of their bytes.
 *
 * Every master keeps this log, also while it replays the journal, so that a new
 * leader can keep these versions readable for clients that still have them open
 * (replaced.h).  Runs on the master's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/namespace/security/former.h"

#define ENDED_RECENT_MS 60000
#define ENDED_LOG_MS    3600000 /* enough for a long load */
#define ENDED_LOG_MAX   65536
#define ENDED_TREE_MAX  10000 /* entries visited in a removed tree: 10 ms */

struct ended_log {
	struct list all; /* struct ended_note, the oldest first */
	struct map by_id;
};

struct ended_note {
	struct list link;
	uint64_t time_ms; /* by the journal's clock */
	struct file_info *info;
	struct former_entry *entry;
};

void ended_log_init(struct ended_log *log);
void ended_log_close(struct ended_log *log);
/* Call for each applied record, also to expire old notes.  `ended` may be NULL.
 */
void ended_log_add(struct ended_log *log, uint64_t time_ms,
		   const struct file_info *ended,
		   const struct former_entry *entry);

/* Call before a recursive removal, whose record does not list the files.
 * Returns the link of the first new note, or the head of the list. */
const struct list *ended_log_add_tree(struct ended_log *log, uint64_t time_ms,
				      const struct namespace *ns,
				      uint64_t root);
/* Returns NULL if the log has no such version.  `log` may be NULL. */
const struct ended_note *ended_log_get(const struct ended_log *log,
				       uint64_t id);

/* Returns a deep copy in one allocation. */
struct file_info *file_info_copy(const struct file_info *info);
