/*
 * The threads on which the storages of one process block.
 *
 * Each file:// storage has its own pool, so that a stalled server delays no
 * other.  The driver widens it unless the storage is on a local disk
 * (runtime/threads/workpool_elastic.h).  Use the struct on one thread at a
 * time.
 */
#pragma once

#include "ufs/ufs.h"

enum { UFS_OWN_POOLS = 64 };

struct ufs_threads {
	struct workpool *common; /* for the other storages */

	/* private */
	struct {
		uint64_t key;
		struct workpool *pool;
	} own[UFS_OWN_POOLS];
	unsigned n_own, spare;
};

int ufs_threads_open(struct ufs_threads *t) MUST_CHECK;
/* Waits for all running calls.  That is why no pool is closed earlier. */
void ufs_threads_close(struct ufs_threads *t);
/* Returns the pool of the file:// storage that `key` stands for, or the common
 * one if no further pool can be made. */
struct workpool *ufs_threads_for(struct ufs_threads *t, uint64_t key);

/* Makes each listing of a file:// storage keep to one call at a time.  Call it
 * before the first request. */
void ufs_local_list_serially(struct ufs *u);
