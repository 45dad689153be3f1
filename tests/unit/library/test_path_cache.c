/* Tests when a program holds a lease session, and what that costs the leader.
 * Three real masters run on the simulated network. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/operations.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "library/path_cache.h"
#include "master/state/state.h"
#include "runtime/report/metrics.h"

#define URI "fake://bucket"

enum { MASTERS = 3, BUSY = 64, PROGRAMS_MAX = 4096 };

static const uint8_t key[32] = "the key of a simulated cluster";

static struct fixture {
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum masters;
	struct loop *loop, *program_loop;
	struct client *other, *program;
	struct path_cache *cache;
	struct path_lookup lookup;
	unsigned pending;
	int code;
	uint64_t length;
} f;

static struct client *client_on(struct loop *loop)
{
	const char *const all[] = { sim_address(1), sim_address(2),
				    sim_address(3), NULL };
	const struct client_options o = {
		.masters = all,
		.identity = { .role = RPC_CLIENT, .key = key },
	};

	return client_new(loop, &o);
}

/* Returns how long the pending calls took. */
static uint64_t await(void)
{
	uint64_t ms;

	for (ms = 0; f.pending; ms++) {
		assert_true(ms < 40000);
		sim_run(f.loop, 1);
	}
	return ms;
}

static void on_done(struct cluster_call *call, int code, const void *)
{
	f.pending--;
	f.code = code;
	free(call);
}

static void start(struct client_operation operation)
{
	f.pending++;
	client_run(f.other, mem_alloc(sizeof(struct cluster_call)), operation,
		   on_done);
}

static int command(struct client_operation operation)
{
	start(operation);
	await();
	return f.code;
}

static uint64_t replace(uint64_t length)
{
	fake_ufs_put(f.bucket, "a", length);
	start(client_stat("/data/a", true));
	return await();
}

static void on_found(struct path_lookup *, int code, const struct attr *a)
{
	f.pending--;
	f.code = code;
	f.length = a ? a->length : 0;
}

static void start_lookup(const char *path)
{
	f.lookup = (struct path_lookup){ .path = path,
					 .len = strlen(path),
					 .done = on_found };
	f.pending++;
	path_cache_expect(f.cache, 1);
	path_cache_lookup(f.cache, &f.lookup);
}

static bool is_hit(const char *path)
{
	uint64_t ms;

	start_lookup(path);
	ms = await();
	assert_int_equal(f.code, 0);
	return ms == 0;
}

static void warm_up(void)
{
	path_cache_expect(f.cache, BUSY);
	assert_false(is_hit("/data/a"));
	assert_true(is_hit("/data/a"));
}

static void count_session(void *n, uint64_t)
{
	++*(unsigned *)n;
}

static unsigned sessions(void)
{
	const unsigned leader = sim_quorum_elect(&f.masters);
	unsigned n = 0;

	namespace_sessions(master_namespace(f.masters.at[leader].master),
			   count_session, &n);
	return n;
}

static void on_released(void *)
{
	f.pending--;
}

static int setup(void **)
{
	f = (struct fixture){ 0 };
	f.loop = sim_new();
	f.program_loop = sim_new_beside(f.loop);
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	sim_net_join(f.net, f.program_loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.masters, MASTERS, f.loop, f.net, key);
	f.other = client_on(f.loop);
	f.program = client_on(f.program_loop);
	f.cache = path_cache_new(f.program_loop, f.program);
	command(client_mount(
		&(struct client_mount){ .path = "/data", .uri = URI }));
	replace(1);
	return 0;
}

static int teardown(void **)
{
	f.pending++;
	path_cache_release(f.cache, on_released, NULL);
	await();
	client_close(f.program);
	client_close(f.other);
	sim_run(f.loop, 100);
	path_cache_free(f.cache);
	sim_quorum_close(&f.masters);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.program_loop);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.program_loop);
	sim_free(f.loop);
	return 0;
}

