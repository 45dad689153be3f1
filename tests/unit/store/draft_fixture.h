/*
 * Verbs for drafts on the fixture's store, and scripts of what writers do, by a
 * seed, with plain buffers as the model of each content.
 */
#pragma once

#include "workload.h"

#include "store/drafts.h"

/* The code of a request; all that was asked before may have ended too. */
int draft_do(void (*verb)(struct store *, struct store_draft_req *,
			  store_draft_fn),
	     struct store_draft_req *req);
/* Edit number `number`, which begins the draft as nothing if that is 1: the
 * bytes that `file` has there, by pattern(). */
int draft_put(uint64_t draft, uint64_t number, uint64_t file, uint64_t offset,
	      size_t len, bool seal);
/* The bytes read, which are those of `file`; or a code. */
ssize_t draft_compare(uint64_t draft, uint64_t mark, uint64_t file,
		      uint64_t offset, size_t len);
/* The path of the draft's log or its data file; NULL: there is none. */
const char *draft_path(uint64_t draft, bool data);

/* Makes a script of so many steps, whose files have up to `bytes`. */
void script_make(uint64_t seed, unsigned steps, uint64_t bytes);
void script_free(void);
/* Does a step; what earlier ones have failed to write is sent with it. */
int script_step(unsigned step);

enum script_promise { SCRIPT_ANSWERED, SCRIPT_SEALED };

/* So many steps have succeeded, and the next may have begun: the store has what
 * it has promised, and all that it has besides is right. */
void script_check(unsigned steps, enum script_promise promise);
/* Drops what is left: then no file of a draft is, and no room is taken. */
void script_drop_all(void);
