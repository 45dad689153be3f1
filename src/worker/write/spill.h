/*
 * Drafts that spill to their storage (wire/drafts.h), for the rest of the
 * worker.
 *
 *	spill.c       the upload, which takes the writer's edits
 *	spill_note.c  the note of it on disk, and the removal of what it leaves
 *
 * On the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "rpc/server.h"
#include "wire/messages.h"

struct drafts;

struct spills {
	struct list all;   /* struct spill; there are few */
	struct list notes; /* struct spill_note that no upload owns */
	unsigned uploading;
	bool stopped;
};

void spills_open(struct drafts *drafts);
/* Uploads fail, and what they leave is removed after the next start. */
void spills_stop(struct drafts *drafts);
void spills_close(struct drafts *drafts);

/* Whether the memory of one more upload is within the budget. */
bool spills_have_memory(const struct drafts *drafts);
/* Whether an upload is about to make room in the store. */
bool spills_are_beginning(const struct drafts *drafts);
/* So many writers have a draft open that spills. */
size_t spills_count(const struct drafts *drafts);

/*
 * Begins to spill the draft, for which the store has no room for `req`; `full`
 * says why.  False: the writer does not allow it, or does not write in order.
 * Else that call and all later ones have to go to spill_write().
 */
bool spill_begin(struct drafts *drafts, const struct draft_write_request *req,
		 const struct err *full);
/* Answers the call if its draft spills; else false. */
bool spill_write(struct drafts *drafts, struct rpc_call *call,
		 const struct draft_write_request *req);
/* Fails the call, which reads the content after edit `mark`, if that has gone
 * to the storage; else false. */
bool spill_refuse_read(struct drafts *drafts, struct rpc_call *call,
		       uint64_t draft, uint64_t mark);
/* The writer has the draft open.  True: it spills, and the writer no longer
 * needs what the store has of it. */
bool spill_heard(struct drafts *drafts, uint64_t draft);
void spill_closed(struct drafts *drafts, uint64_t draft);
