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
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"

/* A mounted hierarchy. */
struct cgroup_mount {
	char top[4096]; /* the group that the mountpoint shows */
	char point[4096];
};

static FILE *cgroup_open(const char *root, const char *name)
{
	char *path = mem_printf("%s%s", root, name);
	FILE *file = fopen(path, "re");

	free(path);
	return file;
}

/* Whether a list such as "cpu,cpuacct" has `word`.  Only an empty list has "".
 */
static bool cgroup_list_has(const char *list, const char *word)
{
	size_t len;

	for (;; list += len + 1) {
		len = strcspn(list, ",");
		if (len == strlen(word) && strncmp(list, word, len) == 0)
			return true;
		if (!list[len])
			return false;
	}
}

/* Returns a process's cgroup, such as "/a/b", or NULL if it has none. */
static char *cgroup_named_in(const char *root, const char *name,
			     const char *controller)
{
	FILE *file = cgroup_open(root, name);
	char line[4096], *group = NULL, *list, *path;

	while (file && !group && fgets(line, sizeof(line), file)) {
		line[strcspn(line, "\n")] = '\0';
		list = strchr(line, ':');
		path = list ? strchr(++list, ':') : NULL;
		if (!path)
			continue;
		*path++ = '\0';
		if (*path == '/' && cgroup_list_has(list, controller))
			group = mem_str(path);
	}
	if (file)
		fclose(file);
	return group;
}

/* Takes the last mount below /sys/fs/cgroup, which hides earlier ones. */
static void cgroup_find_mount(const char *root, const char *controller,
			      struct cgroup_mount *out)
{
	FILE *file = cgroup_open(root, "/proc/self/mountinfo");
	char *line = NULL, type[16], options[256];
	struct cgroup_mount m;
	const char *tail;
	size_t size = 0;

	strcpy(out->top, "/");
	snprintf(out->point, sizeof(out->point), "/sys/fs/cgroup%s%s",
		 *controller ? "/" : "", controller);
	while (file && getline(&line, &size, file) > 0) {
		tail = strstr(line, " - ");
		if (!tail ||
		    sscanf(tail, " - %15s %*s %255s", type, options) != 2 ||
		    strcmp(type, *controller ? "cgroup" : "cgroup2") != 0 ||
		    (*controller && !cgroup_list_has(options, controller)))
			continue;
		if (sscanf(line, "%*s %*s %*s %4095s %4095s", m.top, m.point) ==
			    2 &&
		    strncmp(m.point, "/sys/fs/cgroup", 14) == 0)
			*out = m;
	}
	free(line);
	if (file)
		fclose(file);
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
