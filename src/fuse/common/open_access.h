/*
 * The permission checks of open(2), for an existing file that is opened in the
 * reply to a FUSE CREATE request.  The kernel checks nothing in that case.
 */
#pragma once

#include <sys/types.h>

#include "core/access_bits.h"

/* A request gives the user and the group.  The rest comes from /proc. */
struct caller {
	struct access_user who;
	uint64_t capabilities; /* those that it certainly has */
	bool groups_known, capabilities_known;
};

enum verdict { VERDICT_ALLOWED, VERDICT_DENIED, VERDICT_UNKNOWN };

/* `thread` is 0 if it is in another PID namespace.  Free
 * with caller_close(). */
void caller_init(struct caller *c, pid_t thread, uid_t uid, gid_t gid);
void caller_close(struct caller *c);

/* Whether the caller may open the regular file with these flags.  `acl` is the
 * value of system.posix_acl_access, or empty.  Does no I/O. */
enum verdict caller_may_open(const struct caller *c, const struct attr *file,
			     schema_bytes acl, int flags);

/* The file's mode after the caller has truncated it.  Does no I/O. */
uint32_t caller_mode_after_truncation(const struct caller *c,
				      const struct attr *file);

/* The sysctl fs.protected_regular, or -1 if it cannot be read. */
int caller_protection_level(void);
/* Whether that level lets the caller open the existing file in `dir` with
 * O_CREAT.  Does no I/O. */
enum verdict caller_may_reuse(const struct caller *c, const struct attr *file,
			      const struct attr *dir, int level);

/* Finds an ACL or another extended attribute.  NULL: there is none. */
const struct xattr *xattr_find(const struct xattrs_reply *all,
			       const char *name);
