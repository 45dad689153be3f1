#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fake_client.h"
#include "mounted.h"

static struct mounted m;

static int setup(void **)
{
	m = (struct mounted){ .ttl_ms = 1000 };
	mounted_setup(&m);
	return 0;
}

static int teardown(void **)
{
	mounted_teardown(&m);
	return 0;
}

/* pread() of a range, with every byte compared. */
static void check_range(int fd, uint64_t id, uint64_t offset, size_t len,
			size_t wanted)
{
	char *got = malloc(len), *want = malloc(len);

	assert_int_equal(pread(fd, got, len, (off_t)offset), wanted);
	fake_bytes(id, offset, want, wanted);
	assert_memory_equal(got, want, wanted);
	free(got);
	free(want);
}

static void check_ranges(const char *name, uint64_t id)
{
	int fd = open(mounted_path(&m, name), O_RDONLY);

	assert_true(fd >= 0);
	check_range(fd, id, 0, 1, 1);
	check_range(fd, id, 4095, 2, 2);
	check_range(fd, id, FAKE_BIG_LEN - 5, 100, 5);
	check_range(fd, id, FAKE_BIG_LEN, 100, 0);
	check_range(fd, id, (1 << 20) - 7, 3 << 20, 3 << 20);
	check_range(fd, id, 0, FAKE_BIG_LEN + 9, FAKE_BIG_LEN);
	close(fd);
}

static void ranges_are_read(void **)
{
	if (!m.dir)
		skip();
	check_ranges("big", FAKE_BIG);
}

static void a_granted_file_is_read_from_its_descriptor(void **)
{
	if (!m.dir)
		skip();
	check_ranges("granted", FAKE_GRANTED);
}

static void a_grant_that_cannot_be_read_is_gone_round(void **)
{
	if (!m.dir)
		skip();
	check_ranges("broken", FAKE_BROKEN);
}

/* Each failure leaves a header in the pipe that the next reply would use. */
static void a_failed_splice_spoils_no_later_reply(void **)
{
	int good, bad;

	if (!m.dir)
		skip();
	good = open(mounted_path(&m, "granted"), O_RDONLY | O_DIRECT);
	bad = open(mounted_path(&m, "broken"), O_RDONLY | O_DIRECT);
	for (size_t len = 1008 << 10; len <= 1 << 20; len += 2048) {
		check_range(bad, FAKE_BROKEN, 0, len, len);
		check_range(good, FAKE_GRANTED, 0, len, len);
		check_range(good, FAKE_GRANTED, 4095, len, len);
	}
	close(good);
	close(bad);
}

/* The inode of a descriptor of the fuse process, or 0 if that is no pipe. */
static ino_t pipe_inode(unsigned fd)
{
	char path[64];
	struct stat st;

	snprintf(path, sizeof(path), "/proc/%d/fd/%u", m.child, fd);
	return !stat(path, &st) && S_ISFIFO(st.st_mode) ? st.st_ino : 0;
}

/* With large pages, the longest replies fit into no pipe.  An attempt would
 * fill the pipe in vain, and then close it. */
static void a_long_reply_spoils_no_pipe(void **)
{
	ino_t pipes[128];
	int fd;

	if (!m.dir)
		skip();
	fd = open(mounted_path(&m, "granted"), O_RDONLY | O_DIRECT);
	check_range(fd, FAKE_GRANTED, 0, 512 << 10, 512 << 10);
	for (unsigned i = 0; i < ARRAY_SIZE(pipes); i++)
		pipes[i] = pipe_inode(i);
	check_range(fd, FAKE_GRANTED, 0, 1 << 20, 1 << 20);
	for (unsigned i = 0; i < ARRAY_SIZE(pipes); i++)
		assert_true(!pipes[i] || pipe_inode(i) == pipes[i]);
	close(fd);
}

/* Requests as long as the kernel makes them, and unaligned ones. */
static void direct_reads_are_as_long_as_asked_for(void **)
{
	char *buf = NULL, *want = malloc(1 << 20);
	int fd;

	if (!m.dir)
		skip();
	assert_int_equal(posix_memalign((void **)&buf, 4096, 1 << 20), 0);
	fd = open(mounted_path(&m, "big"), O_RDONLY | O_DIRECT);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, buf, 1 << 20, 3 << 20), 1 << 20);
	fake_bytes(FAKE_BIG, 3 << 20, want, 1 << 20);
	assert_memory_equal(buf, want, 1 << 20);
	close(fd);
	free(buf);
	free(want);
}

