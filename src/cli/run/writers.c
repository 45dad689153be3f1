/* Implements writers.h.  It never waits for the mountpoint. */
#include "cli/run/writers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "launch/supervisor.h"

/* For a process such as tee(1), which ends just after the command. */
#define GRACE_MS 5000
#define STEP_US  100000

/* In another namespace, the same path may be another job's mountpoint. */
static ino_t mount_namespace_of(int pid)
{
	char path[64];
	struct stat st;

	snprintf(path, sizeof(path), "/proc/%d/ns/mnt", pid);
	return stat(path, &st) == 0 ? st.st_ino : 0;
}

/* The link says "deleted" also if the kernel has merely dropped the name. */
static bool is_removed(int fds, const char *name)
{
	struct statx st;

	return !statx(fds, name, AT_STATX_DONT_SYNC, STATX_NLINK, &st) &&
	       !st.stx_nlink;
}

static int writers_refuse(const char *path, int pid, struct err *err)
{
	return err_set(err, -EBUSY,
		       "%s is still open for writing in process %d, so it may "
		       "be incomplete; make the command wait for its "
		       "background processes",
		       path, pid);
}

/* A mapping outlives its descriptor. */
static int writers_check_mappings(int pid, const char *point, struct err *err)
{
	const size_t n = strlen(point);
	char line[PATH_MAX + 128], mode[5], *path;
	int rv = 0;
	FILE *maps;

	snprintf(line, sizeof(line), "/proc/%d/maps", pid);
	maps = fopen(line, "re");
	while (maps && !rv && fgets(line, sizeof(line), maps)) {
		line[strcspn(line, "\n")] = '\0';
		path = strchr(line, '/');
		if (path && strncmp(path, point, n) == 0 && path[n] == '/' &&
		    sscanf(line, "%*s %4c", mode) == 1 && mode[1] == 'w' &&
		    mode[3] == 's')
			rv = writers_refuse(path, pid, err);
	}
	if (maps)
		fclose(maps);
	return rv;
}

static int writers_check_process(int pid, const char *point, struct err *err)
{
	const size_t n = strlen(point);
	char path[PATH_MAX], *suffix;
	struct dirent *e;
	struct stat st;
	int rv = 0;
	DIR *fds;

	snprintf(path, sizeof(path), "/proc/%d/fd", pid);
	fds = opendir(path);
	while (fds && !rv && (e = readdir(fds))) {
		const ssize_t len = readlinkat(dirfd(fds), e->d_name, path,
					       sizeof(path) - 1);

		path[len > 0 ? len : 0] = '\0';
		if ((suffix = strstr(path, " (deleted)")))
			*suffix = '\0';
		if (strncmp(path, point, n) == 0 && path[n] == '/' &&
		    !fstatat(dirfd(fds), e->d_name, &st, AT_SYMLINK_NOFOLLOW) &&
		    (st.st_mode & S_IWUSR) &&
		    !is_removed(dirfd(fds), e->d_name))
			rv = writers_refuse(path, pid, err);
	}
	if (fds)
		closedir(fds);
	return rv ? rv : writers_check_mappings(pid, point, err);
}

static int writers_check_all(pid_t fuse_command, const char *point,
			     struct err *err)
{
	const ino_t ours = mount_namespace_of(fuse_command);
	DIR *all = opendir("/proc");
	struct dirent *e;
	int rv = 0;

	while (all && ours && !rv && (e = readdir(all))) {
		const int pid = (int)strtol(e->d_name, NULL, 10);

		if (pid > 0 && mount_namespace_of(pid) == ours)
			rv = writers_check_process(pid, point, err);
	}
	if (all)
		closedir(all);
	return rv;
}

int writers_await(pid_t fuse_command, const char *point, struct err *err)
{
	const uint64_t end_ms = supervisor_now_ms() + GRACE_MS;
	int rv;

	while ((rv = writers_check_all(fuse_command, point, err)) &&
	       supervisor_now_ms() < end_ms)
		usleep(STEP_US);
	return rv;
}
