/*
 * Implements pager.h.
 *
 * A thread that waits for its own mountpoint would keep a killed fuse process
 * from exiting, so each batch gets a process, as in session/invalidate.h.  The
 * process exits as soon as it has requested the reads, so it does not keep the
 * mountpoint busy while the data is fetched.
 */
#include "fuse/read/pager.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/mem.h"
#include "runtime/system/syscalls.h"
#include "runtime/threads/workpool_growing.h"

#ifdef __SANITIZE_THREAD__ /* See session/invalidate.c. */
int __clone(int (*fn)(void *), void *stack, int flags, void *arg, ...);
#define clone __clone
#endif

#define UNIT       (UINT64_C(1) << 20)
#define LENGTH_MAX (UINT64_C(1) << 40) /* bounds the table of units */
/* No program combines these. */
#define HELPER_FLAGS (O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_DSYNC)

enum {
	/* The lengths of READs that come from the default window.  Shorter ones
	 * mean MADV_RANDOM, and longer ones need no help. */
	FAULT_MIN = 16 << 10,
	FAULT_MAX = 256 << 10,
	CALL_MIN = FAULT_MAX / 2, /* the kernel's default window */
	UNIT_IS_READ = UNIT / 4 * 3,

	BATCH_MIN = 2, /* units */
	BATCH_MAX = 32,
	/* A longer burst would widen the worker's read-ahead, so that a partial
	 * load would fetch more. */
	BATCH_MAX_UNGRANTED = 16,
	BATCH_SHARE = 8,
	WHOLE_SHARE = 3,

	HELPERS = 8,
	DEPTH_MAX = 32, /* of a file below the mountpoint */
};

struct pager_file {
	uint64_t n_units, n_read;
	bool has_failed;
	uint32_t bytes[]; /* of each unit, from faults and batches */
};

struct pager_batch {
	struct pager *pager;
	struct task task;
	fuse_ino_t node;        /* 0: this slot is free. */
	uint64_t from, to;      /* bytes */
	char *names[DEPTH_MAX]; /* from the file upwards */
	unsigned depth;
	_Atomic pid_t helper;
	atomic_bool is_admitted;
};

struct pager {
	const struct fs_view *view;
	struct direct_io *direct_io;
	struct workpool *pool; /* NULL until it is needed */
	struct map files;      /* struct pager_file, by node */
	struct pager_batch batches[HELPERS];
};

struct pager *pager_new(const struct fs_view *view, struct direct_io *direct)
{
	struct pager *p = mem_alloc(sizeof(*p));

	p->view = view;
	p->direct_io = direct;
	map_init(&p->files);
	return p;
}

void pager_watch(struct pager *p, fuse_ino_t node, uint64_t length)
{
	const uint64_t n_units = (least(length, LENGTH_MAX) + UNIT - 1) / UNIT;
	struct pager_file *f;

	if (!p->view->env->o.mountpoint || map_get(&p->files, node))
		return;
	f = mem_alloc(sizeof(*f) + n_units * sizeof(f->bytes[0]));
	f->n_units = n_units;
	map_put(&p->files, node, f);
}

void pager_forget(struct pager *p, fuse_ino_t node)
{
	free(map_remove(&p->files, node));
}

/* ---- the helper, which shares our memory and makes only system calls ---- */

/* Any name may have become a symbolic link or a FIFO. */
static int pager_helper_open(const struct pager_batch *b)
{
	int fd = open(b->pager->view->env->o.mountpoint, O_PATH | O_CLOEXEC);

	for (unsigned i = b->depth; fd >= 0 && i--;)
		fd = openat(fd, b->names[i],
			    O_NOFOLLOW | O_CLOEXEC |
				    (i ? O_PATH | O_DIRECTORY : HELPER_FLAGS));
	return fd;
}

