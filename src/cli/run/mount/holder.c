/* Implements holder.h. */
#include "cli/run/mount/holder.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/keeper/keeper.h"
#include "cli/run/mount/cgroup.h"
#include "cli/run/mount/folder.h"
#include "cli/run/run.h"
#include "cli/run/task/task_warning.h"
#include "cli/text.h"
#include "launch/private_mount.h"
#include "launch/process.h"
#include "launch/run_hints.h"
#include "launch/service.h"
#include "launch/signals.h"
#include "launch/spawn.h"
#include "launch/warning.h"
#include "runtime/system/mountpoint.h"

#define PREFIX  "acached run: " /* Callers replace it with their own. */
#define WARNING PREFIX "warning: "

enum {
	CALLERS_MAX = 64,
	CHECK_MS = 1000,
	TERMINATED_CHECK_MS = 250,
	SEND_MS = 1000,
};

struct caller {
	int fd;                        /* -1 in an unused entry */
	struct holder_request request; /* Its verb is 0 until it has arrived. */
};

struct holder {
	const struct run_options *o;
	const struct holder_owner *owner; /* NULL in the background */
	struct folder folder; /* It has no state_dir before the start. */
	int listener;
	bool found_bare_folder; /* A failed start must leave it so. */
	struct holder_request mounted;
	enum {
		HOLDER_STARTING,
		HOLDER_SERVING, /* The roles outlive a killed keeper. */
		HOLDER_STOPPING,
		HOLDER_FAILED, /* It has stopped, and no caller knows yet. */
		HOLDER_DONE,
	} state;
	pid_t keeper;
	int keeper_fd;             /* -1 once the keeper has exited */
	int status;                /* the keeper's; -1 until known */
	int lock_fd, task_lock_fd; /* see launch/run_hints.h */
	struct task_warning warning;
	sigset_t warning_signals;
	int signal_fd;      /* for SIGTERM */
	bool is_terminated; /* It has got that signal. */
	bool was_refused;   /* the unmount for that signal */
	pid_t neighbour;    /* It was in our cgroup at the last look. */
	struct caller callers[CALLERS_MAX];
	/* The latest lines since the start, for later callers. */
	char backlog[HOLDER_PACKET_MAX - 1];
};

/* Containers may share their network, and have different folders at a path. */
int holder_connect(const char *folder, const struct holder_request *r,
		   int *listener, struct err *err)
{
	struct stat mounts;
	char name[96];
	int fd;

	if (stat("/proc/self/ns/mnt", &mounts))
		mounts.st_ino = 0;
	snprintf(name, sizeof(name),
		 "acached-holder/%u/%" PRIu64 "/%016" PRIx64,
		 (unsigned)geteuid(), (uint64_t)mounts.st_ino,
		 settings_hash(folder));
	fd = tasks_connect_to(name, listener, err);
	if (fd >= 0)
		send(fd, r, sizeof(*r), MSG_NOSIGNAL);
	return fd;
}

/* ---- callers ---- */

