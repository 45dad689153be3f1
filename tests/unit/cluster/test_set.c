/*
 * Tests a process's view of the worker set, and its choice of a worker for a
 * block.  No calls are made.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/set.h"
#include "cluster/worker_table.h"
#include "lib/sim.h"

#define N 3

static struct fixture {
	struct loop *loop;
	struct rpc_identity me;
	struct peer_env env;
	struct peer_set set;
	schema_str addresses[2];
	struct worker_info infos[N];
	int waited, code;
	unsigned placed; /* calls of placement_home() */
} f;

static void on_health_changed(struct peer *)
{
}

static void learn(uint64_t epoch, uint32_t self)
{
	const struct workers_reply reply = { .epoch = epoch,
					     .workers = { f.infos, N },
					     .block_size = 4096 };

	assert_true(peer_set_learn(&f.set, &reply, self));
}

static int setup(void **)
{
	unsigned i;

	f = (struct fixture){ 0 };
	f.loop = sim_new();
	f.env = (struct peer_env){ .loop = f.loop,
				   .identity = &f.me,
				   .host = "here",
				   .health_changed = on_health_changed };
	peer_set_init(&f.set, &f.env);
	f.addresses[0] = (schema_str){ "unix:/w", 7 };
	f.addresses[1] = (schema_str){ "w:1", 3 };
	for (i = 0; i < N; i++)
		f.infos[i] = (struct worker_info){
			.id = i + 1,
			.addresses = { f.addresses, 2 },
			.host = { "elsewhere", 9 },
			.capacity = 1000,
			.live = true,
		};
	return 0;
}

static int teardown(void **)
{
	peer_set_close(&f.set);
	sim_free(f.loop);
	return 0;
}

static void a_unix_socket_is_used_only_on_its_host(void **)
{
	f.infos[0].host = (schema_str){ "here", 4 };
	f.infos[1].addresses.n = 1; /* only its socket */
	learn(1, 0);
	assert_true(peer_is_local(peer_set_get(&f.set, 1)));
	assert_false(peer_has_address(peer_set_get(&f.set, 2)));
	assert_true(peer_has_address(peer_set_get(&f.set, 3)));
	assert_false(peer_is_local(peer_set_get(&f.set, 3)));
}

static void a_hidden_socket_is_skipped_but_its_worker_is_near(void **)
{
	f.env.probes_sockets = true;
	f.addresses[0] = (schema_str){ "unix:/no/such/sock", 18 };
	f.infos[1].host = (schema_str){ "here", 4 };
	learn(1, 0);
	assert_false(peer_is_local(peer_set_get(&f.set, 2)));
	assert_true(peer_is_near(peer_set_get(&f.set, 2)));
	assert_false(peer_is_near(peer_set_get(&f.set, 1)));
	assert_int_equal(peer_set_near(&f.set), 2);
	f.infos[1].live = false;
	learn(2, 0);
	assert_int_equal(peer_set_near(&f.set), 0);
}

static void a_departed_worker_is_known_but_not_live(void **)
{
	learn(1, 0);
	assert_int_equal(f.set.live.n, N);
	f.infos[1].live = false;
	learn(2, 0);
	assert_int_equal(f.set.live.n, N - 1);
	assert_int_equal(f.set.live.epoch, 2);
	assert_non_null(peer_set_get(&f.set, 2));
	assert_null(peer_set_get_live(&f.set, 2));
	assert_null(peer_set_get(&f.set, 77));
}

/* The blocks whose home worker differed before the last change. */
static unsigned count_moved(void)
{
	struct block_id block = { .file = 5 };
	unsigned n = 0;
	uint32_t before;

	for (; block.index < 100; block.index++) {
		before = peer_set_home_before(&f.set, block);
		n += before && before != placement_home(&f.set.live, block);
	}
	return n;
}

static void the_previous_home_is_remembered_for_a_minute(void **)
{
	learn(1, 0);
	assert_int_equal(count_moved(), 0);
	f.infos[2].live = false;
	learn(2, 0);
	assert_in_range(count_moved(), 10, 60);
	learn(3, 0); /* the same workers again */
	assert_in_range(count_moved(), 10, 60);
	sim_run(f.loop, 61000);
	assert_int_equal(count_moved(), 0);
}

static void a_new_worker_knows_the_previous_homes(void **)
{
	struct block_id block = { .file = 5 };

	learn(1, 3);
	assert_in_range(count_moved(), 10, 60);
	for (; block.index < 100; block.index++)
		assert_int_not_equal(peer_set_home_before(&f.set, block), 3);
}

