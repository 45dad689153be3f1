/* The state of tree_ahead.h, shared by tree_ahead.c and the files below. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/policy/tree_cursor.h"
#include "core/policy/tree_order.h"

enum {
	TREE_NAMES_PER_FILE = 16,
	TREE_OPENS = 1024, /* that are remembered */
	TREE_KINDS = 64,
	/* A guess is released this many opens after its own. */
	TREE_RELEASE_LAG = 8,
};

enum tree_file_state {
	TREE_FILE_AHEAD,  /* a guess beyond all that were opened */
	TREE_FILE_PASSED, /* a guess that a slower thread may still open */
	TREE_FILE_OPENED,
	TREE_FILE_STATES
};

/* A guess, or a file that has lately missed. */
struct tree_file {
	struct tree_path path; /* only the id, until it is opened */
	enum tree_file_state state;
	struct tree_run *run; /* NULL only for an opened file */
	struct list of_run;
	struct list recent; /* in tree_ahead.recent, once it is opened */
	uint64_t opened_at; /* tree_ahead.clock */
	uint64_t passed_at; /* its run's `opens` */
	uint64_t period;    /* of its last read */
	uint64_t length, read;
	uint64_t asked;   /* All bytes before this offset were requested. */
	uint64_t charged; /* to its run, and not read yet */
	/* The ids of the guesses that its run has made before and after it. */
	uint64_t neighbours[2];
	uint32_t kind, dir_access;
	bool is_weights, is_guess, has_failed;
	bool has_paid; /* What was read so far has paid some run. */
};

/* Checks that the files of a streak are neighbours, or equally far apart. */
struct tree_probe {
	uint64_t first, middle, last; /* ids; `middle` may be 0 */
	unsigned position, middle_position, opened;
	bool has_gap;          /* It has passed a file that nobody opened. */
	bool has_uncached_gap; /* and that is not cached */
	struct numbering fallback; /* to try at the first gap */
};

struct tree_run {
	struct list link; /* in tree_ahead.runs */
	uint64_t period;  /* of its last read */
	uint64_t since;   /* Earlier opens belong to another pass. */

	struct tree_cursor cursor;
	unsigned scope;   /* It leaves its directory unless this is 0. */
	uint64_t listing; /* the number of the awaited page, or 0 */
	uint32_t dir_access;
	bool is_expected; /* It follows a run that `is_proven`. */

	struct tree_probe probe;
	/* It takes one file in `step`, which is 0 during the probe. */
	unsigned step, phase;
	uint64_t last_guess; /* its id, or 0 */
	uint64_t opens;      /* of guesses */
	uint64_t lag;        /* the most opens by which one was overtaken */
	unsigned *doubt;     /* in tree_ahead.doubt */
	bool is_proven;      /* A guess has been read. */

	struct tree_credit {
		uint64_t files, bytes, names;
	} credit;
	uint64_t reserved; /* of TREE_AHEAD_BYTES, for the file being read */
	struct tree_files {
		struct list list;
		uint64_t n, bytes;
	} files[TREE_FILE_STATES];
};

struct tree_ahead {
	const struct tree_ahead_ops *ops;
	void *owner;
	uint64_t whole_max;
	uint64_t clock;  /* counts opens */
	uint64_t period; /* counts tree_ahead_expire() */
	bool is_active;  /* in this period */

	struct map files;   /* by id */
	struct list recent; /* opened files, least recently read first */
	size_t n_recent;
	struct list runs; /* least recently read first */
	size_t n_runs;
	struct map listings; /* runs, by the number of their page */
	uint64_t last_listing;
	unsigned fetching;

