/* Tests how many persist operations are in flight, with a real master and up to
 * 30 real workers. */

#include "persist_fixture.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/state/state.h"
#include "master/state/term.h"

enum { PER_WORKER = 64, WINDOW = 256, LANE = 1024, TRIP_MS = 100 };

static struct persister *persister(void)
{
	return &f.master.master->term->persister;
}

static const char *name_of(unsigned i)
{
	static char name[16];

	snprintf(name, sizeof(name), "f%u", i);
	return name;
}

/* New names need no request to the storage once their directory is listed. */
static void hold_storage(void)
{
	assert_int_equal(list("/m"), 0);
	fake_ufs_hold(f.bucket, true);
}

static void release_storage(void)
{
	fake_ufs_hold(f.bucket, false);
	persist("");
}

static void on_answer(struct rpc_pending *p, int code, const void *)
{
	assert_int_equal(code, 0);
	free(p);
}

static void send_to_master(const struct rpc_method *method, const void *req)
{
	struct rpc_pending *p = mem_alloc(sizeof(*p));

	p->fd = -1;
	rpc_call(f.client, method, p, req, on_answer);
}

/* Creates empty files, which any worker can persist. */
static void create_many(unsigned first, unsigned n)
{
	struct create_request req = { .mode = S_IFREG | 0644 };
	char path[32];

	for (unsigned i = first; i < first + n; i++) {
		snprintf(path, sizeof(path), "/m/%s", name_of(i));
		req.origin = (struct origin){ 100 + i, 1 };
		req.at = (struct path_at){ NAMESPACE_ROOT, bytes(path) };
		send_to_master(RPC_MASTER_METHOD(create), &req);
	}
	run(SOON_MS);
}

static void ten_times_the_workers_persist_ten_times_as_much(void **)
{
	add_workers(1);
	hold_storage();
	create_many(0, 2000);
	assert_int_equal(bucket()->writing, 3 * PER_WORKER);
	add_workers(27);
	assert_int_equal(bucket()->writing, 30 * PER_WORKER);
	release_storage();
}

static void limit_requests(const char *limit)
{
	const struct mount_option options[] = {
		{ .key = str(WRITABLE_OPTION), .value = str("true") },
		{ .key = str("acached.background-requests"),
		  .value = str(limit) },
	};
	const struct mount_request req = {
		.origin = { 9, ++f.sequence },
		.path = str("/m"),
		.uri = str(URI),
		.options = { options, ARRAY_SIZE(options) },
	};

	send_to_master(RPC_MASTER_METHOD(mount), &req);
	run(100);
}

static void a_mount_can_limit_its_requests(void **)
{
	limit_requests("5");
	hold_storage();
	create_many(0, 20);
	assert_int_equal(bucket()->writing, 5);
	limit_requests("7");
	assert_int_equal(bucket()->writing, 7);
	release_storage();
}

static void slow_storage(void)
{
	assert_int_equal(list("/m"), 0);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .min_ms = TRIP_MS,
							  .max_ms = TRIP_MS });
}

static void small_uploads_get_a_wider_window(void **)
{
	slow_storage();
	create_many(0, 2000);
	persist("");
	assert_int_equal(bucket()->most_writing, WINDOW);
}

static void a_limit_outranks_the_window(void **)
{
	limit_requests("150");
	slow_storage();
	create_many(0, 2000);
	persist("");
	assert_int_equal(bucket()->most_writing, 150);
}

/* The server works on one upload at a time. */
static uint64_t queue_upload(void *free_ms, const char *, uint64_t)
{
	const uint64_t now_ms = loop_now_ms(worker_loop(0));
	uint64_t *at_ms = free_ms;

	*at_ms = (*at_ms > now_ms ? *at_ms : now_ms) + 10;
	return *at_ms - now_ms;
}

static void the_window_does_not_grow_into_a_queue(void **)
{
	uint64_t free_ms = 0;

	assert_int_equal(list("/m"), 0);
	fake_ufs_observe(f.bucket, (struct fake_ufs_observer){
					   .owner = &free_ms,
					   .upload_ms = queue_upload });
	create_many(0, 2000);
	persist("");
	assert_int_equal(bucket()->most_writing, 2 * PER_WORKER);
}

