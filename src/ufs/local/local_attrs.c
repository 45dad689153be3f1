/*
 * Sets the owners, modes, times and ACLs of entries in a file:// storage.
 *
 * A new entry is private until it has its ACL and its group, and gets its mode
 * last.  An NFSv4 ACL sets the mode too, so it admits the readers of the
 * replaced file until a chmod that follows it.
 */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/acl_limits.h"
#include "base/mem.h"
#include "runtime/system/id_map.h"
#include "ufs/local/local_change.h"
#include "ufs/local/local_limits.h"

#define ACCESS_ACL  "system.posix_acl_access"
#define DEFAULT_ACL "system.posix_acl_default"
#define NFS4_ACL    "system.nfs4_acl"

/* Returns whether errno means that we are not permitted to set the attribute,
 * or that the file system does not support it. */
static bool is_unsupported_or_denied(void)
{
	return errno == EPERM || errno == EACCES || errno == EINVAL ||
	       errno == EOPNOTSUPP || errno == ENOSYS;
}

static uint32_t permissions_for(const struct ufs_write *w, bool owned)
{
	uint32_t mode = w->stat.mode & 07777;

	/* If chown failed, setuid and setgid would make the program run as our
	 * user instead of its owner.  We must also keep access to the files and
	 * directories that we write. */
	if (!owned && !S_ISDIR(w->stat.mode))
		mode &= ~(uint32_t)(S_ISUID | S_ISGID);
	if (!owned || !id_map_gives_power(w->stat.uid, w->stat.gid))
		mode |= S_ISDIR(w->stat.mode) ? S_IRWXU : S_IRUSR;
	return mode;
}

/* An account outside a directory's group can inherit set-group-ID, but loses it
 * by any chmod.  Nothing tells whether it is in an unmapped group. */
static bool local_chmod_drops_setgid(const struct ufs_write *w)
{
	return w->by_author && S_ISDIR(w->stat.mode) &&
	       (w->stat.mode & S_ISGID) &&
	       (!id_map_has_group(w->stat.gid) ||
		(geteuid() != 0 && w->stat.gid != getegid() &&
		 !group_member(w->stat.gid)));
}

/* In a user namespace, 65534 stands for every unmapped group.  Setting it would
 * fail, or would replace the group that the entry has inherited. */
static int local_chown(int fd, uid_t uid, gid_t gid)
{
	struct stat sb;

	if (id_map_is_foreign()) {
		errno = EPERM;
		return -1;
	}
	if (!id_map_is_whole() && fstat(fd, &sb) == 0 && sb.st_gid == gid)
		gid = (gid_t)-1;
	return fchown(fd, uid, gid);
}

int local_mkdir(const struct ufs_write *w, const struct local_place *at)
{
	struct stat parent;
	mode_t mask;
	int rv;

	if (w->stat.uid == UINT32_MAX)
		return mkdirat(at->dir, at->name, 0777);
	/* CLONE_FS gives this thread a umask of its own. */
	if (!local_chmod_drops_setgid(w) || w->acls.given || w->original ||
	    fstat(at->dir, &parent) < 0 || parent.st_gid != w->stat.gid ||
	    !(parent.st_mode & S_ISGID) || unshare(CLONE_FS) < 0)
		return mkdirat(at->dir, at->name, 0700);
	mask = umask(0);
	rv = mkdirat(at->dir, at->name, permissions_for(w, true));
	umask(mask);
	return rv;
}

static bool local_replace_acl(int fd, const char *name, struct ufs_acl acl)
{
	if (acl.len)
		return fsetxattr(fd, name, acl.ptr, acl.len, 0) == 0;
	return fremovexattr(fd, name) == 0 || errno == ENODATA ||
	       errno == EOPNOTSUPP;
}

/* Whether an NFSv4 ACL has entries only for OWNER@, GROUP@ and EVERYONE@.  An
 * entry is three words, the length of a name, and that name in whole words. */
