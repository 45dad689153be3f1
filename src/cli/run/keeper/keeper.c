/*
 * Takes a node through the phases of a job, in step with the other nodes.
 *
 * The nodes may form several clusters, one after the other.  Each cluster with
 * leftovers of an interrupted run gets a *pass* that only persists them.  So
 * the job itself always gets a cluster in which everything is persisted, and
 * leftovers that cannot be persisted stay behind in theirs.  So do those for
 * storages that the job does not name as writable.
 *
 * A failure skips the rest of the start, but no part of the stop.  The next
 * barrier makes it the failure of all nodes.
 */
#include "cli/run/keeper/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/amount.h"
#include "cli/run/keeper/summary_file.h"
#include "cli/run/keeper/writers.h"
#include "cli/run/meeting/meeting_room.h"
#include "cli/run/meeting/slurm.h"
#include "cli/run/run.h"
#include "cli/run/run_s3.h"
#include "cli/run/space/cache_command.h"
#include "cli/run/space/headroom.h"
#include "cli/text.h"
#include "launch/process.h"
#include "launch/signals.h"
#include "launch/supervisor.h"
#include "launch/warning.h"
#include "runtime/config/environment.h"
#include "runtime/secrets/crypto.h"
#include "runtime/system/clock.h"
#include "runtime/system/pid_space.h"
#include "runtime/system/syscalls.h"
#include "wire/leftovers.h"

enum {
	SERVE_STEP_MS = 250,
	/* A mount may be idle for days, so its waits are compared with this. */
	MOUNT_BUSY_MS = 600000,
	/* After so many failures, a run leaves leftovers alone. */
	FAILED_PASSES_MAX = 3,
};

/* Reports the error in k->cli.err if `rv` is one.  Returns whether it is 0. */
static bool keeper_check(struct keeper *k, int rv)
{
	if (rv && rv != -ECANCELED)
		cli_failed(&k->cli);
	if (rv && !k->failure.code)
		err_set(&k->failure, rv, "%s", k->cli.err.msg);
	return !rv;
}

/* This node's failure, or NULL.  A task's counts only during the start. */
static const char *keeper_failure(struct keeper *k)
{
	if (!k->failure.code && k->tasks.failure.code &&
	    k->tasks.last.type == TASK_TEXT) {
		k->cli.err = k->tasks.failure;
		keeper_check(k, k->cli.err.code);
	}
	return k->failure.code ? k->failure.msg : NULL;
}

/* Returns whether no node has failed so far. */
static bool keeper_barrier(struct keeper *k,
			   int (*barrier)(struct meeting *, const char *,
					  struct err *))
{
	const char *failure = keeper_failure(k);
	const int rv = barrier(k->meeting, failure, &k->cli.err);

	return !failure && keeper_check(k, rv);
}

/* The same, and gives all nodes the *end that the master's node has found. */
static bool keeper_share(struct keeper *k, enum meeting_end *end)
{
	const char *failure = keeper_failure(k);
	int value = (int)*end;
	const int rv = meeting_share(k->meeting, failure, &value, &k->cli.err);

	*end = rv ? MEETING_UNCHANGED : (enum meeting_end)value;
	return !failure && keeper_check(k, rv);
}

/* After the start, the node serves the others even if its tasks are gone. */
static bool keeper_is_cancelled(void *owner)
{
	struct keeper *k = owner;

	return k->tasks.last.type == TASK_TEXT && !tasks_remain(&k->tasks);
}

static void keeper_warn(void *owner, const char *text)
{
	cli_warn(&((struct keeper *)owner)->cli, "%s", text);
}

/* `acached mount --quiet` omits the lines that name no command. */
static void keeper_advise(void *owner, const char *text)
{
	const struct keeper *k = owner;

	fprintf(k->cli.errors, "acached: warning: %s\n", text);
}

