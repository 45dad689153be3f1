/*
 * Lets a job load the storages that have hf.by-name by their names.
 *
 * The job's libraries get one cache folder.  For a single repository in offline
 * mode, that is its mountpoint, below which the job may mount others. Otherwise
 * it is a writable folder with a link to each repository, which lasts for one
 * run.
 */
#pragma once

#include "cli/run/options.h"

/* In place of the number of the storage whose mountpoint is the folder. */
enum { HUB_NAMES_NONE = -1, HUB_NAMES_LINKED = RUN_STORAGES_MAX };

struct run_settings;

/* Checks the options in `s`, and sets s->hub_cache. */
int hub_names_choose(struct run_settings *s, const struct run_options *o,
		     struct err *err) MUST_CHECK;

/* These create and remove the folder of HUB_NAMES_LINKED. */
int hub_names_link(const struct run_settings *s, const struct run_options *o,
		   const char *state_dir, struct err *err) MUST_CHECK;
void hub_names_unlink(const char *state_dir);

/* Sets the job's variables.  Returns advice for a job that fails, or NULL. */
const char *hub_names_export(const struct run_options *o, int hub_cache,
			     const char *state_dir);
