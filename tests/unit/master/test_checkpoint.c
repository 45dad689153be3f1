#include "lib/test.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "lib/tempdir.h"
#include "master/journal/arena.h"
#include "master/journal/checkpoint.h"

#define LARGE ((size_t)64 << 20)

static struct fixture {
	char *dir;
	struct checkpoints *c;
	struct arena arena;
	struct err err;
} f;

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make() };
	assert_int_equal(checkpoints_open(&f.c, f.dir, &f.err), 0);
	assert_int_equal(arena_map(&f.arena, LARGE, &f.err), 0);
	return 0;
}

static int teardown(void **)
{
	arena_unmap(&f.arena);
	checkpoints_close(f.c);
	tempdir_remove(f.dir);
	return 0;
}

static int take(uint64_t index, const void *image, size_t len)
{
	int rv = f.c->ops->begin(f.c, index, image, len, &f.err);

	if (rv)
		return rv;
	rv = f.c->ops->wait(f.c);
	f.c->ops->end(f.c);
	return rv;
}

static ssize_t load(uint64_t index)
{
	memset(f.arena.base, 0, 4096);
	return f.c->ops->load(f.c, index, f.arena.base, f.arena.size, &f.err);
}

/* How many files have `part` in their name. */
static int files_like(const char *part)
{
	DIR *d = opendir(f.dir);
	struct dirent *e;
	int n = 0;

	while ((e = readdir(d)))
		if (strstr(e->d_name, part))
			n++;
	closedir(d);
	return n;
}

static void an_image_comes_back(void **)
{
	assert_int_equal(take(7, "the tree", 8), 0);
	assert_int_equal(load(7), 8);
	assert_memory_equal(f.arena.base, "the tree", 8);
	assert_int_equal(files_like(".part"), 0);
}

/* Some of it is easily packed, some not at all. */
static void fill(unsigned char *image, size_t len)
{
	uint64_t random = 1;
	size_t i;

	for (i = 0; i < len; i++) {
		random = random * 6364136223846793005 + 1442695040888963407;
		image[i] = i / 300000 % 2 ? (unsigned char)(random >> 56) : 'a';
	}
}

static void whatever_is_in_it_comes_back(void **)
{
	static const size_t lens[] = { 1,      13,     262143, 262144,
				       262145, 300001, 2000003 };
	unsigned char *image = malloc(2000003);
	size_t i;

	fill(image, 2000003);
	for (i = 0; i < ARRAY_SIZE(lens); i++) {
		assert_int_equal(take(i, image, lens[i]), 0);
		memset(f.arena.base, 0, lens[i]);
		assert_int_equal(load(i), lens[i]);
		assert_memory_equal(f.arena.base, image, lens[i]);
		assert_int_equal(f.c->ops->verify(f.c, i, &f.err), lens[i]);
	}
	free(image);
}

/* As release 0.1.0 wrote them: pieces as they are, a seal behind each. */
static void put_old_checkpoint(int fd, uint64_t index, const char *image,
			       size_t len)
{
	struct {
		uint64_t magic;
		uint32_t version, piece;
		uint64_t index, len;
		uint32_t zero, crc;
	} h = { 0x31544b5043434100, 2, 262144, index, len, 0, 0 };
	uint32_t seal[2] = { 0, 0 };
	size_t n;

	h.crc = crc32c(0, &h, 36);
	assert_int_equal(write(fd, &h, sizeof(h)), sizeof(h));
	for (; len; len -= n, image += n, seal[1]++) {
		n = len < 262144 ? len : 262144;
		seal[0] = crc32c(0, &index, sizeof(index));
		seal[0] = crc32c(seal[0], &seal[1], sizeof(seal[1]));
		seal[0] = crc32c(seal[0], image, n);
		assert_int_equal(write(fd, image, n), n);
		assert_int_equal(write(fd, seal, sizeof(seal)), sizeof(seal));
	}
}

