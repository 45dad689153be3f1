/* The keeper of a node (run.h).  All calls block. */
#pragma once

#include "cli/cli.h"
#include "cli/run/keeper/disk_watch.h"
#include "cli/run/keeper/log_watch.h"
#include "cli/run/keeper/summary.h"
#include "cli/run/keeper/tasks.h"
#include "cli/run/meeting/meeting.h"
#include "cli/run/settings.h"

/* How long a failed start waits for the other tasks, to tell them. */
#define KEEPER_TELL_MS 20000

/* After so many passes, a run leaves leftovers alone.  Each killed job on its
 * nodes may need one. */
#define KEEPER_PASSES_MAX 4096

/* Storage `i` has the role KEEPER_FUSE + i. */
enum { KEEPER_MASTER, KEEPER_WORKER, KEEPER_FUSE };

/* Warnings that a job gets once, on whichever nodes they arise. */
enum keeper_notice { NOTICE_ATTRS, NOTICE_LINK, KEEPER_NOTICES };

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
	} roles[KEEPER_FUSE + RUN_STORAGES_MAX];
	struct cli cli;
	struct summary summary;
	struct summary leftovers; /* of this node's passes for them */
	struct disk_watch disk_watch;
	bool has_killed_mountpoints;
	/* For keeper_hurry_writes().  A round persists the earlier changes. */
	struct keeper_hurry {
		uint64_t begin_ms, call_ms, progress_ms;
		uint64_t since;       /* 0 between rounds */
		uint64_t sum;         /* of the counts in the last reply */
		unsigned late_rounds; /* begun after WARNING_MINUTES */
	} hurry;
	unsigned s3_port;
	uint64_t s3_environment; /* of the first task */
	struct err failure;      /* the first one, on any node */
	struct log_watch log_watch;
	uint64_t health_ms;                /* when the leader was last asked */
	char notices[KEEPER_NOTICES][768]; /* "" until there is one */
	/* The clusters that this run has given up.  Ends with 0. */
	uint64_t skipped[KEEPER_PASSES_MAX + 1];
	unsigned n_skipped, failed_passes;
	unsigned failed_for_others; /* with the journal on this node */

	/* On the master's node, about the present cluster. */
	bool is_warm[RUN_STORAGES_MAX];     /* An earlier run has mounted it. */
	bool is_snapshot[RUN_STORAGES_MAX]; /* Its URI names a manifest. */
	bool has_lost_links;
	char conflict[512]; /* the first conflict name of the job, or "" */
	struct scratch_summary scratch;
	struct run_words adopted; /* the paths whose leftovers are applied */
};

static inline enum slot_overlap keeper_overlap(const struct keeper *k)
{
	return slot_use_overlap(&k->plan->previous, &k->settings.use);
}

/* The host.name of the roles and the command, or "" for the system's. */
static inline const char *keeper_host_name(const struct keeper *k)
{
	return *k->settings.host_name ? k->settings.host_name
				      : k->plan->host_name;
}

/* Call it in a new child of a task, with signals blocked.  With
 * o->launcher.failure, it only tells the other tasks. */
void keeper_main(const struct run_options *o, const struct launcher *l,
		 int listener);

/* Leaves the job's session, signals and descriptors, and names the process.
 * `listener` becomes KEEPER_LISTENER_FD. */
void keeper_detach(int listener, const char *name);
enum { KEEPER_LISTENER_FD = 3 };

/* The following functions leave their error message in k->cli.err.  Those of
 * the start fail with -ECANCELED once no task is waiting for it. */

/* ---- keeper_children.c ---- */

int keeper_check_wanted(struct keeper *k);
/* Whether a job on several nodes must end without waiting for a dead one. */
bool keeper_hurries(struct keeper *k);
/* Replaces log/NAME.log, and keeps the last one.  Returns a descriptor. */
int keeper_open_log(struct keeper *k, const char *name);
/* Returns when the role is ready.  Stop it even after a failure. */
int keeper_start_role(struct keeper *k, unsigned role);
/* Gives the worker a moment to turn persisted drafts into cached files. */
void keeper_await_drafts(struct keeper *k);
int keeper_stop_role(struct keeper *k, unsigned role);
int keeper_stop_mountpoints(struct keeper *k);
/* Makes all calls on the mountpoints fail at once.  They stay mounted. */
void keeper_kill_mountpoints(struct keeper *k);
/* Shows the roles' new warnings and storage errors. */
void keeper_relay(struct keeper *k);
bool keeper_has_dead_mountpoint(const struct keeper *k);
/* Fails if the master or the worker has died.  Nothing restarts them. */
int keeper_check_servers(struct keeper *k);
/* Runs `acached` with these arguments, and with `fd` as its descriptor 3. */
int keeper_run_command(struct keeper *k, const struct run_words *argv, int fd);

/* ---- keeper_live_mounts.c ---- */

/* For meeting_options.prepare.  Waits until the account's mounts on this node
 * have persisted their changes to the job's storages.  A job that cannot write
 * only warns.  The error message goes to `err`. */
int keeper_await_live_mounts(void *keeper, const char *root, struct err *err);

