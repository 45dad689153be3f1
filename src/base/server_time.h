/*
 * A *server time* is an object's Last-Modified, in seconds since the epoch.
 *
 * Some S3 servers keep an ETag when the content changes.  Cached bytes from
 * those are valid only while this time matches too.  It never comes from our
 * clocks or from an object's metadata, and it is no part of the version.
 */
#pragma once

#include <stdint.h>

/* On this storage, the version alone identifies the content. */
#define SERVER_TIME_UNUSED  0
#define SERVER_TIME_UNKNOWN 1
/* A flag: the object has had another content with the same version. */
#define SERVER_TIME_REWRITTEN (UINT64_C(1) << 32)

static inline uint32_t server_time_of(int64_t modified_s)
{
	return modified_s > 0 && modified_s <= UINT32_MAX ? (uint32_t)modified_s
							  : SERVER_TIME_UNKNOWN;
}

static inline bool server_time_is_known(uint64_t t)
{
	return (uint32_t)t > SERVER_TIME_UNKNOWN;
}

/* A listing and a header may round the same time differently. */
static inline bool server_time_differs(uint64_t a, uint64_t b)
{
	const int64_t gap_s = (int64_t)(uint32_t)a - (uint32_t)b;

	return server_time_is_known(a) && server_time_is_known(b) &&
	       (gap_s >= 2 || gap_s <= -2);
}

/* Whether cached bytes of the right version may serve the file `wanted`. */
static inline bool server_time_accepts(uint64_t wanted, uint64_t cached)
{
	return server_time_is_known(cached)
		       ? !server_time_differs(wanted, cached)
		       : !(wanted & SERVER_TIME_REWRITTEN);
}
