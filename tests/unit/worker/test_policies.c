/*
 * Tests that a worker applies the path policies (pin, quota, never cache) that
 * the master sends.
 */

#include "worker_fixture.h"

#include <string.h>

#include "core/policy/tiers.h"

static struct store_rules rules_of(uint64_t id)
{
	struct store_file_state st;

	assert_int_equal(store_file_state(f.nodes[0].store, id, &st), 0);
	return st.rules;
}

/* Sends new policies for these files, and returns how many of them are cached.
 * With n = 0, reports that the policies of other files have changed. */
static uint64_t heed(const uint64_t *ids, const struct rules *rules, size_t n)
{
	const struct heed_request req = { { ids, n }, { rules, n }, !n };
	struct heed_reply reply;

	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(heed), &req, &reply,
				     sizeof(reply)),
			 0);
	return reply.files;
}

static void a_policy_arrives_with_the_info_of_a_file(void **)
{
	put_file(1, 100 * KIB);
	put_file(2, 100 * KIB);
	put_file(3, 100 * KIB);
	f.files[1].rules = (struct rules){
		.pinned = true,
		.tiers = IN_SSD,
		.quota_dir = 77,
		.quota = 10 * MIB,
	};
	f.files[3].rules.quota_dir = 77; /* its quota was removed */
	read_file(1);
	read_file(2);
	read_file(3);
	assert_true(rules_of(1).pinned);
	assert_int_equal(rules_of(1).tiers, 1 << TIER_SSD);
	assert_int_equal(rules_of(1).group, 77);
	assert_int_equal(rules_of(1).quota, 10 * MIB);
	assert_false(rules_of(2).pinned);
	assert_int_equal(rules_of(3).group, 0);
}

static void a_never_cached_file_is_fetched_each_time(void **)
{
	put_file(1, 100 * KIB);
	f.files[1].rules.never = true;
	assert_int_equal(read_file(1), 100 * KIB);
	run(20000); /* until the fetched data leaves memory */
	assert_int_equal(read_file(1), 100 * KIB);
	assert_int_equal(in_store(1), 0);
	assert_int_equal(numbers()->reads, 2);
}

static void a_new_policy_applies_to_cached_and_new_bytes(void **)
{
	const uint64_t ids[] = { 1, 2, 9 };
	struct rules rules[3] = { { .pinned = true }, { .pinned = true } };

	put_file(1, 100 * KIB);
	put_file(2, 100 * KIB);
	read_file(1);
	open_file(2); /* only its metadata is cached */
	assert_int_equal(heed(ids, rules, 3), 1);
	assert_true(rules_of(1).pinned);
	read_file(2);
	assert_true(rules_of(2).pinned);

	rules[0] = (struct rules){ 0 };
	assert_int_equal(heed(ids, rules, 3), 2);
	assert_false(rules_of(1).pinned);
	assert_true(rules_of(2).pinned);
}

static unsigned that_stay(uint64_t from, uint64_t to)
{
	struct store_file_state st;
	unsigned n = 0;

	for (; from < to; from++)
		n += !store_file_state(f.nodes[0].store, from, &st) && st.stays;
	return n;
}

/* Otherwise changes to the set of workers would fill them with pinned files. */
static void a_pin_applies_only_at_the_home_of_a_file(void **)
{
	uint64_t i;

	for (i = 1; i < 41; i++) {
		put_file(i, 10 * KIB);
		f.files[i].rules.pinned = true;
		read_file(i);
	}
	assert_int_equal(that_stay(1, 41), 40);
	node_start(1);
	run(5000);
	assert_in_range(that_stay(1, 41), 8, 32);
	node_stop(1);
	f.epoch++;
	run(20000);
	assert_int_equal(that_stay(1, 41), 40);
}

/* The file waits for space that is in use by a client with a descriptor. */
static void a_pinned_file_is_cached_once_space_is_released(void **)
{
	const struct open_request open = { .id = 1, .grant = true };
	const uint64_t granted = 1;
	const struct release_request release = { .ids = { &granted, 1 } };
	struct release_reply released;
	struct open_reply opened;

	node_stop(0);
	f.capacity = 4 * MIB;
	node_start(0);
	put_file(1, MIB);
	put_file(2, 2 * MIB);
	put_file(3, MIB);
	f.files[2].rules.pinned = f.files[3].rules.pinned = true;
	read_file(1);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(open), &open, &opened,
				     sizeof(opened)),
			 0);
	assert_true(opened.granted);
	read_file(2);
	read_file(3);
	run(1000);
	assert_int_equal(in_store(2), 2 * MIB);
	assert_int_equal(in_store(3), 0);
	assert_int_equal(f.n_let_go, 1);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(release), &release,
				     &released, sizeof(released)),
			 0);
	run(1000);
	assert_int_equal(in_store(3), MIB);
	assert_int_equal(in_store(1), 0);
}

/* The master's call may arrive before its reply to the registration. */
static void policies_are_applied_before_registration(void **)
{
	const struct rules pinned = { .pinned = true };
	const uint64_t id = 1;

	put_file(id, 9 * MIB);
	assert_int_equal(read_some(id, 8 * MIB, KIB), KIB);
	assert_int_equal(store_present(f.nodes[0].store, id, 0, 1), 0);
	node_stop(0);
	master_end();
	node_start(0);
	assert_int_equal(heed(&id, &pinned, 1), 1);
	assert_true(rules_of(id).pinned);
	master_begin();
	run(5000);
	assert_int_equal(that_stay(id, id + 1), 1);
}

/* The master sends updates only for files that the worker has at least partly
 * cached. */
static void policies_of_uncached_files_are_looked_up_again(void **)
{
	put_file(1, 100 * KIB);
	put_file(2, 100 * KIB);
	f.files[1].rules.never = true;
	f.files[2].rules =
		(struct rules){ .pinned = true, .quota_dir = 7, .quota = MIB };
	read_file(1);
	open_file(2);
	f.files[1].rules = f.files[2].rules = (struct rules){ 0 };
	heed(NULL, NULL, 0);
	read_file(1);
	read_file(2);
	assert_int_equal(in_store(1), 100 * KIB);
	assert_false(rules_of(2).pinned);
	assert_int_equal(rules_of(2).group, 0);
}

TEST_MAIN(TEST_WITH(a_policy_arrives_with_the_info_of_a_file),
	  TEST_WITH(a_never_cached_file_is_fetched_each_time),
	  TEST_WITH(a_new_policy_applies_to_cached_and_new_bytes),
	  TEST_WITH(a_pin_applies_only_at_the_home_of_a_file),
	  TEST_WITH(a_pinned_file_is_cached_once_space_is_released),
	  TEST_WITH(policies_are_applied_before_registration),
	  TEST_WITH(policies_of_uncached_files_are_looked_up_again))
