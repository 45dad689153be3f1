/* Shows the progress of a command on standard error.  On a terminal, one line
 * is updated in place; otherwise a new line is printed every 5 seconds. */

#pragma once

#include "cli/cli.h"

struct progress {
	struct cli *cli;
	uint64_t start_ms;   /* loop time */
	uint64_t printed_ms; /* last update, relative to start_ms */
	unsigned columns;    /* of the terminal; 0 if there is none */
	bool shown;          /* the line is on the terminal now */
};

/* Call this after cli_connect(), which creates the loop. */
void progress_init(struct progress *p, struct cli *cli);
/* Returns the time since progress_init(). */
uint64_t progress_took_ms(const struct progress *p);

/* Updates the progress line.  Output is rate-limited, so call this as often as
 * you like. */
void progress_print(struct progress *p, const char *fmt, ...) ATTR_PRINTF(2, 3);

struct progress_count {
	uint64_t files_done, files, bytes_done, bytes;
};

/* Like progress_print(), with a line that shows the counts, the rate and the
 * estimated time left, followed by `more`. */
void progress_count(struct progress *p, const struct progress_count *c,
		    const char *more);

/* Erases the progress line.  Call this before printing anything else. */
void progress_clear(struct progress *p);
