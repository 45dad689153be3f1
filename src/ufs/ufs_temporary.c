#include "ufs/ufs_temporary.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"

#define PREFIX ".acached-"
#define SUFFIX ".tmp"

static const char *last_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

char *ufs_temporary_path(const char *path, uint64_t tag)
{
	return mem_printf("%.*s" PREFIX "%016" PRIx64 SUFFIX,
			  (int)(last_name(path) - path), path, tag);
}

bool ufs_is_temporary(const char *path)
{
	const char *name = last_name(path);

	if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
		return false;
	name += strlen(PREFIX);
	return strspn(name, "0123456789abcdef") == 16 &&
	       strcmp(name + 16, SUFFIX) == 0;
}

int ufs_refuse_temporary(const char *path, struct err *err)
{
	if (!ufs_is_temporary(path))
		return 0;
	return err_set(err, -EINVAL,
		       "names of this form are kept for files that are being "
		       "written; rename it");
}
