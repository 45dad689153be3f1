/* Lets a command wait until written files have been persisted, that is, written
 * back to their storage. */

#pragma once

#include "cli/cli.h"

/*
 * Waits until the entries at and below `path` are persisted, and meanwhile
 * shows progress and errors.  With `all`, NOT_PERSISTED entries (must_cache
 * files) are persisted too.  Returns -ETIMEDOUT at the loop time `end_ms`,
 * unless that is 0, and ERR_REFUSED if only changes remain that the
 * storage refuses.  On failure cli->err has the message.  Without `end_ms`, a
 * wait for an `acached mount` ends after its --persist-timeout without
 * progress.
 */
int persist_wait(struct cli *cli, const char *path, bool all, uint64_t end_ms);
/* Like persist_wait() with `all`, but also gives up once persisting has
 * failed or stalled for `stall_ms` without progress.  0 means no such limit. */
int persist_wait_unless_stalled(struct cli *cli, const char *path,
				uint64_t end_ms, uint64_t stall_ms);
/* The same, but it also ends if `gives_up` returns true twice in a row.  That
 * is called after each reply with an error, so about once a second. */
int persist_wait_unless(struct cli *cli, const char *path, uint64_t stall_ms,
			bool (*gives_up)(struct cli *));

/* Counts the entries at and below a path that are still unpersisted after a
 * wait. */
struct unstored {
	uint64_t entries;     /* cannot be persisted, however long one waits */
	uint64_t stranded;    /* of those: files in no mount, or with a refused
				 name */
	uint64_t uncommitted; /* of those: files that were never closed */
	uint64_t unlisted;    /* of those: beyond the report, so of any kind */
	uint64_t waiting;     /* changed during the wait */
	bool has_scratch;     /* the path is on a mount with --scratch */
	bool has_scratch_entries; /* which are not counted or reported */
	bool lacks_data; /* `entries` include a file that can never be stored */
};

/* Prints a warning for each entry that cannot be persisted, and fills *out.
 * Returns -ENODEV if `path` is a file outside all mounts. */
int persist_report_unstored(struct cli *cli, const char *path,
			    struct unstored *out);
