/*
 * Read-ahead across files.  A tree is treated as one long file: what a program
 * has read pays for fetching what comes next.
 *
 * A *run* begins when three uncached files, or two large ones, are opened in
 * the order of their names.  Names are ordered by their bytes or by their last
 * number, depth first, and a run may take every n-th file.  Its *guesses* are
 * the files that follow.  Any thread that reads a guess carries the run on.
 *
 * Limits:
 * - Only files that were read through start a run.  Any read counts as that if
 *   it fetches the whole file, so only the headers of such files start one.
 * - Each file that was read pays for two guesses, and each byte for two bytes.
 *   A run is at most TREE_AHEAD_FILES and TREE_AHEAD_BYTES ahead.
 * - A guess resembles a file that was lately read through: it has the same
 *   suffix and permissions, and a similar size.
 * - A run leaves its directory only after its reader has done so.
 * - Each file that was read pays for listing 16 names.
 * - A guess that fails is skipped.  TREE_AHEAD_FAILURES in a row end the run.
 *
 * Model weights are read in no useful order.  So what has been read of such a
 * file also pays for eight times as much of the file itself, from its start.
 *
 * Pure.  Memory is bounded.  Ids are not 0.  Sizes are in bytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define TREE_AHEAD_FILES     512
#define TREE_AHEAD_BYTES     (UINT64_C(256) << 20)
#define TREE_AHEAD_SMALL     (UINT64_C(4) << 20) /* Longer files are large. */
#define TREE_AHEAD_PERIOD_MS 10000
#define TREE_AHEAD_FAILURES  8

/* A file or a directory. */
struct tree_entry {
	uint64_t id, length;
	const char *name;
	/* 0 if everybody may read it.  Otherwise it is equal for entries that
	 * the same users may read. */
	uint32_t access;
	bool is_dir;
	bool is_cached; /* or it cannot be fetched, so it is never guessed */
	uint64_t token; /* the caller's; it is passed to `fetch` */
};

/* A request for the entries of `dir` that follow the name `after`, in the order
 * of strcmp().  That name need not exist. */
struct tree_listing {
	uint64_t number; /* for tree_ahead_note_page() */
	uint64_t dir;
	const char *after; /* empty if the run has just entered `dir` */
	unsigned limit;
	/* The run has guessed right, so names that are not known yet are worth
	 * a request to the storage. */
	bool is_expected;
};

/* None of these may call the policy.  Pointers are valid during the call. */
struct tree_ahead_ops {
	/* Describes an entry, and sets `dir` to its parent.  Returns false for
	 * the root and for unknown ids.  The name must stay valid until the
	 * next call of `locate`. */
	bool (*locate)(void *owner, uint64_t id, struct tree_entry *out,
		       uint64_t *dir);
	/* Answer later with tree_ahead_note_page(), also after an error. */
	void (*list)(void *owner, const struct tree_listing *l);
	/* Fetches the first `len` bytes of a guess, at most TREE_AHEAD_SMALL,
	 * and keeps them until `release`.  Answer later with
	 * tree_ahead_note_fetched(), before or after the release. */
	void (*fetch)(void *owner, uint64_t id, uint64_t len, uint64_t token);
	void (*release)(void *owner, uint64_t id);
	/* Further bytes of a large file will probably be read. */
	void (*expect)(void *owner, uint64_t id, uint64_t from, uint64_t to);
};

/* Any read of a file of up to `whole_max` bytes counts as reading all of it. */
struct tree_ahead *tree_ahead_new(const struct tree_ahead_ops *ops, void *owner,
				  uint64_t whole_max);
/* Releases all guesses. */
void tree_ahead_free(struct tree_ahead *t);

/* Call for each open, cached or not.  `reader` names a thread or a connection.
 */
void tree_ahead_note_open(struct tree_ahead *t, uint64_t id, uint64_t reader);
/* Whether a run needs to see the reads of this open file, even if it is cached.
 */
bool tree_ahead_awaits_reads(const struct tree_ahead *t, uint64_t id);
/* The latest open of the file did not find all of it cached.  Reads may have
 * been noted already. */
void tree_ahead_note_miss(struct tree_ahead *t, uint64_t id);
void tree_ahead_note_read(struct tree_ahead *t, uint64_t id, uint64_t len);

/* After an error, pass NULL.  The run then goes no further. */
void tree_ahead_note_page(struct tree_ahead *t, uint64_t number,
			  const struct tree_entry *entries, size_t n,
			  bool more);
/* A fetch that was released has not failed. */
void tree_ahead_note_fetched(struct tree_ahead *t, uint64_t id, bool failed);

/* Ends the runs that were idle since the last call.  Call it every
 * TREE_AHEAD_PERIOD_MS after a miss, until it returns false. */
bool tree_ahead_expire(struct tree_ahead *t);
