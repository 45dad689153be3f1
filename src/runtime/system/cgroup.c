/*
 * Reads resource limits from the cgroup file system, version 1 or 2.
 *
 * /proc/self/cgroup names our group, and /proc/self/mountinfo says which group
 * is at the top of the mounted hierarchy.  In a container that may be our own
 * group, or the host's root, which can lie outside our cgroup namespace.
 */

#include "runtime/system/cgroup.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/system/mountinfo.h"

/* A mounted hierarchy. */
struct cgroup_mount {
	char top[4096]; /* the group that the mountpoint shows */
	char point[4096];
};

/* Returns a process's cgroup, such as "/a/b", or NULL if it has none. */
static char *cgroup_named_in(const char *root, const char *name,
			     const char *controller)
{
	char *file_name = mem_printf("%s%s", root, name);
	FILE *file = fopen(file_name, "re");
	char line[4096], *group = NULL, *list, *path;

	while (file && !group && fgets(line, sizeof(line), file)) {
		line[strcspn(line, "\n")] = '\0';
		list = strchr(line, ':');
		path = list ? strchr(++list, ':') : NULL;
		if (!path)
			continue;
		*path++ = '\0';
		if (*path == '/' && mountinfo_has_option(list, controller))
			group = mem_str(path);
	}
	if (file)
		fclose(file);
	free(file_name);
	return group;
}

/* Takes the last mount below /sys/fs/cgroup, which hides earlier ones. */
static void cgroup_find_mount(const char *root, const char *controller,
			      struct cgroup_mount *out)
{
	char *file = mem_printf("%s" MOUNTINFO_OWN, root);
	struct mountinfo t;

	strcpy(out->top, "/");
	snprintf(out->point, sizeof(out->point), "/sys/fs/cgroup%s%s",
		 *controller ? "/" : "", controller);
	mountinfo_read(&t, file);
	mountinfo_each (m, &t) {
		if (strcmp(m->type, *controller ? "cgroup" : "cgroup2") != 0 ||
		    (*controller &&
		     !mountinfo_has_option(m->fs_options, controller)) ||
		    strncmp(m->point, "/sys/fs/cgroup", 14) != 0)
			continue;
		snprintf(out->top, sizeof(out->top), "%s", m->root);
		snprintf(out->point, sizeof(out->point), "%s", m->point);
	}
	mountinfo_close(&t);
	free(file);
}

static bool cgroup_has_us(const char *procs)
{
	FILE *file = fopen(procs, "re");
	bool found = false;
	char line[32];

	while (file && !found && fgets(line, sizeof(line), file))
		found = strtol(line, NULL, 10) == getpid();
	if (file)
		fclose(file);
	return found;
}

/* `up` is "/.." for each level that the mount's top lies above our namespace.
 * The kernel hides the names of those levels, so all groups are tried. */
static char *cgroup_search(const char *mount, const char *up, const char *group)
{
	char *levels = mem_str(up), *to = levels, *pattern, *found = NULL;
	glob_t all;

	for (; strncmp(up, "/..", 3) == 0; up += 3) {
		*to++ = '/';
		*to++ = '*';
	}
	*to = '\0';
	pattern = mem_printf("%s%s%s/cgroup.procs", mount, levels, group);
	if (glob(pattern, GLOB_NOSORT | GLOB_NOESCAPE, NULL, &all) == 0) {
		for (size_t i = 0; i < all.gl_pathc && !found; i++)
			if (cgroup_has_us(all.gl_pathv[i]))
				found = mem_str(all.gl_pathv[i]);
		globfree(&all);
	}
	if (found)
		*strrchr(found, '/') = '\0';
	free(pattern);
	free(levels);
	return found ? found : mem_str(mount);
}

/* Returns the directory of `group`, which begins with `mount`. */
static char *cgroup_dir(const char *mount, const char *top, const char *group)
{
	const size_t len = strlen(top);

	if (strncmp(group, top, len) == 0 && (!group[len] || group[len] == '/'))
		return mem_printf("%s%s", mount, group + len);
	if (strcmp(group, "/") == 0)
		group = "";
	if (strncmp(top, "/..", 3) == 0)
		return cgroup_search(mount, top, group);
	return mem_printf("%s%s", mount, group);
}

/* A cgroup is also bound by the limits of all its ancestors. */
struct cgroup_bound cgroup_bound_of(const char *root, int pid,
				    const char *controller, const char *name,
				    uint64_t (*limit_in)(const char *path))
{
	char proc[32] = "/proc/self/cgroup", *group, *mount, *dir, *path;
	struct cgroup_bound least = { .limit = UINT64_MAX };
	uint64_t n;
	struct cgroup_mount m;

	if (pid)
		snprintf(proc, sizeof(proc), "/proc/%d/cgroup", pid);
	group = cgroup_named_in(root, proc, controller);
	if (!group)
		return least;
	cgroup_find_mount(root, controller, &m);
	/* In a container, the groups of others may be hidden. */
	if (pid && (strstr(group, "/..") ||
		    strncmp(group, m.top, strlen(m.top)) != 0)) {
		free(group);
		return least;
	}
	mount = mem_printf("%s%s", root, m.point);
	dir = cgroup_dir(mount, m.top, group);
	for (; strlen(dir) >= strlen(mount); *strrchr(dir, '/') = '\0') {
		path = mem_printf("%s/%s", dir, name);
		n = limit_in(path);
		if (n <= least.limit)
			least = (struct cgroup_bound){ n, crc32c(0, dir,
								 strlen(dir)) };
		free(path);
	}
	free(dir);
	free(mount);
	free(group);
	return least;
}

uint64_t cgroup_limit(const char *root, const char *controller,
		      const char *name, uint64_t (*limit_in)(const char *path))
{
	return cgroup_bound_of(root, 0, controller, name, limit_in).limit;
}

uint32_t cgroup_membership(int pid)
{
	char path[32], text[4096];
	uint32_t hash = 0;
	ssize_t n;
	int fd;

	snprintf(path, sizeof(path), "/proc/%d/cgroup", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	while ((n = read(fd, text, sizeof(text))) > 0)
		hash = crc32c(hash, text, (size_t)n);
	close(fd);
	return hash;
}
