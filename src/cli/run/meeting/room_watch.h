/*
 * Gives up dead and frozen members once the job has got SIGTERM.
 *
 * Before that, a job must survive a suspension or an outage of the network.
 * Afterwards it has only seconds until SIGKILL.  So a member that has got the
 * signal, or a heartbeat, sends heartbeats from then on, and breaks each link
 * that stays silent.  A thread does that, because the keeper's calls block.
 */
#pragma once

#include "cli/run/meeting/meeting_link.h"

struct room_watch;

/* Takes over the array, but not its links.  Their peers must call this after
 * the same round.  `state_dir` has the tasks' locks (launch/run_hints.h). */
int room_watch_start(struct room_watch **out, struct meeting_link **links,
		     unsigned n, const char *state_dir,
		     struct err *err) MUST_CHECK;
/* The following functions accept NULL. */

/* Whether this member has given up a peer. */
bool room_watch_has_lost_peer(const struct room_watch *w);
/* Whether it or one of its peers has done so. */
bool room_watch_knows_loss(const struct room_watch *w);
void room_watch_stop(struct room_watch *w);
