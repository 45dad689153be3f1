/*
 * Both sides of a takeover: the process that gives its roles away, and the one
 * that was started with --takeover.  handover.h lists the messages.
 *
 * The two may be in different PID namespaces, so neither can kill the other's
 * children.  If the taker falls silent and the giver resumes, both may start
 * the same role, and the children of a killed giver outlive it for a moment.  A
 * lock on the role's fence file lets only one of them run.
 *
 * The fuse process stops last and starts first.  It must renew its file locks
 * while a master or worker saves or loads its state, which can take minutes.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/fuse_fdstore.h"
#include "launch/handover/handover.h"
#include "launch/handover/state.h"
#include "launch/node.h"
#include "launch/process.h"
#include "launch/role.h"
#include "runtime/loop/timeout.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

enum {
	ANSWER_MS = 10000,    /* while the giver's roles still serve */
	SILENCE_MS = 3000,    /* of the taker, while they do not */
	STOPPING_MS = 180000, /* longer than the giver's roles take to stop */
	SETTLE_MS = 200,      /* A role that crashes at once is noticed. */
};

/* Turns anything but a message of the type `wanted` into an error. */
static int takeover_expect(int rv, const struct message *m, const char *wanted,
			   const char *peer, struct err *err)
{
	if (rv == -EPIPE)
		return err_set(err, rv, "the %s process has exited", peer);
	if (rv == -ETIMEDOUT)
		return err_set(err, rv, "the %s process does not answer", peer);
	if (rv)
		return err_set(err, rv, "the %s process: %s", peer,
			       err_text(rv));
	if (message_is(m, wanted))
		return 0;
	return err_set(err, -ECANCELED, "the %s process reports: %s", peer,
		       message_get(m, "text"));
}

/* Waits for a message of the type `wanted`, and discards it. */
static int takeover_await(struct launch *l, struct supervisor *s,
			  const char *wanted, unsigned ms, struct err *err)
{
	const char *peer = l->handover.step == HANDOVER_TAKE ? "old" : "new";
	struct message m = { 0 };
	int rv;

	do {
		message_close(&m);
		rv = handover_await(s, l->handover.peer_fd, &m, ms);
	} while (!rv && message_is(&m, "alive"));
	rv = takeover_expect(rv, &m, wanted, peer, err);
	message_close(&m);
	return rv;
}

static bool takeover_is_fuse(const struct launch *l, unsigned i)
{
	return strcmp(l->children[i].name, "fuse") == 0;
}

/* ---- the fence ---- */

static int takeover_open_fence(const char *dir)
{
	char *path = mem_printf("%s/fence", dir);
	const int fd =
		open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

	free(path);
	return fd < 0 ? -errno : fd;
}

/* Unlike the role's own lock, an fcntl(2) lock is not shared with other
 * processes.  It is held until this one exits. */
void takeover_fence(const char *dir)
{
	const struct flock whole = { .l_type = F_WRLCK };
	const int fd = takeover_open_fence(dir);

	while (fd >= 0 && fcntl(fd, F_SETLKW, &whole) < 0 && errno == EINTR)
		;
}

static int takeover_make_fences(const struct launch *l, struct err *err)
{
	unsigned i;
	int fd = 0;
	char *dir;

	for (i = 0; i < l->c->n_roles && fd >= 0; i++) {
		dir = launch_role_dir(l, l->c->roles[i]);
		fd = takeover_open_fence(dir);
		if (fd < 0)
			err_set(err, fd, "%s/fence: %s", dir, err_text(fd));
		else
			close(fd);
		free(dir);
	}
	return fd < 0 ? fd : 0;
}

/* ---- the giver ---- */

int takeover_admit(struct launch *l, struct supervisor *s,
		   const struct message *request, struct err *err)
{
	struct message m = { 0 };
	int rv;

	if (message_peer_uid(l->handover.peer_fd) != geteuid())
		return err_set(err, -EPERM,
			       "only a process of user %u may take over",
			       (unsigned)geteuid());
	if (l->detached)
		return err_set(err, -ENODEV, "%s has been unmounted",
			       l->mount.point);
	rv = takeover_make_fences(l, err);
	if (rv)
		return rv;
	stay_note_taker(l, message_get(request, "text"));
	state_save_roles(l, &m);
	rv = message_send(l->handover.peer_fd, &m);
	message_close(&m);
	if (rv)
		return err_set(err, rv, "cannot send the state: %s",
			       err_text(rv));
	rv = takeover_await(l, s, "accept", timeout_scaled(ANSWER_MS), err);
	if (!rv)
		l->handover.step = HANDOVER_GIVE;
	return rv;
}

