/*
 * Finds the duplicates of a file: the files of other mounts that are the same
 * version of the same object.  Workers copy their cached bytes instead of
 * reading the storage.
 *
 * One of the two mounts must be a snapshot.  Both must have the same storage
 * options, including credentials.  So equal URIs at two endpoints share
 * nothing, and a forged manifest gets only bytes that its credentials have
 * read.
 *
 * Only entries in memory are considered.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/mounts.h"
#include "master/workers/workers.h"

struct duplicates {
	struct mounts *mounts;
	const struct workers *workers;

	/* private; starts as zeros */
	struct mount_root *roots; /* by id; NULL until they are needed */
	size_t n_roots;
};

/* Frees what is known of the mounts.  Call when one changes, and at the end. */
void duplicates_reset(struct duplicates *d);

/* Sets file->duplicates, which then points to `room`.  `file` is the result of
 * namespace_locate() for `v`. */
void duplicates_find(struct duplicates *d, const struct inode_view *v,
		     struct file_info *file,
		     struct duplicate room[FILE_DUPLICATES]);
