/* Tests how commands locate a cluster and map local paths to the namespace. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "launch/find_mountpoint.h"
#include "lib/tempdir.h"

static struct fixture {
	char *dir;
	char config[4096], state[4096];
	struct mountpoints *mountpoints;
	struct found_cluster found;
	struct err err;
} f;

/* `more`: further lines of the configuration. */
static void configure(const char *more)
{
	char text[8192];

	snprintf(text, sizeof(text), "state.dir: %s\n%s", f.state, more);
	snprintf(f.config, sizeof(f.config), "%s",
		 tempdir_file(f.dir, "conf", text));
}

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make() };
	snprintf(f.state, sizeof(f.state), "%s/state", f.dir);
	configure("");
	f.mountpoints = mountpoints_read(tempdir_file(
		f.dir, "mountinfo",
		"20 1 8:1 / / rw - ext4 /dev/sda1 rw\n"
		"30 20 0:50 / /mnt/data ro - fuse.acached h:1,h:2:/sets ro\n"));
	unsetenv("ACACHED_MASTER");
	return 0;
}

static int teardown(void **)
{
	found_cluster_close(&f.found);
	mountpoints_free(f.mountpoints);
	tempdir_remove(f.dir);
	unsetenv("ACACHED_MASTER");
	return 0;
}

static int find(const char *masters, const char *state_dir)
{
	const struct find_hints hints = { .masters = masters,
					  .state_dir = state_dir,
					  .config_file = f.config };

	found_cluster_close(&f.found);
	return find_cluster(&hints, &f.found, &f.err);
}

/* Creates the files that a running master has in its state directory. */
static void start_master(void)
{
	char path[8192];

	assert_int_equal(mkdir(f.state, 0700), 0);
	snprintf(path, sizeof(path), "%s/master", f.state);
	assert_int_equal(mkdir(path, 0700), 0);
	tempdir_file(path, "sock", "");
	tempdir_file(f.state, "cluster.key", "");
}

static void is_in_state_dir(const char *path, const char *name)
{
	size_t len = strlen(f.state);

	assert_non_null(path);
	assert_memory_equal(path, f.state, len);
	assert_string_equal(path + len, name);
}

static void explicit_masters_take_precedence(void **)
{
	start_master();
	setenv("ACACHED_MASTER", "env:1", 1);
	assert_int_equal(find("said:1,said:2", NULL), 0);
	assert_string_equal(f.found.masters, "said:1,said:2");
	assert_null(f.found.key_file);
	assert_int_equal(find("said:1", f.state), 0);
	is_in_state_dir(f.found.key_file, "/cluster.key");
	assert_int_equal(find(NULL, NULL), 0);
	assert_string_equal(f.found.masters, "env:1");
}

static void a_master_of_this_host_is_found_by_its_socket(void **)
{
	start_master();
	assert_int_equal(find(NULL, NULL), 0);
	assert_memory_equal(f.found.masters, "unix:", 5);
	is_in_state_dir(f.found.masters + 5, "/master/sock");
	is_in_state_dir(f.found.key_file, "/cluster.key");
	assert_int_equal(find(NULL, f.state), 0);
	is_in_state_dir(f.found.masters + 5, "/master/sock");
}

static void configured_masters_come_with_their_key(void **)
{
	configure("master.addresses: a:1, b:2\ncluster.key-file: /k\n");
	assert_int_equal(find(NULL, NULL), 0);
	assert_string_equal(f.found.masters, "a:1,b:2");
	assert_string_equal(f.found.key_file, "/k");
	assert_int_equal(find("said:1", NULL), 0);
	assert_string_equal(f.found.key_file, "/k");
}

static void a_missing_cluster_is_explained(void **)
{
	assert_int_equal(find(NULL, NULL), -ENOENT);
	assert_non_null(strstr(f.err.msg, "no cluster runs in "));
	assert_null(f.found.masters);
}

static void is_path(const char *path, const char *want, bool mounted)
{
	const struct mountpoint *at;
	char *out;

	assert_int_equal(find_path(f.mountpoints, path, &out, &at, &f.err), 0);
	assert_string_equal(out, want);
	assert_int_equal(at != NULL, mounted);
	if (at)
		assert_string_equal(at->masters, "h:1,h:2");
	free(out);
}

static void a_path_below_a_mountpoint_maps_to_the_namespace(void **)
{
	is_path("/mnt/data/a/../b.png", "/sets/b.png", true);
	is_path("/mnt/data", "/sets", true);
	is_path("/mnt/database", "/mnt/database", false);
	is_path("acached:/mnt/data", "/mnt/data", false);
	is_path("/a//./b/../c/", "/a/c", false);
}

static void other_relative_paths_are_refused(void **)
{
	const struct mountpoint *at;
	char *out;

	assert_int_equal(find_path(f.mountpoints, "b.png", &out, &at, &f.err),
			 -EINVAL);
	assert_non_null(strstr(f.err.msg, "b.png: not below"));
	assert_int_equal(
		find_path(f.mountpoints, "acached:b", &out, &at, &f.err),
		-EINVAL);
}

/* With fusermount3, any account can mount something that looks like ours. */
static void another_accounts_mountpoint_is_not_chosen(void **)
{
	struct find_target target = { .path = "/sets/a" };
	const struct mountpoint *m;
	char text[256];

	snprintf(text, sizeof(text),
		 "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n"
		 "30 20 0:50 / /mnt ro - fuse.acached h:1:/sets ro,user_id=0\n"
		 "31 20 0:51 / /fake rw - fuse.acached h:1:/ rw,user_id=%u\n",
		 geteuid() + 1000);
	mountpoints_free(f.mountpoints);
	f.mountpoints =
		mountpoints_read(tempdir_file(f.dir, "mountinfo", text));
	target.table = f.mountpoints;
	m = find_mountpoint(&target, NULL);
	assert_non_null(m);
	assert_string_equal(m->point, "/mnt");
}

TEST_MAIN(TEST_WITH(another_accounts_mountpoint_is_not_chosen),
	  TEST_WITH(explicit_masters_take_precedence),
	  TEST_WITH(a_master_of_this_host_is_found_by_its_socket),
	  TEST_WITH(configured_masters_come_with_their_key),
	  TEST_WITH(a_missing_cluster_is_explained),
	  TEST_WITH(a_path_below_a_mountpoint_maps_to_the_namespace),
	  TEST_WITH(other_relative_paths_are_refused))
