/*
 * The drafts that a worker has (wire/drafts.h), for the rest of the worker.
 *
 * Nothing but drafts_drop() removes one.  On the worker's loop.
 */
#pragma once

#include "base/err.h"
#include "wire/messages.h"

struct worker;

/* The caller's memory until `done`, which never comes before the call returns.
 */
struct staged_read {
	struct staged from; /* its workers are copied at once */
	uint64_t offset;
	void *buf;
	size_t len; /* any, within the content */
	/* -ENODATA: each worker has said that it lacks it.  -EHOSTUNREACH: one
	 * that may have it does not answer.  -EIO: what there is, is damaged.
	 */
	void (*done)(struct staged_read *read, int code);
	struct err err;
	/* Answers: how long the content is, and that so many zeros at least
	 * follow the range. */
	uint64_t length, hole;
};

/* Checked bytes from this worker's disk, else from the other workers in turn.
 * It ends soon when the worker stops. */
void staged_read(struct worker *w, struct staged_read *read);

/* The draft stays from the one to the other, though it is dropped meanwhile.
 * False: it is not here, and not to be let go. */
bool drafts_hold(struct worker *w, uint64_t draft);
void drafts_let_go(struct worker *w, uint64_t draft);

struct draft_state {
	uint64_t draft, ino;
	uint64_t bytes;  /* on disk */
	uint64_t sealed; /* the last mark that was; 0: none */
	/* A writer may yet commit it.  After a start all are so, for
	 * DRAFT_SILENT_MS, that were not closed before. */
	bool open;
	bool damaged;
	uint64_t touched_ms; /* loop time of its last edit, copy or closing */
};

bool drafts_get(const struct worker *w, uint64_t draft,
		struct draft_state *out);
/* All of them, for the caller to free. */
struct draft_state *drafts_list(const struct worker *w, size_t *n);
/* Whether writers wait for room, or soon will. */
bool drafts_are_crowded(const struct worker *w);
/* Nobody needs it any more.  One that is open stays.  Unless `as` is NULL, its
 * content after edit `mark` is that persisted version, and stays as a cached
 * file, by the rules in `as` and if there is room. */
void drafts_drop(struct worker *w, uint64_t draft, uint64_t mark,
		 const struct file_info *as);
