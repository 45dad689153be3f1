/*
 * Tests that heavily read blocks of the first worker are replicated to other
 * workers, and that unused replicas are reclaimed.
 */

#include "worker_fixture.h"

#include "core/policy/placement.h"
#include "runtime/report/metrics.h"
#include "store/cache/replicas.h"

#define SIZE (9 * MIB)

/* Returns a file that is cached at the first worker, which is its home worker.
 */
static uint64_t file_at_home(void)
{
	struct reading r;
	uint64_t id;

	for (id = 1;; id++) {
		put_file(id, SIZE);
		read_begin(&r, 0, id, 0, SIZE);
		run(1000);
		read_end(&r);
		if (in_store(id) == SIZE)
			return id;
	}
}

static uint64_t copied(uint64_t id)
{
	return store_present(f.nodes[1].store, id, 0, SIZE);
}

/* Reports `times` opens, as clients do for a file for which they have a grant.
 */
static void open_often(unsigned node, uint64_t id, size_t times)
{
	uint64_t ids[100];
	const struct release_request req = { .opened = { ids, times } };
	struct release_reply reply;
	size_t i;

	for (i = 0; i < times; i++)
		ids[i] = id;
	assert_int_equal(call_worker(node, RPC_WORKER_METHOD(release), &req,
				     &reply, sizeof(reply)),
			 0);
}

/* Opens the file often for several seconds, because a single burst of opens
 * creates no replica. */
static void open_for_long(uint64_t id)
{
	unsigned i;

	for (i = 0; i < 6; i++)
		open_often(0, id, 60);
}

static void a_hot_file_is_replicated_and_announced(void **)
{
	uint64_t id, reads;

	node_start(1);
	id = file_at_home();
	reads = numbers()->reads;
	run(5000);
	assert_int_equal(copied(id), 0); /* one read creates no replica */
	assert_int_equal(open_file(id).copies.n, 0);
	open_often(0, id, 100);
	run(5000);
	assert_int_equal(copied(id), 0);

	open_for_long(id);
	run(1000);
	assert_int_equal(copied(id), SIZE);
	assert_int_equal(open_file(id).copies.n, 1);
	assert_int_equal(numbers()->reads, reads); /* no storage read */
}

/* The home worker also counts the readers that now use only the replica. */
static void a_replica_stays_while_it_is_used_elsewhere(void **)
{
	unsigned i;
	uint64_t id;

	node_start(1);
	id = file_at_home();
	open_for_long(id);
	for (i = 0; i < 60; i++) {
		open_often(1, id, 10);
		run(1000);
	}
	assert_int_equal(open_file(id).copies.n, 1);
}

static void an_unused_replica_is_evicted_first(void **)
{
	uint64_t id, other, own = 0;

	node_start(1);
	id = file_at_home();
	open_for_long(id);
	run(1000);
	assert_int_equal(copied(id), SIZE);
	run(60000);
	assert_int_equal(open_file(id).copies.n, 0);
	assert_int_equal(copied(id), SIZE); /* there is free space */

	/* The other worker's own files stay, even if they were read only once.
	 */
	for (other = id + 1; other < N_FILES && copied(id); other++) {
		struct reading r;

		put_file(other, SIZE);
		read_begin(&r, 1, other, 0, SIZE);
		run(1000);
		read_end(&r);
		if (!own && copied(other) == SIZE)
			own = other;
	}
	assert_int_equal(copied(id), 0);
	assert_int_equal(copied(own), SIZE);
}

static void a_lost_replica_is_no_longer_announced(void **)
{
	uint64_t id;

	node_start(1);
	id = file_at_home();
	open_for_long(id);
	run(1000);
	assert_int_equal(open_file(id).copies.n, 1);
	store_drop(f.nodes[1].store, id);
	run(2500);
	assert_true(open_file(id).copies.n == 0 || copied(id) == SIZE);
	open_for_long(id);
	run(1000);
	assert_int_equal(copied(id), SIZE); /* it is replicated again */
	assert_int_equal(open_file(id).copies.n, 1);
}

static void a_policy_limits_the_replicas(void **)
{
	struct rules rules = { 0 };
	struct heed_request req = { .rules = { &rules, 1 } };
	struct heed_reply reply;
	uint64_t id;

	for (id = 0; id < N_FILES; id++)
		f.files[id].rules.max = 1;
	node_start(1);
	id = file_at_home();
	open_for_long(id);
	run(1000);
	assert_int_equal(open_file(id).copies.n, 0);
	req.ids = (schema_u64_array){ &id, 1 };
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(heed), &req, &reply,
				     sizeof(reply)),
			 0);
	open_for_long(id);
	run(1000);
	assert_int_equal(open_file(id).copies.n, 1);
	rules.never = true;
	call_worker(0, RPC_WORKER_METHOD(heed), &req, &reply, sizeof(reply));
	run(2000);
	assert_int_equal(open_file(id).copies.n, 0);
}

/* The worker is at its limit of concurrent fetches when the replication begins.
 */
