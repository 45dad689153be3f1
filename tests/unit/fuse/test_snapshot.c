/* Tests the snapshot file of -o dataset, also with kills and a full disk. */
#include "lib/test.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuse/view/snapshot.h"
#include "lib/tempdir.h"

enum { FIRST_ID = 2 };

static char *dir, *file;
static struct snapshot *s;
static struct snapshot_entry e;

static int setup(void **)
{
	dir = tempdir_make();
	file = mem_printf("%s/snapshot", dir);
	return snapshot_open(&s, file, true, NULL);
}

static int teardown(void **)
{
	snapshot_close(s);
	free(file);
	tempdir_remove(dir);
	return 0;
}

static void reopen(bool anew)
{
	snapshot_close(s);
	assert_int_equal(snapshot_open(&s, file, anew, NULL), 0);
}

static int add(uint64_t parent, const char *name, uint64_t id)
{
	return snapshot_add(s, parent, (schema_bytes){ name, strlen(name) },
			    &(struct attr){ .id = id, .length = 3 * id });
}

static int add_numbered(uint64_t id)
{
	char name[32];

	snprintf(name, sizeof(name), "%09u", (unsigned)id);
	return add(SNAPSHOT_ROOT, name, id);
}

/* Its id, or 0. */
static uint64_t find(uint64_t parent, const char *name)
{
	return snapshot_find(s, parent, name, &e) ? e.attr.id : 0;
}

/* Checks that the root has exactly the entries numbered below `end`. */
static void check_numbered(uint64_t end)
{
	uint64_t id;

	assert_int_equal(snapshot_complete(s, SNAPSHOT_ROOT), 0);
	for (id = FIRST_ID; id < end; id++) {
		assert_true(
			snapshot_child(s, SNAPSHOT_ROOT, id - FIRST_ID, &e));
		assert_int_equal(find(SNAPSHOT_ROOT, e.name), id);
		assert_true(snapshot_get(s, id, &e));
		assert_int_equal(e.attr.length, 3 * id);
	}
	assert_false(snapshot_child(s, SNAPSHOT_ROOT, end - FIRST_ID, &e));
}

static void a_name_keeps_its_first_version(void **)
{
	assert_int_equal(add(SNAPSHOT_ROOT, "a", 10), 0);
	assert_int_equal(add(SNAPSHOT_ROOT, "a", 11), 0);
	assert_int_equal(add(10, "a", 12), 0);
	assert_int_equal(add(11, "a", 13), -ESTALE);
	reopen(false);
	assert_int_equal(find(SNAPSHOT_ROOT, "a"), 10);
	assert_int_equal(find(10, "a"), 12);
	reopen(true);
	assert_int_equal(find(SNAPSHOT_ROOT, "a"), 0);
}

static void a_complete_directory_is_sorted_and_final(void **)
{
	assert_int_equal(add_numbered(3), 0);
	assert_int_equal(add_numbered(4), 0);
	assert_int_equal(add_numbered(2), 0);
	check_numbered(5);
	assert_int_equal(add(SNAPSHOT_ROOT, "late", 9), 0);
	assert_int_equal(find(SNAPSHOT_ROOT, "late"), 0);
}

static void a_snapshot_survives_kill_9_at_any_time(void **)
{
	uint64_t id = FIRST_ID;
	int round, i;
	pid_t pid;

	for (round = 0; round < 100; round++) {
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0) { /* SIGALRM ends it as abruptly */
			ualarm(200 + 7 * (unsigned)round, 0);
			for (i = 0; i < 5000; i++)
				add_numbered(id++);
			_exit(0);
		}
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		reopen(false);
		while (snapshot_get(s, id, &e))
			id++;
	}
	check_numbered(id);
}

static void a_file_that_cannot_grow_loses_nothing(void **)
{
	struct rlimit was, small;
	uint64_t id = FIRST_ID;
	int rv;

	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &was), 0);
	small = (struct rlimit){ 8 << 20, was.rlim_max };
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
	while (!(rv = add_numbered(id)))
		id++;
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &was), 0);
	assert_int_equal(rv, -EFBIG);
	assert_int_equal(add_numbered(id), 0);
	check_numbered(id + 1);
}

static void a_missing_or_corrupt_file_is_refused(void **)
{
	struct snapshot *other;

	snapshot_unlink(s);
	assert_int_equal(snapshot_open(&other, file, false, NULL), -ENOENT);
	tempdir_file(dir, "snapshot", "something else");
	assert_int_equal(snapshot_open(&other, file, false, NULL), -EBADMSG);
}

TEST_MAIN(TEST_WITH(a_name_keeps_its_first_version),
	  TEST_WITH(a_complete_directory_is_sorted_and_final),
	  TEST_WITH(a_snapshot_survives_kill_9_at_any_time),
	  TEST_WITH(a_file_that_cannot_grow_loses_nothing),
	  TEST_WITH(a_missing_or_corrupt_file_is_refused))
