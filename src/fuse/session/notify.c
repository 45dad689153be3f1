/* The notifications of session.h, which need only the device. */
#include <linux/fuse.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/defs.h"
#include "fuse/session/session.h"

bool session_probe_page(int device, fuse_ino_t node, uint64_t offset)
{
	const struct {
		struct fuse_out_header head;
		struct fuse_notify_retrieve_out retrieve;
	} notice = {
		{ .len = sizeof(notice), .error = FUSE_NOTIFY_RETRIEVE },
		{ .nodeid = node, .offset = offset, .size = 1 },
	};

	return write(device, &notice, sizeof(notice)) >= 0;
}

/* A store extends the file before it copies its bytes.  Since Linux 5.16 it
 * must have a byte to do so.  Ours is unreadable, so the call ends with EFAULT,
 * and cannot overwrite what a program has written to the page. */
void session_raise_size(int device, fuse_ino_t node, uint64_t size)
{
	struct {
		struct fuse_out_header head;
		struct fuse_notify_store_out store;
	} notice = {
		{ .len = sizeof(notice) + 1, .error = FUSE_NOTIFY_STORE },
		{ .nodeid = node, .offset = size - 1, .size = 1 },
	};
	const struct iovec iov[] = { { &notice, sizeof(notice) }, { NULL, 1 } };

	(void)!writev(device, iov, ARRAY_SIZE(iov));
}

/* No pages go if `off` is negative; with `len` 0 all from there on. */
static bool invalidate(int device, fuse_ino_t node, int64_t off, int64_t len)
{
	const struct {
		struct fuse_out_header head;
		struct fuse_notify_inval_inode_out inval;
	} notice = {
		{ .len = sizeof(notice), .error = FUSE_NOTIFY_INVAL_INODE },
		{ .ino = node, .off = off, .len = len },
	};

	return write(device, &notice, sizeof(notice)) >= 0;
}

bool session_expire_attrs(int device, fuse_ino_t node)
{
	return invalidate(device, node, -1, 0);
}

void session_drop_listing(int device, fuse_ino_t dir)
{
	invalidate(device, dir, 0, 0);
}

void session_drop_name(int device, fuse_ino_t dir, const char *name)
{
	const uint32_t len = (uint32_t)strlen(name);
	struct {
		struct fuse_out_header head;
		struct fuse_notify_inval_entry_out inval;
	} notice = {
		{ .len = sizeof(notice) + len + 1,
		  .error = FUSE_NOTIFY_INVAL_ENTRY },
		{ .parent = dir, .namelen = len },
	};
	const struct iovec iov[] = { { &notice, sizeof(notice) },
				     { (void *)(uintptr_t)name, len + 1 } };

	/* It fails if the kernel does not have the name. */
	(void)!writev(device, iov, ARRAY_SIZE(iov));
}

void session_drop_pages(int device, fuse_ino_t node, uint64_t offset,
			uint64_t len)
{
	invalidate(device, node, (int64_t)offset, (int64_t)len);
}
