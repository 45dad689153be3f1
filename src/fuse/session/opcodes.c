/* Implements opcodes.h. */
#include "fuse/session/opcodes.h"

#include <fcntl.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"

static const enum metric upcalls[] = {
	[FUSE_LOOKUP] = METRIC_upcalls_lookup,
	[FUSE_FORGET] = METRIC_upcalls_forget,
	[FUSE_BATCH_FORGET] = METRIC_upcalls_forget,
	[FUSE_GETATTR] = METRIC_upcalls_getattr,
	[FUSE_READLINK] = METRIC_upcalls_readlink,
	[FUSE_OPEN] = METRIC_upcalls_open,
	[FUSE_READ] = METRIC_upcalls_read,
	[FUSE_RELEASE] = METRIC_upcalls_release,
	[FUSE_STATFS] = METRIC_upcalls_statfs,
	[FUSE_OPENDIR] = METRIC_upcalls_opendir,
	[FUSE_READDIR] = METRIC_upcalls_readdir,
	[FUSE_READDIRPLUS] = METRIC_upcalls_readdirplus,
	[FUSE_RELEASEDIR] = METRIC_upcalls_releasedir,
	[FUSE_GETXATTR] = METRIC_upcalls_getxattr,
	[FUSE_LISTXATTR] = METRIC_upcalls_listxattr,
	[FUSE_ACCESS] = METRIC_upcalls_access,
	[FUSE_FLUSH] = METRIC_upcalls_flush,
	[FUSE_INTERRUPT] = METRIC_upcalls_interrupt,
	[FUSE_IOCTL] = METRIC_upcalls_ioctl,
	[FUSE_WRITE] = METRIC_upcalls_write,
};

void opcode_count(const struct fuse_in_header *head)
{
	enum metric m =
		head->opcode < ARRAY_SIZE(upcalls) ? upcalls[head->opcode] : 0;

	metric_add(m ? m : METRIC_upcalls_other, 1);
	if (head->unique & UNIQUE_RESENT)
		metric_add(METRIC_upcalls_resent, 1);
}

/* FORGETs and NOTIFY_REPLY have no answer; an INTERRUPT has one only if it
 * comes too early. */
bool opcode_is_answered(const struct fuse_in_header *head)
{
	return head->opcode != FUSE_FORGET &&
	       head->opcode != FUSE_BATCH_FORGET &&
	       head->opcode != FUSE_NOTIFY_REPLY &&
	       head->opcode != FUSE_INTERRUPT;
}

/* The kernel refuses writes by itself, but not if somebody remounted what is
 * read-only. */
bool opcode_is_write(const struct fuse_in_header *head)
{
	switch (head->opcode) {
	case FUSE_SETATTR:
	case FUSE_SYMLINK:
	case FUSE_MKNOD:
	case FUSE_MKDIR:
	case FUSE_UNLINK:
	case FUSE_RMDIR:
	case FUSE_RENAME:
	case FUSE_LINK:
	case FUSE_WRITE:
	case FUSE_SETXATTR:
	case FUSE_REMOVEXATTR:
	case FUSE_CREATE:
	case FUSE_FALLOCATE:
	case FUSE_RENAME2:
	case FUSE_COPY_FILE_RANGE:
	case FUSE_TMPFILE:
		return true;
	default:
		return false;
	}
}

bool opcode_is_change(const struct fuse_in_header *head)
{
	return opcode_is_write(head) || head->opcode == FUSE_FSYNC ||
	       head->opcode == FUSE_FSYNCDIR ||
	       (head->opcode == FUSE_OPEN && !opcode_commutes(head));
}

bool opcode_commutes(const struct fuse_in_header *head)
{
	const union {
		struct fuse_open_in open;
		struct fuse_ioctl_in ioctl;
		struct fuse_release_in release;
	} *in = (const void *)(head + 1);

	switch (head->opcode) {
	case FUSE_OPEN:
		return !(in->open.flags & (O_ACCMODE | O_TRUNC));
	case FUSE_IOCTL: /* Python calls isatty() for each file. */
		return !(in->ioctl.flags & FUSE_IOCTL_DIR);
	/* If a crash lost a deferred reply, it could end a later lock. */
	case FUSE_RELEASE:
		return !(in->release.release_flags & FUSE_RELEASE_FLOCK_UNLOCK);
	/* If it overtakes its request, libfuse keeps it or has it resent. */
	case FUSE_INTERRUPT:
	case FUSE_FORGET: /* Lookups are not counted. */
	case FUSE_BATCH_FORGET:
	case FUSE_LOOKUP:
	case FUSE_GETATTR:
	case FUSE_READLINK:
	case FUSE_READ:
	case FUSE_FLUSH:
	case FUSE_STATFS:
	case FUSE_GETXATTR:
	case FUSE_LISTXATTR:
	case FUSE_OPENDIR:
	case FUSE_READDIR:
	case FUSE_READDIRPLUS:
	case FUSE_RELEASEDIR:
	case FUSE_NOTIFY_REPLY:
		return true;
	default:
		return false;
	}
}
