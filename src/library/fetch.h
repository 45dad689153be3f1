/*
 * Looks up, opens and reads batches of files by path.  Every function of
 * libacached that takes a path uses this.
 */
#pragma once

#include "library/engine.h"
#include "library/mountpoint_file.h"

/* How much to fetch of each file. */
enum fetch_what {
	FETCH_STAT,  /* its attributes */
	FETCH_OPEN,  /* also a local descriptor, or else its first bytes */
	FETCH_BYTES, /* also the bytes of its range */
};

#define FETCH_FIRST (256u << 10) /* bytes that FETCH_OPEN reads */

/* One path and its result. */
struct fetch_item {
	/* A namespace path from malloc().  Following a link reallocates it. */
	char *path;
	/* The buffer and its capacity.  If NULL, one is allocated with
	 * memory_get(), and the caller owns it on success. */
	void *buf;
	uint64_t room;
	const struct acached_range *range; /* NULL: the whole file */
	bool refresh; /* the master checks the storage first */

	int code;             /* 0, or a negative error code */
	struct attr attr;     /* `version` and `target` are empty */
	uint64_t offset, len; /* of the range in this version */
	uint64_t got;         /* bytes in `buf` */
	/* FETCH_OPEN: a descriptor of the file, if it is cached on this host.
	 * The caller releases it. */
	struct client_grant *grant;
	struct mountpoint_file *local; /* the same in a container */

	/* private */
	struct list link;
	bool by_worker; /* reading from the descriptor failed */
};

/* Blocks until all items are done.  *err describes the first failed item. */
void fetch_all(struct engine *e, enum fetch_what what, struct fetch_item *items,
	       size_t n, struct err *err);
