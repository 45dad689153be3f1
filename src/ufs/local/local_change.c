/*
 * The blocking system calls behind writes to a file:// storage.  Files are
 * written under a temporary name, synced, and renamed into place.
 */
#include "ufs/local/local_change.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "ufs/ufs_driver.h"
#include "ufs/ufs_temporary.h"

enum { HOLE = 4096, WRITE_BEHIND = 1 << 20, COMPARE_BYTES = 256 << 10 };

int local_failed(struct ufs_write *w, const char *call)
{
	/* To the caller, EOPNOTSUPP would mean that the storage cannot
	 * represent the object. */
	return err_set(&w->err, errno == EOPNOTSUPP ? -EIO : -errno, "%s: %m",
		       call);
}

static bool is_immutable(int dir, const char *name)
{
	struct statx st;

	return statx(dir, name, AT_SYMLINK_NOFOLLOW, 0, &st) == 0 &&
	       (st.stx_attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND));
}

static bool is_fixed(const struct local_place *at)
{
	return is_immutable(at->dir, at->name) || is_immutable(at->dir, ".");
}

/* Like local_failed(), for a call that removes or replaces the names `a` and
 * `b`. */
static int failed_at(struct ufs_write *w, const char *call,
		     const struct local_place *a, const struct local_place *b)
{
	const int rv = local_failed(w, call);

	if (rv == -EPERM && (is_fixed(a) || is_fixed(b)))
		return err_set(&w->err, ERR_REFUSED,
			       "%s: the file or its directory is immutable or "
			       "append-only: change that with chattr",
			       call);
	return rv;
}

int local_check_may_publish(struct ufs_write *w)
{
	return ufs_write_may_publish(w)
		       ? 0
		       : err_set(&w->err, -ECANCELED, "cancelled");
}

/* Some network file systems cannot sync a directory, and do not need to. */
static int sync_fd(struct ufs_write *w, int fd)
{
	return fsync(fd) < 0 && errno != EINVAL ? local_failed(w, "fsync") : 0;
}

int local_sync_directory(struct ufs_write *w, int dir)
{
	int fd = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), rv;

	if (fd < 0)
		return local_failed(w, "open the parent directory");
	rv = sync_fd(w, fd);
	close(fd);
	return rv;
}

static int open_name(int dir, const char *name, int flags)
{
	return openat(dir, name, flags | O_NOFOLLOW | O_CLOEXEC);
}

/* Returns a descriptor of the subdirectory `name`, or an error code. */
static int enter(struct ufs_write *w, int dir, const char *name, bool make)
{
	int fd, rv;

	if (strcmp(name, "..") == 0)
		return err_set(&w->err, -EACCES,
			       "the path leads outside the storage's root");
	fd = open_name(dir, name, O_PATH | O_DIRECTORY);
	if (fd < 0 && errno == ENOENT && make) {
		if (mkdirat(dir, name, 0777) < 0 && errno != EEXIST)
			return local_failed(w, "create a parent directory");
		rv = local_sync_directory(w, dir);
		if (rv)
			return rv;
		fd = open_name(dir, name, O_PATH | O_DIRECTORY);
	}
	return fd < 0 ? local_failed(w, "open a parent directory") : fd;
}

int local_place_open(const struct local *l, struct ufs_write *w,
		     const char *path, bool make, struct local_place *at)
{
	const char *const whole = path, *slash;
	char *name;
	int dir = local_root_open(l->guard, l->own, &w->err), next;

	*at = (struct local_place){ .dir = -1, .name = "." };
	/* An unavailable root must not be mistaken for a deleted file. */
	if (dir < 0)
		return dir == -ENOENT || dir == -ENOTDIR ? -ENODEV : dir;
	for (; (slash = strchr(path, '/')); path = slash + 1, dir = next) {
		name = mem_strn(path, (size_t)(slash - path));
		next = enter(w, dir, name, make);
		free(name);
		if ((next >= 0 || next == -ENOENT) &&
		    local_root_check_below(l->guard, whole,
					   (size_t)(slash - whole), dir, next,
					   &w->err)) {
			if (next >= 0)
				close(next);
			next = -ENODEV;
		}
		close(dir);
		if (next < 0)
			return next == -ENOTDIR && !make ? -ENOENT : next;
	}
	if (strcmp(path, "..") == 0) {
		close(dir);
		return err_set(&w->err, -EACCES,
			       "the path leads outside the storage's root");
	}
	*at = (struct local_place){ .dir = dir, .name = *path ? path : "." };
	return 0;
}