static void one_of_the_release_before_is_read(void **)
{
	char *path = mem_printf("%s/ckpt-%020d", f.dir, 7);
	unsigned char *image = malloc(600000);
	int fd = open(path, O_WRONLY | O_CREAT, 0600);

	fill(image, 600000);
	put_old_checkpoint(fd, 7, (char *)image, 600000);
	assert_int_equal(load(7), 600000);
	assert_memory_equal(f.arena.base, image, 600000);
	assert_int_equal(f.c->ops->verify(f.c, 7, &f.err), 600000);
	assert_int_equal(pwrite(fd, "X", 1, 300000), 1);
	assert_int_equal(load(7), -EBADMSG);
	close(fd);
	free(image);
	free(path);
}

static void the_image_is_that_of_the_beginning(void **)
{
	char *image = f.arena.base;

	memset(image, 'a', LARGE);
	assert_int_equal(f.c->ops->begin(f.c, 1, image, LARGE, &f.err), 0);
	memset(image, 'b', LARGE);
	assert_int_equal(f.c->ops->wait(f.c), 0);
	f.c->ops->end(f.c);
	assert_int_equal(load(1), LARGE);
	assert_int_equal(image[0], 'a');
	assert_int_equal(image[LARGE - 1], 'a');
	assert_int_equal(image[LARGE / 2], 'a');
}

/* It was another master's, and its log never came. */
static void one_with_a_higher_index_is_not_kept_instead(void **)
{
	assert_int_equal(take(50, "x", 1), 0);
	assert_int_equal(take(60, "x", 1), 0);
	assert_int_equal(take(13, "x", 1), 0);
	f.c->ops->trim(f.c);
	assert_int_equal(load(13), 1);
	assert_int_equal(files_like("ckpt-"), 1);
}

static void the_two_newest_are_kept(void **)
{
	uint64_t i;

	for (i = 9; i < 13; i++)
		assert_int_equal(take(i, "x", 1), 0);
	f.c->ops->trim(f.c);
	assert_int_equal(files_like("ckpt-"), 2);
	assert_int_equal(load(12), 1);
	assert_int_equal(load(11), 1);
	assert_int_equal(load(10), -ENOENT);
}

static void damage_is_seen(void **)
{
	char *path;
	int fd;

	assert_int_equal(take(7, "the tree", 8), 0);
	path = mem_printf("%s/ckpt-%020d", f.dir, 7);
	fd = open(path, O_WRONLY);
	assert_int_equal(pwrite(fd, "X", 1, 40 + 3), 1);
	assert_int_equal(load(7), -EBADMSG);
	assert_non_null(strstr(f.err.msg, "checksum"));
	assert_int_equal(ftruncate(fd, 44), 0);
	assert_true(load(7) < 0);
	assert_int_equal(ftruncate(fd, 20), 0);
	assert_true(load(7) < 0);
	close(fd);
	free(path);
}

/* Several threads read it, and what is wrong with a piece may show in the next
 * one's head, too. */
static void of_much_damage_the_first_is_named(void **)
{
	static const uint32_t wrong = 1000;
	const size_t piece = 262144, len = 40 * piece;
	char *path = mem_printf("%s/ckpt-%020d", f.dir, 7), *want;
	unsigned char *image = malloc(len);
	uint64_t random = 1;
	off_t at;
	size_t i;
	int fd, n;

	for (i = 0; i < len; i++) {
		random = random * 6364136223846793005 + 1442695040888963407;
		image[i] = (unsigned char)(random >> 56);
	}
	assert_int_equal(take(7, image, len), 0);
	fd = open(path, O_WRONLY);
	for (n = 39; n >= 0; n -= 3) {
		at = 40 + n * (off_t)(12 + piece);
		/* How much is stored of it. */
		assert_int_equal(pwrite(fd, &wrong, sizeof(wrong), at + 8), 4);
		assert_int_equal(load(7), -EBADMSG);
		want = mem_printf(": bytes %jd to ", (intmax_t)at);
		assert_non_null(strstr(f.err.msg, want));
		free(want);
		assert_int_equal(pwrite(fd, "bad", 3, at + 100), 3);
	}
	close(fd);
	free(image);
	free(path);
}

static void a_cancelled_one_leaves_nothing(void **)
{
	memset(f.arena.base, 'a', LARGE);
	assert_int_equal(f.c->ops->begin(f.c, 1, f.arena.base, LARGE, &f.err),
			 0);
	f.c->ops->cancel(f.c);
	/* It may have been whole by then. */
	if (f.c->ops->wait(f.c))
		assert_int_equal(files_like("ckpt-"), 0);
	f.c->ops->end(f.c);
	assert_int_equal(files_like(".part"), 0);
}

