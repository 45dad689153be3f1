/*
 * Decides how many bytes one worker should have in flight to one storage, in
 * one direction.
 *
 * Each request that ends is a measurement.  If it took twice as long as such a
 * request can, half of the bytes that were in flight beside it were only
 * queued, and the path carried the other half.  The window is a multiple of the
 * most that the path was seen to carry.  So it grows while more requests bring
 * more throughput, and it shrinks when even the quickest requests of a round
 * have queued.  A spread of latencies or a slow tail does not shrink it, and
 * neither do an idle period or objects that come far faster than the rest.
 *
 * The window only advises.  Requests that a program waits for are sent in any
 * case.  They are counted too, and so they displace the others.
 *
 * The window grows by up to eight times in a round trip, and shrinks to at most
 * twice what fills the path.  A request counts as at least 1 MiB.
 *
 * Pure.  A zeroed struct is ready for use.  Times are in microseconds.
 */
#pragma once

#include <stdint.h>

#define STORAGE_WINDOW_MIN (UINT64_C(16) << 20)
/* A shorter request counts as this many bytes. */
#define STORAGE_REQUEST_MIN (UINT64_C(1) << 20)

/* The fields are private. */
struct storage_window {
	uint64_t size;
	uint64_t bytes, requests; /* in flight */
	/* The integral of `bytes` over time, up to `now_us`.  It may wrap. */
	uint64_t area, now_us;
	uint64_t served; /* bytes so far */

	/* What requests take when they do not queue. */
	struct storage_base {
		double us, us_per_byte; /* the least that were seen */
		/* The length of the longest requests, and the fewest bytes that
		 * were in flight during one of them. */
		uint64_t len;
		double load;
		uint64_t since_us;
		/* A normal request takes this multiple of the least.  It
		 * exceeds 1 if the storage serves some objects far faster than
		 * others. */
		double scale;
		double carried; /* the most in a round, since the last queue */
	} base;

	struct storage_round {
		uint64_t began_us;
		unsigned samples;
		double load, size;     /* the greatest that a sample gave */
		uint64_t area, served; /* the window's, at the start */
		/* What its requests would add to `area` in the least time. */
		double least_area;
	} round;
	uint64_t calm_until_us; /* Requests have queued: grow gently. */
};

/* One request in flight.  The fields are private. */
struct storage_flight {
	uint64_t len, began_us, area, served;
};

uint64_t storage_window_size(const struct storage_window *w);
/* Returns whether a request that no program waits for should be sent now. */
bool storage_window_has_room(const struct storage_window *w);

void storage_window_begin(struct storage_window *w, struct storage_flight *f,
			  uint64_t len, uint64_t now_us);
/* `served` is false if the duration says nothing about the path, because the
 * request has failed or was answered by another source. */
void storage_window_end(struct storage_window *w,
			const struct storage_flight *f, bool served,
			uint64_t now_us);
