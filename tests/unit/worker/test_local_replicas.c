/*
 * Tests the local replicas that the first worker keeps of the second worker's
 * files.
 */

#include "worker_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/namespace/tree/tree.h"
#include "core/policy/placement.h"
#include "core/policy/sightings.h"
#include "runtime/report/metrics.h"
#include "store/cache/replicas.h"

#define SIZE (256 * KIB)

enum { READER, HOME };

static void restart(unsigned node)
{
	node_stop(node);
	node_start(node);
}

static void start_with(uint64_t capacity)
{
	f.local_replicas = true;
	f.revocations = 1;
	f.capacity = capacity;
	restart(READER);
	f.capacity = 64 * MIB; /* equal weights, and room at the home */
	node_start(HOME);
}

static unsigned home_of(uint64_t id, uint32_t block)
{
	struct placement_worker workers[] = {
		{ .id = 1, .weight = f.capacity },
		{ .id = 2, .weight = f.capacity },
	};
	const struct worker_set set = { .workers = workers, .n = 2 };

	return placement_home(&set, (struct block_id){ id, block }) - 1;
}

/* Returns the first id after `id` whose home is that node. */
static uint64_t next_id(uint64_t id, unsigned node)
{
	while (home_of(++id, 0) != node)
		continue;
	assert_true(id < N_FILES);
	return id;
}

/* Reads each block at its home, or all of them at the reader's worker. */
static void read_blocks(uint64_t id, bool at_reader)
{
	const uint64_t size = f.files[id].size;
	struct reading r;

	for (uint64_t at = 0; at < size; at += f.block_size) {
		read_begin(&r,
			   at_reader
				   ? READER
				   : home_of(id, (uint32_t)(at / f.block_size)),
			   id, at,
			   size - at < f.block_size ? size - at : f.block_size);
		run(200);
		read_end(&r);
		assert_int_equal(r.code, 0);
	}
}

static struct open_reply ask(uint64_t id)
{
	const struct open_request req = { .id = id, .replica = true };
	struct open_reply reply;

	assert_int_equal(call_worker(READER, RPC_WORKER_METHOD(open), &req,
				     &reply, sizeof(reply)),
			 0);
	return reply;
}

/* Opens and reads a file as a client on the reader's host does. */
static enum local_replica use(uint64_t id)
{
	const enum local_replica result = ask(id).replica;

	read_blocks(id, result >= LOCAL_REPLICA_COPYING);
	return result;
}

static bool has_replica(uint64_t id)
{
	return store_present(f.nodes[READER].store, store_replica_id(id), 0,
			     f.files[id].size) == f.files[id].size;
}

/* Creates the home's next file, and reads it twice. */
static uint64_t read_twice(uint64_t after, struct rules rules)
{
	const uint64_t id = next_id(after, HOME);

	put_file(id, SIZE);
	f.files[id].rules = rules;
	assert_int_equal(use(id), LOCAL_REPLICA_NONE);
	use(id);
	return id;
}

static uint64_t replicated(uint64_t after)
{
	const uint64_t id = read_twice(after, (struct rules){ 0 });

	assert_true(has_replica(id));
	return id;
}

static struct store_totals totals(void)
{
	struct store_totals t;

	store_totals(f.nodes[READER].store, &t);
	return t;
}

static void drop_at_home(uint64_t id, bool stale)
{
	struct drop_reply reply;

	assert_int_equal(call_worker(HOME, RPC_WORKER_METHOD(drop),
				     &(struct drop_request){ .ids = { &id, 1 },
							     .stale = stale },
				     &reply, sizeof(reply)),
			 0);
}

static void revoke_and_wait(void)
{
	f.revocations++;
	run(3000);
}

static void set_policy(uint64_t id, struct rules rules)
{
	const struct heed_request req = { { &id, 1 }, { &rules, 1 }, true };
	struct heed_reply reply;

	f.files[id].rules = rules;
	assert_int_equal(call_worker(HOME, RPC_WORKER_METHOD(heed), &req,
				     &reply, sizeof(reply)),
			 0);
	revoke_and_wait();
}

/* ---- making replicas ---- */

static void a_repeated_read_leaves_a_replica(void **)
{
	uint64_t id, relayed;

	start_with(64 * MIB);
	id = next_id(0, HOME);
	put_file(id, SIZE);
	assert_int_equal(use(id), LOCAL_REPLICA_NONE);
	assert_int_equal(totals().files, 0);
	relayed = metric_value(METRIC_bytes_peer);
	assert_int_equal(use(id), LOCAL_REPLICA_COPYING);
	assert_true(has_replica(id));
	assert_int_equal(use(id), LOCAL_REPLICA_PRESENT);
	assert_int_equal(metric_value(METRIC_bytes_peer) - relayed, SIZE);
	assert_int_equal(numbers()->reads, 1);
}

