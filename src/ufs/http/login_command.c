/* Implements login_command.h. */
#include "ufs/http/login_command.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/clock.h"
#include "runtime/system/syscalls.h"

#define LOG_MODULE (c->module)
#include "runtime/report/log.h"

#define BLANKS " \t\r\n"

enum { EXIT_CHECK_MS = 20 };
enum { STREAM_OUT, STREAM_ERR, STREAMS };

struct command_run {
	struct pollfd streams[STREAMS]; /* `fd` is -1 after the end */
	char *output;
	size_t output_len;
	char line[200]; /* the last one of standard error that is not empty */
	size_t column;
};

/* ---- words ---- */

/* Copies one word to `to`.  Returns where it ends in `from`, or NULL. */
static const char *command_take_word(const char *from, char *to)
{
	char quote = 0;

	for (; *from && (quote || !strchr(BLANKS, *from)); from++) {
		if (*from == quote) {
			quote = 0;
		} else if (!quote && strchr("\"'", *from)) {
			quote = *from;
		} else {
			if (*from == '\\' && quote != '\'' &&
			    (!quote || strchr("\"\\", from[1])))
				from++;
			if (!*from)
				return NULL;
			*to++ = *from;
		}
	}
	return quote ? NULL : from;
}

char **login_command_split(const char *line)
{
	const size_t len = strlen(line), slots = len / 2 + 2;
	char **argv = mem_alloc(slots * sizeof(*argv) + len + 1);
	char *to = (char *)(argv + slots);
	size_t n = 0;

	while (line && *(line += strspn(line, BLANKS))) {
		argv[n++] = to;
		line = command_take_word(line, to);
		to += strlen(to) + 1;
	}
	if (line && n)
		return argv;
	free(argv);
	return NULL;
}

/* ---- the child ---- */

/* Shares the parent's memory, so it makes only system calls. */
[[noreturn]] static void command_exec(char **argv, const int fds[STREAMS],
				      pid_t parent, volatile int *error)
{
	const struct sigaction standard = { .sa_handler = SIG_DFL };
	sigset_t none;

	for (int i = 1; i < NSIG; i++)
		sigaction(i, &standard, NULL);
	setsid();
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() == parent && dup2(fds[STREAM_OUT], STDOUT_FILENO) >= 0 &&
	    dup2(fds[STREAM_ERR], STDERR_FILENO) >= 0 &&
	    dup2(open("/dev/null", O_RDONLY), STDIN_FILENO) >= 0) {
		sys_close_range(STDERR_FILENO + 1, ~0U);
		execvp(argv[0], argv);
	}
	*error = errno;
	_exit(127);
}

/* fork() would stall all threads while it copies a master's page tables, and
 * posix_spawn() of glibc 2.28 cannot close all descriptors.  ThreadSanitizer
 * substitutes fork(), so there a failed exec shows only as status 127. */
static pid_t command_spawn(char **argv, const int fds[STREAMS])
{
	const pid_t parent = getpid();
	volatile int error = 0;
	sigset_t all, before;
	pid_t pid;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pid = vfork(); /* NOLINT */
	if (pid == 0)
		command_exec(argv, fds, parent, &error); /* NOLINT */
	if (pid < 0)
		error = errno;
	else if (error)
		waitpid(pid, NULL, 0);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return error ? -error : pid;
}

static pid_t command_start(struct command_run *r, char **argv)
{
	int fds[STREAMS], ends[2], n = 0;
	pid_t pid;

	for (; n < STREAMS && pipe2(ends, O_CLOEXEC) == 0; n++) {
		r->streams[n] =
			(struct pollfd){ .fd = ends[0], .events = POLLIN };
		fds[n] = ends[1];
	}
	pid = n == STREAMS ? command_spawn(argv, fds) : -errno;
	while (n--)
		close(fds[n]);
	return pid;
}

/* ---- the parent ---- */

