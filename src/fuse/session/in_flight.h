/*
 * A log of the FUSE requests that were read but not yet answered.  The next
 * fuse process replays it on kernels that cannot resend requests (before Linux
 * 6.9).
 *
 * It lies in memory that outlives the process, which may be killed between any
 * two instructions: a request is kept before it is worked on and forgotten
 * after its answer, so at worst it is done and answered twice; the kernel drops
 * a second answer.  A request that is longer than a slot, as only a writable
 * mountpoint gets them, lies in one of a few long ones.  If these are all in
 * use, its head alone is kept, so that the next process can fail it.
 *
 * journal_forget() on any thread, the rest on the loop's.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { JOURNAL_SLOTS = 4096, JOURNAL_REQUEST = 504 };
enum { JOURNAL_LONG_SLOTS = 128, JOURNAL_LONG_REQUEST = (1 << 20) + 4096 };

struct journal {
	uint64_t last; /* the highest unique that was ever kept */
	struct journal_slot {
		_Atomic uint64_t unique; /* 0: free */
		char request[JOURNAL_REQUEST];
	} slots[JOURNAL_SLOTS];
};

/* Holds long requests.  Their headers are also in the ordinary slots. */
struct journal_long {
	_Atomic uint64_t uniques[JOURNAL_LONG_SLOTS]; /* 0: free */
	_Alignas(4096) char requests[JOURNAL_LONG_SLOTS][JOURNAL_LONG_REQUEST];
};

/* `more` may be NULL in each: then there are no long slots. */
void journal_keep(struct journal *j, struct journal_long *more,
		  const void *request, size_t len);
/* What was read last, unless it got that far before. */
void journal_keep_if_new(struct journal *j, struct journal_long *more,
			 const void *request, size_t len);
void journal_forget(struct journal *j, struct journal_long *more,
		    uint64_t unique);

/* `fn` may answer at once.  `len` is less than the head says if the rest is
 * lost. */
void journal_replay(struct journal *j, struct journal_long *more,
		    void (*fn)(void *owner, void *request, size_t len),
		    void *owner);
