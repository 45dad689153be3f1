/* Implements tasks.h. */
#include "cli/run/keeper/tasks.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "cli/run/processes.h"
#include "cli/run/run.h"
#include "runtime/system/id_map.h"

enum { FIRST_TASK = 2, CONNECT_TRIES = 3000, CONNECT_PAUSE_US = 10000 };

struct task_greeting {
	cpu_set_t cpus;
	char failure[512];       /* or empty */
	struct summary counters; /* only in a second greeting */
};

static bool is_our_user(int fd)
{
	struct ucred peer;
	socklen_t len = sizeof(peer);

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 &&
	       peer.uid == geteuid();
}

static struct sockaddr_un tasks_address(const struct launcher *l,
					const struct run_options *o)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	uint64_t hash = crc64nvme(0, l->job, strlen(l->job) + 1) + o->s3;

	for (unsigned i = 0; i < o->n_storages; i++) {
		const struct run_storage *s = &o->storages[i];

		hash = crc64nvme(hash, s->mountpoint,
				 strlen(s->mountpoint) + 1);
		hash = crc64nvme(hash, s->ufs, strlen(s->ufs) + 1);
	}
	snprintf(a.sun_path + 1, sizeof(a.sun_path) - 1,
		 "acached-run/%u/%016llx/%u", id_map_account(),
		 (unsigned long long)hash, l->node);
	return a;
}

/* Returns -1 if the address is taken.  The kernel names an empty one. */
static int tasks_listen(struct sockaddr_un *a, socklen_t *len)
{
	const int fd = socket(AF_UNIX,
			      SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0)
		return -1;
	if (bind(fd, (struct sockaddr *)a, *len) || listen(fd, SOMAXCONN)) {
		close(fd);
		return -1;
	}
	*len = sizeof(*a);
	getsockname(fd, (struct sockaddr *)a, len);
	return fd;
}

static int tasks_greet(int fd, const char *failure)
{
	struct task_greeting g = { 0 };

	sched_getaffinity(0, sizeof(g.cpus), &g.cpus);
	snprintf(g.failure, sizeof(g.failure), "%s", failure ? failure : "");
	send(fd, &g, sizeof(g), MSG_NOSIGNAL);
	return fd;
}

static int tasks_meet(struct sockaddr_un a, socklen_t len, int *listener,
		      struct err *err)
{
	const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return err_set(err, -errno, "cannot create a socket: %m");
	/* Another task may have bound the address, but not listen yet. */
	for (unsigned tries = 0;; usleep(CONNECT_PAUSE_US)) {
		*listener = tasks_listen(&a, &len);
		if (connect(fd, (struct sockaddr *)&a, len) == 0)
			break;
		if (errno != ECONNREFUSED || ++tries == CONNECT_TRIES)
			return err_set(err, -errno,
				       "cannot connect to the socket @%s: %m",
				       a.sun_path + 1);
	}
	return is_our_user(fd) ? fd
			       : err_set(err, -EACCES,
					 "another user has taken the socket "
					 "@%s; submit the job again",
					 a.sun_path + 1);
}

void tasks_report_end(int fd, int status)
{
	const uint16_t report = (uint16_t)status;

	send(fd, &report, status ? sizeof(report) : 1, MSG_NOSIGNAL);
	shutdown(fd, SHUT_WR);
}

int tasks_connect(const struct launcher *l, const struct run_options *o,
		  int *listener, struct err *err)
{
	const struct sockaddr_un a = tasks_address(l, o);
	const socklen_t len =
		l->local_tasks > 1 ? sizeof(a) : sizeof(a.sun_family);
	const int fd = tasks_meet(a, len, listener, err);

	return fd < 0 ? fd : tasks_greet(fd, o->launcher.failure);
}

int tasks_connect_to(const char *name, int *listener, struct err *err)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };

	snprintf(a.sun_path + 1, sizeof(a.sun_path) - 1, "%s", name);
	return tasks_meet(a, sizeof(a), listener, err);
}

void tasks_send_counters(int fd, const struct summary *counters)
{
	const struct task_greeting g = { .counters = *counters };

	send(fd, &g, sizeof(g), MSG_NOSIGNAL);
}

