/*
 * A ring buffer of the most recent namespace changes.
 *
 * Changes are ordered by position, a counter of the namespace (wire/leases.h).
 * Every master keeps the log, so a new leader can send a client just the
 * changes that it missed, and the client keeps the rest of its cache.  Does no
 * I/O.
 */
#pragma once

#include "core/namespace/namespace.h"

enum { CHANGE_LOG_SIZE = 1 << 14 };

struct change_log {
	uint64_t position; /* the current one of the namespace */
	uint64_t from;     /* all changes after this position are in the ring */
	uint64_t applied;  /* number of commands applied, to detect a gap */
	struct change *ring;
	uint64_t *authors; /* per change, the session that made it; or 0 */
	uint64_t n;        /* number of changes ever added */
};

void change_log_init(struct change_log *log);
void change_log_close(struct change_log *log);

/* Call after each applied command, with its result. */
void change_log_add(struct change_log *log, const struct namespace *ns,
		    const struct namespace_result *res);
/* Attributes the last command to a session, which learns of its changes from
 * the reply. */
void change_log_set_author(struct change_log *log, uint64_t author);
/* Detects whether a checkpoint has replaced the namespace since the last
 * command. */
void change_log_catch_up(struct change_log *log, const struct namespace *ns);

/* Copies the changes after position `heard` and up to `until` into `out`,
 * newest first, and returns their number.  Omits the changes of `session`
 * itself.  Sets *all if the result is incomplete, because changes have left the
 * ring or exceed `max`; the client must then invalidate everything. */
size_t change_log_between(const struct change_log *log, uint64_t heard,
			  uint64_t until, uint64_t session, struct change *out,
			  size_t max, bool *all);
