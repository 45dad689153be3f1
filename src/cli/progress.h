/* How far a command is, on standard error: one line that changes at a terminal,
 * else a line now and then. */

#pragma once

#include "cli/cli.h"

/* After cli_connect(). */
struct progress {
	struct cli *cli;
	uint64_t start_ms, said_ms;
	unsigned columns; /* 0: it is no terminal */
	bool shown;       /* the terminal has the line */
};

void progress_init(struct progress *p, struct cli *cli);
uint64_t progress_took_ms(const struct progress *p);

/* These may be called as often as there is news; most calls print nothing. */
void progress_say(struct progress *p, const char *fmt, ...) ATTR_PRINTF(2, 3);

struct progress_count {
	uint64_t files_done, files, bytes_done, bytes;
};

/* With the rate and the time that is left, and then `more`. */
void progress_count(struct progress *p, const struct progress_count *c,
		    const char *more);

/* Takes the line away, before anything else is printed. */
void progress_clear(struct progress *p);
