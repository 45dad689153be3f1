#include "lib/test.h"

#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "fuse/session/in_flight.h"

static struct fixture {
	struct in_flight_log *j;
	struct in_flight_long *more;
	unsigned replayed, lost, may_lose;
	uint64_t sum;
} f;

static int setup(void **)
{
	f = (struct fixture){ .j = calloc(1, sizeof(*f.j)) };
	f.more = mmap(NULL, sizeof(*f.more), PROT_READ | PROT_WRITE,
		      MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	return f.j && f.more != MAP_FAILED ? 0 : -1;
}

static int teardown(void **)
{
	free(f.j);
	munmap(f.more, sizeof(*f.more));
	return 0;
}

static void keep(uint64_t unique, size_t len)
{
	char request[600] = { 0 };
	struct fuse_in_header *head = (void *)request;

	head->unique = unique;
	head->len = (uint32_t)len;
	memset(request + sizeof(*head), (int)unique, len - sizeof(*head));
	in_flight_keep(f.j, f.more, request, len);
}

static void on_replay(void *owner, void *request, size_t len)
{
	const struct fuse_in_header *head = request;

	assert_ptr_equal(owner, &f);
	if (len == head->len)
		assert_int_equal(((uint8_t *)request)[len - 1],
				 (uint8_t)head->unique);
	else
		f.lost++;
	f.replayed++;
	f.sum += head->unique;
	in_flight_forget(f.j, f.more, head->unique);
}

static void replay(void)
{
	f.replayed = f.lost = 0;
	f.sum = 0;
	in_flight_replay(f.j, f.more, on_replay, &f);
	assert_int_equal(f.lost, f.may_lose);
}

static void what_was_not_answered_comes_again_once(void **)
{
	keep(2, 48);
	keep(4, 504);
	keep(6, 100);
	in_flight_forget(f.j, f.more, 4);
	replay();
	assert_int_equal(f.replayed, 2);
	assert_int_equal(f.sum, 8);
	replay();
	assert_int_equal(f.replayed, 0);
}

/* An old request that hangs keeps its slot; its place's next user moves on. */
static void a_place_in_use_is_gone_round(void **)
{
	const uint64_t lap = 2 * IN_FLIGHT_SLOTS;
	uint64_t i;

	for (i = 0; i < 64; i++)
		keep(10 + i * lap, 48);
	replay();
	assert_int_equal(f.replayed, 64);
	assert_int_equal(f.sum, 64 * 10 + lap * 64 * 63 / 2);
}

static void a_thousand_that_hang_do_not_crowd_others_out(void **)
{
	const uint64_t lap = 2 * IN_FLIGHT_SLOTS;
	uint64_t i;

	for (i = 0; i < 1024; i++)
		keep(2 + 2 * i, 48);
	keep(2 + lap, 48);
	keep(4 + lap, 48);
	in_flight_forget(f.j, f.more, 2 + lap);
	replay();
	assert_int_equal(f.replayed, 1025);
	assert_int_equal(f.sum, 1024 * 1025 + 4 + lap);
}

static void only_the_last_read_may_be_missing(void **)
{
	char request[48] = { 0 };
	struct fuse_in_header *head = (void *)request;

	keep(20, 48);
	in_flight_forget(f.j, f.more, 20);
	head->len = sizeof(request);
	head->unique = 20; /* was read, kept, answered */
	in_flight_keep_if_new(f.j, f.more, request, sizeof(request));
	replay();
	assert_int_equal(f.replayed, 0);
	head->unique = 22; /* was read */
	request[47] = 22;
	in_flight_keep_if_new(f.j, f.more, request, sizeof(request));
	replay();
	assert_int_equal(f.replayed, 1);
}

static void long_requests_come_whole_or_are_known_to_be_lost(void **)
{
	uint64_t i;

	for (i = 1; i <= IN_FLIGHT_LONG_SLOTS + 2; i++)
		keep(2 * i, 600);
	in_flight_forget(f.j, f.more, 2);
	keep(1000, 600);
	f.may_lose = 2;
	replay();
	assert_int_equal(f.replayed, IN_FLIGHT_LONG_SLOTS + 2);
}

TEST_MAIN(TEST_WITH(long_requests_come_whole_or_are_known_to_be_lost),
	  TEST_WITH(what_was_not_answered_comes_again_once),
	  TEST_WITH(a_place_in_use_is_gone_round),
	  TEST_WITH(a_thousand_that_hang_do_not_crowd_others_out),
	  TEST_WITH(only_the_last_read_may_be_missing))
