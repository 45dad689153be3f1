/*
 * The versions that have ended lately, and where their bytes were.
 *
 * Every master keeps them, also while it reads its log: so the next one that
 * leads goes on caring for their readers (replaced.h).  Master's loop.
 */
#pragma once

#include "base/list.h"
#include "wire/messages.h"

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
};

void ended_log_init(struct ended_log *log);
void ended_log_close(struct ended_log *log);
/* For each record that is applied; `ended` may be NULL. */
void ended_log_add(struct ended_log *log, uint64_t time_ms,
		   const struct file_info *ended);

/* With all that it points to, for one free(). */
struct file_info *file_info_copy(const struct file_info *info);
