/* Implements cgroup.h.  It reads only /proc, because a container need not have
 * the cgroup file system. */
#include "cli/run/mount/cgroup.h"

#include <dirent.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/mount/holder.h"
#include "cli/run/processes.h"

/* Returns the whole file, to be freed, or NULL if the process is gone. */
static char *process_file(pid_t pid, const char *name)
{
	char *path = mem_printf("/proc/%d/%s", (int)pid, name), *text = NULL;
	FILE *f = fopen(path, "re");
	size_t size = 0;

	if (f && getdelim(&text, &size, '\0', f) <= 0) {
		free(text);
		text = NULL;
	}
	if (f)
		fclose(f);
	free(path);
	return text;
}

/* A zombie whose other threads still run is alive. */
static bool process_has_exited(pid_t pid)
{
	char *status = process_file(pid, "status");
	const bool has = !status || (strstr(status, "\nState:\tZ") &&
				     strstr(status, "\nThreads:\t1\n"));

	free(status);
	return has;
}

static bool process_is_of_a_mount(pid_t pid)
{
	bool is = false;

	for (; pid > 0 && !is; pid = processes_parent(pid)) {
		char *name = process_file(pid, "comm");

		is = name && strcmp(name, "acached-" HOLDER_NAME "\n") == 0;
		free(name);
	}
	return is;
}

/* Both have one line for each hierarchy, in the same order.  A path outside our
 * cgroup namespace begins with "/..". */
static bool cgroups_contain(const char *ours, const char *its)
{
	while (*ours) {
		const size_t line = strcspn(ours, "\n");
		const size_t len = line - (line && ours[line - 1] == '/');

		if (strncmp(ours, its, len) != 0 ||
		    (its[len] != '\n' && its[len] != '/') ||
		    strncmp(its + len, "/..", strlen("/..")) == 0)
			return false;
		ours += line + (ours[line] != '\0');
		its = strchrnul(its, '\n');
		its += *its != '\0';
	}
	return true;
}

/* Without cgroups, all processes are stopped together. */
static bool cgroup_has(const char *ours, pid_t pid)
{
	char *its = process_file(pid, "cgroup");
	const bool shares = !ours || (its && cgroups_contain(ours, its));

	free(its);
	return shares && !process_is_of_a_mount(pid) &&
	       !process_has_exited(pid);
}

static pid_t cgroup_search(const char *ours)
{
	DIR *all = opendir("/proc");
	const struct dirent *e;
	pid_t found = 0;

	while (all && !found && (e = readdir(all))) {
		const pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);

		if (pid > 0 && cgroup_has(ours, pid))
			found = pid;
	}
	if (all)
		closedir(all);
	return found;
}

/* One search can miss a process that forks and exits meanwhile. */
pid_t cgroup_find_other(pid_t last)
{
	char *ours = process_file(getpid(), "cgroup");
	pid_t found = last && cgroup_has(ours, last) ? last : 0;

	for (int i = 0; i < 2 && !found; i++)
		found = cgroup_search(ours);
	free(ours);
	return found;
}