static bool tasks_send(int fd, const struct task_message *m)
{
	return send(fd, m, sizeof(*m), MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
}

/* A socket is writable only while it is mostly empty.  So this leaves room for
 * the other messages, and a suspended task delays the keeper only briefly. */
void tasks_tell(const struct tasks *t, const struct task_message *m)
{
	for (unsigned i = 0; i < t->arrived; i++) {
		struct pollfd p = { .fd = t->fds[i], .events = POLLOUT };

		if (poll(&p, 1, 1000) > 0 && tasks_send(p.fd, m))
			break;
	}
}

static ssize_t tasks_write(void *tasks, const char *text, size_t len)
{
	struct task_message m = { .type = TASK_TEXT };

	snprintf(m.text, sizeof(m.text), "%.*s", (int)len, text);
	fputs(m.text, stderr);
	tasks_tell(tasks, &m);
	return (ssize_t)len;
}

void tasks_init(struct tasks *t, int listener, unsigned expected)
{
	*t = (struct tasks){
		.listener = listener,
		.expected = expected,
		.fds = mem_array(expected, sizeof(*t->fds)),
		.running =
			mem_array(FIRST_TASK + expected, sizeof(*t->running)),
		.errors = fopencookie(
			t, "w",
			(cookie_io_functions_t){ .write = tasks_write }),
	};
	setlinebuf(t->errors);
	sched_getaffinity(0, sizeof(t->cpus), &t->cpus);
	tasks_poll(t, -1, 0);
}

void tasks_stop_listening(struct tasks *t)
{
	if (t->listener >= 0)
		close(t->listener);
	t->listener = -1;
}

int tasks_accept_user(int listener)
{
	int fd;

	while ((fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0 &&
	       !is_our_user(fd))
		close(fd);
	return fd;
}

static void tasks_accept(struct tasks *t)
{
	int fd;

	while (t->listener >= 0 && (fd = tasks_accept_user(t->listener)) >= 0) {
		t->running[FIRST_TASK + t->arrived] =
			(struct pollfd){ .fd = fd, .events = POLLIN };
		t->fds[t->arrived++] = fd;
		if (t->last.type != TASK_TEXT)
			tasks_send(fd, &t->last);
		if (t->arrived == t->expected)
			tasks_stop_listening(t);
	}
}

/* Returns false if the task has ended instead. */
static bool tasks_receive(struct tasks *t, int fd)
{
	struct task_greeting g;
	const ssize_t len = recv(fd, &g, sizeof(g), MSG_DONTWAIT);
	uint16_t status = RUN_FAILED; /* of a task that has died */

	t->succeeded += len == 1;
	if (len == sizeof(status))
		memcpy(&status, &g, sizeof(status));
	if (len != 1 && len != sizeof(g))
		t->status = MAX(t->status, status);
	if (len != sizeof(g))
		return false;
	if (g.failure[0] && !t->failure.code)
		err_set(&t->failure, -EIO, "a task cannot start: %.*s",
			(int)sizeof(g.failure), g.failure);
	t->counters = g.counters;
	CPU_OR(&g.cpus, &g.cpus, &t->cpus);
	if (!CPU_EQUAL(&g.cpus, &t->cpus))
		processes_set_cpus(&g.cpus);
	t->cpus = g.cpus;
	return true;
}

bool tasks_poll(struct tasks *t, int fd, int ms)
{
	struct pollfd *p = t->running;

	p[0] = (struct pollfd){ .fd = t->listener, .events = POLLIN };
	p[1] = (struct pollfd){ .fd = fd, .events = POLLIN };
	if (poll(p, FIRST_TASK + t->arrived, ms) <= 0)
		return false;
	for (unsigned i = FIRST_TASK; i < FIRST_TASK + t->arrived; i++)
		if (p[i].revents && !tasks_receive(t, p[i].fd)) {
			p[i].fd = -1;
			t->ended++;
		}
	tasks_accept(t);
	return p[1].revents;
}

bool tasks_remain(struct tasks *t)
{
	tasks_poll(t, -1, 0);
	return t->ended < t->arrived;
}

pid_t tasks_pid(const struct tasks *t, unsigned task)
{
	struct ucred peer = { 0 };
	socklen_t len = sizeof(peer);

	(void)getsockopt(t->fds[task], SOL_SOCKET, SO_PEERCRED, &peer, &len);
	return peer.pid;
}

void tasks_announce(struct tasks *t, const struct task_message *m)
{
	tasks_accept(t);
	t->last = *m;
	for (unsigned i = 0; i < t->arrived; i++)
		tasks_send(t->fds[i], m);
}