static int keeper_meet(struct keeper *k, unsigned pass)
{
	const struct meeting_options o = {
		.launcher = k->launcher,
		.cache_dir = k->o->cache_dir,
		.use = &k->settings.use,
		.writable = k->o->writable,
		.has_scratch = k->o->scratch,
		.only_reads = !k->o->writable && !k->o->s3,
		.adopts = k->o->adopts,
		.recovers = k->failed_passes < FAILED_PASSES_MAX &&
			    pass < KEEPER_PASSES_MAX,
		.skips_others = k->failed_for_others >= FAILED_PASSES_MAX,
		.await_ms = k->o->persist_ms,
		.skipped = k->skipped,
		.owner = k,
		.prepare = pass ? NULL : keeper_await_live_mounts,
		.cancelled = keeper_is_cancelled,
		.warn = keeper_warn,
		.advise = k->o->quiet ? NULL : keeper_advise,
	};
	int log;
	const int rv = meeting_open(&k->meeting, &o, &k->cli.err);

	if (rv)
		return rv;
	k->plan = meeting_plan(k->meeting);
	k->cli.master = k->plan->master;
	k->cli.state_dir = k->plan->state_dir;
	log = keeper_open_log(k, "run");
	if (log >= 0) {
		dup2(log, STDERR_FILENO);
		close(log);
	}
	return 0;
}

static void keeper_init_cli(struct keeper *k)
{
	k->cli = (struct cli){ .out = k->tasks.errors,
			       .errors = k->tasks.errors,
			       .group = run_usage.group,
			       .quiet = k->o->quiet,
			       .command = &run_usage };
}

/* Ends a pass that has not run the job.  All workers must have stopped. */
static void keeper_leave(struct keeper *k, enum meeting_end end)
{
	cli_close(&k->cli);
	keeper_init_cli(k);
	keeper_check(k, keeper_stop_role(k, KEEPER_MASTER));
	meeting_close(k->meeting, end);
	memset(k->is_warm, 0, sizeof(k->is_warm));
	memset(k->is_snapshot, 0, sizeof(k->is_snapshot));
	k->has_lost_links = false;
	run_words_close(&k->adopted);
}

/* ---- a pass for leftovers ---- */

/* A failure to persist leftovers does not fail the job.  Those in other jobs'
 * clusters are counted apart, or they could keep this job from its own. */
static enum meeting_end keeper_judge_leftovers(struct keeper *k, int rv)
{
	if (rv == REPLICAS_ABSENT) /* The next meeting warns of that. */
		return MEETING_UNCHANGED;
	/* -ENODEV: in a new cluster, the job would write beneath the mount. */
	if (rv == -ECANCELED || rv == -ENODEV)
		keeper_check(k, rv);
	else if (rv)
		cli_warn(&k->cli,
			 "the writes of an earlier run cannot be persisted, "
			 "and this job does not see them: %s. They are kept "
			 "in %s, and the next run tries again",
			 k->cli.err.msg, k->plan->state_dir);
	if (!rv)
		return MEETING_PERSISTED;
	if (keeper_overlap(k) == OVERLAP_ALL)
		return MEETING_UNPERSISTED;
	k->failed_for_others++;
	return MEETING_UNCHANGED;
}

/* Takes the result of persisting the leftovers for this job's storages. */
static enum meeting_end keeper_conclude_pass(struct keeper *k, int rv)
{
	if (rv)
		return keeper_judge_leftovers(k, rv);
	if (keeper_overlap(k) == OVERLAP_ALL || keeper_has_no_leftovers(k))
		return MEETING_SETTLED;
	keeper_note_other_mounts(k);
	return MEETING_OTHERS_REMAIN;
}

/* Returns MEETING_PERSISTED if the workers are to start. */
static enum meeting_end keeper_start_old_master(struct keeper *k)
{
	int rv = keeper_start_role(k, KEEPER_MASTER);

	if (!rv)
		rv = keeper_drop_scratch(k, NULL);
	if (keeper_overlap(k) == OVERLAP_NONE)
		return keeper_conclude_pass(k, rv);
	if (!rv)
		rv = keeper_adopt_mounts(k);
	if (!rv)
		rv = keeper_check_replicas(k);
	return keeper_judge_leftovers(k, rv ? rv : keeper_compare_leftovers(k));
}

static void keeper_on_worker_errors(void *first, char **errors, unsigned n)
{
	struct err *why = first;

	for (unsigned i = 0; i < n && !why->code; i++)
		if (*errors[i])
			err_set(why, -EIO, "node %u: %s", i, errors[i]);
}

