/* Accepts handover requests, and has the steps that restarts and takeovers
 * share. */
#include "launch/handover/handover.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "launch/handover/state.h"
#include "launch/process.h"
#include "launch/role.h"
#include "launch/stop_files.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"
#include "runtime/system/proc.h"
#include "runtime/threads/lock.h"
#include "runtime/threads/workpool.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

enum {
	REQUEST_MS = 5000, /* from a connection to its request */
	POLL_MS = 250,     /* between checks of a child on trial */
	ACCEPT_RETRY_MS = 100,
};

/* ---- the socket ---- */

void handover_listen(struct launch *l)
{
	char *dir = launch_role_dir(l, l->c->roles[0]);

	l->handover.listen_fd = message_listen(dir);
	if (l->handover.listen_fd < 0)
		log_warn("cannot create the handover socket",
			 "dir=%s why=\"%s\" effect=\"%s\"", dir,
			 err_text(l->handover.listen_fd),
			 "acached restart will not work");
	free(dir);
}

/* Our lock on the directory shows that the socket there is still ours. */
void handover_close(struct launch *l)
{
	struct handover *h = &l->handover;
	char *dir;

	if (h->listen_fd >= 0 && l->locks[0] >= 0 && h->step == HANDOVER_NONE) {
		dir = launch_role_dir(l, l->c->roles[0]);
		message_unlink_socket(dir);
		free(dir);
	}
	if (h->peer_fd >= 0)
		close(h->peer_fd);
	release_close(&h->current);
	release_close(&h->next);
	free(h->old_release);
}

int handover_await(struct supervisor *s, int fd, struct message *m, unsigned ms)
{
	const uint64_t until_ms = clock_now_ms() + ms;

	if (!s)
		return message_receive(fd, m, (int)ms);
	while (!supervisor_turn(s, fd, POLL_MS) && supervisor_is_running(s) &&
	       clock_now_ms() < until_ms)
		;
	return message_receive(fd, m, 0);
}

/* ---- requests ---- */

void handover_finish(struct launch *l, int code, const struct err *err)
{
	struct handover *h = &l->handover;

	/* A peer with --stay repeats its request many times a second. */
	if (code && code != -EAGAIN)
		log_warn("handover failed", "error=\"%s\"", err->msg);
	if (code)
		message_send_text(h->peer_fd, "error", err->msg);
	close(h->peer_fd);
	h->peer_fd = -1;
	release_close(&h->next);
	if (h->step != HANDOVER_GIVEN)
		h->step = HANDOVER_NONE;
}

/* Checks the peer's request without disturbing any role, and sets the step. */
static int handover_admit(struct launch *l, struct supervisor *s, bool ready,
			  struct err *err)
{
	const uid_t uid = message_peer_uid(l->handover.peer_fd);
	struct message m = { 0 };
	int rv;

	if (uid != 0 && uid != geteuid())
		return err_set(err, -EPERM,
			       "only root and user %u may request a handover",
			       (unsigned)geteuid());
	rv = handover_await(s, l->handover.peer_fd, &m,
			    timeout_scaled(REQUEST_MS));
	if (rv)
		err_set(err, rv, "no request was received: %s", err_text(rv));
	else if (!ready)
		rv = err_set(err, -EAGAIN,
			     "the process is starting or stopping; try again "
			     "when it is ready");
	else if (command_has_role(l->c, "worker") &&
		 stop_spill_lock_is_held(l->state_dir))
		rv = err_set(err, -EAGAIN,
			     "the worker is uploading a file that is larger "
			     "than the cache, and a handover would fail its "
			     "writer; try again when that file is closed");
	else if (message_is(&m, "restart"))
		rv = restart_admit(l, s, &m, err);
	else if (message_is(&m, "takeover"))
		rv = takeover_admit(l, s, &m, err);
	else
		rv = err_set(err, -EOPNOTSUPP, "unknown request \"%s\"",
			     message_get(&m, "type"));
	message_close(&m);
	return rv;
}

