/* Implements run.h: one task, from its arguments to its exit status. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/persist_wait.h"
#include "cli/run/keeper/keeper.h"
#include "cli/run/keeper/summary_file.h"
#include "cli/run/meeting/slurm.h"
#include "cli/run/run.h"
#include "cli/run/run_s3.h"
#include "cli/run/slots/state_slots.h"
#include "cli/run/storages.h"
#include "cli/run/task/job_command.h"
#include "cli/run/task/survivors.h"
#include "cli/run/task/task_warning.h"
#include "cli/text.h"
#include "launch/process.h"
#include "launch/run_hints.h"
#include "launch/spawn.h"
#include "launch/supervisor.h"
#include "runtime/secrets/core_dump.h"
#include "runtime/system/clock.h"
#include "runtime/system/pid_space.h"

/* After a signal, other tasks may be saving a checkpoint through this node. */
#define SIGNAL_LINGER_MS 300000
#define LINGER_STEP_MS   100

struct run_task {
	struct run_options o;
	struct cli cli;
	struct job_command command;
	struct task_warning warning;
	enum {
		RUN_STARTING,
		RUN_RUNNING,
		RUN_LINGERING, /* The command has failed; others may still run.
				*/
		RUN_WAITING,   /* for the keeper to exit */
		RUN_LEAVING,   /* without waiting for that */
	} state;
	int keeper_fd; /* -1 once the keeper has exited */
	int signal_fd;
	int lock_fd;      /* held while the command runs (launch/run_hints.h) */
	int task_lock_fd; /* see run_task_lock() */
	pid_t keeper;     /* if it is our child */
	pid_t persister;  /* see task_leave_early() */
	bool is_alone;
	bool has_text; /* The keeper has printed through this task. */
	int status, keeper_status; /* -1 until known */
	const char *hub_advice;
	uint64_t linger_end_ms;
	unsigned interrupts; /* from the terminal, while waiting */
};

static void task_linger(struct run_task *t, uint64_t ms)
{
	if (t->linger_end_ms < clock_now_ms() + ms)
		t->linger_end_ms = clock_now_ms() + ms;
}

static void task_end_command(struct run_task *t, int status)
{
	/* Python exits with 1 after an exception.  One task per node speaks. */
	if (status == 1 && t->hub_advice && t->keeper)
		cli_warn(&t->cli, "%s", t->hub_advice);
	t->state = t->state == RUN_RUNNING && status && !t->is_alone
			   ? RUN_LINGERING
			   : RUN_WAITING;
	t->status = status;
	if (status)
		run_task_note_ending(t->task_lock_fd);
	task_linger(t, t->o.linger_ms);
	if (t->lock_fd >= 0)
		close(t->lock_fd);
	t->lock_fd = -1;
	if (t->keeper_fd >= 0)
		tasks_report_end(t->keeper_fd, status);
}

static void task_start_command(struct run_task *t, const struct task_message *m)
{
	settings_export(m->master, m->text, m->host_name);
	t->state = RUN_RUNNING;
	if (t->o.s3 && m->s3_environment != run_s3_environment(&t->o)) {
		cli_fail(
			&t->cli,
			"the tasks of a node share one S3 gateway, but this "
			"task has another endpoint, profile or access key than "
			"the first; give all tasks the same AWS_* variables "
			"and options");
		task_end_command(t, RUN_FAILED);
		return;
	}
	/* Another process may have the mountpoint's ID here, and the command
	 * would then write to the bare directory. */
	if (t->o.n_storages && m->pid_space != pid_space()) {
		cli_fail(&t->cli, "this node's mountpoint is in another PID "
				  "namespace. " TASKS_CONTAINER_ADVICE);
		task_end_command(t, RUN_FAILED);
		return;
	}
	t->hub_advice = hub_names_export(&t->o, m->hub_cache, m->text);
	if (t->o.s3)
		run_s3_export(m->s3_port);
	t->task_lock_fd = run_task_lock(m->text);
	t->lock_fd = run_job_lock(m->text);
	if (t->o.writable)
		task_warning_start(&t->warning, m->text);
	if (job_command_start(&t->command, &t->o, m->fuse_command,
			      &t->cli.err)) {
		cli_failed(&t->cli);
		task_end_command(t, RUN_FAILED);
	}
	core_dump_allow(false);
}