static bool local_nfs4_acl_is_mode(struct ufs_acl acl)
{
	const char *bytes = acl.ptr;
	size_t at = 4;

	while (at + 16 < acl.len) {
		uint32_t len;

		memcpy(&len, bytes + at + 12, sizeof(len));
		len = be32toh(len);
		at += 16;
		if (!len || len > acl.len - at || bytes[at + len - 1] != '@')
			return false;
		at += ((size_t)len + 3) & ~(size_t)3;
	}
	return at == acl.len;
}

static int local_set_permissions(struct ufs_write *w, int fd)
{
	const struct ufs_stat *st = &w->stat;
	const bool owned = local_chown(fd, st->uid, st->gid) == 0;
	const bool is_nfs4 = ufs_acl_is_nfs4(w->acls.access);
	uint32_t mode;
	struct stat sb;

	if (!owned && !is_unsupported_or_denied())
		return local_failed(w, "chown");
	mode = permissions_for(w, owned);
	/* A colleague's file changes its owner, but can keep its group. */
	if (!owned && w->by_author && local_chown(fd, (uid_t)-1, st->gid) < 0 &&
	    fstat(fd, &sb) == 0 && sb.st_uid == geteuid() &&
	    sb.st_gid != st->gid)
		mode = ufs_mode_without_group(mode);
	if (w->acls.given &&
	    (!local_replace_acl(fd, is_nfs4 ? NFS4_ACL : ACCESS_ACL,
				w->acls.access) ||
	     (S_ISDIR(st->mode) &&
	      !local_replace_acl(fd, DEFAULT_ACL, w->acls.inheritable)))) {
		if (!is_unsupported_or_denied())
			return local_failed(w, "set the ACL");
		/* A server may show the mode as an ACL, but accept none. */
		if (!is_nfs4 || !local_nfs4_acl_is_mode(w->acls.access))
			mode &= ~(uint32_t)(S_IRWXG | S_IRWXO);
	}
	mode = local_mode_within_limits(fd, mode | (st->mode & ACL_LIMITS));
	/* Some NFS servers discard an ACL at any chmod. */
	if ((local_chmod_drops_setgid(w) || is_nfs4 || w->original) &&
	    fstat(fd, &sb) == 0 && (sb.st_mode & 07777) == mode)
		return 0;
	return fchmod(fd, mode) < 0 && !is_unsupported_or_denied()
		       ? local_failed(w, "chmod")
		       : 0;
}

int local_apply_attrs(struct ufs_write *w, int fd, const char *link)
{
	const struct ufs_stat *st = &w->stat;
	const struct timespec times[2] = {
		{ .tv_nsec = UTIME_OMIT },
		{ (time_t)(st->mtime_ns / NS_PER_S),
		  (long)(st->mtime_ns % NS_PER_S) },
	};
	int rv;

	if (st->uid == UINT32_MAX) {
		if (!st->mtime_ns)
			return 0;
	} else if (!link) {
		rv = local_set_permissions(w, fd);
		if (rv)
			return rv;
	} else if (!id_map_is_foreign() &&
		   fchownat(fd, link, st->uid, st->gid, AT_SYMLINK_NOFOLLOW) <
			   0 &&
		   !is_unsupported_or_denied()) {
		return local_failed(w, "chown");
	}
	rv = link ? utimensat(fd, link, times, AT_SYMLINK_NOFOLLOW)
		  : futimens(fd, times);
	return rv < 0 && !is_unsupported_or_denied()
		       ? local_failed(w, "set the modification time")
		       : 0;
}

/* Replaces the inherited ACLs of `to` by the extended attributes of `from`.
 * Sets `lost_acl` if an ACL could not be copied. */
