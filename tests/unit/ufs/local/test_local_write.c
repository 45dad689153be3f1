/*
 * Tests writes to a file:// storage, and that the test double fake_ufs behaves
 * the same way.
 */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/tempdir.h"
#include "ufs/ufs_write.h"

#define MIB       (1u << 20)
#define TEMPORARY ".acached-0000000000000007.tmp"

static struct fixture {
	char *dir;
	struct fake_ufs *fake;
	struct ufs_env env;
	struct ufs *ufs;
	const struct ufs_write_ops *ops;

	struct ufs_write w;
	struct ufs_req req;
	int code, calls;
	bool zeros, forbidden;
	uint64_t fail_at;      /* the pull at this offset fails */
	struct ufs_pull *held; /* with `hold`, the pending pull */
	bool hold;
	uint64_t data_at; /* report a hole that ends here */
	unsigned pulls;
	bool as_nfs; /* RENAME_NOREPLACE is unsupported */
	bool rival;  /* another writer creates the target at the last moment */
	unsigned open_unlinks; /* of names through which a file is open */
	bool has_nfs4_acl;     /* NFS4_ACL has been set since the last chmod */
	bool refuses_acls;
	bool as_linux_6_2; /* An NFSv4 file lacks a POSIX ACL with ENODATA. */
} f;

/* With as_nfs, each file has this ACL.  Setting it gives the mode 0640, and a
 * chmod discards it, as on some servers. */
static const char NFS4_ACL[] = "\0\0\0\1 entry";

ssize_t __real_lgetxattr(const char *path, const char *name, void *value,
			 size_t size);
ssize_t __wrap_lgetxattr(const char *path, const char *name, void *value,
			 size_t size);
int __real_fsetxattr(int fd, const char *name, const void *value, size_t size,
		     int flags);
int __wrap_fsetxattr(int fd, const char *name, const void *value, size_t size,
		     int flags);
int __real_fchmod(int fd, mode_t mode);
int __wrap_fchmod(int fd, mode_t mode);

ssize_t __wrap_lgetxattr(const char *path, const char *name, void *value,
			 size_t size)
{
	if (!f.as_nfs)
		return __real_lgetxattr(path, name, value, size);
	errno = f.as_linux_6_2 ? ENODATA : EOPNOTSUPP;
	if (strcmp(name, "system.nfs4_acl") != 0)
		return -1;
	memcpy(value, NFS4_ACL, sizeof(NFS4_ACL));
	return sizeof(NFS4_ACL);
}

int __wrap_fsetxattr(int fd, const char *name, const void *value, size_t size,
		     int flags)
{
	if (!f.as_nfs)
		return __real_fsetxattr(fd, name, value, size, flags);
	errno = EOPNOTSUPP;
	if (strcmp(name, "system.nfs4_acl") != 0 || f.refuses_acls)
		return -1;
	f.has_nfs4_acl =
		size == sizeof(NFS4_ACL) && memcmp(value, NFS4_ACL, size) == 0;
	return __real_fchmod(fd, 0640);
}

int __wrap_fchmod(int fd, mode_t mode)
{
	f.has_nfs4_acl = false;
	return __real_fchmod(fd, mode);
}

int __real_renameat2(int from_dir, const char *from, int to_dir, const char *to,
		     unsigned flags);
int __wrap_renameat2(int from_dir, const char *from, int to_dir, const char *to,
		     unsigned flags);

int __wrap_renameat2(int from_dir, const char *from, int to_dir, const char *to,
		     unsigned flags)
{
	if (f.rival)
		close(openat(to_dir, to, O_WRONLY | O_CREAT, 0600));
	if (!f.as_nfs)
		return __real_renameat2(from_dir, from, to_dir, to, flags);
	errno = EINVAL;
	return -1;
}

