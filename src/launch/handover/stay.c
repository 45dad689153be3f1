/*
 * Keeps a command with --stay alive while another process has its worker.
 *
 * A container that exits is started again by the kubelet, and would take the
 * role back.  So the command waits for the role's lock instead.  Meanwhile an
 * idle process answers the probes on worker.http.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/handover/handover.h"
#include "launch/role.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

enum { RETRY_MS = 100 };

static struct {
	pid_t pid;       /* of the idle process, or 0 */
	bool must_yield; /* The other process needs the same HTTP address. */
} idle;

char *stay_probe_address(const struct launch *l)
{
	struct stat network = { 0 };

	stat("/proc/self/ns/net", &network);
	return mem_printf("%s in %lu", l->config.worker_http,
			  (unsigned long)network.st_ino);
}

void stay_note_taker(const struct launch *l, const char *probe_address)
{
	char *ours = stay_probe_address(l);

	idle.must_yield = strcmp(ours, probe_address) == 0;
	free(ours);
}

void stay_start_idle(const struct launch *l)
{
	struct spawn how = { .program = "/proc/self/exe",
			     .n_fds = 2,
			     .out_fd = -1,
			     .err_fd = -1 };
	struct command c = *l->c;
	char **argv;

	if (!c.stay || idle.pid > 0 || idle.must_yield ||
	    !l->config.worker_http[0])
		return;
	/* The file may already have keys that only the other release knows. */
	if (l->handover.current.config_fd >= 0)
		c.config = "/proc/self/fd/4";
	how.fds[0] = open("/dev/null", O_WRONLY | O_CLOEXEC);
	how.fds[1] = l->handover.current.config_fd;
	how.argv = argv = command_child_argv(&c, ROLE_IDLE, NULL, NULL);
	idle.pid = spawn(&how);
	command_free_argv(argv);
	if (how.fds[0] >= 0)
		close(how.fds[0]);
}

void stay_stop_idle(void)
{
	if (idle.pid > 0 && waitpid(idle.pid, NULL, WNOHANG) == 0) {
		kill(idle.pid, SIGKILL);
		spawn_wait(idle.pid);
	}
	idle.pid = 0;
}

void stay_release_role(struct launch *l)
{
	struct handover *h = &l->handover;
	sigset_t none;

	close(l->locks[0]);
	if (l->api_lock >= 0)
		close(l->api_lock);
	if (h->listen_fd >= 0)
		close(h->listen_fd);
	l->locks[0] = l->api_lock = h->listen_fd = -1;
	h->step = HANDOVER_NONE;
	h->stays = false;
	launch_free_plan(l);
	sigemptyset(&none); /* A restart leaves signals blocked. */
	sigprocmask(SIG_SETMASK, &none, NULL);
}

static int stay_try(struct launch *l, struct err *err)
{
	struct handover *h = &l->handover;
	const int rv = l->c->takeover ? takeover_request(l, err) : 0;

	if (h->step == HANDOVER_TAKE)
		return 0;
	if (h->peer_fd >= 0)
		close(h->peer_fd);
	h->peer_fd = -1;
	return rv ? rv : launch_take_state(l, err);
}

int stay_acquire_role(struct launch *l, struct err *err)
{
	bool waited = false;
	int rv;

	while ((rv = stay_try(l, err)) == -EBUSY || rv == -EAGAIN) {
		if (!waited)
			log_info(
				"waiting while another process runs the worker",
				"why=\"%s\"", err->msg);
		waited = true;
		stay_start_idle(l);
		usleep(RETRY_MS * 1000);
	}
	stay_stop_idle();
	return rv;
}