static void task_on_message(struct run_task *t)
{
	struct task_message m;
	const ssize_t len = recv(t->keeper_fd, &m, sizeof(m), 0);

	/* The keeper has not read our greeting.  Its messages still follow. */
	if (len < 0 && errno == ECONNRESET)
		return;
	if (len != sizeof(m) || m.type == TASK_ENDING || m.type == TASK_KILL)
		run_task_note_ending(t->task_lock_fd);
	if (len != sizeof(m)) {
		close(t->keeper_fd);
		t->keeper_fd = -1;
		if (t->keeper)
			spawn_wait(t->keeper);
		if (t->keeper_status < 0)
			cli_fail(&t->cli,
				 "acached has ended unexpectedly on this node; "
				 "the next run here persists any writes that "
				 "it has left");
		if (t->command.pid)
			job_guard_kill(&t->command.guard);
	} else if (m.type == TASK_KILL && t->command.pid) {
		job_guard_kill(&t->command.guard);
	} else if (m.type == TASK_KILL && t->state == RUN_STARTING) {
		task_end_command(t, RUN_FAILED);
	} else if (m.type == TASK_TEXT) {
		t->has_text = true;
		if (!t->o.launcher.failure)
			fputs(m.text, stderr);
	} else if (m.type == TASK_READY && t->state == RUN_STARTING) {
		task_start_command(t, &m);
	} else if (m.type == TASK_ENDING && t->state == RUN_LINGERING) {
		t->state = RUN_WAITING;
	} else if (m.type == TASK_RESULT) {
		t->keeper_status = m.status;
		if (t->state == RUN_STARTING && m.text[0] && !t->has_text &&
		    !t->o.launcher.failure)
			cli_fail(&t->cli, "%s", m.text);
	}
}

static bool ends_the_start(int number)
{
	struct sigaction inherited;

	sigaction(number, NULL, &inherited);
	return inherited.sa_handler != SIG_IGN &&
	       (number == SIGTERM || number == SIGINT || number == SIGHUP ||
		number == SIGQUIT);
}

/* After a recent signal, which has set `linger_end_ms`, persisting must not
 * wait for the command's orphans. */
static void task_reap_command(struct run_task *t)
{
	const int status = job_command_reap(&t->command, t->keeper);

	if (status < 0)
		return;
	if (status < 128 && t->linger_end_ms <= clock_now_ms())
		survivors_await(&t->o, &t->command.guard, t->keeper);
	task_end_command(t, status);
}

static void task_on_signal(struct run_task *t)
{
	struct signalfd_siginfo info;
	int number;

	if (read(t->signal_fd, &info, sizeof(info)) != sizeof(info) ||
	    (pid_t)info.ssi_pid == getpid())
		return;
	number = (int)info.ssi_signo;
	task_warning_on_signal(&t->warning, number);
	if (number == SIGTERM)
		run_task_note_terminated(t->task_lock_fd);
	if (number != SIGCHLD && number != SIGWINCH)
		task_linger(t, SIGNAL_LINGER_MS);
	if (t->state == RUN_STARTING) {
		if (ends_the_start(number)) {
			t->command.was_interrupted = number == SIGINT;
			task_end_command(t, 128 + number);
		}
	} else if (t->state == RUN_RUNNING) {
		if (number != SIGCHLD)
			job_command_forward(&t->command, number);
		else
			task_reap_command(t);
	} else if (number == SIGINT && info.ssi_code == SI_KERNEL) {
		if (t->interrupts++)
			t->state = RUN_LEAVING;
		else
			cli_warn(&t->cli,
				 "still persisting and stopping; press "
				 "Ctrl-C again to leave that to the "
				 "background");
	}
}

