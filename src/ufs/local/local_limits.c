/* Implements local_limits.h. */
#include "ufs/local/local_limits.h"

#include <errno.h>
#include <linux/limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/xattr.h>

#include "base/acl_limits.h"
#include "base/mem.h"

enum { USUAL_ACL_BYTES = 1024 };

struct acl_place {
	char path[32 + NAME_MAX];
	bool is_fd; /* The path is a link to the entry. */
	uint32_t mode;
};

static void acl_place_init(struct acl_place *at, int fd, const char *name,
			   uint32_t mode)
{
	snprintf(at->path, sizeof(at->path), "/proc/self/fd/%d%s%s", fd,
		 *name ? "/" : "", name);
	at->is_fd = !*name;
	at->mode = mode;
}

static ssize_t acl_get(const struct acl_place *at, const char *name,
		       unsigned char *to, size_t size)
{
	const ssize_t len =
		(at->is_fd ? getxattr : lgetxattr)(at->path, name, to, size);

	if (len >= 0)
		return len;
	if (errno == ENOSYS || errno == EINVAL)
		return -EOPNOTSUPP;
	return errno == ENODATA ? 0 : -errno;
}

/* Adds to *limits.  Returns false if the file system has no such ACLs. */
static bool acl_add_limits(const struct acl_place *at, bool is_nfs4,
			   uint32_t *limits)
{
	const char *name =
		is_nfs4 ? "system.nfs4_acl" : "system.posix_acl_access";
	unsigned char usual[USUAL_ACL_BYTES], *acl = usual;
	ssize_t len = acl_get(at, name, acl, sizeof(usual));

	if (len == -ERANGE) {
		acl = mem_alloc(XATTR_SIZE_MAX);
		len = acl_get(at, name, acl, XATTR_SIZE_MAX);
	}
	if (len > 0)
		*limits |=
			is_nfs4 ? acl_limits_of_nfs4(acl, (size_t)len, at->mode)
				: acl_limits_of_posix(acl, (size_t)len);
	else if (len < 0 && len != -EOPNOTSUPP)
		*limits |= ACL_EXISTS | ACL_DENIED;
	if (acl != usual)
		free(acl);
	return len != -EOPNOTSUPP;
}

uint32_t local_limits(struct local *l, int fd, const char *name,
		      const struct stat *sb)
{
	struct acl_place at;
	uint32_t limits = 0;

	if (S_ISLNK(sb->st_mode))
		return 0;
	acl_place_init(&at, fd, name, sb->st_mode);
	if (l->dev_without_posix_acls != sb->st_dev) {
		if (!acl_add_limits(&at, false, &limits))
			l->dev_without_posix_acls = sb->st_dev;
		else if (S_ISDIR(sb->st_mode) &&
			 acl_get(&at, "system.posix_acl_default", NULL, 0))
			limits |= ACL_PASSES_ON;
	}
	if (!(limits & ACL_EXISTS) && l->dev_without_nfs4_acls != sb->st_dev &&
	    !acl_add_limits(&at, true, &limits))
		l->dev_without_nfs4_acls = sb->st_dev;
	return limits;
}

uint32_t local_mode_within_limits(int fd, uint32_t mode)
{
	struct acl_place at;
	uint32_t found = 0;

	if (acl_limited_mode(mode) == (mode & ~ACL_LIMITS))
		return mode & ~ACL_LIMITS;
	acl_place_init(&at, fd, "", mode);
	/* A failure would look like an ACL that denies everything. */
	if (acl_get(&at, "system.posix_acl_access", NULL, 0) > 0)
		acl_add_limits(&at, false, &found);
	else if (acl_get(&at, "system.nfs4_acl", NULL, 0) > 0)
		acl_add_limits(&at, true, &found);
	return acl_limits_hold(mode, found) ? mode & ~ACL_LIMITS
					    : acl_limited_mode(mode);
}
