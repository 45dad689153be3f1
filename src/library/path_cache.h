/*
 * Looks up paths for a program, with the results of the leader's `stat` call.
 *
 * While the program looks up many paths, it holds a lease session and caches
 * names as a mountpoint does (client/names/names.h).  Otherwise, or if the
 * leader refuses the session, each lookup is a call.  A forked child needs a
 * cache of its own.  Call all functions on the client's loop.
 */
#pragma once

#include "client/client.h"

struct path_cache;

struct path_cache *path_cache_new(struct loop *loop, struct client *client);
/* Ends the session, if there is one, and calls `released` at once or within
 * 200 ms.  One release at a time. */
void path_cache_release(struct path_cache *c, void (*released)(void *owner),
			void *owner);
/* Call after a release, when the client's last callback has run. */
void path_cache_free(struct path_cache *c);

/* Announces `n` lookups.  Their rate decides whether a session is held. */
void path_cache_expect(struct path_cache *c, size_t n);

/* The caller's memory, until `done`. */
struct path_lookup {
	/* Absolute, with one slash before each name, and without "." or "..".
	 * No link is followed. */
	const char *path;
	size_t len;
	bool refresh; /* the leader checks the storage first */
	/* May be called at once.  `a` is valid during the call.  After a
	 * failure it is NULL, and call.err may have a message. */
	void (*done)(struct path_lookup *l, int code, const struct attr *a);
	struct cluster_call call;

	/* private */
	struct path_cache *cache;
	struct list link;     /* in cache->waiting */
	uint64_t awaited;     /* the key of the event that it waits for */
	uint64_t deadline_ms; /* of all its waiting */
	size_t filled;        /* names that start before this were waited for */
	uint64_t session, dir; /* of its `lookup` call */
	schema_bytes name;
	bool cancelled;
};

void path_cache_lookup(struct path_cache *c, struct path_lookup *l);
/* `done` gets -ECANCELED, perhaps at once, or else the result. */
void path_cache_cancel(struct path_lookup *l);
