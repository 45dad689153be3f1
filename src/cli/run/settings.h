/* The configuration of a job's cluster, apart from any other on the host. */
#pragma once

#include "cli/run/options.h"

struct run_settings {
	struct run_words sets;        /* KEY=VALUE for each role */
	struct run_words ufs_options; /* lines of an option file */
	char *storage;                /* as in struct meeting_options */
	char *host_name;
	bool is_hub_cache; /* The storage has hf.by-name. */
};

/* Removes all from the environment that may lead to another cluster. */
void settings_isolate(void);
/* Makes commands and libraries find the job's cluster. */
void settings_export(const char *master, const char *state_dir,
		     const char *host_name);
/* Makes huggingface_hub find repositories by name at the mountpoint. */
void settings_export_hub_cache(const char *mountpoint);

/* Reads the files that `o` names, which may be pipes. */
int settings_load(struct run_settings *s, const struct run_options *o,
		  struct err *err) MUST_CHECK;
