/*
 * Measures an account's cached files on one disk, and finds the idle ones.
 *
 * The files are those of the pool, and those that only a slot names.  A pool's
 * file is *loose* if no slot links it.  A survey takes no lock and a bounded
 * time: a small cache is counted, and a large one is sampled.  Estimates err on
 * the low side, so that noise removes nothing.
 *
 * A few huge files would spoil a sample.  So those that one survey has seen are
 * counted exactly by the following ones.
 */
#pragma once

#include "base/map.h"
#include "cli/run/slots/slot.h"
#include "store/pool/ledger.h"

#define SURVEY_EFFORT 16384 /* of a survey before files are removed */

struct amount {
	uint64_t bytes, files;
};

struct loose_file {
	char *path; /* below the root */
	uint64_t used_ms, bytes;
	bool goes_first; /* see LEDGER_GOES_FIRST */
};

struct surveyed_slot {
	char *dir;
	uint64_t used_ms;
	uint64_t reported_s; /* the last change of the ledger, or else the last
				use */
	bool runs, has_files, is_marked;
	bool is_starting; /* It runs, but its worker does not yet. */
	bool is_held;     /* The caller sets it if it has the lock, and no role
			     runs. */
	struct slot_use use;
	struct amount alone; /* the cached files without another name */
	struct ledger ledger;
};

/* Set the first two fields, and zero the rest. */
struct survey {
	const char *root;
	uint64_t huge_bytes; /* 0: remember no files */
	struct map huge;     /* inode -> path below the root */

	/* The results of the last survey. */
	struct amount cached;
	uint64_t huge_total;  /* the bytes of the remembered files */
	uint64_t first_bytes; /* of the files seen with LEDGER_GOES_FIRST */
	double seen; /* the smallest part seen of the pool or a slot, up to 1 */
	double pool_seen;
	struct loose_file *loose; /* those seen, the oldest first */
	size_t n_loose;
	struct surveyed_slot *slots; /* the most recently used first */
	size_t n_slots;
};

/* Examines about `effort` files of the pool and of each slot at most. */
void survey_take(struct survey *s, size_t effort);
void survey_close(struct survey *s);

/* Whether a name in the pool is loose.  A file with a suffix stays as long as
 * the file without it. */
bool survey_is_loose(int dir, const char *path, const struct stat *st);
/* Measures a slot without its cached files and drafts. */
struct amount survey_state(const char *slot);

static inline uint64_t survey_bytes(const struct stat *st)
{
	return (uint64_t)st->st_blocks * 512;
}

static inline bool survey_goes_first(const struct stat *st)
{
	return S_ISREG(st->st_mode) &&
	       (st->st_mode & LEDGER_GOES_FIRST) == LEDGER_GOES_FIRST;
}

/* Whether the slot may link files with LEDGER_GOES_FIRST. */
static inline bool survey_has_smaller_saves(const struct ledger *l)
{
	return l->report.saved && ledger_is_smaller(l);
}

static inline uint64_t amount_less(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

static inline bool amount_any(struct amount a)
{
	return a.bytes || a.files;
}

static inline void amount_take(struct amount *from, struct amount a)
{
	from->bytes = amount_less(from->bytes, a.bytes);
	from->files = amount_less(from->files, a.files);
}
