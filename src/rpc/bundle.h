/*
 * Batches small RPC calls into a single frame, called a bundle.
 *
 * Each call keeps its id and gets its own reply.  A read that must wait for the
 * storage therefore does not delay the others, and each call can fail or be
 * cancelled independently.
 */
#pragma once

#include "rpc/out.h"

/* Removes up to FRAME_BUNDLE_MAX frames from the list, and returns one frame to
 * send in their place.  The list must not be empty, and its frames must be
 * small and finished. */
struct out *bundle_make(struct list *frames);

/* Unpacks a bundle into `calls`, which point into it.  Returns their number, or
 * ERR_BAD_MESSAGE. */
int bundle_open(const struct envelope *bundle,
		struct envelope calls[FRAME_BUNDLE_MAX]) MUST_CHECK;