/* Fails on the master's node unless all present workers run, since the files of
 * a missing one would count as lost. */
static int keeper_start_old_workers(struct keeper *k, bool has_worker)
{
	const int rv = has_worker ? keeper_start_role(k, KEEPER_WORKER) : 0;
	struct err why = rv ? k->cli.err : (struct err){ 0 };

	if (rv == -ECANCELED)
		keeper_check(k, rv);
	if (!keeper_barrier(k, meeting_sync) ||
	    !keeper_check(k, meeting_gather(k->meeting, why.msg,
					    keeper_on_worker_errors, &why,
					    &k->cli.err)))
		return -ECANCELED;
	k->cli.err = why;
	return why.code;
}

static void keeper_recover(struct keeper *k)
{
	enum meeting_end end = MEETING_UNCHANGED;
	const bool is_master = k->plan->is_master;
	struct collector *collector = collector_start_recovery(
		k->plan->state_dir, is_master, &k->settings.space);
	bool has_worker;

	if (keeper_check(k, keeper_list_old_workers(k, &has_worker)) &&
	    is_master)
		end = keeper_start_old_master(k);
	if (keeper_share(k, &end) && end == MEETING_PERSISTED) {
		const int rv = keeper_start_old_workers(k, has_worker);

		if (is_master)
			end = keeper_conclude_pass(
				k, rv ? rv : keeper_persist_leftovers(k));
		if (keeper_share(k, &end) && end == MEETING_SETTLED &&
		    has_worker)
			keeper_await_drafts(k);
		keeper_check(k, keeper_stop_role(k, KEEPER_WORKER));
		keeper_barrier(k, meeting_drain);
		keeper_relay(k);
	}
	k->failed_passes += end == MEETING_UNPERSISTED;
	if (end != MEETING_SETTLED)
		k->skipped[k->n_skipped++] = k->plan->cluster;
	keeper_leave(k, end == MEETING_SETTLED || end == MEETING_OTHERS_REMAIN
				? end
				: MEETING_UNCHANGED);
	collector_stop(collector);
}

/* ---- the pass for the job ---- */

/* Returns MEETING_UNCHANGED unless the job needs another cluster. */
static enum meeting_end keeper_start_master(struct keeper *k)
{
	int rv = 0;

	if (!keeper_check(k, keeper_start_role(k, KEEPER_MASTER)))
		return MEETING_UNCHANGED;
	if (k->plan->previous.n)
		rv = keeper_reset(k);
	if (rv == -EINPROGRESS)
		return MEETING_UNPERSISTED;
	if (rv == -ENOTEMPTY || rv == -EBUSY)
		return MEETING_USELESS;
	if (keeper_check(k, rv))
		keeper_check(k, keeper_mount(k));
	return MEETING_UNCHANGED;
}

static bool keeper_start(struct keeper *k)
{
	bool ok;

	keeper_check(k, keeper_start_role(k, KEEPER_WORKER));
	keeper_check(k, hub_names_link(&k->settings, k->o, k->plan->state_dir,
				       &k->cli.err));
	if (!keeper_barrier(k, meeting_sync_leftovers))
		return false;
	if (k->plan->is_master && keeper_check(k, keeper_mount_snapshots(k)) &&
	    (!k->o->s3 || keeper_check(k, run_s3_revalidate(k))))
		keeper_check(k, keeper_warn_if_empty(k));
	if (!keeper_barrier(k, meeting_sync_disks))
		return false;
	ok = keeper_check(k, warning_create(k->plan->state_dir, &k->cli.err));
	if (ok && k->o->s3)
		ok = keeper_check(k, run_s3_read_report(k));
	for (unsigned i = 0; ok && i < k->o->n_storages; i++)
		ok = keeper_check(k,
				  process_make_dir(k->o->storages[i].mountpoint,
						   0777, &k->cli.err)) &&
		     keeper_check(k, keeper_start_role(k, KEEPER_FUSE + i));
	return keeper_barrier(k, meeting_sync) &&
	       keeper_check(k, meeting_begin_writes(k->meeting, &k->cli.err));
}

