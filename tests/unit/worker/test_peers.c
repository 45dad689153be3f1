/* Two workers: what one asks the other for. */

#include "worker_fixture.h"

#include <errno.h>

#include "core/policy/placement.h"

/* Two workers: who is not the home asks the home, and keeps nothing. */
static void the_home_is_asked_before_under_storage(void **)
{
	struct reading r;
	unsigned i, asked = 0;

	node_start(1);
	for (i = 0; i < 20; i++) {
		put_file(i, 100 * KIB);
		read_begin(&r, 1, i, 0, 100 * KIB);
		run(1000);
		read_end(&r);
		assert_int_equal(r.n, 100 * KIB);
		read_begin(&r, 0, i, 0, 100 * KIB);
		run(1000);
		read_end(&r);
		assert_int_equal(r.n, 100 * KIB);
		asked += r.source == 1;
		/* At one of the two, never at both. */
		assert_int_equal(in_store(i) + store_present(f.nodes[1].store,
							     i, 0, 100 * KIB),
				 100 * KIB);
	}
	assert_in_range(asked, 3, 17);
}

static void what_the_home_before_has_is_not_fetched(void **)
{
	struct reading r;
	unsigned i, moved = 0;

	for (i = 0; i < 20; i++) {
		put_file(i, 100 * KIB);
		read_file(i);
	}
	assert_int_equal(numbers()->reads, 20);
	node_start(1);
	/* The second knows no epoch before its first: tell it of one. */
	f.epoch++;
	run(3000);
	for (i = 0; i < 20; i++) {
		read_begin(&r, 1, i, 0, 100 * KIB);
		run(1000);
		read_end(&r);
		assert_int_equal(r.n, 100 * KIB);
		moved += r.source == 1;
	}
	assert_true(moved > 0);
}

/* The one before is not asked for ever: the master knows by then. */
static void who_holds_it_by_the_masters_word_is_asked(void **)
{
	struct reading r;
	unsigned i;

	for (i = 0; i < 20; i++) {
		put_file(i, 100 * KIB);
		read_file(i);
	}
	node_start(1);
	run(70000);
	for (i = 0; i < 20; i++) {
		f.holders[i] = i < 10;
		read_begin(&r, 1, i, 0, 100 * KIB);
		run(100);
		read_end(&r);
		assert_int_equal(r.n, 100 * KIB);
		if (i < 10)
			assert_int_equal(r.source, 1);
	}
	assert_in_range(numbers()->reads, 21, 28);
}

/* A new set is asked about once more. */
static void a_file_that_is_known_has_its_holders_of_each_set(void **)
{
	struct reading r;

	node_start(1);
	put_file(1, 9 * MIB);
	read_begin(&r, 1, 1, 0, 10);
	run(1000);
	read_end(&r);
	f.files_asked = 0;
	read_begin(&r, 1, 1, 5 * MIB, 10);
	run(1000);
	read_end(&r);
	assert_int_equal(f.files_asked, 0);
	f.epoch++;
	run(3000);
	read_begin(&r, 1, 1, 8 * MIB, 10);
	run(1000);
	read_end(&r);
	assert_in_range(f.files_asked, 1, 2);
}

static void a_peer_that_says_nothing_costs_a_second_once(void **)
{
	struct reading r;
	unsigned i, waited = 0;

	node_start(1);
	sim_net_part(f.net, f.nodes[0].loop, f.nodes[1].loop, true);
	for (i = 0; i < 20; i++) {
		put_file(i, 100 * KIB);
		read_begin(&r, 0, i, 0, 100 * KIB);
		run(100);
		if (!r.calls) {
			waited++;
			run(1200);
		}
		read_end(&r);
		assert_int_equal(r.n, 100 * KIB);
	}
	assert_int_equal(waited, 1);
	sim_net_part(f.net, f.nodes[0].loop, f.nodes[1].loop, false);
}

/* Files whose home is node 1, of which nothing is cached. */
static void files_at_home(uint64_t *ids, unsigned n)
{
	struct reading r;
	uint64_t id;

	for (id = 1; n; id++) {
		put_file(id, 100 * KIB);
		read_begin(&r, 1, id, 0, 100 * KIB);
		run(100);
		read_end(&r);
		if (store_drop(f.nodes[1].store, id))
			ids[--n] = id;
	}
}