static int put(uint64_t index, uint64_t offset, const void *from, size_t len)
{
	return f.c->ops->write(f.c, index, offset, from, len, &f.err);
}

/* All bytes of a checkpoint, by tens, as another master reads them. */
static size_t read_pieces(uint64_t index, char *to)
{
	uint64_t size = 0;
	size_t at = 0;
	ssize_t n;

	while ((n = f.c->ops->read(f.c, index, at, to + at, 10, &size,
				   &f.err)) > 0)
		at += (size_t)n;
	assert_int_equal(n, 0);
	assert_int_equal(at, size);
	return at;
}

static void one_of_another_master_is_kept_if_it_is_whole(void **)
{
	char bytes[200], *path = mem_printf("%s/ckpt-%020d", f.dir, 7);
	size_t len;

	assert_int_equal(take(7, "the tree", 8), 0);
	len = read_pieces(7, bytes);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(put(7, 0, bytes, 20), 0);
	assert_int_equal(put(7, 20, bytes + 20, len - 20), 0);
	assert_int_equal(load(7), -ENOENT);
	assert_int_equal(f.c->ops->keep(f.c, 7, &f.err), 0);
	assert_int_equal(load(7), 8);
	assert_memory_equal(f.arena.base, "the tree", 8);

	bytes[len - 1] ^= 1;
	assert_int_equal(put(7, 0, bytes, len), 0);
	assert_int_equal(f.c->ops->keep(f.c, 7, &f.err), -EBADMSG);
	assert_int_equal(files_like("ckpt-"), 1);
	assert_int_equal(load(7), 8);
	free(path);
}

static void one_of_a_newer_release_is_refused(void **)
{
	char *path = mem_printf("%s/ckpt-%020d", f.dir, 7), *bytes;
	struct checkpoints *other;
	size_t len = 1 << 20;

	/* The start of an image: its magic, format and byte order mark. */
	memcpy(f.arena.base, "acached", 8);
	memcpy((char *)f.arena.base + 8, (uint32_t[]){ 99, 0x01020304 }, 8);
	assert_int_equal(take(7, f.arena.base, len), 0);
	assert_int_equal(checkpoints_open(&other, f.dir, &f.err),
			 -EPROTONOSUPPORT);
	assert_non_null(strstr(f.err.msg, path));

	/* If the leader sends it, it is not kept. */
	bytes = mem_alloc(len);
	len = read_pieces(7, bytes);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(put(7, 0, bytes, len), 0);
	assert_int_equal(f.c->ops->keep(f.c, 7, &f.err), -EPROTONOSUPPORT);
	assert_non_null(strstr(f.err.msg, "a newer release"));
	assert_int_equal(files_like("ckpt-"), 0);
	free(bytes);
	free(path);
}

/* Its master fell, and the next one sends its own, or the log. */
static void what_came_of_one_in_vain_does_not_stay(void **)
{
	assert_int_equal(put(7, 0, "some", 4), 0);
	assert_int_equal(put(9, 0, "some", 4), 0);
	assert_int_equal(files_like(".part"), 1);
	assert_int_equal(take(10, "x", 1), 0);
	f.c->ops->trim(f.c);
	assert_int_equal(files_like("ckpt-"), 1);
}

static void one_for_which_there_is_no_room_takes_none(void **)
{
	struct rlimit before, small;
	int rv;

	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	small = (struct rlimit){ 4096, before.rlim_max };
	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(put(7, 0, "some", 4), 0);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
	rv = put(7, 4096, "more", 4);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	assert_int_equal(rv, -EFBIG);
	assert_int_equal(files_like("ckpt-"), 0);
}

/* The pid of the only child of `pid`, 0 if it has none. */
static pid_t child_of(pid_t pid)
{
	char *path = mem_printf("/proc/%d/task/%d/children", pid, pid);
	FILE *file = fopen(path, "r");
	int child = 0;

	if (file) {
		if (fscanf(file, "%d", &child) != 1)
			child = 0;
		fclose(file);
	}
	free(path);
	return child;
}

