/*
 * Handlers for the FUSE requests that take, test and release file locks.
 *
 * A request that may release or downgrade a lock first commits the file, and
 * waits for all deferred commits, since the lock may protect other files.  Then
 * it tries the lock, and waits for it if the call is blocking.  Once it has the
 * lock, it revalidates the node through which the file is being written (if
 * that is another one), and then its own node.
 *
 * Any signal interrupts the wait for another holder; the other steps continue
 * unless the program exits.  If the commit fails, the request returns that
 * error, but an unlock still takes effect.
 *
 * The kernel releases no locks when a file is closed.  So FLUSH releases the
 * process's fcntl(2) locks on the file, and RELEASE all locks that were taken
 * through its file handle.  Read-only handles get no FLUSH.
 */
#include "fuse/write/lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

#include "base/mem.h"
#include "client/leases/locks.h"
#include "fuse/session/memory_file.h"
#include "fuse/session/wait.h"
#include "fuse/write/deferred.h"
#include "fuse/write/revalidate.h"
#include "fuse/write/writable.h"
#include "fuse/write/write_handle.h"

/* The handlers that lock_ops() has wrapped. */
static struct fuse_lowlevel_ops inner;

struct pending_lock {
	struct fs_writes *writes;
	struct wait wait; /* its `req` is NULL when the program has ended */
	fuse_ino_t node;
	struct lock_op op;
	bool blocking;       /* The call blocks until the lock is free. */
	enum lock_type type; /* requested */
	bool running;        /* `op` is in flight. */
	int failure;         /* of the commit before an unlock */
	struct fuse_file_info fi;
};

static void pending_lock_end(struct pending_lock *k, int code)
{
	fuse_req_t req = k->wait.req;

	wait_over(&k->wait);
	if (req && k->op.verb == LOCKS_RELEASE) {
		fuse_req_interrupt_func(req, NULL, NULL);
		inner.release(req, k->node, &k->fi);
	} else if (req && (!code || code == -EAGAIN || code == -ENOLCK)) {
		fuse_reply_err(req, -code);
	} else if (req) {
		fs_reply_error(req, k->node, "lock", code, NULL);
	}
	free(k);
}

static void run(struct pending_lock *k, enum lock_verb verb,
		enum lock_type type, void (*done)(struct lock_op *op, int code))
{
	if (!k->wait.req && type != LOCK_NONE) {
		pending_lock_end(k, -EINTR);
		return;
	}
	k->op.verb = verb;
	k->op.lock.range.type = type;
	k->op.done = done;
	k->running = true;
	locks_run(k->writes->locks, &k->op);
}

static struct pending_lock *pending_lock_of(struct lock_op *op)
{
	struct pending_lock *k = container_of(op, struct pending_lock, op);

	k->running = false;
	return k;
}

static void on_cancel(struct wait *w)
{
	struct pending_lock *k = container_of(w, struct pending_lock, wait);

	if (k->running)
		locks_cancel(&k->op);
}

static void on_hurry(struct wait *w)
{
	struct pending_lock *k = container_of(w, struct pending_lock, wait);

	if (k->running)
		locks_hurry(&k->op);
	else
		writable_hurry(k->writes, k->node, k);
}

/* ---- the steps of a request ---- */

static void on_unlocked(struct lock_op *op, int code)
{
	struct pending_lock *k = pending_lock_of(op);

	pending_lock_end(k, k->failure ? k->failure : code);
}

/* If the latest version cannot be shown, release the lock and fail. */
static void on_refreshed(void *arg, int result)
{
	struct pending_lock *k = arg;

	k->failure = result < 0 ? result : 0;
	if (k->failure)
		run(k, LOCKS_TRY, LOCK_NONE, on_unlocked);
	else
		pending_lock_end(k, 0);
}

/* An earlier holder may have committed or removed the file before the lease
 * invalidation has arrived.  The lock of a removed file carries no version. */
static void refresh(struct pending_lock *k, fuse_ino_t node, fs_done_fn done)
{
	const uint64_t version = view_id(k->writes->view, node);

	if (k->op.version != version) {
		leases_invalidate(k->writes->view->leases, version);
		session_expire_attrs(k->writes->env->device, node);
	}
	revalidate_node(k->writes, node, done, k);
}