static int copy_xattrs(struct ufs_write *w, int from, int to, bool *lost_acl)
{
	char *names = mem_alloc(XATTR_LIST_MAX + XATTR_SIZE_MAX);
	char *value = names + XATTR_LIST_MAX;
	const ssize_t len = flistxattr(from, names, XATTR_LIST_MAX);
	int rv = len < 0 && errno != EOPNOTSUPP ? local_failed(w, "listxattr")
						: 0;

	(void)fremovexattr(to, ACCESS_ACL);
	(void)fremovexattr(to, DEFAULT_ACL);
	for (ssize_t at = 0; !rv && at < len;
	     at += (ssize_t)strlen(names + at) + 1) {
		const char *name = names + at;
		const bool is_acl =
			strncmp(name, "system.", 7) == 0 && strstr(name, "acl");
		ssize_t n;

		/* The others belong to their file system or security module. */
		if (!is_acl && strncmp(name, "user.", 5) != 0)
			continue;
		n = fgetxattr(from, name, value, XATTR_SIZE_MAX);
		if (n >= 0 && fsetxattr(to, name, value, (size_t)n, 0) == 0)
			continue;
		/* ENOSPC is also how ext4 rejects a large value. */
		if (!is_unsupported_or_denied() && errno != ENOSPC &&
		    errno != E2BIG && errno != ERANGE)
			rv = local_failed(w, "copy an extended attribute");
		*lost_acl |= is_acl && strcmp(name, DEFAULT_ACL) != 0;
	}
	free(names);
	return rv;
}

int local_copy_attrs(const struct local *l, struct ufs_write *w, int fd)
{
	struct ufs_write kept = { .stat = w->stat, .original = w->original };
	struct local_place at;
	bool lost_acl = false;
	int from, rv = local_place_open(l, w, w->original, false, &at);

	if (rv)
		return rv;
	/* A member of the group can set it even if the owner must change. */
	if (local_chown(fd, (uid_t)-1, w->stat.gid) < 0)
		kept.stat.mode = ufs_mode_without_group(kept.stat.mode);
	from = openat(at.dir, at.name,
		      O_RDONLY | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW |
			      O_CLOEXEC);
	rv = from < 0 ? local_failed(w, "open the original")
		      : copy_xattrs(w, from, fd, &lost_acl);
	if (from >= 0)
		close(from);
	local_place_close(&at);
	if (lost_acl)
		kept.stat.mode &= ~(uint32_t)(S_IRWXG | S_IRWXO);
	if (!rv && (rv = local_apply_attrs(&kept, fd, NULL)))
		w->err = kept.err;
	return rv;
}

int local_read_acl(const struct local *l, struct ufs_write *w)
{
	const char *name = S_ISDIR(w->stat.mode) ? DEFAULT_ACL : ACCESS_ACL;
	struct local_place at;
	char *path, *value;
	ssize_t len;
	int rv = local_place_open(l, w, w->path, false, &at);

	if (rv)
		return rv;
	/* An open would cost a round trip, and need read permission. */
	path = mem_printf("/proc/self/fd/%d/%s", at.dir, at.name);
	value = mem_alloc(XATTR_SIZE_MAX);
	len = lgetxattr(path, name, value, XATTR_SIZE_MAX);
	/* The NFSv4 client refuses that without a round trip.  From Linux 6.2
	 * to 6.6, it claims to support POSIX ACLs, and so gives ENODATA. */
	if (len < 0 && (errno == EOPNOTSUPP || errno == ENODATA) &&
	    !S_ISDIR(w->stat.mode))
		len = lgetxattr(path, NFS4_ACL, value, XATTR_SIZE_MAX);
	if (len > 0)
		w->found_acl = (struct ufs_acl){ mem_copy(value, (size_t)len),
						 (size_t)len };
	else if (len < 0 && errno != ENODATA && errno != EOPNOTSUPP &&
		 errno != ENOSYS && errno != EINVAL)
		rv = local_failed(w, "read the ACL");
	free(value);
	free(path);
	local_place_close(&at);
	return rv;
}
