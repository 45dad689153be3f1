/* Implements env.h. */
#include "fuse/common/env.h"

#include "wire/acl_flags.h"
#include "wire/messages.h"

void fs_negotiate(void *session, struct fuse_conn_info *conn)
{
	const struct fs_modules *modules = session_owner_of(session);

	/* Keep only these of libfuse's defaults, which change between its
	 * versions.  AUTO_INVAL_DATA is not needed: the page cache of a node
	 * never changes, and opendir drops listings. */
	conn->want &= FUSE_CAP_ASYNC_DIO | FUSE_CAP_ATOMIC_O_TRUNC |
		      FUSE_CAP_IOCTL_DIR | FUSE_CAP_HANDLE_KILLPRIV |
		      FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS;
	conn->want |= conn->capable &
		      (FUSE_CAP_ASYNC_READ | FUSE_CAP_PARALLEL_DIROPS |
		       FUSE_CAP_READDIRPLUS | FUSE_CAP_READDIRPLUS_AUTO |
		       FUSE_CAP_EXPLICIT_INVAL_DATA | FUSE_CAP_CACHE_SYMLINKS);
	/* The umask does not count where an ACL is inherited. */
	if (modules->env->o.acl)
		conn->want |= conn->capable &
			      (FUSE_CAP_POSIX_ACL | FUSE_CAP_DONT_MASK);
	if (modules->env->o.defers_umask)
		conn->want |= conn->capable & FUSE_CAP_DONT_MASK;
	conn->max_write =
		SESSION_MAX_WRITE; /* which libfuse makes max_pages of */
	/* Read-ahead of an under-storage that is stuck counts against it. */
	conn->max_background = 1024;
	conn->congestion_threshold = 768;
}

uint32_t fs_shown_mode(const struct fs_settings *o, const struct attr *a)
{
	return mount_group_shown_mode(
		&o->mount_group,
		o->acl ? a->mode : mode_without_acl(a->mode, a->flags));
}
