/*
 * The blocking system calls that stage and publish a file in a file:// storage.
 *
 * The staged file is a private temporary file in `stage_dir`.  Its version is
 * the receipt.  Publishing moves it to where a put has its temporary file, and
 * continues like a put.  An interrupted attempt may leave it there.
 *
 * A file inherits its group and ACL when it is created, so it is staged only if
 * the target's directory would give it the same.  If that has changed by the
 * time of publishing, or the kernel cannot move the file, it is copied.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "ufs/local/local_change.h"
#include "ufs/ufs_driver.h"
#include "ufs/ufs_temporary.h"

enum { COPY_BYTES = 4 << 20 };

static bool have_same_xattr(int a, int b, const char *name)
{
	char *of_a = mem_array(2, XATTR_SIZE_MAX),
	     *of_b = of_a + XATTR_SIZE_MAX;
	const ssize_t len = fgetxattr(a, name, of_a, XATTR_SIZE_MAX);
	const bool same = fgetxattr(b, name, of_b, XATTR_SIZE_MAX) == len &&
			  (len < 0 ? errno == ENODATA || errno == EOPNOTSUPP
				   : memcmp(of_a, of_b, (size_t)len) == 0);

	free(of_a);
	return same;
}

/* Whether new files in these directories get the same attributes. */
static bool inherit_alike(int dir_a, int dir_b)
{
	static const char *const inherited[] = {
		"system.posix_acl_default",
		"system.nfs4_acl",
		"security.selinux",
		"lustre.lov",
	};
	const int a = openat(dir_a, ".", O_RDONLY | O_CLOEXEC);
	const int b = openat(dir_b, ".", O_RDONLY | O_CLOEXEC);
	struct stat sa, sb;
	bool alike = a >= 0 && b >= 0 && fstat(a, &sa) == 0 &&
		     fstat(b, &sb) == 0 && sa.st_dev == sb.st_dev &&
		     !((sa.st_mode ^ sb.st_mode) & S_ISGID) &&
		     (!(sa.st_mode & S_ISGID) || sa.st_gid == sb.st_gid);

	for (size_t i = 0; alike && i < ARRAY_SIZE(inherited); i++)
		alike = sa.st_ino == sb.st_ino ||
			have_same_xattr(a, b, inherited[i]);
	if (a >= 0)
		close(a);
	if (b >= 0)
		close(b);
	return alike;
}

/* Opens the nearest existing ancestor of w->path. */
static int open_ancestor(const struct local *l, struct ufs_write *w,
			 struct local_place *at)
{
	char *path = mem_str(w->path), *slash;
	int rv;

	while ((rv = local_place_open(l, w, path, false, at)) == -ENOENT &&
	       (slash = strrchr(path, '/')))
		*slash = '\0';
	at->name = ".";
	free(path);
	return rv;
}

int local_stage_create(const struct local *l, struct ufs_write *w,
		       struct local_file *f)
{
	char *path = ufs_staged_path(w->stage_dir, w->tag);
	struct local_place ancestor = { .dir = -1 };
	int rv = ufs_refuse_temporary(w->path, &w->err);

	if (!rv)
		rv = local_place_open(l, w, path, false, &f->place);
	f->place.name = ".";
	free(path);
	if (!rv)
		rv = open_ancestor(l, w, &ancestor);
	if (!rv && !inherit_alike(f->place.dir, ancestor.dir))
		rv = err_set(&w->err, -EOPNOTSUPP,
			     "a staged file would get another file system, "
			     "group or ACL");
	local_place_close(&ancestor);
	return rv ? rv : local_file_create_in_place(w, f);
}

/* The directory is not synced: a lost name only causes another upload. */
int local_stage_sync(const struct local *l, struct ufs_write *w,
		     struct local_file *f)
{
	struct ufs_write ownerless = { .stat = w->stat };
	struct ufs_stat st;
	int rv;

	ownerless.stat.uid = UINT32_MAX;
	rv = local_file_sync(l, &ownerless, f);
	w->err = ownerless.err;
	if (!rv)
		rv = local_stat_fd(w, f->fd, &st);
	if (rv)
		return rv;
	w->new_receipt = mem_strn(st.version.bytes, st.version.len);
	f->keep = true;
	return 0;
}