/* How many descriptors a process has; -1: it is gone. */
static int descriptors(pid_t pid)
{
	char *path = mem_printf("/proc/%d/fd", pid);
	DIR *d = opendir(path);
	struct dirent *e;
	int n = 0;

	free(path);
	if (!d)
		return -1;
	while ((e = readdir(d)))
		if (e->d_name[0] != '.')
			n++;
	closedir(d);
	return n;
}

static void the_child_keeps_nothing_open_but_its_file(void **)
{
	int tries, n = 0, least = 1000;
	pid_t child;

	memset(f.arena.base, 'a', LARGE);
	for (tries = 0; tries < 100 && least > 1; tries++) {
		assert_int_equal(
			f.c->ops->begin(f.c, 1, f.arena.base, LARGE, &f.err),
			0);
		child = child_of(getpid());
		while (child && (n = descriptors(child)) > 1)
			;
		if (n > 0) /* 0: it has ended */
			least = n;
		assert_int_equal(f.c->ops->wait(f.c), 0);
		f.c->ops->end(f.c);
	}
	assert_int_equal(least, 1);
}

/* A master that takes one checkpoint after the other. */
static void checkpoint_for_ever(int said)
{
	struct checkpoints *c;
	struct arena arena;
	uint64_t index;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (checkpoints_open(&c, f.dir, NULL) || arena_map(&arena, LARGE, NULL))
		_exit(1);
	memset(arena.base, 'k', LARGE);
	for (index = 100;; index++) {
		if (c->ops->begin(c, index, arena.base, LARGE, NULL) ||
		    write(said, &index, sizeof(index)) != sizeof(index) ||
		    c->ops->wait(c))
			_exit(1);
		c->ops->end(c);
		c->ops->trim(c);
	}
}

static void a_killed_master_takes_its_checkpoint_along(void **)
{
	struct checkpoints *again;
	uint64_t index = 0;
	pid_t master, writer;
	int said[2], i;

	assert_int_equal(pipe(said), 0);
	master = fork();
	if (master == 0)
		checkpoint_for_ever(said[1]);
	for (i = 0; i < 3; i++)
		assert_int_equal(read(said[0], &index, sizeof(index)),
				 sizeof(index));
	while (!(writer = child_of(master)))
		;
	kill(master, SIGKILL);
	assert_int_equal(waitpid(master, NULL, 0), master);
	/* At once, as a restarted master would. */
	assert_int_equal(checkpoints_open(&again, f.dir, &f.err), 0);
	/* The one before the last that was begun is whole, and still kept. */
	assert_int_equal(fcntl(said[0], F_SETFL, O_NONBLOCK), 0);
	while (read(said[0], &index, sizeof(index)) > 0)
		;
	assert_true(index >= 102);
	assert_int_equal(
		again->ops->load(again, index - 1, f.arena.base, LARGE, &f.err),
		LARGE);
	assert_int_equal(((char *)f.arena.base)[LARGE - 1], 'k');
	checkpoints_close(again);
	for (i = 0; i < 10000 && kill(writer, 0) == 0; i++)
		usleep(1000);
	assert_true(i < 10000); /* the child died with it */
	close(said[0]);
	close(said[1]);
}

TEST_MAIN(TEST_WITH(an_image_comes_back),
	  TEST_WITH(whatever_is_in_it_comes_back),
	  TEST_WITH(one_of_the_release_before_is_read),
	  TEST_WITH(the_image_is_that_of_the_beginning),
	  TEST_WITH(one_with_a_higher_index_is_not_kept_instead),
	  TEST_WITH(the_two_newest_are_kept), TEST_WITH(damage_is_seen),
	  TEST_WITH(of_much_damage_the_first_is_named),
	  TEST_WITH(a_cancelled_one_leaves_nothing),
	  TEST_WITH(one_of_another_master_is_kept_if_it_is_whole),
	  TEST_WITH(one_of_a_newer_release_is_refused),
	  TEST_WITH(what_came_of_one_in_vain_does_not_stay),
	  TEST_WITH(one_for_which_there_is_no_room_takes_none),
	  TEST_WITH(the_child_keeps_nothing_open_but_its_file),
	  TEST_WITH(a_killed_master_takes_its_checkpoint_along))
