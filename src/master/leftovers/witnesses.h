/*
 * Tells whether a file was in an object store before the job was interrupted.
 * No job that has continued elsewhere can have written such a file.
 *
 * Only the server's clock is used.  A *witness* is an upload that finished
 * while the job's command was running, so whatever the server dates strictly
 * before a witness is old enough.  The next run reads that date from the
 * object, and then checks its tag: another job may have uploaded the same bytes
 * later, which gives the same ETag.  No I/O.
 */
#pragma once

#include "wire/journal.h"

/* The newest may be gone, or be dated by the start of a long upload. */
#define WITNESSES_MAX 8

/* Stored in the version log.  A moved file has one of two tags. */
struct witness_tags {
	uint64_t of_op, of_copy;
};

/* Of one mount.  All zeros is empty. */
struct witnesses {
	struct witness {
		char *path;
		struct witness_tags tags;
	} at[WITNESSES_MAX]; /* the latest last */
	unsigned n;
	uint64_t proven_ns; /* the latest date of a verified witness */
	/* The newest of the files that the job did not know, or NULL. */
	char *suspect;
	uint64_t suspect_ns;
};

void witnesses_add(struct witnesses *w, schema_bytes path, schema_bytes tags);
/* Returns true for the first file.  The caller then verifies the witnesses. */
bool witnesses_suspect(struct witnesses *w, const char *path, uint64_t date_ns);
/* Returns a suspect file that is not known to be old enough, or NULL. */
const char *witnesses_verdict(const struct witnesses *w);
void witnesses_clear(struct witnesses *w);