/* ---- keeper_mounts.c, for the master's node before the workers start ---- */

/* Finalizes the cluster of an earlier job, and removes what that job has added,
 * except for this job's storages.  Returns -EINPROGRESS if it has unpersisted
 * writes. */
int keeper_reset(struct keeper *k);
/* Removes all scratch entries, and counts them unless `out` is NULL.  The end
 * of a job calls it too. */
int keeper_drop_scratch(struct keeper *k, struct scratch_summary *out);
/* Mounts the storages, or replaces the options of their mounts.  Those that are
 * files only get `is_snapshot`. */
int keeper_mount(struct keeper *k);
/* These two also work later.  `lines` are options for the driver of `data_uri`,
 * and `flag` is one of `fs mount`, or NULL. */
int keeper_mount_directory(struct keeper *k, unsigned storage);
int keeper_mount_read_only(struct keeper *k, const char *uri,
			   const char *data_uri, const char *path,
			   const struct run_words *lines, const char *flag);
/* Prepares those mounts of an interrupted run for persisting that this job
 * names as writable, and sets `adopted`.  Fails if writes might go to another
 * server than the one that they were meant for. */
int keeper_adopt_mounts(struct keeper *k);
/* Records the URIs of the other writable ones, for later warnings. */
void keeper_note_other_mounts(struct keeper *k);
int keeper_warn_if_empty(struct keeper *k);
/* Tells the collector the job's mounts, unless a read-only one is its data set.
 */
void keeper_name_mounts(struct keeper *k, struct collector *c);

/* ---- keeper_health.c ---- */

/* Shows the leader's new findings, every few seconds. */
void keeper_poll_health(struct keeper *k);
/* Looks for a notice in a line of the log of that storage's mountpoint. */
void keeper_find_notice(struct keeper *k, unsigned storage, const char *line);
/* Shows the rest.  All nodes call it when their mountpoints have stopped. */
void keeper_show_findings(struct keeper *k);

/* ---- keeper_hub.c, for keeper_mount() ---- */

bool keeper_is_hub(const struct keeper *k, unsigned storage);
/* Appends to an option file.  On failure it sets errno. */
bool keeper_write_hub_options(struct keeper *k, unsigned storage, int fd);
/* Moves the mounts of branches to their commits, and prints all commits. */
int keeper_choose_commits(struct keeper *k);

/* ---- keeper_snapshot.c, for the master's node ---- */

/* Whether the command line alone shows that the storage is a manifest. */
bool keeper_expects_manifest(const struct keeper *k, unsigned storage);
/* Call it after the workers have started, and before the mountpoints do. */
int keeper_mount_snapshots(struct keeper *k);

/* ---- keeper_storage.c, for the master's node ---- */

/* Like persist_wait_unless_stalled().  If keeper_hurries(), it does not wait
 * for lost files. */
int keeper_await_stored(struct keeper *k, const char *path, uint64_t stall_ms);
/* Has all writes persisted at once if a mount has got SIGTERM, and sends
 * TASK_UPLOADING meanwhile.  Call it regularly; it blocks for about a second at
 * most. */
void keeper_hurry_writes(struct keeper *k);
/* Remembers the conflict that a line of the master's log may report. */
void keeper_find_conflict(struct keeper *k, const char *line);
/* Fails unless the storages have all files below `path` afterwards.  Gives up
 * after errors and no progress for `stall_ms`, unless that is 0. */
int keeper_persist(struct keeper *k, const char *path, uint64_t stall_ms);
/* After persisting has failed with `code`, names the files that only the cache
 * has.  Keeps k->cli.err. */
void keeper_name_unpersisted(struct keeper *k, const char *path, int code);
/* After a success, fails for changes that no later run can persist either:
 * symbolic links, and files that a conflict has renamed. */
int keeper_check_losses(struct keeper *k);

struct entry_facts {
	uint64_t id, length;
};

struct unstored_list {
	enum unstored_reason reason;
	struct run_words paths;
	uint32_t modes[UNSTORED_MAX];
};

int keeper_stat(struct keeper *k, const char *path, struct entry_facts *out);
/* Lists the first entries below `path` that have l->reason. */
int keeper_list_unstored(struct keeper *k, const char *path,
			 struct unstored_list *l);

/* ---- keeper_replicas.c ---- */

/* A barrier before the master of an interrupted run starts.  Tells it which of
 * its workers are present.  Other nodes start no worker in this pass. */
int keeper_list_old_workers(struct keeper *k, bool *has_worker);
/* On the master's node.  Returns REPLICAS_ABSENT if they lack a file. */
int keeper_check_replicas(struct keeper *k);

/* ---- keeper_leftovers.c, for the master's node ---- */

/* Before the workers start, sets the writes of an interrupted run aside if
 * another job has continued in their storage. */
int keeper_compare_leftovers(struct keeper *k);
/* Persists those writes, in the adopted mounts. */
int keeper_persist_leftovers(struct keeper *k);
/* Whether no mount at all has any.  An error gives false. */
bool keeper_has_no_leftovers(struct keeper *k);