static void keeper_say_cluster(struct keeper *k)
{
	const struct launcher *l = k->launcher;
	FILE *out = k->cli.errors;

	fprintf(out, "acached: started a cluster of %u node%s", l->nodes,
		l->nodes == 1 ? "" : "s");
	if (l->is_step)
		fprintf(out, " for this Slurm step");
	fprintf(out, ", with %u task%s on this node", l->local_tasks,
		l->local_tasks == 1 ? "" : "s");
	if (!l->is_step && l->nodes == 1 && slurm_job_nodes() > 1)
		fprintf(out,
			", although the Slurm job has %u nodes; `srun acached "
			"run ...` uses all",
			slurm_job_nodes());
	fputc('\n', out);
}

/* Only the start shows that a remote URI is a manifest, and so read-only.  The
 * copy shares its strings with k->o, and differs only in `storages`. */
static struct run_options keeper_actual_options(const struct keeper *k)
{
	struct run_options o = *k->o;

	for (unsigned i = 0; i < o.n_storages; i++)
		o.storages[i].writable &= !k->is_snapshot[i];
	return o;
}

static void keeper_correct_description(const struct keeper *k)
{
	const struct run_options o = keeper_actual_options(k);

	if (memchr(k->is_snapshot, true, sizeof(k->is_snapshot)))
		cache_describe_job(k->plan->state_dir, &o);
}

static void keeper_say_writable(struct keeper *k)
{
	const struct run_options o = keeper_actual_options(k);

	for (unsigned i = 0; i < o.n_storages; i++) {
		const struct run_storage *s = &o.storages[i];

		if (s->writable)
			fprintf(k->cli.errors,
				"acached: %s is writable at %s; --read-only "
				"protects it\n",
				TEXT_PATH(s->shown_ufs),
				TEXT_PATH(s->mountpoint));
	}
	if (k->o->s3)
		fprintf(k->cli.errors,
			"acached: through --s3, each bucket is writable that "
			"your credentials may change\n");
}

static pid_t keeper_last_mountpoint(const struct keeper *k)
{
	const unsigned n = k->o->n_storages;

	return n ? k->roles[KEEPER_FUSE + n - 1].pid : 0;
}

static void keeper_watch_roles(struct keeper *k)
{
	static const struct task_message kill_job = { .type = TASK_KILL };

	keeper_relay(k);
	if (k->has_killed_mountpoints)
		return;
	if (meeting_has_lost_master(k->meeting)) {
		/* Each call would wait for the master, and the job has no time
		 * left. */
		keeper_warn(k, "the job has got SIGTERM, and the node with its "
			       "journal does not answer, so its mountpoints "
			       "fail from now on");
		keeper_kill_mountpoints(k);
	} else if (k->tasks.last.type == TASK_READY &&
		   keeper_has_dead_mountpoint(k)) {
		tasks_announce(&k->tasks, &kill_job);
	}
}

/* Returns when the commands of this node have ended. */
static void keeper_serve(struct keeper *k, uint64_t begin_ms)
{
	struct task_message m = { .type = TASK_READY,
				  .hub_cache = k->settings.hub_cache,
				  .s3_port = k->s3_port,
				  .s3_environment = k->s3_environment,
				  .pid_space = pid_space(),
				  .fuse_command = keeper_last_mountpoint(k) };
	const uint64_t end_ms = begin_ms + k->launcher->timeout_ms;
	struct tasks *t = &k->tasks;
	bool has_said = false;

	if (k->plan->is_master && !k->o->quiet && !k->o->is_mount) {
		keeper_say_cluster(k);
		keeper_say_writable(k);
	}
	snprintf(m.text, sizeof(m.text), "%s", k->plan->state_dir);
	snprintf(m.master, sizeof(m.master), "%s", k->plan->master);
	snprintf(m.host_name, sizeof(m.host_name), "%s", keeper_host_name(k));
	disk_watch_start(&k->disk_watch, k->plan->state_dir, k->o->s3);
	keeper_relay(k);
	*k->conflict = '\0'; /* Those of leftovers are not the job's. */
	tasks_announce(t, &m);
	while (tasks_remain(t) ||
	       (t->arrived < t->expected && clock_now_ms() < end_ms)) {
		tasks_poll(t, -1, SERVE_STEP_MS);
		keeper_watch_roles(k);
		keeper_poll_health(k);
		if (k->o->is_mount && k->o->writable)
			keeper_hurry_writes(k);
		disk_watch_sample(&k->disk_watch, t);
		if (has_said || t->arrived == t->expected ||
		    clock_now_ms() < begin_ms + ROOM_NOTICE_MS)
			continue;
		has_said = true;
		cli_warn(&k->cli,
			 "waiting until all %u tasks on this node have started "
			 "`acached run`; to run it alone, give --size "
			 "1. " TASKS_CONTAINER_ADVICE,
			 t->expected);
	}
	keeper_relay(k);
	tasks_stop_listening(t);
	if (t->arrived < t->expected)
		cli_warn(&k->cli,
			 "only %u of the %u tasks on this node have arrived; "
			 "all must give the same storage and "
			 "mountpoint. " TASKS_CONTAINER_ADVICE,
			 t->arrived, t->expected);
}

