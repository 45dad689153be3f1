/* Implements probe.h. */
#include "csi/node/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/loop/watch.h"
#include "runtime/system/syscalls.h"

/* In memory that is shared with the child. */
struct probe_result {
	int code;
	struct statfs st;
};

struct probe_child {
	struct list link;
	dev_t device;
	pid_t pid;
	struct sys_process process;
	struct watch *exit;
	struct probe_result *result;
	struct list probes;
};

void prober_init(struct prober *p, struct loop *loop)
{
	p->loop = loop;
	list_init(&p->children);
}

bool probe_is_disconnected(int code)
{
	return code == -ENOTCONN || code == -ECONNABORTED;
}

/* In the child.  The parent has threads, so it only makes system calls. */
static int probe_ask(const struct probe *p, pid_t parent, struct statfs *out)
{
	struct statx st;
	int fd;

	sys_close_range(0, ~0U);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		return -ECHILD;
	fd = open(p->path, O_PATH | O_NOFOLLOW);
	if (fd < 0 || statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st))
		return errno == ENOENT ? -EXDEV : -errno;
	if (makedev(st.stx_dev_major, st.stx_dev_minor) != p->device)
		return -EXDEV;
	return fstatfs(fd, out) ? -errno : 0;
}

static int probe_join_child(struct prober *prober, struct probe *p);

static void probe_on_exit(void *owner, int, unsigned)
{
	struct probe_child *c = owner;
	struct list *link;
	struct probe *p;

	if (!sys_process_wait(&c->process, 0))
		return;
	waitpid(c->pid, NULL, WNOHANG);
	watch_free(c->exit);
	sys_process_close(&c->process);
	list_remove(&c->link);
	while ((link = list_pop_front(&c->probes))) {
		p = list_entry(link, struct probe, link);
		/* Another volume of this device was unpublished meanwhile. */
		if (c->result->code == -EXDEV && !p->started_child &&
		    probe_join_child(p->prober, p) == 0)
			continue;
		loop_timer_stop(&p->timer);
		p->done(p, c->result->code, &c->result->st);
	}
	munmap(c->result, sizeof(*c->result));
	free(c);
}

static int probe_fork(const struct probe *p, struct probe_child *c)
{
	const pid_t parent = getpid();
	int rv;

	c->result->code = -EINTR; /* if the child is killed */
	c->pid = fork();
	if (c->pid < 0)
		return -errno;
	if (c->pid == 0) {
		c->result->code = probe_ask(p, parent, &c->result->st);
		_exit(0);
	}
	rv = sys_process_open(&c->process, c->pid);
	if (rv)
		kill(c->pid, SIGKILL);
	return rv;
}

static int probe_join_new_child(struct prober *prober, struct probe *p)
{
	void *shared =
		mmap(NULL, sizeof(struct probe_result), PROT_READ | PROT_WRITE,
		     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	struct probe_child *c;
	int rv;

	if (shared == MAP_FAILED)
		return -errno;
	c = mem_alloc(sizeof(*c));
	c->device = p->device;
	c->result = shared;
	rv = probe_fork(p, c);
	if (rv) {
		munmap(shared, sizeof(*c->result));
		free(c);
		return rv;
	}
	c->exit = watch_new(prober->loop, c->process.fd, probe_on_exit, c);
	watch_set(c->exit, WATCH_READ);
	p->started_child = true;
	list_init(&c->probes);
	list_push_back(&c->probes, &p->link);
	list_push_back(&prober->children, &c->link);
	return 0;
}

static int probe_join_child(struct prober *prober, struct probe *p)
{
	struct probe_child *c;

	for (struct list *l = prober->children.next; l != &prober->children;
	     l = l->next) {
		c = list_entry(l, struct probe_child, link);
		if (c->device == p->device) {
			list_push_back(&c->probes, &p->link);
			return 0;
		}
	}
	return probe_join_new_child(prober, p);
}

static void probe_on_timer(struct timer *t)
{
	struct probe *p = container_of(t, struct probe, timer);

	list_remove(&p->link);
	p->done(p, p->code, NULL);
}

void probe_start(struct prober *prober, struct probe *p, probe_fn done)
{
	int rv;

	p->done = done;
	p->prober = prober;
	p->started_child = false;
	list_init(&p->link);
	list_init(&p->timer.link);
	rv = probe_join_child(prober, p);
	p->code = rv ? rv : -ETIMEDOUT;
	loop_timer_start(prober->loop, &p->timer, rv ? 0 : p->timeout_ms,
			 probe_on_timer);
}
