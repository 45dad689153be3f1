/* Implements snapshot_audience.h. */

#include "cli/fs/snapshot_audience.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "cli/text.h"

#define ACL_ACCESS_NAME "system.posix_acl_access"

void audience_narrow(struct audience *a, uint32_t mode, uint32_t uid,
		     uint32_t gid)
{
	if ((mode & 055) == 055)
		return;
	if (!(a->umask & 055)) {
		a->uid = uid;
		a->gid = gid;
	}
	/* One mode cannot express two owners or two groups. */
	if (a->uid != uid)
		a->uid = geteuid();
	a->umask |= (mode & 050) == 050 && a->gid == gid ? 007 : 077;
}

static int on_directory(void *arg, const void *reply)
{
	*(struct attr *)arg = ((const struct stat_reply *)reply)->attr;
	return 0;
}

/* With an ACL, the mode says reliably only what the owner may do. */
static int on_xattrs(void *arg, const void *reply)
{
	const struct xattrs_reply *r = reply;
	struct attr *dir = arg;

	for (size_t i = 0; i < r->xattrs.n; i++)
		if (strcmp(TEXT_SHOWN(r->xattrs.at[i].name), ACL_ACCESS_NAME) ==
		    0)
			dir->mode &= ~077u;
	return 0;
}

static int audience_narrow_by(struct audience *a, struct cli *cli,
			      const char *path, bool is_parent)
{
	struct attr dir = { 0 };
	int rv = cli_call(cli, client_stat(path, false), on_directory, &dir);

	if (!rv && (dir.flags & ATTR_HAS_XATTRS))
		rv = cli_call(cli, client_xattrs(dir.id), on_xattrs, &dir);
	if (!rv)
		audience_narrow(a, dir.mode | (is_parent ? 044 : 0), dir.uid,
				dir.gid);
	return rv;
}

int audience_narrow_by_path(struct audience *a, struct cli *cli,
			    const char *live, const char *mount_path)
{
	const size_t end = path_trimmed(live, strlen(live));
	size_t at = 0, len;
	int rv = 0;

	while (!rv && path_component(live, end, &at, &len)) {
		char *path = mem_strn(live, at + len);

		at += len;
		if (at == end || !path_inside(live, at, mount_path))
			rv = audience_narrow_by(a, cli, path, at < end);
		free(path);
	}
	/* The snapshot may have outlived the directory. */
	return rv == -ENOENT || rv == -ENOTDIR ? 0 : rv;
}