static unsigned count_unlinked_descriptors(void)
{
	unsigned count = 0;
	char name[1024];
	glob_t fds;

	assert_int_equal(glob("/proc/self/fd/*", 0, NULL, &fds), 0);
	for (size_t i = 0; i < fds.gl_pathc; i++) {
		const ssize_t n = readlink(fds.gl_pathv[i], name, sizeof(name));

		count += n > 0 && memmem(name, (size_t)n, " (deleted)", 10);
	}
	globfree(&fds);
	return count;
}

int __real_unlinkat(int dir, const char *name, int flags);
int __wrap_unlinkat(int dir, const char *name, int flags);

int __wrap_unlinkat(int dir, const char *name, int flags)
{
	const unsigned before = count_unlinked_descriptors();
	const int rv = __real_unlinkat(dir, name, flags);

	if (!rv)
		f.open_unlinks += count_unlinked_descriptors() - before;
	return rv;
}

static void on_written(struct ufs_write *, int code)
{
	f.code = code;
	f.calls++;
}

static void on_answer(struct ufs_req *req, ssize_t rv)
{
	f.code = rv ? (int)rv : (int)req->n_entries;
}

static void pull(struct ufs_write *, struct ufs_pull *p)
{
	fake_ufs_bytes(1, p->offset, p->buf, p->len);
	if (f.zeros)
		memset((char *)p->buf + 1, 0, p->len - 1);
	if (p->offset + p->len < f.data_at)
		p->hole = f.data_at - p->offset - p->len;
	f.pulls++;
	if (f.hold)
		f.held = p;
	else
		p->done(p, p->offset == f.fail_at ? -EHOSTDOWN : 0);
}

static bool may_publish(struct ufs_write *)
{
	return !f.forbidden;
}

static void prepare(const char *path, uint32_t mode)
{
	f.w = (struct ufs_write){
		.path = path,
		.paths = &f.w.path,
		.n_paths = 1,
		.stat = { .mode = mode,
			  .uid = getuid(),
			  .gid = getgid(),
			  .mtime_ns = 1234567890123456789 },
		.tag = 7,
		.pull = pull,
		.may_publish = may_publish,
	};
}

static int run(ufs_write_fn op)
{
	f.calls = 0;
	op(f.ufs, &f.w, on_written);
	assert_int_equal(f.calls, 0);
	sim_run(f.env.loop, 10);
	assert_int_equal(f.calls, !f.hold);
	return f.code;
}

static int put(const char *path, uint64_t size)
{
	prepare(path, S_IFREG | 0640);
	f.w.stat.size = size;
	return run(f.ops->put);
}

static int move(const char *path, const char *to)
{
	prepare(path, 0);
	f.w.to = to;
	return run(f.ops->rename);
}

static int do_to(ufs_write_fn op, const char *path, uint32_t mode)
{
	prepare(path, mode);
	f.w.stat.target = "target";
	return run(op);
}

static int look(const char *path)
{
	f.req = (struct ufs_req){ .path = path };
	f.ufs->ops->stat(f.ufs, &f.req, on_answer);
	sim_run(f.env.loop, 10);
	return f.code;
}

static int count_shown(const char *path)
{
	f.req = (struct ufs_req){ .path = path };
	f.ufs->ops->list(f.ufs, &f.req, on_answer);
	sim_run(f.env.loop, 10);
	return f.code;
}

static const char *on_disk(const char *path)
{
	static char whole[512];

	snprintf(whole, sizeof(whole), "%s/%s", f.dir, path);
	return whole;
}

static void assert_version_is_that_of(const char *path)
{
	assert_int_equal(look(path), 0);
	assert_true(ufs_version_equal(&f.req.stat.version, &f.w.version));
}

static void assert_bytes(const char *path, size_t size)
{
	char *buf = mem_alloc(size + 1);
	int fd = f.fake ? -1 : open(on_disk(path), O_RDONLY);

	assert_int_equal(f.fake ? fake_ufs_read(f.fake, path, 0, buf, size + 1)
				: read(fd, buf, size + 1),
			 size);
	assert_int_equal(fake_ufs_compare(1, 0, buf, size), size);
	if (fd >= 0)
		close(fd);
	free(buf);
}

