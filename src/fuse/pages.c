#include "fuse/pages.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"

struct drop {
	struct fs *fs;
	struct node *node;
	uint64_t id, version;
	struct task task;
	struct drop *next; /* of the node, which begins when this one ends */
	fs_done_fn done;
	void *arg;
	_Alignas(16) char stack[32 << 10]; /* of its process */
};

/* It shares our memory, and must not keep our other descriptors open. */
static int drop_in_child(void *arg)
{
	const struct drop *d = arg;
	const int device = d->fs->o.device;

	if (device > 0)
		close_range(0, (unsigned)device - 1, 0);
	close_range((unsigned)device + 1, ~0U, 0);
	session_drop_pages(device, d->id);
	return 0;
}

static ssize_t drop_on_pool(struct task *t)
{
	struct drop *d = container_of(t, struct drop, task);
	const pid_t pid = clone(drop_in_child, d->stack + sizeof(d->stack),
				CLONE_VM | CLONE_VFORK, d);

	if (pid < 0) /* rather that risk than old bytes */
		session_drop_pages(d->fs->o.device, d->id);
	while (pid > 0 && waitpid(pid, NULL, __WCLONE) < 0 && errno == EINTR)
		;
	return 0;
}

static void on_dropped(struct task *t);

static void begin_drop(struct drop *d)
{
	workpool_submit(d->fs->slow, d->fs->loop, &d->task, drop_on_pool,
			on_dropped);
}

static void on_dropped(struct task *t)
{
	struct drop *d = container_of(t, struct drop, task);
	struct node *n = d->node;

	/* Without an open it may have taken a later version meanwhile. */
	if (--n->dropping == 0 && n->s.version == d->version) {
		n->s.pages_old = false;
		nodes_save(&d->fs->nodes, n);
	}
	if (d->next)
		begin_drop(d->next);
	if (d->done)
		d->done(d->arg, 0);
	free(d);
}

void pages_drop(struct fs *fs, struct node *n, fs_done_fn done, void *arg)
{
	struct drop *d;

	session_expire_attrs(fs->o.device, n->s.id);
	if (!n->dropping && !open_files_count(&fs->open, n->s.id).all) {
		if (done)
			done(arg, 0);
		return;
	}
	d = mem_alloc(sizeof(*d));
	d->fs = fs;
	d->node = n;
	d->id = n->s.id;
	d->version = n->s.version;
	d->done = done;
	d->arg = arg;
	if (n->dropping++)
		n->last_drop->next = d;
	else
		begin_drop(d);
	n->last_drop = d;
}

/* Unless they are being dropped, it was opened when they were old already. */
void pages_released(struct fs *fs, struct node *n)
{
	if (!n->s.pages_old || n->dropping)
		return;
	n->s.pages_old = false;
	nodes_save(&fs->nodes, n);
}