/* A child waits, because the task must still notice SIGTERM.  Returns its ID.
 */
static pid_t task_fork_persister(struct run_task *t)
{
	const pid_t pid = fork();

	if (pid > 0)
		return pid;
	if (!pid)
		prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (persist_wait_unless_stalled(&t->cli, "/", 0, t->o.persist_ms))
		cli_failed(&t->cli);
	if (!pid)
		_exit(0);
	cli_close(&t->cli);
	return 0;
}

/* The other commands may be waiting for this one, and the launcher ends them
 * only when it sees the failure.  It may kill the keeper then. */
static void task_leave_early(struct run_task *t)
{
	if (!t->persister) {
		cli_warn(&t->cli,
			 "the command has failed with status %d while other "
			 "tasks are running; they may lose this node's acached "
			 "(see --linger)",
			 t->status);
		t->persister = t->o.writable ? task_fork_persister(t) : 0;
	} else if (waitpid(t->persister, NULL, WNOHANG)) {
		t->persister = 0;
	}
	if (!t->persister)
		t->state = RUN_LEAVING;
}

/* A shell goes on with its loop or script after a mere status of 130. */
static void task_die_of_interrupt(void)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	raise(SIGINT);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
}

static int task_run(struct run_task *t)
{
	while (t->state == RUN_RUNNING ||
	       (t->state != RUN_LEAVING && t->keeper_fd >= 0)) {
		struct pollfd p[] = { { .fd = t->signal_fd, .events = POLLIN },
				      { .fd = t->keeper_fd,
					.events = POLLIN } };
		const bool lingers = t->state == RUN_LINGERING;

		poll(p, ARRAY_SIZE(p),
		     lingers ? LINGER_STEP_MS
			     : task_warning_poll_ms(&t->warning));
		task_warning_check(&t->warning, &t->cli);
		if (p[0].revents)
			task_on_signal(t);
		else if (p[1].revents)
			task_on_message(t);
		else if (lingers && clock_now_ms() >= t->linger_end_ms)
			task_leave_early(t);
	}
	if (t->persister && kill(t->persister, SIGKILL) == 0)
		spawn_wait(t->persister);
	if (!survivors_report(&t->cli, &t->o, &t->command.guard, t->keeper)) {
		/* The summary cannot know of this failure. */
		if (!t->status && !t->keeper_status)
			summary_file_remove(t->o.summary_file);
		t->keeper_status = RUN_FAILED;
	}
	if (t->command.was_interrupted)
		task_die_of_interrupt();
	if (t->status > 0)
		return t->status;
	if (t->keeper_status > 0)
		return t->keeper_status;
	return t->status || t->keeper_status ? RUN_FAILED : 0;
}

static int task_find_keeper(struct run_task *t, const struct launcher *l,
			    struct err *err)
{
	int listener;

	t->is_alone = l->nodes == 1 && l->local_tasks == 1;
	t->signal_fd = job_command_take_signals(&t->command);
	if (t->signal_fd < 0)
		return err_set(err, -errno, "signalfd: %m");
	t->keeper_fd = tasks_connect(l, &t->o, &listener, err);
	if (t->keeper_fd < 0)
		return t->keeper_fd;
	if (listener < 0)
		return 0;
	t->keeper = fork();
	if (t->keeper < 0)
		return err_set(err, -errno, "fork: %m");
	if (t->keeper == 0) {
		keeper_main(&t->o, l, listener);
		_exit(0);
	}
	close(listener);
	return 0;
}

static void task_warn(void *owner, const char *text)
{
	cli_warn(&((struct run_task *)owner)->cli, "%s", text);
}