	/* Counts the probes that have failed lately, for small and for large
	 * files, by their scope. */
	unsigned doubt[2][TREE_SCOPES];
	struct tree_order order;
	struct tree_open {
		uint64_t id, reader, at, read;
	} opens[TREE_OPENS]; /* by id */
	struct tree_kind {
		uint32_t kind;
		uint64_t sizes; /* a bit for each binary logarithm; 0: unused */
		uint64_t period;
		uint64_t
			large_until; /* the period in which large ones expire */
	} kinds[TREE_KINDS];         /* of the files that were read through */
	uint64_t held[TREE_RELEASE_LAG], n_held;
};

static inline bool tree_file_is_large(const struct tree_file *f)
{
	return f->length > TREE_AHEAD_SMALL;
}

static inline bool tree_file_is_read_through(const struct tree_file *f)
{
	return f->read && f->length - f->read <=
				  f->length / (tree_file_is_large(f) ? 4 : 16);
}

/* ---- tree_files.c ---- */

/* The caller gives it a run, or calls tree_file_remember(). */
struct tree_file *tree_file_new(struct tree_ahead *t,
				const struct tree_entry *e);
void tree_file_free(struct tree_ahead *t, struct tree_file *f);
/* `run` may be NULL for an opened file. */
void tree_file_move(struct tree_file *f, struct tree_run *run,
		    enum tree_file_state state);
/* Makes it the most recent opened file, and may free the least recent. */
void tree_file_remember(struct tree_ahead *t, struct tree_file *f);
/* Returns the file if it was opened during this run's pass. */
struct tree_file *tree_file_opened(const struct tree_ahead *t,
				   const struct tree_run *run, uint64_t id);

void tree_kinds_add(struct tree_ahead *t, const struct tree_file *f);
/* Whether files with the entry's suffix and permissions are being read. */
bool tree_kinds_have(const struct tree_ahead *t, const struct tree_entry *e);
/* Whether a large file of this kind has lately been read through. */
bool tree_kinds_have_large(const struct tree_ahead *t, uint32_t kind);
/* Whether one of the entry's kind has had a similar size. */
bool tree_kinds_resemble(const struct tree_ahead *t,
			 const struct tree_entry *e);

/* ---- tree_run.c ---- */

struct tree_run *tree_run_new(struct tree_ahead *t);
void tree_run_end(struct tree_ahead *t, struct tree_run *run);
/* Ends `from`, and passes its files and credit to `run`. */
void tree_run_absorb(struct tree_ahead *t, struct tree_run *run,
		     struct tree_run *from, enum tree_file_state guesses);
/* Returns the next file, or NULL at the end or if the run must wait. */
const struct tree_entry *tree_run_peek(struct tree_ahead *t,
				       struct tree_run *run, unsigned page);
/* Takes an opened file that has no run, and earns what was read of it. */
void tree_run_adopt(struct tree_run *run, struct tree_file *f);
/* A guess has been opened. */
void tree_run_pass(struct tree_ahead *t, struct tree_file *f);
/* `bytes` more of the file were read, and `ends` if that read it through. */
void tree_run_earn(struct tree_file *f, uint64_t bytes, bool ends);
/* Spends the credit.  `reading` is the opened file that gives cause, or NULL.
 * It may end the run. */
void tree_run_advance(struct tree_ahead *t, struct tree_run *run,
		      struct tree_file *reading);
/* Requests a large file up to `to`, if that is worth a call.  Returns the
 * number of further bytes. */
uint64_t tree_file_extend(struct tree_ahead *t, struct tree_file *f,
			  uint64_t to);

/* ---- tree_probe.c ---- */

/* Starts a probe if one of the streaks of a file that has missed is long
 * enough. */
void tree_probe_consider(struct tree_ahead *t, struct tree_file *f,
			 const struct tree_streaks *streaks);
/* Goes on after a page.  It may end the run. */
void tree_probe_advance(struct tree_ahead *t, struct tree_run *run);
/* The run has failed, so the next such one needs a longer streak. */
void tree_probe_doubt(const struct tree_run *run);
/* Halves those extra lengths, or drops them. */
void tree_probe_forgive(struct tree_ahead *t, bool all);