static int setup(void **)
{
	char uri[256];

	f = (struct fixture){ .fail_at = UINT64_MAX, .dir = tempdir_make() };
	f.env.loop = sim_new();
	assert_int_equal(workpool_new(&f.env.pool, "nfs", 0), 0);
	snprintf(uri, sizeof(uri), "file://%s", f.dir);
	assert_int_equal(ufs_open(&f.ufs, &f.env, uri, NULL), 0);
	f.ops = f.ufs->ops->write;
	return 0;
}

static int setup_fake(void **state)
{
	setup(state);
	f.ufs->ops->close(f.ufs);
	f.fake = fake_ufs_new("fake://tree", 1);
	fake_ufs_set_directories(f.fake);
	assert_int_equal(fake_ufs_open(&f.ufs, &f.env, "fake://tree", NULL), 0);
	f.ops = f.ufs->ops->write;
	return 0;
}

static int teardown(void **)
{
	f.ufs->ops->close(f.ufs);
	if (f.fake)
		fake_ufs_free(f.fake);
	workpool_close(f.env.pool);
	sim_free(f.env.loop);
	tempdir_remove(f.dir);
	return 0;
}

static void a_put_has_its_bytes_and_attributes(void **)
{
	static const size_t sizes[] = { 21 * MIB + 5, 0, 1, 4 * MIB };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(sizes); i++) {
		assert_int_equal(put("a/b/c", sizes[i]), 0);
		assert_true(f.w.has_attrs);
		assert_version_is_that_of("a/b/c");
		assert_int_equal(f.req.stat.mode, S_IFREG | 0640);
		assert_int_equal(f.req.stat.mtime_ns, f.w.stat.mtime_ns);
		assert_bytes("a/b/c", sizes[i]);
	}
	assert_int_equal(count_shown("a/b"), 1);
	assert_int_equal(put("a/b", 1), -EISDIR);
	assert_int_equal(put("a/b/c/d", 1), -ENOTDIR);
}

static void a_put_that_fails_leaves_the_old_file(void **)
{
	assert_int_equal(put("a", 100), 0);
	f.fail_at = 8 * MIB;
	assert_int_equal(put("a", 30 * MIB), -EHOSTDOWN);
	f.forbidden = true;
	assert_int_equal(put("a", 5), -ECANCELED);
	assert_int_equal(move("a", "b"), -ECANCELED);
	assert_int_equal(do_to(f.ops->remove, "a", S_IFREG), -ECANCELED);
	assert_bytes("a", 100);
	assert_int_equal(access(on_disk(TEMPORARY), F_OK), -1);
}

static void a_cancelled_put_waits_for_its_pull(void **)
{
	f.hold = true;
	put("a", 5);
	f.ops->cancel(f.ufs, &f.w);
	sim_run(f.env.loop, 10);
	assert_int_equal(f.calls, 0);
	f.held->done(f.held, 0);
	sim_run(f.env.loop, 10);
	assert_int_equal(f.code, -ECANCELED);
	assert_int_equal(look("a"), -ENOENT);
	assert_int_equal(access(on_disk(TEMPORARY), F_OK), -1);
}

static void renames_and_attributes_return_both_versions(void **)
{
	struct ufs_version before;

	assert_int_equal(put("a", 100), 0);
	before = f.w.version;
	assert_int_equal(move("a", "d/e/b"), 0);
	assert_true(ufs_version_equal(&f.w.was, &before));
	assert_version_is_that_of("d/e/b");
	before = f.w.version;
	assert_int_equal(do_to(f.ops->set_attrs, "d/e/b", S_IFREG | 0755), 0);
	assert_true(ufs_version_equal(&f.w.was, &before));
	assert_true(f.w.has_attrs);
	before = f.w.version;
	assert_int_equal(move("d", "x/y"), 0);
	f.w.version = before;
	assert_version_is_that_of("x/y/e/b");
	assert_int_equal(f.req.stat.mode, S_IFREG | 0755);
	assert_bytes("x/y/e/b", 100);
	assert_int_equal(move("a", "q/b"), -ENOENT);
	assert_int_equal(look("q"), -ENOENT);
	assert_int_equal(do_to(f.ops->set_attrs, "a", S_IFREG), -ENOENT);
}

