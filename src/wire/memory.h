/* The call that protects metadata from being forgotten at the master's memory
 * limit (master/memory/forgetter.h). */

#pragma once

enum { KEEP_ENTRIES_MAX = 4096 }; /* ids in each list of one call */

/*
 * Tells the leader that the caller depends on ids: those of the open `files`,
 * and those of all entries below the directories `trees`.  A client repeats the
 * call every 3 s, and the leader keeps the entries for 10 minutes after the
 * last one.  Ids that are stale or outside the caller's scope are ignored.
 */
#define KEEP_ENTRIES_REQUEST(F) \
	F(u64_array, files)     \
	F(u64_array, trees)
#define KEEP_ENTRIES_REPLY(F) F(bool, done)

#define MEMORY_CALLS(C) \
	C(148, keep_entries, KEEP_ENTRIES_REQUEST, KEEP_ENTRIES_REPLY)