static void queued_fetches_of_a_replica_are_cached_too(void **)
{
	struct reading r;
	uint64_t id, sent;

	f.max_fetching = 4 * MIB;
	node_start(1);
	id = file_at_home();
	sent = metric_value(METRIC_bytes_local);
	put_file(N_FILES - 1, 4 * MIB);
	fake_ufs_hold(f.ufs, true);
	read_begin(&r, 1, N_FILES - 1, 0, 4 * MIB);
	open_for_long(id);
	fake_ufs_hold(f.ufs, false);
	run(500);
	read_end(&r);
	assert_int_equal(copied(id), SIZE);
	assert_int_equal(metric_value(METRIC_bytes_local) - sent, SIZE);
}

/* Fills a worker's cache with pinned files. */
static void fill_for_good(unsigned node, uint64_t id)
{
	const struct store_rules pinned = { .pinned = true };
	struct reading r;

	for (; id < N_FILES; id++) {
		put_file(id, SIZE);
		read_begin(&r, node, id, 0, SIZE);
		run(1000);
		read_end(&r);
		store_set_rules(f.nodes[node].store, id, &pinned);
	}
}

/* In both respects it differs from a local replica. */
static void a_replica_enters_a_full_cache_and_outlives_its_home(void **)
{
	const struct store_rules none = { 0 };
	uint64_t id, reads;
	struct reading r;

	node_start(1);
	id = file_at_home();
	for (uint64_t other = id + 1;
	     store_admits_replica(f.nodes[1].store, id, SIZE, &none); other++) {
		put_file(other, SIZE);
		read_begin(&r, 1, other, 0, SIZE);
		run(500);
		read_end(&r);
	}
	open_for_long(id);
	run(1000);
	assert_int_equal(copied(id), SIZE);

	reads = numbers()->reads;
	node_stop(0);
	f.epoch++;
	run(20000);
	read_begin(&r, 1, id, 0, SIZE);
	run(500);
	read_end(&r);
	assert_int_equal(r.code, 0);
	assert_int_equal(numbers()->reads, reads);
}

static void a_full_worker_is_not_asked_repeatedly(void **)
{
	uint64_t id, sent;

	node_start(1);
	id = file_at_home();
	fill_for_good(1, id + 1);
	assert_int_equal(read_file(id), SIZE); /* in case it was evicted */
	run(1000);
	sent = metric_value(METRIC_bytes_local);
	open_for_long(id);
	run(15000);
	assert_int_equal(copied(id), 0);
	assert_in_range(metric_value(METRIC_bytes_local) - sent, 1, 2 * SIZE);
}

static void a_freed_file_is_not_replicated(void **)
{
	uint64_t id, reads;

	node_start(1);
	id = file_at_home();
	open_for_long(id);
	run(1000);
	assert_int_equal(copied(id), SIZE);
	store_drop(f.nodes[0].store, id);
	store_drop(f.nodes[1].store, id);
	reads = numbers()->reads;
	run(5000);
	assert_int_equal(copied(id), 0);
	assert_int_equal(numbers()->reads, reads);
}

static void on_peer_read(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, 0);
}

/* Replicas are made by reads.  Counting those would cause more replicas. */
static void reads_by_workers_do_not_count_as_load(void **)
{
	const struct read_request req = { .id = N_FILES - 1,
					  .len = KIB,
					  .epoch = f.epoch,
					  .if_present = true };
	struct rpc_pending peers[10] = { 0 };
	char buf[ARRAY_SIZE(peers)][KIB];
	struct reading r;
	uint64_t id;
	unsigned i;

	node_start(1);
	id = file_at_home();
	put_file(req.id, MIB);
	fake_ufs_hold(f.ufs, true);
	read_begin(&r, 0, req.id, 0, KIB);
	run(100);
	for (i = 0; i < ARRAY_SIZE(peers); i++) {
		peers[i].data = buf[i];
		peers[i].data_len = KIB;
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(read), &peers[i],
			 &req, on_peer_read);
	}
	open_often(0, id, 40);
	run(4000);
	fake_ufs_hold(f.ufs, false);
	run(1000);
	read_end(&r);
	assert_int_equal(copied(id), 0);
}

static void a_block_that_is_hot_again_is_replicated_again(void **)
{
	uint64_t id;

	node_start(1);
	id = file_at_home();
	open_for_long(id);
	run(1000);
	assert_int_equal(open_file(id).copies.n, 1);
	for (; open_file(id).copies.n;)
		run(1000);
	open_for_long(id);
	run(1000);
	assert_int_equal(open_file(id).copies.n, 1);
}

static bool stays(unsigned node, uint64_t id)
{
	struct store_file_state st;

	return !store_file_state(f.nodes[node].store, id, &st) && st.stays;
}

/* Otherwise workers would fill up with replicas that the home worker no longer
 * tracks. */
static void a_replica_of_a_pinned_file_is_not_pinned(void **)
{
	uint64_t id;

	for (id = 0; id < N_FILES; id++)
		f.files[id].rules.pinned = true;
	node_start(1);
	id = file_at_home();
	open_for_long(id);
	run(1000);
	assert_int_equal(copied(id), SIZE);
	assert_true(stays(0, id));
	assert_false(stays(1, id));
	node_stop(0); /* the other becomes the home worker */
	f.epoch++;
	run(20000);
	assert_true(stays(1, id));
}

