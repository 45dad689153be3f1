/* Implements election.h. */

#include "cli/run/meeting/election.h"

/* Returns 0 if the cluster of this journal cannot be used. */
static size_t election_score(const struct election_offer *journal,
			     const struct election_offer *offers, size_t n,
			     bool writable)
{
	const struct election_offer *counted = NULL;
	size_t members = 0;

	for (size_t i = 0; i < n; i++) {
		if (offers[i].cluster != journal->cluster)
			continue;
		/* A journal from a snapshot or copy of the disk would give the
		 * IDs of cached files to other files. */
		if (offers[i].run > journal->run ||
		    (offers[i].has_journal && &offers[i] != journal))
			return 0;
		/* A node starts only one worker. */
		if (counted && counted->node == offers[i].node)
			continue;
		counted = &offers[i];
		members++;
	}
	if (!journal->unpersisted)
		return members;
	return writable ? n + 1 : 0;
}

const struct election_offer *election_choose(
	const struct election_offer *offers, size_t n, bool writable)
{
	const struct election_offer *best = NULL;
	size_t best_score = 0, score;

	for (size_t i = 0; i < n; i++) {
		if (!offers[i].has_journal)
			continue;
		score = election_score(&offers[i], offers, n, writable);
		if (score > best_score ||
		    (best && score == best_score &&
		     offers[i].ended_ms > best->ended_ms)) {
			best = &offers[i];
			best_score = score;
		}
	}
	return best;
}
