/*
 * Builds and recognizes the names of the temporary files that acached creates
 * in a storage.
 */
#include "ufs/ufs_temporary.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"

#define PREFIX ".acached-"
#define SUFFIX ".tmp"
#define SPILL  ".spill"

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

char *ufs_staged_path(const char *dir, uint64_t tag)
{
	return mem_printf("%s%s" PREFIX "%016" PRIx64 SUFFIX, dir,
			  dir[0] ? "/" : "", tag);
}

static bool has_tagged_name(const char *path, const char *suffix)
{
	const char *name = last_name(path);

	if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
		return false;
	name += strlen(PREFIX);
	return strspn(name, "0123456789abcdef") == 16 &&
	       strcmp(name + 16, suffix) == 0;
}

bool ufs_is_temporary(const char *path)
{
	return has_tagged_name(path, SUFFIX);
}

char *ufs_spill_path(const char *dir, uint64_t tag)
{
	return mem_printf("%s%s" PREFIX "%016" PRIx64 SPILL, dir,
			  dir[0] ? "/" : "", tag);
}

bool ufs_is_spill(const char *path)
{
	return has_tagged_name(path, SPILL);
}

int ufs_refuse_temporary(const char *path, struct err *err)
{
	if (!ufs_is_temporary(path))
		return 0;
	return err_set(err, -EINVAL,
		       "names of this form are reserved for acached's "
		       "temporary files; use another name");
}
