/* Tests whether the files of a manifest can be read.  The leader reads one byte
 * of each from the storage, many at a time. */
#pragma once

#include "cli/fs/storage_walk.h"
#include "manifest/manifest.h"

/* Zero it, and set the first two fields. */
struct storage_reads {
	const struct storage_walk *walk; /* for the mount, the root and `arg` */
	/* Called in the order in which the files were added. */
	void (*failed)(void *arg, const char *path, const char *cause);

	/* private */
	struct trial_read *batch;
	size_t n, in_flight;
	bool stopped; /* A call has failed, so no more are sent. */
};

/* Both may wait.  They fail, with a message in cli->err, if the leader or the
 * storage does.  Always flush in the end. */
int storage_reads_add(struct storage_reads *r,
		      const struct manifest_entry *e) MUST_CHECK;
int storage_reads_flush(struct storage_reads *r) MUST_CHECK;