#define BLOCK (4 * MIB)

/* Returns the next file of two blocks whose home worker is the first worker,
 * and has them cached there. */
static uint64_t two_blocks(uint64_t id)
{
	const struct placement_worker all[] = { { 1, 0, f.capacity },
						{ 2, 0, f.capacity } };
	const struct worker_set set = { .workers = all, .n = 2 };

	while (placement_home(&set, (struct block_id){ id, 0 }) != 1 ||
	       placement_home(&set, (struct block_id){ id, 1 }) != 1)
		id++;
	put_file(id, 2 * BLOCK);
	assert_int_equal(read_file(id), 2 * BLOCK);
	return id;
}

static void ask_copy(uint64_t id, uint32_t block, bool spare)
{
	const struct copy_request req = {
		.id = id, .block = block, .from = 1, .spare = spare
	};
	struct copy_reply reply;

	assert_int_equal(call_worker(1, RPC_WORKER_METHOD(copy), &req, &reply,
				     sizeof(reply)),
			 0);
	assert_int_equal(reply.complete, !spare);
}

static void a_cold_block_does_not_evict_a_hot_one(void **)
{
	uint64_t cold, hot, other;
	struct reading r;
	unsigned i;

	f.block_size = BLOCK;
	node_start(1);
	cold = two_blocks(1);
	hot = two_blocks(cold + 1);
	for (i = 0; i < 4; i++)
		ask_copy(i < 2 ? cold : hot, i % 2, false);
	for (i = 0; i < 12; i++) {
		read_begin(&r, 1, hot, BLOCK, KIB);
		run(1000);
		read_end(&r);
	}
	ask_copy(hot, 0, true);
	for (other = hot + 1; store_present(f.nodes[1].store, cold, 0, 1) &&
			      store_present(f.nodes[1].store, hot, 0, 1);
	     other++) {
		assert_true(other < N_FILES);
		put_file(other, SIZE);
		read_begin(&r, 1, other, 0, SIZE);
		run(500);
		read_end(&r);
	}
	assert_int_equal(store_present(f.nodes[1].store, hot, 0, 2 * BLOCK),
			 2 * BLOCK);
}

/* `fs setReplication --min` uses the same workers as hot replicas do. */
static void a_required_replica_does_not_become_spare(void **)
{
	struct load_request req = { .copies = 2 };
	struct store_file_state st;
	struct load_reply reply;

	node_start(1);
	req.id = file_at_home();
	assert_int_equal(call_worker(1, RPC_WORKER_METHOD(load), &req, &reply,
				     sizeof(reply)),
			 0);
	ask_copy(req.id, 0, false);
	ask_copy(req.id, 0, true);
	assert_int_equal(store_file_state(f.nodes[1].store, req.id, &st), 0);
	assert_int_equal(st.role, STORE_PRIMARY);
}

static void the_next_home_gets_the_first_replica(void **)
{
	const struct placement_worker all[] = { { 1, 0, f.capacity },
						{ 2, 0, f.capacity },
						{ 3, 0, f.capacity } };
	const struct worker_set set = { .workers = all, .n = 3 };
	struct block_id block = { 0 };
	uint32_t order[2];

	node_start(1);
	node_start(2);
	for (unsigned found = 0; found < 4;) {
		block.file++;
		placement_order(&set, block, order, 2);
		if (order[0] != 1)
			continue;
		found++;
		put_file(block.file, KIB);
		f.files[block.file].rules.max = 2;
		read_file(block.file);
		open_for_long(block.file);
		run(1000);
		assert_int_equal(store_present(f.nodes[order[1] - 1].store,
					       block.file, 0, KIB),
				 KIB);
	}
}

static void a_single_worker_makes_no_replica(void **)
{
	uint64_t id = file_at_home();

	open_for_long(id);
	run(60000);
	assert_int_equal(open_file(id).copies.n, 0);
}

TEST_MAIN(TEST_WITH(a_hot_file_is_replicated_and_announced),
	  TEST_WITH(a_replica_stays_while_it_is_used_elsewhere),
	  TEST_WITH(an_unused_replica_is_evicted_first),
	  TEST_WITH(a_lost_replica_is_no_longer_announced),
	  TEST_WITH(a_policy_limits_the_replicas),
	  TEST_WITH(queued_fetches_of_a_replica_are_cached_too),
	  TEST_WITH(a_replica_enters_a_full_cache_and_outlives_its_home),
	  TEST_WITH(a_full_worker_is_not_asked_repeatedly),
	  TEST_WITH(a_freed_file_is_not_replicated),
	  TEST_WITH(reads_by_workers_do_not_count_as_load),
	  TEST_WITH(a_block_that_is_hot_again_is_replicated_again),
	  TEST_WITH(a_replica_of_a_pinned_file_is_not_pinned),
	  TEST_WITH(a_cold_block_does_not_evict_a_hot_one),
	  TEST_WITH(a_required_replica_does_not_become_spare),
	  TEST_WITH(the_next_home_gets_the_first_replica),
	  TEST_WITH(a_single_worker_makes_no_replica))
