/* Inspects the closing process to decide whether its close(2) commits. */
#include "fuse/write/commit_on_close.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuse/write/deferred.h"
#include "fuse/write/write_handle.h"
#include "runtime/system/proc.h"
#include "runtime/system/proc_refusals.h"
#include "runtime/system/syscalls.h"

enum {
	SHELL_FDS = 10,
	/* /proc blocks for a process in execve(2) until its close returns. */
	SCAN_TIMEOUT_MS = 500,
	/* A scan that only lacks CPU time gets this many more timeouts. */
	SCAN_EXTENSIONS = 2,
};

/* A scan of a process's descriptors, which runs on a thread pool. */
struct fd_scan {
	struct fs_writes *writes;
	fuse_ino_t node;
	uint64_t ino;
	pid_t pid;
	fs_done_fn done; /* NULL: the scan timed out, and the close continued */
	void *arg;
	_Atomic pid_t thread; /* that runs the scan, or 0 */
	unsigned extensions;
	struct task task;
	struct timer timeout;
};

/* The kernel's lock owner is a scrambled address of the descriptor table. */
pid_t commit_on_close_author(fuse_req_t req, const struct fuse_file_info *fi)
{
	const pid_t thread = fuse_req_ctx(req)->pid;

	return thread ? thread : -(pid_t)(fi->lock_owner & INT32_MAX);
}

void commit_on_close_note_author(struct fs_writes *writes, fuse_ino_t node,
				 pid_t author)
{
	struct node *n = nodes_get(&writes->view->nodes, node);
	unsigned i;

	if (!n)
		return;
	if (!n->write_handle || !write_handle_is_dirty(n->write_handle))
		n->n_authors = 0;
	for (i = 0; i < n->n_authors && i < NODE_AUTHORS; i++)
		if (n->authors[i] == author)
			return;
	if (n->n_authors < NODE_AUTHORS)
		n->authors[n->n_authors] = author;
	if (n->n_authors <= NODE_AUTHORS)
		n->n_authors++;
	write_handle_save_authors(n);
}

/* An OPEN names no lock owner.  Without any author every close commits, so an
 * unknown opener need not keep the first write from naming the process. */
void commit_on_close_note_opener(struct fs_writes *writes, const struct node *n,
				 pid_t thread)
{
	if (thread || n->n_authors)
		commit_on_close_note_author(writes, n->s.id, thread);
}

/* No signal is sent. */
static bool is_thread_of(pid_t process, pid_t thread)
{
	return sys_tgkill(process, thread, 0) == 0 || errno != ESRCH;
}

/* Unknown if the author has exited or is a kernel thread. */
static bool is_other_process(pid_t closer, pid_t author)
{
	if (closer < 0 && author < 0)
		return closer != author;
	return closer > 0 && author > 0 && !is_thread_of(closer, author) &&
	       sched_getscheduler(author) >= 0 && is_thread_of(closer, closer);
}

/* Whether the closing process certainly made none of the edits. */
static bool is_bystander(const struct node *n, pid_t closer)
{
	if (!n->n_authors || n->n_authors > NODE_AUTHORS)
		return false;
	for (unsigned i = 0; i < n->n_authors; i++)
		if (!is_other_process(closer, n->authors[i]))
			return false;
	return true;
}

/* A deferred commit covers the edits of all authors so far. */
static void commit_or_defer(struct fs_writes *writes, fuse_ino_t node,
			    fs_done_fn done, void *arg)
{
	struct node *n = nodes_get(&writes->view->nodes, node);

	if (!n || !deferred_close(writes, n)) {
		fs_commit(writes, node, done, arg);
		return;
	}
	n->n_authors = 0;
	write_handle_save_authors(n);
	done(arg, 0);
}

/* Uses cached attributes only, so it sends no request to this mountpoint. */
static bool identify(const char *path, struct statx *out)
{
	return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, out) == 0;
}

/* Whether the process has the file open for writing, which the mode of the link
 * in /proc shows. */
static ssize_t scan_on_pool(struct task *t)
{
	struct fd_scan *l = container_of(t, struct fd_scan, task);
	struct statx ours, its;
	struct stat link;
	char dir[32], path[48];
	int fd;

	atomic_store(&l->thread, sys_gettid());
	if (!identify(l->writes->env->o.mountpoint, &ours))
		return false;
	snprintf(dir, sizeof(dir), "/proc/%d/fd", l->pid);
	for (fd = 0; fd < SHELL_FDS && !proc_is_refused(dir, REFUSAL_OF_FILE);
	     fd++) {
		snprintf(path, sizeof(path), "%s/%d", dir, fd);
		if (lstat(path, &link) || readlink(path, &(char){ 0 }, 1) < 0)
			proc_refusal_note(dir, REFUSAL_OF_FILE, errno);
		else if ((link.st_mode & S_IWUSR) && identify(path, &its) &&
			 its.stx_ino == l->ino &&
			 its.stx_dev_major == ours.stx_dev_major &&
			 its.stx_dev_minor == ours.stx_dev_minor)
			return true;
	}
	return false;
}

/* Whether the scan's thread waits for a lock in the kernel, or its state is
 * unknown. */
static bool scan_is_blocked(struct fd_scan *l)
{
	const pid_t thread = atomic_load(&l->thread);
	struct proc_stat s;

	return thread &&
	       (proc_thread_stat(getpid(), thread, &s) || s.state == 'D');
}

static void on_scan_timeout(struct timer *t)
{
	struct fd_scan *l = container_of(t, struct fd_scan, timeout);

	if (l->extensions++ < SCAN_EXTENSIONS && !scan_is_blocked(l)) {
		loop_timer_start(l->writes->env->loop, t, SCAN_TIMEOUT_MS,
				 on_scan_timeout);
		return;
	}
	commit_or_defer(l->writes, l->node, l->done, l->arg);
	l->done = NULL;
}

static void on_scanned(struct task *t)
{
	struct fd_scan *l = container_of(t, struct fd_scan, task);

	loop_timer_stop(&l->timeout);
	if (l->done && t->status > 0)
		l->done(l->arg, 0);
	else if (l->done)
		commit_or_defer(l->writes, l->node, l->done, l->arg);
	free(l);
}

void commit_on_close(struct fs_writes *writes, fuse_ino_t node, pid_t closer,
		     fs_done_fn done, void *arg)
{
	struct node *n = nodes_get(&writes->view->nodes, node);
	const bool dirty =
		n && n->write_handle && write_handle_is_dirty(n->write_handle);
	struct fd_scan *l;

	if (dirty && is_bystander(n, closer)) {
		done(arg, 0);
		return;
	}
	if (!dirty || !node_was_emptied(n) || n->s.size || closer <= 0 ||
	    !writes->env->o.mountpoint) {
		/* This commit may fail, and the author may never
		 * close again. */
		if (dirty) {
			n->n_authors = NODE_AUTHORS + 1;
			write_handle_save_authors(n);
		}
		commit_or_defer(writes, node, done, arg);
		return;
	}
	l = mem_alloc(sizeof(*l));
	*l = (struct fd_scan){ .writes = writes,
			       .node = node,
			       .ino = n->s.ino,
			       .pid = closer,
			       .done = done,
			       .arg = arg };
	list_init(&l->timeout.link);
	loop_timer_start(writes->env->loop, &l->timeout, SCAN_TIMEOUT_MS,
			 on_scan_timeout);
	workpool_submit(writes->slow, writes->env->loop, &l->task, scan_on_pool,
			on_scanned);
}
