/* Implements server.h, with systemd's protocols for readiness and for stored
 * descriptors. */
#include "csi/mountpoints/server.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/managed.h"
#include "launch/spawn.h"
#include "runtime/loop/watch.h"
#include "runtime/memory/memory.h"
#include "runtime/system/io.h"
#include "runtime/system/syscalls.h"

#define PID_DIGITS 10
#define OOM_FILE   "/proc/self/oom_score_adj"

extern char **environ;

struct server {
	void *owner;
	void (*ready)(void *owner, struct descriptors d);
	void (*exited)(void *owner, const char *failure);
	pid_t pid;
	struct sys_process process;
	int socket;
	struct watch *exit_watch, *socket_watch;
	struct descriptors received;
	char status[sizeof(((struct err *)0)->msg)];
};

void descriptors_close(struct descriptors *d)
{
	if (d->device >= 0)
		close(d->device);
	if (d->memory >= 0)
		close(d->memory);
	*d = DESCRIPTORS_NONE;
}

bool descriptors_are_broken(const struct descriptors *d)
{
	struct pollfd p = { .fd = d->device };

	return poll(&p, 1, 0) > 0 && (p.revents & (POLLERR | POLLNVAL));
}

/* ---- the OOM killer ---- */

static char server_oom_score[16]; /* empty: the servers inherit ours */

static int server_set_oom_score(const char *score)
{
	const int fd = open(OOM_FILE, O_WRONLY | O_CLOEXEC);
	int rv;

	if (fd < 0)
		return -errno;
	rv = io_write(fd, score, strlen(score));
	close(fd);
	return rv;
}

int server_protect_parent(void)
{
	const int fd = open(OOM_FILE, O_RDONLY | O_CLOEXEC);
	ssize_t n;

	if (fd < 0)
		return -errno;
	n = io_read_at(fd, server_oom_score, sizeof(server_oom_score) - 1, 0);
	close(fd);
	return n < 0 ? (int)n : server_set_oom_score("-1000");
}

/* ---- the command line and the environment ---- */

struct words {
	char **at; /* NULL-terminated */
	size_t n;
};

/* Takes ownership of `word`, and returns it. */
static char *words_add(struct words *w, char *word)
{
	w->at = mem_resize(w->at, w->n + 2, sizeof(*w->at));
	w->at[w->n++] = word;
	w->at[w->n] = NULL;
	return word;
}

static bool has_prefix(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) == 0;
}

/* Listeners and secrets are not inherited. */
static bool server_inherits_key(const char *key)
{
	static const char *const prefixes[] = {
		"host.", "fuse.", "audit.", "debug.", "log.", "metadata."
	};

	for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
		if (has_prefix(key, prefixes[i]))
			return strcmp(key, "fuse.http") != 0;
	return false;
}

/* The memory.limit with which a fuse process gets its share of ours. */
static uint64_t server_memory_limit(const struct server_options *o)
{
	const struct memory_budget all =
		memory_budget(o->config->memory_limit, "");
	const uint64_t share = (all.worker + all.mountpoint) / o->share;
	const uint64_t scale =
		MEMORY_LEAST / memory_budget(MEMORY_LEAST, "").mountpoint;

	return share * scale < MEMORY_LEAST ? MEMORY_LEAST : share * scale;
}

static void server_arguments(struct words *w, const struct server_options *o)
{
	const struct record *r = o->record;

	words_add(w, mem_str("acached"));
	words_add(w, mem_str("--role=fuse"));
	words_add(w, mem_str("--volume"));
	if (!o->create)
		words_add(w, mem_str("--takeover"));
	words_add(w, mem_str("--config=/dev/null"));
	words_add(w, mem_printf("--state=%s", r->dir));
	words_add(w, mem_printf("--token-file=%s/token", r->dir));
	words_add(w, mem_printf("--master=%s", o->masters));
	words_add(w, mem_printf("--set=memory.limit=%" PRIu64 "K",
				server_memory_limit(o) >> 10));
	/* An audit log must outlive the mountpoint's directory. */
	if (!o->config->audit_dir[0])
		words_add(w,
			  mem_printf("--set=audit.dir=%s/audit", o->state_dir));
	for (size_t i = 0; i < CONFIG_N_KEYS; i++) {
		const struct config_source *key = &o->config->sources[i];

		if (server_inherits_key(config_docs[i].name) && key->text[0] &&
		    strcmp(key->where, "default") != 0)
			words_add(w,
				  mem_printf("--set=%s=%s", config_docs[i].name,
					     key->text));
	}
	if (r->options[0])
		words_add(w, mem_printf("-o%s", r->options));
	words_add(w, mem_str("--"));
	words_add(w, mem_str(r->point));
	words_add(w, mem_str(r->path));
}

