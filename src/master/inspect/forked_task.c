/* Forks a child, and collects its output and exit status on a pool thread
 * (forked_task.h). */
#include "master/inspect/forked_task.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/syscalls.h"

#define CHILD_S 600 /* timeout, in case a corrupt namespace has a cycle */

/* A batch system may send SIGALRM to all processes of a job. */
static void child_on_alarm(int, siginfo_t *info, void *)
{
	if (info->si_code == SI_KERNEL)
		raise(SIGKILL);
}

static void child_main(struct forked_task *c, int fd, pid_t parent)
{
	const struct sigaction timeout = { .sa_sigaction = child_on_alarm,
					   .sa_flags =
						   SA_SIGINFO | SA_RESTART };

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	sigaction(SIGALRM, &timeout, NULL);
	alarm(CHILD_S);
	if (getppid() != parent || dup2(fd, STDIN_FILENO) != STDIN_FILENO)
		_exit(1);
	sys_close_range(STDIN_FILENO + 1, ~0u);
	c->run(c);
	_exit(0);
}

/* In the parent. */

static ssize_t read_text(struct task *t)
{
	struct forked_task *c = container_of(t, struct forked_task, task);
	siginfo_t info;
	char rest[4096];
	ssize_t n;

	do {
		if (c->len < FORKED_TASK_TEXT)
			n = read(c->fd, c->text + c->len,
				 FORKED_TASK_TEXT - c->len);
		else
			n = read(c->fd, rest, sizeof(rest));
		if (n > 0 && c->len < FORKED_TASK_TEXT)
			c->len += (size_t)n;
	} while (n > 0 || (n < 0 && errno == EINTR));
	/* Do not reap it here: the loop may still signal its pid. */
	while (waitid(P_PID, (id_t)c->child, &info, WEXITED | WNOWAIT) < 0 &&
	       errno == EINTR)
		;
	return 0;
}

static void on_read(struct task *t)
{
	struct forked_task *c = container_of(t, struct forked_task, task);

	while (waitpid(c->child, &c->status, 0) < 0 && errno == EINTR)
		;
	close(c->fd);
	c->text[c->len] = '\0';
	c->done(c);
}

int forked_task_start(struct forked_task *c, struct err *err)
{
	pid_t parent = getpid();
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return err_set(err, -errno, "pipe: %m");
	c->child = fork();
	if (c->child == 0)
		child_main(c, ends[1], parent);
	if (c->child < 0)
		err_set(err, -errno, "fork: %m");
	close(ends[1]);
	if (c->child < 0) {
		close(ends[0]);
		return err->code;
	}
	c->fd = ends[0];
	c->len = 0;
	c->text = mem_alloc(FORKED_TASK_TEXT + 1);
	workpool_submit(c->pool, c->loop, &c->task, read_text, on_read);
	return 0;
}

void forked_task_cancel(struct forked_task *c)
{
	kill(c->child, SIGKILL); /* not reaped before `done` */
}
