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

#include "runtime/loop/timeout.h"

#define TRANSFER_TIMEOUT_MS timeout_scaled(1000)
#define SILENT_MS           timeout_scaled(500)

static void on_transfer_timeout(struct timer *t)
{
	leader_transfer_end(container_of(t, struct journal, transfer_timeout),
			    -ETIMEDOUT);
}

/* Chooses the responsive voter with the longest log; libraft's own choice may
 * be a dead one.  Returns 0 if there is none. */
static raft_id choose_successor(struct journal *j)
{
	struct journal_member m;
	uint64_t best_index = 0;
	raft_id best = 0;
	unsigned i;

	for (i = 0; journal_member(j, i, &m); i++) {
		if (m.self || !m.votes || (best && m.index <= best_index) ||
		    (j->o.silent_ms &&
		     j->o.silent_ms(j->o.owner, m.id) > SILENT_MS))
			continue;
		best = m.id;
		best_index = m.index;
	}
	return best;
}

int journal_transfer_leadership(struct journal *j, struct journal_transfer *h)
{
	const raft_id id = h->id ? h->id : choose_successor(j);
	int rv;

	if (j->transfer || j->raft.transfer)
		return -EBUSY;
	if (j->broken || j->closing || raft_state(&j->raft) != RAFT_LEADER)
		return ERR_NOT_LEADER;
	if (!id)
		return -ENOENT;
	rv = raft_transfer(&j->raft, &j->raft_transfer_req, id, NULL);
	if (rv)
		return rv == RAFT_NOTFOUND || rv == RAFT_BADID ? -ENOENT : -EIO;
	j->transfer = h;
	j->lead.transfer = true;
	loop_timer_start(j->o.loop, &j->transfer_timeout, TRANSFER_TIMEOUT_MS,
			 on_transfer_timeout);
	return 0;
}

bool leader_transfer_ended(const struct journal *j)
{
	return j->transfer && !j->raft.transfer;
}

void leader_transfer_end(struct journal *j, int code)
{
	struct journal_transfer *h = j->transfer;

	j->transfer = NULL;
	loop_timer_stop(&j->transfer_timeout);
	if (h)
		h->done(h, code);
}
