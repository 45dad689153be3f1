/*
 * Reads and writes files on this host for the file copier (side.h).
 *
 * File I/O runs on a thread pool.  A symbolic link that is an argument is
 * always followed; links below a directory are followed only with copy->follow.
 */

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/acl_limits.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/time_ns.h"
#include "cli/copy/side.h"

static int failed(struct cli *cli, int code, const char *path)
{
	return err_set(&cli->err, code, "%s: %s", path, err_text(code));
}

/* The copy gets no ACL, so it must not get the mask as its group's rights. */
static uint32_t mode_of_copy(const char *path, uint32_t mode)
{
	unsigned char acl[4096];
	const ssize_t len = S_ISLNK(mode)
				    ? 0
				    : getxattr(path, "system.posix_acl_access",
					       acl, sizeof(acl));

	if (len > 0)
		mode |= acl_limits_of_posix(acl, (size_t)len);
	else if (len < 0 && errno == ERANGE)
		mode |= ACL_DENIED;
	return acl_limited_mode(mode);
}

static void describe(const char *path, const struct stat *st,
		     struct copy_item *out)
{
	out->length = (uint64_t)st->st_size;
	out->mtime_ns = (uint64_t)st->st_mtim.tv_sec * TIME_NS_S +
			(uint64_t)st->st_mtim.tv_nsec;
	out->mode = mode_of_copy(path, st->st_mode);
	out->uid = st->st_uid;
	out->gid = st->st_gid;
}

static int local_stat(struct cli *cli, const char *path, struct copy_item *out)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return failed(cli, -errno, path);
	describe(path, &st, out);
	return 0;
}

static int take_entry(struct copy *c, struct copy_root *root, const FTSENT *e)
{
	struct copy_item item = { 0 };
	char target[PATH_MAX];
	ssize_t n;

	if (e->fts_info == FTS_DNR || e->fts_info == FTS_ERR ||
	    e->fts_info == FTS_NS)
		return -e->fts_errno;
	if (e->fts_info == FTS_DC)
		return -ELOOP;
	if (e->fts_info == FTS_SLNONE) /* fts does not say why */
		return access(e->fts_path, F_OK) < 0 ? -errno : -ENOENT;
	if (e->fts_info == FTS_DP || e->fts_level == FTS_ROOTLEVEL)
		return 0;
	describe(e->fts_path, e->fts_statp, &item);
	if (S_ISLNK(item.mode)) {
		n = readlink(e->fts_path, target, sizeof(target));
		if (n < 0)
			return -errno;
		item.target = mem_strn(target, (size_t)n);
	}
	copy_found(c, root, e->fts_path, &item);
	return 0;
}

static int local_walk(struct copy *c, struct copy_root *root)
{
	const char *path = root->from.path;
	char *top[] = { mem_printf("%.*s/",
				   (int)path_trimmed(path, strlen(path)), path),
			NULL };
	const int links = c->follow ? FTS_LOGICAL : FTS_PHYSICAL;
	FTS *walk = fts_open(top, links | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
	int rv = walk ? 0 : failed(c->cli, -errno, path), code;
	const FTSENT *e;

	while (walk && (e = fts_read(walk))) {
		code = take_entry(c, root, e);
		if (code) {
			cli_fail(c->cli, "%s: %s", e->fts_path, err_text(code));
			rv = CLI_PARTLY;
		}
	}
	if (walk && errno)
		rv = failed(c->cli, -errno, path);
	if (walk)
		fts_close(walk);
	free(top[0]);
	return rv;
}

/* Renames the temporary file.  If the file system lacks RENAME_NOREPLACE, falls
 * back to a check beforehand, which is not atomic. */
static int rename_into_place(const char *temporary, const char *path,
			     bool replace)
{
	struct stat st;

	if (!replace) {
		if (renameat2(AT_FDCWD, temporary, AT_FDCWD, path,
			      RENAME_NOREPLACE) == 0)
			return 0;
		if (errno != EINVAL && errno != ENOSYS)
			return -errno;
		if (lstat(path, &st) == 0)
			return -EEXIST;
	}
	return rename(temporary, path) < 0 ? -errno : 0;
}

static int make_link(const struct copy *c, const char *target, const char *path)
{
	char *temporary = copy_temporary(path);
	int rv = symlink(target, temporary) < 0
			 ? -errno
			 : rename_into_place(temporary, path, c->replace);

	if (rv)
		unlink(temporary);
	free(temporary);
	return rv;
}

/* The directory stays writable for its owner until local_finish(). */
static int make_directory(const struct copy_item *item, const char *path)
{
	struct stat st;

	if (mkdir(path, (item->mode & 0777) | S_IRWXU) == 0)
		return 0;
	if (errno != EEXIST)
		return -errno;
	if ((*item->below ? lstat : stat)(path, &st) == 0 &&
	    S_ISDIR(st.st_mode))
		return 1;
	return -EEXIST;
}

static int local_make(struct copy *c, const struct copy_item *item,
		      const char *path)
{
	const int rv = S_ISDIR(item->mode) ? make_directory(item, path)
					   : make_link(c, item->target, path);

	return rv < 0 ? failed(c->cli, rv, path) : rv;
}

/* Sets owner, mode and time.  If the owner cannot be changed, the setuid and
 * setgid bits are dropped, since the file would otherwise run as the user who
 * copied it. */
static int preserve(const struct copy_item *item, const char *path)
{
	const struct timespec times[] = {
		{ .tv_nsec = UTIME_OMIT },
		{ time_ns_in(item->mtime_ns, TIME_NS_S),
		  time_ns_rest(item->mtime_ns, TIME_NS_S) }
	};
	const bool owned = lchown(path, item->uid, item->gid) == 0;

	if (!S_ISLNK(item->mode) &&
	    chmod(path, item->mode & (owned ? 07777 : 01777)) < 0)
		return -errno;
	return utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW) < 0
		       ? -errno
		       : 0;
}