/* Returns the digits of LISTEN_PID, which only the child can fill in. */
static char *server_environment(struct words *w, const struct server_options *o)
{
	for (char **e = environ; *e; e++)
		if (has_prefix(*e, "ACACHED_TEST_") ||
		    !(has_prefix(*e, "ACACHED_") || has_prefix(*e, "LISTEN_") ||
		      has_prefix(*e, "NOTIFY_SOCKET=")))
			words_add(w, mem_str(*e));
	/* The directory's own path may be too long for a socket address. */
	words_add(w, mem_printf("NOTIFY_SOCKET=/proc/self/cwd/%s.notify",
				o->name));
	words_add(w, mem_printf("LISTEN_FDS=%d", o->held.device < 0 ? 0 : 2));
	words_add(w,
		  mem_str("LISTEN_FDNAMES=" MANAGED_DEVICE ":" MANAGED_MEMORY));
	return words_add(w, mem_printf("LISTEN_PID=%0*d", PID_DIGITS, 0)) +
	       strlen("LISTEN_PID=");
}

/* ---- starting ---- */

struct server_launch {
	struct words argv, envp;
	char *pid_digits;
	pid_t parent;
	int dir;
	struct descriptors held;
};

/* It makes only system calls: other threads may have held locks at the fork. */
[[noreturn]] static void server_exec(const struct server_launch *l)
{
	const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	const int above = SPAWN_FIRST_FD + 2;
	const int device = fcntl(l->held.device, F_DUPFD_CLOEXEC, above);
	const int memory = fcntl(l->held.memory, F_DUPFD_CLOEXEC, above);
	pid_t pid = getpid();
	sigset_t none;

	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != l->parent || fchdir(l->dir) < 0)
		_exit(EXIT_FAILURE);
	if (server_oom_score[0])
		server_set_oom_score(server_oom_score);
	for (int i = PID_DIGITS; i-- > 0; pid /= 10)
		l->pid_digits[i] = (char)('0' + pid % 10);
	dup2(null, STDIN_FILENO);
	dup2(null, STDOUT_FILENO);
	if (l->held.device >= 0 && (dup2(device, SPAWN_FIRST_FD) < 0 ||
				    dup2(memory, SPAWN_FIRST_FD + 1) < 0))
		_exit(EXIT_FAILURE);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	execve("/proc/self/exe", l->argv.at, l->envp.at);
	_exit(EXIT_FAILURE);
}

static int server_listen(struct server *s, int dir, const char *name)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };

	snprintf(a.sun_path, sizeof(a.sun_path), "/proc/self/fd/%d/%s.notify",
		 dir, name);
	unlink(a.sun_path);
	s->socket =
		socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (s->socket < 0 ||
	    bind(s->socket, (const struct sockaddr *)&a, sizeof(a)) < 0)
		return -errno;
	return 0;
}

static int server_fork(struct server *s, int dir,
		       const struct server_options *o)
{
	struct server_launch l = { .parent = getpid(),
				   .dir = dir,
				   .held = o->held };
	int rv;

	server_arguments(&l.argv, o);
	l.pid_digits = server_environment(&l.envp, o);
	s->pid = fork();
	if (s->pid == 0)
		server_exec(&l);
	rv = s->pid < 0 ? -errno : sys_process_open(&s->process, s->pid);
	if (rv && s->pid > 0) {
		kill(s->pid, SIGKILL);
		spawn_wait(s->pid);
	}
	config_list_free(l.argv.at);
	config_list_free(l.envp.at);
	return rv;
}

/* ---- notifications and the exit ---- */