int takeover_give(struct launch *l, struct supervisor *s, struct err *err)
{
	unsigned i;
	int rv;

	for (i = l->n_children; i-- > 0;)
		if (supervisor_child(s, i).state != CHILD_OVER &&
		    !takeover_is_fuse(l, i))
			supervisor_suspend(s, i);
	for (i = 0; i < l->n_children; i++)
		if (supervisor_child(s, i).state != CHILD_OVER)
			supervisor_suspend(s, i);
	message_send_text(l->handover.peer_fd, "stopped", "");
	stay_start_idle(l);
	rv = takeover_await(l, s, "ready", timeout_scaled(SILENCE_MS), err);
	if (!rv) {
		log_info("another process has taken over", "state_dir=%s",
			 l->state_dir);
		message_send_text(l->handover.peer_fd, "done", "");
		l->handover.step = HANDOVER_GIVEN;
		l->handover.stays = l->c->stay && supervisor_is_serving(s);
		fuse_fdstore_clear();
		supervisor_leave(s, NULL);
		return 0;
	}
	stay_stop_idle();
	handover_fall_back(l);
	for (i = 0; i < l->n_children; i++)
		if (supervisor_child(s, i).state == CHILD_SUSPENDED)
			supervisor_resume(s, i);
	return rv;
}

/* ---- the taker ---- */

/* Node ids mean other files in another cluster, so the masters must match. */
static int takeover_load(struct launch *l, struct message *m, struct err *err)
{
	int rv = state_check(m, err);

	if (!rv && l->c->mountpoint && !l->c->managed &&
	    strcmp(l->mount.source, message_get(m, "source")) != 0)
		rv = err_set(
			err, -EINVAL,
			"the mountpoint shows %s, and this command has %s; "
			"give the same masters and path",
			message_get(m, "source"), l->mount.source);
	if (!rv)
		rv = launch_check_key(l, err);
	if (!rv)
		rv = state_load_roles(l, m, err);
	if (!rv && l->api_lock >= 0 && !launch_wants_api(l)) {
		close(l->api_lock);
		l->api_lock = -1;
	}
	if (!rv && l->api_lock < 0 && launch_wants_api(l))
		rv = launch_lock_api(l, err);
	return rv;
}

int takeover_request(struct launch *l, struct err *err)
{
	char *dir = launch_role_dir(l, l->c->roles[0]);
	char *probe_address = stay_probe_address(l);
	const int fd = message_connect(dir);
	struct message m = { 0 };
	int rv = 0;

	if (fd >= 0 && message_peer_uid(fd) != geteuid())
		rv = err_set(err, -EPERM,
			     "the running process belongs to another user; "
			     "run this command as that user");
	else if (fd < 0 && fd != -ENOENT)
		rv = err_set(err, fd, "%s", err_text(fd));
	if (fd >= 0 && !rv) {
		l->handover.peer_fd = fd;
		message_send_text(fd, "takeover", probe_address);
		rv = takeover_expect(
			message_receive(fd, &m, timeout_scaled(ANSWER_MS)), &m,
			"state", "old", err);
		if (!rv)
			rv = takeover_load(l, &m, err);
		else if (l->c->stay)
			rv = err->code = -EAGAIN;
		if (rv)
			message_send_text(fd, "error", err->msg);
		else
			l->handover.step = HANDOVER_TAKE;
	} else if (fd >= 0) {
		close(fd);
	}
	message_close(&m);
	if (rv)
		err_wrap(err, rv, "cannot take over %s", dir);
	free(probe_address);
	free(dir);
	return rv;
}

/* A giver that has exited is no obstacle: its children die with it. */
static int takeover_step(struct launch *l, struct supervisor *s,
			 const char *type, const char *reply, struct err *err)
{
	int rv;

	message_send_text(l->handover.peer_fd, type, "");
	rv = takeover_await(l, s, reply, timeout_scaled(STOPPING_MS), err);
	return rv == -EPIPE ? 0 : rv;
}

/* The state directory and the service manager now refer to this process. */
static void takeover_complete(struct launch *l)
{
	struct err err = { 0 };

	handover_claim_locks(l);
	handover_listen(l);
	if (!node_is_named(l->state_dir) &&
	    process_pid_write(l->state_dir, &err))
		process_warn(err.msg);
	if (l->c->mountpoint)
		fuse_fdstore_save(&l->mount, l->memory_fd);
	log_info("taken over from another process", "state_dir=%s",
		 l->state_dir);
}

int takeover_take(struct launch *l, struct supervisor *s, struct err *err)
{
	int rv = takeover_step(l, s, "accept", "stopped", err);
	unsigned i;

	for (i = 0; i < l->n_children && !rv; i++)
		if (takeover_is_fuse(l, i))
			rv = handover_try_child(l, s, i, err);
	for (i = 0; i < l->n_children && !rv; i++)
		if (supervisor_child(s, i).state == CHILD_SUSPENDED)
			rv = handover_try_child(l, s, i, err);
	if (!rv)
		rv = handover_watch_trials(l, s, SETTLE_MS, err);
	if (!rv)
		rv = takeover_step(l, s, "ready", "done", err);
	for (i = l->n_children; i-- > 0;) {
		if (supervisor_child(s, i).state == CHILD_OVER)
			continue;
		if (rv)
			supervisor_suspend(s, i);
		else
			supervisor_resume(s, i);
	}
	if (rv)
		return err_wrap(err, rv, "cannot take over");
	takeover_complete(l);
	return 0;
}