/* A socket is writable only while it is mostly empty, so the status fits. */
static void ATTR_PRINTF(2, 3)
	caller_print(const struct caller *c, const char *fmt, ...)
{
	struct pollfd p = { .fd = c->fd, .events = POLLOUT };
	char packet[HOLDER_PACKET_MAX] = { HOLDER_TEXT };
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(packet + 1, sizeof(packet) - 1, fmt, ap);
	va_end(ap);
	if (poll(&p, 1, SEND_MS) > 0)
		send(c->fd, packet, strlen(packet),
		     MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void caller_close(struct caller *c)
{
	close(c->fd);
	*c = (struct caller){ .fd = -1 };
}

static void caller_finish(struct caller *c, int status)
{
	const char packet[] = { HOLDER_STATUS, (char)status };

	send(c->fd, packet, sizeof(packet), MSG_DONTWAIT | MSG_NOSIGNAL);
	caller_close(c);
}

static void holder_print(struct holder *h, const char *text)
{
	char *log = h->backlog;
	const size_t len = strlen(text);

	assert(len < sizeof(h->backlog));
	for (unsigned i = 0; i < CALLERS_MAX; i++)
		if (h->callers[i].request.verb)
			caller_print(&h->callers[i], "%s", text);
	if (h->owner) {
		char *lines = mem_str(text);

		h->owner->print(h->owner->arg, lines);
		free(lines);
	}
	while (strlen(log) + len >= sizeof(h->backlog)) {
		const char *next = strchrnul(log, '\n');

		next += *next != '\0';
		memmove(log, next, strlen(next) + 1);
	}
	memcpy(log + strlen(log), text, len + 1);
}

static void holder_say(struct holder *h, const char *prefix,
		       const struct err *err)
{
	char *line = mem_printf("%s%s\n", prefix, TEXT_PATH(err->msg));

	holder_print(h, line);
	free(line);
}

static bool holder_matches(const struct holder *h, const struct caller *c)
{
	return c->request.verb == HOLDER_MOUNT &&
	       c->request.storage == h->mounted.storage &&
	       c->request.options == h->mounted.options &&
	       (c->request.refresh == HOLDER_REFRESH_UNKNOWN ||
		c->request.refresh == h->mounted.refresh);
}

static bool holder_has_callers(const struct holder *h)
{
	for (unsigned i = 0; i < CALLERS_MAX; i++)
		if (h->callers[i].fd >= 0)
			return true;
	return false;
}

/* ---- the mount ---- */

static bool holder_works(const struct holder *h)
{
	return h->keeper_fd >= 0 && folder_is_mounted(&h->folder) &&
	       folder_has_all_roles(h->folder.state_dir);
}

/* To the keeper, this is the end of a task's command. */
static void holder_stop(struct holder *h)
{
	assert(h->state == HOLDER_STARTING || h->state == HOLDER_SERVING);
	h->state = HOLDER_STOPPING;
	run_task_note_ending(h->task_lock_fd);
	if (h->lock_fd >= 0)
		close(h->lock_fd);
	if (h->keeper_fd >= 0)
		shutdown(h->keeper_fd, SHUT_WR);
}

/* After a failure the caller waits for our end, and starts the next holder. */
static void holder_serve_mount(struct holder *h, struct caller *c)
{
	if (!holder_works(h)) {
		holder_print(h, WARNING "the last mount of this folder no "
					"longer works, and is stopped first\n");
		holder_stop(h);
		return;
	}
	if (!holder_matches(h, c)) {
		caller_print(c,
			     PREFIX "%s already shows %s, %s; run `acached "
				    "unmount` on it first, or choose another "
				    "folder\n",
			     TEXT_PATH(h->folder.path),
			     TEXT_PATH(h->o->storages->shown_ufs),
			     c->request.storage == h->mounted.storage
				     ? "but with other options"
				     : "which is another storage or server");
		caller_finish(c, RUN_FAILED);
		return;
	}
	if (c->request.credentials != h->mounted.credentials)
		caller_print(c, WARNING
			     "the environment has other credentials now, but "
			     "the mount keeps those of its start; to change "
			     "them, unmount and mount again\n");
	caller_finish(c, 0);
}

/* Fails only if the folder is in use.  The counters end with the mountpoint. */
static int holder_unmount(struct holder *h, struct err *err)
{
	struct summary counters = { 0 };
	int rv;

	summary_collect(&counters, h->folder.state_dir, "fuse");
	rv = folder_unmount(&h->folder, err);
	if (rv == -EBUSY)
		return rv;
	if (rv)
		holder_say(h, WARNING, err);
	if (h->keeper_fd >= 0)
		tasks_send_counters(h->keeper_fd, &counters);
	holder_stop(h);
	return 0;
}

static void holder_serve_unmount(struct holder *h, struct caller *c)
{
	struct err err;

	if (holder_unmount(h, &err) == 0)
		return;
	caller_print(c, PREFIX "%s\n", TEXT_PATH(err.msg));
	caller_finish(c, RUN_FAILED);
}

/* The cgroup comes first, since its last process may hand a file on. */
static void holder_obey_termination(struct holder *h)
{
	struct err err;

	if (!h->owner) {
		h->neighbour = cgroup_find_other(h->neighbour);
		if (!h->neighbour && !folder_has_open_files(&h->folder))
			holder_stop(h);
	} else if (holder_unmount(h, &err) && !h->was_refused) {
		h->was_refused = true;
		err_wrap(&err, -EBUSY, "waiting until the folder is free");
		holder_say(h, WARNING, &err);
	}
}

/* Returns whether any caller has learnt of the end.  A failed start concerns
 * those that have asked for it, and a stop those that unmount. */
static bool holder_conclude(struct holder *h)
{
	bool is_known = false;

	for (struct caller *c = h->callers; c < h->callers + CALLERS_MAX; c++) {
		is_known |= c->request.verb != 0;
		if (h->state == HOLDER_STARTING
			    ? holder_matches(h, c)
			    : h->folder.state_dir &&
				      c->request.verb == HOLDER_UNMOUNT)
			caller_finish(c, h->status);
	}
	return is_known;
}

static void holder_advance(struct holder *h)
{
	struct err err;

	for (struct caller *c = h->callers;
	     h->state == HOLDER_SERVING && c < h->callers + CALLERS_MAX; c++)
		if (c->request.verb == HOLDER_MOUNT)
			holder_serve_mount(h, c);
		else if (c->request.verb == HOLDER_UNMOUNT)
			holder_serve_unmount(h, c);
	if (h->state == HOLDER_STARTING &&
	    (h->owner ? h->is_terminated : !holder_has_callers(h)))
		holder_stop(h);
	if (h->state == HOLDER_SERVING && h->is_terminated)
		holder_obey_termination(h);
	/* A service manager restarts only a command that has ended. */
	if (h->state == HOLDER_SERVING && h->owner &&
	    !folder_has_all_roles(h->folder.state_dir))
		holder_stop(h);
	/* Another program, such as fusermount3, may have unmounted it. */
	if (h->state == HOLDER_SERVING &&
	    !folder_fuse_runs(h->folder.state_dir) &&
	    !folder_is_mounted(&h->folder))
		holder_stop(h);
	if (h->state == HOLDER_SERVING || h->keeper_fd >= 0)
		return;
	if (h->folder.state_dir && h->is_terminated && !h->status)
		folder_note_clean_end(&h->folder, true);
	if (h->task_lock_fd >= 0)
		close(h->task_lock_fd);
	h->task_lock_fd = -1;
	if (!h->folder.state_dir && h->found_bare_folder)
		(void)!folder_clear(h->folder.path, &err);
	h->state = holder_conclude(h) || h->owner || h->is_terminated ||
				   !h->status || !h->folder.state_dir
			   ? HOLDER_DONE
			   : HOLDER_FAILED;
}

/* ---- events ---- */

/* SIGKILL may follow.  So the keeper persists all writes from now on, and later
 * saves wait for the storage as after a warning signal. */
static void holder_hurry_writes(struct holder *h)
{
	run_task_note_terminated(h->task_lock_fd);
	if (h->warning.shared) {
		h->warning.failure = warning_begin(h->warning.shared);
		warning_take_event(h->warning.shared, WARNING_BEGUN);
	}
}

static void holder_on_termination(struct holder *h)
{
	struct signalfd_siginfo info;

	if (read(h->signal_fd, &info, sizeof(info)) != sizeof(info))
		return;
	h->is_terminated = true;
	h->was_refused = false;
	if (h->state == HOLDER_SERVING)
		holder_hurry_writes(h);
	if (h->state == HOLDER_SERVING && !h->owner)
		holder_print(h, WARNING "the mount has got SIGTERM, so it ends "
					"once no file is open and its cgroup "
					"has no other process\n");
}

static void holder_on_keeper(struct holder *h)
{
	struct task_message m;
	const ssize_t len = recv(h->keeper_fd, &m, sizeof(m), 0);
	struct err err;

	/* The keeper has not read our greeting.  Its messages still follow. */
	if (len < 0 && errno == ECONNRESET)
		return;
	if (len != sizeof(m)) {
		close(h->keeper_fd);
		h->keeper_fd = -1;
		spawn_wait(h->keeper);
		if (h->status >= 0)
			return;
		h->status = RUN_FAILED;
		err_set(&err, -EIO, HOLDER_KILLED, h->folder.path);
		holder_say(h, PREFIX, &err);
	} else if (m.type == TASK_TEXT) {
		holder_print(h, m.text);
	} else if (m.type == TASK_READY && h->state == HOLDER_STARTING) {
		h->state = HOLDER_SERVING;
		h->folder.state_dir = mem_str(m.text);
		h->task_lock_fd = run_task_lock(m.text);
		h->lock_fd = run_job_lock(m.text);
		h->backlog[0] = '\0';
		folder_identify(&h->folder);
		folder_note_clean_end(&h->folder, false);
		if (h->o->writable)
			task_warning_start(&h->warning, m.text);
		if (h->warning.shared)
			warning_limit_patience(h->warning.shared,
					       h->o->persist_ms);
		if (h->is_terminated)
			holder_hurry_writes(h);
		if (h->owner) {
			h->owner->ready(h->owner->arg);
			service_notify("READY=1");
		}
	} else if (m.type == TASK_UPLOADING) {
		service_extend_timeout();
	} else if (m.type == TASK_RESULT) {
		h->status = m.status;
	}
}

static void holder_on_caller(struct holder *h, struct caller *c)
{
	c->request.refresh = HOLDER_REFRESH_UNKNOWN;
	if (recv(c->fd, &c->request, sizeof(c->request), MSG_DONTWAIT) <
	    (ssize_t)offsetof(struct holder_request, refresh)) {
		caller_close(c);
		return;
	}
	caller_print(c, "%s", h->backlog);
	if (h->state == HOLDER_STOPPING)
		caller_print(c, "acached: waiting until the last mount of this "
				"folder has persisted its writes\n");
}

/* This need not be prompt, since the mountpoint sees a pending signal. */
static void holder_take_warning_signals(struct holder *h)
{
	static const struct timespec no_wait;
	char text[1024] = "";
	struct cli cli = { .errors = fmemopen(text, sizeof(text) - 1, "w"),
			   .group = run_usage.group,
			   .command = &run_usage };
	int number;

	if (!cli.errors)
		return;
	task_warning_check(&h->warning, &cli);
	while ((number = sigtimedwait(&h->warning_signals, NULL, &no_wait)) > 0)
		task_warning_on_signal(&h->warning, number);
	fclose(cli.errors);
	if (text[0])
		holder_print(h, text);
}

static int holder_poll_ms(const struct holder *h)
{
	if (h->state == HOLDER_SERVING)
		return h->is_terminated && !h->owner ? TERMINATED_CHECK_MS
						     : CHECK_MS;
	return h->owner ? CHECK_MS : -1;
}

static void holder_poll(struct holder *h)
{
	struct pollfd p[CALLERS_MAX + 3];
	struct pollfd *keeper = &p[CALLERS_MAX], *listener = keeper + 1;
	struct pollfd *signals = listener + 1;
	struct caller *unused = NULL;

	for (unsigned i = 0; i < CALLERS_MAX; i++) {
		p[i] = (struct pollfd){ h->callers[i].fd, POLLIN, 0 };
		if (!unused && p[i].fd < 0)
			unused = &h->callers[i];
	}
	*keeper = (struct pollfd){ h->keeper_fd, POLLIN, 0 };
	*listener = (struct pollfd){ unused ? h->listener : -1, POLLIN, 0 };
	*signals = (struct pollfd){ h->signal_fd, POLLIN, 0 };
	poll(p, ARRAY_SIZE(p), holder_poll_ms(h));
	if (signals->revents)
		holder_on_termination(h);
	for (unsigned i = 0; i < CALLERS_MAX; i++)
		if (p[i].revents)
			holder_on_caller(h, &h->callers[i]);
	if (unused && listener->revents)
		unused->fd = tasks_accept_user(listener->fd);
	else if (keeper->revents)
		holder_on_keeper(h);
}

/* ---- the process ---- */

/* Options may have relative paths, so the working directory stays, unless it
 * would keep another mount in use. */
static int holder_leave_mountpoint(struct err *err)
{
	struct mountpoint m;
	char cwd[PATH_MAX];

	if (!getcwd(cwd, sizeof(cwd)) || mountpoint_of(cwd, NULL, &m))
		return 0;
	mountpoint_close(&m);
	return chdir("/") ? err_set(err, -errno, "/: %m") : 0;
}

static int holder_fork_keeper(struct holder *h, struct err *err)
{
	const struct launcher_options alone = {
		.size = "1", .timeout_ms = h->o->launcher.timeout_ms
	};
	struct launcher l;
	int fd, listener;

	if (launcher_detect(&l, &alone, err))
		return err->code;
	setenv(PRIVATE_MOUNT_HELD, "1", 1);
	fd = tasks_connect(&l, h->o, &listener, err);
	if (fd < 0)
		return fd;
	h->keeper = fork();
	if (h->keeper < 0)
		return err_set(err, -errno, "fork: %m");
	if (h->keeper == 0) {
		keeper_main(h->o, &l, listener);
		_exit(0);
	}
	close(listener);
	h->keeper_fd = fd;
	return 0;
}

static int holder_take_signals(struct holder *h, struct err *err)
{
	sigset_t set;

	sigemptyset(&h->warning_signals);
	sigaddset(&h->warning_signals, SIGUSR1);
	sigaddset(&h->warning_signals, SIGUSR2);
	sigprocmask(SIG_BLOCK, &h->warning_signals, NULL);
	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	if (h->owner)
		sigaddset(&set, SIGINT);
	sigprocmask(SIG_BLOCK, &set, NULL);
	h->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	return h->signal_fd < 0 ? err_set(err, -errno, "signalfd: %m") : 0;
}

static int holder_main(const struct run_options *o,
		       const struct holder_request *r, int listener,
		       const struct holder_owner *owner)
{
	const struct fuse_mount m = { .point = o->storages->mountpoint };
	struct holder h = { .o = o,
			    .owner = owner,
			    .folder.path = m.point,
			    .listener = listener,
			    .found_bare_folder = !fuse_mount_exists(&m),
			    .mounted = *r,
			    .keeper_fd = -1,
			    .status = -1,
			    .lock_fd = -1,
			    .task_lock_fd = -1 };
	struct err err;

	for (unsigned i = 0; i < CALLERS_MAX; i++)
		h.callers[i].fd = -1;
	if (holder_take_signals(&h, &err) || holder_leave_mountpoint(&err) ||
	    holder_fork_keeper(&h, &err)) {
		h.status = RUN_FAILED;
		holder_say(&h, PREFIX, &err);
	}
	holder_poll(&h); /* accepts the first caller */
	while (h.state != HOLDER_DONE) {
		holder_poll(&h);
		holder_take_warning_signals(&h);
		holder_advance(&h);
		/* --persist-timeout limits the start and the stop. */
		if (owner && h.state != HOLDER_SERVING)
			service_extend_timeout();
	}
	close(listener);
	free(h.folder.state_dir);
	return h.status;
}

int holder_run(const struct run_options *o, const struct holder_request *r,
	       int listener, const struct holder_owner *owner)
{
	signals_init(SIGNALS_OF_WARNING);
	process_init(HOLDER_NAME);
	return holder_main(o, r, listener, owner);
}

/* It forks twice, since a notebook may kill all descendants of its kernel. */
int holder_start(const struct run_options *o, const struct holder_request *r,
		 int listener, struct err *err)
{
	pid_t pid = fork();

	if (pid == 0) {
		keeper_detach(listener, HOLDER_NAME);
		pid = fork();
		if (pid == 0)
			holder_main(o, r, KEEPER_LISTENER_FD, NULL);
		_exit(pid < 0);
	}
	if (pid < 0 || spawn_wait(pid) > 0)
		return err_set(err, -EAGAIN,
			       "cannot start a process; see `ulimit -u`");
	return 0;
}
