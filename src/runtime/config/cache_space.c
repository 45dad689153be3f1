/* Compares the configured cache capacities with the sizes of their disks. */

#include "runtime/config/cache_space.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/mem.h"

struct disk {
	dev_t device;
	uint64_t size; /* bytes; 0 if the file system does not report a size */
};

/* Finds the disk that holds `path`.  If the path does not exist yet, uses its
 * nearest existing ancestor. */
static int disk_of(const char *path, struct disk *out)
{
	char *dir = mem_str(path), *slash;
	struct statvfs fs;
	struct stat st;
	int rv = 0;

	while (stat(dir, &st) < 0 && errno == ENOENT &&
	       (slash = strrchr(dir, '/')))
		slash[slash == dir] = '\0';
	if (stat(dir, &st) < 0 || statvfs(dir, &fs) < 0)
		rv = -errno;
	else
		*out = (struct disk){ st.st_dev,
				      (uint64_t)fs.f_blocks * fs.f_frsize };
	free(dir);
	return rv;
}

/* Returns the total capacity of those of the first `n` directories that are on
 * `disk`, and stores their number in *together. */
static uint64_t capacity_on_disk(const struct disk *disk,
				 const struct disk *disks,
				 const struct config_dirs *dirs, unsigned n,
				 unsigned *together)
{
	const struct config_size *c;
	uint64_t wanted = 0;
	unsigned i;

	for (i = *together = 0; i < n; i++) {
		if (disks[i].device != disk->device)
			continue;
		c = &dirs->at[i].capacity;
		wanted += c->percent ? disk->size / 100 * c->percent : c->bytes;
		++*together;
	}
	return wanted;
}

int cache_space_check(const struct config_dirs *dirs, struct err *err)
{
	struct disk *disks = mem_array(dirs->n, sizeof(*disks));
	unsigned i, together;
	uint64_t wanted;
	int rv = 0;

	for (i = 0; i < dirs->n && !rv; i++) {
		rv = disk_of(dirs->at[i].path, &disks[i]);
		if (rv) {
			err_set(err, rv, "%s: %s", dirs->at[i].path,
				err_text(rv));
			break;
		}
		wanted = capacity_on_disk(&disks[i], disks, dirs, i + 1,
					  &together);
		if (disks[i].size && wanted > disks[i].size)
			rv = err_set(err, -ENOSPC,
				     "%s%s: %llu MiB of cache configured on a "
				     "disk of %llu MiB",
				     dirs->at[i].path,
				     together > 1 ? " and others on its disk"
						  : "",
				     (unsigned long long)(wanted >> 20),
				     (unsigned long long)(disks[i].size >> 20));
	}
	free(disks);
	return rv;
}