/* Returns whether the storage is known to have all files of the cluster. */
static bool keeper_finish_writes(struct keeper *k)
{
	static const struct task_message ending = { .type = TASK_ENDING };
	struct err why = { 0 };
	int rv = 0;

	if (k->launcher->nodes == 1)
		tasks_announce(&k->tasks, &ending);
	if (k->o->writable)
		keeper_check(k, writers_await(k));
	keeper_check(k, keeper_stop_mountpoints(k));
	if (!k->failure.code && k->tasks.succeeded == k->tasks.expected)
		meeting_note_clean_end(k->meeting);
	keeper_barrier(k, meeting_drain);
	tasks_announce(&k->tasks, &ending);
	keeper_show_findings(k);
	if (k->plan->is_master)
		rv = keeper_persist(k, "/", k->o->persist_ms);
	keeper_name_unpersisted(k, "/", rv);
	keeper_check(k, rv);
	why = k->cli.err;
	if (!meeting_verdict(k->meeting, rv ? why.msg : NULL, &k->cli.err) &&
	    !rv)
		return true;
	if (!k->failure.code)
		keeper_check(k, -EIO);
	if (k->o->writable && k->o->is_mount)
		cli_fail(&k->cli,
			 "the storage may lack some writes. The cache is kept "
			 "in %s; to persist those that it has, remove the "
			 "cause, and repeat the `acached mount` on this node",
			 k->plan->state_dir);
	else if (k->o->writable)
		cli_fail(&k->cli,
			 "the storage may lack some writes. The cache is kept "
			 "in %s; to persist those that it has, remove the "
			 "cause, and repeat this `acached run` on %s "
			 "with the command `true`. If the job should not write "
			 "there, give --read-only",
			 k->plan->state_dir,
			 k->launcher->nodes > 1
				 ? "the same nodes (at least the journal's "
				   "node and a replica of each file)"
				 : "the same node");
	return false;
}

static void keeper_on_summaries(void *summary, char **lines, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		summary_merge(summary, lines[i]);
}

/* Returns when all workers have stopped.  A node that dies now loses nothing.
 */
static void keeper_gather_summaries(struct keeper *k)
{
	char *line = summary_encode(&k->summary);

	if (meeting_gather(k->meeting, line, keeper_on_summaries, &k->summary,
			   &k->cli.err) &&
	    !k->failure.code)
		keeper_warn(k, k->cli.err.msg);
	free(line);
}

/* A summary that cannot be written loses no data, so the job still succeeds. */
static void keeper_summarize(struct keeper *k, uint64_t start_ms,
			     uint64_t end_ms)
{
	const unsigned nodes = k->launcher->nodes;
	char *text = summary_text(&k->summary, nodes, start_ms, end_ms);
	const struct run_options o = keeper_actual_options(k);
	struct err err;

	if (!k->o->quiet)
		fputs(text, k->cli.errors);
	free(text);
	if (k->o->s3)
		run_s3_summarize(k);
	if (k->o->summary_file &&
	    summary_file_write(&o, &k->summary, &k->failure, nodes, start_ms,
			       end_ms, &err))
		keeper_warn(k, TEXT_PATH(err.msg));
}