static void the_master_hears_nothing_of_replicas(void **)
{
	uint64_t id;

	start_with(64 * MIB);
	id = replicated(0);
	run(3000);
	restart(READER);
	assert_int_equal(use(id), LOCAL_REPLICA_PRESENT);
	assert_int_equal(f.files_asked, 1); /* by the home */
	assert_int_equal(f.reported, 1);
}

static void a_file_of_several_blocks_gets_a_whole_replica(void **)
{
	const uint64_t size = 6 * MIB + 5;
	uint64_t own;

	f.block_size = MIB;
	start_with(64 * MIB);
	for (unsigned first = READER; first <= HOME; first++) {
		const uint64_t id = next_id(0, first);

		put_file(id, size);
		assert_int_equal(use(id), LOCAL_REPLICA_NONE);
		own = totals().used - totals().replica_bytes;
		assert_int_equal(use(id), LOCAL_REPLICA_COPYING);
		assert_true(has_replica(id));
		assert_true(in_store(id) < size);

		/* Losing the replica costs no block whose home is here. */
		store_drop(f.nodes[READER].store, store_replica_id(id));
		run(100);
		assert_true(own > MIB && totals().used >= own);
	}
	assert_int_equal(numbers()->bytes, 2 * size);
}

static void a_file_that_its_home_lacks_gets_no_replica(void **)
{
	const uint64_t id = (start_with(64 * MIB), next_id(0, HOME));

	put_file(id, SIZE);
	assert_int_equal(ask(id).replica, LOCAL_REPLICA_NONE);
	assert_int_equal(ask(id).replica, LOCAL_REPLICA_NONE);
}

static void a_partly_cached_file_gets_no_replica(void **)
{
	const uint64_t id = (start_with(64 * MIB), next_id(0, HOME));
	struct reading r;

	put_file(id, 6 * MIB);
	read_begin(&r, HOME, id, 0, 100);
	run(200);
	read_end(&r);
	assert_int_equal(ask(id).replica, LOCAL_REPLICA_NONE);
	assert_int_equal(ask(id).replica, LOCAL_REPLICA_NONE);
}

static struct rpc_call *lookups[8];
static unsigned n_lookups;

static void hold_lookup(void *, struct rpc_call *call, const void *)
{
	assert_true(n_lookups < ARRAY_SIZE(lookups));
	lookups[n_lookups++] = call;
}

static void only_one_open_waits_for_a_silent_master(void **)
{
	uint64_t ids[2] = { 0 };

	start_with(64 * MIB);
	for (unsigned i = 0; i < 2; i++) {
		put_file(ids[i] = next_id(ids[0], HOME), SIZE);
		use(ids[i]);
	}
	restart(HOME); /* It forgets the metadata. */
	f.file = hold_lookup;
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(ask(ids[i]).replica, LOCAL_REPLICA_NONE);
	assert_int_equal(n_lookups, 1);
	f.file = NULL;
	rpc_fail(lookups[0], -EIO, "too late");
	run(5000);
	assert_int_equal(use(ids[1]), LOCAL_REPLICA_COPYING);
}

/* ---- using replicas ---- */

static void a_prefetch_finds_the_replica(void **)
{
	struct fetch_ahead_request req = { .len = 16 * MIB };
	struct fetch_ahead_reply reply;

	start_with(64 * MIB);
	req.id = replicated(0);
	assert_int_equal(call_worker(READER, RPC_WORKER_METHOD(fetch_ahead),
				     &req, &reply, sizeof(reply)),
			 0);
	assert_true(reply.cached && !reply.fetched);
}

static void a_damaged_replica_is_read_from_the_home(void **)
{
	uint64_t id;
	glob_t found;
	char *pattern;
	int fd;

	start_with(64 * MIB);
	id = replicated(0);
	pattern = mem_printf("%s/*/%016" PRIx64 ".*", f.nodes[READER].dir,
			     store_replica_id(id));
	assert_int_equal(glob(pattern, 0, NULL, &found), 0);
	fd = open(found.gl_pathv[0], O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, "damage", 6, 200000), 6);
	close(fd);
	globfree(&found);
	free(pattern);
	read_blocks(id, true);
	assert_int_equal(numbers()->reads, 1);
}