static void on_writer_refreshed(void *arg, int result)
{
	struct pending_lock *k = arg;

	if (result < 0)
		on_refreshed(k, result);
	else
		refresh(k, k->node, on_refreshed);
}

static void on_locked(struct lock_op *op, int code)
{
	struct pending_lock *k = pending_lock_of(op);
	const fuse_ino_t written = write_handle_node(k->writes, k->node);

	if (code)
		pending_lock_end(k, code);
	else if (written != k->node)
		refresh(k, written, on_writer_refreshed);
	else
		refresh(k, k->node, on_refreshed);
}

static void on_signal(fuse_req_t, void *arg)
{
	on_cancel(&((struct pending_lock *)arg)->wait);
}

static void sleep_for_lock(struct lock_op *op, int)
{
	struct pending_lock *k = pending_lock_of(op);
	fuse_req_t req = k->wait.req;

	wait_over(&k->wait);
	run(k, LOCKS_WAIT, k->type, on_locked);
	if (req)
		fuse_req_interrupt_func(req, on_signal, k);
}

/* flock(2) gives up a shared lock before it waits for an exclusive one: else
 * two holders would wait for each other. */
static void on_tried(struct lock_op *op, int code)
{
	struct pending_lock *k = pending_lock_of(op);

	if (code != -EAGAIN || !k->blocking)
		on_locked(op, code);
	else if (op->lock.range.flock)
		run(k, LOCKS_TRY, LOCK_NONE, sleep_for_lock);
	else
		sleep_for_lock(op, 0);
}

static void on_all_committed(void *arg, int result)
{
	struct pending_lock *k = arg;

	if (!k->failure && result < 0)
		k->failure = result;
	if (k->type == LOCK_NONE)
		run(k, k->op.verb, LOCK_NONE, on_unlocked);
	else if (k->failure)
		pending_lock_end(k, k->failure);
	else
		run(k, LOCKS_TRY, k->type, on_tried);
}

static void on_committed(void *arg, int result)
{
	struct pending_lock *k = arg;

	k->failure = result < 0 ? result : 0;
	deferred_sync(k->writes, &(struct late_scope){ 0 }, on_all_committed,
		      k);
}

static void on_tested(struct lock_op *op, int code)
{
	struct pending_lock *k = pending_lock_of(op);
	const struct range_lock *r = &op->in_the_way.range;
	struct flock found = { .l_type = F_UNLCK };
	fuse_req_t req = code && code != -EAGAIN ? NULL : wait_take(&k->wait);

	if (code == -EAGAIN)
		found = (struct flock){
			.l_type = r->type == LOCK_SHARED ? F_RDLCK : F_WRLCK,
			.l_start = (off_t)r->first,
			.l_len = r->last == INT64_MAX
					 ? 0
					 : (off_t)(r->last - r->first + 1),
			.l_pid = (pid_t)op->in_the_way.pid,
		};
	if (req)
		fuse_reply_lock(req, &found);
	pending_lock_end(k, code);
}

/* ---- handlers ---- */

static struct lock_op op_of(fuse_req_t req, fuse_ino_t node,
			    const struct fuse_file_info *fi,
			    const struct flock *l)
{
	const struct range_lock range = {
		.ino = view_ino(view_of(req), node),
		.first = (uint64_t)l->l_start,
		.last = l->l_len ? (uint64_t)(l->l_start + (l->l_len - 1))
				 : INT64_MAX,
		.type = l->l_type == F_UNLCK   ? LOCK_NONE
			: l->l_type == F_RDLCK ? LOCK_SHARED
					       : LOCK_EXCLUSIVE,
	};

	return (struct lock_op){
		.verb = LOCKS_TRY,
		.lock = { .range = range,
			  .owner = fi->lock_owner,
			  .handle = fi->fh,
			  .pid = (uint32_t)l->l_pid },
	};
}

static void pending_lock_start(fuse_req_t req, fuse_ino_t node,
			       const struct fuse_file_info *fi,
			       const struct lock_op *op, bool blocking)
{
	struct pending_lock *k = mem_alloc(sizeof(*k));

	k->writes = writes_of(req);
	k->node = node;
	k->op = *op;
	k->fi = *fi;
	k->blocking = blocking;
	k->type = op->lock.range.type;
	k->wait.steadfast = true;
	k->wait.hurry = on_hurry;
	k->wait.watches_exit = op->verb == LOCKS_TRY && k->type == LOCK_NONE;
	if (wait_init(&k->wait, k->writes->env->loop, req, on_cancel))
		wait_begun(&k->wait);
	if (op->verb == LOCKS_TEST)
		run(k, LOCKS_TEST, k->type, on_tested);
	else if (k->type == LOCK_EXCLUSIVE)
		run(k, LOCKS_TRY, k->type, on_tried);
	else
		fs_commit(k->writes, node, on_committed, k);
}