static bool keeper_has_async_close(const struct keeper *k)
{
	for (unsigned i = 0; i < k->o->n_storages; i++) {
		const struct run_storage *s = &k->o->storages[i];

		if ((s->writable || s->scratch) &&
		    !strstr(s->mount_options, ",async_close,"))
			return false;
	}
	return true;
}

static void keeper_run_job(struct keeper *k, struct collector *collector,
			   uint64_t begin_ms)
{
	const bool started = keeper_start(k);
	const uint64_t start_ms = clock_now_ms() - begin_ms;
	const bool has_drafts = k->o->writable || k->o->scratch;
	bool persisted = false;
	uint64_t end_ms = 0;

	if (started) {
		keeper_correct_description(k);
		keeper_name_mounts(k, collector);
		keeper_serve(k, begin_ms);
		end_ms = clock_now_ms();
		if (k->o->s3)
			run_s3_await_fills(k);
		persisted = keeper_finish_writes(k);
		keeper_relay(k);
		if (persisted && k->plan->is_master)
			keeper_check(k, keeper_check_losses(k));
		if (persisted && k->plan->is_master && k->o->scratch)
			keeper_check(k, keeper_drop_scratch(k, &k->scratch));
		if (persisted && k->plan->is_master && has_drafts)
			(void)cli_call(&k->cli,
				       client_reset(RESET_RELEASE_DRAFTS), NULL,
				       NULL);
		keeper_barrier(k, meeting_drain);
		keeper_relay(k);
	}
	keeper_check(k, keeper_stop_mountpoints(k));
	if (persisted && has_drafts)
		keeper_await_drafts(k);
	keeper_check(k, keeper_stop_role(k, KEEPER_WORKER));
	hub_names_unlink(k->plan->state_dir);
	if (started && k->o->s3 && run_s3_read_report(k))
		keeper_warn(k, k->cli.err.msg);
	k->summary.scratch = k->scratch;
	k->summary.counts[SUMMARY_DURATION_MS] =
		excess(end_ms, begin_ms + start_ms);
	k->summary.has_async_close = keeper_has_async_close(k);
	k->summary.job_ms = MIN(k->summary.counts[SUMMARY_DURATION_MS],
				k->o->is_mount ? MOUNT_BUSY_MS : UINT64_MAX);
	k->summary.has_no_mountpoint = !k->o->n_storages;
	disk_watch_conclude(&k->disk_watch, &k->summary);
	k->summary.counts[SUMMARY_STATUS] =
		k->o->is_mount ? 0 : (uint64_t)k->tasks.status;
	k->summary.counts[SUMMARY_FAILED_NODES] = k->failure.code != 0;
	if (started) {
		summary_add_leftovers(&k->summary, &k->leftovers);
		k->leftovers = (struct summary){ 0 };
	}
	keeper_gather_summaries(k);
	keeper_check(k, keeper_stop_role(k, KEEPER_MASTER));
	if (started && k->plan->is_master)
		keeper_summarize(k, start_ms, clock_now_ms() - end_ms);
	/* A node that was given up may still have closed a file. */
	meeting_close(k->meeting, !persisted        ? MEETING_UNCHANGED
				  : k->failure.code ? MEETING_PERSISTED
						    : MEETING_SETTLED);
}

/* Returns false if the job is still to be run, in another cluster. */
static bool keeper_try_job(struct keeper *k, uint64_t begin_ms)
{
	struct collector *collector = collector_start(
		k->plan->state_dir, k->plan->is_master, &k->settings.space);
	enum meeting_end end = MEETING_UNCHANGED;

	if (k->plan->is_master)
		end = keeper_start_master(k);
	if (keeper_share(k, &end) && end == MEETING_UNCHANGED) {
		cache_describe_job(k->plan->state_dir, k->o);
		keeper_run_job(k, collector, begin_ms);
		collector_stop(collector);
		return true;
	}
	k->failed_passes += end == MEETING_UNPERSISTED;
	keeper_leave(k, end);
	collector_stop(collector);
	return false;
}

