/*
 * Bundles: one request that carries many calls.
 *
 * Each call keeps its id and gets an answer of its own.  So a file that has to
 * be fetched holds up no other, and each can fail or be cancelled alone.
 */
#pragma once

#include "rpc/out.h"

/* Takes up to FRAME_BUNDLE_MAX short, finished frames off a list that is not
 * empty, and gives one to send in their place. */
struct out *bundle_make(struct list *frames);

/* How many calls the bundle has, or ERR_BAD_MESSAGE.  They point into it. */
int bundle_open(const struct envelope *bundle,
		struct envelope calls[FRAME_BUNDLE_MAX]) MUST_CHECK;