static void lock_getlk(fuse_req_t req, fuse_ino_t node,
		       struct fuse_file_info *fi, struct flock *l)
{
	struct lock_op op = op_of(req, node, fi, l);

	op.verb = LOCKS_TEST;
	pending_lock_start(req, node, fi, &op, false);
}

/* Without a file handle, no RELEASE would ever free the lock. */
static void set_lock(fuse_req_t req, fuse_ino_t node,
		     const struct fuse_file_info *fi, const struct lock_op *op,
		     bool blocking)
{
	if (fi->fh)
		pending_lock_start(req, node, fi, op, blocking);
	else
		fuse_reply_err(req, ENOLCK);
}

static void lock_setlk(fuse_req_t req, fuse_ino_t node,
		       struct fuse_file_info *fi, struct flock *l, int blocking)
{
	const struct lock_op op = op_of(req, node, fi, l);

	set_lock(req, node, fi, &op, blocking);
}

static void lock_flock(fuse_req_t req, fuse_ino_t node,
		       struct fuse_file_info *fi, int how)
{
	const struct flock all = { .l_type = how & LOCK_UN   ? F_UNLCK
					     : how & LOCK_SH ? F_RDLCK
							     : F_WRLCK };
	struct lock_op op = op_of(req, node, fi, &all);

	op.lock.range.flock = true;
	set_lock(req, node, fi, &op, !(how & LOCK_NB));
}

static const struct flock unlock_all = { .l_type = F_UNLCK };

static void lock_flush(fuse_req_t req, fuse_ino_t node,
		       struct fuse_file_info *fi)
{
	const struct lock_op op = op_of(req, node, fi, &unlock_all);

	if (locks_has_work(writes_of(req)->locks, &op))
		pending_lock_start(req, node, fi, &op, false);
	else
		inner.flush(req, node, fi);
}

static void lock_release(fuse_req_t req, fuse_ino_t node,
			 struct fuse_file_info *fi)
{
	struct lock_op op = op_of(req, node, fi, &unlock_all);

	op.verb = LOCKS_RELEASE;
	if (locks_has_work(writes_of(req)->locks, &op))
		pending_lock_start(req, node, fi, &op, false);
	else
		inner.release(req, node, fi);
}

/* Replies EIO and returns true if this host has lost a lock on the file. */
static bool fail_if_lock_lost(fuse_req_t req, fuse_ino_t node)
{
	const struct fs_writes *writes = writes_of(req);
	const bool lost =
		locks_lost(writes->locks, view_ino(writes->view, node));

	if (lost)
		fuse_reply_err(req, EIO);
	return lost;
}

static void lock_write(fuse_req_t req, fuse_ino_t node, const char *buf,
		       size_t size, off_t off, struct fuse_file_info *fi)
{
	if (!fail_if_lock_lost(req, node))
		inner.write(req, node, buf, size, off, fi);
}

static void lock_fsync(fuse_req_t req, fuse_ino_t node, int datasync,
		       struct fuse_file_info *fi)
{
	if (!fail_if_lock_lost(req, node))
		inner.fsync(req, node, datasync, fi);
}

void lock_ops(struct fuse_lowlevel_ops *ops)
{
	inner = *ops;
	ops->getlk = lock_getlk;
	ops->setlk = lock_setlk;
	ops->flock = lock_flock;
	ops->flush = lock_flush;
	ops->release = lock_release;
	ops->write = lock_write;
	ops->fsync = lock_fsync;
}

uint64_t lock_session(const struct fs_writes *writes, uint64_t ino)
{
	return locks_session(writes->locks, ino);
}

int lock_start(struct fs_writes *writes)
{
	void *memory = memory_file_map(writes->env->memory, MEMORY_LOCKS,
				       LOCKS_MEMORY);

	if (!memory)
		return -errno;
	writes->locks = locks_new(writes->env->client, memory);
	return 0;
}
