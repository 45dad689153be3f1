/*
 * Takes a node through the phases of a job, in step with the other nodes.
 *
 * A failure skips the rest of the start, but no part of the stop.  The next
 * barrier makes it the failure of all nodes.
 */
#include "cli/run/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/run/run.h"
#include "cli/run/writers.h"
#include "launch/process.h"
#include "launch/signals.h"
#include "launch/supervisor.h"
#include "runtime/crypto.h"
#include "runtime/environment.h"
#include "runtime/syscalls.h"

enum { LISTENER_FD = STDERR_FILENO + 1, ARRIVAL_STEP_MS = 100 };

/* Reports the error in k->cli.err if `rv` is one.  Returns whether it is 0. */
static bool keeper_check(struct keeper *k, int rv)
{
	if (rv && rv != -ECANCELED)
		cli_failed(&k->cli);
	if (rv && !k->failure.code)
		err_set(&k->failure, rv, "%s", k->cli.err.msg);
	return !rv;
}

/* Returns whether no node has failed so far. */
static bool keeper_barrier(struct keeper *k,
			   int (*barrier)(struct meeting *, const char *,
					  struct err *))
{
	const char *failure = k->failure.code ? k->failure.msg : NULL;
	const int rv = barrier(k->meeting, failure, &k->cli.err);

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

static int keeper_meet(struct keeper *k)
{
	const struct meeting_options o = {
		.launcher = k->launcher,
		.cache_dir = k->o->cache_dir,
		.storage = k->settings.storage,
		.writable = k->o->writable,
		.owner = k,
		.cancelled = keeper_is_cancelled,
		.warn = keeper_warn,
	};
	int log, rv = crypto_check(CRYPTO_REQUIRED, &k->cli.err);

	if (!rv)
		rv = meeting_open(&k->meeting, &o, &k->cli.err);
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

static bool keeper_start(struct keeper *k)
{
	if (keeper_check(
		    k, process_make_dir(k->o->mountpoint, 0777, &k->cli.err)) &&
	    k->plan->is_master &&
	    keeper_check(k, keeper_start_role(k, KEEPER_MASTER)))
		keeper_check(k, keeper_mount(k));
	if (!keeper_barrier(k, meeting_sync))
		return false;
	keeper_check(k, keeper_start_role(k, KEEPER_WORKER));
	if (!keeper_barrier(k, meeting_sync))
		return false;
	if (k->is_warm && keeper_check(k, keeper_persist_leftovers(k)) &&
	    keeper_check(k, keeper_excuse_losses(k)))
		keeper_check(k, keeper_revalidate(k));
	if (!keeper_barrier(k, meeting_sync))
		return false;
	keeper_check(k, keeper_start_role(k, KEEPER_FUSE));
	return keeper_barrier(k, meeting_sync) &&
	       keeper_check(k, meeting_begin_writes(k->meeting, &k->cli.err));
}

/* Returns when the commands of this node have ended. */
static void keeper_serve(struct keeper *k, uint64_t arrival_end_ms)
{
	struct task_message m = { .type = TASK_READY,
				  .is_hub_cache = k->settings.is_hub_cache,
				  .fuse_command = k->roles[KEEPER_FUSE].pid };
	struct tasks *t = &k->tasks;

	snprintf(m.text, sizeof(m.text), "%s", k->plan->state_dir);
	snprintf(m.master, sizeof(m.master), "%s", k->plan->master);
	snprintf(m.host_name, sizeof(m.host_name), "%s", k->settings.host_name);
	tasks_announce(t, &m);
	while (tasks_remain(t) || (t->arrived < t->expected &&
				   supervisor_now_ms() < arrival_end_ms))
		tasks_poll(t, -1, t->ended < t->arrived ? -1 : ARRIVAL_STEP_MS);
	tasks_stop_listening(t);
	if (t->arrived < t->expected)
		cli_warn(&k->cli,
			 "only %u of the %u tasks on this node have arrived; "
			 "all must give the same storage and mountpoint",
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
		keeper_check(k, writers_await(k->roles[KEEPER_FUSE].pid,
					      k->o->mountpoint, &k->cli.err));
	keeper_check(k, keeper_stop_role(k, KEEPER_FUSE));
	keeper_barrier(k, meeting_drain);
	tasks_announce(&k->tasks, &ending);
	if (k->plan->is_master)
		rv = keeper_persist(k);
	keeper_check(k, rv);
	why = k->cli.err;
	if (!meeting_verdict(k->meeting, rv ? why.msg : NULL, &k->cli.err) &&
	    !rv)
		return true;
	if (!k->failure.code)
		keeper_check(k, -EIO);
	if (k->o->writable)
		cli_fail(&k->cli,
			 "the storage may lack some writes. The cache is kept "
			 "in %s; to persist those that it has, remove the "
			 "cause, and repeat this `acached run` on the same %s "
			 "with the command `true`",
			 k->plan->state_dir,
			 k->launcher->nodes > 1 ? "nodes" : "node");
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

static void keeper_run_job(struct keeper *k, uint64_t begin_ms)
{
	const bool started = keeper_start(k);
	const uint64_t start_ms = supervisor_now_ms() - begin_ms;
	bool persisted = !k->plan->interrupted_ms;
	uint64_t end_ms = 0;

	if (started) {
		keeper_serve(k, begin_ms + k->launcher->timeout_ms);
		end_ms = supervisor_now_ms();
		persisted = keeper_finish_writes(k);
		if (persisted && k->plan->is_master)
			keeper_check(k, keeper_check_losses(k));
		keeper_barrier(k, meeting_drain);
	}
	keeper_check(k, keeper_stop_role(k, KEEPER_FUSE));
	if (started && persisted && k->o->writable)
		keeper_await_drafts(k);
	keeper_check(k, keeper_stop_role(k, KEEPER_WORKER));
	keeper_gather_summaries(k);
	keeper_check(k, keeper_stop_role(k, KEEPER_MASTER));
	if (started && k->plan->is_master && !k->o->quiet) {
		char *text =
			summary_text(&k->summary, k->launcher->nodes, start_ms,
				     supervisor_now_ms() - end_ms);

		fputs(text, k->cli.errors);
		free(text);
	}
	meeting_close(k->meeting, persisted);
}

/* Leaves the job's session, signals and descriptors. */
static void keeper_detach(int listener)
{
	const int null = open("/dev/null", O_RDWR);

	setsid();
	signals_init(SIGNALS_OF_JOB);
	unsetenv("NOTIFY_SOCKET");
	for (int fd = 0; fd < LISTENER_FD; fd++)
		dup2(null, fd);
	dup2(listener, LISTENER_FD);
	sys_close_range(LISTENER_FD + 1, ~0u);
	process_init("keeper");
}

void keeper_main(const struct run_options *o, const struct launcher *l,
		 int listener)
{
	const uint64_t begin_ms = supervisor_now_ms();
	struct task_message result = { .type = TASK_RESULT };
	struct keeper k = {
		.o = o,
		.launcher = l,
		.cli = { .group = run_usage.group, .command = &run_usage },
	};
	int misused;

	environment_clean();
	misused = settings_load(&k.settings, o, &k.cli.err);
	keeper_detach(listener);
	tasks_init(&k.tasks, LISTENER_FD, l->local_tasks);
	k.cli.out = k.cli.errors = k.tasks.errors;
	if (keeper_check(&k, misused) && keeper_check(&k, keeper_meet(&k)))
		keeper_run_job(&k, begin_ms);
	if (k.failure.code)
		result.status = misused ? CLI_USAGE : RUN_FAILED;
	tasks_announce(&k.tasks, &result);
}
