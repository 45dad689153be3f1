/* The command line of `acached run`. */
#pragma once

#include "cli/run/meeting/launcher.h"

/* Exit statuses, as those of env(1). */
enum { RUN_FAILED = 125, RUN_CANNOT_EXECUTE = 126, RUN_NOT_FOUND = 127 };

/* Owns its strings.  `at` ends with NULL, or is NULL if the list is empty. */
struct run_words {
	char **at;
	unsigned n;
};

void run_words_add(struct run_words *w, const char *fmt, ...) ATTR_PRINTF(2, 3);
void run_words_close(struct run_words *w);

#define RUN_STORAGES_MAX 32

/* The comments hold after storages_resolve(). */
struct run_storage {
	char *ufs;           /* a URI */
	char *shown_ufs;     /* the same, without what may be a credential */
	char *mountpoint;    /* absolute, without symbolic links */
	char *path;          /* in the namespace; "/" for the only storage */
	char *mount_options; /* each word has a comma on both sides */
	/* With `scratch`, only the mountpoint is writable, not the storage. */
	bool writable, scratch, has_refresh;
	bool is_file; /* a local one, which can only be a manifest */
	struct run_words ufs_options, option_files;
};

void run_storage_add_words(struct run_storage *s, const char *words);

/* Lives as long as the process. */
struct run_options {
	struct run_storage storages[RUN_STORAGES_MAX];
	unsigned n_storages;    /* may be 0 with `s3` */
	bool writable, scratch; /* any storage is */
	bool quiet, help, adopts, s3, s3_any_key, s3_immutable;
	struct run_storage s3_storage; /* It has only options. */
	/* The sync interval of storages that are given none, or NULL. */
	const char *default_refresh;
	struct run_words sets;
	const char *config, *cache_dir, *summary_file;
	const char *discarded; /* IDs of runs; there is no job then */
	struct launcher_options launcher;
	uint64_t persist_ms, linger_ms, s3_max_age_ms;
	char **command; /* in argv */

	/* For `acached mount`, which has one storage and no command. */
	bool is_mount, foreground;
	const struct run_settings *settings; /* It loads them itself. */
};

/* The option that only `acached mount` has. */
extern const struct cli_flag mount_foreground_flag;

/* Whether `acached mount` lists this option of run_usage. */
bool run_option_fits_mount(int letter);

/* argv[0] is "run" or "mount".  Overwrites the values of --option in `argv`,
 * which other users can read. */
int run_options_parse(struct run_options *o, int argc, char **argv,
		      struct err *err) MUST_CHECK;