static void a_caller_cannot_name_a_replica(void **)
{
	struct read_request req = { .len = 1 };
	struct read_reply reply;

	start_with(64 * MIB);
	req.id = store_replica_id(replicated(0));
	assert_int_equal(call_worker(READER, RPC_WORKER_METHOD(read), &req,
				     &reply, sizeof(reply)),
			 -ESTALE);
}

/* ---- space ---- */

static void a_hard_disk_below_an_ssd_gets_no_replica(void **)
{
	f.hdd_capacity = 64 * MIB;
	start_with(64 * MIB);
	assert_false(has_replica(read_twice(0, (struct rules){ 0 })));
}

/* Reads 20 files twice into a cache that holds about 14. */
static uint64_t overfill(void)
{
	uint64_t id = 0;

	start_with(4 * MIB);
	for (unsigned i = 0; i < 20; i++)
		id = read_twice(id, (struct rules){ 0 });
	assert_in_range(totals().roles[STORE_LOCAL_REPLICA], 12, 14);
	return id;
}

static void a_full_cache_keeps_its_replicas(void **)
{
	const uint64_t last = overfill(),
		       replicas = totals().roles[STORE_LOCAL_REPLICA];
	uint64_t hits = 0;

	for (unsigned epoch = 0; epoch < 6; epoch++)
		for (uint64_t id = 0; id < last;)
			hits += ask(id = next_id(id, HOME)).replica !=
				LOCAL_REPLICA_NONE;
	assert_int_equal(hits, 6 * replicas);
	assert_int_equal(totals().evictions, 0);
}

static void unread_replicas_give_way_to_new_ones(void **)
{
	const uint64_t last = overfill();
	unsigned opens = 0;

	while (use(last) == LOCAL_REPLICA_NONE)
		assert_true(++opens < 400);
	assert_true(has_replica(last));
}

static void replicas_go_first_and_displace_nothing(void **)
{
	const uint64_t last = overfill();
	uint64_t id = 0;

	/* The policy is LRU, and the replicas are used more recently. */
	for (unsigned i = 0; i < 15; i++) {
		id = next_id(id, READER);
		put_file(id, SIZE);
		read_blocks(id, true);
		for (uint64_t r = 0; r < last;)
			if (has_replica(r = next_id(r, HOME)))
				store_touch(f.nodes[READER].store,
					    store_replica_id(r));
	}
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(use(last), LOCAL_REPLICA_NONE);
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA], 0);
	assert_int_equal(totals().files, 15);
}

static void granted_replicas_are_recalled_ahead(void **)
{
	struct open_request req = { .grant = true, .replica = true };
	struct open_reply reply;
	uint64_t id = 0;

	overfill();
	req.id = next_id(0, HOME);
	for (uint64_t r = req.id; has_replica(r = next_id(r, HOME));)
		store_touch(f.nodes[READER].store, store_replica_id(r));
	assert_int_equal(call_worker(READER, RPC_WORKER_METHOD(open), &req,
				     &reply, sizeof(reply)),
			 0);
	assert_true(reply.granted);
	for (unsigned i = 0; i < 15 && !f.n_let_go; i++) {
		put_file(id = next_id(id, READER), SIZE);
		read_blocks(id, true);
		assert_int_equal(totals().files -
					 totals().roles[STORE_LOCAL_REPLICA],
				 i + 1);
	}
	assert_int_equal(f.let_go[0], req.id);
	assert_int_equal(
		call_worker(READER, RPC_WORKER_METHOD(release),
			    &(struct release_request){ .ids = { &req.id, 1 } },
			    &reply, 0),
		0);
	assert_int_equal(totals().granted, 0);

	/* Another grant would make the next file evict a primary copy. */
	assert_true(has_replica(req.id));
	call_worker(READER, RPC_WORKER_METHOD(open), &req, &reply,
		    sizeof(reply));
	assert_false(reply.granted);
}

static void clients_are_quiet_while_asking_is_useless(void **)
{
	static uint64_t ids[5000];
	struct release_request req = { .opened = { ids, ARRAY_SIZE(ids) },
				       .replicas = true };
	struct release_reply reply;

	start_with(64 * MIB);
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++)
		ids[i] = 1000 + i;
	call_worker(READER, RPC_WORKER_METHOD(release), &req, &reply,
		    sizeof(reply));
	assert_true(reply.quiet);
	req.opened.n = 64; /* The second epoch begins. */
	call_worker(READER, RPC_WORKER_METHOD(release), &req, &reply,
		    sizeof(reply));
	assert_false(reply.quiet);
}

/* ---- policies ---- */

