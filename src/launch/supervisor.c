/*
 * Implements supervisor.h.
 *
 * To notice an unmount from outside, the supervisor polls
 * `/proc/self/mountinfo`, and checks `/dev/fuse` for a hang-up after each
 * change.  Polling the device itself would wake it for every FUSE request.
 */

#include "launch/supervisor.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/child.h"
#include "launch/service.h"
#include "launch/signals.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"
#include "runtime/system/mountinfo.h"
#include "runtime/system/rlimits.h"

#define LOG_MODULE "supervisor"
#include "runtime/report/log.h"

#define SLOW_MS    20000 /* a start that lasts so long is told of */
#define DRAIN_MS   timeout_scaled(10000)
#define SETTLED_MS 1000 /* a child that served so long starts afresh */
/* To notice by itself that it is over. */
#define UNMOUNT_MS timeout_scaled(2000)

struct supervisor {
	const struct supervisor_options *o;
	struct child children[SUPERVISOR_CHILDREN];
	int signals, mounts;
	bool announced;
	bool stopping;
	bool in_callback; /* `begin` or `request` is running. */
	bool stop_wanted; /* A signal has asked for it. */
	int stop_at;      /* index of the child that is being ended */
	struct err *err;
	int rv;
};

static bool is_command(const struct child *c)
{
	return c->spec->command;
}

static struct child *end_of(struct supervisor *s)
{
	return s->children + s->o->n;
}

/* From here on children are ended, the last first. */
static void stop(struct supervisor *s)
{
	if (s->stopping)
		return;
	s->stopping = true;
	service_notify("STOPPING=1");
	s->stop_at = (int)s->o->n - 1;
}

static bool others_remain(struct supervisor *s, const struct child *c)
{
	const struct child *other;

	for (other = s->children; other < end_of(s); other++)
		if (other != c && other->state != CHILD_OVER)
			return true;
	return false;
}

/* The role is not needed any more. */
static void on_over(struct supervisor *s, struct child *c)
{
	log_info("child process is no longer needed", "child=%s",
		 c->spec->name);
	c->state = CHILD_OVER;
	s->o->ending(s->o->owner);
	if (!others_remain(s, c))
		stop(s);
}

/* The first reason counts: later ones are its consequences. */
static void give_up(struct supervisor *s, struct child *c, const char *how)
{
	if (c->spec->can_be_over && s->o->abandon && s->announced &&
	    others_remain(s, c)) {
		log_error("giving up on the mountpoint; the other roles go on",
			  "how=\"%s\" last_error=\"%s\" fix=\"%s\"", how,
			  c->reason, "mount it again with acached --role=fuse");
		s->o->abandon(s->o->owner);
		on_over(s, c);
		return;
	}
	if (c->spec->can_be_over && s->o->abandons_last && s->announced)
		s->o->abandon(s->o->owner);
	if (s->rv == 0) {
		s->rv = err_set(s->err, -ECHILD, "%s %s%s%s%s", c->spec->name,
				how, c->reason[0] ? ": " : "", c->reason,
				c->spec->command ? "" : rlimits_advice());
		log_error("giving up on a child process", "child=%s how=%s",
			  c->spec->name, how);
	}
	stop(s);
}

static void kill_child(struct child *c, int signal)
{
	if (c->pid > 0)
		kill(c->pid, signal);
}

static void allow_drain(struct child *c)
{
	const unsigned ms = c->spec->drain_ms;

	c->kill_ms = clock_now_ms() + (ms ? ms : DRAIN_MS);
}

static void ask_to_end(struct child *c)
{
	kill_child(c, is_command(c) ? SIGKILL : signals_for_stop());
	allow_drain(c);
}

static bool is_over(struct supervisor *s, const struct child *c)
{
	return c->spec->can_be_over && s->o->is_over(s->o->owner);
}

static void on_delay(struct supervisor *s, struct child *c)
{
	if (!c->asked && !is_over(s, c))
		return;
	allow_drain(c);
	service_extend_timeout();
}

static void start(struct supervisor *s, struct child *c)
{
	int rv;

	c->reason[0] = '\0';
	c->killed = c->slow = false;
	c->state = CHILD_STARTING;
	c->started_ms = clock_now_ms();
	c->kill_ms = child_ready_by(c);
	rv = child_spawn(c, s->o->program);
	if (rv && c->on_trial) {
		c->pid = 0;
		c->state = CHILD_SUSPENDED;
		snprintf(c->failure, sizeof(c->failure),
			 "cannot be started: %s", err_text(rv));
		return;
	}
	if (rv) {
		c->pid = 0;
		give_up(s, c, "cannot be started");
		return;
	}
	c->starts++;
	log_debug("child started", "child=%s pid=%d", c->spec->name,
		  (int)c->pid);
}

