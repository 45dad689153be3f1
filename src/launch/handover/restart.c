/* Carries out `acached restart`: the dry run, the replacement of the children,
 * and the execution of the new binary.  handover.h has the overview. */

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "launch/handover/handover.h"
#include "launch/handover/state.h"
#include "launch/handover/version.h"
#include "launch/role.h"
#include "runtime/loop/timeout.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

enum { DRY_RUN_MS = 10000 };

/* ---- the dry run ---- */

/* Returns the process ID or -errno.  *reply_fd is set in either case. */
static pid_t restart_spawn_dry_run(const struct launch *l,
				   const struct supervisor *s, int output_fd,
				   int *reply_fd)
{
	const struct release *next = &l->handover.next;
	struct spawn how = { .program = "/proc/self/fd/4",
			     .fds = { -1, next->program_fd },
			     .n_fds = 2,
			     .out_fd = output_fd,
			     .err_fd = output_fd };
	struct message m = { 0 };
	char **argv;
	int pair[2];
	pid_t pid;

	*reply_fd = -1;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	state_save_roles(l, &m);
	state_save_process(l, s, next, HANDOVER_REPORT, &m);
	message_add_number(&m, "dry-run", 1);
	how.fds[0] = pair[1];
	how.argv = argv = state_argv(SPAWN_FIRST_FD);
	pid = message_send(pair[0], &m);
	if (pid == 0)
		pid = spawn(&how);
	command_free_argv(argv);
	message_close(&m);
	close(pair[1]);
	*reply_fd = pair[0];
	return pid;
}

/* Explains a dry run that ended without a reply, with its first line of output.
 */
static int restart_explain_exit(const char *path, int status, int output_fd,
				struct err *err)
{
	char line[256];
	const ssize_t n = pread(output_fd, line, sizeof(line) - 1, 0);

	line[n > 0 ? n : 0] = '\0';
	line[strcspn(line, "\n")] = '\0';
	return err_set(err, -ECHILD, "%s did not start: it %s %d%s%s", path,
		       WIFSIGNALED(status) ? "was killed by signal"
					   : "exited with status",
		       WIFSIGNALED(status) ? WTERMSIG(status)
					   : WEXITSTATUS(status),
		       *line ? ": " : "", line);
}

static int restart_dry_run(struct launch *l, struct supervisor *s,
			   int output_fd, struct err *err)
{
	struct release *next = &l->handover.next;
	struct message reply = { 0 };
	int fd, rv, status = 0;
	const pid_t pid = restart_spawn_dry_run(l, s, output_fd, &fd);

	rv = pid < 0 ? pid
		     : handover_await(s, fd, &reply,
				      timeout_scaled(DRY_RUN_MS));
	if (pid > 0) {
		kill(-pid, SIGKILL); /* A script may have children. */
		kill(pid, SIGKILL);
		status = spawn_wait(pid);
	}
	if (fd >= 0)
		close(fd);
	if (pid < 0)
		err_set(err, rv, "%s: %s", next->path, err_text(rv));
	else if (rv == -ETIMEDOUT)
		err_set(err, rv, "%s did not answer within %d s", next->path,
			timeout_scaled(DRY_RUN_MS) / 1000);
	else if (rv)
		rv = restart_explain_exit(next->path, status, output_fd, err);
	else if (!message_is(&reply, "accept"))
		rv = err_set(err, -EINVAL, "%s", message_get(&reply, "text"));
	next->wants_api = message_number(&reply, "api");
	message_close(&reply);
	return rv;
}

int restart_admit(struct launch *l, struct supervisor *s,
		  const struct message *request, struct err *err)
{
	struct handover *h = &l->handover;
	const char *path = message_get(request, "binary");
	const int output_fd = memfd_create("output", MFD_CLOEXEC);
	int rv;

	if (output_fd < 0)
		return err_set(err, -errno, "memfd_create: %m");
	rv = release_open(&h->next, *path ? path : h->current.path, l->c, err);
	if (!rv)
		rv = restart_dry_run(l, s, output_fd, err);
	close(output_fd);
	if (rv && s)
		handover_fall_back(l);
	if (!rv)
		h->step = HANDOVER_RESTART;
	return rv;
}

/* ---- replacing the children ---- */

/*
 * The time from a role's restart to the next one's, so that no request waits
 * for both.  Clients reconnect within 500 ms.  After a new master or fuse
 * process, changes also wait until the kernel's cached attributes have expired
 * (client/leases/leases.h), which takes 1.1 s by default.
 */
static unsigned restart_settle_ms(const char *role)
{
	if (strcmp(role, "master") == 0)
		return 1800;
	return strcmp(role, "fuse") == 0 ? 1300 : 500;
}