static bool handover_accept(struct launch *l)
{
	l->handover.peer_fd =
		accept4(l->handover.listen_fd, NULL, NULL, SOCK_CLOEXEC);
	return l->handover.peer_fd >= 0;
}

void handover_continue(void *launch, struct supervisor *s)
{
	struct launch *l = launch;
	struct err err = { 0 };
	int rv = 0;

	switch (l->handover.step) {
	case HANDOVER_NONE:
	case HANDOVER_GIVEN:
		return;
	case HANDOVER_RESTART:
		rv = restart_run(l, s, &err);
		break;
	case HANDOVER_REPORT:
		restart_report(l);
		break;
	case HANDOVER_GIVE:
		rv = takeover_give(l, s, &err);
		break;
	case HANDOVER_TAKE:
		rv = takeover_take(l, s, &err);
		if (rv)
			supervisor_leave(s, &err);
		break;
	}
	handover_finish(l, rv, &err);
}

void handover_serve(void *launch, struct supervisor *s)
{
	struct launch *l = launch;
	struct err err = { 0 };
	int rv;

	if (!handover_accept(l))
		return;
	rv = handover_admit(l, s, supervisor_is_serving(s), &err);
	if (rv)
		handover_finish(l, rv, &err);
	else
		handover_continue(l, s);
}

/* ---- a role without a supervisor ---- */

static struct {
	struct launch *launch;
	struct task task;
	/* Held while the thread uses `launch`, and from the role's end on. */
	struct mutex mutex;
} alone;

/* Returns whether a request was admitted. */
static bool handover_admit_alone(struct launch *l)
{
	struct err err = { 0 };
	int rv;

	if (!handover_accept(l))
		return false;
	rv = handover_admit(l, NULL, role_phase() == ROLE_SERVING, &err);
	if (rv)
		handover_finish(l, rv, &err);
	return rv == 0;
}

/* Never returns, so its task needs no loop. */
static ssize_t handover_watch(struct task *)
{
	struct pollfd p = { .events = POLLIN };
	bool admitted = false;

	mutex_lock(&alone.mutex);
	p.fd = alone.launch->handover.listen_fd;
	while (!admitted) {
		mutex_unlock(&alone.mutex);
		poll(&p, 1, -1);
		mutex_lock(&alone.mutex);
		admitted = handover_admit_alone(alone.launch);
		if (!admitted)
			poll(NULL, 0, ACCEPT_RETRY_MS);
	}
	mutex_unlock(&alone.mutex);
	/* A pending signal from another sender would swallow ours. */
	while (role_phase() == ROLE_SERVING) {
		kill(getpid(), ROLE_RESTART_SIGNAL);
		poll(NULL, 0, POLL_MS);
	}
	for (;;)
		pause();
	return 0;
}

void handover_watch_alone(struct launch *l)
{
	struct workpool *pool;
	sigset_t all, before;

	alone.launch = l;
	mutex_init(&alone.mutex);
	if (l->handover.listen_fd < 0)
		return;
	sigfillset(&all); /* The role reads its signals from a signalfd. */
	sigprocmask(SIG_BLOCK, &all, &before);
	if (workpool_new(&pool, "handover", 1) == 0)
		workpool_submit(pool, NULL, &alone.task, handover_watch, NULL);
	sigprocmask(SIG_SETMASK, &before, NULL);
}

void handover_end_alone(void *launch)
{
	struct launch *l = launch;
	struct message m = { 0 };
	struct err err = { 0 };

	mutex_lock(&alone.mutex);
	if (l->handover.step == HANDOVER_NONE)
		return;
	if (role_phase() == ROLE_RESTARTING) {
		state_save_roles(l, &m);
		state_save_process(l, NULL, &l->handover.current,
				   l->handover.step, &m);
		handover_finish(l, state_exec(&m, -1, &err), &err);
		process_failed(err.msg);
		_exit(EXIT_FAILURE);
	}
	handover_finish(l, err_set(&err, -ESHUTDOWN, "the process was stopped"),
			&err);
}

