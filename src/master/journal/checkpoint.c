#include "master/journal/checkpoint.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "master/journal/image_file.h"
#include "master/journal/newer_state.h"
#include "runtime/system/syscalls.h"

/* From this size on, freeing a file's pages and blocks would stall the loop. */
#define LARGE_BYTES (16 << 20)

struct files {
	struct checkpoints c;
	char *dir;
	int dir_fd;
	pid_t child;
	uint64_t index; /* of the one under way */
};

static struct files *to_files(struct checkpoints *c)
{
	return container_of(c, struct files, c);
}

static void file_name(char out[40], uint64_t index, const char *suffix)
{
	snprintf(out, 40, "ckpt-%020" PRIu64 "%s", index, suffix);
}

/* In the child: nothing that allocates or locks. */
static void child_main(int fd, pid_t parent, uint64_t index, const void *image,
		       size_t len)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	if (dup2(fd, 0) != 0)
		_exit(errno);
	sys_close_range(1, ~0u);
	_exit(image_file_write(0, index, image, len) ? 0 : errno ? errno : EIO);
}

/* In the master again. */

static int files_begin(struct checkpoints *c, uint64_t index, const void *image,
		       size_t len, struct err *err)
{
	struct files *f = to_files(c);
	pid_t parent = getpid();
	char name[40];
	int fd, rv;

	assert(f->child == 0);
	file_name(name, index, ".part");
	fd = openat(f->dir_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
		    0600);
	if (fd < 0)
		return err_set(err, -errno, "%s/%s: %m", f->dir, name);
	f->index = index;
	f->child = fork();
	if (f->child == 0)
		child_main(fd, parent, index, image, len);
	rv = f->child < 0 ? -errno : 0;
	close(fd);
	if (rv) {
		f->child = 0;
		unlinkat(f->dir_fd, name, 0);
		return err_set(err, rv, "fork: %s", err_text(rv));
	}
	return 0;
}

/* Leaves the child to files_end(), so that its pid stays its own until the loop
 * knows.  Its exit status is an errno. */
static int await(pid_t child)
{
	siginfo_t info;

	while (waitid(P_PID, (id_t)child, &info, WEXITED | WNOWAIT) < 0)
		if (errno != EINTR)
			return -errno;
	return info.si_code == CLD_EXITED ? -info.si_status : -EINTR;
}

static int files_wait(struct checkpoints *c)
{
	struct files *f = to_files(c);
	char part[40], whole[40];
	int rv = await(f->child);

	file_name(part, f->index, ".part");
	file_name(whole, f->index, "");
	if (!rv && renameat(f->dir_fd, part, f->dir_fd, whole) < 0)
		rv = -errno;
	if (!rv && fsync(f->dir_fd) < 0)
		rv = -errno;
	if (rv)
		unlinkat(f->dir_fd, part, 0);
	return rv;
}

static void files_end(struct checkpoints *c)
{
	struct files *f = to_files(c);

	while (waitpid(f->child, NULL, 0) < 0 && errno == EINTR)
		;
	f->child = 0;
}

static void files_cancel(struct checkpoints *c)
{
	pid_t child = to_files(c)->child;

	if (child > 0)
		kill(child, SIGKILL);
}

/* The index in a name; false if it is no checkpoint's. */
static bool parse_name(const char *name, uint64_t *index, bool *part)
{
	int end = 0;

	if (sscanf(name, "ckpt-%20" SCNu64 "%n", index, &end) != 1 || !end)
		return false;
	*part = strcmp(name + end, ".part") == 0;
	return *part || name[end] == '\0';
}

/* Calls with the name of each that is there. */
static void each_file(struct files *f,
		      void (*fn)(struct files *f, void *arg, const char *name,
				 uint64_t index, bool part),
		      void *arg)
{
	DIR *d = opendir(f->dir);
	struct dirent *e;
	uint64_t index;
	bool part;

	while (d && (e = readdir(d)))
		if (parse_name(e->d_name, &index, &part))
			fn(f, arg, e->d_name, index, part);
	if (d)
		closedir(d);
}