/* The new configuration may turn the api process on or off. */
static int restart_replace_child(struct launch *l, struct supervisor *s,
				 unsigned i, struct err *err)
{
	struct supervised *child = &l->children[i];
	const bool is_api = strcmp(child->name, ROLE_API) == 0;
	bool wanted = supervisor_child(s, i).state != CHILD_OVER;
	int rv = 0;

	if (is_api && l->handover.next.wants_api && l->api_lock < 0)
		rv = launch_lock_api(l, err);
	if (is_api)
		wanted = l->handover.next.wants_api && l->api_lock >= 0;
	if (rv || (!wanted && !is_api))
		return rv;
	supervisor_suspend(s, i);
	if (!wanted) /* A child on trial may have ended meanwhile. */
		return handover_watch_trials(l, s, 0, err);
	launch_prepare_child(l, child, LAUNCH_CANDIDATE);
	rv = handover_try_child(l, s, i, err);
	return rv ? rv
		  : handover_watch_trials(l, s, restart_settle_ms(child->name),
					  err);
}

static void restart_unlock_api(struct launch *l)
{
	if (l->api_lock >= 0)
		close(l->api_lock);
	l->api_lock = -1;
}

/* An update may have removed a library that our own binary needs. */
static bool restart_old_binary_starts(void)
{
	char name[] = "acached", option[] = "--version";
	char *const argv[] = { name, option, NULL };
	const struct spawn how = { .program = "/proc/self/exe",
				   .argv = argv,
				   .out_fd = open("/dev/null",
						  O_WRONLY | O_CLOEXEC),
				   .err_fd = -1 };
	const pid_t pid = spawn(&how);

	if (how.out_fd >= 0)
		close(how.out_fd);
	return pid > 0 && spawn_wait(pid) == 0;
}

/* Brings the old children back, the most recently replaced one first.  If they
 * cannot start, the new children that serve are kept. */
static void restart_roll_back(struct launch *l, struct supervisor *s,
			      bool had_api)
{
	const bool old_starts = restart_old_binary_starts();
	struct child_status child;
	unsigned i = l->n_children;
	bool wanted;

	if (!old_starts)
		log_error("the old binary no longer starts",
			  "effect=\"%s\" fix=\"%s\"",
			  "roles that run the new binary keep it",
			  "run acached restart again");
	handover_fall_back(l);
	while (i-- > 0) {
		child = supervisor_child(s, i);
		if (!child.on_trial && child.state != CHILD_SUSPENDED)
			continue;
		wanted = had_api || strcmp(l->children[i].name, ROLE_API) != 0;
		if (old_starts || !wanted)
			supervisor_suspend(s, i);
		if (wanted)
			supervisor_resume(s, i);
		else
			supervisor_retire(s, i);
	}
	if (!had_api)
		restart_unlock_api(l);
	supervisor_await_starts(s);
}

static int restart_exec(struct launch *l, struct supervisor *s, struct err *err)
{
	const int api_lock = l->api_lock;
	struct message m = { 0 };
	int rv;

	if (!l->handover.next.wants_api)
		l->api_lock = -1;
	state_save_roles(l, &m);
	l->api_lock = api_lock;
	state_save_process(l, s, &l->handover.next, HANDOVER_REPORT, &m);
	rv = state_exec(&m, l->handover.next.program_fd, err);
	message_close(&m);
	return rv;
}

int restart_run(struct launch *l, struct supervisor *s, struct err *err)
{
	const bool had_api = l->api_lock >= 0, was_detached = l->detached;
	unsigned i;
	int rv = 0;

	log_info("restarting", "binary=%s", l->handover.next.path);
	for (i = 0; i < l->n_children && !rv && supervisor_is_serving(s); i++)
		rv = restart_replace_child(l, s, i, err);
	if (!rv && !supervisor_is_serving(s))
		rv = err_set(err, -ESHUTDOWN, "the process was stopped");
	if (!rv)
		rv = restart_exec(l, s, err);
	restart_roll_back(l, s, had_api);
	if (l->detached && !was_detached)
		err_wrap(err, rv,
			 "%s is no longer served (mount it again with acached "
			 "--role=fuse)",
			 l->mount.point);
	return rv;
}

void restart_report(struct launch *l)
{
	const struct handover *h = &l->handover;
	struct message m = { 0 };

	handover_claim_locks(l);
	log_info("restarted", "binary=%s old_release=%s release=%s",
		 h->current.path, h->old_release, PACKAGE_VERSION);
	message_add(&m, "type", "done");
	message_add(&m, "binary", h->current.path);
	message_add(&m, "old.release", h->old_release);
	message_add_number(&m, "old.version", h->old_version);
	message_add(&m, "release", PACKAGE_VERSION);
	message_add_number(&m, "version", handover_version());
	message_send(h->peer_fd, &m);
	message_close(&m);
}
