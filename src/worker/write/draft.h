/*
 * What the files that serve drafts share; drafts.h is for all others.
 *
 *	drafts.c       which there are, whether they are open, and their end
 *	draft_write.c  the calls draft_write and draft_copy
 *	draft_base.c   the bytes that a draft begins as
 *	staged.c       reads, of drafts here and at other workers
 *	draft_shares.h  how much space the drafts of one mount may take
 *	spill.h        drafts that go to their storage while they are written
 *
 * On the worker's loop.
 */
#pragma once

#include "rpc/server.h"
#include "store/drafts.h"
#include "worker/common/budget.h"
#include "worker/fetch/fetches.h"
#include "worker/write/draft_shares.h"
#include "worker/write/drafts.h"
#include "worker/write/spill.h"

/* Parties of read_buffer_take() that no reader is. */
#define PARTY_BASES   UINT64_C(0)
#define PARTY_CACHING (UINT64_MAX << 2)

/* One thing at a time changes it in the store: a call, the note that it is
 * closed, or its end. */
struct worker_draft {
	struct worker *w;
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

struct drafting {
	struct map by_id;
	struct list open; /* The one that is silent for longest is the first. */
	struct timer silence;

	struct list leaving; /* Those that wait for their turn to end. */
	unsigned ending;

	struct list roomless; /* struct draft_change: they wait for room */
	struct timer room;
	unsigned n_roomless; /* with those that are trying again */
	uint64_t stuck_ms;   /* since when persisting has made none; or 0 */
	uint64_t lacked_ms;  /* when there was none last */
	struct draft_shares shares;
	struct spills spills;
	bool stopped;
};

/* drafts.c */
void drafting_open(struct worker *w);
/* The store has another cluster, and so other drafts. */
void drafting_bound(struct worker *w);
/* Sets the metrics. */
void drafting_count(const struct worker *w);
/* What waits for room fails, and nothing is begun by itself. */
void drafting_stop(struct worker *w);
void drafting_close(struct worker *w);
/* Whether it is known whose drafts the store is to have; else the call has
 * failed. */
bool drafting_is_bound(struct worker *w, struct rpc_call *call);
/* A call for it has come; it is known from now on. */
struct worker_draft *drafting_called(struct worker *w, uint64_t id,
				     bool by_writer);
/* The draft spills, so its writer will not commit what the store has of it. */
void drafting_release(struct worker *w, uint64_t id);
/* Begins what is next for it, unless it is busy; it may be gone afterwards. */
void drafting_go_on(struct worker_draft *d);

/* draft_write.c */
void draft_change_begin(struct list *link);
/* The calls that wait for space try again. */
void draft_changes_retry(struct worker *w);
/* Persisting gets on; with `freed` it has made room. */
void draft_changes_progress(struct worker *w, bool freed);

/* draft_base.c: reads what a draft begins as, one range at a time. */
struct draft_base {
	struct worker *w;
	struct staged staged; /* tried first, if it names a draft */
	uint64_t version;     /* 0: there is only that */
	bool is_copy;         /* The draft is the same, at another worker. */
	void *owner;
	uint64_t length; /* of all that will be read */

	/* Of one read. */
	uint64_t offset;
	char *buf;
	size_t len;
	uint64_t hole;          /* answer: so many zeros follow */
	uint64_t staged_length; /* answer, if `staged` was read */
	void (*done)(struct draft_base *base, int code, const struct err *err);

	/* private */
	bool holds, staged_failed, skip_store;
	size_t got;
	struct file *file;
	struct staged_read read;
	struct store_req store;
	struct file_wait info;
	struct fetch_wait fetched;
};

/* Takes hold of it, as far as it is here. */
void draft_base_open(struct draft_base *base);
/* `done` may come before this returns.  -ESTALE: the version is no more. */
void draft_base_read(struct draft_base *base);
/* No read is under way. */
void draft_base_close(struct draft_base *base);

/* staged.c: as staged_read(), which is for persisting. */
void staged_fetch(struct worker *w, struct staged_read *read);
