/* Implements job_command.h. */
#include "cli/run/task/job_command.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/keeper/tasks.h"
#include "cli/run/processes.h"
#include "cli/run/storages.h"
#include "cli/text.h"
#include "launch/private_mount.h"
#include "launch/spawn.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/syscalls.h"

/* How long a sender may take to get from the task to a witness. */
#define WITNESS_MS timeout_scaled(300)

struct witness_question {
	int number;
	unsigned wait_ms;
};

static int job_command_refuse(const char *name, int code, struct err *err)
{
	err_set(err, -code, "%s: %s", TEXT_PATH(name),
		code == ENOENT && !strchr(name, '/') ? "command not found"
						     : strerror(code));
	return code == ENOENT ? RUN_NOT_FOUND : RUN_CANNOT_EXECUTE;
}

int job_command_check(const struct run_options *o, struct err *err)
{
	const char *name = o->command[0];
	const char *dirs = strchr(name, '/') ? "" : getenv("PATH");
	int code = dirs ? ENOENT : 0;

	while (dirs && code) {
		const int len = (int)strcspn(dirs, ":");
		char *file =
			mem_printf("%.*s%s%s", len, dirs, len ? "/" : "", name);

		if (access(file, X_OK) == 0 || storages_may_cover(o, file))
			code = 0;
		else if (access(file, F_OK) == 0)
			code = EACCES;
		free(file);
		dirs = dirs[len] ? dirs + len + 1 : NULL;
	}
	return code ? job_command_refuse(name, code, err) : 0;
}

/* Job control acts on the whole process group, and must suspend the task. */
int job_command_take_signals(struct job_command *c)
{
	sigset_t set;

	sigfillset(&set);
	sigdelset(&set, SIGTSTP);
	sigdelset(&set, SIGTTIN);
	sigdelset(&set, SIGTTOU);
	sigdelset(&set, SIGCONT);
	sigprocmask(SIG_BLOCK, &set, &c->mask);
	c->on_child = signal(SIGCHLD, SIG_DFL);
	return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

/* A search for "acached" must not find a witness, since it does not find the
 * command. */
static void witness_serve(int fd, char **command)
{
	struct witness_question q;
	sigset_t set;

	processes_rename("signal-witness", command[0]);
	dup2(fd, STDIN_FILENO);
	sys_close_range(STDOUT_FILENO, ~0u);
	while (read(STDIN_FILENO, &q, sizeof(q)) == sizeof(q)) {
		const struct timespec wait = { q.wait_ms / 1000,
					       q.wait_ms % 1000 * 1000000L };
		bool seen;

		sigemptyset(&set);
		sigaddset(&set, q.number);
		seen = sigtimedwait(&set, NULL, &wait) > 0;
		send(STDIN_FILENO, &seen, sizeof(seen), MSG_NOSIGNAL);
	}
	_exit(0);
}

/* Without a witness, every signal is forwarded. */
static struct witness witness_start(bool outside, char **command)
{
	int pair[2];
	pid_t pid;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return (struct witness){ .pid = -1, .fd = -1 };
	pid = fork();
	if (pid == 0)
		witness_serve(pair[1], command);
	if (pid > 0 && outside)
		setpgid(pid, pid);
	close(pair[1]);
	return (struct witness){ .pid = pid, .fd = pair[0] };
}

/* Also makes the witness forget the signal. */
static bool witness_has_seen(const struct witness *w, int number, unsigned ms)
{
	const struct witness_question q = { number, ms };
	bool seen = false;

	return w->pid > 0 && kill(w->pid, SIGCONT) == 0 &&
	       send(w->fd, &q, sizeof(q), MSG_NOSIGNAL) > 0 &&
	       read(w->fd, &seen, sizeof(seen)) > 0 && seen;
}

/* Returns only after a failure, with the exit status. */
static int job_command_execute(const struct job_command *c,
			       const struct run_options *o, pid_t fuse_command,
			       struct err *err)
{
	char cwd[PATH_MAX];

	if (o->n_storages && private_mount_join(fuse_command, err)) {
		const struct err why = *err;

		if (why.code == -EACCES || why.code == -EPERM)
			err_set(err, why.code, "%s. " TASKS_CONTAINER_ADVICE,
				why.msg);
		return RUN_FAILED;
	}
	/* The working directory may be the one that the mountpoint hides. */
	if (getcwd(cwd, sizeof(cwd)) && storages_may_cover(o, cwd) &&
	    chdir(cwd) < 0 && errno != EACCES)
		return job_command_refuse(cwd, errno, err);
	signal(SIGCHLD, c->on_child);
	sigprocmask(SIG_SETMASK, &c->mask, NULL);
	execvp(o->command[0], o->command);
	return job_command_refuse(o->command[0], errno, err);
}

/* The child exists before the witnesses, so it misses no signal that they see.
 * It waits for them, so the command gets no signal that they miss. */
int job_command_start(struct job_command *c, const struct run_options *o,
		      pid_t fuse_command, struct err *err)
{
	int gate[2], status = RUN_FAILED;
	const pid_t pid =
		pipe2(gate, O_CLOEXEC) < 0
			? -1
			: job_guard_fork(&c->guard, gate[1], o->command);
	char none;

	if (pid < 0)
		return err_set(err, -errno, "cannot start %s: %m",
			       o->command[0]);
	if (pid == 0) {
		if (read(gate[0], &none, 1) == 0)
			status = job_command_execute(c, o, fuse_command, err);
		fprintf(stderr, "acached run: %s\n", err->msg);
		_exit(status);
	}
	c->pid = pid;
	for (size_t i = 0; i < ARRAY_SIZE(c->witnesses); i++)
		c->witnesses[i] = witness_start(i, o->command);
	close(gate[0]);
	close(gate[1]);
	return 0;
}

void job_command_forward(struct job_command *c, int number)
{
	const bool outside = getpgid(c->pid) != getpgrp();

	if (!witness_has_seen(&c->witnesses[outside], number, WITNESS_MS))
		kill(c->pid, number);
	witness_has_seen(&c->witnesses[!outside], number, 0);
}

int job_command_reap(struct job_command *c, pid_t keeper)
{
	int status;

	if (!job_guard_reap(&c->guard, keeper, &status))
		return -1;
	c->pid = 0;
	c->was_interrupted = WIFSIGNALED(status) && WTERMSIG(status) == SIGINT;
	for (size_t i = 0; i < ARRAY_SIZE(c->witnesses); i++)
		if (c->witnesses[i].pid > 0 &&
		    waitpid(c->witnesses[i].pid, NULL, WNOHANG) == 0 &&
		    kill(c->witnesses[i].pid, SIGKILL) == 0)
			spawn_wait(c->witnesses[i].pid);
	c->guard.has_survivors =
		processes_find_child(c->guard.start_ticks, keeper);
	return WIFSIGNALED(status) ? 128 + WTERMSIG(status)
				   : WEXITSTATUS(status);
}
