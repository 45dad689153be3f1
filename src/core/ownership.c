/* The POSIX rules for owners, the sticky bit and the set-ID bits. */
#include "core/ownership.h"

/* Bits of st_mode; pure code does not include <sys/stat.h>. */
#define TYPE_MASK     0170000U
#define DIRECTORY     0040000U
#define SET_UID       04000U
#define SET_GID       02000U
#define STICKY        01000U
#define GROUP_EXECUTE 010U

bool ownership_is_sticky(uint32_t mode)
{
	return mode & STICKY;
}

bool ownership_may_unlink(uint32_t uid, struct ownership dir,
			  uint32_t entry_uid)
{
	return !(dir.mode & STICKY) || uid == dir.uid || uid == entry_uid;
}

bool ownership_may_set_user_xattr(uint32_t uid, struct ownership entry)
{
	return (entry.mode & TYPE_MASK) != DIRECTORY ||
	       !(entry.mode & STICKY) || uid == entry.uid;
}

enum ownership_verdict ownership_check_change(uint32_t uid, bool in_group,
					      struct ownership entry,
					      struct ownership *wanted)
{
	if (uid != entry.uid)
		return OWNERSHIP_NOT_OWNER;
	if (wanted->uid != entry.uid)
		return OWNERSHIP_NEW_OWNER;
	if (wanted->gid != entry.gid && !in_group)
		return OWNERSHIP_NOT_IN_GROUP;
	if (!in_group)
		wanted->mode &= ~SET_GID;
	return OWNERSHIP_ALLOWED;
}

uint32_t ownership_mode_after_write(uint32_t mode, bool in_group)
{
	if (in_group && !(mode & GROUP_EXECUTE))
		return mode & ~SET_UID;
	return mode & ~(SET_UID | SET_GID);
}

uint32_t ownership_mode_of_new_file(uint32_t mode, struct ownership dir,
				    bool in_group)
{
	if ((dir.mode & SET_GID) && !in_group && (mode & GROUP_EXECUTE))
		return mode & ~SET_GID;
	return mode;
}
