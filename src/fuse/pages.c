#include "fuse/pages.h"

#include <errno.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"

enum { LOOK_MS = 1, MISPLACED_MS = 2000 };

struct drop {
	struct fs *fs;
	uint64_t id;
	struct task task;
	fs_done_fn done;
	void *arg;

	/* Of all pages. */
	struct node *node;
	uint64_t version;
	struct drop *next; /* of the node, which begins when this one ends */

	/* Of a misplaced append: the bytes from `from` on, but for the page
	 * that begins at `last`; then that one. */
	uint64_t from, last;
	_Atomic pid_t at_last; /* its process, once that is so far; else 0 */
	struct workpool *thread;
	struct timer look;
	uint64_t until_ms;

	_Alignas(16) char stack[32 << 10]; /* of its process */
};

static void tell_kernel(struct drop *d)
{
	const int device = d->fs->o.device;

	if (d->node) {
		session_drop_pages(device, d->id, 0, 0);
		return;
	}
	if (d->from < d->last)
		session_drop_pages(device, d->id, d->from, d->last - d->from);
	/* Another thread may have learnt the length, and read the file's last
	 * page, after the kernel had chosen the offset. */
	session_drop_pages(device, d->id, d->last + (uint64_t)getpagesize(), 0);
	d->at_last = gettid();
	session_drop_pages(device, d->id, d->last, 1);
}

/* It shares our memory, and must not keep our other descriptors open. */
static int drop_in_child(void *arg)
{
	struct drop *d = arg;
	const int device = d->fs->o.device;

	if (device > 0)
		close_range(0, (unsigned)device - 1, 0);
	close_range((unsigned)device + 1, ~0U, 0);
	tell_kernel(d);
	return 0;
}

static ssize_t drop_on_pool(struct task *t)
{
	struct drop *d = container_of(t, struct drop, task);
	const pid_t pid = clone(drop_in_child, d->stack + sizeof(d->stack),
				CLONE_VM | CLONE_VFORK, d);

	if (pid < 0) /* rather that risk than old bytes */
		tell_kernel(d);
	while (pid > 0 && waitpid(pid, NULL, __WCLONE) < 0 && errno == EINTR)
		;
	return 0;
}

static struct drop *drop_new(struct fs *fs, const struct node *n,
			     fs_done_fn done, void *arg)
{
	struct drop *d = mem_alloc(sizeof(*d));

	d->fs = fs;
	d->id = n->s.id;
	d->done = done;
	d->arg = arg;
	return d;
}

/* ---- all pages ---- */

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
	d = drop_new(fs, n, done, arg);
	d->node = n;
	d->version = n->s.version;
	if (n->dropping++)
		n->last_drop->next = d;
	else
		begin_drop(d);
	n->last_drop = d;
}

void pages_hide_length(struct fs *fs, const struct node *n)
{
	if (n->dropping || n->misplaced)
		session_expire_attrs(fs->o.device, n->s.id);
}

/* Unless they are being dropped, it was opened when they were old already. */
void pages_released(struct fs *fs, struct node *n)
{
	if (!n->s.pages_old || n->dropping)
		return;
	n->s.pages_old = false;
	nodes_save(&fs->nodes, n);
}

/* ---- those of a misplaced append ---- */

/*
 * The page in which a write ends is of one of two kinds, and the request does
 * not tell which.  If it was valid before, it is not locked, and has to go
 * before the answer.  Else nobody can read it, but it stays locked until the
 * answer.  So the write goes on when the drop has ended, or sleeps at that
 * page.
 */
static bool sleeps_at_last(const struct drop *d)
{
	const pid_t pid = d->at_last;
	char path[32], line[128];
	const char *state = NULL;
	FILE *stat;

	if (!pid)
		return false;
	snprintf(path, sizeof(path), "/proc/%d/stat", pid);
	stat = fopen(path, "re");
	if (stat && fgets(line, sizeof(line), stat))
		state = strrchr(line, ')');
	if (stat)
		fclose(stat);
	return !state || strncmp(state, ") D", 3) == 0;
}

static void let_write_go_on(struct drop *d)
{
	const fs_done_fn done = d->done;

	if (!done)
		return;
	d->done = NULL;
	nodes_get(&d->fs->nodes, d->id)->misplaced = false;
	done(d->arg, 0);
}

static void on_look(struct timer *t)
{
	struct drop *d = container_of(t, struct drop, look);

	if (!sleeps_at_last(d) && loop_now_ms(d->fs->loop) < d->until_ms) {
		loop_timer_start(d->fs->loop, &d->look, LOOK_MS, on_look);
		return;
	}
	let_write_go_on(d);
}

static void on_misplaced_dropped(struct task *t)
{
	struct drop *d = container_of(t, struct drop, task);

	loop_timer_stop(&d->look);
	if (d->thread)
		workpool_close(d->thread);
	let_write_go_on(d);
	free(d);
}

/* Each has a thread of its own.  Any other drop may sleep at a page that this
 * write has locked, also that of the append before. */
void pages_drop_misplaced(struct fs *fs, struct node *n,
			  const struct pages_append *append, fs_done_fn done,
			  void *arg)
{
	const uint64_t page = (uint64_t)getpagesize();
	const struct open_counts opens = open_files_count(&fs->open, n->s.id);
	struct drop *d;

	session_expire_attrs(fs->o.device, n->s.id);
	if (opens.all == opens.direct) {
		done(arg, 0);
		return;
	}
	d = drop_new(fs, n, done, arg);
	n->misplaced = true;
	d->from = append->end < append->offset ? append->end : append->offset;
	d->last = (append->offset + append->len - 1) / page * page;
	d->until_ms = loop_now_ms(fs->loop) + MISPLACED_MS;
	list_init(&d->look.link);
	loop_timer_start(fs->loop, &d->look, LOOK_MS, on_look);
	workpool_submit(workpool_new(&d->thread, "pages", 1) ? fs->slow
							     : d->thread,
			fs->loop, &d->task, drop_on_pool, on_misplaced_dropped);
}