static size_t command_read(struct pollfd *stream, char *to, size_t size)
{
	const ssize_t n = stream->revents ? read(stream->fd, to, size) : -1;

	if (n == 0) {
		close(stream->fd);
		stream->fd = -1;
	}
	return n < 0 ? 0 : (size_t)n;
}

/* Returns whether a stream had anything to read. */
static bool command_collect(struct command_run *r, int wait_ms)
{
	char text[4096];
	size_t n;

	if (poll(r->streams, STREAMS, wait_ms) <= 0)
		return false;
	r->output_len +=
		command_read(&r->streams[STREAM_OUT], r->output + r->output_len,
			     LOGIN_COMMAND_OUTPUT_MAX - r->output_len);
	n = command_read(&r->streams[STREAM_ERR], text, sizeof(text));
	for (size_t i = 0; i < n; i++) {
		if (text[i] == '\n') {
			r->column = 0;
		} else if (text[i] >= ' ' && text[i] <= '~' &&
			   r->column + 1 < sizeof(r->line)) {
			r->line[r->column++] =
				(char)(text[i] == '"' ? '\'' : text[i]);
			r->line[r->column] = '\0';
		}
	}
	return true;
}

/* Waits for the exit, and not for the end of the output: the command may leave
 * an agent running that holds the pipes.  Does not reap it. */
static int command_wait(struct login_command *c, struct command_run *r,
			uint64_t limit_ms, struct err *err)
{
	const uint64_t end_ms = clock_now_ms() + limit_ms;
	siginfo_t end = { 0 };

	while (command_collect(r, end.si_pid ? 0 : EXIT_CHECK_MS) ||
	       !end.si_pid) {
		if (r->output_len == LOGIN_COMMAND_OUTPUT_MAX)
			return err_set(err, -EMSGSIZE,
				       "it printed %d KiB or more",
				       LOGIN_COMMAND_OUTPUT_MAX >> 10);
		if (c->cancelled || clock_now_ms() >= end_ms)
			return err_set(err, -ETIMEDOUT,
				       "it did not end within %u s",
				       (unsigned)(limit_ms / 1000));
		if (waitid(P_PID, (id_t)c->pid, &end,
			   WEXITED | WNOHANG | WNOWAIT))
			return err_set(err, -ECHILD,
				       "cannot get its exit status");
	}
	if (!end.si_status)
		return 0;
	return err_set(err, -EIO, "it %s %d",
		       end.si_code == CLD_EXITED ? "exited with status"
						 : "was killed by signal",
		       end.si_status);
}

int login_command_run(struct login_command *c, uint64_t limit_ms,
		      char output[LOGIN_COMMAND_OUTPUT_MAX], struct err *err)
{
	struct command_run r = { .streams = { { .fd = -1 }, { .fd = -1 } },
				 .output = output };
	const pid_t pid = command_start(&r, c->argv);
	int rv;

	if (pid > 0) {
		c->pid = pid;
		rv = command_wait(c, &r, limit_ms, err);
		if (rv)
			kill(-pid, SIGKILL);
		c->pid = 0;
		while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
			;
	} else {
		rv = err_set(err, pid, "cannot run it: %s; %s", err_text(pid),
			     c->missing);
	}
	for (int i = 0; i < STREAMS; i++)
		if (r.streams[i].fd >= 0)
			close(r.streams[i].fd);
	output[rv ? 0 : r.output_len] = '\0';
	if (!rv || !r.line[0])
		return rv;
	/* Errors reach every client, and the line may have a login code. */
	log_warn(c->event, "message=\"%s\"", r.line);
	return err_set(err, rv,
		       "%s; log in again if its session has ended; to see its "
		       "message, run it yourself or read the log",
		       err->msg);
}

void login_command_cancel(struct login_command *c)
{
	pid_t pid;

	c->cancelled = true;
	pid = c->pid;
	if (pid)
		kill(-pid, SIGKILL);
}
