/*
 * Migrates the state of an older release before a new leader serves.
 *
 * A log of formats 2 to 10 is replayed by the rules of its format.  The first
 * leader then journals the step to FORMAT_0_9, so no term runs in an older
 * format.  The leader of a standing cluster also journals that TLS is required.
 * Release 0.9.0 applies both records alike, so a rollback to it still works.
 *
 * The namespace alone tells which step is next.  So any leader can continue a
 * migration that another one has begun.
 *
 * A master of a release before 0.9.0 would stop at the first record.  While one
 * is running, the leader does not serve, and hands over to that master.  A
 * master that is silent or has no vote does not hold up the migration.
 */
#pragma once

#include "master/journal/journal.h"

struct master;

/* Called with 0 when the term may begin.  An error is final. */
typedef void migration_done(struct master *m, int code, const struct err *err);

struct migration {
	migration_done *done; /* NULL unless a migration is in progress */
	struct err refusal; /* why this master does not lead, if code is set */
	struct journal_req req;
	bool is_writing; /* `req` is in flight */
	bool has_tried_tls;
	struct timer retry;
	struct journal_transfer transfer;
};

void migration_init(struct master *m);
/* Call it when this master leads and has applied the whole log.  `done` is
 * called at once if there is nothing to migrate. */
void migration_begin(struct master *m, migration_done *done);
/* Call it when this master no longer leads, or stops.  `done` is not called. */
void migration_cancel(struct master *m);