static bool may_start(struct supervisor *s, const struct child *c)
{
	const struct child *other;

	if (c->state != CHILD_WAITING || clock_now_ms() < c->start_ms)
		return false;
	for (other = s->children; other < end_of(s); other++)
		if (c->starts == 0 && c->spec->after &&
		    strcmp(other->spec->name, c->spec->after) == 0)
			return other->state ==
			       (is_command(other) ? CHILD_OVER : CHILD_READY);
	return true;
}

static void start_due(struct supervisor *s)
{
	struct child *c;

	for (c = s->children; c < end_of(s) && !s->stopping; c++)
		if (may_start(s, c))
			start(s, c);
}

/* "ready", once, when everybody is. */
static void announce(struct supervisor *s)
{
	char *all = mem_str(""), *more;
	struct child *c;

	for (c = s->children; c < end_of(s); c++) {
		if (c->spec->initial == CHILD_OVER)
			continue;
		if (c->state != (is_command(c) ? CHILD_OVER : CHILD_READY))
			break;
		if (is_command(c))
			continue;
		more = mem_printf("%s%s%s", all, *all ? " " : "", c->addresses);
		free(all);
		all = more;
	}
	if (c == end_of(s)) {
		s->announced = true;
		s->o->ready(s->o->owner, all);
	}
	free(all);
}

static void on_ready(struct child *c, const char *addresses)
{
	c->state = CHILD_READY;
	c->ready_ms = clock_now_ms();
	c->kill_ms = 0;
	c->failures = 0;
	if (c->starts > 1)
		log_info("child ready again", "child=%s pid=%d starts=%u",
			 c->spec->name, (int)c->pid, c->starts);
	free(c->addresses);
	c->addresses = mem_str(addresses);
}

static void set_reason(struct child *c, const char *why)
{
	snprintf(c->reason, sizeof(c->reason), "%.500s", why);
}

static void read_ctl(struct supervisor *s, struct child *c)
{
	char packet[1024];
	ssize_t n;

	while (c->ctl >= 0) {
		n = recv(c->ctl, packet, sizeof(packet) - 1, MSG_DONTWAIT);
		if (n < 0 && errno == EAGAIN)
			return;
		if (n <= 0) { /* its end; its status comes by SIGCHLD */
			close(c->ctl);
			c->ctl = -1;
			return;
		}
		packet[n] = '\0';
		if (packet[0] == 'R' && c->state == CHILD_STARTING)
			on_ready(c, packet + 1);
		else if (packet[0] == 'D')
			on_delay(s, c);
		else if (packet[0] == 'E')
			set_reason(c, packet + 1);
		else if (packet[0] == 'W' && !s->announced)
			s->o->warn(s->o->owner, packet + 1);
	}
}

/* What a command wrote: warnings for the user, and its last line is the reason
 * if it failed. */
static void read_words(struct supervisor *s, struct child *c)
{
	static const char mark[] = "warning: ";
	char text[4096], *line, *save, *warning;
	ssize_t n;

	if (c->words < 0)
		return;
	n = pread(c->words, text, sizeof(text) - 1, 0);
	close(c->words);
	c->words = -1;
	text[n > 0 ? n : 0] = '\0';
	for (line = strtok_r(text, "\n", &save); line;
	     line = strtok_r(NULL, "\n", &save)) {
		set_reason(c, line);
		warning = strstr(line, mark);
		if (warning)
			s->o->warn(s->o->owner, warning + strlen(mark));
	}
}

