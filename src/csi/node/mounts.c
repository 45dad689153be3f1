/* Implements mounts.h. */
#include "csi/node/mounts.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/map.h"
#include "runtime/system/proc.h"

int mounts_id_of(const char *path, int flags)
{
	const int fd = open(path, O_PATH | O_CLOEXEC | flags);
	int id;

	if (fd < 0)
		return -errno;
	id = mountinfo_id_of_fd(fd);
	close(fd);
	return id;
}

void mounts_visit_all(bool (*visit)(void *arg, const struct mountinfo *t),
		      void *arg)
{
	DIR *proc = opendir("/proc");
	struct mountinfo table;
	char file[32];
	struct map seen;
	struct stat st;
	bool more = true;
	pid_t pid;

	if (!proc)
		return;
	map_init(&seen);
	while (more && (pid = proc_next(proc))) {
		snprintf(file, sizeof(file), "/proc/%d/ns/mnt", (int)pid);
		if (stat(file, &st) || map_get(&seen, st.st_ino))
			continue;
		snprintf(file, sizeof(file), "/proc/%d/mountinfo", (int)pid);
		/* If the process has exited, another may have its namespace. */
		if (mountinfo_read(&table, file) == 0 && table.n) {
			map_put(&seen, st.st_ino, proc);
			more = visit(arg, &table);
		}
		mountinfo_close(&table);
	}
	map_close(&seen);
	closedir(proc);
}
