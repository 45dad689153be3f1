#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "runtime/system/mountpoint.h"

static struct fixture {
	char *dir;
	struct mountpoint m;
} f;

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make() };
	return 0;
}

static int teardown(void **)
{
	mountpoint_close(&f.m);
	tempdir_remove(f.dir);
	return 0;
}

static const char table[] =
	"22 1 254:0 / / rw,relatime - ext4 /dev/vda rw\n"
	"60 22 0:50 / /mnt/a\\040b ro,nosuid shared:3 - fuse.acached "
	"unix:/var/lib/acached/master/sock:/data ro,user_id=0\n"
	"61 22 0:51 / /mnt/x ro - fuse.acached 10.0.0.1:7,10.0.0.2:7:/ ro\n"
	"62 61 0:52 / /mnt/x/deep rw - tmpfs tmpfs rw\n"
	"63 22 0:53 / /mnt/x/deep/er ro - fuse.acached h:1:/s3/b ro\n";

static int find(const char *path)
{
	mountpoint_close(&f.m);
	return mountpoint_of(path, tempdir_file(f.dir, "mountinfo", table),
			     &f.m);
}

static void a_path_below_a_mountpoint_finds_it(void **)
{
	assert_int_equal(find("/mnt/a b/img/1.png"), 0);
	assert_string_equal(f.m.point, "/mnt/a b");
	assert_string_equal(f.m.masters, "unix:/var/lib/acached/master/sock");
	assert_string_equal(f.m.path, "/data");
	assert_int_equal(find("/mnt/x"), 0);
	assert_string_equal(f.m.masters, "10.0.0.1:7,10.0.0.2:7");
	assert_string_equal(f.m.path, "/");
}

static void the_topmost_mount_counts(void **)
{
	assert_int_equal(find("/mnt/x/deep/file"), -ENOENT);
	assert_int_equal(find("/mnt/x/deep/er/file"), 0);
	assert_string_equal(f.m.path, "/s3/b");
}

static void other_paths_are_nobodys(void **)
{
	assert_int_equal(find("/mnt/xy"), -ENOENT);
	assert_int_equal(find("/"), -ENOENT);
}

static void a_source_without_a_path_is_refused(void **)
{
	struct err err = { 0 };

	assert_int_equal(mountpoint_parse_source("host:1", &f.m, &err),
			 -EINVAL);
	assert_string_equal(err.msg,
			    "\"host:1\" is not MASTER[,MASTER...]:/PATH");
	assert_int_equal(mountpoint_parse_source(":/x", &f.m, NULL), -EINVAL);
}

/* `more` has further lines, after a writable mountpoint /m. */
static bool is_writable(const char *more, const char *path)
{
	char *text =
		mem_printf("22 1 254:0 / / rw - ext4 /dev/vda rw\n"
			   "60 22 0:50 / /m rw - fuse.acached h:1:/ rw\n%s",
			   more);
	struct mountpoints *t =
		mountpoints_read(tempdir_file(f.dir, "mountinfo", text));
	const bool writable = mountpoints_allow_writes(t, makedev(0, 50), path);

	mountpoints_free(t);
	free(text);
	return writable;
}

#define BIND(ids, root, point, mode) \
	ids " 0:50 " root " " point " " mode " - fuse.acached h:1:/ rw\n"
#define COVER(ids, point) ids " 0:60 / " point " rw - tmpfs none rw\n"

static void a_read_only_bind_mount_forbids_writes(void **)
{
	const char *inside = BIND("61 60", "/a", "/m/a", "ro");
	const char *covered =
		BIND("61 60", "/a", "/m/a", "ro") COVER("62 61", "/m/a");
	const char *beside = BIND("61 22", "/a", "/data", "ro");
	const char *output = BIND("61 22", "/a", "/in", "ro")
		BIND("62 22", "/a/out", "/out", "rw");

	assert_true(is_writable("", "/"));
	assert_false(is_writable(COVER("61 60", "/m"), "/"));
	/* After `mount -o remount,ro` in another mount namespace. */
	assert_false(is_writable("61 60 0:50 / /m rw - fuse.acached h:1:/ ro\n",
				 "/"));
	assert_false(is_writable(inside, "/"));
	assert_false(is_writable(inside, "/a/b"));
	assert_true(is_writable(inside, "/b"));
	assert_false(is_writable(covered, "/"));
	assert_false(is_writable(beside, "/a"));
	assert_true(is_writable(beside, "/"));
	assert_false(is_writable(BIND("61 22", "/", "/data", "ro"), "/"));
	assert_false(is_writable(output, "/a"));
	assert_true(is_writable(output, "/a/out"));
	assert_true(is_writable("61 22 0:51 / /n ro - fuse.acached h:1:/ ro\n",
				"/"));
}

static void append_hold(void *paths, const struct mount_hold *hold)
{
	fprintf(paths, "%s%s ", hold->path, hold->point ? "+" : "");
}

/* A + marks a directory that can be reached without a FUSE request. */
static void assert_holds(const char *layers, int result, const char *expected)
{
	char *text = mem_printf("%s70 22 0:60 / /o ro - overlay none ro,%s\n",
				table, layers);
	const char *file = tempdir_file(f.dir, "mountinfo", text);
	char paths[64] = "";
	FILE *out = fmemopen(paths, sizeof(paths), "w");

	assert_int_equal(mountpoints_each_hold(file, append_hold, out), result);
	fclose(out);
	if (expected)
		assert_string_equal(paths, expected);
	free(text);
}

static void mounts_and_overlays_hold_directories(void **)
{
	assert_holds("lowerdir=/mnt/xy:/a/mnt/x", 4, "/data+ /+ /deep /s3/b ");
	assert_holds("lowerdir=/a:/mnt/x", -EBUSY, NULL);
	assert_holds("lowerdir=/mnt/a\\040b/c,upperdir=/u", -EBUSY, NULL);
}

TEST_MAIN(TEST_WITH(mounts_and_overlays_hold_directories),
	  TEST_WITH(a_read_only_bind_mount_forbids_writes),
	  TEST_WITH(a_path_below_a_mountpoint_finds_it),
	  TEST_WITH(the_topmost_mount_counts),
	  TEST_WITH(other_paths_are_nobodys),
	  TEST_WITH(a_source_without_a_path_is_refused))
