/*
 * The ioctl(2)s with which `fs persist` finds the files that have writes which
 * only a mountpoint knows, and commits the logs among them.  Commands and
 * mountpoints of different releases meet here, so the layouts are fixed.
 *
 * Any user may call them on a directory, so they name files only by id, and
 * commit only what a background commit may.
 */
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

#define OPEN_WRITES_MAX 256

enum open_write_state {
	OPEN_WRITE_COMMITTED, /* Write-back can store all of it. */
	OPEN_WRITE_LOG,       /* That is so after a background commit. */
	OPEN_WRITE_HELD, /* It waits for close(2), fsync(2) or an unlock. */
};

struct open_write {
	uint64_t node, ino;
	uint64_t version; /* that it last committed, or started from */
	uint64_t last_edit, committed_edit; /* as in struct writer_progress */
	uint32_t state;
	uint8_t is_committing;
	uint8_t is_mappable; /* The kernel may have further writes. */
	uint8_t reserved[2];
};

/* The files that are being written, in the order of their nodes. */
struct open_writes {
	uint64_t after; /* in the request: the last node of the previous page */
	uint32_t n, reserved;
	struct open_write files[OPEN_WRITES_MAX];
};

#define OPEN_WRITES_IOCTL _IOWR('A', 10, struct open_writes)
/* Describes the file of `node`, and makes its commit due if it is a log.
 * Returns at once.  Fails with ENOENT if the file is no longer being written.
 */
#define OPEN_WRITE_COMMIT_IOCTL _IOWR('A', 11, struct open_write)
