/*
 * Internal helpers of libacached: mapping a path to its cluster, reporting
 * errors, and handling structs from programs built for another version.
 */
#pragma once

/* Only the public API is exported; -fvisibility hides everything else. */
#pragma GCC visibility push(default)
#include "acached/acached.h"
#pragma GCC visibility pop
#include "library/engine.h"

/* A reference-counted snapshot of this host's acached mountpoints. */
struct mountpoint_snapshot;
struct mountpoint_snapshot *library_mounts(struct acached *c);
void library_mounts_put(struct mountpoint_snapshot *m);

/* Finds the engine that serves `path`, and the path in its namespace, which the
 * caller frees.  Fails through library_fail(), with *out set to NULL. */
int library_resolve(struct acached *c, const struct mountpoint_snapshot *m,
		    const char *path, struct engine **engine, char **out);

/* What an open file or listing needs to find an engine again after fork(). */
struct library_route {
	char *masters;
	char *point; /* the mountpoint to ask if there is no key, or NULL */
};

/* For the `engine` that library_resolve() has found for `path`. */
void library_route_init(struct library_route *r,
			const struct mountpoint_snapshot *m, const char *path,
			const struct engine *engine);
void library_route_close(struct library_route *r);

/* Finds or creates this process's engine for the route.  Objects inherited
 * across fork() use it to replace their parent's engine. */
int library_engine(struct acached *c, const struct library_route *route,
		   struct engine **out);

/* Converts an internal error code to the negative errno of the public API. */
int library_errno(int code);

/* Stores "what: message" for acached_error(), and returns library_errno(code).
 * `err` and `what` may be NULL. */
int library_fail(int code, const struct err *err, const char *what);

/* Whether a struct of `size` bytes is all zero after its first `known` bytes.
 * Fields from a newer header can be ignored only if they are zero. */
bool library_tail_is_zero(const void *s, size_t size, size_t known);

/* Put this first in every function that may block.  It defers thread
 * cancellation until the function returns, because the engine's thread uses
 * memory on the caller's stack. */
#define LIBRARY_DEFERS_CANCEL                          \
	__attribute__((cleanup(library_allow_cancel))) \
	const int cancel_before = library_defer_cancel()
int library_defer_cancel(void);
void library_allow_cancel(const int *before);

/* Fills the first `size` bytes of *out, unless `out` is NULL. */
void library_stat(const struct attr *a, struct acached_stat *out, size_t size);
