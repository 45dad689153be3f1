/*
 * Transfers the leadership to another master: before this one stops, when its
 * disk is full, or on an operator's request.
 *
 * libraft 0.22.1 first brings the target up to date, and then makes it start an
 * election immediately.  That takes milliseconds.  libraft gives up after an
 * election timeout.  We have our own, slightly longer timeout, because libraft
 * does not report the failure on a leader that has lost contact with all other
 * members.  The journal accepts no entries during a transfer.
 */

#include "master/journal/journal_state.h"

#include <errno.h>

#define LATE_MS   1000
#define SILENT_MS 500

static void on_late(struct timer *t)
{
	hand_over_end(container_of(t, struct journal, heir_late), -ETIMEDOUT);
}

/* Chooses the responsive voter with the longest log; libraft's own choice may
 * be a dead one.  Returns 0 if there is none. */
static raft_id choose(struct journal *j)
{
	struct journal_member m;
	uint64_t most = 0;
	raft_id best = 0;
	unsigned i;

	for (i = 0; journal_member(j, i, &m); i++) {
		if (m.self || !m.votes || (best && m.index <= most) ||
		    (j->o.silent_ms &&
		     j->o.silent_ms(j->o.owner, m.id) > SILENT_MS))
			continue;
		best = m.id;
		most = m.index;
	}
	return best;
}

int journal_hand_over(struct journal *j, struct journal_heir *h)
{
	const raft_id id = h->id ? h->id : choose(j);
	int rv;

	if (j->heir || j->raft.transfer)
		return -EBUSY;
	if (j->broken || j->closing || raft_state(&j->raft) != RAFT_LEADER)
		return ERR_NOT_LEADER;
	if (!id)
		return -ENOENT;
	rv = raft_transfer(&j->raft, &j->hand_over, id, NULL);
	if (rv)
		return rv == RAFT_NOTFOUND || rv == RAFT_BADID ? -ENOENT : -EIO;
	j->heir = h;
	j->lead.heir = true;
	loop_timer_start(j->o.loop, &j->heir_late, LATE_MS, on_late);
	return 0;
}

bool hand_over_ended(const struct journal *j)
{
	return j->heir && !j->raft.transfer;
}

void hand_over_end(struct journal *j, int code)
{
	struct journal_heir *h = j->heir;

	j->heir = NULL;
	loop_timer_stop(&j->heir_late);
	if (h)
		h->done(h, code);
}
