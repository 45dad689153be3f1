/*
 * Reads a range from the file's storage.  Its bytes reach readers as they
 * arrive.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/common/storage_watch.h"
#include "worker/fetch/sources/source.h"

enum storage_step {
	STORAGE_IDLE,    /* not started, or waiting for the mount or a check */
	STORAGE_LIMITED, /* waiting for the mount's limit on reads */
	STORAGE_READING, /* from `mount` */
	STORAGE_RELAYED, /* reading through another worker */
};

struct storage_source {
	enum storage_step step;
	/* Copies, because the file's metadata may change during the read. */
	char *path;
	struct ufs_version version;
	uint64_t server_time;

	struct mount_wait mount_wait;
	struct open_mount *mount;
	struct limited_read limited;
	bool admitted; /* by the limit, for the next read */
	struct ufs_req ufs;
	struct storage_use use;
};

extern const struct source source_storage;

/* Returns whether an error means that the version is not at its path. */
bool storage_source_is_miss(int code);
/* Records a final error in the file's history and in the log.  Returns the code
 * with which the fetch must fail, and may rewrite `err`. */
int storage_source_note_failure(struct fetch *fetch, int code, struct err *err);
