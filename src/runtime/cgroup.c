/* Reads resource limits from the cgroup file system, version 1 or 2. */

#include "runtime/cgroup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* Returns this process's cgroup, such as "/a/b", or NULL if it has none.
 * `controller` is a cgroup v1 controller, or "" for cgroup v2. */
static char *own_group(const char *root, const char *controller)
{
	char *path = mem_printf("%s/proc/self/cgroup", root), *group = NULL;
	FILE *file = fopen(path, "re");
	char line[4096], mark[64];
	const char *at;

	snprintf(mark, sizeof(mark), ":%s:/", controller);
	free(path);
	while (file && !group && fgets(line, sizeof(line), file)) {
		line[strcspn(line, "\n")] = '\0';
		at = strstr(line, mark);
		if (at)
			group = mem_str(strchr(at, '/'));
	}
	if (file)
		fclose(file);
	return group;
}

/* A cgroup is also bound by the limits of all its ancestors. */
uint64_t cgroup_limit(const char *root, const char *controller,
		      const char *name, uint64_t (*limit_in)(const char *path))
{
	char *group = own_group(root, controller), *path, *slash;
	uint64_t least = UINT64_MAX, n;

	while (group) {
		path = mem_printf("%s/sys/fs/cgroup/%s%s/%s", root, controller,
				  strcmp(group, "/") == 0 ? "" : group, name);
		n = limit_in(path);
		least = n < least ? n : least;
		free(path);
		slash = strrchr(group, '/');
		if (slash[1] == '\0')
			break;
		slash[slash == group] = '\0';
	}
	free(group);
	return least;
}
