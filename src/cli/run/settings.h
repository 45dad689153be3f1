/* The configuration of a job's cluster, apart from any other on the host. */
#pragma once

#include "cli/run/hub_names.h"
#include "cli/run/meeting/meeting.h"
#include "cli/run/options.h"
#include "cli/run/space/collector.h"

struct run_settings {
	struct run_words sets; /* KEY=VALUE for each role */
	/* For each storage, the lines of an option file. */
	struct run_words ufs_options[RUN_STORAGES_MAX];
	struct run_words s3_options; /* the same for --s3, as KEY=VALUE */
	struct collector_options space;
	char *host_name;
	char *s3_variable;   /* NAME=VALUE for the gateway of --s3, or NULL */
	int hub_cache;       /* see hub_names.h */
	struct slot_use use; /* set by settings_identify() */
};

/* Removes all from the environment that may lead to another cluster. */
void settings_isolate(void);
/* Makes commands and libraries find the job's cluster. */
void settings_export(const char *master, const char *state_dir,
		     const char *host_name);

/* For a task, before it meets others.  settings_load() reports any error. */
struct job_ports settings_ports(const struct run_options *o);
/* Reads the files that `o` names, which may be pipes. */
int settings_load(struct run_settings *s, const struct run_options *o,
		  struct err *err) MUST_CHECK;
/* Finds the servers of the storages.  It may log. */
void settings_identify(struct run_settings *s, const struct run_options *o);

/* The hash of a path or URI in struct slot_use. */
uint64_t settings_hash(const char *text);
/* The URI that a run mounts, so that aliases share their slots.  Free it. */
char *settings_uri(const char *uri, const struct run_words *options);
/* Equal for the same directory on the same server.  Credentials do not count,
 * so that better ones can persist what a run has left. */
uint64_t settings_identity(const char *uri, const struct run_words *options);
/* Whether `uri` and `options` lead to the server of the storage `other`, which
 * has that identity.  The style of addressing S3 does not count. */
bool settings_share_server(const char *uri, const struct run_words *options,
			   const char *other, uint64_t identity);
/* Whether the mount has the same server in every environment. */
bool settings_names_server(const char *uri, const struct run_words *options);
/* `key` may be a pattern. */
bool settings_has_option(const struct run_words *options, const char *key);
/* Returns a copy of the last value of `key`, or NULL. */
char *settings_option(const struct run_words *options, const char *key);
