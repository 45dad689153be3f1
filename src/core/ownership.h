/*
 * The POSIX rules that depend on who owns an entry, not on its permission bits:
 * chmod(2) and chown(2), the sticky bit, and when set-user-ID and set-group-ID
 * are cleared.
 *
 * The kernel applies these rules at a mountpoint.  The gateways, and a
 * mountpoint with root squash, have to apply them themselves.  All functions
 * decide for an unprivileged user: the caller exempts the superuser.
 */
#pragma once

#include <stdint.h>

/* The attributes of an entry that the rules depend on. */
struct ownership {
	uint32_t mode, uid, gid;
};

/* From any struct with those three fields, such as struct attr. */
#define OWNERSHIP_OF(a) ((struct ownership){ (a)->mode, (a)->uid, (a)->gid })

bool ownership_is_sticky(uint32_t mode);

/* Whether the sticky bit of `dir` lets user `uid` remove, rename or replace an
 * entry that belongs to `entry_uid`.  Write permission is a separate check. */
bool ownership_may_unlink(uint32_t uid, struct ownership dir,
			  uint32_t entry_uid);

/* Whether the sticky bit lets user `uid` change the "user.*" extended
 * attributes of `entry`: only the owner may, on a sticky directory. */
bool ownership_may_set_user_xattr(uint32_t uid, struct ownership entry);

enum ownership_verdict {
	OWNERSHIP_ALLOWED,
	OWNERSHIP_NOT_OWNER,    /* the entry belongs to another user */
	OWNERSHIP_NEW_OWNER,    /* only the superuser may change the owner */
	OWNERSHIP_NOT_IN_GROUP, /* the user is not a member of the new group */
};

/*
 * Whether user `uid` may change the attributes of `entry` to `*wanted`, in
 * which an unchanged owner or group has its current value.  `in_group`: the
 * user is a member of wanted->gid.  If not, an allowed change has set-group-ID
 * cleared from wanted->mode.
 */
enum ownership_verdict ownership_check_change(uint32_t uid, bool in_group,
					      struct ownership entry,
					      struct ownership *wanted);

/* The mode of a file after a user has written or truncated it.  Set-group-ID
 * stays only if the user is `in_group` of the file and the group cannot execute
 * it. */
uint32_t ownership_mode_after_write(uint32_t mode, bool in_group);

/* The mode of a file that a user creates in `dir`.  A file inherits the group
 * of a set-group-ID directory, and must not run with that group's rights unless
 * the user is `in_group` of the directory. */
uint32_t ownership_mode_of_new_file(uint32_t mode, struct ownership dir,
				    bool in_group);
