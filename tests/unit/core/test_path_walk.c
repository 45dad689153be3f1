/*
 * Path resolution with symbolic links: single steps, and whole paths compared
 * with the kernel's result for the same tree in a temporary directory.
 */
#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/path_walk.h"

/* Follows the component "l" of `path`, as a link to `target`. */
static void assert_follows(const char *path, const char *target, int code,
			   const char *expected)
{
	struct path_walk w;

	path_walk_start(&w, mem_str(path));
	assert_int_equal(
		path_walk_follow(&w, (size_t)(strchr(path, 'l') - path) + 1,
				 target, strlen(target)),
		code);
	assert_string_equal(w.path, expected);
	free(w.path);
}

static void a_target_takes_the_place_of_the_link(void **)
{
	assert_follows("/a/l", "f", 0, "/a/f");
	assert_follows("/l", "a/b", 0, "/a/b");
	assert_follows("/a/l/x/y", "d", 0, "/a/d/x/y");
	assert_follows("/a/l/x", "./d//e/", 0, "/a/d/e/x");
	assert_follows("/a/l", "", -ENOENT, "/a/l");
}

static void a_link_cannot_leave_the_namespace(void **)
{
	assert_follows("/a/b/l", "../f", 0, "/a/f");
	assert_follows("/a/b/l", "../..", 0, "/");
	assert_follows("/a/b/l/x", "../..", 0, "/x");
	assert_follows("/a/l", "../../f", -EXDEV, "/a/l");
	assert_follows("/a/l", "/f", -EXDEV, "/a/l");
}

/* Resolves the names before the first "..", and applies it. */
static void assert_goes_up(struct path_walk *w, const char *expected)
{
	assert_int_equal(path_walk_advance(w, path_walk_lookup_end(w), true),
			 0);
	assert_true(path_walk_at_dotdot(w));
	assert_int_equal(path_walk_up(w), 0);
	assert_string_equal(w->path, expected);
}

static void dotdot_waits_for_the_name_before_it(void **)
{
	char path[] = "/a/..b/../../c/../..", other[] = "/a/..";
	struct path_walk w;

	assert_follows("/a/l/x", "../b/../f", 0, "/b/../f/x");
	path_walk_start(&w, path);
	assert_int_equal(path_walk_lookup_end(&w), strlen("/a/..b"));
	assert_goes_up(&w, "/a/../c/../..");
	assert_goes_up(&w, "/c/../..");
	assert_goes_up(&w, "/..");
	assert_int_equal(path_walk_up(&w), -EXDEV);
	path_walk_start(&w, other);
	assert_goes_up(&w, "/");
	assert_true(path_walk_at_end(&w));
}

static void names_are_resolved_in_order(void **)
{
	char path[] = "//a/./bc/d/";
	struct path_walk w;

	path_walk_start(&w, path);
	assert_string_equal(path, "/a/bc/d");
	assert_int_equal(path_walk_name_end(&w), 2);
	assert_int_equal(path_walk_advance(&w, 2, true), 0);
	assert_int_equal(path_walk_name_end(&w), 5);
	assert_int_equal(path_walk_advance(&w, 5, true), 0);
	assert_int_equal(path_walk_name_end(&w), 7);
	assert_int_equal(path_walk_advance(&w, 7, false), 1);
}

/* ---- compared with Linux ---- */

/* Looks up the next name below the current directory. */
static int step(struct path_walk *w, struct stat *st)
{
	const size_t end = path_walk_name_end(w);
	char *prefix = mem_printf(".%.*s", (int)end, w->path), target[PATH_MAX];
	int rv = lstat(prefix, st) ? -errno : 0;

	if (!rv && S_ISLNK(st->st_mode))
		rv = path_walk_follow(
			w, end, target,
			(size_t)readlink(prefix, target, sizeof(target)));
	else if (!rv)
		rv = path_walk_advance(w, end, S_ISDIR(st->st_mode));
	free(prefix);
	return rv;
}

static void assert_same_as_linux(const char *path)
{
	struct stat ours = { 0 }, kernels;
	const int expected = stat(path + 1, &kernels) ? -errno : 1;
	struct path_walk w;
	int rv = 0;

	path_walk_start(&w, mem_str(path));
	while (!rv)
		rv = path_walk_at_dotdot(&w) ? path_walk_up(&w)
					     : step(&w, &ours);
	if (rv != expected || (rv == 1 && ours.st_ino != kernels.st_ino))
		fail_msg("%s: %d at %s, but Linux has %d", path, rv, w.path,
			 expected);
	free(w.path);
}

static void results_are_those_of_linux(void **)
{
	static const char *const targets[] = {
		"f",      "f/",      "f/.",     "f/..",       "d",
		"d/",     "d/.",     "d/..",    ".",          "..",
		"../a",   "none",    "none/",   "none/../f",  "l",
		"to_f",   "to_f/",   "to_f/.",  "to_e/..",    "to_e/../f",
		"to_e/.", "d/../f/", "./d//e/", "d/e/../../f"
	};
	static const char *const paths[] = { "/a/l", "/a/l/f", "/a/l/e",
					     "/a/l/l", "/a/l/l/f" };
	char dir[] = "/tmp/test_path_walk.XXXXXX";

	assert_int_equal(chdir(mkdtemp(dir)), 0);
	assert_false(mkdir("a", 0700) || mkdir("a/d", 0700) ||
		     mkdir("a/d/e", 0700) || close(creat("a/f", 0600)) ||
		     symlink("f", "a/to_f") || symlink("d/e", "a/to_e"));
	for (size_t i = 0; i < ARRAY_SIZE(targets); i++) {
		assert_int_equal(symlink(targets[i], "a/l"), 0);
		for (size_t j = 0; j < ARRAY_SIZE(paths); j++)
			assert_same_as_linux(paths[j]);
		assert_int_equal(unlink("a/l"), 0);
	}
	assert_false(unlink("a/to_e") || unlink("a/to_f") || unlink("a/f") ||
		     rmdir("a/d/e") || rmdir("a/d") || rmdir("a") ||
		     rmdir(dir));
}

static void forty_links_are_followed(void **)
{
	struct path_walk w;

	path_walk_start(&w, mem_str("/l"));
	for (int i = 0; i < 40; i++)
		assert_int_equal(path_walk_follow(&w, 2, "l", 1), 0);
	assert_int_equal(path_walk_follow(&w, 2, "l", 1), -ELOOP);
	free(w.path);
}

TEST_MAIN(TEST(a_target_takes_the_place_of_the_link),
	  TEST(a_link_cannot_leave_the_namespace),
	  TEST(dotdot_waits_for_the_name_before_it),
	  TEST(names_are_resolved_in_order), TEST(results_are_those_of_linux),
	  TEST(forty_links_are_followed))
