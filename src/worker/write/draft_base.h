/*
 * Reads the base of a draft: the existing content that a writer starts from
 * when it modifies a file.  The base is another draft, or a version of any
 * file.
 *
 * Reads one range at a time, on the worker's loop.
 */
#pragma once

#include "worker/write/drafts.h"

struct draft_base {
	struct drafts *drafts;
	struct staged staged; /* read first, if it names a draft */
	uint64_t version;     /* the fallback; 0: none */
	bool is_copy; /* The source is the same draft at another worker. */
	void *owner;
	uint64_t length; /* total bytes that will be read */

	/* For each read: */
	uint64_t offset;
	char *buf;
	size_t len;
	uint64_t hole; /* result: this many zeros follow the range */
	/* Result: the length of the draft, if one was read. */
	uint64_t staged_length;
	void (*done)(struct draft_base *base, int code, const struct err *err);

	/* private */
	bool holds, staged_failed, skip_store;
	size_t got;
	struct file *file;
	struct draft_range_read read;
	struct store_req store;
	struct file_wait info;
	struct fetch_wait fetched;
	struct cluster_call suspect;
	struct err missed; /* the error of the fetch, during `suspect` */
};

/* Keeps the base from being removed from this worker. */
void draft_base_open(struct draft_base *base);
/* `done` may be called before this returns.  -ESTALE means that the version no
 * longer exists. */
void draft_base_read(struct draft_base *base);
/* No read may be in flight. */
void draft_base_close(struct draft_base *base);
