#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/fuse_mount.h"
#include "lib/tempdir.h"
#include "wire/entries.h"

/* What can be told without mounting: make check needs neither root nor FUSE. */
static struct fixture {
	char *dir;
	struct fuse_mount m;
	struct err err;
} f;

static int setup(void **)
{
	char *real;

	f = (struct fixture){ .dir = tempdir_make() };
	real = realpath(f.dir, NULL);
	free(f.dir);
	f.dir = real;
	f.m = (struct fuse_mount){ .words = mem_str(""), .fd = -1 };
	return 0;
}

static int teardown(void **)
{
	fuse_mount_close(&f.m);
	tempdir_remove(f.dir);
	return 0;
}

static void says(const char *words)
{
	if (!strstr(f.err.msg, words))
		fail_msg("\"%s\" is not in \"%s\"", words, f.err.msg);
}

static void words_are_flags_or_the_roles(void **)
{
	assert_int_equal(fuse_mount_options(&f.m,
					    "rw,noexec,xattr,_netdev,nofail,"
					    "x-systemd.automount,noatime",
					    &f.err),
			 0);
	assert_int_equal(f.m.flags, MS_NOEXEC | MS_NOATIME);
	assert_string_equal(f.m.words, "xattr");
	assert_false(f.m.nonempty);
	assert_int_equal(fuse_mount_options(&f.m, "nonempty", &f.err), 0);
	assert_true(f.m.nonempty);
	assert_int_equal(fuse_mount_options(&f.m, "xattr,turbo", &f.err),
			 -EINVAL);
	says("-o turbo: unknown mount option; expected nonempty");
	assert_int_equal(fuse_mount_options(&f.m, "dataset,general", &f.err),
			 -EINVAL);
	says("give only one");
}

/* Reads `options` alone. */
static int parse(const char *options)
{
	fuse_mount_close(&f.m);
	f.m.words = mem_str("");
	return fuse_mount_options(&f.m, options, &f.err);
}

static void a_mount_group_is_a_number(void **)
{
	uint32_t gid;

	assert_int_equal(parse("acl"), 0);
	assert_false(fuse_mount_group(f.m.words, &gid));
	assert_int_equal(parse("mount_group=0,acl,mount_group=4294967294"), 0);
	assert_true(fuse_mount_group(f.m.words, &gid));
	assert_int_equal(gid, 4294967294);
	assert_int_equal(parse("mount_group="), -EINVAL);
	assert_int_equal(parse("mount_group=-1"), -EINVAL);
	assert_int_equal(parse("mount_group=4294967295"), -EINVAL);
	assert_int_equal(parse("mount_group=staff"), -EINVAL);
	says("-o mount_group=staff: not a group ID");
}

static void the_later_of_two_flags_counts(void **)
{
	assert_int_equal(parse("sync,noatime,lazytime,nosymfollow,nodiratime"),
			 0);
	assert_int_equal(f.m.flags, MS_SYNCHRONOUS | MS_NOATIME | MS_LAZYTIME |
					    MS_NOSYMFOLLOW | MS_NODIRATIME);
	assert_int_equal(parse("sync,noatime,async,strictatime,dirsync"), 0);
	assert_int_equal(f.m.flags, MS_STRICTATIME | MS_DIRSYNC);
}

static void only_writable_makes_it_writable(void **)
{
	assert_int_equal(parse("rw,defaults"), 0);
	assert_false(fuse_mount_is_writable(&f.m));
	assert_int_equal(parse("rw,writable,write_type=through"), 0);
	assert_true(fuse_mount_is_writable(&f.m));
	assert_int_equal(f.m.write_type, WRITE_THROUGH);
	assert_int_equal(parse("ro,writable,rw"), 0);
	assert_false(fuse_mount_is_writable(&f.m));

	assert_int_equal(parse("writable,dataset"), -EINVAL);
	says("-o dataset, -o writable: give only one");
	assert_int_equal(parse("acl,noxattr"), -EINVAL);
	assert_int_equal(parse("write_type=through"), -EINVAL);
	says("add -o writable");
	assert_int_equal(parse("async_close"), -EINVAL);
	says("-o async_close: the mountpoint is read-only");
	assert_int_equal(parse("defaults,async_close,writable,_netdev"), 0);
	assert_string_equal(f.m.words, "async_close,writable");
	assert_int_equal(parse("writable,write_type=fast"), -EINVAL);
	says("-o write_type=fast: unknown write type; expected async_through");
}

static void a_mountpoint_is_seen_from_the_root(void **)
{
	char link[4200];

	snprintf(link, sizeof(link), "%s/link", f.dir);
	assert_int_equal(symlink(f.dir, link), 0);
	assert_int_equal(fuse_mount_resolve(&f.m, link, &f.err), 0);
	assert_string_equal(f.m.point, f.dir);
	free(f.m.point);
	assert_int_equal(chdir(f.dir), 0);
	assert_int_equal(fuse_mount_resolve(&f.m, ".", &f.err), 0);
	assert_string_equal(f.m.point, f.dir);
	free(f.m.point);
	assert_int_equal(fuse_mount_resolve(&f.m, "link/", &f.err), 0);
	assert_string_equal(f.m.point, f.dir);
	assert_int_equal(chdir("/"), 0);
}

static void what_is_not_there_is_refused(void **)
{
	char path[4200];

	snprintf(path, sizeof(path), "%s/no/such", f.dir);
	assert_int_equal(fuse_mount_resolve(&f.m, path, &f.err), -ENOENT);
	says("no/such: cannot be a mountpoint: No such file");
	snprintf(path, sizeof(path), "%s/none", f.dir);
	assert_int_equal(fuse_mount_resolve(&f.m, path, &f.err), 0);
	assert_int_equal(fuse_mount_prepare(&f.m, &f.err), -ENOENT);
	says("none: cannot be a mountpoint");
}

static void a_file_is_refused(void **)
{
	const char *file = tempdir_file(f.dir, "file", "x");

	assert_int_equal(fuse_mount_resolve(&f.m, file, &f.err), 0);
	assert_int_equal(fuse_mount_prepare(&f.m, &f.err), -ENOTDIR);
	says("file: cannot be a mountpoint: Not a directory");
}

static void a_full_directory_is_refused(void **)
{
	assert_int_equal(fuse_mount_resolve(&f.m, f.dir, &f.err), 0);
	assert_int_equal(fuse_mount_prepare(&f.m, &f.err), 0);
	tempdir_file(f.dir, "file", "x");
	assert_int_equal(fuse_mount_prepare(&f.m, &f.err), -ENOTEMPTY);
	says("is not empty; use -o nonempty");
	f.m.nonempty = true;
	assert_int_equal(fuse_mount_prepare(&f.m, &f.err), 0);
}

static void what_others_mounted_is_refused(void **)
{
	assert_int_equal(fuse_mount_resolve(&f.m, "/proc", &f.err), 0);
	assert_int_equal(fuse_mount_prepare(&f.m, &f.err), -EBUSY);
	says("/proc: another file system (proc) is mounted there");
}

TEST_MAIN(TEST_WITH(words_are_flags_or_the_roles),
	  TEST_WITH(a_mount_group_is_a_number),
	  TEST_WITH(the_later_of_two_flags_counts),
	  TEST_WITH(only_writable_makes_it_writable),
	  TEST_WITH(a_mountpoint_is_seen_from_the_root),
	  TEST_WITH(what_is_not_there_is_refused), TEST_WITH(a_file_is_refused),
	  TEST_WITH(a_full_directory_is_refused),
	  TEST_WITH(what_others_mounted_is_refused))
