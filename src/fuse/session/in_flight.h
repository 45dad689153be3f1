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
 * in_flight_forget() on any thread, the rest on one at a time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { IN_FLIGHT_SLOTS = 4096, IN_FLIGHT_REQUEST = 504 };
enum { IN_FLIGHT_LONG_SLOTS = 128, IN_FLIGHT_LONG_REQUEST = (1 << 20) + 4096 };

struct in_flight_log {
	uint64_t last; /* the highest unique that was ever kept */
	struct in_flight_slot {
		_Atomic uint64_t unique; /* 0: free */
		char request[IN_FLIGHT_REQUEST];
	} slots[IN_FLIGHT_SLOTS];
};

/* Holds long requests.  Their headers are also in the ordinary slots. */
struct in_flight_long {
	_Atomic uint64_t uniques[IN_FLIGHT_LONG_SLOTS]; /* 0: free */
	alignas(4096) char requests[IN_FLIGHT_LONG_SLOTS]
				   [IN_FLIGHT_LONG_REQUEST];
};

/* `more` may be NULL in each: then there are no long slots. */
void in_flight_keep(struct in_flight_log *j, struct in_flight_long *more,
		    const void *request, size_t len);
/* What was read last, unless it got that far before. */
void in_flight_keep_if_new(struct in_flight_log *j, struct in_flight_long *more,
			   const void *request, size_t len);
bool in_flight_has(const struct in_flight_log *j, uint64_t unique);
void in_flight_forget(struct in_flight_log *j, struct in_flight_long *more,
		      uint64_t unique);

/* `fn` may answer at once.  `len` is less than the head says if the rest is
 * lost. */
void in_flight_replay(struct in_flight_log *j, struct in_flight_long *more,
		      void (*fn)(void *owner, void *request, size_t len),
		      void *owner);
