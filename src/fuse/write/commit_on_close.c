/* Records who made a node's uncommitted edits, and compares each process that
 * closes it with them. */
#include "fuse/write/commit_on_close.h"

#include <errno.h>
#include <sched.h>

#include "fuse/write/deferred.h"
#include "fuse/write/write_handle.h"
#include "runtime/syscalls.h"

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

void commit_on_close(struct fs_writes *writes, fuse_ino_t node, pid_t closer,
		     fs_done_fn done, void *arg)
{
	struct node *n = nodes_get(&writes->view->nodes, node);
	const bool dirty =
		n && n->write_handle && write_handle_is_dirty(n->write_handle);

	if (dirty && is_bystander(n, closer)) {
		done(arg, 0);
	} else if (n && deferred_close(writes, n)) {
		/* That commit covers the edits of all authors so far. */
		n->n_authors = 0;
		write_handle_save_authors(n);
		done(arg, 0);
	} else {
		/* The commit may fail, and the author may never close again. */
		if (dirty) {
			n->n_authors = NODE_AUTHORS + 1;
			write_handle_save_authors(n);
		}
		fs_commit(writes, node, done, arg);
	}
}