/* The small files come first, and open the window. */
static void large_files_keep_their_limit(void **)
{
	char from[32], to[32];

	for (unsigned i = 0; i < 1000; i++)
		fake_ufs_put(f.bucket, name_of(i), i < 600 ? 1 : 2 << 20);
	slow_storage();
	for (unsigned i = 0; i < 1000; i++) {
		snprintf(from, sizeof(from), "f%u", i);
		snprintf(to, sizeof(to), "g%u", i);
		move(from, to);
	}
	while (bucket()->copies < 1000) {
		run(10);
		if (bucket()->copies > 600 + WINDOW)
			assert_in_range(persister()->calls, 0, 2 * PER_WORKER);
	}
	persist("");
	assert_int_equal(bucket()->most_writing, WINDOW);
}

/* Renames `trees` directories at once, and returns the most writes in flight.
 */
static unsigned move_trees(unsigned trees, unsigned files, uint64_t size)
{
	char from[32], to[32];

	for (unsigned i = 0; i < trees * files; i++) {
		snprintf(from, sizeof(from), "p%u/d/%u", i % trees, i);
		fake_ufs_put(f.bucket, from, size);
	}
	slow_storage();
	for (unsigned i = 0; i < trees; i++) {
		snprintf(from, sizeof(from), "p%u/d", i);
		snprintf(to, sizeof(to), "p%u/e", i);
		move(from, to);
	}
	persist("");
	assert_int_equal(bucket()->copies, trees * files);
	return bucket()->most_writing;
}

static void the_trees_of_a_worker_share_its_copies(void **)
{
	assert_in_range(move_trees(8, 600, 1), WINDOW + 1, N_WORKERS * WINDOW);
}

static void large_files_of_a_tree_keep_their_limit(void **)
{
	assert_int_equal(move_trees(1, 300, 64 << 20), 32);
}

static void trees_keep_to_a_mounts_limit(void **)
{
	limit_requests("10");
	assert_in_range(move_trees(5, 50, 1), 5, 10);
}

/* Writes more files on the first worker than it may upload at a time, and then
 * ten on the second. */
static void write_beyond_one_lane(void)
{
	enum { N = LANE + 20 };

	add_workers(15);
	hold_storage();
	for (unsigned i = 0; i < N + 10; i++)
		commit(create(name_of(i), S_IFREG | 0644, true), i, 1,
		       i < N ? FIRST : SECOND, WRITE_ASYNC_THROUGH);
	run(SOON_MS);
}

static void a_busy_worker_does_not_block_the_others(void **)
{
	write_beyond_one_lane();
	assert_int_equal(persister()->calls, LANE + 9); /* the last is held */
	release_storage();
	assert_stored(name_of(LANE + 19), LANE + 19, 1);
}

static void waiting_writers_are_not_polled(void **)
{
	struct persist_request req = { 0 };

	hold_storage();
	for (unsigned i = 0; i < 20; i++) {
		req.at.dir = create(name_of(i), S_IFREG | 0644, true);
		commit(req.at.dir, i, 1, FIRST, WRITE_CACHE_THROUGH);
		send_to_master(RPC_MASTER_METHOD(persist), &req);
	}
	run(50);
	assert_int_equal(bucket()->writing, 20);
	assert_false(list_empty(&persister()->waits));
	assert_true(list_empty(&persister()->active_waits));
	fake_ufs_hold(f.bucket, false);
	run(50);
	assert_true(list_empty(&persister()->waits));
}

TEST_MAIN(FLAT(ten_times_the_workers_persist_ten_times_as_much),
	  FLAT(a_mount_can_limit_its_requests),
	  FLAT(small_uploads_get_a_wider_window),
	  FLAT(a_limit_outranks_the_window),
	  FLAT(the_window_does_not_grow_into_a_queue),
	  FLAT(large_files_keep_their_limit),
	  FLAT(the_trees_of_a_worker_share_its_copies),
	  FLAT(large_files_of_a_tree_keep_their_limit),
	  FLAT(trees_keep_to_a_mounts_limit),
	  FLAT(a_busy_worker_does_not_block_the_others),
	  FLAT(waiting_writers_are_not_polled))
