/*
 * The in-memory state of one draft (the bytes of a file being written), and the
 * functions that the files of the write module share.  Other modules use
 * drafts.h.
 */
#pragma once

#include "store/drafts.h"
#include "worker/write/drafts.h"

/* Parties of read_buffer_take() that no reader is. */
#define PARTY_BASES   UINT64_C(0)
#define PARTY_CACHING (UINT64_MAX << 2)

/* One thing at a time changes it in the store: a call, the note that it is
 * closed, or its end. */
struct worker_draft {
	struct drafts *drafts;
	uint64_t id;
	struct list calls; /* struct draft_change; the first may have begun */
	bool busy;
	unsigned holds;

	bool open;
	struct list heard; /* in drafting.open while it is */
	uint64_t heard_ms, touched_ms;
	/* The store is to note whether it is open.  That is not so after
	 * silence, which a start forgets. */
	bool note_due;
	uint64_t persisted_to; /* The persister has read up to here. */

	/* Of drafts_drop(); a call that comes before its end begins undoes it.
	 */
	bool dropped;
	bool ending;         /* The store is removing it. */
	struct list leaving; /* in drafting.leaving */
	struct {
		uint64_t file, mark; /* the file 0: nothing stays */
		struct store_rules rules;
	} as;
};

/* drafts.c */
/* Whether it is known whose drafts the store is to have; else the call has
 * failed. */
bool drafting_is_bound(struct drafts *drafts, struct rpc_call *call);
/* A call for it has come; it is known from now on. */
struct worker_draft *drafting_called(struct drafts *drafts, uint64_t id,
				     bool by_writer);
/* The draft spills, so its writer will not commit what the store has of it. */
void drafting_release(struct drafts *drafts, uint64_t id);
/* Begins what is next for it, unless it is busy; it may be gone afterwards. */
void drafting_go_on(struct worker_draft *d);

/* draft_write.c */
void draft_change_begin(struct list *link);
/* The calls that wait for space try again. */
void draft_changes_retry(struct drafts *drafts);
/* Persisting gets on; with `freed` it has made room. */
void draft_changes_progress(struct drafts *drafts, bool freed);