static void making_directories_and_links_is_idempotent(void **)
{
	int i;

	for (i = 0; i < 2; i++) {
		assert_int_equal(do_to(f.ops->make, "a/d", S_IFDIR | 01750), 0);
		assert_true(f.w.has_attrs);
		assert_int_equal(do_to(f.ops->make, "a/l", S_IFLNK | 0777), 0);
		assert_version_is_that_of("a/l");
		assert_true(S_ISLNK(f.req.stat.mode));
	}
	assert_int_equal(do_to(f.ops->set_attrs, "a/l", S_IFLNK | 0777), 0);
	assert_version_is_that_of("a/l");
	assert_int_equal(look("a/d"), 0);
	assert_int_equal(f.req.stat.mode, S_IFDIR | 01750);
	assert_int_equal(count_shown("a/d"), 0);
	assert_int_equal(do_to(f.ops->make, "p", S_IFIFO), -EOPNOTSUPP);
	assert_int_equal(do_to(f.ops->make, "a/l", S_IFDIR), -ENOTDIR);
}

static void removing_a_missing_or_nonempty_path_succeeds(void **)
{
	static const char *const paths[] = { "none/x", "d/none", "d/a", "d" };

	assert_int_equal(put("d/a", 1), 0);
	assert_int_equal(do_to(f.ops->remove, "d", S_IFDIR), 0);
	assert_int_equal(look("d/a"), 0);
	prepare(NULL, S_IFREG);
	f.w.paths = paths;
	f.w.n_paths = ARRAY_SIZE(paths);
	assert_int_equal(run(f.ops->remove), 0);
	assert_int_equal(count_shown("d"), 0);
	assert_int_equal(do_to(f.ops->remove, "d", S_IFDIR), 0);
	assert_int_equal(look("d"), -ENOENT);
}

static void zeros_become_holes(void **)
{
	struct stat sb;

	f.zeros = true;
	assert_int_equal(put("a", 32 * MIB), 0);
	assert_int_equal(stat(on_disk("a"), &sb), 0);
	assert_int_equal(sb.st_size, 32 * MIB);
	assert_true(sb.st_blocks * 512 < MIB);
}

static void a_hole_that_is_known_is_not_pulled(void **)
{
	char byte;
	int fd;

	f.data_at = (UINT64_C(1) << 33) + 5;
	assert_int_equal(put("a", f.data_at + 1), 0);
	assert_int_equal(f.pulls, 5);
	fd = open(on_disk("a"), O_RDONLY);
	assert_int_equal(pread(fd, &byte, 1, (off_t)f.data_at), 1);
	assert_int_equal(fake_ufs_compare(1, f.data_at, &byte, 1), 1);
	close(fd);
}

static void a_temporary_file_is_hidden_and_discarded(void **)
{
	tempdir_file(f.dir, TEMPORARY, "half");
	assert_int_equal(look(TEMPORARY), -ENOENT);
	assert_int_equal(count_shown(""), 0);
	assert_int_equal(put(TEMPORARY, 1), -EINVAL);
	assert_int_equal(do_to(f.ops->discard, "a", 0), 0);
	assert_int_equal(access(on_disk(TEMPORARY), F_OK), -1);
	assert_int_equal(do_to(f.ops->discard, "none/a", 0), 0);
}

static void a_put_never_publishes_another_attempt(void **)
{
	f.hold = true;
	put("a", 5);
	assert_int_equal(unlink(on_disk(TEMPORARY)), 0);
	tempdir_file(f.dir, TEMPORARY, "ha");
	f.held->done(f.held, 0);
	sim_run(f.env.loop, 10);
	assert_int_equal(f.code, -EAGAIN);
	assert_int_equal(look("a"), -ENOENT);
	assert_int_equal(access(on_disk(TEMPORARY), F_OK), 0);
}