static void a_file_can_be_mapped(void **)
{
	char want[100];
	char *map;
	int fd;

	if (!m.dir)
		skip();
	fd = open(mounted_path(&m, "big"), O_RDONLY);
	map = mmap(NULL, FAKE_BIG_LEN, PROT_READ, MAP_SHARED, fd, 0);
	assert_ptr_not_equal(map, MAP_FAILED);
	fake_bytes(FAKE_BIG, 7 << 20, want, sizeof(want));
	assert_memory_equal(map + (7 << 20), want, sizeof(want));
	munmap(map, FAKE_BIG_LEN);
	close(fd);
}

/* What was read once is in the page cache: no child is needed. */
/* Whether all of the file is read while nobody serves it. */
static bool is_read_alone(int fd)
{
	static char all[FAKE_BIG_LEN];
	int i, status = 1;
	pid_t pid;
	bool over = false;

	mounted_kill(&m);
	pid = fork();
	if (pid == 0) {
		mounted_forked(&m);
		_exit(pread(fd, all, sizeof(all), 0) != sizeof(all));
	}
	for (i = 0; i < 200 && !over; i++) {
		over = waitpid(pid, &status, WNOHANG) == pid;
		if (!over)
			usleep(10000);
	}
	mounted_serve(&m);
	if (!over)
		waitpid(pid, &status, 0);
	assert_int_equal(status, 0);
	return over;
}

/* A kernel that gives memory back to its host may drop pages at any time; then
 * they are read again. */
static void a_second_read_costs_no_request(void **)
{
	bool alone = false;
	int fd, i;

	if (!m.dir)
		skip();
	for (i = 0; i < 10 && !alone; i++) {
		fd = open(mounted_path(&m, "big"), O_RDONLY);
		check_range(fd, FAKE_BIG, 0, FAKE_BIG_LEN, FAKE_BIG_LEN);
		close(fd);
		fd = open(mounted_path(&m, "big"), O_RDONLY);
		alone = is_read_alone(fd);
		close(fd);
	}
	assert_true(alone);
}

static void errors_are_what_they_are(void **)
{
	char c;
	int fd;

	if (!m.dir)
		skip();
	assert_int_equal(open(mounted_path(&m, "gone"), O_RDONLY), -1);
	assert_int_equal(errno, ESTALE);
	fd = open(mounted_path(&m, "lost"), O_RDONLY);
	assert_int_equal(read(fd, &c, 1), -1);
	assert_int_equal(errno, ETIMEDOUT);
	close(fd);
	assert_int_equal(open(mounted_path(&m, "none"), O_RDONLY), -1);
	assert_int_equal(errno, ENOENT);
	assert_int_equal(open(mounted_path(&m, "big/x"), O_RDONLY), -1);
	assert_int_equal(errno, ENOTDIR);
}

static void a_symbolic_link_is_followed(void **)
{
	char target[64];
	struct stat st;

	if (!m.dir)
		skip();
	assert_int_equal(
		readlink(mounted_path(&m, "link"), target, sizeof(target)), 3);
	assert_memory_equal(target, "big", 3);
	assert_int_equal(stat(mounted_path(&m, "link"), &st), 0);
	assert_int_equal(st.st_ino, FAKE_BIG);
}

static void the_live_workers_room_is_the_file_systems(void **)
{
	struct statvfs v;

	if (!m.dir)
		skip();
	assert_int_equal(statvfs(m.point, &v), 0);
	assert_int_equal(v.f_blocks * v.f_frsize, 100 << 20);
	assert_int_equal(v.f_bfree * v.f_frsize, 70 << 20);
	/* What is cached makes way, so a full cache is not a full disk. */
	assert_int_equal(v.f_bavail, v.f_blocks);
	assert_int_equal(v.f_files - v.f_ffree, 1234);
	assert_true(v.f_ffree > v.f_files / 2);
	assert_int_equal(v.f_namemax, 255);
	assert_true(v.f_flag & ST_RDONLY);
}