static void task_warn_of_launcher(struct run_task *t, const struct launcher *l)
{
	const char *name = !l->is_step && l->nodes == 1
				   ? slurm_find_launcher(t->o.command)
				   : NULL;

	if (name && t->o.s3)
		cli_warn(&t->cli,
			 "only this node gets the S3 gateway, but the command "
			 "seems to use %s. Put srun first: `srun acached run "
			 "--s3 -- COMMAND`",
			 name);
	if (name && t->o.n_storages)
		cli_warn(&t->cli,
			 "only this node gets the mountpoint, but the command "
			 "seems to use %s: on other nodes, it would read and "
			 "write the bare directory %s. Put srun first: `srun "
			 "acached run --ufs URI MOUNTPOINT -- COMMAND`",
			 name, t->o.storages[0].mountpoint);
}

/* Makes the other tasks fail too, so that they do not wait for this one. */
static void task_tell_failure(struct run_task *t)
{
	struct launcher_options *o = &t->o.launcher;
	struct launcher l;
	struct err ignored;

	o->failure = mem_str(t->cli.err.msg);
	o->timeout_ms = MIN(o->timeout_ms, KEEPER_TELL_MS);
	if (!launcher_detect(&l, o, &ignored) &&
	    (l.nodes > 1 || l.local_tasks > 1) &&
	    !task_find_keeper(t, &l, &ignored) && t->keeper)
		task_run(t);
}

/* Returns 0, or the exit status after a message. */
static int task_check(struct run_task *t)
{
	int status;

	if (storages_resolve(&t->o, &t->cli.err) ||
	    summary_file_resolve(&t->o, &t->cli.err))
		return cli_misuse(&t->cli, "%s", t->cli.err.msg);
	status = job_command_check(&t->o, &t->cli.err);
	if (status)
		cli_failed(&t->cli);
	return status;
}

static int task_discard_writes(struct run_task *t)
{
	const int n =
		slots_discard_runs(t->o.cache_dir, t->o.discarded, &t->cli.err);

	if (n < 0) {
		cli_failed(&t->cli);
		return RUN_FAILED;
	}
	if (!t->o.quiet)
		fprintf(stderr,
			"acached: discarded the writes of %d run%s on this "
			"node%s%s\n",
			n, n == 1 ? "" : "s", n ? "" : ": ",
			TEXT_PATH(n ? "" : t->cli.err.msg));
	return 0;
}

int run_main(int argc, char **argv)
{
	static struct run_task t = { .lock_fd = -1,
				     .task_lock_fd = -1,
				     .status = -1,
				     .keeper_status = -1 };
	struct err *err = &t.cli.err;
	struct launcher launcher;
	int rv;

	t.cli = (struct cli){ .errors = stderr,
			      .group = run_usage.group,
			      .command = &run_usage };
	if (run_options_parse(&t.o, argc, argv, err)) {
		summary_file_remove_named(argc, argv);
		return cli_misuse(&t.cli, "%s", err->msg);
	}
	if (t.o.help) {
		cli_help_command(stdout, &run_usage);
		return 0;
	}
	if (t.o.discarded)
		return task_discard_writes(&t);
	summary_file_remove(t.o.summary_file);
	settings_isolate();
	config_load_timeout_scale(NULL);
	t.o.launcher.ports = settings_ports(&t.o);
	rv = task_check(&t);
	if (rv) {
		task_tell_failure(&t);
		return rv;
	}
	t.o.launcher.owner = &t;
	t.o.launcher.warn = task_warn;
	rv = launcher_detect(&launcher, &t.o.launcher, err);
	if (!rv && t.o.writable)
		rv = launcher_check_ranks(&launcher, &t.o.launcher, err);
	if (rv == -EINVAL)
		return cli_misuse(&t.cli, "%s", err->msg);
	if (!rv)
		task_warn_of_launcher(&t, &launcher);
	if (rv || task_find_keeper(&t, &launcher, err)) {
		cli_failed(&t.cli);
		return RUN_FAILED;
	}
	return task_run(&t);
}
