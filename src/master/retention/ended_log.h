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
#include "core/namespace/former.h"

#define ENDED_LOG_MS  60000
#define ENDED_LOG_MAX 65536

struct ended_log {
	struct list all; /* struct ended_note, the oldest first */
	size_t n;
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

/* Returns a deep copy in one allocation. */
struct file_info *file_info_copy(const struct file_info *info);
