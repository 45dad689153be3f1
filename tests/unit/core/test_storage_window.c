/* Tests the window against a simulated path, which a sender keeps full. */

#include "lib/test.h"

#include <stdlib.h>

#include "base/amount.h"
#include "core/policy/storage_window.h"

#define MIB (UINT64_C(1) << 20)

enum { FLIGHTS = 512, SEEDS = 8, SMALL = 20000 };

/* Rates are in MB/s, and 0 means no limit. */
struct path {
	unsigned min_ms, max_ms;     /* to the first byte */
	unsigned min_rate, max_rate; /* of a connection */
	unsigned link;               /* shared by all connections */
	unsigned per_ms;       /* requests that the server's CPUs can begin */
	unsigned lucky;        /* One request in so many needs no CPU. */
	unsigned stragglers;   /* One request in so many waits for 5 s. */
	unsigned hot, speedup; /* So many percent are so many times faster. */
};

static const struct path cloud = { 30, 100, 50, 90, .link = 0 };

static struct fixture {
	struct path path;
	struct storage_window window;
	struct request {
		struct storage_flight flight;
		uint64_t left, rate, first_byte_ms;
	} requests[FLIGHTS];
	unsigned n;
	uint64_t now_ms, cpu_free_us;
	unsigned seed;
} f;

struct result {
	uint64_t rate;       /* MB/s */
	unsigned mean, peak; /* requests in flight */
};

static unsigned between(unsigned min, unsigned max)
{
	return min + (unsigned)rand_r(&f.seed) % (max - min + 1);
}

static bool one_in(unsigned n)
{
	return n && between(1, n) == 1;
}

static void send_request(uint64_t len)
{
	struct request *r = &f.requests[f.n++];

	r->left = len;
	r->rate = between(f.path.min_rate, f.path.max_rate);
	r->first_byte_ms = f.now_ms;
	if (f.path.per_ms && !one_in(f.path.lucky)) {
		f.cpu_free_us = most(f.cpu_free_us, f.now_ms * 1000) +
				1000 / f.path.per_ms;
		r->first_byte_ms = f.cpu_free_us / 1000;
	}
	r->first_byte_ms += one_in(f.path.stragglers)
				    ? 5000
				    : between(f.path.min_ms, f.path.max_ms);
	if (f.path.hot && between(1, 100) <= f.path.hot) {
		r->first_byte_ms = f.now_ms + (r->first_byte_ms - f.now_ms) /
						      f.path.speedup;
		r->rate *= f.path.speedup;
	}
	storage_window_begin(&f.window, &r->flight, len, f.now_ms * 1000);
}

/* Lets a millisecond pass.  Returns the bytes that were moved. */
static uint64_t tick(void)
{
	uint64_t moving = 0, moved = 0, n;
	struct request *r;

	f.now_ms++;
	for (unsigned i = 0; i < f.n; i++)
		moving += f.requests[i].first_byte_ms < f.now_ms;
	for (unsigned i = f.n; i-- > 0;) {
		r = &f.requests[i];
		if (r->first_byte_ms >= f.now_ms)
			continue;
		n = least(r->left, r->rate * 1000);
		if (f.path.link)
			n = least(n, f.path.link * UINT64_C(1000) / moving);
		moved += n;
		r->left -= n;
		if (r->left)
			continue;
		storage_window_end(&f.window, &r->flight, true,
				   f.now_ms * 1000);
		*r = f.requests[--f.n];
	}
	return moved;
}

/* The sender has at most `wanted` requests of `len` bytes in flight. */
static struct result run(uint64_t len, unsigned wanted, unsigned ms)
{
	uint64_t moved = 0, sum = 0, peak = 0;

	for (unsigned i = 0; i < ms; i++) {
		while (f.n < wanted && storage_window_has_room(&f.window))
			send_request(len);
		sum += f.n;
		peak = most(peak, f.n);
		moved += tick();
	}
	return (struct result){ moved / ms / 1000, (unsigned)(sum / ms),
				(unsigned)peak };
}

static struct result fill(uint64_t len, unsigned ms)
{
	return run(len, FLIGHTS, ms);
}

static bool next_seed(unsigned *seed, struct path path)
{
	f = (struct fixture){ .path = path, .seed = ++*seed };
	return *seed <= SEEDS;
}

static void an_open_path_is_filled_in_a_few_rounds(void **)
{
	for (unsigned seed = 0; next_seed(&seed, cloud);) {
		fill(4 * MIB, 700);
		assert_in_range(fill(4 * MIB, 3000).rate, 12500, 20000);
	}
	for (unsigned seed = 0; next_seed(&seed, cloud);) {
		fill(SMALL, 400);
		assert_in_range(fill(SMALL, 3000).mean, 500, FLIGHTS);
	}
}

static void distance_and_a_tail_are_no_queue(void **)
{
	const struct path far = { 200, 270, 50, 90, .stragglers = 50 };

	for (unsigned seed = 0; next_seed(&seed, far);) {
		fill(4 * MIB, 2500);
		assert_in_range(fill(4 * MIB, 8000).mean, 500, FLIGHTS);
	}
}

