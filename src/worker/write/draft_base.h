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
	struct staged staged; /* tried first, if it names a draft */
	uint64_t version;     /* 0: there is only that */
	bool is_copy;         /* The draft is the same, at another worker. */
	void *owner;
	uint64_t length; /* of all that will be read */

	/* Of one read. */
	uint64_t offset;
	char *buf;
	size_t len;
	uint64_t hole;          /* answer: so many zeros follow */
	uint64_t staged_length; /* answer, if `staged` was read */
	void (*done)(struct draft_base *base, int code, const struct err *err);

	/* private */
	bool holds, staged_failed, skip_store;
	size_t got;
	struct file *file;
	struct staged_read read;
	struct store_req store;
	struct file_wait info;
	struct fetch_wait fetched;
};

/* Takes hold of it, as far as it is here. */
void draft_base_open(struct draft_base *base);
/* `done` may come before this returns.  -ESTALE: the version is no more. */
void draft_base_read(struct draft_base *base);
/* No read is under way. */
void draft_base_close(struct draft_base *base);
