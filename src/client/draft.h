/*
 * Gets the edits of a writer to workers (wire/drafts.h).
 *
 * Its owner asks whether a goal is reached: 0, -EINPROGRESS while the draft
 * works for it and `moved` will come, or why not, in `err` too.  After such a
 * failure nothing is lost unless `s.lost` says so, and the next question makes
 * another attempt.  On the client's loop.
 */
#pragma once

#include "client/writer_memory.h"

enum { DRAFT_SHUNNED = 8 };

/* A seal counts for so long: the worker may drop a draft that is silent. */
#define DRAFT_SEAL_MS (DRAFT_SILENT_MS / 4)

/* How far one of the draft's workers has got, in numbers of edits. */
struct feed {
	uint64_t sent, taken, seal_sent, sealed;
	uint64_t sealed_ms; /* when that was answered */
	unsigned calls;
};

struct draft {
	struct client *client;
	struct writer_memory *memory;
	struct writer_state s; /* the owner saves what it changes */
	/* Never comes inside a call of the owner, and may close the draft. */
	void (*moved)(struct draft *d);
	struct err err;
	struct list link; /* open_drafts.c's */

	/* private */
	struct feed feeds[DURABLE_MAX]; /* of s.place.workers */
	struct list calls;
	uint64_t frozen; /* edits up to this one may have left */
	enum { WANT_NOTHING, WANT_TAKEN, WANT_SEALED } want;
	int failed;                      /* nothing is sent until it is told */
	uint32_t recruit;                /* is getting a copy; or 0 */
	uint32_t shunned[DRAFT_SHUNNED]; /* workers that have failed it */
	unsigned n_shunned, restarts;
	uint64_t workerless_ms; /* since when there is none to choose; or 0 */
	struct peer_set_wait set_wait;
	struct timer watch;
	/* Not saved: the worker says it again with each answer. */
	enum { SPILL_NONE, SPILL_OPEN, SPILL_COMPLETE } spill;
	bool resumed;           /* The next write may repeat the last one. */
	uint64_t written_end;   /* of the bytes that were written to it */
	struct spilled spilled; /* its strings are the draft's */
};

/* The state of a writer that begins with this version. */
struct writer_state draft_first_state(const struct attr *attr,
				      const struct write_plan *plan);

/* Goes on from `s`, which it saves. */
void draft_init(struct draft *d, struct client *c, struct writer_memory *m,
		const struct writer_state *s, void (*moved)(struct draft *d));
/* Tells the workers that it is closed, unless a commit may be on its way. */
void draft_close(struct draft *d);

/* An operation can be added. */
int draft_reach_room(struct draft *d) MUST_CHECK;
/* Whether that would be -EINPROGRESS; a failure is kept for who asks next. */
bool draft_is_congested(struct draft *d);
/* Whether the draft can take that operation at all.  After -ESPIPE, for a
 * change of bytes that have spilled, nothing of the draft can be committed. */
int draft_check_edit(struct draft *d, const struct edit *operation) MUST_CHECK;
void draft_add(struct draft *d, const struct edit *operation);

/* Each of its workers has all edits. */
int draft_reach_taken(struct draft *d) MUST_CHECK;
/* The same, and the memory has none of them any more. */
int draft_reach_shed(struct draft *d) MUST_CHECK;
/* They have them on disk, and are as many as `durable` if there are so many. */
int draft_reach_sealed(struct draft *d) MUST_CHECK;
/* Where the content after the last edit is, once that is so. */
struct draft_place draft_place_now(const struct draft *d);

/* Whether it goes to its storage while it is written (wire/drafts.h), as far as
 * its workers have answered.  Then a seal is its end. */
bool draft_is_spilled(const struct draft *d);
/* A commit of the sealed draft names its object, if it has spilled. */
void draft_fill_commit(const struct draft *d, struct commit_request *req);

/* Reads that content, as the call draft_read does. */
void draft_read(struct draft *d, struct cluster_call *call, uint64_t offset,
		void *buf, size_t len, cluster_done_fn done);

/* All edits are committed, as `s.version`: they need not be kept, and the next
 * ones go to another draft if this one is not as good. */
void draft_committed(struct draft *d);