static void no_link_is_followed(void **)
{
	char *outside = tempdir_make(), *file = mem_printf("%s/a", outside);
	struct stat before, after;

	tempdir_file(outside, "a", "theirs");
	assert_int_equal(stat(file, &before), 0);
	assert_int_equal(symlink(outside, on_disk("dir")), 0);
	assert_int_equal(symlink(file, on_disk("file")), 0);
	assert_int_equal(put("dir/a", 1), -ENOTDIR);
	assert_int_equal(move("dir/a", "b"), -ENOENT);
	assert_int_equal(do_to(f.ops->remove, "dir/a", S_IFREG), 0);
	assert_int_equal(do_to(f.ops->set_attrs, "file", S_IFREG), -ENOENT);
	assert_int_equal(put("file", 1), 0);
	assert_int_equal(stat(file, &after), 0);
	assert_memory_equal(&before.st_ctim, &after.st_ctim,
			    sizeof(after.st_ctim));
	free(file);
	tempdir_remove(outside);
}

static void a_rename_over_a_hard_link_leaves_one(void **)
{
	char *a = mem_str(on_disk("a"));

	assert_int_equal(put("a", 9), 0);
	assert_int_equal(link(a, on_disk("b")), 0);
	assert_int_equal(move("a", "b"), 0);
	assert_version_is_that_of("b");
	assert_int_equal(look("a"), -ENOENT);
	assert_int_equal(f.open_unlinks, 0);
	free(a);
}

static int put_if_absent(const char *path)
{
	prepare(path, S_IFREG | 0640);
	f.w.stat.size = 5;
	f.w.condition.kind = UFS_IF_ABSENT;
	return run(f.ops->put);
}

static void an_exclusive_put_is_atomic_on_nfs_too(void **)
{
	int i;

	for (i = 0; i < 2; i++) {
		f.as_nfs = i;
		f.rival = false;
		assert_int_equal(put_if_absent("f"), 0);
		assert_int_equal(look("f"), 0);
		assert_true(
			ufs_version_equal(&f.req.stat.version, &f.w.version));
		assert_int_equal(unlink(on_disk("f")), 0);
		f.rival = true;
		assert_int_equal(put_if_absent("f"), ERR_CONFLICT);
		assert_int_equal(look("f"), 0);
		assert_int_equal(f.req.stat.size, 0);
		assert_int_equal(access(on_disk(TEMPORARY), F_OK), -1);
		assert_int_equal(unlink(on_disk("f")), 0);
	}
}

/* NFS removes an open name at the close, which changes the ctime again. */
static void assert_finally_moved(const char *from, const char *to)
{
	assert_int_equal(f.open_unlinks, 0);
	assert_int_equal(access(on_disk(from), F_OK), -1);
	assert_version_is_that_of(to);
}

static void a_new_name_keeps_its_version_on_nfs(void **)
{
	f.as_nfs = true;
	assert_int_equal(put_if_absent("a"), 0);
	assert_finally_moved(TEMPORARY, "a");

	f.w.to = "b";
	assert_int_equal(run(f.ops->rename), 0);
	assert_finally_moved("a", "b");

	prepare("link", S_IFLNK | 0777);
	f.w.stat.target = "target";
	f.w.condition.kind = UFS_IF_ABSENT;
	assert_int_equal(run(f.ops->make), 0);
	assert_finally_moved(TEMPORARY, "link");
}

