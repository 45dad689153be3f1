/* Tests the table of open files, alone and on a real mountpoint. */
#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fake_client.h"
#include "fuse/nodes/open_files.h"
#include "lib/sim.h"
#include "mounted.h"

enum { OFFSET = 1 << 20 };

static int memory;
static struct loop *loop;
static struct open_files o;

static void begin(void)
{
	open_files_init(&o, loop, NULL, memory, OFFSET);
}

static int setup(void **)
{
	memory = memfd_create("open", MFD_CLOEXEC);
	loop = sim_new();
	begin();
	return 0;
}

static int teardown(void **)
{
	open_files_close(&o);
	sim_free(loop);
	close(memory);
	return 0;
}

static uint64_t add(uint64_t id)
{
	const struct attr a = {
		.id = id,
		.length = 1000 + id,
		.mtime_ns = 5000 + id,
		.mode = S_IFREG | 0640,
		.uid = 7,
		.gid = 8,
	};

	return open_files_add(&o, &a, (struct backing){ 0 }, 2 * id);
}

static bool is_open(uint64_t id)
{
	const struct attr *a = open_files_get(&o, id);

	if (!a)
		return false;
	assert_int_equal(a->id, id);
	assert_int_equal(a->length, 1000 + id);
	assert_int_equal(a->mtime_ns, 5000 + id);
	assert_int_equal(a->mode, S_IFREG | 0640);
	assert_int_equal(a->uid, 7);
	assert_int_equal(a->gid, 8);
	return true;
}

static void a_file_is_open_until_its_last_close(void **)
{
	uint64_t one = add(1), two = add(2), again = add(1);

	assert_true(one != two && two != again && one != again);
	open_files_remove(&o, one);
	open_files_remove(&o, one); /* the same request, sent again */
	assert_true(is_open(1) && is_open(2));
	open_files_remove(&o, again);
	assert_true(!is_open(1) && is_open(2));
	open_files_remove(&o, 0);
	assert_true(add(3) != one); /* which had the same place */
	open_files_remove(&o, one);
	assert_true(is_open(3));
}

static void the_next_process_knows_what_is_open(void **)
{
	uint64_t one = add(1), two = add(2), three = add(3);

	open_files_remove(&o, two);
	open_files_close(&o); /* as after kill -9: nothing is tidied up */
	begin();
	assert_true(is_open(1) && !is_open(2) && is_open(3));
	assert_true(add(4) != two);
	open_files_remove(&o, one);
	open_files_remove(&o, three);
	assert_true(!is_open(1) && !is_open(3) && is_open(4));
}

static void an_open_beyond_the_limit_is_not_recorded(void **)
{
	uint64_t first = add(1), id;

	for (id = 2; id <= OPEN_FILES_MAX; id++)
		assert_true(add(id) != 0);
	assert_int_equal(add(id), 0);
	assert_false(is_open(id));
	open_files_remove(&o, first);
	assert_true(add(id) != 0);
}

/* ---- on a mountpoint ---- */

static struct mounted m;

static int setup_mounted(void **)
{
	m = (struct mounted){ .ttl_ms = 0 };
	mounted_setup(&m);
	return 0;
}

static int teardown_mounted(void **)
{
	mounted_teardown(&m);
	return 0;
}

static void check_open_file(int fd)
{
	char got[4096], want[4096];
	struct stat st;

	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(st.st_ino, FAKE_REPLACED);
	assert_int_equal(st.st_size, 4096);
	assert_int_equal(st.st_mtim.tv_sec, 1700000000);
	assert_int_equal(st.st_mode, S_IFREG | 0644);
	assert_int_equal(st.st_uid, 12);
	assert_int_equal(st.st_gid, 34);
	assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
	assert_int_equal(pread(fd, got, sizeof(got), 0), sizeof(got));
	assert_int_equal(pread(fd, got + 1, 1, sizeof(got)), 0);
	fake_bytes(FAKE_REPLACED, 0, want, sizeof(want));
	assert_memory_equal(got, want, sizeof(want));
}

static void an_open_file_keeps_its_attributes(void **)
{
	int fd, i;

	if (!m.dir)
		skip();
	fd = open(mounted_path(&m, "replaced"), O_RDONLY);
	assert_true(fd >= 0);
	check_open_file(fd);
	fake_replaced = true;
	for (i = 0; i < 2; i++) {
		mounted_kill(&m);
		mounted_serve(&m);
		check_open_file(fd);
	}
	close(fd);
}

TEST_MAIN(TEST_WITH(a_file_is_open_until_its_last_close),
	  TEST_WITH(the_next_process_knows_what_is_open),
	  TEST_WITH(an_open_beyond_the_limit_is_not_recorded),
	  cmocka_unit_test_setup_teardown(an_open_file_keeps_its_attributes,
					  setup_mounted, teardown_mounted))