static void an_unreachable_worker_has_a_substitute(void **)
{
	const struct block_id block = { .file = 5 };
	uint32_t home, said, ids[N], order[N];
	unsigned i;

	learn(1, 0);
	home = peer_set_choose(&f.set, block, 0, &said)->id;
	assert_int_equal(home, said);
	assert_int_equal(placement_order(&f.set.live, block, order, N), N);
	peer_set_get(&f.set, home)->away = true;
	assert_int_equal(peer_set_choose(&f.set, block, 0, &said)->id,
			 order[1]);
	assert_int_equal(said, home);
	/* If all are unreachable, they are tried in turn. */
	for (i = 0; i < N; i++)
		peer_set_get(&f.set, i + 1)->away = true;
	for (i = 0; i < N; i++)
		ids[i] = peer_set_choose(&f.set, block, i, &said)->id;
	assert_memory_equal(ids, order, sizeof(ids));
	/* A worker that the master has removed is no longer probed. */
	f.infos[home - 1].live = false;
	learn(2, 0);
	assert_false(peer_set_get(&f.set, home)->away);
	assert_true(peer_set_get(&f.set, order[1])->away);
}

static unsigned chosen(struct block_id block, uint32_t worker, unsigned times)
{
	unsigned n = 0;

	while (times--)
		n += peer_set_choose_replica(&f.set, block)->id == worker;
	return n;
}

static void replicas_share_the_reads(void **)
{
	const struct block_id block = { .file = 5 }, other = { .file = 6 };
	uint32_t ids[N], home, a, b;
	schema_u32_array copies = { ids, 2 };

	learn(1, 0);
	home = placement_home(&f.set.live, block);
	a = ids[0] = home % N + 1;
	b = ids[1] = a % N + 1;
	assert_null(peer_set_choose_replica(&f.set, block));
	peer_set_record_hints(&f.set, block, a, &copies, 0,
			      true); /* not the home */
	assert_null(peer_set_choose_replica(&f.set, block));
	peer_set_record_hints(&f.set, block, home, &copies, 0, true);
	assert_null(peer_set_choose_replica(&f.set, other));
	assert_in_range(chosen(block, home, 300), 80, 120);
	assert_in_range(chosen(block, a, 300), 80, 120);

	/* A busier worker gets fewer reads, and the busiest gets none. */
	peer_set_record_hints(&f.set, block, home, &copies, 9, true);
	peer_set_record_hints(&f.set, block, a, &copies, 5, true);
	assert_int_equal(chosen(block, home, 300), 0);
	assert_in_range(chosen(block, a, 300), 80, 120);
	sim_run(f.loop, 1100);
	assert_in_range(chosen(block, home, 300), 80, 120);

	peer_set_record_hints(&f.set, block, a, &copies, 0, false);
	assert_int_equal(chosen(block, a, 300), 0);
	peer_set_get(&f.set, home)->away = true;
	assert_int_equal(chosen(block, b, 300), 300);
	sim_run(f.loop, 10000); /* the hint expires */
	assert_null(peer_set_choose_replica(&f.set, block));
}

static void a_local_replica_is_preferred(void **)
{
	const struct block_id block = { .file = 5 };
	schema_u32_array copies;
	uint32_t home, local;

	learn(1, 0);
	home = placement_home(&f.set.live, block);
	local = home % N + 1;
	f.infos[local - 1].host = (schema_str){ "here", 4 };
	learn(2, 0);
	copies = (schema_u32_array){ &local, 1 };
	peer_set_record_hints(&f.set, block, home, &copies, 0, true);
	assert_int_equal(chosen(block, local, 10), 10);
}

static void candidates_are_the_home_and_then_replicas(void **)
{
	const struct block_id block = { .file = 5 };
	uint32_t order[N];
	const schema_u32_array copies = { &order[2], 1 };
	struct peer *out[N];

	learn(1, 0);
	assert_int_equal(placement_order(&f.set.live, block, order, N), N);
	peer_set_record_hints(&f.set, block, order[0], &copies, 0, true);
	assert_int_equal(peer_set_candidates(&f.set, block, out, N), N);
	assert_int_equal(out[0]->id, order[0]);
	assert_int_equal(out[1]->id, order[2]);
	assert_int_equal(out[2]->id, order[1]);
	out[0]->away = true;
	assert_int_equal(peer_set_candidates(&f.set, block, out, 1), 1);
	assert_int_equal(out[0]->id, order[2]);
}

