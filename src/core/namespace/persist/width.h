/*
 * How many requests one persist operation may have in flight, if it concerns
 * many files.  The worker keeps to this, and the leader counts it against the
 * mount's acached.background-requests.
 */
#pragma once

enum { PERSIST_WIDTH_MAX = 256 };

/* `background_requests` is that option, or 0.  An operation gets half of them,
 * so that a long rename does not stop all uploads. */
static inline unsigned persist_width(unsigned background_requests)
{
	const unsigned half = background_requests - background_requests / 2;

	return half && half < PERSIST_WIDTH_MAX ? half : PERSIST_WIDTH_MAX;
}
