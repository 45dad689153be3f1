/*
 * Migrates the state of an older release before a new leader serves.
 *
 * A log of an older format is replayed by the rules of that format.  The first
 * leader then journals the step to FORMAT_SERVED, so no term runs in an older
 * one.  The leader of a standing cluster also journals that TLS is required.
 * The last release applies both records alike, so a rollback to it still works,
 * and a silent master need not be waited for.
 *
 * The namespace alone tells which step is next.  So any leader can continue a
 * migration that another one has begun.
 */
#pragma once

#include "master/journal/journal.h"

struct master;

/* Called with 0 when the term may begin.  An error is final. */
typedef void migration_done(struct master *m, int code, const struct err *err);

struct migration {
	migration_done *done; /* NULL unless a migration is in progress */
	struct journal_req req;
	bool is_writing; /* `req` is in flight */
	bool has_tried_tls;
	struct timer retry;
};

void migration_init(struct master *m);
/* Call it when this master leads and has applied the whole log.  `done` is
 * called at once if there is nothing to migrate. */
void migration_begin(struct master *m, migration_done *done);
/* Call it when this master no longer leads, or stops.  `done` is not called. */
void migration_cancel(struct master *m);