static void only_a_busy_program_has_a_session(void **)
{
	for (unsigned i = 0; i < 2 * BUSY; i++) {
		assert_false(is_hit("/data/a"));
		sim_run(f.loop, 300);
	}
	assert_int_equal(sessions(), 0);
	warm_up();
	assert_int_equal(sessions(), 1);
	path_cache_expect(f.cache, 1000000);
	sim_run(f.loop, 32000);
	assert_int_equal(sessions(), 0);
	replace(2);
	warm_up();
	assert_int_equal(f.length, 2);
}

static void cut_off_program(bool parted)
{
	for (unsigned i = 0; i < MASTERS; i++)
		sim_net_part(f.net, f.program_loop, f.masters.at[i].loop,
			     parted);
}

static void a_partition_delays_a_change_by_one_lease(void **)
{
	warm_up();
	cut_off_program(true);
	assert_in_range(replace(2), 1000, LEASE_MS + 100);
	cut_off_program(false);
	assert_false(is_hit("/data/a"));
	assert_int_equal(f.length, 2);
}

static void the_cache_outlives_the_leader(void **)
{
	warm_up();
	sim_master_crash(&f.masters.at[sim_quorum_elect(&f.masters)]);
	sim_run(f.loop, 2 * LEASE_MS);
	assert_true(is_hit("/data/a"));
	replace(2);
	assert_false(is_hit("/data/a"));
	assert_int_equal(f.length, 2);
}

static void a_lookup_can_be_cancelled_at_any_time(void **)
{
	path_cache_expect(f.cache, BUSY);
	for (unsigned ms = 0; ms < 20; ms++) {
		start_lookup("/data/a");
		sim_run(f.loop, ms);
		if (f.pending)
			path_cache_cancel(&f.lookup);
		assert_true(await() <= 1);
		assert_true(f.code == -ECANCELED || f.length == 1);
	}
}

static void delay_disks(uint64_t ms)
{
	for (unsigned i = 0; i < MASTERS; i++)
		sim_disk_delay(f.masters.at[i].disk, ms);
}

/* A session needs a journal record, but a lookup does not. */
static void a_slow_journal_delays_only_one_lookup(void **)
{
	delay_disks(2000);
	path_cache_expect(f.cache, BUSY);
	assert_false(is_hit("/data/a"));
	start_lookup("/data/a");
	assert_in_range(await(), 1, 100);
	delay_disks(1);
}

static struct client_operation renewal(uint64_t session, uint64_t program)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(renew),
		.request.renew = { .session = session, .program = program },
	};
}

static void programs_leave_sessions_for_mountpoints(void **)
{
	for (unsigned i = 1; i <= PROGRAMS_MAX; i++)
		start(renewal(0, i));
	await();
	assert_int_equal(command(renewal(0, PROGRAMS_MAX + 1)), -EUSERS);
	assert_int_equal(command(renewal(PROGRAMS_MAX + 1, 0)), 0);
	path_cache_expect(f.cache, BUSY);
	assert_false(is_hit("/data/a"));
	assert_false(is_hit("/data/a"));
	sim_run(f.loop, 40000);
	warm_up();
}

static void a_sparse_reader_fetches_few_pages(void **)
{
	enum { FILES = 20000, READS = 100 };
	const uint64_t before = metric_value(METRIC_metadata_prefetched);
	char path[32];

	for (unsigned i = 0; i < FILES; i++) {
		snprintf(path, sizeof(path), "d/%05u", i);
		fake_ufs_put(f.bucket, path, 1);
	}
	command(client_list(&(struct client_list){ .path = "/data/d" }));
	warm_up();
	for (unsigned i = 0; i < READS; i++) {
		snprintf(path, sizeof(path), "/data/d/%05u", i * 7919 % FILES);
		is_hit(path);
	}
	assert_in_range(metric_value(METRIC_metadata_prefetched) - before, 1,
			FILES / 2);
}

TEST_MAIN(TEST_WITH(only_a_busy_program_has_a_session),
	  TEST_WITH(a_partition_delays_a_change_by_one_lease),
	  TEST_WITH(the_cache_outlives_the_leader),
	  TEST_WITH(a_lookup_can_be_cancelled_at_any_time),
	  TEST_WITH(a_slow_journal_delays_only_one_lookup),
	  TEST_WITH(programs_leave_sessions_for_mountpoints),
	  TEST_WITH(a_sparse_reader_fetches_few_pages))
