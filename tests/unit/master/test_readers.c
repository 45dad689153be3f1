/* Tests which workers the leader polls for the readers of a removed file, with
 * a real master and up to 30 real workers. */

#include "persist_fixture.h"

#include <stdio.h>

#include "master/state/state.h"
#include "master/state/term.h"
#include "runtime/report/metrics.h"

#define SETTLE_MS (ANNOUNCE_MS + READERS_MS + 1000)
#define LENGTH    1000

static uint64_t calls_of(const struct rpc_method *method)
{
	return metric_value_for(METRIC_calls_made, method->name);
}

static const char *name_of(unsigned i)
{
	static char name[16];

	snprintf(name, sizeof(name), "f%u", i);
	return name;
}

/* Returns the id of a new object. */
static uint64_t put_object(const char *name)
{
	fake_ufs_put(f.bucket, name, LENGTH);
	return id_of(name);
}

static void put_objects(unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		fake_ufs_put(f.bucket, name_of(i), LENGTH);
}

static void on_reported(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static void report_open(unsigned worker, uint64_t id)
{
	const struct release_request req = { .in_use = { &id, 1 } };

	begin();
	rpc_call(worker_client(worker), RPC_WORKER_METHOD(release), &f.pending,
		 &req, on_reported);
	assert_int_equal(await(), 0);
}

static unsigned home_of(uint64_t id)
{
	const struct worker_set set =
		workers_set(&f.master.master->term->workers);

	return placement_home(&set, (struct block_id){ .file = id }) - 1;
}

/* Removes the path, and counts the calls about it until it is gone. */
static uint64_t calls_to_remove(const char *path, enum remove_what what,
				const char *object)
{
	const struct rpc_method *readers = RPC_WORKER_METHOD(readers);
	const struct rpc_method *spare = RPC_WORKER_METHOD(drafts_spare);
	const uint64_t before = calls_of(readers) + calls_of(spare);

	put_object(object);
	take_away(path, what);
	run(REPLACED_MS + 1000);
	assert_false(bucket_has(object));
	return calls_of(readers) + calls_of(spare) - before;
}

static void a_removal_costs_the_same_with_3_and_30_workers(void **)
{
	add_workers(1);
	run(SETTLE_MS);
	assert_int_equal(calls_to_remove("a", REMOVE_FILE, "a"), 2);
	add_workers(27);
	run(SETTLE_MS);
	assert_int_equal(calls_to_remove("b", REMOVE_FILE, "b"), 2);
	assert_int_equal(calls_to_remove("d", REMOVE_ALL, "d/c"), 2);
}

/* A client with an old set of workers may report to any of them.  An open
 * version is loaded before it leaves the storage. */
static void a_reader_is_found_on_any_worker(void **)
{
	enum { N = 8 };
	uint64_t id;

	add_workers(N - N_WORKERS);
	put_objects(2 * N);
	run(SETTLE_MS);
	for (unsigned i = 0; i < 2 * N; i++) {
		id = id_of(name_of(i));
		if (i < N)
			report_open(i, id);
		take_away(name_of(i), REMOVE_FILE);
		run(50);
		if (i >= N)
			report_open(i - N, id);
	}
	run(REPLACED_MS + 1000);
	assert_int_equal(bucket()->bytes, 2 * N * LENGTH);
}

static void the_former_home_is_polled(void **)
{
	enum { N = 8 };
	uint64_t ids[N];
	unsigned moved = 0;

	put_objects(N);
	run(SETTLE_MS);
	for (unsigned i = 0; i < N; i++) {
		ids[i] = id_of(name_of(i));
		report_open(home_of(ids[i]), ids[i]);
	}
	add_workers(6);
	for (unsigned i = 0; i < N; i++) {
		moved += home_of(ids[i]) >= N_WORKERS;
		take_away(name_of(i), REMOVE_FILE);
	}
	run(REPLACED_MS + 1000);
	assert_int_not_equal(moved, 0);
	assert_int_equal(bucket()->bytes, N * LENGTH);
}

/* The worker has announced the reader only to the previous leader. */
static void a_new_leader_finds_a_reader(void **)
{
	const uint64_t id = put_object("a");
	const unsigned other = !home_of(id);

	run(SETTLE_MS);
	report_open(other, id);
	run(100);
	master_again();
	run(3000);
	report_open(other, id);
	take_away("a", REMOVE_FILE);
	run(REPLACED_MS + 1000);
	assert_int_equal(bucket()->bytes, LENGTH);
}

/* It may know of a reader that it cannot announce. */
static void a_silent_worker_delays_a_removal(void **)
{
	const uint64_t id = put_object("a");
	struct loop *other = worker_loop(!home_of(id));

	run(SETTLE_MS);
	sim_net_part(f.net, other, f.master.loop, true);
	take_away("a", REMOVE_FILE);
	run(REPLACED_MS + 3000);
	assert_true(bucket_has("a"));
	sim_net_part(f.net, other, f.master.loop, false);
	run(2 * REPLACED_MS + 2000);
	assert_false(bucket_has("a"));
}

TEST_MAIN(FLAT(a_removal_costs_the_same_with_3_and_30_workers),
	  FLAT(a_reader_is_found_on_any_worker),
	  FLAT(the_former_home_is_polled), FLAT(a_new_leader_finds_a_reader),
	  FLAT(a_silent_worker_delays_a_removal))