/* It answers pings: what else it was asked for is waited for. */
static void a_peer_that_takes_long_for_a_file_is_not_away(void **)
{
	struct fake_ufs_faults faults = { .min_ms = 7000, .max_ms = 7000 };
	struct reading here[2], home[2];
	uint64_t ids[2], reads;
	unsigned i;

	node_start(1);
	f.epoch++;
	run(3000); /* both know the set */
	files_at_home(ids, 2);
	reads = numbers()->reads;
	fake_ufs_set(f.ufs, &faults);
	for (i = 0; i < 2; i++) {
		read_begin(&home[i], 1, ids[i], 0, 100 * KIB);
		run(10);
		read_begin(&here[i], 0, ids[i], 0, 100 * KIB);
		run(4000);
		faults.min_ms = faults.max_ms = 3000;
		fake_ufs_set(f.ufs, &faults);
	}
	/* The first took too long for us: then it was fetched here too. */
	run(10000);
	for (i = 0; i < 2; i++) {
		read_end(&home[i]);
		read_end(&here[i]);
		assert_int_equal(here[i].n, 100 * KIB);
		assert_int_equal(here[i].source, i == 0 ? 2 : 1);
	}
	assert_int_equal(numbers()->reads - numbers()->probes, reads + 3);
}

/* And does not ask whom it stands in for. */
static void who_stands_in_keeps_what_it_fetches(void **)
{
	struct reading r;
	unsigned i, home;

	node_start(1);
	for (i = 0; i < 20; i++) {
		put_file(i, 100 * KIB);
		read_begin(&r, 0, i, 0, 100 * KIB);
		run(100);
		read_end(&r);
		home = store_present(f.nodes[0].store, i, 0, 1) ? 0 : 1;
		instead_of = home + 1;
		read_begin(&r, !home, i, 0, 100 * KIB);
		instead_of = 0;
		run(100);
		read_end(&r);
		assert_int_equal(r.n, 100 * KIB);
		if (home == 1) /* its answer is still at hand */
			continue;
		assert_int_equal(r.source, 2);
		assert_true(store_present(f.nodes[1].store, i, 0, 1) > 0);
	}
}

/* Creates a file whose home is `home`, of the first two workers. */
static uint64_t new_file_of(uint32_t home, uint64_t *next)
{
	const struct placement_worker both[] = { { 1, 0, f.capacity },
						 { 2, 0, f.capacity } };
	const struct worker_set set = { .workers = both, .n = 2 };

	while (placement_home(&set, (struct block_id){ .file = *next }) != home)
		++*next;
	put_file(*next, 300 * KIB);
	return (*next)++;
}

/* Also reads it at the first worker. */
static uint64_t read_new_file_of(uint32_t home, uint64_t *next)
{
	const uint64_t id = new_file_of(home, next);

	assert_int_equal(read_file(id), 300 * KIB);
	return id;
}

static void start_with_space_for_three_files(void)
{
	node_stop(0);
	f.capacity = 3 * 300 * KIB + 250 * KIB;
	node_start(0);
}

static void set_second_restarting(bool restarting)
{
	f.restarting[1] = restarting;
	f.epoch++;
	run(3000);
}

static void a_stand_in_evicts_nothing_of_its_own(void **)
{
	uint64_t own[3], other, next = 1;
	unsigned i;

	start_with_space_for_three_files();
	set_second_restarting(true);
	own[0] = read_new_file_of(1, &next);
	own[1] = read_new_file_of(1, &next);
	other = read_new_file_of(2, &next);
	assert_int_equal(in_store(other), 300 * KIB); /* in free space */
	own[2] = read_new_file_of(1, &next);
	assert_int_equal(in_store(other), 0);
	assert_int_equal(in_store(read_new_file_of(2, &next)), 0);
	for (i = 0; i < 3; i++)
		assert_int_equal(in_store(own[i]), 300 * KIB);

	set_second_restarting(false); /* it has not returned */
	assert_int_equal(in_store(read_new_file_of(2, &next)), 300 * KIB);
}

static void load_file(uint64_t id)
{
	struct load_reply reply;

	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load),
				     &(struct load_request){ .id = id }, &reply,
				     sizeof(reply)),
			 0);
	assert_true(reply.complete);
}

/* The master also loads a version that is being read before it is replaced. */
static void a_stand_in_loads_what_it_had_no_spare_space_for(void **)
{
	uint64_t other, next = 1;

	start_with_space_for_three_files();
	set_second_restarting(true);
	for (unsigned i = 0; i < 3; i++)
		read_new_file_of(1, &next);
	other = read_new_file_of(2, &next);
	assert_int_equal(in_store(other), 0);
	load_file(other);
}