void local_place_close(struct local_place *at)
{
	if (at->dir >= 0)
		close(at->dir);
	at->dir = -1;
}

int local_stat_fd(struct ufs_write *w, int fd, struct ufs_stat *st)
{
	struct stat sb;

	*st = (struct ufs_stat){ 0 };
	if (local_fstat(fd, &sb) < 0)
		return local_failed(w, "stat");
	local_fill_stat(st, &sb);
	return 0;
}

void local_set_results(struct ufs_write *w, const struct ufs_stat *st)
{
	w->version = st->version;
	w->has_attrs = st->uid == w->stat.uid && st->gid == w->stat.gid &&
		       (S_ISLNK(st->mode) ||
			(st->mode & 07777) == (w->stat.mode & 07777));
}

/* Checks the write's condition against the current file at `to`. */
static int check_target(struct ufs_write *w, const struct local_place *to)
{
	struct ufs_stat st;
	int fd, rv;

	if (w->condition.kind == UFS_ALWAYS)
		return 0;
	fd = open_name(to->dir, to->name, O_PATH);
	if (fd < 0)
		return errno == ENOENT ? ufs_write_check(w, NULL)
				       : local_failed(w, "open");
	rv = local_stat_fd(w, fd, &st);
	close(fd);
	if (!rv && w->condition.lenient &&
	    local_same_content(&w->condition.version, &st.version))
		w->condition.version = st.version;
	return rv ? rv : ufs_write_check(w, &st.version);
}

