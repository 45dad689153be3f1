/*
 * Group commit: decides how long a journal entry waits for more commands before
 * it is written.
 *
 * A client often sends its next command as soon as it gets a reply.  If the
 * first such command started the next entry, the others would wait for that
 * entry and then for their own.  An entry therefore waits until it has as many
 * commands as the previous entry had, plus those that arrived while that one
 * was being written.  It waits for at most half of the previous entry's commit
 * time.  If clients do not send their next commands that quickly, waiting is
 * useless.  It is then switched off, and tried again at exponentially growing
 * intervals.
 */
#pragma once

#include <stdint.h>

struct group_commit {
	unsigned expected; /* commands expected in the next entry */
	uint64_t began_ms; /* when the last entry was proposed */
	uint64_t until_ms; /* deadline of the next entry's wait */
	unsigned had;      /* commands when the wait began; 0: not waiting */
	unsigned skip;     /* entries that will still skip the wait */
	unsigned skipped;  /* current backoff, in entries */
};

/* Call when an entry with `n` commands could be proposed.  Returns 0 if it must
 * be proposed now.  Otherwise returns the time to wait: call again after that
 * time, or as soon as group_commit_is_full() is true. */
uint64_t group_commit_delay(struct group_commit *g, unsigned n,
			    uint64_t now_ms);
bool group_commit_is_full(const struct group_commit *g, unsigned n);

/* Call when the entry with `n` commands is committed.  `waiting` commands have
 * arrived in the meantime. */
void group_commit_done(struct group_commit *g, unsigned n, unsigned waiting,
		       uint64_t now_ms);