static int pager_helper_main(void *arg)
{
	struct pager_batch *b = arg;
	int fd;

	sys_close_range(0, ~0U);
	b->helper = sys_gettid();
	fd = pager_helper_open(b);
	if (fd < 0 || !b->is_admitted)
		return 0;
	/* A kernel may cut each call to the descriptor's window, which this
	 * doubles.  Since Linux 5.10, it leaves at least CALL_MIN.  The second
	 * call fills the gap that a narrow window leaves.  Calls for present
	 * pages do nothing. */
	(void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
	for (uint64_t at = b->from; at < b->to; at += 2 * CALL_MIN) {
		(void)readahead(fd, (off_t)at, UNIT - at % UNIT);
		(void)readahead(fd, (off_t)at + CALL_MIN, CALL_MIN);
	}
	return 0;
}

/* ---- batches ---- */

/* On the pool's thread. */
static ssize_t pager_batch_run(struct task *t)
{
	struct pager_batch *b = container_of(t, struct pager_batch, task);
	alignas(16) char stack[32 << 10];
	const pid_t pid = clone(pager_helper_main, stack + sizeof(stack),
				CLONE_VM | CLONE_VFORK, b);

	b->helper = 0; /* before another process can get that id */
	while (pid > 0 && waitpid(pid, NULL, __WCLONE) < 0 && errno == EINTR)
		;
	return 0;
}

/* Returns the index of the caller's batch, or -1. */
static int pager_find_helper(const struct pager *p, fuse_req_t req)
{
	const pid_t caller = fuse_req_ctx(req)->pid;

	for (int i = 0; caller && i < HELPERS; i++)
		if (p->batches[i].helper == caller)
			return i;
	return -1;
}

/* A request has the ids of the PID namespace that mounted.  If that is not
 * ours, another program may have a helper's id. */
bool pager_is_helper(const struct pager *p, fuse_req_t req, int flags)
{
	return (flags & HELPER_FLAGS) == HELPER_FLAGS &&
	       fuse_req_ctx(req)->uid == geteuid() &&
	       pager_find_helper(p, req) >= 0;
}

bool pager_admit_helper(struct pager *p, fuse_req_t req, fuse_ino_t node)
{
	const int i = pager_find_helper(p, req);

	if (i < 0 || p->batches[i].node != node || !map_get(&p->files, node) ||
	    view_has_backing(p->view, node))
		return false;
	p->batches[i].is_admitted = true;
	return true;
}

static void pager_batch_end(struct task *t)
{
	struct pager_batch *b = container_of(t, struct pager_batch, task);
	struct pager_file *f = map_get(&b->pager->files, b->node);

	assert(b->node && !b->helper);
	if (f && !b->is_admitted)
		f->has_failed = true;
	while (b->depth)
		free(b->names[--b->depth]);
	b->is_admitted = false;
	b->node = 0;
}

static bool pager_batch_find_path(struct pager_batch *b)
{
	const struct fs_view *view = b->pager->view;
	uint64_t id = view_id(view, b->node);
	char *name;

	while (id != view->root && b->depth < DEPTH_MAX &&
	       (name = names_copy_name(&view->names, id, &id)))
		b->names[b->depth++] = name;
	return id == view->root;
}

static void pager_batch_start(struct pager_batch *b)
{
	struct pager *p = b->pager;

	if (pager_batch_find_path(b) &&
	    (p->pool || !workpool_new_growing(&p->pool, "pager", 1, HELPERS)))
		workpool_submit(p->pool, p->view->env->loop, &b->task,
				pager_batch_run, pager_batch_end);
	else
		pager_batch_end(&b->task);
}

/* ---- choosing a batch ---- */

static bool pager_unit_is_read(const struct pager_file *f, uint64_t unit)
{
	return f->bytes[unit] >= UNIT_IS_READ;
}

static void pager_unit_add(struct pager_file *f, uint64_t unit, uint64_t len)
{
	assert(unit < f->n_units);
	if (pager_unit_is_read(f, unit))
		return;
	f->bytes[unit] += (uint32_t)len;
	f->n_read += pager_unit_is_read(f, unit);
}

/* Returns how many units are worth requesting from `unit` on.  The holes that a
 * random reader has left are not, as each would take a READ. */
static uint64_t pager_units_ahead(const struct pager_file *f, uint64_t unit,
				  uint64_t limit)
{
	uint64_t behind = 0, ahead = 1;

	if (pager_unit_is_read(f, unit))
		return 0;
	while (behind < least(unit, limit * BATCH_SHARE) &&
	       pager_unit_is_read(f, unit - behind - 1))
		behind++;
	if (behind && f->n_read >= f->n_units / WHOLE_SHARE)
		behind = 2 * f->n_read;
	limit = least(least(behind / BATCH_SHARE, limit), f->n_units - unit);
	while (ahead < limit && !f->bytes[unit + ahead])
		ahead++;
	return ahead;
}

void pager_note_read(struct pager *p, const struct pager_read *r)
{
	struct pager_file *f = map_get(&p->files, r->node);
	const uint64_t unit = r->offset / UNIT;
	struct pager_batch *b = p->batches;
	uint64_t ahead;

	if (!f || f->has_failed || unit >= f->n_units || r->len < FAULT_MIN ||
	    r->len > FAULT_MAX)
		return;
	pager_unit_add(f, unit, r->len);
	ahead = pager_units_ahead(
		f, unit, r->is_granted ? BATCH_MAX : BATCH_MAX_UNGRANTED);
	while (b < p->batches + HELPERS && b->node)
		b++;
	if (ahead < BATCH_MIN || b == p->batches + HELPERS)
		return;
	/* The pages are charged to our cgroup, which may be small. */
	if (!direct_io_has_memory_of(p->direct_io, r->req))
		return;
	for (uint64_t i = 0; i < ahead; i++)
		pager_unit_add(f, unit + i, UNIT);
	b->pager = p;
	b->node = r->node;
	b->from = r->offset / FAULT_MAX * FAULT_MAX;
	b->to = (unit + ahead) * UNIT;
	pager_batch_start(b);
}
