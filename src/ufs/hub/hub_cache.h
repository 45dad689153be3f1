/*
 * The process's cache of the Hub's answers: signed URLs, pages of listings, and
 * the end of each rate limit.  All mounts and loops share it, and the least
 * recently used values are dropped beyond HUB_CACHE_BYTES.
 *
 * The first request that misses a value *claims* it, and others wait for that
 * request.  All functions are thread-safe.
 */
#pragma once

#include "codec/text.h"
#include "runtime/loop/loop.h"

enum { HUB_CACHE_BYTES = 16 << 20 };

/* One request's access to the cache.  Zero it, and set the first two fields. */
struct hub_cache_user {
	struct loop *loop;
	task_fn wake; /* runs on `loop` with `task` when a wait is over */
	bool alone;   /* It neither claims nor waits. */
	struct task task;

	/* private */
	struct hub_cached *claim;
	bool waiting;
	struct list link;
};

enum hub_cache_result { HUB_CACHE_HIT, HUB_CACHE_MISS, HUB_CACHE_WAIT };

/* A hit replaces `value`.  After a miss call hub_cache_release() in the end.
 * After a wait, try again.  `user` may be NULL, which acts as `alone`. */
enum hub_cache_result hub_cache_get(struct hub_cache_user *user,
				    const char *key, struct text *value);
void hub_cache_put(const char *key, const void *value, size_t len);
/* Drops the key's value if it still is this string. */
void hub_cache_drop(const char *key, const char *value);

/* Ends the user's claim, if any, and wakes the waiters.  If it has `failed`,
 * they become `alone`, so that they do not time out one after another. */
void hub_cache_release(struct hub_cache_user *user, bool failed);
/* Ends the user's wait early, unless it is already being woken. */
void hub_cache_interrupt(struct hub_cache_user *user);