/* ---- the process ---- */

/* All nodes get the same results, so they make the same passes. */
static void keeper_make_passes(struct keeper *k, uint64_t begin_ms)
{
	for (unsigned pass = 0; !k->failure.code; pass++) {
		headroom_for_slot(k->o->cache_dir);
		if (!keeper_check(k, keeper_meet(k, pass)))
			return;
		if (k->plan->interrupted_ms)
			keeper_recover(k);
		else if (keeper_try_job(k, begin_ms))
			return;
	}
}

/* A failed start has no summary, so each node reports its own part. */
static void keeper_say_leftovers(struct keeper *k)
{
	struct summary s = { 0 };
	struct text line = { 0 };

	summary_add_leftovers(&s, &k->leftovers);
	summary_say_destroyed(&line, &s);
	if (line.len && !k->o->quiet)
		fputs(line.at, k->cli.errors);
	text_close(&line);
}

/* Keeps the other nodes from waiting for this one. */
static void keeper_refuse(struct keeper *k, const char *failure)
{
	struct launcher launcher = *k->launcher;
	const struct meeting_options o = { .launcher = &launcher,
					   .owner = k,
					   .cancelled = keeper_is_cancelled };

	launcher.timeout_ms = MIN(launcher.timeout_ms, KEEPER_TELL_MS);
	meeting_refuse(&o, failure);
}

/* A task that came after a failed start would start the node again. */
static void keeper_await_late_tasks(struct keeper *k)
{
	const uint64_t end_ms =
		clock_now_ms() + MIN(k->launcher->timeout_ms, KEEPER_TELL_MS);

	while (k->tasks.listener >= 0 && tasks_remain(&k->tasks) &&
	       clock_now_ms() < end_ms)
		tasks_poll(&k->tasks, -1, SERVE_STEP_MS);
}

void keeper_detach(int listener, const char *name)
{
	const int null = open("/dev/null", O_RDWR);

	setsid();
	signals_init(SIGNALS_OF_JOB);
	unsetenv("NOTIFY_SOCKET");
	for (int fd = 0; fd < KEEPER_LISTENER_FD; fd++)
		dup2(null, fd);
	dup2(listener, KEEPER_LISTENER_FD);
	sys_close_range(KEEPER_LISTENER_FD + 1, ~0u);
	process_init(name);
}

void keeper_main(const struct run_options *o, const struct launcher *l,
		 int listener)
{
	const uint64_t begin_ms = clock_now_ms();
	struct task_message result = { .type = TASK_RESULT };
	struct keeper k = { .o = o, .launcher = l };
	struct err err = { 0 };
	int misused = 0;

	if (o->is_mount) /* The caller may have waited for the last one. */
		summary_file_remove(o->summary_file);
	if (o->s3)
		k.s3_environment = run_s3_environment(o);
	environment_clean();
	if (o->settings)
		k.settings = *o->settings;
	else if (!o->launcher.failure)
		misused = settings_load(&k.settings, o, &err);
	keeper_detach(listener, "keeper");
	tasks_init(&k.tasks, KEEPER_LISTENER_FD, l->local_tasks);
	keeper_init_cli(&k);
	k.cli.err = err;
	if (o->launcher.failure) {
		err_set(&k.failure, -EIO, "a task cannot start: %s",
			o->launcher.failure);
		keeper_refuse(&k, o->launcher.failure);
	} else if (keeper_check(&k, misused) &&
		   (!o->s3 || keeper_check(&k, run_s3_reserve_port(&k))) &&
		   keeper_check(&k,
				crypto_check(CRYPTO_REQUIRED, &k.cli.err))) {
		settings_identify(&k.settings, o);
		keeper_make_passes(&k, begin_ms);
		keeper_say_leftovers(&k);
	} else {
		keeper_refuse(&k, k.failure.msg);
	}
	if (k.failure.code)
		result.status = misused ? CLI_USAGE : RUN_FAILED;
	if (k.failure.code && k.failure.code != -ECANCELED)
		snprintf(result.text, sizeof(result.text), "%s", k.failure.msg);
	tasks_announce(&k.tasks, &result);
	keeper_await_late_tasks(&k);
}
