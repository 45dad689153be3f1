/* Implements cgroup.h.  It reads only /proc, because a container need not have
 * the cgroup file system. */
#include "cli/run/mount/cgroup.h"

#include <dirent.h>
#include <string.h>
#include <unistd.h>

#include "cli/run/mount/holder.h"
#include "runtime/system/proc.h"

/* It has a path of up to PATH_MAX bytes for each of about 15 hierarchies. */
enum { CGROUPS_SIZE = 64 << 10 };

static void cgroups_read(pid_t pid, char text[CGROUPS_SIZE])
{
	proc_read(text, CGROUPS_SIZE, "/proc/%d/cgroup", (int)pid);
}

/* Unlike a process's program, environment and descriptors, its name is visible
 * to all accounts, and is the same in all releases. */
static bool process_is_of_a_mount(pid_t pid)
{
	/* A mount consists of its holder, and of its keeper's tree.  After an
	 * exec, or as PID 1, a holder has other children too. */
	bool may_be_holder = true;
	struct proc_stat s;

	for (; proc_stat(pid, &s) == 0; pid = s.parent) {
		if (may_be_holder &&
		    strcmp(s.name, "acached-" HOLDER_NAME) == 0)
			return true;
		may_be_holder = strcmp(s.name, "acached-keeper") == 0;
	}
	return false;
}

/* Both have one line for each hierarchy, in the same order.  A path outside our
 * cgroup namespace begins with "/..". */
static bool cgroups_contain(const char *ours, const char *its)
{
	while (*ours) {
		const size_t line = strcspn(ours, "\n");
		const size_t len = line - (line && ours[line - 1] == '/');

		if (strncmp(ours, its, len) != 0 ||
		    (its[len] && its[len] != '\n' && its[len] != '/') ||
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
	char its[CGROUPS_SIZE];
	struct proc_stat s;

	cgroups_read(pid, its);
	return (!*ours || (*its && cgroups_contain(ours, its))) &&
	       !process_is_of_a_mount(pid) && proc_stat(pid, &s) == 0 &&
	       !proc_stat_has_exited(&s);
}

static pid_t cgroup_search(const char *ours)
{
	DIR *all = opendir("/proc");
	pid_t pid;

	while ((pid = proc_next(all)))
		if (cgroup_has(ours, pid))
			break;
	if (all)
		closedir(all);
	return pid;
}

/* One search can miss a process that forks and exits meanwhile. */
pid_t cgroup_find_other(pid_t last)
{
	char ours[CGROUPS_SIZE];
	pid_t found;

	cgroups_read(getpid(), ours);
	found = last && cgroup_has(ours, last) ? last : 0;
	for (int i = 0; i < 2 && !found; i++)
		found = cgroup_search(ours);
	return found;
}