/* The first attempt has ended between link() and unlink(). */
static void a_repeated_publish_keeps_its_version(void **)
{
	char *staged = mem_str(on_disk(TEMPORARY)), *receipt;

	prepare("a", S_IFREG | 0640);
	f.w.stat.size = 5;
	f.w.stage_dir = "";
	assert_int_equal(run(f.ops->stage), 0);
	f.w.receipt = receipt = f.w.new_receipt;
	f.w.new_receipt = NULL;
	assert_int_equal(link(staged, on_disk("a")), 0);
	f.w.condition.kind = UFS_IF_ABSENT;
	assert_int_equal(run(f.ops->publish), 0);
	assert_finally_moved(TEMPORARY, "a");
	free(receipt);
	free(staged);
}

static void an_unavailable_root_is_not_a_missing_file(void **)
{
	assert_int_equal(rmdir(f.dir), 0);
	assert_int_equal(do_to(f.ops->remove, "a", S_IFREG), -ENODEV);
	assert_int_equal(move("a", "b"), -ENODEV);
	assert_int_equal(put("a", 1), -ENODEV);
	assert_non_null(strstr(f.w.err.msg, f.dir));
	assert_int_equal(mkdir(f.dir, 0700), 0);
}

#define REAL(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
#define BOTH(test)                                                \
	REAL(test),                                               \
	{                                                         \
		#test " (fake)", test, setup_fake, teardown, NULL \
	}

static void a_put_carries_an_nfs4_acl(void **)
{
	struct ufs_acl acl;

	f.as_nfs = true;
	assert_int_equal(put("file", 5), 0);
	prepare("file", S_IFREG);
	assert_int_equal(run(f.ops->read_acl), 0);
	acl = f.w.found_acl;
	assert_true(ufs_acl_is_nfs4(acl));
	for (uint32_t mode = 0600; mode <= 0640; mode += 040) {
		prepare("file", S_IFREG | mode);
		f.w.acls.given = true;
		f.w.acls.access = acl;
		assert_int_equal(run(f.ops->put), 0);
		assert_true(f.w.has_attrs);
		assert_int_equal(f.has_nfs4_acl, mode == 0640);
	}
	free((void *)(uintptr_t)acl.ptr);
}

static void an_nfs4_acl_is_found_on_linux_6_2(void **state)
{
	f.as_linux_6_2 = true;
	a_put_carries_an_nfs4_acl(state);
}

static void a_refused_nfs4_acl_opens_no_file(void **)
{
	char acl[] = "\0\0\0\1"
		     "\0\0\0\0"
		     "\0\0\0\0"
		     "\0\0\0\1"
		     "\0\0\0\6"
		     "GROUP@\0";

	f.as_nfs = f.refuses_acls = true;
	for (int is_named = 0; is_named < 2; is_named++) {
		if (is_named)
			acl[25] = '2';
		prepare("file", S_IFREG | 0640);
		f.w.acls.given = true;
		f.w.acls.access = (struct ufs_acl){ acl, sizeof(acl) };
		assert_int_equal(run(f.ops->put), 0);
		assert_int_equal(f.w.has_attrs, !is_named);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		BOTH(a_put_has_its_bytes_and_attributes),
		BOTH(a_put_that_fails_leaves_the_old_file),
		BOTH(a_cancelled_put_waits_for_its_pull),
		BOTH(renames_and_attributes_return_both_versions),
		BOTH(making_directories_and_links_is_idempotent),
		BOTH(removing_a_missing_or_nonempty_path_succeeds),
		REAL(zeros_become_holes),
		REAL(a_hole_that_is_known_is_not_pulled),
		REAL(a_temporary_file_is_hidden_and_discarded),
		REAL(a_put_never_publishes_another_attempt),
		REAL(no_link_is_followed),
		REAL(a_rename_over_a_hard_link_leaves_one),
		REAL(an_exclusive_put_is_atomic_on_nfs_too),
		REAL(a_new_name_keeps_its_version_on_nfs),
		REAL(a_put_carries_an_nfs4_acl),
		REAL(an_nfs4_acl_is_found_on_linux_6_2),
		REAL(a_refused_nfs4_acl_opens_no_file),
		REAL(a_repeated_publish_keeps_its_version),
		REAL(an_unavailable_root_is_not_a_missing_file),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