/* A role that should have lived on. */
static void on_death(struct supervisor *s, struct child *c, int status)
{
	const bool was_ready = c->state == CHILD_READY;
	const bool settled =
		was_ready && clock_now_ms() - c->ready_ms >= SETTLED_MS;
	char how[64];

	child_describe_end(c, status, how, sizeof(how));
	log_warn("child died", "child=%s how=\"%s\" last_error=\"%s\"",
		 c->spec->name, how, c->reason);
	if (WIFSIGNALED(status) && WTERMSIG(status) == SIGBUS) {
		c->disk_failed = true;
		log_warn("the disk of the state directory may be failing",
			 "child=%s effect=\"it restarts with "
			 "metadata.cache-disk off\"",
			 c->spec->name);
	}
	if (was_ready)
		c->down_ms = clock_now_ms();
	c->state = CHILD_WAITING;
	c->start_ms = clock_now_ms() + child_next_pause(c, settled);
	if (was_ready && child_dies_too_often(c))
		give_up(s, c, "crashes too often");
	else if (!was_ready && child_failed_enough(c, status))
		give_up(s, c, how);
}

static void on_command_end(struct supervisor *s, struct child *c, int status)
{
	char how[64];

	read_words(s, c);
	c->state = CHILD_OVER;
	child_describe_end(c, status, how, sizeof(how));
	if (status != 0)
		give_up(s, c, how);
}

static void on_trial_end(struct child *c, int status)
{
	char how[64];

	child_describe_end(c, status, how, sizeof(how));
	snprintf(c->failure, sizeof(c->failure), "%s%s%s", how,
		 c->reason[0] ? ": " : "", c->reason);
	c->state = CHILD_SUSPENDED;
}

static void on_end(struct supervisor *s, struct child *c, int status)
{
	read_ctl(s, c);
	if (c->ctl >= 0)
		close(c->ctl);
	c->ctl = -1;
	c->pid = 0;
	c->kill_ms = 0;
	if (c->state == CHILD_OVER || s->stopping)
		c->state = CHILD_OVER;
	else if (c->state == CHILD_SUSPENDED)
		return;
	else if (c->on_trial)
		on_trial_end(c, status);
	else if (is_command(c))
		on_command_end(s, c, status);
	else if (is_over(s, c))
		on_over(s, c);
	else
		on_death(s, c, status);
}

static void reap(struct supervisor *s)
{
	struct child *c;
	int status;
	pid_t pid;

	for (c = s->children; c < end_of(s); c++)
		if (c->pid > 0 && waitpid(c->pid, &status, WNOHANG) == c->pid)
			on_end(s, c, status);
	/* Process 1 inherits orphans.  A callback waits for its own children.
	 */
	while (getpid() == 1 && !s->in_callback &&
	       (pid = waitpid(-1, &status, WNOHANG)) > 0)
		for (c = s->children; c < end_of(s); c++)
			if (c->pid == pid)
				on_end(s, c, status);
}

static void on_signals(struct supervisor *s)
{
	struct child *c;
	int number;

	while ((number = signals_next(s->signals))) {
		if (number == SIGHUP)
			for (c = s->children; c < end_of(s); c++)
				kill_child(c, SIGHUP);
		if (number == SIGHUP || number == SIGCHLD)
			continue;
		if (!s->stopping && !s->stop_wanted) {
			log_info("shutting down", "signal=%d", number);
			if (s->o->orphaned && signals_parent_has_died())
				s->o->orphaned(s->o->owner);
			s->stop_wanted = true;
			if (!s->in_callback)
				stop(s);
			continue;
		}
		stop(s);
		/* A second signal stops everything immediately. */
		for (c = s->children; c < end_of(s); c++)
			kill_child(c, SIGKILL);
	}
	reap(s);
}

/* The mounts of this machine have changed. */
static void on_mounts(struct supervisor *s)
{
	struct child *c;

	for (c = s->children; c < end_of(s); c++)
		if (is_over(s, c) && !c->kill_ms && c->pid > 0)
			c->kill_ms = clock_now_ms() +
				     (c->spec->over_ms ? c->spec->over_ms
						       : UNMOUNT_MS);
		else if (is_over(s, c) && c->state == CHILD_WAITING)
			on_over(s, c);
}

static void begin_to_end(struct supervisor *s, struct child *c)
{
	if (c->asked)
		return;
	c->asked = true;
	if (c->spec->can_be_over && c->state != CHILD_OVER)
		s->o->ending(s->o->owner);
	c->state = CHILD_OVER;
	if (c->pid > 0)
		ask_to_end(c);
}

/* Ends one after the other, the last first; false when all are gone. */
static bool still_ending(struct supervisor *s)
{
	struct child *c;

	for (; s->stop_at >= 0; s->stop_at--) {
		c = &s->children[s->stop_at];
		begin_to_end(s, c);
		if (c->pid > 0)
			return true;
	}
	return false;
}