static void slow_connections_are_no_slow_link(void **)
{
	const struct path slow = { 30, 100, 4, 5, .link = 0 };

	for (unsigned seed = 0; next_seed(&seed, slow);) {
		fill(4 * MIB, 7000);
		assert_in_range(f.n, 32, FLIGHTS);
	}
}

static void a_slow_link_gets_few_requests(void **)
{
	const struct path laptop = { 30, 100, 50, 90, .link = 12 };
	struct result r;

	for (unsigned seed = 0; next_seed(&seed, laptop);) {
		run(SMALL, 1, 200);
		r = fill(4 * MIB, 60000);
		assert_in_range(r.peak, 4, 7);
		assert_in_range(r.rate, 11, 12);
	}
}

static void short_requests_do_not_open_a_full_link(void **)
{
	const struct path laptop = { 30, 100, 50, 90, .link = 12 };

	for (unsigned seed = 0; next_seed(&seed, laptop);)
		for (unsigned i = 0; i < 100; i++) {
			assert_in_range(fill(4 * MIB, 300).peak, 4, 9);
			send_request(SMALL);
		}
}

/* About 40 requests fill the link. */
static void a_shared_link_is_full_with_a_short_queue(void **)
{
	const struct path shared = { 30, 100, 50, 90, .link = 1250 };
	struct result r;

	for (unsigned seed = 0; next_seed(&seed, shared);) {
		fill(4 * MIB, 4000);
		r = fill(4 * MIB, 30000);
		assert_in_range(r.rate, 1200, 1250);
		assert_in_range(r.peak, 40, 120);
	}
}

static void a_busy_server_gets_few_requests(void **)
{
	struct path busy = { 1, 3, 500, 500, .per_ms = 2 };
	struct result r;

	for (busy.lucky = 0; busy.lucky <= 10; busy.lucky += 10)
		for (unsigned seed = 0; next_seed(&seed, busy);) {
			r = fill(SMALL, 20000);
			assert_in_range(r.rate, 39, 45);
			assert_in_range(r.mean, 16, 64);
		}
}

static void the_window_outlasts_light_use(void **)
{
	for (unsigned seed = 0; next_seed(&seed, cloud);) {
		fill(4 * MIB, 1000);
		run(SMALL, 0, 20000);
		run(SMALL, 2, 20000);
		assert_in_range(fill(4 * MIB, 1).peak, 500, FLIGHTS);
	}
}

static void the_window_follows_a_path_that_changes(void **)
{
	for (unsigned seed = 0; next_seed(&seed, cloud);) {
		fill(4 * MIB, 1000);
		f.path.link = 500;
		fill(4 * MIB, 15000);
		assert_in_range(f.n, 10, 50);
		f.path = (struct path){ 300, 400, 50, 90, .link = 0 };
		fill(4 * MIB, 15000);
		assert_in_range(f.n, 200, FLIGHTS);
	}
}

static void quick_shards_do_not_slow_the_others(void **)
{
	for (unsigned speedup = 4; speedup <= 32; speedup *= 2)
		for (unsigned seed = 0; next_seed(&seed, cloud);)
			for (unsigned shard = 0; shard < 3; shard++) {
				f.path.speedup = speedup;
				f.path.hot = 100;
				run(4 * MIB, 128, 500);
				f.path.hot = 0;
				assert_in_range(run(4 * MIB, 128, 1500).mean,
						100, 128);
			}
}

static void quick_requests_among_others_are_not_normal(void **)
{
	for (unsigned hot = 2; hot < 100; hot *= 3)
		for (unsigned seed = 0; next_seed(&seed, cloud);) {
			const uint64_t len = seed % 2 ? 4 * MIB : SMALL;

			f.path.hot = hot;
			f.path.speedup = 20;
			assert_in_range(run(len, 128, 10000).mean, 90, 128);
		}
}

static void failures_say_nothing(void **)
{
	struct storage_window w = { 0 };
	struct storage_flight flights[64];

	for (size_t i = 0; i < ARRAY_SIZE(flights); i++)
		storage_window_begin(&w, &flights[i], 4 * MIB, 0);
	assert_false(storage_window_has_room(&w));
	for (size_t i = 0; i < ARRAY_SIZE(flights); i++)
		storage_window_end(&w, &flights[i], false, 100000);
	assert_true(storage_window_has_room(&w));
	assert_int_equal(storage_window_size(&w), STORAGE_WINDOW_MIN);
}

TEST_MAIN(TEST(an_open_path_is_filled_in_a_few_rounds),
	  TEST(distance_and_a_tail_are_no_queue),
	  TEST(slow_connections_are_no_slow_link),
	  TEST(a_slow_link_gets_few_requests),
	  TEST(short_requests_do_not_open_a_full_link),
	  TEST(a_shared_link_is_full_with_a_short_queue),
	  TEST(a_busy_server_gets_few_requests),
	  TEST(the_window_outlasts_light_use),
	  TEST(the_window_follows_a_path_that_changes),
	  TEST(quick_shards_do_not_slow_the_others),
	  TEST(quick_requests_among_others_are_not_normal),
	  TEST(failures_say_nothing))