static void a_limit_on_replicas_is_obeyed(void **)
{
	uint64_t id;

	start_with(64 * MIB);
	id = read_twice(0, (struct rules){ .max = 1 });
	assert_false(has_replica(id));
	restart(HOME); /* It must remember the limit. */
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(use(id), LOCAL_REPLICA_NONE);
	id = read_twice(id, (struct rules){ .max = 2 });
	assert_true(has_replica(id));
	set_policy(id, (struct rules){ .max = 1 });
	assert_false(has_replica(id));
}

static void a_limit_from_release_0_2_0_is_obeyed(void **)
{
	const uint64_t id = (start_with(64 * MIB), next_id(0, HOME));

	put_file(id, SIZE);
	f.files[id].rules.max = 1;
	use(id);
	store_set_rules(f.nodes[HOME].store, id, &(struct store_rules){ 0 });
	assert_int_equal(use(id), LOCAL_REPLICA_NONE);
}

static void replicas_count_towards_a_quota(void **)
{
	/* This worker's share holds three files. */
	const struct rules quota = { .quota_dir = 9, .quota = 7 * SIZE };
	uint64_t id = 0, first;

	start_with(64 * MIB);
	first = next_id(0, HOME);
	for (unsigned i = 0; i < 2; i++)
		id = read_twice(id, quota);
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA], 2);
	for (uint64_t i = 0, own = 0; i < 3; i++) {
		put_file(own = next_id(own, READER), SIZE);
		f.files[own].rules = quota;
		read_blocks(own, true);
		assert_int_equal(totals().files, 3);
		assert_int_equal(totals().roles[STORE_LOCAL_REPLICA], 2 - i);
	}
	assert_int_equal(use(first), LOCAL_REPLICA_NONE);
}

static void a_new_quota_applies_to_replicas(void **)
{
	const struct rules quota = { .quota_dir = 9, .quota = 3 * SIZE };
	uint64_t id, own;

	start_with(64 * MIB);
	id = replicated(0);
	put_file(own = next_id(0, READER), SIZE);
	f.files[own].rules = quota;
	read_blocks(own, true);
	set_policy(id, quota);
	assert_false(has_replica(id));
	assert_int_equal(in_store(own), SIZE);
}

static void a_replica_of_a_pinned_file_is_not_pinned(void **)
{
	start_with(64 * MIB);
	assert_true(
		has_replica(read_twice(0, (struct rules){ .pinned = true })));
	assert_int_equal(totals().pinned, 0);
}

/* ---- revocation ---- */

static void a_replica_ends_with_its_primary(void **)
{
	uint64_t freed, stale, never, kept;

	start_with(64 * MIB);
	kept = replicated(
		never = replicated(stale = replicated(freed = replicated(0))));
	drop_at_home(freed, false);
	drop_at_home(stale, true);
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA],
			 4); /* An idle worker asks nothing. */
	set_policy(never, (struct rules){ .never = true });
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA], 1);
	assert_true(has_replica(kept));
}

static void the_leader_has_replicas_dropped_at_once(void **)
{
	struct drop_replicas_request req = { 0 };
	struct drop_replicas_reply reply;
	uint64_t ids[4] = { 0 };

	start_with(64 * MIB);
	for (unsigned i = 0; i < 4; i++)
		ids[i] = replicated(i ? ids[i - 1] : 0);
	drop_at_home(ids[0], false);
	drop_at_home(ids[3], false);
	req.first_slot = (uint32_t)ids[0];
	req.last_slot = (uint32_t)ids[2];
	call_worker(READER, RPC_WORKER_METHOD(drop_replicas), &req, &reply,
		    sizeof(reply));
	assert_false(has_replica(ids[0]));
	assert_int_equal(reply.files, 1);
	req.ids = (schema_u64_array){ &ids[1], 1 };
	call_worker(READER, RPC_WORKER_METHOD(drop_replicas), &req, &reply,
		    sizeof(reply));
	assert_false(has_replica(ids[1]));
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA], 2);
}

static void a_restart_makes_up_for_missed_drops(void **)
{
	uint64_t freed, kept;

	start_with(64 * MIB);
	kept = replicated(freed = replicated(0));
	node_stop(READER);
	drop_at_home(freed, false);
	node_start(READER);
	assert_false(has_replica(freed));
	assert_int_equal(use(kept), LOCAL_REPLICA_PRESENT);
}

static void on_filled(struct store_req *, ssize_t n)
{
	assert_int_equal(n, 1);
}