static void remove_part(struct files *f, void *, const char *name, uint64_t,
			bool part)
{
	if (part)
		unlinkat(f->dir_fd, name, 0);
}

static void find_before(struct files *f, void *arg, const char *,
			uint64_t index, bool part)
{
	uint64_t *before = arg;

	if (!part && index < f->index && index > *before)
		*before = index;
}

static void *close_removed(void *fd)
{
	close(*(int *)fd);
	free(fd);
	return NULL;
}

/* The kernel frees a removed file when its last descriptor is closed, which a
 * thread does for a large one. */
static void remove_file(const struct files *f, const char *name)
{
	struct stat st;
	pthread_t thread;
	int *fd;

	if (fstatat(f->dir_fd, name, &st, 0) < 0 || st.st_size < LARGE_BYTES) {
		unlinkat(f->dir_fd, name, 0);
		return;
	}
	fd = mem_alloc(sizeof(*fd));
	*fd = openat(f->dir_fd, name, O_RDONLY | O_CLOEXEC);
	unlinkat(f->dir_fd, name, 0);
	if (pthread_create(&thread, NULL, close_removed, fd) == 0)
		pthread_detach(thread);
	else
		close_removed(fd);
}

static void remove_others(struct files *f, void *arg, const char *name,
			  uint64_t index, bool part)
{
	const uint64_t *before = arg;

	if (part || (index != f->index && index != *before))
		remove_file(f, name);
}

/* One of another master that was never used may have a higher index. */
static void files_trim(struct checkpoints *c)
{
	struct files *f = to_files(c);
	uint64_t before = 0;

	each_file(f, find_before, &before);
	each_file(f, remove_others, &before);
}

