/* Implements token_file.h. */

#include "security/token_file.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"
#include "base/mem.h"
#include "runtime/config/once.h"
#include "runtime/system/io.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

#define RECORD_NAME "token-path"

const char *token_file_fix(const char *file, unsigned *mode)
{
	const char *path = once_path(file);
	struct statvfs fs;
	struct stat st;

	if (stat(path, &st) < 0 || !S_ISREG(st.st_mode) ||
	    !(st.st_mode & S_IROTH))
		return NULL;
	*mode = st.st_mode & 0777;
	if (statvfs(path, &fs) == 0 && (fs.f_flag & ST_RDONLY))
		return "its file system is read-only, so set the mode at its "
		       "source; for a Kubernetes Secret, give the volume "
		       "defaultMode 0440 and the pod an fsGroup";
	return "run chmod 600 on it, and replace the token if others may have "
	       "read it";
}

void token_file_note(const char *dir, const char *file)
{
	char *record = mem_printf("%s/" RECORD_NAME, dir);
	unsigned mode = 0;
	const char *fix = file ? token_file_fix(file, &mode) : NULL;
	int rv = 0;

	if (fix)
		log_warn("other users can read the token file",
			 "file=%s mode=%03o fix=\"%s\"", file, mode, fix);
	if (file)
		rv = io_replace_file(dir, RECORD_NAME, file, strlen(file));
	else
		unlink(record);
	if (rv)
		log_info("cannot record the path of the token file",
			 "file=%s error=\"%s\"", record, err_text(rv));
	free(record);
}

char *token_file_of_role(const char *dir)
{
	char *record = mem_printf("%s/" RECORD_NAME, dir);
	const int fd = open(record, O_RDONLY | O_CLOEXEC);
	char path[PATH_MAX];
	ssize_t len;

	free(record);
	if (fd < 0)
		return NULL;
	len = io_read_at(fd, path, sizeof(path), 0);
	close(fd);
	return len > 0 ? mem_strn(path, (size_t)len) : NULL;
}
