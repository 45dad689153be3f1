#include "fuse/writable.h"

#include <errno.h>
#include <malloc.h>

#include "fuse/lock.h"
#include "fuse/pen.h"

/* The calls that carry written bytes are on the heap, which keeps so much for
 * the next ones: the first touch of a page costs more than the copy. */
#define HEAP_KEEPS (16 << 20)

enum { SLOW_THREADS = 3 };

static void reads_of(struct open_files *o, struct client_file *file)
{
	const struct fs *fs = container_of(o, struct fs, open);
	const struct node *n = nodes_get(&fs->nodes, file->id);

	if (n)
		*file = (struct client_file){ n->s.anew ? 0 : n->s.version,
					      n->s.version_length };
}

int writable_start(struct fs *fs, struct fuse_lowlevel_ops *ops,
		   struct err *err)
{
	int rv = nodes_init(&fs->nodes, &fs->open, fs->o.memory);

	mallopt(M_MMAP_THRESHOLD, HEAP_KEEPS / 4);
	mallopt(M_TRIM_THRESHOLD, HEAP_KEEPS);
	if (rv == -EPROTO)
		return err_set(err, rv,
			       "the mountpoint was made by another version of "
			       "this program: unmount it and mount it again");
	if (workpool_new(&fs->slow, "slow", SLOW_THREADS))
		return err_set(err, -EAGAIN, "cannot start threads");
	if (!rv)
		rv = lock_start(fs);
	if (!rv)
		rv = pens_init(fs);
	if (rv)
		return err_set(err, rv, "memory of the mountpoint: %s",
			       err_text(rv));
	fs->open.reads = reads_of;
	entries_ops(ops);
	write_ops(ops);
	lock_ops(ops);
	ops->setattr = fs_setattr;
	return 0;
}
