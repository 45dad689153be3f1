/* Tests a mount's limits on the reads of busy workers, in simulated time. */
#include "lib/test.h"

#include <sys/param.h>

#include "lib/sim.h"
#include "worker/common/read_limits.h"

enum { WORKERS = 200, READERS = 2, MOUNT = 1, SNAPSHOT = 2, MIB = 1 << 20 };

struct reader {
	struct limited_read read;
	struct read_limits *limits;
	uint32_t mount;
	_Atomic bool awaited;
	uint64_t bytes;
};

static struct fixture {
	struct loop *loop;
	struct placement_worker workers[WORKERS];
	struct worker_set set;
	struct read_limits limits[WORKERS];
	struct reader readers[WORKERS][READERS];
	uint64_t bytes, reads;
} f;

static void reader_next(struct reader *r)
{
	r->read.len = MIN(4 * MIB, read_limits_max_len(r->limits, r->mount));
	read_limits_wait(r->limits, r->mount, &r->read);
}

static void on_admitted(struct limited_read *read)
{
	struct reader *r = container_of(read, struct reader, read);

	r->bytes += read->len;
	f.bytes += read->len;
	f.reads++;
	reader_next(r);
}

static void set_limit(uint64_t mib, uint64_t reads)
{
	const struct read_limit both[] = { { MOUNT, MOUNT, mib * MIB, reads },
					   { SNAPSHOT, MOUNT, mib * MIB,
					     reads } };

	for (unsigned i = 0; i < f.set.n; i++)
		read_limits_set(&f.limits[i],
				(schema_read_limit_array){
					both, mib || reads ? 2 : 0 });
}

static void start(unsigned workers, uint64_t mib)
{
	f = (struct fixture){ .loop = sim_new(),
			      .set = { 1, f.workers, workers } };
	for (unsigned i = 0; i < workers; i++) {
		f.workers[i] =
			(struct placement_worker){ i + 1, 0, i % 2 ? 3 : 1 };
		f.limits[i] = (struct read_limits){ .loop = f.loop,
						    .workers = &f.set,
						    .self = &f.workers[i].id };
	}
	set_limit(mib, 0);
	sim_run(f.loop, 60000); /* Idle time earns no burst. */
	for (unsigned i = 0; i < workers * READERS; i++) {
		struct reader *r = &f.readers[i / READERS][i % READERS];

		r->limits = &f.limits[i / READERS];
		r->mount = i % READERS ? SNAPSHOT : MOUNT;
		r->read.awaited = &r->awaited;
		r->read.admitted = on_admitted;
		reader_next(r);
	}
}

static void run(uint64_t ms)
{
	f.bytes = f.reads = 0;
	sim_run(f.loop, ms);
}

static void stop(void)
{
	set_limit(0, 0);
	run(1);
	assert_int_equal(f.reads, f.set.n * READERS);
	for (unsigned i = 0; i < f.set.n; i++)
		read_limits_close(&f.limits[i]);
	sim_free(f.loop);
}

static void the_cluster_keeps_a_limit_that_changes(void **)
{
	static const unsigned sizes[] = { 1, 3, WORKERS };

	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		start(sizes[i], 1);
		for (uint64_t mib = 1; mib <= 1000; mib *= 10) {
			set_limit(mib, 0);
			for (int window = 0; window < 3; window++) {
				run(10000);
				assert_in_range(f.bytes, 8 * mib * MIB,
						11 * mib * MIB);
			}
		}
		set_limit(1000, 10);
		run(10000);
		assert_in_range(f.reads, 80, 110);
		stop();
	}
}

static void shares_follow_the_weights(void **)
{
	start(2, 80);
	run(10000);
	assert_in_range(f.readers[0][0].bytes + f.readers[0][1].bytes,
			190 * MIB, 210 * MIB);
	stop();
}

static void awaited_and_cancelled_reads_go_first(void **)
{
	struct reader *r = f.readers[0];

	start(1, 8);
	r[1].awaited = true;
	run(64100);
	assert_in_range(r[0].bytes, 1, f.bytes / 16);
	r[0].bytes = 0;
	read_limits_cancel(&r[0].read);
	run(1);
	assert_true(r[0].bytes > 0);
	stop();
}

TEST_MAIN(TEST(the_cluster_keeps_a_limit_that_changes),
	  TEST(shares_follow_the_weights),
	  TEST(awaited_and_cancelled_reads_go_first))
