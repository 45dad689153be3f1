/*
 * Splits a file into parts and uploads them in parallel, in bounded memory.
 *
 * The data of each part is requested from the caller (a "pull", ufs_write.h)
 * and passed to the storage driver.  When the driver has finished with a part,
 * its buffer is reused for the next one.  If the storage takes any number of
 * parts at once, the write's gate may admit extra ones.
 *
 * All functions and callbacks run on the storage's loop.
 */
#pragma once

#include "ufs/ufs_write.h"

enum { UFS_PARTS_WIDTH = 16, UFS_OPEN_PARTS = 10000 };

struct ufs_parts;

struct ufs_part {
	struct ufs_pull bytes; /* `buf` is NULL if `copy` is set */
	uint64_t index;        /* from 0 */
	struct ufs_parts *parts;
	/* The driver may use these two from send() until ufs_part_done(). */
	struct task task;
	void *state;

	/* private */
	int code;
	size_t capacity; /* size of the buffer */
	void *ticket;    /* from the gate, or NULL */
	bool is_extra;   /* It is on the heap, not one of the slots. */
};

struct ufs_parts {
	/* set by the caller */
	struct ufs_write *w;
	struct loop *loop;
	/* A size of UFS_SIZE_OPEN is replaced by the real size before the last
	 * part is sent. */
	uint64_t size, part_size;
	/* If the size is unknown at the start, make later parts longer than
	 * `part_size`, so that the largest file needs at most
	 * UFS_OPEN_PARTS. */
	bool grows;
	unsigned width; /* maximum parts in flight; 0: the storage has none */
	bool copy;      /* no data is pulled; parts are only ranges */
	bool sparse;    /* skip parts that are known to be all zeros */
	/* Sends one part.  The driver calls ufs_part_done() after this has
	 * returned.  Parts arrive in any order unless `width` is 1.  An empty
	 * file has one part. */
	void (*send)(struct ufs_part *part);
	/* Called when no part is in flight any more, with 0 or the first error.
	 * Never called before ufs_parts_start() returns. */
	void (*ended)(struct ufs_parts *parts, int code);

	/* private */
	struct ufs_part slots[UFS_PARTS_WIDTH];
	uint64_t next;
	bool was_open; /* the size was unknown at the start */
	unsigned busy;
	int code;
};

/* Returns the part size, in bytes, that splits `size` bytes into at most
 * `max_parts` parts.  This is `usual` if that is enough or the size is
 * UFS_SIZE_OPEN, and otherwise the smallest sufficient multiple of 1 MiB. */
uint64_t ufs_part_size(uint64_t size, uint64_t usual, unsigned max_parts);
/* Returns the number of parts.  With `grows`, it is UFS_OPEN_PARTS while the
 * size is unknown. */
uint64_t ufs_parts_count(const struct ufs_parts *p);

void ufs_parts_start(struct ufs_parts *p);
/* Completes a part.  For an error, the driver must first set the message in
 * w->err, unless ufs_parts_failed() is already true. */
void ufs_part_done(struct ufs_part *part, int code);
/* Stops sending parts.  May also be called before the start or after the
 * end. */
void ufs_parts_cancel(struct ufs_parts *p);
bool ufs_parts_failed(const struct ufs_parts *p);
