/*
 * Lets our symbolic link give way to another program's link of the same name.
 *
 * Jobs that share a directory often point one link, such as `latest`, at their
 * own results.  No data is lost if the other link stays, so our operation ends
 * as if it had been stored just before that one.
 *
 * That is wrong if their link leads to something that we remove or rename,
 * because only our link would then have been valid.  The operation keeps its
 * conflict in that case, and whenever the leader cannot find out.
 *
 * The journal gets only the usual results, so masters of any release agree.
 */
#pragma once

#include "master/persist/ops/op.h"

void link_races_init(struct persister *p);
void link_races_close(struct persister *p);

/* Call when a delete or move has got its result. */
void link_races_note_vacated(const struct scheduled_op *s);
/* Call with each result that a worker reports.  Returns true if it has taken
 * over the operation, which it later ends or schedules again. */
bool link_race_takes_reply(struct scheduled_op *s,
			   const struct carry_out_reply *r, uint64_t clear_ms);
