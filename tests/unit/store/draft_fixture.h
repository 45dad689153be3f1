/*
 * Helpers for testing drafts (the bytes of files being written) on the
 * fixture's store.  A *script* is a seeded random sequence of writes, syncs,
 * closes and drops.  Plain buffers model the expected content of each draft.
 */
#pragma once

#include "workload.h"

#include "store/drafts/drafts.h"

/* Runs a request and returns its result.  Earlier requests may complete too. */
int draft_do(void (*verb)(struct store *, struct store_draft_req *,
			  store_draft_fn),
	     struct store_draft_req *req);
/* Writes edit `number`: the bytes that pattern() gives for this range of
 * `file`.  Edit 1 first creates an empty draft. */
int draft_put(uint64_t draft, uint64_t number, uint64_t file, uint64_t offset,
	      size_t len, bool sync);
/* Reads a range and asserts that it matches pattern() for `file`.  Returns the
 * number of bytes read, or an error. */
ssize_t draft_compare(uint64_t draft, uint64_t edit_seq, uint64_t file,
		      uint64_t offset, size_t len);
/* Returns the path of the draft's data file or log, or NULL if it has none. */
const char *draft_path(uint64_t draft, bool data);

/* Generates a script of `steps` steps on files of up to `bytes` bytes. */
void script_make(uint64_t seed, unsigned steps, uint64_t bytes);
void script_free(void);
/* Runs one step.  It also resends the edits that earlier steps failed to
 * write. */
int script_step(unsigned step);

/* Which edits must have survived: all acknowledged ones, or the synced ones. */
enum script_promise { SCRIPT_ACKNOWLEDGED, SCRIPT_SYNCED };

/* Checks the store after `steps` steps have succeeded and the next one may have
 * started.  All promised edits must exist, and any others must be correct. */
void script_check(unsigned steps, enum script_promise promise);
/* Drops all drafts, and asserts that they leave no files and use no space. */
void script_drop_all(void);
/* A drop is not synced, so a power cut can bring back a dropped draft's log
 * without its data.  Drops such drafts of the first `steps` steps again, as a
 * worker does once it learns that they are persisted. */
void script_repeat_drops(unsigned steps);
