/* The keeper of a node (run.h).  It has one thread, and all calls block. */
#pragma once

#include "cli/cli.h"
#include "cli/run/meeting.h"
#include "cli/run/settings.h"
#include "cli/run/summary.h"
#include "cli/run/tasks.h"

enum keeper_role { KEEPER_MASTER, KEEPER_WORKER, KEEPER_FUSE, KEEPER_ROLES };

struct keeper {
	const struct run_options *o;
	const struct launcher *launcher;
	struct run_settings settings;
	struct tasks tasks;
	struct meeting *meeting;
	const struct meeting_plan *plan;
	struct keeper_child {
		pid_t pid; /* 0 unless it has been started */
		FILE *log; /* for reading */
	} roles[KEEPER_ROLES];
	struct cli cli;
	struct summary summary;
	struct err failure; /* the first one, on any node */
	bool is_warm;       /* An earlier run has mounted the storage. */
	bool has_lost_links;
	struct run_words old_conflicts; /* paths */
};

/* Call it in a new child of a task, with signals blocked. */
void keeper_main(const struct run_options *o, const struct launcher *l,
		 int listener);

/* The following functions leave their error message in k->cli.err.  Those of
 * the start fail with -ECANCELED once no task is waiting for it. */

/* ---- keeper_children.c ---- */

int keeper_check_wanted(struct keeper *k);
/* Replaces log/NAME.log, and keeps the last one.  Returns a descriptor. */
int keeper_open_log(struct keeper *k, const char *name);
/* Returns when the role is ready.  Stop it even after a failure. */
int keeper_start_role(struct keeper *k, enum keeper_role role);
/* Gives the worker a moment to turn persisted drafts into cached files. */
void keeper_await_drafts(struct keeper *k);
int keeper_stop_role(struct keeper *k, enum keeper_role role);
/* Runs `acached` with these arguments, and with `fd` as its descriptor 3. */
int keeper_run_command(struct keeper *k, const struct run_words *argv, int fd);

/* ---- keeper_storage.c, for the master's node ---- */

/* Mounts the storage at /, or replaces the options of that mount. */
int keeper_mount(struct keeper *k);
/* Compares the metadata that earlier runs have left with the storage. */
int keeper_revalidate(struct keeper *k);
/* Fails unless the storage has all files afterwards. */
int keeper_persist(struct keeper *k);
/* After that, fails for changes that no later run can persist either: symbolic
 * links, and files that a conflict has renamed. */
int keeper_check_losses(struct keeper *k);
/* Makes that check ignore the losses of earlier runs. */
int keeper_excuse_losses(struct keeper *k);
/* Persists the writes of an interrupted run, if there was one. */
int keeper_persist_leftovers(struct keeper *k);
