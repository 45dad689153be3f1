/*
 * The in-memory state of one draft (the bytes of a file being written), and the
 * functions that the files of the write module share.  Other modules use
 * drafts.h.
 */
#pragma once

#include "store/drafts/drafts.h"
#include "worker/write/drafts.h"

/* Values of `party` for read_buffer_take() that no reader uses. */
#define PARTY_BASES   UINT64_C(0)
#define PARTY_CACHING (UINT64_MAX << 2)

/* The client or user that writes a draft; see struct principal. */
struct draft_writer {
	uint64_t identity, token, user;
	uint64_t uid; /* 1 + the uid of a program; 0: none */
	bool known;
};

/* Changes to a draft in the store are serialized.  A change is a call, an
 * update of its closed flag, or its removal. */
struct worker_draft {
	struct drafts *drafts;
	uint64_t id;
	struct draft_writer writer;
	struct list calls; /* struct draft_change; the first may be running */
	bool busy;
	unsigned holds;

	bool open;
	struct list renewed; /* in drafts.open while the draft is open */
	uint64_t renewed_ms, touched_ms;
	uint64_t session;  /* 1 + the number of its writer's connection, or 0 */
	bool file_removed; /* as the leader has said since the last renewal */
	/* The store's closed flag must be updated.  A timeout does not set
	 * this, because it should not survive a restart. */
	bool flag_dirty;
	bool evicts_pins;      /* A write to it would otherwise have failed. */
	uint64_t persisted_to; /* Uploads have read up to this offset. */

	/* Set by drafts_drop().  A call that arrives before the removal begins
	 * clears it. */
	bool dropped;
	bool ending;         /* The store is removing it. */
	struct list leaving; /* in drafts.leaving */
	struct {
		/* The cached file that it becomes, unless `file` is 0. */
		uint64_t file, mark;
		uint32_t mount;
		struct evict_place place;
		struct store_rules rules;
	} as;
};

/* drafts.c */
/* Returns whether the store is bound to a cluster.  If not, fails the call. */
bool drafts_check_bound(struct drafts *drafts, struct rpc_call *call);
/* Returns the draft that a call is for, and creates it if necessary. */
struct worker_draft *draft_note_call(struct drafts *drafts, uint64_t id,
				     bool by_writer);
/* Closes the draft: its writer has closed it, or it spills and so the part in
 * the store will not be committed. */
void draft_mark_closed(struct drafts *drafts, uint64_t id);
/* Starts the draft's next change, unless one is running.  May free `d`. */
void draft_run_next(struct worker_draft *d);
/* Whether the last heartbeats have got no reply. */
bool drafts_lack_master(const struct drafts *drafts);
/* A call no longer waits for space. */
void drafts_end_space_wait(struct drafts *drafts, uint64_t began_ms);

/* draft_pins.c */
/* A write is about to fail for lack of space.  Returns whether the draft may
 * evict pinned files from now on, which it could not before. */
bool draft_pins_allow(struct worker_draft *d, enum space_wait wait);
/* Whether the draft's next write may evict pinned files. */
bool draft_pins_yield(const struct worker_draft *d, enum space_wait wait);
/* Whether all drafts wait for space, so that none is about to be persisted. */
bool draft_pins_all_wait(const struct drafts *drafts);

/* draft_writer.c */
/* The result is not `known` for an unrestricted caller. */
struct draft_writer draft_writer_of(const struct rpc_call *call);

/* spill.c */
/* Returns NULL if the draft does not spill. */
const struct draft_writer *spill_writer(const struct drafts *drafts,
					uint64_t draft);

/* draft_write.c */
void draft_change_begin(struct list *link);
/* Retries the calls that wait for free space. */
void draft_changes_retry(struct drafts *drafts);
/* Persisting has made progress.  With `freed`, it has also freed space. */
void draft_changes_progress(struct drafts *drafts, bool freed);
