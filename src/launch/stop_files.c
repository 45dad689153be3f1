/* Reads and writes the request and status files through which `acached stop`
 * communicates with a stopping worker. */

#include "launch/stop_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"

#define REQUEST    "stop-request"
#define STATUS     "stop-status"
#define SPILL_LOCK "spill-lock"
#define FRESH_S    5

static char *path_of(const char *dir, const char *name)
{
	return mem_printf("%s/worker/%s", dir, name);
}

/* Replaces the file atomically.  On failure, removes the old file too. */
static int replace_file(const char *dir, const char *name, const char *text,
			mode_t mode)
{
	char *path = path_of(dir, name), *fresh = mem_printf("%s.new", path);
	const int fd =
		open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
	FILE *f = fd < 0 ? NULL : fdopen(fd, "w");
	int rv = 0;

	if (f)
		fputs(text, f);
	if (!f || fclose(f) != 0 || rename(fresh, path) < 0) {
		rv = -errno;
		unlink(fresh);
		unlink(path);
	}
	free(fresh);
	free(path);
	return rv;
}

static FILE *open_file(const char *dir, const char *name)
{
	char *path = path_of(dir, name);
	FILE *f = fopen(path, "re");

	free(path);
	return f;
}

static void remove_file(const char *dir, const char *name)
{
	char *path = path_of(dir, name);

	unlink(path);
	free(path);
}

static int stat_file(const char *dir, const char *name, struct stat *st)
{
	char *path = path_of(dir, name);
	const int rv = stat(path, st) < 0 ? -errno : 0;

	free(path);
	return rv;
}

int stop_request_write(const char *dir, uint64_t limit_ms, struct err *err)
{
	char text[32];
	int rv;

	snprintf(text, sizeof(text), "%" PRIu64 "\n", limit_ms);
	/* Root may write it for a worker that runs under another account. */
	rv = replace_file(dir, REQUEST, text, 0644);
	return rv ? err_set(err, rv, "%s/worker/" REQUEST ": %s", dir,
			    err_text(rv))
		  : 0;
}

bool stop_request_take(const char *dir, uint64_t *limit_ms)
{
	FILE *f = open_file(dir, REQUEST);
	const bool found = f && fscanf(f, "%" SCNu64, limit_ms) == 1;

	if (f)
		fclose(f);
	remove_file(dir, REQUEST);
	return found;
}

void stop_status_write(const char *dir, const struct stop_status *s)
{
	char *text = mem_printf("%d %" PRIu64 " %" PRIu64 " %" PRIu64
				" %" PRIu64 " %" PRIu64 "\n%s\n",
				s->known, s->pending, s->files, s->bytes,
				s->cluster_files, s->cluster_bytes, s->why);

	/* `why` may name files, and anyone can search the directory. */
	(void)replace_file(dir, STATUS, text, 0600);
	free(text);
}

int stop_status_read(const char *dir, struct stop_status *out)
{
	FILE *f = open_file(dir, STATUS);
	struct stop_status s = { 0 };
	struct stat st;
	int known, n;

	*out = s;
	if (!f)
		return stat_file(dir, "", &st) == -ENOENT ? -ENODEV : -ENOENT;
	n = fscanf(f,
		   "%d %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64
		   " %399[^\n]",
		   &known, &s.pending, &s.files, &s.bytes, &s.cluster_files,
		   &s.cluster_bytes, s.why);
	fclose(f);
	if (n < 6)
		return -ENOENT;
	s.known = known;
	*out = s;
	return 0;
}

bool stop_status_is_fresh(const char *dir)
{
	struct stat st;

	return stat_file(dir, STATUS, &st) == 0 &&
	       llabs((long long)(time(NULL) - st.st_mtime)) <= FRESH_S;
}

int stop_spill_lock_open(const char *dir)
{
	char *path = path_of(dir, SPILL_LOCK);
	const int fd =
		open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	const int rv = fd < 0 ? -errno : fd;

	free(path);
	return rv;
}

/* Unlike a process's lock, that of an open file is also visible to the other
 * threads of a worker without a supervisor. */
void stop_spill_lock_set(int fd, bool held)
{
	const struct flock whole = { .l_type = held ? F_WRLCK : F_UNLCK };

	if (fd >= 0)
		(void)fcntl(fd, F_OFD_SETLK, &whole);
}

bool stop_spill_lock_is_held(const char *dir)
{
	struct flock whole = { .l_type = F_WRLCK };
	FILE *f = open_file(dir, SPILL_LOCK);
	const bool held = f && fcntl(fileno(f), F_OFD_GETLK, &whole) == 0 &&
			  whole.l_type != F_UNLCK;

	if (f)
		fclose(f);
	return held;
}

void stop_files_clear(const char *dir)
{
	remove_file(dir, REQUEST);
	remove_file(dir, STATUS);
}
