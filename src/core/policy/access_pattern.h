/*
 * Classifies the reads of a file, and advises how far to read ahead.
 *
 * Reads that follow each other form a run.  A file has many runs at once, so
 * readers need not be told apart.  A run may go backward, skip bytes, and have
 * its reads reordered, provided that chance does not explain their nearness.
 *
 * A run is expected to be as long as the recent runs that began alike.  So a
 * record is fetched with one request, and nothing beyond it.  Without such a
 * precedent, read-ahead is proportional to the length of the run so far.
 *
 * A read may bring the prediction of a classifier that is nearer to the
 * program. That replaces the one made here, so read-ahead never causes more
 * read-ahead.
 *
 * Pure: time is the number of reads.  The caller limits the advice to its
 * memory and to the latency that it has to hide.  Sizes are in bytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/policy/read_intent.h"

/* Long runs are read ahead up to multiples of this size. */
#define ACCESS_UNIT (UINT64_C(4) << 20)

enum { ACCESS_RUNS = 256, ACCESS_SAMPLES = 32 };

enum access_kind {
	ACCESS_RANDOM,
	ACCESS_SEQUENTIAL,
	ACCESS_BACKWARD,
	ACCESS_GAPS, /* forward with gaps */
};

/* The lengths of the latest runs.  Files that are read alike should share one
 * history.  Zero it; the fields are private. */
struct access_history {
	uint64_t key, runs, reads;
	struct access_sample {
		uint64_t first_len, rest; /* its first read, and the others */
		uint64_t read_at;         /* `reads` at the run's last read */
		/* The most reads of other runs between two of its reads. */
		uint64_t pause;
		bool from_start;
	} samples[ACCESS_SAMPLES];
};

/* The runs of one file.  The fields are private. */
struct access_pattern {
	struct access_history *history;
	uint64_t length, block_size;
	uint64_t reads;
	struct access_run *runs;
	unsigned n_runs;
	bool is_weights;
	uint64_t tensor_bytes, tensor_seeks, tensor_at;
};

struct access_advice {
	enum access_kind kind;
	uint64_t run;  /* identifies the run within its file; never 0 */
	uint64_t span; /* its length so far, with gaps */
	/* Read `ahead` bytes from `edge` on, or before it for ACCESS_BACKWARD.
	 * They are within the file. */
	uint64_t edge, ahead;
	bool continues; /* The read is not the first of its run. */
	bool ends;      /* The run is expected to end after `ahead`. */
	bool whole;     /* The whole file will be read, in no useful order. */
	/* For a worker.  Unlike `ahead`, it does not depend on what the caller
	 * has lost or kept. */
	struct read_prediction prediction;
};

/* For a history in a hash table: forgets its runs if it had another key. */
void access_history_set_key(struct access_history *h, uint64_t key);

/* Continues a hash with a directory's path, or a part of it.  Directories that
 * differ only in digits get the same hash, since a program reads partitions and
 * numbered samples alike. */
uint32_t access_hash_directory(uint32_t hash, const char *path, size_t len);

bool access_is_named_like_weights(const char *name);
/* Whether programs begin to read such a file at its end. */
bool access_is_named_like_footer_first(const char *name);

/* The suffix of `name` gives the first guess.  A caller that sees the reads of
 * only some blocks passes their size, and otherwise 0.  `history` must outlive
 * the pattern. */
void access_pattern_init(struct access_pattern *p,
			 struct access_history *history, const char *name,
			 uint64_t length, uint64_t block_size);
void access_pattern_close(struct access_pattern *p);

/* Returns what the history predicts for a run from the start of the file, with
 * a `span` of 0.  `until` is 0 if there is no precedent. */
struct read_prediction access_pattern_predict_start(
	const struct access_pattern *p);

/* Records a read, which must be within the file and not empty. */
struct access_advice access_pattern_note_read(struct access_pattern *p,
					      uint64_t offset, uint64_t len,
					      struct read_intent intent);
/* Ends the advice before bytes that another run has read, for a caller whose
 * readers keep those.  Runs that are much shorter than this one do not count.
 */
void access_pattern_stop_at_read(const struct access_pattern *p,
				 struct access_advice *a);
/* Records that a run in another block will continue at `offset`, for `len`
 * bytes or, with UINT64_MAX, indefinitely. */
struct access_advice access_pattern_expect(struct access_pattern *p,
					   uint64_t offset, uint64_t len);
/* Records that read-ahead for a run was discarded unread.  From then on the run
 * gets so little that further losses are a small part of what it reads. */
void access_pattern_note_loss(struct access_pattern *p, uint64_t run);
/* Records that the reads have paused, so `whole` needs new evidence. */
void access_pattern_note_pause(struct access_pattern *p);