static void a_load_keeps_the_spare_copy_of_a_stand_in(void **)
{
	uint64_t other, next = 1;

	start_with_space_for_three_files();
	set_second_restarting(true);
	read_new_file_of(1, &next);
	read_new_file_of(1, &next);
	other = read_new_file_of(2, &next);
	load_file(other);
	read_new_file_of(2, &next);
	assert_int_equal(in_store(other), 300 * KIB);
}

static bool stays(uint64_t id)
{
	struct store_file_state st;

	assert_int_equal(store_file_state(f.nodes[0].store, id, &st), 0);
	return st.stays;
}

static void a_load_pins_nothing_at_a_stand_in(void **)
{
	uint64_t next = 1;
	const uint64_t own = new_file_of(1, &next);
	const uint64_t other = new_file_of(2, &next);

	f.files[own].rules.pinned = f.files[other].rules.pinned = true;
	set_second_restarting(true);
	load_file(own);
	load_file(other);
	f.restarting[1] = false;
	node_start(1);
	assert_true(stays(own));
	assert_false(stays(other));
	node_stop(1); /* for good */
	set_second_restarting(false);
	assert_true(stays(other));
}

static void a_stand_in_evicts_for_a_home_that_stays_unreachable(void **)
{
	uint64_t next = 1;

	start_with_space_for_three_files();
	node_start(1);
	for (unsigned i = 0; i < 3; i++)
		read_new_file_of(1, &next);
	instead_of = 2;
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(in_store(read_new_file_of(2, &next)), 0);
		run(40000); /* of a restart's 60 s */
	}
	assert_int_equal(in_store(read_new_file_of(2, &next)), 300 * KIB);
	run(70000); /* the next outage starts anew */
	assert_int_equal(in_store(read_new_file_of(2, &next)), 0);
	instead_of = 0;
}

/* An under-storage whose files have all just changed. */
static struct ufs_ops unsettled_ops;
static const struct ufs_ops *settled_ops;
static ufs_done_fn unsettled_done;
static void (*unsettled_progress)(struct ufs_req *req, size_t n);

static void on_unsettled(struct ufs_req *req, ssize_t n)
{
	req->stat.unsettled = true;
	unsettled_done(req, n);
}

static void on_unsettled_progress(struct ufs_req *req, size_t n)
{
	req->stat.unsettled = true;
	unsettled_progress(req, n);
}

static void unsettled_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	unsettled_done = done;
	unsettled_progress = req->progress;
	req->progress = on_unsettled_progress;
	settled_ops->read(u, req, on_unsettled);
}

static int unsettled_open(struct ufs **out, const struct ufs_env *env,
			  const char *uri, struct err *err)
{
	int rv = fake_ufs_open(out, env, uri, err);

	if (rv)
		return rv;
	settled_ops = (*out)->ops;
	unsettled_ops = *settled_ops;
	unsettled_ops.read = unsettled_read;
	(*out)->ops = &unsettled_ops;
	return 0;
}

static void what_is_unsettled_is_not_given_to_a_peer_to_cache(void **)
{
	struct reading r[20];
	unsigned i;

	node_stop(0);
	f.open_ufs = unsettled_open;
	node_start(0);
	for (i = 0; i < 20; i++) {
		put_file(i, 100 * KIB);
		read_begin(&r[i], 0, i, 0, 100 * KIB);
	}
	run(100);
	node_start(1);
	f.epoch++;
	run(3000);
	for (i = 0; i < 20; i++) {
		read_end(&r[i]);
		read_begin(&r[i], 1, i, 0, 100 * KIB);
	}
	run(1000);
	for (i = 0; i < 20; i++) {
		read_end(&r[i]);
		assert_int_equal(r[i].n, 100 * KIB);
		assert_int_equal(r[i].source, 2);
		assert_int_equal(store_present(f.nodes[1].store, i, 0, 1), 0);
	}
}

static void unsettled_bytes_expire_while_they_are_read(void **)
{
	node_stop(0);
	f.open_ufs = unsettled_open;
	node_start(0);
	put_file(1, MIB);
	for (unsigned i = 0; i < 8; i++) {
		assert_int_equal(read_some(1, 0, KIB), KIB);
		run(2000);
	}
	assert_int_equal(numbers()->reads, 2);
}