static uint64_t slow_at(const struct supervisor *s, const struct child *c)
{
	return c->started_ms + (s->o->slow_ms ? s->o->slow_ms : SLOW_MS);
}

/* Who waits for `ready` learns for whom. */
static void tell_slow(struct supervisor *s)
{
	const uint64_t now = clock_now_ms();
	struct child *c;
	char *what;

	for (c = s->children; c < end_of(s); c++) {
		if (c->state != CHILD_STARTING || c->slow ||
		    now < slow_at(s, c))
			continue;
		c->slow = true;
		what = mem_printf(
			"%s is not ready after %u s; still waiting%s%s",
			c->spec->name, (unsigned)((now - c->started_ms) / 1000),
			c->reason[0] ? ": " : "", c->reason);
		log_warn("child process is slow to start",
			 "child=%s last_error=\"%s\"", c->spec->name,
			 c->reason);
		if (!s->announced)
			s->o->warn(s->o->owner, what);
		free(what);
	}
}

static void kill_due(struct supervisor *s)
{
	const uint64_t now = clock_now_ms();
	struct child *c;

	for (c = s->children; c < end_of(s); c++) {
		if (c->pid <= 0 || !c->kill_ms || now < c->kill_ms)
			continue;
		log_warn("child killed after a timeout",
			 "child=%s pid=%d state=%s", c->spec->name, (int)c->pid,
			 c->state == CHILD_STARTING ? "starting" : "stopping");
		c->killed = c->state == CHILD_STARTING;
		c->kill_ms = 0;
		kill_child(c, SIGKILL);
	}
}

/* Whether the child starts at its `start_ms`.  That time may have come since
 * start_due() looked at the clock. */
static bool start_is_scheduled(struct supervisor *s, const struct child *c,
			       uint64_t now)
{
	return c->state == CHILD_WAITING && !s->stopping &&
	       (c->start_ms > now || may_start(s, c));
}

/* Until the next start or kill. */
static int timeout(struct supervisor *s)
{
	const uint64_t now = clock_now_ms();
	uint64_t until = now + 3600000, at;
	struct child *c;

	for (c = s->children; c < end_of(s); c++) {
		at = until;
		if (c->pid > 0 && c->kill_ms)
			at = c->kill_ms;
		else if (start_is_scheduled(s, c, now))
			at = c->start_ms;
		if (c->state == CHILD_STARTING && !c->slow &&
		    slow_at(s, c) < at)
			at = slow_at(s, c);
		if (at < until)
			until = at;
	}
	return until <= now ? 0 : (int)(until - now);
}

/* Returns whether `fd` is readable. */
static bool turn(struct supervisor *s, int fd, int most_ms)
{
	struct pollfd p[3 + SUPERVISOR_CHILDREN];
	const int ms = timeout(s);
	unsigned i;

	p[0] = (struct pollfd){ .fd = s->signals, .events = POLLIN };
	p[1] = (struct pollfd){ .fd = s->mounts, .events = POLLPRI };
	for (i = 0; i < s->o->n; i++)
		p[2 + i] = (struct pollfd){ .fd = s->children[i].ctl,
					    .events = POLLIN };
	p[2 + s->o->n] = (struct pollfd){ .fd = fd, .events = POLLIN };
	if (poll(p, 3 + s->o->n, ms < most_ms ? ms : most_ms) < 0)
		return false;
	for (i = 0; i < s->o->n; i++)
		if (p[2 + i].revents)
			read_ctl(s, &s->children[i]);
	if (p[0].revents)
		on_signals(s);
	if (p[1].revents && !s->stopping)
		on_mounts(s);
	tell_slow(s);
	kill_due(s);
	return p[2 + s->o->n].revents != 0;
}

/* ---- handovers ---- */

struct child_status supervisor_child(const struct supervisor *s, unsigned i)
{
	const struct child *c = &s->children[i];

	return (struct child_status){ .state = c->state,
				      .pid = c->pid,
				      .ctl = c->ctl,
				      .on_trial = c->on_trial,
				      .failure = c->failure };
}

bool supervisor_is_running(const struct supervisor *s)
{
	return !s->stopping;
}

bool supervisor_is_serving(const struct supervisor *s)
{
	return s->announced && !s->stopping && !s->stop_wanted;
}

bool supervisor_turn(struct supervisor *s, int fd, unsigned ms)
{
	start_due(s);
	return turn(s, fd, (int)ms);
}

