/*
 * Tests whether this master can use storages, by listing one key of each.
 *
 * The leader tests the connections that it works with.  A follower opens a
 * storage only for the test.  Runs on the master's loop.
 */
#pragma once

#include "core/succession.h"
#include "master/state/state.h"

/* A storage that has not answered by then counts as STORAGE_USE_UNKNOWN. */
#define STORAGE_TEST_MS 8000

/* `uses` has an enum storage_use for each mount, and `error` is the first
 * failure or "".  Both are valid during the call. */
typedef void (*storage_tests_fn)(void *owner, schema_u32_array uses,
				 const char *error);

struct storage_tests *storage_tests_new(struct master *m);
/* Calls `done` later, and exactly once. */
void storage_tests_run(struct storage_tests *all, schema_u32_array mounts,
		       storage_tests_fn done, void *owner);
/* Ends all tests early.  Returns false while a callback or a storage's answer
 * is still to come; call it again shortly. */
bool storage_tests_stop(struct storage_tests *all);
/* Call after storage_tests_stop() has returned true. */
void storage_tests_free(struct storage_tests *all);
