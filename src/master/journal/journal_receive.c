/*
 * Filters and adjusts Raft messages from other masters before libraft gets
 * them, to work around bugs in libraft.
 *
 * libraft 0.22.1 mishandles two kinds of AppendEntries message:
 *
 * - The message ends before our commit index, but has a higher leader commit
 *   index.  Our commit index then moves backwards (replicationAppend()).  The
 *   next snapshot would be labelled with the wrong index, and commands would be
 *   applied twice after a restart.
 * - A membership change follows other entries in the message.  libraft records
 *   it under the index of the first entry, and never sees it committed.  As the
 *   leader, this member could then not change the membership.
 *
 * We therefore cap the commit index at the message's last entry, and split a
 * message so that each membership change comes first in its part.
 */

#include "master/journal/journal_state.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* Entries by which a follower of a busy leader may lag. */
#define CAUGHT_UP_LAG 64

#define ALIGN 8 /* of entries in a batch */

static void *check_alloc(void *p)
{
	if (!p)
		abort(); /* out of memory */
	return p;
}

static size_t aligned(size_t len)
{
	return (len + ALIGN - 1) / ALIGN * ALIGN;
}

/* Copies entries into a new batch, which libraft frees. */
static void copy_entries(struct raft_append_entries *to,
			 const struct raft_entry *from, unsigned n)
{
	size_t size = ALIGN;
	unsigned i;
	char *at;

	for (i = 0; i < n; i++)
		size += aligned(from[i].buf.len);
	at = check_alloc(raft_malloc(size));
	to->entries = check_alloc(raft_malloc(n * sizeof(*to->entries)));
	to->n_entries = n;
	for (i = 0; i < n; i++) {
		to->entries[i] = from[i];
		to->entries[i].buf.base = at;
		to->entries[i].batch = i ? to->entries[0].batch : at;
		memcpy(at, from[i].buf.base, from[i].buf.len);
		at += aligned(from[i].buf.len);
	}
}

/* Returns the position of the first membership change after entry 0.  A result
 * of `n_entries` or more means that there is none. */
static unsigned find_change(const struct raft_append_entries *a)
{
	unsigned i;

	for (i = 1; i < a->n_entries; i++)
		if (a->entries[i].type == RAFT_CHANGE)
			break;
	return i;
}

static void receive_entries(struct journal *j, struct raft_message *m)
{
	struct raft_append_entries *a = &m->append_entries;
	struct raft_message rest = *m;
	const unsigned n = find_change(a);
	const bool split = n < a->n_entries;
	raft_index end;

	if (split) {
		copy_entries(&rest.append_entries, a->entries + n,
			     a->n_entries - n);
		rest.append_entries.prev_log_index += n;
		rest.append_entries.prev_log_term = a->entries[n - 1].term;
		a->n_entries = n;
	}
	end = a->prev_log_index + a->n_entries;
	if (a->leader_commit > end)
		a->leader_commit = end;
	j->receive(j->o.io, m);
	if (split)
		receive_entries(j, &rest);
}

/* No vote is granted just after a start.  Before its restart this member may
 * have followed a leader whose lease relies on that; see journal_follows(). */
static bool is_early_vote(const struct journal *j, const struct raft_message *m)
{
	return m->type == RAFT_REQUEST_VOTE &&
	       !m->request_vote.disrupt_leader &&
	       journal_clock_ms(j) - j->started_ms < JOURNAL_ELECTION_MIN_MS;
}

/*
 * A member that is asked for its vote is a voter, even if it does not know that
 * yet.
 *
 * libraft 0.22.1 refuses to vote until it has the entry that makes it a voter,
 * and until then it also remembers a dead leader.  If the election needs this
 * vote, that entry would never arrive.  The entry may also have been lost with
 * a disk that had written nothing else.  So libraft temporarily gets a
 * configuration in which this member votes.
 */
static void receive_vote_request(struct journal *j, struct raft_message *m)
{
	const struct raft_configuration own = j->raft.configuration;
	struct raft_server self = { .id = j->o.member, .role = RAFT_VOTER };

	if (raft_state(&j->raft) != RAFT_FOLLOWER) {
		j->receive(j->o.io, m);
		return;
	}
	if (journal_clock_ms(j) - j->heard_ms >= JOURNAL_ELECTION_MS)
		j->raft.follower_state.current_leader.id = 0;
	j->raft.configuration.servers = &self;
	j->raft.configuration.n = 1;
	j->receive(j->o.io, m);
	j->raft.configuration = own;
}

bool journal_has_caught_up(const struct journal *j)
{
	struct raft *r = (struct raft *)(uintptr_t)&j->raft; /* not modified */

	return j->leader_commit &&
	       raft_last_applied(r) + CAUGHT_UP_LAG >= j->leader_commit;
}

void journal_receive(struct journal *j, struct raft_message *m)
{
	if (m->type == RAFT_APPEND_ENTRIES &&
	    m->append_entries.term >= raft_current_term(&j->raft)) {
		j->heard_ms = journal_clock_ms(j);
		j->leader_commit = m->append_entries.leader_commit;
	} else if (m->type == RAFT_INSTALL_SNAPSHOT &&
		   m->install_snapshot.last_index > j->leader_commit) {
		j->leader_commit = m->install_snapshot.last_index;
	}
	if (j->broken || !j->receive || is_early_vote(j, m) ||
	    only_voter_ignores(j, m))
		journal_message_free(m);
	else if (m->type == RAFT_INSTALL_SNAPSHOT)
		install_begin(j, m);
	else if (m->type == RAFT_APPEND_ENTRIES)
		receive_entries(j, m);
	else if (m->type == RAFT_REQUEST_VOTE)
		receive_vote_request(j, m);
	else
		j->receive(j->o.io, m);
}

void journal_message_free(struct raft_message *m)
{
	if (m->type == RAFT_APPEND_ENTRIES && m->append_entries.n_entries) {
		raft_free(m->append_entries.entries[0].batch);
		raft_free(m->append_entries.entries);
	} else if (m->type == RAFT_INSTALL_SNAPSHOT) {
		raft_configuration_close(&m->install_snapshot.conf);
		raft_free(m->install_snapshot.data.base);
	}
}
