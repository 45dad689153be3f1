/*
 * Spilling: when a file being written does not fit into the cache, the worker
 * streams it to the storage while the writes arrive (wire/drafts.h).
 *
 *	spill.c         the life cycle of a spill, and its writer
 *	spill_upload.c  preparing, running and completing the upload
 *	spill_edits.c   copying the writer's edits into the upload
 *	spill_note.h    crash recovery, and removal of abandoned objects
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "rpc/server.h"
#include "wire/messages.h"

struct drafts;

struct spills {
	struct list all;   /* struct spill; there are few */
	struct list notes; /* struct spill_note that await clean-up */
	unsigned uploading;
	bool stopped;
	/* Unless NULL, is told whether a restart would now fail a writer. */
	void (*on_change)(void *owner, bool running);
	void *owner;
};

void spills_open(struct drafts *drafts);
/* Fails all uploads.  Their leftovers are removed after the next start. */
void spills_stop(struct drafts *drafts);
void spills_close(struct drafts *drafts);

/* Returns whether the memory budget allows one more upload. */
bool spills_have_memory(const struct drafts *drafts);
/* The bytes of the budget that their uploads hold. */
uint64_t spills_memory(const struct drafts *drafts);
/* Returns whether an upload is about to free space in the store. */
bool spills_are_starting(const struct drafts *drafts);
/* Returns the number of spills that their writers have not closed. */
size_t spills_count(const struct drafts *drafts);

/* Starts to spill the draft, because the store has no space for `req`; `full`
 * holds that error.  Returns false if the writer does not allow spilling or
 * does not write sequentially.  Otherwise, pass this call and all later ones to
 * spill_write(). */
bool spill_begin(struct drafts *drafts, const struct draft_write_request *req,
		 const struct err *full);
/* Takes over the call if its draft spills.  Returns false otherwise. */
bool spill_write(struct drafts *drafts, struct rpc_call *call,
		 const struct draft_write_request *req);
/* Fails a call that reads the content after edit number `mark`, if that content
 * has been sent to the storage.  Returns false otherwise. */
bool spill_refuse_read(struct drafts *drafts, struct rpc_call *call,
		       uint64_t draft, uint64_t mark);
/* The writer reports the draft as open.  Returns true if it spills, so that the
 * writer no longer needs the part in the store. */
bool spill_renew(struct drafts *drafts, uint64_t draft);
void spill_closed(struct drafts *drafts, uint64_t draft);
