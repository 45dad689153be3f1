/* Implements job_guard.h.  The guard sends the command's ID, and later its
 * status.  The task sends nothing. */
#include "cli/run/task/job_guard.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/run/processes.h"

static void guard_send(int fd, int value)
{
	send(fd, &value, sizeof(value), MSG_NOSIGNAL);
}

/* A signal that the job sends to its parent is meant for the task. */
static void guard_on_signal(int signals, int fd, pid_t task, pid_t command)
{
	struct signalfd_siginfo info;
	int status;
	pid_t pid;

	if (read(signals, &info, sizeof(info)) == sizeof(info) &&
	    info.ssi_signo != SIGCHLD && getppid() == task &&
	    processes_is_descendant((pid_t)info.ssi_pid))
		kill(task, (int)info.ssi_signo);
	while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
		if (pid == command) {
			guard_send(fd, status);
			_exit(0);
		}
}

/* It leaves the task's process group, to survive a SIGKILL for that.  It leaves
 * the session too.  Otherwise the command's exit could orphan that group, which
 * then gets SIGHUP if one of its members is stopped. */
static void guard_serve(int fd, int signals, pid_t task, pid_t command)
{
	struct pollfd p[] = { { fd, POLLIN, 0 }, { signals, POLLIN, 0 } };

	setsid();
	guard_send(fd, command);
	while (poll(p, 2, -1) < 0 || !p[0].revents)
		guard_on_signal(signals, fd, task, command);
	processes_kill_descendants(0);
	guard_send(fd, W_EXITCODE(0, SIGKILL));
	_exit(0);
}

/* Returns only in the process for the command. */
static void guard_main(int fd, pid_t task, char **command)
{
	const pid_t guard = getpid();
	sigset_t all;
	int signals;
	pid_t pid;

	sigfillset(&all);
	signals = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	pid = signals < 0 ? -1 : fork();
	if (pid < 0) {
		guard_send(fd, -errno);
		_exit(0);
	}
	if (pid > 0) {
		processes_rename("job-guard", command[0]);
		guard_serve(fd, signals, task, pid);
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != guard)
		raise(SIGKILL);
}

pid_t job_guard_fork(struct job_guard *g, int task_fd, char **command)
{
	const pid_t task = getpid();
	int pair[2], pid = -ESRCH;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return -1;
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	*g = (struct job_guard){ .pid = fork(), .fd = pair[0] };
	if (g->pid < 0)
		return -1;
	if (g->pid == 0) {
		close(task_fd);
		close(pair[0]);
		guard_main(pair[1], task, command);
		close(pair[1]);
		return 0;
	}
	close(pair[1]);
	g->start_ticks = processes_start_ticks(g->pid);
	if (recv(g->fd, &pid, sizeof(pid), 0) == sizeof(pid) && pid > 0)
		return pid;
	errno = -pid;
	return -1;
}

void job_guard_kill(const struct job_guard *g)
{
	shutdown(g->fd, SHUT_WR);
}

bool job_guard_reap(struct job_guard *g, pid_t keeper, int *status)
{
	if (waitpid(g->pid, NULL, WNOHANG) <= 0)
		return false;
	if (recv(g->fd, status, sizeof(*status), MSG_DONTWAIT) !=
	    sizeof(*status)) {
		*status = W_EXITCODE(0, SIGKILL);
		processes_kill_descendants(keeper);
	}
	close(g->fd);
	return true;
}
