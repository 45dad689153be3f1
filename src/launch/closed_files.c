/* Implements closed_files.h.  The status file has one line: "PID LEFT". */
#include "launch/closed_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

#define FRESH_S 5

struct closed_files {
	int pid, left;
	time_t written;
};

static char *closed_files_path(const char *folder)
{
	return mem_printf("%s/closed-files", folder);
}

/* Lines have one length, so an update is a single write that needs no space. */
static bool closed_files_write(const char *path, int left)
{
	const int fd =
		open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
	const bool written =
		fd >= 0 && dprintf(fd, "%11d %11d\n", (int)getppid(), left) > 0;

	if (fd >= 0)
		close(fd);
	return written;
}

void closed_files_note(const char *folder, int left)
{
	char *path = closed_files_path(folder);

	if (!left)
		unlink(path);
	else if (!closed_files_write(path, left))
		log_warn("cannot write the status file, so a stop may not "
			 "report lost files",
			 "file=%s why=\"%s\"", path, err_text(-errno));
	free(path);
}

static bool closed_files_read(const char *folder, struct closed_files *out)
{
	char *path = closed_files_path(folder);
	FILE *f = fopen(path, "re");
	struct stat st;
	const bool found = f && fstat(fileno(f), &st) == 0 &&
			   fscanf(f, "%d %d", &out->pid, &out->left) == 2;

	if (found)
		out->written = st.st_mtime;
	if (f)
		fclose(f);
	free(path);
	return found;
}

bool closed_files_make_progress(const char *folder)
{
	struct closed_files s;

	return closed_files_read(folder, &s) && s.left > 0 &&
	       llabs((long long)(time(NULL) - s.written)) <= FRESH_S;
}

int closed_files_check(const char *folder, pid_t pid, const char *point,
		       struct err *err)
{
	struct closed_files s;

	if (!closed_files_read(folder, &s) || s.pid != pid)
		return 0;
	if (s.left == CLOSED_FILES_UNKNOWN)
		return err_set(err, -EIO,
			       "%s: the fuse process was killed, so the files "
			       "that were closed last may have lost their "
			       "writes; check them",
			       point);
	return err_set(err, -EIO,
		       "%s: the mountpoint has stopped, but %d closed %s not "
		       "committed; its log has the inode numbers of the files "
		       "to write again",
		       point, s.left, s.left == 1 ? "file was" : "files were");
}