/* Takes ownership of `fd`, which may be -1. */
static void server_take_notification(struct server *s, const char *text, int fd)
{
	struct descriptors *d = &s->received;

	if (strstr(text, "\nFDNAME=" MANAGED_DEVICE "\n") && d->device < 0)
		d->device = fd;
	else if (strstr(text, "\nFDNAME=" MANAGED_MEMORY "\n") && d->memory < 0)
		d->memory = fd;
	else if (fd >= 0)
		close(fd);
	if (has_prefix(text, "STATUS="))
		snprintf(s->status, sizeof(s->status), "%.*s",
			 (int)sizeof(s->status) - 1, text + strlen("STATUS="));
	if (strcmp(text, "READY=1") != 0)
		return;
	if (d->device < 0 || d->memory < 0) {
		snprintf(s->status, sizeof(s->status),
			 "its descriptors did not arrive");
		server_signal(s, SIGKILL);
		return;
	}
	s->ready(s->owner, *d);
	*d = DESCRIPTORS_NONE;
}

/* Returns false if no notification is waiting. */
static bool server_receive(struct server *s)
{
	alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
	char text[1024];
	struct iovec iov = { text, sizeof(text) - 1 };
	struct msghdr msg = { .msg_iov = &iov,
			      .msg_iovlen = 1,
			      .msg_control = control,
			      .msg_controllen = sizeof(control) };
	const ssize_t n = recvmsg(s->socket, &msg, MSG_CMSG_CLOEXEC);
	const struct cmsghdr *c = n < 0 ? NULL : CMSG_FIRSTHDR(&msg);
	int fd = -1;

	if (n < 0)
		return false;
	if (c && c->cmsg_type == SCM_RIGHTS &&
	    c->cmsg_len >= CMSG_LEN(sizeof(fd)))
		memcpy(&fd, CMSG_DATA(c), sizeof(fd));
	text[n] = '\0';
	server_take_notification(s, text, fd);
	return true;
}

static void server_on_notification(void *owner, int, unsigned)
{
	while (server_receive(owner))
		;
}

static void server_free(struct server *s)
{
	if (s->exit_watch) {
		watch_free(s->exit_watch);
		watch_free(s->socket_watch);
	}
	sys_process_close(&s->process);
	if (s->socket >= 0)
		close(s->socket);
	descriptors_close(&s->received);
	free(s);
}

static void server_on_exit(void *owner, int, unsigned)
{
	struct server *s = owner;
	int status = -1;

	if (!sys_process_wait(&s->process, 0))
		return;
	while (server_receive(s))
		;
	if (waitpid(s->pid, &status, WNOHANG) == 0)
		return;
	if (!s->status[0])
		snprintf(s->status, sizeof(s->status), "its process %s %d",
			 WIFSIGNALED(status) ? "was killed by signal"
					     : "exited with status",
			 WIFSIGNALED(status) ? WTERMSIG(status)
					     : WEXITSTATUS(status));
	s->exited(s->owner, status ? s->status : NULL);
	server_free(s);
}

int server_start(struct server **out, struct loop *loop,
		 const struct server_options *o, struct err *err)
{
	const int dir = open(o->record->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rv = dir < 0 ? -errno : 0;
	struct server *s = mem_alloc(sizeof(*s));

	*s = (struct server){ .owner = o->owner,
			      .ready = o->ready,
			      .exited = o->exited,
			      .process.fd = -1,
			      .socket = -1,
			      .received = DESCRIPTORS_NONE };
	if (!rv)
		rv = server_listen(s, dir, o->name);
	if (!rv)
		rv = server_fork(s, dir, o);
	if (dir >= 0)
		close(dir);
	if (rv) {
		server_free(s);
		return err_set(err, rv, "cannot start a process in %s: %s",
			       o->record->dir, err_text(rv));
	}
	s->socket_watch = watch_new(loop, s->socket, server_on_notification, s);
	s->exit_watch = watch_new(loop, s->process.fd, server_on_exit, s);
	watch_set(s->socket_watch, WATCH_READ);
	watch_set(s->exit_watch, WATCH_READ);
	*out = s;
	return 0;
}

void server_signal(struct server *s, int signal)
{
	sys_process_signal(&s->process, signal);
}
