/*
 * Why the last opens of files were hits or misses, for `acached admin explain`:
 * what became of a file's bytes here, as fetches and the store tell it.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/map.h"
#include "store/store.h"

struct file;
struct fetcher;

#define HISTORY_MAX 65536

/* What became of a file's bytes here, or why an open found none. */
enum outcome {
	OUTCOME_NEW, /* never here */
	OUTCOME_CACHED,
	OUTCOME_NOT_ADMITTED, /* the policy kept others */
	OUTCOME_NO_ROOM,
	OUTCOME_DISK,
	OUTCOME_BEHIND,    /* the disk took less than came */
	OUTCOME_UNSETTLED, /* changed too lately to be cached */
	OUTCOME_NOT_HOME,
	OUTCOME_STAGED, /* its draft is here, and is about to become it */
	OUTCOME_NEVER,  /* people have said so */
	OUTCOME_EVICTED,
	OUTCOME_DAMAGED,
	OUTCOME_FREED,
	OUTCOME_CHANGED, /* in under-storage */
	OUTCOME_FAILED
};

struct history_entry {
	uint64_t file;
	uint64_t open_ms;      /* 0: not opened */
	uint64_t open_loop_ms; /* the same moment by the loop's clock */
	bool hit;
	enum outcome outcome, outcome_at_open;
	int error, error_at_open; /* of OUTCOME_FAILED */
	uint32_t path;            /* a checksum; 0: not known */
	uint32_t earlier;         /* of what had its slot before; 0: nothing */
};

struct history {
	struct map by_slot; /* index + 1 in ring */
	struct history_entry *ring;
	size_t next;
};

enum { HISTORY_TEXT = 160 };

void history_note_open(struct fetcher *fetcher, uint64_t file, bool complete,
		       bool partly);
void history_note(struct fetcher *fetcher, uint64_t file, enum outcome outcome);
/* Of a file whose info is here; `error` of OUTCOME_FAILED, else 0. */
void history_note_file(const struct file *f, enum outcome outcome, int error);
void history_note_store_change(struct fetcher *fetcher, uint64_t file,
			       enum store_change what);
const struct history_entry *history_get(const struct history *h, uint64_t file);
/* "hit", "miss: " and why, or "" if no open is remembered. */
void history_last_open(const struct fetcher *fetcher, uint64_t file,
		       char out[HISTORY_TEXT]);
/* Why a file that is not complete is not. */
void history_state(const struct fetcher *fetcher, uint64_t file,
		   char out[HISTORY_TEXT]);
void history_close(struct history *h);