static void on_set(struct peer_set_wait *, int code, const struct err *)
{
	f.waited++;
	f.code = code;
}

static void each_wait_for_a_set_has_its_own_timeout(void **)
{
	struct peer_set_wait short_wait = { .done = on_set };
	struct peer_set_wait long_wait = { .done = on_set };

	peer_set_wait(&f.set, &short_wait, 1000);
	peer_set_wait(&f.set, &long_wait, 0);
	sim_run(f.loop, 900);
	assert_int_equal(f.waited, 0);
	sim_run(f.loop, 200);
	assert_int_equal(f.waited, 1);
	assert_int_equal(f.code, -ETIMEDOUT);
	sim_run(f.loop, 100000);
	assert_int_equal(f.waited, 1);
	peer_set_end_waits(&f.set, 0, NULL);
	assert_int_equal(f.waited, 2);
	assert_int_equal(f.code, 0);
	peer_set_wait(&f.set, &short_wait, 1000);
	list_remove(&short_wait.link);
	sim_run(f.loop, 2000);
	peer_set_end_waits(&f.set, 0, NULL);
	assert_int_equal(f.waited, 2);
}

uint32_t __real_placement_home(const struct worker_set *set,
			       struct block_id block);
uint32_t __wrap_placement_home(const struct worker_set *set,
			       struct block_id block);

uint32_t __wrap_placement_home(const struct worker_set *set,
			       struct block_id block)
{
	f.placed++;
	return __real_placement_home(set, block);
}

static void a_home_is_computed_once_for_each_set(void **)
{
	struct block_id block = { .file = 5 };
	uint32_t home;

	learn(1, 0);
	for (unsigned i = 0; i < 100; i++) {
		block.index = i % 10;
		assert_int_equal(peer_set_choose(&f.set, block, 0, &home)->id,
				 __real_placement_home(&f.set.live, block));
	}
	learn(2, 0); /* the same workers */
	assert_int_equal(peer_set_home(&f.set, block), home);
	assert_int_equal(f.placed, 10);

	f.infos[home - 1].live = false;
	f.infos[home - 1].restarting = true;
	learn(3, 0);
	assert_int_not_equal(peer_set_home(&f.set, block), home);
	assert_int_equal(peer_set_lasting_home(&f.set, block), home);
}

static void a_delta_applies_only_to_its_own_base(void **)
{
	struct workers_request req = { .epoch = 1, .deltas = true };
	struct workers_reply reply;
	struct worker_info *infos;
	struct worker_table table;

	learn(1, 0);
	req.digest = f.set.digest;
	worker_table_init(&table);
	table.epoch = 2;
	f.infos[0].capacity *= 2; /* its epoch does not tell */
	f.infos[1].live = false;
	f.infos[1].changed = 2;
	for (unsigned i = 0; i < N; i++)
		worker_table_put(&table, &f.infos[i]);
	infos = worker_table_answer(&table, &req, &reply);
	assert_false(peer_set_learn(&f.set, &reply, 0));
	assert_true(f.set.live.epoch == 1 && f.set.live.n == N);
	free(infos);

	worker_table_get(&table, 1)->info.changed = 2;
	infos = worker_table_answer(&table, &req, &reply);
	assert_int_equal(reply.workers.n, 2);
	assert_true(peer_set_learn(&f.set, &reply, 0));
	assert_true(f.set.live.epoch == 2 && f.set.live.n == N - 1);
	free(infos);
	worker_table_close(&table);
}

TEST_MAIN(TEST_WITH(a_home_is_computed_once_for_each_set),
	  TEST_WITH(a_delta_applies_only_to_its_own_base),
	  TEST_WITH(a_unix_socket_is_used_only_on_its_host),
	  TEST_WITH(a_hidden_socket_is_skipped_but_its_worker_is_near),
	  TEST_WITH(a_departed_worker_is_known_but_not_live),
	  TEST_WITH(the_previous_home_is_remembered_for_a_minute),
	  TEST_WITH(a_new_worker_knows_the_previous_homes),
	  TEST_WITH(an_unreachable_worker_has_a_substitute),
	  TEST_WITH(replicas_share_the_reads),
	  TEST_WITH(a_local_replica_is_preferred),
	  TEST_WITH(candidates_are_the_home_and_then_replicas),
	  TEST_WITH(each_wait_for_a_set_has_its_own_timeout))