void supervisor_suspend(struct supervisor *s, unsigned i)
{
	struct child *c = &s->children[i];

	if (c->state == CHILD_READY) {
		kill_child(c, c->spec->restart_signal);
		c->kill_ms = clock_now_ms() + c->spec->restart_ms;
	} else if (c->pid > 0) {
		kill(-c->pid, SIGKILL); /* A script may have children. */
		kill_child(c, SIGKILL);
	}
	c->state = CHILD_SUSPENDED;
	while (c->pid > 0)
		supervisor_turn(s, -1, INT_MAX);
}

void supervisor_try(struct supervisor *s, unsigned i)
{
	struct child *c = &s->children[i];

	assert(c->pid == 0);
	if (s->stopping)
		return;
	c->on_trial = true;
	start(s, c);
}

void supervisor_resume(struct supervisor *s, unsigned i)
{
	struct child *c = &s->children[i];

	c->on_trial = false;
	c->failure[0] = '\0';
	if (c->state != CHILD_SUSPENDED)
		return;
	c->state = CHILD_WAITING;
	c->start_ms = c->down_ms = clock_now_ms();
	c->failures = 0;
	if (!c->addresses) /* It has served under another supervisor. */
		c->addresses = mem_str("");
}

void supervisor_retire(struct supervisor *s, unsigned i)
{
	assert(s->children[i].pid == 0);
	supervisor_resume(s, i);
	s->children[i].state = CHILD_OVER;
}

void supervisor_await_starts(struct supervisor *s)
{
	struct child *c;

	for (c = s->children; c < end_of(s); c++)
		while (!s->stopping && (c->state == CHILD_WAITING ||
					c->state == CHILD_STARTING))
			supervisor_turn(s, -1, CHILD_LAST_PAUSE_MS);
}

void supervisor_leave(struct supervisor *s, const struct err *err)
{
	unsigned i;

	for (i = 0; i < s->o->n; i++)
		supervisor_retire(s, i);
	if (err)
		s->rv = err_set(s->err, err->code, "%s", err->msg);
	stop(s);
}

static void call_owner(struct supervisor *s,
		       void (*callback)(void *owner, struct supervisor *s))
{
	if (!callback || s->stopping)
		return;
	s->in_callback = true;
	callback(s->o->owner, s);
	s->in_callback = false;
	if (s->stop_wanted)
		stop(s);
}

static struct child child_of(const struct supervised *spec)
{
	struct child c = {
		.spec = spec, .state = spec->initial, .ctl = -1, .words = -1
	};

	if (c.state == CHILD_READY) {
		c.pid = spec->pid;
		c.ctl = spec->ctl;
		c.addresses = mem_str("");
	}
	return c;
}

/* ---- the main loop ---- */

static void run(struct supervisor *s)
{
	const int *request_fd = s->o->request_fd;

	reap(s); /* An adopted child may have exited already. */
	call_owner(s, s->o->begin);
	while (!s->stopping) {
		start_due(s);
		if (!s->announced && !s->stopping)
			announce(s);
		if (!s->stopping &&
		    turn(s, request_fd ? *request_fd : -1, INT_MAX))
			call_owner(s, s->o->request);
	}
	while (still_ending(s))
		turn(s, -1, INT_MAX);
}

int supervisor_run(const struct supervisor_options *o, struct err *err)
{
	struct supervisor s = { .o = o, .announced = o->announced, .err = err };
	sigset_t before;
	unsigned i;

	assert(o->n <= SUPERVISOR_CHILDREN);
	sigprocmask(SIG_BLOCK, NULL, &before);
	s.signals = signals_open(SIGCHLD);
	if (s.signals < 0)
		return err_set(err, -errno, "signalfd: %m");
	s.mounts = open(MOUNTINFO_OWN, O_RDONLY | O_CLOEXEC);
	for (i = 0; i < o->n; i++)
		s.children[i] = child_of(&o->children[i]);
	run(&s);
	for (i = 0; i < o->n; i++) {
		free(s.children[i].addresses);
		if (s.children[i].ctl >= 0)
			close(s.children[i].ctl);
		if (s.children[i].words >= 0)
			close(s.children[i].words);
	}
	if (s.mounts >= 0)
		close(s.mounts);
	close(s.signals);
	sigprocmask(SIG_SETMASK, &before, NULL);
	return s.rv;
}
