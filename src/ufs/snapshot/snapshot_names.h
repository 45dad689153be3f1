/*
 * Answers stat and list from a snapshot's manifest, whose blocks it reads on
 * demand from the manifest's storage.  Runs on that storage's loop.
 */
#pragma once

#include "ufs/ufs.h"

struct snapshot_names_options {
	struct loop *loop;
	struct ufs *storage; /* closed by snapshot_names_free() */
	const char *path;    /* of the manifest in `storage` */
	const char *shown;   /* its name in messages */
	const char *digest;
	uint64_t size;
	struct ufs_version version;
	bool pins; /* The data's storage reads pinned versions. */
};

/* Copies the strings, and reads nothing yet. */
struct snapshot_names *snapshot_names_new(
	const struct snapshot_names_options *o);
void snapshot_names_free(struct snapshot_names *n);

/* As in struct ufs_ops.  These requests cannot be cancelled. */
void snapshot_names_stat(struct snapshot_names *n, struct ufs_req *req,
			 ufs_done_fn done);
void snapshot_names_list(struct snapshot_names *n, struct ufs_req *req,
			 ufs_done_fn done);