/* Of a long file that goes from one to the next. */
static void what_is_unsettled_stays_so_when_it_is_passed_on(void **)
{
	struct reading r;
	unsigned i;

	node_stop(0);
	f.open_ufs = unsettled_open;
	node_start(0);
	node_start(1);
	run(3000);
	put_file(1, 10 * MIB);
	for (i = 0; i < 4; i++) {
		if_present = i >= 2;
		read_begin(&r, i % 2, 1, 0, MIB);
		run(500);
		if_present = false;
		assert_int_equal(r.code, i < 2 ? 0 : -ENOENT);
		read_end(&r);
	}
}

static void a_home_that_is_gone_is_no_obstacle(void **)
{
	struct reading r;
	unsigned i;

	node_start(1);
	node_stop(1); /* and the master has not noticed */
	f.live[1] = true;
	for (i = 0; i < 10; i++) {
		put_file(i, 100 * KIB);
		read_begin(&r, 0, i, 0, 100 * KIB);
		run(10000);
		read_end(&r);
		assert_int_equal(r.n, 100 * KIB);
	}
}

/* Makes `id` another name for the object of `of`. */
static void put_duplicate(uint64_t id, uint64_t of)
{
	struct file_info info;

	say_file(&info, of);
	f.files[id] = f.files[of];
	f.files[id].path = info.path.ptr;
	f.files[id].duplicate.id = of;
}

static void a_duplicate_is_evicted_during_the_copy(void **)
{
	uint64_t reads;

	put_file(1, 9 * MIB);
	read_file(1);
	put_duplicate(2, 1);
	reads = numbers()->reads;
	assert_int_equal(read_some(2, 5 * MIB, KIB), KIB);
	assert_int_equal(numbers()->reads, reads);
	store_drop(f.nodes[0].store, 1);
	assert_int_equal(read_file(2), 9 * MIB);
	assert_int_equal(in_store(1), 0);
}

static void a_duplicate_in_flight_is_not_awaited(void **)
{
	struct reading slow;
	uint64_t id;

	node_start(1);
	f.epoch++;
	run(3000);
	files_at_home(&id, 1);
	put_duplicate(N_FILES - 1, id);
	fake_ufs_set(f.ufs, &(struct fake_ufs_faults){ .min_ms = 3000,
						       .max_ms = 3000 });
	read_begin(&slow, 1, id, 0, 100 * KIB);
	run(10);
	fake_ufs_set(f.ufs, &(struct fake_ufs_faults){ 0 });
	assert_int_equal(read_file(N_FILES - 1), 100 * KIB);
	run(4000);
	read_end(&slow);
}

static void a_new_duplicate_costs_one_lookup(void **)
{
	put_file(1, 100 * KIB);
	read_file(1);
	put_duplicate(2, 1);
	f.files[1].duplicate.id = 2;
	for (unsigned i = 0; i < 6; i++) {
		assert_int_equal(read_file(2 - i % 2), 100 * KIB);
		store_drop(f.nodes[0].store, 1 + i % 2);
	}
	assert_int_equal(numbers()->reads, 1);
	/* The third lookup also prefetches the info of other files. */
	assert_int_equal(f.files_asked, 3 + 1);
}

TEST_MAIN(TEST_WITH(a_duplicate_is_evicted_during_the_copy),
	  TEST_WITH(a_duplicate_in_flight_is_not_awaited),
	  TEST_WITH(a_new_duplicate_costs_one_lookup),
	  TEST_WITH(the_home_is_asked_before_under_storage),
	  TEST_WITH(what_the_home_before_has_is_not_fetched),
	  TEST_WITH(who_holds_it_by_the_masters_word_is_asked),
	  TEST_WITH(a_file_that_is_known_has_its_holders_of_each_set),
	  TEST_WITH(a_peer_that_says_nothing_costs_a_second_once),
	  TEST_WITH(a_peer_that_takes_long_for_a_file_is_not_away),
	  TEST_WITH(who_stands_in_keeps_what_it_fetches),
	  TEST_WITH(a_stand_in_evicts_nothing_of_its_own),
	  TEST_WITH(a_stand_in_loads_what_it_had_no_spare_space_for),
	  TEST_WITH(a_load_keeps_the_spare_copy_of_a_stand_in),
	  TEST_WITH(a_load_pins_nothing_at_a_stand_in),
	  TEST_WITH(a_stand_in_evicts_for_a_home_that_stays_unreachable),
	  TEST_WITH(what_is_unsettled_is_not_given_to_a_peer_to_cache),
	  TEST_WITH(unsettled_bytes_expire_while_they_are_read),
	  TEST_WITH(what_is_unsettled_stays_so_when_it_is_passed_on),
	  TEST_WITH(a_home_that_is_gone_is_no_obstacle))
