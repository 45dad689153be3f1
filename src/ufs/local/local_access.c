/* Implements local_access.h. */
#include "ufs/local/local_access.h"

#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/acl_limits.h"
#include "base/mem.h"
#include "runtime/system/id_map.h"

/* Only a clear answer overrides the mode. */
static unsigned local_ask_rights(const char *path, unsigned asked,
				 unsigned rights)
{
	for (unsigned bit = X_OK; bit <= R_OK; bit <<= 1) {
		if (!(asked & bit))
			continue;
		if (access(path, (int)bit) == 0)
			rights |= bit;
		else if (errno == EACCES)
			rights &= ~bit;
	}
	return rights;
}

/* A file is written by replacing it.  NFS caches this answer. */
static bool local_may_replace(const char *path)
{
	char *dir = mem_strn(path, (size_t)(strrchr(path, '/') - path) + 1);
	const bool may = access(dir, W_OK) == 0;

	free(dir);
	return may;
}

/* The rights for which an ACL may differ from those `shown` by the mode. */
static unsigned local_doubtful_rights(const struct stat *sb, unsigned shown)
{
	const unsigned mask = sb->st_mode >> 3 & 7;
	unsigned doubtful = R_OK | W_OK | X_OK;

	/* A mount with noexec denies X_OK too, which does not count. */
	if (S_ISREG(sb->st_mode))
		doubtful = (R_OK | mask | shown) & ~(shown & X_OK);
	if (major(sb->st_dev))
		return doubtful;
	/* Without a device, each entry may cost a round trip.  So a denial is
	 * left to the read.  But all unmapped groups look like the account's.
	 */
	if (!id_map_has_group(sb->st_gid))
		shown &= ~(unsigned)W_OK;
	return doubtful & ~shown;
}

void local_show_own_rights(const struct ufs_req *req, const char *name,
			   uint32_t limits, struct stat *sb)
{
	const struct local *l = req->driver;
	unsigned shown, asked, rights;
	bool is_member;
	char *path;

	if (!req->own_rights || S_ISLNK(sb->st_mode) ||
	    sb->st_uid == geteuid() ||
	    id_map_gives_power(sb->st_uid, sb->st_gid))
		return;
	is_member = sb->st_gid == getegid() || group_member(sb->st_gid);
	shown = acl_limited_mode(sb->st_mode | limits) >> (is_member ? 3 : 0) &
		7;
	asked = local_doubtful_rights(sb, shown) & req->own_rights;
	path = mem_printf("%s/%s%s%s", l->root, req->path, *name ? "/" : "",
			  name);
	if (S_ISREG(sb->st_mode) && (asked & ~shown & W_OK) &&
	    !local_may_replace(path))
		asked &= ~(unsigned)W_OK;
	rights = local_ask_rights(path, asked, shown);
	free(path);
	if (rights == shown)
		return;
	/* On a read-only mount S_IWUSR stays, so that copies are writable. */
	sb->st_uid = geteuid();
	sb->st_mode &= ~(S_ISUID | (mode_t)req->own_rights << 6);
	sb->st_mode |= rights << 6;
}