static ssize_t files_load(struct checkpoints *c, uint64_t index, void *arena,
			  size_t size, struct err *err)
{
	struct files *f = to_files(c);
	char name[40];
	ssize_t len;
	int fd;

	file_name(name, index, "");
	fd = openat(f->dir_fd, name, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return err_set(err, -errno, "%s/%s: %m", f->dir, name);
	len = image_file_read(fd, index, arena, size, err);
	close(fd);
	if (len < 0)
		err_wrap(err, (int)len, "%s/%s", f->dir, name);
	return len;
}

static unsigned files_list(struct checkpoints *c, uint64_t *out, unsigned max)
{
	struct files *f = to_files(c);
	DIR *d = opendir(f->dir);
	struct dirent *e;
	unsigned n = 0;
	bool part;

	while (d && n < max && (e = readdir(d)))
		if (parse_name(e->d_name, &out[n], &part) && !part)
			n++;
	if (d)
		closedir(d);
	return n;
}

static ssize_t files_verify(struct checkpoints *c, uint64_t index,
			    struct err *err)
{
	struct files *f = to_files(c);
	char name[40], path[PATH_MAX];
	ssize_t len;
	int fd;

	file_name(name, index, "");
	snprintf(path, sizeof(path), "%s/%s", f->dir, name);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return err_set(err, -errno, "%s: %m", path);
	len = image_file_verify(fd, index, err);
	close(fd);
	if (len < 0)
		err_wrap(err, (int)len, "%s", path);
	return len;
}

/* Between masters. */

static int open_named(const struct files *f, uint64_t index, const char *suffix,
		      int flags, struct err *err)
{
	char name[40];
	int fd;

	file_name(name, index, suffix);
	fd = openat(f->dir_fd, name, flags | O_CLOEXEC, 0600);
	return fd < 0 ? err_set(err, -errno, "%s/%s: %m", f->dir, name) : fd;
}

static ssize_t files_read(struct checkpoints *c, uint64_t index,
			  uint64_t offset, void *to, size_t len, uint64_t *size,
			  struct err *err)
{
	int fd = open_named(to_files(c), index, "", O_RDONLY, err), rv = 0;
	struct stat st;

	if (fd < 0)
		return fd;
	if (fstat(fd, &st) < 0)
		rv = -errno;
	*size = (uint64_t)st.st_size;
	if (!rv && offset >= *size)
		len = 0;
	else if (!rv && len > *size - offset)
		len = (size_t)(*size - offset);
	if (!rv)
		rv = image_file_read_at(fd, to, len, (off_t)offset);
	close(fd);
	return rv ? err_set(err, rv, "checkpoint: %s", err_text(rv))
		  : (ssize_t)len;
}

static int files_write(struct checkpoints *c, uint64_t index, uint64_t offset,
		       const void *from, size_t len, struct err *err)
{
	struct files *f = to_files(c);
	char part[40];
	int fd, rv = 0;

	if (!offset) /* the last one may never have got whole */
		each_file(f, remove_part, NULL);
	fd = open_named(f, index, ".part",
			O_WRONLY | O_CREAT | (offset ? 0 : O_TRUNC), err);
	if (fd < 0)
		return fd;
	if (!image_file_write_at(fd, from, len, (off_t)offset))
		rv = err_set(err, errno ? -errno : -EIO, "checkpoint: %m");
	close(fd);
	if (rv) {
		file_name(part, index, ".part");
		unlinkat(f->dir_fd, part, 0);
	}
	return rv;
}

static int files_keep(struct checkpoints *c, uint64_t index, struct err *err)
{
	struct files *f = to_files(c);
	int fd = open_named(f, index, ".part", O_RDWR, err), rv = 0;
	char part[40], whole[40];
	ssize_t len;

	if (fd < 0)
		return fd;
	len = newer_state_check_checkpoint(fd, index, err);
	if (!len)
		len = image_file_verify(fd, index, err);
	if (len < 0)
		rv = err_wrap(err, (int)len,
			      "checkpoint received from another master");
	else if (fsync(fd) < 0)
		rv = err_set(err, -errno, "checkpoint: %m");
	close(fd);
	file_name(part, index, ".part");
	file_name(whole, index, "");
	if (!rv && (renameat(f->dir_fd, part, f->dir_fd, whole) < 0 ||
		    fsync(f->dir_fd) < 0))
		rv = err_set(err, -errno, "%s/%s: %m", f->dir, whole);
	if (rv)
		unlinkat(f->dir_fd, part, 0);
	return rv;
}

static const struct checkpoint_ops files_ops = {
	.begin = files_begin,
	.wait = files_wait,
	.end = files_end,
	.cancel = files_cancel,
	.trim = files_trim,
	.load = files_load,
	.list = files_list,
	.verify = files_verify,
	.read = files_read,
	.write = files_write,
	.keep = files_keep,
};

/* Sets the error `arg` for the first checkpoint of a newer release. */
static void find_too_new(struct files *f, void *arg, const char *name,
			 uint64_t index, bool part)
{
	struct err *found = arg;
	int fd;

	if (part || found->code)
		return;
	fd = openat(f->dir_fd, name, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	if (newer_state_check_checkpoint(fd, index, found))
		err_wrap(found, found->code, "%s/%s", f->dir, name);
	close(fd);
}

int checkpoints_open(struct checkpoints **out, const char *dir, struct err *err)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct err too_new = { 0 };
	struct files *f;

	if (fd < 0)
		return err_set(err, -errno, "%s: %m", dir);
	f = mem_alloc(sizeof(*f));
	f->c.ops = &files_ops;
	f->dir = mem_str(dir);
	f->dir_fd = fd;
	each_file(f, find_too_new, &too_new);
	if (too_new.code) {
		checkpoints_close(&f->c);
		return err_set(err, too_new.code, "%s", too_new.msg);
	}
	each_file(f, remove_part, NULL);
	*out = &f->c;
	return 0;
}

void checkpoints_close(struct checkpoints *c)
{
	struct files *f = to_files(c);

	assert(f->child == 0);
	close(f->dir_fd);
	free(f->dir);
	free(f);
}