static int local_finish(struct copy *c, const struct copy_item *item,
			const char *path)
{
	int rv = 0;

	if (S_ISREG(item->mode))
		return 0;
	if (c->preserve)
		rv = preserve(item, path);
	else if (S_ISDIR(item->mode) && (item->mode & S_IRWXU) != S_IRWXU)
		rv = chmod(path, item->mode & 0777 & ~c->umask) < 0 ? -errno
								    : 0;
	return rv ? failed(c->cli, rv, path) : 0;
}

/* Files. */

static struct copy_file *file_of(struct task *t)
{
	return container_of(t, struct copy_file, task);
}

static void on_stage_done(struct task *t)
{
	copy_file_stage_done(file_of(t), (int)t->status, NULL);
}

static void stage(struct copy_file *f, task_work_fn work)
{
	workpool_submit(f->copy->disk, f->copy->cli->loop, &f->task, work,
			on_stage_done);
}

/* The file may have been replaced since the listing.  O_NONBLOCK keeps the open
 * from hanging if it is now a FIFO. */
static ssize_t open_work(struct task *t)
{
	struct copy_file *f = file_of(t);
	const bool may_be_link = f->copy->follow || !*f->item->below;
	struct stat st;
	char byte;

	f->from_fd = open(f->from, O_RDONLY | O_NONBLOCK | O_CLOEXEC |
					   (may_be_link ? 0 : O_NOFOLLOW));
	if (f->from_fd < 0 || fstat(f->from_fd, &st) < 0)
		return -errno;
	if (!S_ISREG(st.st_mode))
		return -ESTALE;
	describe(f->from, &st, f->item);
	return !st.st_size && pread(f->from_fd, &byte, 1, 0) > 0 ? -EOVERFLOW
								 : 0;
}

static void on_opened(struct task *t)
{
	copy_file_stage_done(
		file_of(t), (int)t->status,
		t->status == -EOVERFLOW
			? "the file has data but reports a size of 0, as files "
			  "in /proc do; copy it with cp(1) first"
			: NULL);
}

static void local_open(struct copy_file *f)
{
	workpool_submit(f->copy->disk, f->copy->cli->loop, &f->task, open_work,
			on_opened);
}

static ssize_t create_work(struct task *t)
{
	struct copy_file *f = file_of(t);
	struct stat st;

	if (!f->copy->replace && lstat(f->to, &st) == 0)
		return -EEXIST;
	f->to_fd = open(f->temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
			f->item->mode & (f->copy->preserve ? 0700 : 0777));
	f->has_temporary = f->to_fd >= 0;
	return f->to_fd < 0 ? -errno : 0;
}

static void local_create(struct copy_file *f)
{
	stage(f, create_work);
}

static ssize_t chunk_work(struct task *t)
{
	const struct copy_chunk *k = container_of(t, struct copy_chunk, task);
	size_t done = 0;
	ssize_t n = 1;

	while (done < k->len && n) {
		if (k->state == CHUNK_READING)
			n = pread(k->file->from_fd, k->buf + done,
				  k->len - done, (off_t)(k->offset + done));
		else
			n = pwrite(k->file->to_fd, k->buf + done, k->len - done,
				   (off_t)(k->offset + done));
		if (n < 0 && errno != EINTR)
			return -errno;
		done += n > 0 ? (size_t)n : 0;
	}
	return done < k->len && k->state == CHUNK_WRITING ? -EIO
							  : (ssize_t)done;
}

static void on_chunk(struct task *t)
{
	copy_chunk_done(container_of(t, struct copy_chunk, task), t->status,
			NULL);
}

static void local_transfer(struct copy_chunk *chunk)
{
	const struct copy *c = chunk->file->copy;

	workpool_submit(c->disk, c->cli->loop, &chunk->task, chunk_work,
			on_chunk);
}

static ssize_t commit_work(struct task *t)
{
	struct copy_file *f = file_of(t);
	int rv = ftruncate(f->to_fd, (off_t)f->item->length) < 0 ? -errno : 0;

	if (close(f->to_fd) < 0 && !rv)
		rv = -errno;
	f->to_fd = -1;
	if (!rv && f->copy->preserve)
		rv = preserve(f->item, f->temporary);
	return rv ? rv
		  : rename_into_place(f->temporary, f->to, f->copy->replace);
}

static void local_commit(struct copy_file *f)
{
	stage(f, commit_work);
}

static ssize_t discard_work(struct task *t)
{
	const struct copy_file *f = file_of(t);

	if (f->to_fd >= 0)
		close(f->to_fd);
	unlink(f->temporary);
	return 0;
}

static void local_discard(struct copy_file *f)
{
	stage(f, discard_work);
}

const struct copy_side copy_local = {
	.stat = local_stat,
	.walk = local_walk,
	.make = local_make,
	.finish = local_finish,
	.open = local_open,
	.read = local_transfer,
	.create = local_create,
	.write = local_transfer,
	.commit = local_commit,
	.discard = local_discard,
};
