/* The command line of `acached run`. */
#pragma once

#include <stdbool.h>

#include "cli/run/launcher.h"

/* Exit statuses, as those of env(1). */
enum { RUN_FAILED = 125, RUN_CANNOT_EXECUTE = 126, RUN_NOT_FOUND = 127 };

/* Owns its strings.  `at` ends with NULL, or is NULL if the list is empty. */
struct run_words {
	char **at;
	unsigned n;
};

void run_words_add(struct run_words *w, const char *fmt, ...) ATTR_PRINTF(2, 3);
void run_words_close(struct run_words *w);

/* Lives as long as the process. */
struct run_options {
	char *ufs;        /* a URI */
	char *mountpoint; /* absolute, without symbolic links */
	char *mount_options;
	bool writable, quiet, help;
	struct run_words ufs_options, option_files, sets;
	const char *config, *cache_dir;
	struct launcher_options launcher;
	uint64_t persist_ms, linger_ms;
	char **command; /* in argv */
};

/* Overwrites the values of --option in `argv`, which other users can read. */
int run_options_parse(struct run_options *o, int argc, char **argv,
		      struct err *err) MUST_CHECK;

/* Whether `path`, which need not exist, may be at or below the mountpoint. */
bool run_options_may_cover(const struct run_options *o, const char *path);