static void there_are_no_xattrs_unless_asked_for(void **)
{
	char value[64];

	if (!m.dir)
		skip();
	assert_int_equal(getxattr(mounted_path(&m, "big"),
				  "user.acached.version", value, 64),
			 -1);
	assert_int_equal(errno, EOPNOTSUPP);
}

static int setup_xattr(void **)
{
	m = (struct mounted){ .ttl_ms = 1000, .xattr = true };
	mounted_setup(&m);
	return 0;
}

static void has_xattr(const char *name, const char *wanted)
{
	char value[64] = "";
	const char *big = mounted_path(&m, "big");

	assert_int_equal(getxattr(big, name, NULL, 0), strlen(wanted));
	assert_int_equal(getxattr(big, name, value, 64), strlen(wanted));
	assert_string_equal(value, wanted);
}

static void xattrs_tell_version_place_and_cached_part(void **)
{
	char value[128];

	if (!m.dir)
		skip();
	has_xattr("user.acached.version", "\"etag\"");
	has_xattr("user.acached.ufs", "s3://b/a/big");
	has_xattr("user.acached.cached", "part");
	assert_int_equal(
		getxattr(mounted_path(&m, "big"), "user.acached.ufs", value, 3),
		-1);
	assert_int_equal(errno, ERANGE);
	assert_int_equal(
		getxattr(mounted_path(&m, "big"), "user.other", value, 64), -1);
	assert_int_equal(errno, ENODATA);
	assert_int_equal(getxattr(mounted_path(&m, "sub"), "user.acached.ufs",
				  value, 64),
			 -1);
	assert_int_equal(errno, ENODATA);
	assert_int_equal(listxattr(mounted_path(&m, "big"), value, 128), 58);
	assert_string_equal(value, "user.acached.version");
	assert_int_equal(listxattr(mounted_path(&m, "sub"), value, 128), 0);
}

/* 8 threads over one descriptor, with children killed meanwhile. */
static void *read_ranges(void *arg)
{
	char got[3000], want[3000];
	int fd = *(int *)arg, i;
	uint64_t at;

	for (i = 0; i < 300; i++) {
		at = (uint64_t)rand() % (FAKE_BIG_LEN - sizeof(got));
		fake_bytes(FAKE_GRANTED, at, want, sizeof(want));
		if (pread(fd, got, sizeof(got), (off_t)at) != sizeof(got) ||
		    memcmp(got, want, sizeof(got)) != 0)
			return arg;
	}
	return NULL;
}

static void granted_reads_go_on_in_the_next_child(void **)
{
	pthread_t threads[8];
	void *bad;
	int fd, i;

	if (!m.dir)
		skip();
	fd = open(mounted_path(&m, "granted"), O_RDONLY);
	for (i = 0; i < 8; i++)
		pthread_create(&threads[i], NULL, read_ranges, &fd);
	for (i = 0; i < 10; i++) {
		usleep(5000);
		posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
		mounted_kill(&m);
		mounted_serve(&m);
	}
	for (i = 0; i < 8; i++) {
		pthread_join(threads[i], &bad);
		assert_null(bad);
	}
	close(fd);
}

TEST_MAIN(TEST_WITH(ranges_are_read),
	  TEST_WITH(a_granted_file_is_read_from_its_descriptor),
	  TEST_WITH(a_grant_that_cannot_be_read_is_gone_round),
	  TEST_WITH(a_failed_splice_spoils_no_later_reply),
	  TEST_WITH(a_long_reply_spoils_no_pipe),
	  TEST_WITH(direct_reads_are_as_long_as_asked_for),
	  TEST_WITH(a_file_can_be_mapped),
	  TEST_WITH(a_second_read_costs_no_request),
	  TEST_WITH(errors_are_what_they_are),
	  TEST_WITH(a_symbolic_link_is_followed),
	  TEST_WITH(the_live_workers_room_is_the_file_systems),
	  TEST_WITH(there_are_no_xattrs_unless_asked_for),
	  cmocka_unit_test_setup_teardown(
		  xattrs_tell_version_place_and_cached_part, setup_xattr,
		  teardown),
	  TEST_WITH(granted_reads_go_on_in_the_next_child))
