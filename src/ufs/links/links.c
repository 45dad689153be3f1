/* Sets up the layer for links, and names their objects (ufs/ufs_links.h). */

#include "ufs/links/links.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "ufs/driver.h"

static bool links_needed_by(const struct ufs_ops *ops)
{
	return ops && ops->write && ops != &ufs_local;
}

bool ufs_links_needed(const char *uri)
{
	return links_needed_by(ufs_driver_for(uri));
}

struct ufs *ufs_links_wrap(struct ufs_links *l, struct ufs *inner)
{
	if (!links_needed_by(inner->ops))
		return inner;
	l->inner = inner;
	l->ufs = (struct ufs){ .ops = &l->ops, .env = inner->env };
	l->ops = *inner->ops;
	l->ops.open = NULL;
	l->ops.close = NULL;
	l->ops.stat = links_stat;
	l->ops.list = links_list;
	l->ops.read = links_read;
	l->ops.cancel = links_cancel;
	l->ops.write = &l->write;
	links_set_write_ops(l);
	return &l->ufs;
}

bool ufs_link_name_is_reserved(const char *name, size_t len)
{
	return len >= UFS_LINK_SUFFIX_LEN &&
	       memcmp(name + len - UFS_LINK_SUFFIX_LEN, UFS_LINK_SUFFIX,
		      UFS_LINK_SUFFIX_LEN) == 0;
}

/* No link has a name with the suffix, so an object has only one meaning. */
size_t ufs_link_path_len(const char *path, size_t len)
{
	const char *slash, *name;
	size_t name_len;

	if (!ufs_link_name_is_reserved(path, len))
		return 0;
	len -= UFS_LINK_SUFFIX_LEN;
	slash = memrchr(path, '/', len);
	name = slash ? slash + 1 : path;
	name_len = (size_t)(path + len - name);
	if (name_len > UFS_LINK_NAME_MAX || !path_name_ok(name, name_len) ||
	    ufs_link_name_is_reserved(name, name_len))
		return 0;
	return len;
}

char *link_object_path(const char *path)
{
	return mem_printf("%s" UFS_LINK_SUFFIX, path);
}

int link_check_path(struct ufs *inner, const char *path, struct err *err)
{
	char *object = link_object_path(path);
	int rv = inner->ops->write->check_path(inner, path, err);

	if (!rv && ufs_link_name_is_reserved(path, strlen(path)))
		rv = err_set(err, ERR_REFUSED, "%s: " UFS_LINK_RESERVED, path);
	if (!rv && !ufs_link_path_len(object, strlen(object)))
		rv = err_set(err, -ENAMETOOLONG,
			     "%s: the name of a symbolic link is limited to %d "
			     "bytes: rename it",
			     path, UFS_LINK_NAME_MAX);
	if (!rv)
		rv = inner->ops->write->check_path(inner, object, err);
	free(object);
	return rv;
}

bool link_object_fits(const struct ufs_stat *st)
{
	return S_ISREG(st->mode) && st->size && st->size <= UFS_LINK_TARGET_MAX;
}

bool link_key_precedes(const char *a, const char *b)
{
	for (; *a && *a == *b; a++)
		b++;
	return (unsigned char)*a < (unsigned char)*b && (*b != '/' || !*a);
}
