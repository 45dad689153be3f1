/* Sets up a writable mountpoint: threads, locks, write handles and handlers. */
#include "fuse/write/writable.h"

#include <errno.h>
#include <malloc.h>

#include "fuse/write/lock.h"
#include "fuse/write/own_copy.h"
#include "fuse/write/revalidate.h"
#include "fuse/write/write_handle.h"

/* Calls that carry written bytes are allocated on the heap.  malloc keeps this
 * much freed memory for reuse, as a page fault costs more than the copy. */
#define HEAP_KEEPS (16 << 20)

enum { SLOW_THREADS = 3 };

int writable_start(struct fs_writes *writes, struct fuse_lowlevel_ops *ops,
		   struct err *err)
{
	int rv;

	mallopt(M_MMAP_THRESHOLD, HEAP_KEEPS / 4);
	mallopt(M_TRIM_THRESHOLD, HEAP_KEEPS);
	if (workpool_new(&writes->slow, "slow", SLOW_THREADS))
		return err_set(err, -EAGAIN, "cannot start threads");
	list_init(&writes->direct_writes);
	list_init(&writes->awaited_calls);
	map_init(&writes->mapped_nodes);
	list_init(&writes->mapping_searches);
	list_init(&writes->mapping_commits);
	rv = lock_start(writes);
	if (!rv)
		rv = write_handles_init(writes);
	if (rv)
		return err_set(err, rv,
			       "cannot map the mountpoint's memory file: %s",
			       err_text(rv));
	writes->view->open.has_own_copy = own_copy_suffices;
	tails_set_writer_ops(writes->coherence, &revalidate_tail_ops, writes);
	write_ops(ops);
	lock_ops(ops);
	ops->setattr = fs_setattr;
	return 0;
}

void writable_hurry(const struct fs_writes *writes, fuse_ino_t node,
		    const void *waiter)
{
	const struct list *calls = &writes->awaited_calls;
	const struct awaited_call *a;
	const struct node *n = nodes_get(&writes->view->nodes,
					 write_handle_node(writes, node));

	for (struct list *l = calls->next; l && l != calls; l = l->next) {
		a = list_entry(l, struct awaited_call, link);
		if (a->waiter == waiter) {
			client_hurry(a->call);
			return;
		}
	}
	if (n && n->write_handle)
		writer_hurry(write_handle_writer(n->write_handle));
}
