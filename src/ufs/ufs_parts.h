/*
 * A file on its way to a storage, in parts that go side by side within bounded
 * memory.  Each part is pulled (ufs_write.h) and handed to the driver, and when
 * the driver is through with it, its buffer takes the next.
 *
 * All on the storage's loop.
 */
#pragma once

#include "ufs/ufs_write.h"

enum { UFS_PARTS_WIDTH = 16, UFS_OPEN_PARTS = 10000 };

struct ufs_parts;

struct ufs_part {
	struct ufs_pull bytes; /* Its `buf` is NULL in a copy. */
	uint64_t index;        /* from 0 */
	struct ufs_parts *parts;
	/* These two are the driver's, from send() to ufs_part_done(). */
	struct task task;
	void *state;

	/* private */
	int code;
	size_t room; /* of its buffer */
};

struct ufs_parts {
	/* the caller's */
	struct ufs_write *w;
	struct loop *loop;
	/* A size of UFS_SIZE_OPEN becomes the real one before the last part is
	 * sent. */
	uint64_t size, part_size;
	/* While the size is open, later parts are longer than `part_size`, so
	 * that the longest file has UFS_OPEN_PARTS at most. */
	bool grows;
	unsigned width; /* parts at a time, at most; 0: UFS_PARTS_WIDTH */
	bool copy;      /* Nothing is pulled: the parts are only numbers. */
	bool sparse;    /* Parts that are known to be zeros are left out. */
	/* The driver ends each with ufs_part_done(), after this has returned.
	 * Parts come in any order unless `width` is 1.  An empty file has one.
	 */
	void (*send)(struct ufs_part *part);
	/* No part is under way any more; 0, or the first failure.  Never before
	 * ufs_parts_start() returns. */
	void (*ended)(struct ufs_parts *parts, int code);

	/* private */
	struct ufs_part slots[UFS_PARTS_WIDTH];
	uint64_t next;
	bool was_open; /* the size, at the start */
	unsigned busy;
	int code;
};

/* The least number of MiB, from `usual` bytes on, in which `size` bytes are
 * `max_parts` parts at most; in bytes.  `usual` for UFS_SIZE_OPEN. */
uint64_t ufs_part_size(uint64_t size, uint64_t usual, unsigned max_parts);
/* UFS_OPEN_PARTS while the size of growing parts is open. */
uint64_t ufs_parts_count(const struct ufs_parts *p);

void ufs_parts_start(struct ufs_parts *p);
/* A failure has its sentence in w->err by now, unless ufs_parts_failed(). */
void ufs_part_done(struct ufs_part *part, int code);
/* No more parts are sent.  It may come before the start, or after the end. */
void ufs_parts_cancel(struct ufs_parts *p);
bool ufs_parts_failed(const struct ufs_parts *p);
