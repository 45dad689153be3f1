/*
 * Expands wildcards in a path of the namespace or of this host.
 *
 * As in Alluxio, the only wildcard is the star.  It matches any part of one
 * name, including a leading dot.  A star after a backslash is an ordinary
 * character.  So is a star in a name that exists exactly as it is written.
 */

#pragma once

#include "cli/cli.h"
#include "cli/words.h"

struct wildcard {
	struct cli *cli;  /* must be connected, unless `local` is set */
	bool local;       /* the path is on this host */
	bool directories; /* only directories match */
	/* Ask the storage whether the path exists as written, instead of
	 * trusting the cached metadata. */
	bool verify;
};

/*
 * Appends the matches of `path` to `out`, sorted by name.  Returns 1 if there
 * are matches.  Otherwise it appends the one path that `path` stands for, which
 * may not exist, and returns 0.  On failure cli->err has the message.
 */
int wildcard_expand(const struct wildcard *w, const char *path,
		    struct words *out);
