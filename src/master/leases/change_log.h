/*
 * The last changes of the tree, by position (wire/leases.h).
 *
 * Every master keeps them, so that the next leader can tell a client what it
 * has missed, and the client keeps all else.  Pure but for memory.
 */
#pragma once

#include "core/namespace/namespace.h"

enum { CHANGE_LOG_SIZE = 1 << 14 };

struct change_log {
	uint64_t position; /* of the tree */
	uint64_t from;     /* all changes after this position are in the ring */
	uint64_t applied;  /* commands, by which a gap is noticed */
	struct change *ring;
	uint64_t *authors; /* of each the session that knows of it; or 0 */
	uint64_t n;        /* that were ever put into it */
};

void change_log_init(struct change_log *log);
void change_log_close(struct change_log *log);

/* A command with that result has made the tree what it is. */
void change_log_add(struct change_log *log, const struct namespace *ns,
		    const struct namespace_result *res);
/* The session has asked for the last command, and is answered what it did. */
void change_log_sign(struct change_log *log, uint64_t author);
/* The tree may have come from a checkpoint since the last command. */
void change_log_catch_up(struct change_log *log, const struct namespace *ns);

/* Whether who has these leases must hear of it; NULL stands for all leases. */
bool change_concerns(const struct change *c, const struct lease_set *held);

/* Puts the changes after position `heard` that concern `held`, but for those
 * of `session` itself, into `out`, the newest first, and returns how many. *all
 * says that there were others, which are not known or more than `max`. */
size_t change_log_since(const struct change_log *log, uint64_t heard,
			uint64_t session, const struct lease_set *held,
			struct change *out, size_t max, bool *all);