static void a_check_spans_slices_and_calls(void **)
{
	static struct store_req fills[1500];
	static char byte = 1;
	uint64_t kept;

	start_with(64 * MIB);
	kept = replicated(0);
	for (size_t i = 0; i < ARRAY_SIZE(fills); i++) {
		fills[i] = (struct store_req){
			.loop = f.nodes[READER].loop,
			.file = store_replica_id(1000 + i),
			.file_size = 1,
			.buf = &byte,
			.len = 1,
		};
		store_fill(f.nodes[READER].store, &fills[i], on_filled);
	}
	run(1000);
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA],
			 ARRAY_SIZE(fills) + 1);
	revoke_and_wait();
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA], 1);
	assert_true(has_replica(kept));
}

static void replicas_outlast_a_restart_of_their_home(void **)
{
	uint64_t id;

	start_with(64 * MIB);
	id = replicated(0);
	f.restarting[HOME] = true;
	node_stop(HOME);
	revoke_and_wait();
	f.epoch++;
	revoke_and_wait();
	assert_int_equal(ask(id).replica, LOCAL_REPLICA_PRESENT);
}

static void turning_them_off_drops_them(void **)
{
	uint64_t id;

	start_with(64 * MIB);
	id = replicated(0);
	f.local_replicas = false;
	restart(READER);
	assert_int_equal(totals().files, 0);
	assert_int_equal(use(id), LOCAL_REPLICA_OFF);
}

/* ---- ids and sightings ---- */

static void replica_ids_are_no_file_ids(void **)
{
	const uint64_t generation = UINT64_C(0x03ffffff) << 32;
	const uint64_t files[] = { 1, UINT64_C(1) << 31,
				   generation | (SLOTS_MAX - 1) };

	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		assert_false(store_is_replica(files[i]));
		assert_true((uint32_t)store_replica_id(files[i]) >= SLOTS_MAX);
		assert_int_equal(store_file_id(store_replica_id(files[i])),
				 files[i]);
	}
	assert_false(store_admits_replica(f.nodes[READER].store,
					  UINT64_C(1) << 58 | 1, 1,
					  &(struct store_rules){ 0 }));
}

static void repeats_are_exact_among_many_files(void **)
{
	const uint64_t files = 50000000, step = 997,
		       version = UINT64_C(1) << 32;
	struct sightings s = { 0 };

	for (uint64_t id = 1; id < files; id += step)
		assert_false(sightings_note(&s, id));
	for (uint64_t id = 1; id < files; id += step) {
		assert_true(sightings_note(&s, id));
		assert_false(sightings_note(&s, id + 1));
		assert_false(sightings_note(&s, id + version));
	}
	sightings_close(&s);
}

TEST_MAIN(TEST_WITH(a_repeated_read_leaves_a_replica),
	  TEST_WITH(the_master_hears_nothing_of_replicas),
	  TEST_WITH(a_file_of_several_blocks_gets_a_whole_replica),
	  TEST_WITH(a_file_that_its_home_lacks_gets_no_replica),
	  TEST_WITH(a_partly_cached_file_gets_no_replica),
	  TEST_WITH(only_one_open_waits_for_a_silent_master),
	  TEST_WITH(a_prefetch_finds_the_replica),
	  TEST_WITH(a_damaged_replica_is_read_from_the_home),
	  TEST_WITH(a_caller_cannot_name_a_replica),
	  TEST_WITH(a_hard_disk_below_an_ssd_gets_no_replica),
	  TEST_WITH(a_full_cache_keeps_its_replicas),
	  TEST_WITH(unread_replicas_give_way_to_new_ones),
	  TEST_WITH(replicas_go_first_and_displace_nothing),
	  TEST_WITH(granted_replicas_are_recalled_ahead),
	  TEST_WITH(clients_are_quiet_while_asking_is_useless),
	  TEST_WITH(a_limit_on_replicas_is_obeyed),
	  TEST_WITH(a_limit_from_release_0_2_0_is_obeyed),
	  TEST_WITH(replicas_count_towards_a_quota),
	  TEST_WITH(a_new_quota_applies_to_replicas),
	  TEST_WITH(a_replica_of_a_pinned_file_is_not_pinned),
	  TEST_WITH(a_replica_ends_with_its_primary),
	  TEST_WITH(the_leader_has_replicas_dropped_at_once),
	  TEST_WITH(a_restart_makes_up_for_missed_drops),
	  TEST_WITH(a_check_spans_slices_and_calls),
	  TEST_WITH(replicas_outlast_a_restart_of_their_home),
	  TEST_WITH(turning_them_off_drops_them),
	  TEST_WITH(replica_ids_are_no_file_ids),
	  TEST_WITH(repeats_are_exact_among_many_files))