/* ---- publishing ---- */

struct staged_file {
	struct local_place at;
	int fd;
	struct ufs_stat stat;
};

static void staged_close(struct staged_file *s)
{
	if (s->fd >= 0)
		close(s->fd);
	s->fd = -1;
	local_place_close(&s->at);
}

/* Returns -ESTALE unless `path` is the file of the receipt. */
static int staged_open(const struct local *l, struct ufs_write *w,
		       const char *path, struct staged_file *s)
{
	struct ufs_version wanted = { 0 };
	int rv;

	wanted.len = (uint8_t)strnlen(w->receipt, sizeof(wanted.bytes));
	memcpy(wanted.bytes, w->receipt, wanted.len);
	staged_close(s);
	rv = local_place_open(l, w, path, false, &s->at);
	if (!rv) {
		s->fd = openat(s->at.dir, s->at.name,
			       O_RDONLY | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW |
				       O_CLOEXEC);
		rv = s->fd < 0 ? local_failed(w, "open the staged file")
			       : local_stat_fd(w, s->fd, &s->stat);
	}
	/* EACCES: workers may run as different users. */
	if (rv == -ENOENT || rv == -ELOOP || rv == -EACCES ||
	    (!rv && !local_same_content(&wanted, &s->stat.version)))
		return ufs_write_stale(w);
	return rv;
}

static int staged_copy(struct ufs_write *w, const struct staged_file *s,
		       struct local_file *f)
{
	struct ufs_pull part = { .buf = mem_alloc(COPY_BYTES) };
	int rv = local_file_create_in_place(w, f);

	for (; !rv && part.offset < w->stat.size; part.offset += part.len) {
		const ssize_t n = io_read_at(s->fd, part.buf, COPY_BYTES,
					     (off_t)part.offset);

		part.len = n > 0 ? (size_t)n : 0;
		if (!part.len)
			rv = ufs_write_stale(w);
		else if ((rv = local_file_write(f, &part)))
			err_set(&w->err, rv, "write: %s", err_text(rv));
		else
			rv = local_check_may_publish(w);
	}
	free(part.buf);
	return rv;
}

/* Makes the staged file, or else a copy, the temporary file in f->place. */
static int staged_move(struct ufs_write *w, struct staged_file *s,
		       struct local_file *f)
{
	if (!inherit_alike(s->at.dir, f->place.dir))
		return staged_copy(w, s, f);
	if (renameat(s->at.dir, s->at.name, f->place.dir, s->at.name) < 0)
		return errno == EXDEV ? staged_copy(w, s, f)
				      : ufs_write_stale(w);
	f->temporary = mem_str(s->at.name);
	f->keep = true;
	f->fd = s->fd;
	s->fd = -1;
	return 0;
}

static int staged_publish(const struct local *l, struct ufs_write *w,
			  struct staged_file *s)
{
	struct local_file f = { .place.dir = -1, .fd = -1 };
	int rv = local_check_may_publish(w);

	if (!rv)
		rv = local_place_open(l, w, w->path, true, &f.place);
	if (!rv)
		rv = staged_move(w, s, &f);
	if (!rv)
		rv = local_file_sync(l, w, &f);
	if (!rv)
		rv = local_file_publish(w, &f);
	if (!rv && s->fd >= 0) /* It was copied. */
		unlinkat(s->at.dir, s->at.name, 0);
	if (!rv)
		f.keep = false;
	local_file_close(&f);
	return rv;
}

int local_publish(const struct local *l, struct ufs_write *w)
{
	char *staged = ufs_staged_path(w->stage_dir, w->tag);
	char *moved = ufs_temporary_path(w->path, w->tag);
	struct staged_file s = { .at.dir = -1, .fd = -1 };
	int rv = staged_open(l, w, staged, &s);

	if (rv == -ESTALE)
		rv = staged_open(l, w, moved, &s);
	if (!rv) {
		rv = staged_publish(l, w, &s);
	} else if (rv == -ESTALE && !(rv = staged_open(l, w, w->path, &s))) {
		local_set_results(w, &s.stat);
		rv = local_sync_directory(w, s.at.dir);
	}
	staged_close(&s);
	free(staged);
	free(moved);
	return rv;
}
