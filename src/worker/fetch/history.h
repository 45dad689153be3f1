/*
 * Remembers why recent opens were cache hits or misses, for `acached fs
 * explain`.  Fetches and the store report what happened to each file's bytes.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/map.h"
#include "store/store.h"

struct file;
struct fetcher;

#define HISTORY_MAX 65536

/* What last happened to a file's bytes on this worker. */
enum outcome {
	OUTCOME_NEW, /* never cached */
	OUTCOME_CACHED,
	OUTCOME_NOT_ADMITTED, /* The eviction policy preferred other files. */
	OUTCOME_NO_SPACE,
	OUTCOME_DISK,
	OUTCOME_DISK_SLOW, /* The disk was slower than the fetches. */
	OUTCOME_UNSETTLED, /* changed too recently to be cached */
	OUTCOME_NOT_HOME,
	OUTCOME_UNPERSISTED, /* Its local draft will become the cached file. */
	OUTCOME_NEVER,       /* A policy forbids caching it. */
	OUTCOME_EVICTED,
	OUTCOME_DAMAGED,
	OUTCOME_FREED,
	OUTCOME_CHANGED, /* changed in the storage */
	OUTCOME_FAILED,
	OUTCOME_EXPIRED,
	OUTCOME_SURPLUS,
	/* Refusals; see history_refine(). */
	OUTCOME_PINS,
	OUTCOME_QUOTA,
	OUTCOME_DRAFTS,
	/* These are only concluded, from other outcomes and the file's info. */
	OUTCOME_TOO_LARGE,
	OUTCOME_WAS_NEVER,
	OUTCOME_FORGOTTEN,
	OUTCOMES
};

struct history_entry {
	uint64_t file;
	uint64_t open_ms;      /* wall-clock time; 0: not opened */
	uint64_t open_loop_ms; /* the same time on the loop's clock */
	bool hit;
	bool removal_is_explained; /* The next STORE_REMOVED is no eviction. */
	enum outcome outcome, outcome_at_open;
	enum outcome loss; /* the last outcome other than OUTCOME_CACHED */
	int error, error_at_open; /* for OUTCOME_FAILED */
	uint32_t path;            /* checksum of the path; 0: unknown */
	uint32_t earlier; /* the same for the slot's previous entry, or 0 */
};

struct history {
	struct map by_slot; /* maps a file's slot to 1 + its index in `ring` */
	struct history_entry *ring;
	size_t next;
	uint32_t *archive; /* the outcomes of files that are not in the ring */
	unsigned dirs_failed; /* at the last heartbeat */
};

enum { HISTORY_TEXT = 160 };

void history_note_open(struct fetcher *fetcher, uint64_t file, bool complete,
		       bool partly);
void history_note(struct fetcher *fetcher, uint64_t file, enum outcome outcome);
/* The file was removed from the store for this reason. */
void history_note_drop(struct fetcher *fetcher, uint64_t file,
		       enum outcome outcome);
/* Returns the outcome that names what holds the space, if there is one. */
enum outcome history_refine(enum outcome outcome, enum store_refusal refusal);
/* The file's info must be known.  `error` is 0 except with OUTCOME_FAILED. */
void history_note_file(const struct file *f, enum outcome outcome, int error);
void history_note_store_change(struct fetcher *fetcher, uint64_t file,
			       enum store_change what);
/* Call it after each batch of changes. */
void history_note_heartbeat(struct fetcher *fetcher);
/* Whether the file last lost bytes for a reason other than lack of space. */
bool history_was_dropped(const struct history *h, uint64_t file);
const struct history_entry *history_get(const struct history *h, uint64_t file);
/* Writes "hit", or "miss: " and the reason, or "" if no open is recorded. */
void history_last_open(const struct fetcher *fetcher, uint64_t file,
		       char out[HISTORY_TEXT]);
/* Writes the reason why the file is not completely cached. */
void history_state(const struct fetcher *fetcher, uint64_t file, bool partly,
		   char out[HISTORY_TEXT]);
/* Leaves an empty history. */
void history_close(struct history *h);
