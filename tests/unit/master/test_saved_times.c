#include "lib/test.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tree.h"
#include "master/journal/saved_times.h"

enum { FILES = 100, FIRST_TIME = 1700000000 };

static struct fixture {
	struct tree tree;
	struct server_times times;
	struct saved_times saved;
	char *path;
} f;

static void tree_start(void)
{
	tree_open(&f.tree, TREE_ARENA);
	server_times_attach(f.tree.ns, &f.times);
}

/* Applies the next record of the journal, as a master does. */
static void replay(const char *path)
{
	tree_mount(&f.tree, path, "x://", 0);
	saved_times_offer(&f.saved, f.tree.ns, &f.times);
}

/* Leaves a file from a master that stopped after two records. */
static int setup(void **)
{
	const char *tmp = getenv("TMPDIR");

	f = (struct fixture){ .path = mem_printf("%s/times-XXXXXX",
						 tmp ? tmp : "/tmp") };
	assert_int_equal(close(mkstemp(f.path)), 0);
	tree_start();
	replay("/a");
	replay("/b");
	for (uintptr_t id = 1; id <= FILES; id++)
		map_put(&f.times.by_id, id, (void *)(FIRST_TIME + id));
	saved_times_write(f.path, f.tree.ns, &f.times);
	tree_close(&f.tree);
	tree_start();
	return 0;
}

static int teardown(void **)
{
	unlink(f.path);
	free(f.path);
	saved_times_close(&f.saved);
	server_times_close(&f.times);
	tree_close(&f.tree);
	return 0;
}

static void the_table_returns_at_its_position(void **)
{
	saved_times_read(&f.saved, f.path);
	replay("/a");
	assert_int_equal(f.times.by_id.used, 0);
	replay("/b");
	assert_int_equal(f.times.by_id.used, FILES);
	for (uintptr_t id = 1; id <= FILES; id++)
		assert_int_equal((uintptr_t)map_get(&f.times.by_id, id),
				 FIRST_TIME + id);
}

static void a_later_checkpoint_outdates_the_file(void **)
{
	replay("/a");
	replay("/b");
	saved_times_read(&f.saved, f.path);
	replay("/c");
	assert_int_equal(f.times.by_id.used + f.saved.by_id.used, 0);
}

static void a_damaged_file_is_ignored(void **)
{
	const int fd = open(f.path, O_RDWR | O_CLOEXEC);
	const off_t size = lseek(fd, 0, SEEK_END);
	uint8_t byte;

	for (off_t at = 0; at < size; at++) {
		assert_int_equal(pread(fd, &byte, 1, at), 1);
		assert_int_equal(pwrite(fd, &(uint8_t){ byte ^ 0x80 }, 1, at),
				 1);
		saved_times_read(&f.saved, f.path);
		assert_int_equal(f.saved.by_id.used, 0);
		assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	}
	assert_int_equal(ftruncate(fd, size - 1), 0);
	saved_times_read(&f.saved, f.path);
	assert_int_equal(f.saved.by_id.used, 0);
	close(fd);
}

static void an_empty_table_leaves_no_file(void **)
{
	saved_times_write(f.path, f.tree.ns, &f.times);
	assert_int_equal(access(f.path, F_OK), -1);
}

TEST_MAIN(TEST_WITH(the_table_returns_at_its_position),
	  TEST_WITH(a_later_checkpoint_outdates_the_file),
	  TEST_WITH(a_damaged_file_is_ignored),
	  TEST_WITH(an_empty_table_leaves_no_file))