/* ---- children ---- */

static void handover_claim_lock(int fd)
{
	char text[32];
	const int n = snprintf(text, sizeof(text), "%d\n", (int)getpid());

	if (fd >= 0 &&
	    (pwrite(fd, text, (size_t)n, 0) != n || ftruncate(fd, n)))
		log_warn("cannot write a lock file", "error=\"%s\"",
			 err_text(-errno));
}

void handover_claim_locks(const struct launch *l)
{
	unsigned i;

	for (i = 0; i < l->c->n_roles; i++)
		handover_claim_lock(l->locks[i]);
	handover_claim_lock(l->api_lock);
}

void handover_fall_back(struct launch *l)
{
	unsigned i;

	for (i = 0; i < l->n_children; i++)
		if (!l->children[i].command)
			launch_prepare_child(l, &l->children[i],
					     LAUNCH_FALLBACK);
}

/* Whether the process runs, waits for a disk, or has used CPU time since
 * *ticks was set. */
static bool handover_child_is_working(pid_t pid, unsigned long *ticks)
{
	const unsigned long before = *ticks;
	struct proc_stat s;

	if (proc_stat(pid, &s))
		return false;
	*ticks = s.cpu_ticks;
	return s.state == 'R' || s.state == 'D' || *ticks != before;
}

static int handover_check_trials(const struct launch *l,
				 const struct supervisor *s, struct err *err)
{
	struct child_status child;
	unsigned i;

	if (!supervisor_is_running(s))
		return err_set(err, -ESHUTDOWN, "the process is stopping");
	for (i = 0; i < l->n_children; i++) {
		child = supervisor_child(s, i);
		if (*child.failure)
			return err_set(err, -ECHILD, "the new %s process %s",
				       l->children[i].name, child.failure);
	}
	return 0;
}

/* One turn of the supervisor.  The other side of a takeover resumes its roles
 * if it stops hearing from us. */
static int handover_turn(struct launch *l, struct supervisor *s, unsigned ms,
			 struct err *err)
{
	if (l->handover.step == HANDOVER_TAKE)
		message_send_text(l->handover.peer_fd, "alive", "");
	supervisor_turn(s, -1, ms < POLL_MS ? ms : POLL_MS);
	return handover_check_trials(l, s, err);
}

/* A master or worker may load its state for minutes, so a time limit alone
 * would keep the role down for as long if the new binary hangs. */
int handover_try_child(struct launch *l, struct supervisor *s, unsigned i,
		       struct err *err)
{
	const struct supervised *spec = &l->children[i];
	uint64_t working_ms = clock_now_ms();
	unsigned long ticks = 0;
	int rv = 0;

	supervisor_try(s, i);
	while (!rv && supervisor_child(s, i).state != CHILD_READY) {
		rv = handover_turn(l, s, POLL_MS, err);
		if (handover_child_is_working(supervisor_child(s, i).pid,
					      &ticks))
			working_ms = clock_now_ms();
		else if (!rv && clock_now_ms() - working_ms >= spec->stall_ms)
			rv = err_set(err, -ETIMEDOUT,
				     "the new %s process did nothing for %u s "
				     "and is not ready",
				     spec->name, spec->stall_ms / 1000);
	}
	if (rv)
		supervisor_suspend(s, i);
	return rv;
}

int handover_watch_trials(struct launch *l, struct supervisor *s, unsigned ms,
			  struct err *err)
{
	const uint64_t until_ms = clock_now_ms() + ms;
	int rv = handover_check_trials(l, s, err);
	uint64_t now_ms;

	while (!rv && (now_ms = clock_now_ms()) < until_ms)
		rv = handover_turn(l, s, (unsigned)(until_ms - now_ms), err);
	return rv;
}
