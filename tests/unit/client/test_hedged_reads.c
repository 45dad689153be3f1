/*
 * Tests hedged reads: a read that takes too long is also sent to a second
 * worker.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/policy/latency.h"
#include "fake.h"
#include "lib/sim.h"

enum { READERS = 8, READS = 100000, MS = 2000 };

struct reader {
	struct client_read read;
	uint64_t began_ms;
	uint8_t buf[FAKE_BLOCK];
};

static struct fixture {
	struct fake fake;
	struct reader readers[READERS];
	uint64_t seed;
	unsigned begun, most;
	uint64_t done, cancelled, failed, wrong, bytes;
	uint64_t took[MS + 1]; /* reads, by milliseconds */
	struct fake_node *frozen;
	uint64_t until_ms;
} f;

static int setup(void **)
{
	memset(&f, 0, sizeof(f));
	f.seed = 1;
	fake_init(&f.fake);
	f.fake.n_workers = 3;
	f.fake.n_copies = 2;
	return 0;
}

static int teardown(void **)
{
	fake_close(&f.fake);
	return 0;
}

static uint64_t any(uint64_t below)
{
	f.seed = f.seed * 6364136223846793005u + 1442695040888963407u;
	return (f.seed >> 33) % below;
}

static void next_read(struct reader *r);

static void on_read(struct client_read *read, ssize_t n)
{
	struct reader *r = container_of(read, struct reader, read);
	uint64_t took = loop_now_ms(f.fake.loop) - r->began_ms;

	f.took[took < MS ? took : MS]++;
	f.done++;
	f.cancelled += n == -ECANCELED;
	if (n != (ssize_t)read->len)
		f.failed++;
	else if (memcmp(r->buf, f.fake.content + read->offset, read->len) != 0)
		f.wrong++;
	else
		f.bytes += read->len;
	next_read(r);
}

static void next_read(struct reader *r)
{
	if (f.begun == f.most)
		return;
	f.begun++;
	memset(r->buf, 0xee, sizeof(r->buf));
	r->began_ms = loop_now_ms(f.fake.loop);
	r->read = (struct client_read){
		.id = 20 + any(1000),
		.length = FAKE_CONTENT,
		.offset = any(10) * FAKE_BLOCK,
		.buf = r->buf,
		.len = FAKE_BLOCK,
	};
	client_read(f.fake.client, &r->read, on_read);
}

static void begin(unsigned reads, unsigned readers)
{
	unsigned i;

	f.most = f.begun + reads;
	for (i = 0; i < readers; i++)
		next_read(&f.readers[i]);
}

/* The latency within which `part` of 1,000 reads have completed. */
static unsigned took(unsigned part)
{
	uint64_t longer = f.done * (1000 - part) / 1000;
	unsigned ms = MS;

	while (ms > 0 && f.took[ms] <= longer)
		longer -= f.took[ms--];
	return ms;
}

static uint64_t sent(void)
{
	const struct fake_node *w = f.fake.worker;

	return w[0].bytes + w[1].bytes + w[2].bytes;
}

/* Suspends one worker at a time for 0.1 to 3 s, with similar pauses between. */
static void freeze_at_random(void)
{
	const uint64_t now_ms = loop_now_ms(f.fake.loop);

	if (now_ms < f.until_ms)
		return;
	f.until_ms = now_ms + 100 + any(2900);
	if (f.frozen) {
		sim_continue(f.frozen->loop);
		f.frozen = NULL;
	} else {
		f.frozen = &f.fake.worker[any(3)];
		sim_stop(f.frozen->loop);
	}
}

static void a_worker_that_hangs_is_hardly_noticed(void **)
{
	begin(READS, READERS);
	while (f.done < READS && loop_now_ms(f.fake.loop) < 3600000) {
		freeze_at_random();
		fake_run(&f.fake, 10);
	}
	if (f.frozen)
		sim_continue(f.frozen->loop);
	fake_run(&f.fake, 5000);
	printf("%d reads: 99 %% in %u ms, 99.9 %% in %u ms, all in %u ms; "
	       "%.2f %% more bytes\n",
	       READS, took(990), took(999), took(1000),
	       100.0 * (double)(sent() - f.bytes) / (double)f.bytes);
	assert_int_equal(f.done, READS);
	assert_int_equal(f.failed + f.wrong, 0);
	assert_in_range(took(999), 0, 150);
	assert_in_range(sent(), f.bytes, f.bytes + f.bytes / 50);
}

/* Every read takes longer than the longest delay before a hedge. */
static void a_slow_cluster_stays_within_the_hedge_budget(void **)
{
	const struct sim_net_faults slow = { 100, 400, 0 };
	const uint64_t all = 20000;

	f.fake.n_copies = 3;
	sim_net_set(f.fake.net, &slow);
	begin((unsigned)all, READERS);
	fake_run(&f.fake, 20000000);
	assert_int_equal(f.done, all);
	assert_int_equal(f.failed + f.wrong, 0);
	assert_in_range(fake_reads(&f.fake), all + all / 200,
			all + all / 80 + HEDGE_BUDGET_MAX / (16 << 10));
}

/* Connections break, bytes are delayed, workers hang, and readers give up. */
static void no_byte_is_wrong_whatever_fails(void **)
{
	const struct sim_net_faults faults = { 1, 60, 2000 };
	unsigned i;

	sim_net_set(f.fake.net, &faults);
	begin(20000, READERS);
	while (f.done < f.most && loop_now_ms(f.fake.loop) < 3600000) {
		freeze_at_random();
		fake_run(&f.fake, 10);
		i = (unsigned)any(20 * READERS);
		if (i < READERS && f.readers[i].read.state)
			client_read_cancel(&f.readers[i].read);
	}
	if (f.frozen)
		sim_continue(f.frozen->loop);
	assert_int_equal(f.done, f.most);
	assert_int_equal(f.wrong, 0);
	assert_int_equal(f.failed, f.cancelled);
	assert_in_range(f.cancelled, 10, 20000);
}

/* The hedges go to workers without the block, which refuse them at once. */
static void a_home_that_fetches_is_waited_for(void **)
{
	unsigned i;

	f.fake.n_copies = 1;
	for (i = 0; i < 3; i++)
		f.fake.worker[i].hold = true;
	begin(1, 1);
	fake_run(&f.fake, 20000);
	assert_int_equal(f.done, 0);
	assert_int_equal(fake_reads(&f.fake), 1);
	for (i = 0; i < 3; i++)
		assert_int_equal(f.fake.worker[i].refused,
				 !f.fake.worker[i].reads);
	client_read_cancel(&f.readers[0].read);
	fake_run(&f.fake, 100);
	assert_int_equal(f.cancelled, 1);
}

TEST_MAIN(TEST_WITH(a_worker_that_hangs_is_hardly_noticed),
	  TEST_WITH(a_slow_cluster_stays_within_the_hedge_budget),
	  TEST_WITH(no_byte_is_wrong_whatever_fails),
	  TEST_WITH(a_home_that_fetches_is_waited_for))