static bool has_name(int fd, const struct local_place *at)
{
	struct stat named, own;

	return fstat(fd, &own) == 0 &&
	       fstatat(at->dir, at->name, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
	       named.st_ino == own.st_ino && named.st_dev == own.st_dev;
}

/* Removes `from`, through which `fd` was opened, now that the file also has the
 * name `to`.  NFS would only hide an open name, and change the ctime again at
 * the close.  So `fd` first becomes an O_PATH descriptor of `to`. */
static int unlink_old_name(int fd, const struct local_place *from,
			   const struct local_place *to)
{
	const int moved = open_name(to->dir, to->name, O_PATH);
	struct stat own, named;

	if (moved >= 0) {
		if (fstat(fd, &own) == 0 && fstat(moved, &named) == 0 &&
		    named.st_ino == own.st_ino)
			dup3(moved, fd, O_CLOEXEC);
		close(moved);
		/* libfuse hides names too, but close() does not wait for it. */
		(void)local_fstat(fd, &own);
	}
	return unlinkat(from->dir, from->name, 0);
}

/* Like renameat(), but fails with EEXIST instead of replacing a file.  NFS
 * lacks RENAME_NOREPLACE, but its link() is exclusive. */
static int rename_exclusive(int fd, const struct local_place *from,
			    const struct local_place *to)
{
	if (renameat2(from->dir, from->name, to->dir, to->name,
		      RENAME_NOREPLACE) == 0)
		return 0;
	if (errno != EINVAL && errno != ENOSYS && errno != EOPNOTSUPP)
		return -1;
	if (linkat(from->dir, from->name, to->dir, to->name, 0) == 0)
		return unlink_old_name(fd, from, to);
	return errno == EEXIST
		       ? -1
		       : renameat(from->dir, from->name, to->dir, to->name);
}

static int rename_checked(struct ufs_write *w, int fd,
			  const struct local_place *from,
			  const struct local_place *to)
{
	static const struct ufs_version any;
	/* An earlier attempt may have ended between link() and unlink(). */
	const bool linked =
		w->condition.kind == UFS_IF_ABSENT && has_name(fd, to);
	int rv = linked ? 0 : check_target(w, to);

	if (!rv)
		rv = local_check_may_publish(w);
	if (rv)
		return rv;
	if (linked || w->condition.kind != UFS_IF_ABSENT)
		rv = renameat(from->dir, from->name, to->dir, to->name);
	else if ((rv = rename_exclusive(fd, from, to)) < 0 && errno == EEXIST)
		return ufs_write_check(w, &any);
	return rv < 0 ? failed_at(w, "rename", from, to) : 0;
}

/* Renames the file open as `fd`, and makes the rename durable. */
static int move(struct ufs_write *w, int fd, const struct local_place *from,
		const struct local_place *to)
{
	struct ufs_stat before, after;
	int rv = local_stat_fd(w, fd, &before);

	if (!rv)
		rv = rename_checked(w, fd, from, to);
	if (!rv)
		rv = local_stat_fd(w, fd, &after);
	if (rv)
		return rv;
	/* If another process wrote to the file meanwhile, report the old
	 * version, so that the next check sees a change. */
	if (after.size != before.size || after.mtime_ns != before.mtime_ns)
		after.version = before.version;
	w->was = before.version;
	local_set_results(w, &after);
	return local_sync_directory(w, to->dir);
}

/* rename() keeps both names if they are hard links to the same file, so remove
 * the old name. */
static int remove_old_link(struct ufs_write *w, int fd,
			   const struct local_place *from,
			   const struct local_place *to)
{
	struct stat moved;
	struct ufs_stat st;
	int rv;

	/* With one link, the two names differ only in a way that the file
	 * system ignores, such as case. */
	if (fstat(fd, &moved) < 0 || S_ISDIR(moved.st_mode) ||
	    moved.st_nlink < 2 || !has_name(fd, from))
		return 0;
	if (unlink_old_name(fd, from, to) < 0)
		return local_failed(w, "remove");
	rv = local_stat_fd(w, fd, &st);
	w->version = st.version;
	return rv ? rv : local_sync_directory(w, from->dir);
}

/* Files. */

/* Creates the parent directories. */
static int file_prepare(const struct local *l, struct ufs_write *w,
			struct local_file *f)
{
	int rv = ufs_refuse_temporary(w->path, &w->err);

	*f = (struct local_file){ .place.dir = -1, .fd = -1 };
	if (!rv)
		rv = local_place_open(l, w, w->path, true, &f->place);
	return rv;
}

/* Chooses the temporary name, and removes any file that has it. */
static int file_clear_name(struct ufs_write *w, struct local_file *f)
{
	f->temporary = ufs_temporary_path("", w->tag);
	if (unlinkat(f->place.dir, f->temporary, 0) < 0 && errno != ENOENT)
		return local_failed(
			w, "remove the temporary file of an earlier attempt");
	return 0;
}

int local_file_create(const struct local *l, struct ufs_write *w,
		      struct local_file *f)
{
	const int rv = file_prepare(l, w, f);

	return rv ? rv : local_file_create_in_place(w, f);
}

int local_file_create_in_place(struct ufs_write *w, struct local_file *f)
{
	const int rv = file_clear_name(w, f);

	if (rv)
		return rv;
	f->fd = openat(f->place.dir, f->temporary,
		       O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC,
		       w->stat.uid == UINT32_MAX ? 0666 : 0600);
	return f->fd < 0 ? local_failed(w, "create") : 0;
}

/* Returns the length of the leading run of blocks that are all zeros (if
 * `zeros`) or are not. */
static size_t run_length(const char *at, size_t len, bool zeros)
{
	size_t i, n;

	for (i = 0; i < len; i += n) {
		n = len - i < HOLE ? len - i : HOLE;
		if ((!at[i] && memcmp(at + i, at + i + 1, n - 1) == 0) != zeros)
			break;
	}
	return i;
}

int local_file_write(const struct local_file *f, const struct ufs_pull *bytes)
{
	const char *buf = bytes->buf;
	size_t at = 0, end;
	ssize_t n;

	while (at < bytes->len) {
		at += run_length(buf + at, bytes->len - at, true);
		end = at + run_length(buf + at, bytes->len - at, false);
		while (at < end) {
			n = pwrite(f->fd, buf + at, end - at,
				   (off_t)(bytes->offset + at));
			if (n < 0 && errno != EINTR)
				return -errno;
			at += n > 0 ? (size_t)n : 0;
		}
	}
	/* Start write-back while the next parts arrive.  fsync() reports
	 * errors. */
	if (bytes->len >= WRITE_BEHIND)
		sync_file_range(f->fd, (off_t)bytes->offset, (off_t)bytes->len,
				SYNC_FILE_RANGE_WRITE);
	return 0;
}

int local_file_sync(const struct local *l, struct ufs_write *w,
		    const struct local_file *f)
{
	int rv;

	if (lseek(f->fd, 0, SEEK_END) != (off_t)w->stat.size &&
	    ftruncate(f->fd, (off_t)w->stat.size) < 0)
		return local_failed(w, "set the file size");
	rv = w->original ? local_copy_attrs(l, w, f->fd)
			 : local_apply_attrs(w, f->fd, NULL);
	if (rv)
		return rv;
	return fsync(f->fd) < 0 ? local_failed(w, "fsync") : 0;
}

/* Another attempt with the same tag may have taken over the temporary name. */
static bool owns_temporary_name(const struct local_file *f)
{
	const struct local_place at = { f->place.dir, f->temporary };

	return f->fd >= 0 && has_name(f->fd, &at);
}

static bool have_same_bytes(int a, int b, uint64_t size)
{
	char *buf = mem_array(2, COMPARE_BYTES), *other = buf + COMPARE_BYTES;
	uint64_t at;
	ssize_t n;

	for (at = 0; at < size; at += (uint64_t)n) {
		n = io_read_at(a, buf, COMPARE_BYTES, (off_t)at);
		if (n <= 0 || io_read_at(b, other, (size_t)n, (off_t)at) != n ||
		    memcmp(buf, other, (size_t)n) != 0)
			break;
	}
	free(buf);
	return at >= size;
}

/* If the target has the same size, mtime and content as the temporary file, an
 * earlier attempt of this put created it.  It then becomes the result. */
static bool adopt_own_attempt(struct ufs_write *w, const struct local_file *f)
{
	const int fd = open_name(f->place.dir, f->place.name,
				 O_RDONLY | O_NONBLOCK | O_NOCTTY);
	struct ufs_stat ours, target;
	bool same;

	if (fd < 0)
		return false;
	same = w->stat.mtime_ns && !local_stat_fd(w, f->fd, &ours) &&
	       !local_stat_fd(w, fd, &target) && S_ISREG(target.mode) &&
	       target.size == ours.size && target.mtime_ns == ours.mtime_ns &&
	       have_same_bytes(f->fd, fd, ours.size) && fsync(fd) == 0;
	close(fd);
	if (same)
		local_set_results(w, &target);
	return same;
}

/* Changing another hard link changes the ctime of the file that an append has
 * extended.  So does a write that restores the mtime, so the bytes decide. */
static void admit_extended_target(struct ufs_write *w,
				  const struct local_file *f)
{
	struct ufs_version *wanted = &w->condition.version;
	struct ufs_stat target;
	int fd;

	if (!w->edits || w->condition.kind != UFS_IF_VERSION ||
	    w->condition.lenient)
		return;
	fd = open_name(f->place.dir, f->place.name,
		       O_RDONLY | O_NONBLOCK | O_NOCTTY);
	if (fd < 0)
		return;
	if (!local_stat_fd(w, fd, &target) &&
	    !ufs_version_equal(wanted, &target.version) &&
	    local_same_content(wanted, &target.version) &&
	    have_same_bytes(fd, f->fd, target.size))
		*wanted = target.version;
	close(fd);
}

int local_file_publish(struct ufs_write *w, struct local_file *f)
{
	const struct local_place from = { f->place.dir, f->temporary };
	int rv;

	if (!owns_temporary_name(f))
		return err_set(&w->err, -EAGAIN,
			       "%s was removed while it was being written",
			       f->temporary);
	admit_extended_target(w, f);
	rv = move(w, f->fd, &from, &f->place);
	if (!rv)
		rv = remove_old_link(w, f->fd, &from, &f->place);
	else if (rv == ERR_CONFLICT && adopt_own_attempt(w, f))
		rv = local_sync_directory(w, f->place.dir);
	w->was.len = 0;
	return rv;
}

void local_file_close(struct local_file *f)
{
	if (!f->keep && owns_temporary_name(f))
		unlinkat(f->place.dir, f->temporary, 0);
	if (f->fd >= 0)
		close(f->fd);
	local_place_close(&f->place);
	free(f->temporary);
}

/* Frees `path`. */
static int discard_path(const struct local *l, struct ufs_write *w, char *path)
{
	struct local_place at;
	int rv = local_place_open(l, w, path, false, &at);

	if (!rv)
		rv = unlinkat(at.dir, at.name, 0) < 0
			     ? local_failed(w, "remove")
			     : local_sync_directory(w, at.dir);
	local_place_close(&at);
	free(path);
	return rv == -ENOENT || rv == -ENAMETOOLONG ? 0 : rv;
}

int local_discard(const struct local *l, struct ufs_write *w)
{
	const int staged =
		w->stage_dir
			? discard_path(l, w,
				       ufs_staged_path(w->stage_dir, w->tag))
			: 0;
	const int rv = discard_path(l, w, ufs_temporary_path(w->path, w->tag));

	return rv ? rv : staged;
}

/* Names. */

static int change_attrs(const struct local *l, struct ufs_write *w,
			const struct local_place *at)
{
	struct ufs_stat before, after;
	const bool link = S_ISLNK(w->stat.mode);
	int fd, rv;

	/* O_NONBLOCK, in case a FIFO has replaced the file. */
	fd = open_name(at->dir, at->name,
		       link ? O_PATH : O_RDONLY | O_NONBLOCK | O_NOCTTY);
	if (fd < 0 && errno != ELOOP)
		return local_failed(w, "open");
	rv = fd < 0 ? 0 : local_stat_fd(w, fd, &before);
	if (!rv && (fd < 0 || (before.mode ^ w->stat.mode) & S_IFMT))
		rv = err_set(&w->err, -ENOENT,
			     "the path now names a different type of file");
	if (!rv)
		rv = local_check_may_publish(w);
	if (!rv && w->original)
		rv = local_copy_attrs(l, w, fd);
	else if (!rv)
		rv = local_apply_attrs(w, link ? at->dir : fd,
				       link ? at->name : NULL);
	if (!rv)
		rv = local_stat_fd(w, fd, &after);
	if (!rv) {
		w->was = before.version;
		local_set_results(w, &after);
		rv = link ? local_sync_directory(w, at->dir) : sync_fd(w, fd);
	}
	if (fd >= 0)
		close(fd);
	return rv;
}

static int make_directory(const struct local *l, struct ufs_write *w)
{
	struct local_place at;
	int rv = ufs_refuse_temporary(w->path, &w->err);

	if (!rv)
		rv = local_place_open(l, w, w->path, true, &at);
	if (rv)
		return rv;
	if (local_mkdir(w, &at) < 0 && errno != EEXIST)
		rv = local_failed(w, "mkdir");
	if (!rv)
		rv = change_attrs(l, w, &at);
	if (!rv)
		rv = local_sync_directory(w, at.dir);
	local_place_close(&at);
	return rv == -ENOENT ? -ENOTDIR : rv;
}

static int make_link(const struct local *l, struct ufs_write *w)
{
	struct local_file f;
	int rv = file_prepare(l, w, &f);

	if (!rv)
		rv = file_clear_name(w, &f);
	if (!rv && symlinkat(w->stat.target, f.place.dir, f.temporary) < 0)
		/* These errors mean that the file system has no symbolic
		 * links. */
		rv = errno == EPERM || errno == EOPNOTSUPP
			     ? err_set(&w->err, -EOPNOTSUPP, "symlink: %m")
			     : local_failed(w, "symlink");
	if (!rv) {
		f.fd = open_name(f.place.dir, f.temporary, O_PATH);
		rv = f.fd < 0 ? local_failed(w, "open")
			      : local_apply_attrs(w, f.place.dir, f.temporary);
	}
	if (!rv)
		rv = local_file_publish(w, &f);
	local_file_close(&f);
	return rv;
}

int local_make(const struct local *l, struct ufs_write *w)
{
	if (S_ISDIR(w->stat.mode))
		return make_directory(l, w);
	if (S_ISLNK(w->stat.mode))
		return make_link(l, w);
	return err_set(
		&w->err, -EOPNOTSUPP,
		"only files, directories and symbolic links can be stored");
}

int local_set_attrs(const struct local *l, struct ufs_write *w)
{
	struct local_place at;
	int rv = local_place_open(l, w, w->path, false, &at);

	if (!rv)
		rv = change_attrs(l, w, &at);
	local_place_close(&at);
	return rv;
}

static bool are_siblings(const char *a, const char *b)
{
	const char *end_a = strrchr(a, '/'), *end_b = strrchr(b, '/');

	if (!end_a || !end_b)
		return end_a == end_b;
	return end_a - a == end_b - b && !memcmp(a, b, (size_t)(end_a - a));
}

int local_rename(const struct local *l, struct ufs_write *w)
{
	struct local_place from = { .dir = -1 }, to = { .dir = -1 };
	int fd = -1, rv = ufs_refuse_temporary(w->to, &w->err);

	if (!rv)
		rv = local_place_open(l, w, w->path, false, &from);
	if (!rv) {
		fd = open_name(from.dir, from.name, O_PATH);
		rv = fd < 0 ? local_failed(w, "open")
			    : local_place_open(l, w, w->to, true, &to);
	}
	if (!rv)
		rv = move(w, fd, &from, &to);
	if (!rv && strcasecmp(w->path, w->to) != 0)
		rv = remove_old_link(w, fd, &from, &to);
	if (!rv && !are_siblings(w->path, w->to))
		rv = local_sync_directory(w, from.dir);
	if (fd >= 0)
		close(fd);
	local_place_close(&from);
	local_place_close(&to);
	return rv;
}

static int remove_name(struct ufs_write *w, const struct local_place *at)
{
	if (local_check_may_publish(w))
		return -ECANCELED;
	if (unlinkat(at->dir, at->name,
		     S_ISDIR(w->stat.mode) ? AT_REMOVEDIR : 0) == 0)
		return 0;
	/* The path is gone, or is no longer the object that was to be
	 * removed. */
	if (errno == ENOENT || errno == ENOTEMPTY || errno == EEXIST ||
	    errno == EISDIR || errno == ENOTDIR || errno == ENAMETOOLONG)
		return 0;
	return failed_at(w, "remove", at, at);
}

/* Consecutive paths in the same directory share one sync. */
int local_remove(const struct local *l, struct ufs_write *w)
{
	struct local_place at;
	size_t i;
	int rv;

	for (i = 0; i < w->n_paths; i++) {
		rv = local_place_open(l, w, w->paths[i], false, &at);
		if (!rv)
			rv = remove_name(w, &at);
		if (!rv && (i + 1 == w->n_paths ||
			    !are_siblings(w->paths[i], w->paths[i + 1])))
			rv = local_sync_directory(w, at.dir);
		local_place_close(&at);
		if (rv && rv != -ENOENT)
			return err_wrap(&w->err, rv, "%s/%s", l->root,
					w->paths[i]);
	}
	return 0;
}
