/* The store tells the default policy how files are used, also over a restart.
 */

#include "store_fixture.h"

#include <errno.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "store/cache/replicas.h"

#define MINUTE UINT64_C(60000)
#define SIZE   (256 * KIB)

/* The first ids of data sets.  The cache holds 15 files. */
enum { OLD = 100, BUSY = 200, NEW = 300, WRITTEN = 400 };

static void start_with(uint64_t capacity)
{
	store_stop();
	f.capacity = capacity;
	f.evictor = "retain";
	store_start();
}

static void pass_minutes(uint64_t n)
{
	sim_run(f.loop, n * MINUTE);
}

static struct store_totals totals(void)
{
	struct store_totals t;

	store_totals(f.store, &t);
	return t;
}

/* Each data set has a mount of its own. */
static void choose(uint32_t set, enum store_purpose purpose)
{
	f.mount = set;
	f.place = (struct evict_place){ { set } };
	f.purpose = purpose;
}

/* Returns how many of the files were admitted. */
static unsigned add(uint32_t set, unsigned n, enum store_purpose purpose)
{
	unsigned admitted = 0;

	choose(set, purpose);
	for (unsigned i = 0; i < n; i++) {
		admitted += fill(set + i, SIZE) > 0;
		sim_run(f.loop, 10);
	}
	return admitted;
}

static unsigned cached(uint32_t set)
{
	unsigned n = 0;

	for (unsigned i = 0; i < 100; i++)
		n += is_complete(set + i);
	return n;
}

/* Fills the cache.  One read keeps all of BUSY in use, and OLD is idle. */
static void fill_with_idle_and_busy(void)
{
	start_with(4 * MIB);
	assert_int_equal(add(BUSY, 9, STORE_FOR_READ), 9);
	assert_int_equal(add(OLD, 9, STORE_FOR_READ), 6);
	assert_int_equal(f.refusal, STORE_REFUSED_IN_USE);
	pass_minutes(50);
	assert_true(store_note_read(f.store, BUSY, 0, 1));
	pass_minutes(20);
}

static void only_idle_files_yield(enum store_purpose purpose)
{
	assert_int_equal(store_preload_room(f.store, &f.rules) / SIZE, 6);
	assert_int_equal(add(NEW, 9, purpose), 6);
	assert_int_equal(cached(BUSY), 9);
	assert_int_equal(store_mount_bytes(f.store, BUSY) / SIZE, 9);
	assert_int_equal(store_mount_bytes(f.store, OLD), 0);
}

static void use_survives_a_long_stop(void **)
{
	fill_with_idle_and_busy();
	store_stop();
	pass_minutes(600);
	store_start();
	only_idle_files_yield(STORE_FOR_READ);
}

static void use_survives_a_crash(void **)
{
	fill_with_idle_and_busy();
	store_crash();
	store_start();
	only_idle_files_yield(STORE_FOR_READ);
}

static void use_is_saved_in_several_batches(void **)
{
	enum { FILES = 1100 };
	struct store_file_state st;

	for (uint32_t id = 1; id <= FILES; id++) {
		choose(id % 2 ? 1 : id, STORE_FOR_READ);
		assert_int_equal(fill(id, 1), 1);
	}
	start_with(f.capacity);
	for (uint32_t id = 1; id <= FILES; id++) {
		assert_int_equal(store_file_state(f.store, id, &st), 0);
		assert_int_equal(st.mount, id % 2 ? 1 : id);
	}
}

static void saves_write_at_a_limited_rate(void **)
{
	char *path = mem_printf("%s/recency", f.dir);
	struct stat st;
	off_t bytes = 0;

	for (uint32_t id = 1; id <= 100; id++) {
		choose(id, STORE_FOR_READ);
		assert_int_equal(fill(id, 1), 1);
	}
	f.idle_ms = 10;
	start_with(f.capacity);
	for (unsigned ms = 0; ms < 20; ms++) {
		unlink(path);
		store_touch(f.store, 1);
		sim_run(f.loop, 1);
		bytes += stat(path, &st) ? 0 : st.st_size;
	}
	free(path);
	assert_in_range(bytes, 1, 20 * KIB);
}

static void lost_origins_are_learnt_at_the_next_use(void **)
{
	char *path = mem_printf("%s/recency", f.dir);
	struct store_req req = { .mount = BUSY, .place = { { BUSY } } };

	fill_with_idle_and_busy();
	store_stop();
	flip_bit(path, 50);
	free(path);
	store_start();
	assert_int_equal(add(NEW, 1, STORE_FOR_READ), 0);
	/* A slow epoch keeps the files that it has yet to reach. */
	for (req.file = BUSY; req.file < BUSY + 9; req.file++) {
		pass_minutes(30);
		assert_true(store_preload_room(f.store, &f.rules) < SIZE);
		assert_false(store_touch(f.store, req.file));
		store_note_use(f.store, &req);
	}
	pass_minutes(50);
	assert_true(store_note_still_open(f.store, BUSY));
	pass_minutes(20);
	only_idle_files_yield(STORE_FOR_READ);
}

static void unread_preloads_are_counted(void **)
{
	fill_with_idle_and_busy();
	only_idle_files_yield(STORE_FOR_PRELOAD);
	store_touch(f.store, NEW);
	pass_minutes(70);
	assert_int_equal(add(OLD, 15, STORE_FOR_READ), 15);
	assert_int_equal(totals().evicted_unread_bytes, 5 * SIZE);
}

static void a_quota_is_refilled_from_its_idle_files(void **)
{
	start_with(4 * MIB);
	f.rules = (struct store_rules){ .group = 1, .quota = MIB };
	assert_int_equal(add(OLD, 4, STORE_FOR_READ), 3);
	assert_int_equal(f.refusal, STORE_REFUSED_QUOTA);
	assert_int_equal(add(NEW, 1, STORE_FOR_PRELOAD), 0);
	pass_minutes(70);
	assert_int_equal(store_preload_room(f.store, &f.rules), MIB);
	assert_int_equal(add(NEW, 4, STORE_FOR_PRELOAD), 3);
}

static void written_files_go_after_idle_ones(void **)
{
	fill_with_idle_and_busy();
	assert_int_equal(add(WRITTEN, 4, STORE_FOR_WRITE), 4);
	store_touch(f.store, WRITTEN);
	start_with(f.capacity);
	assert_int_equal(add(NEW, 3, STORE_FOR_READ), 3);
	assert_int_equal(cached(OLD), 0);
	assert_int_equal(cached(WRITTEN), 3);
	assert_false(is_complete(WRITTEN + 1));
	assert_int_equal(cached(BUSY), 9);
}

static void granted_idle_files_are_awaited_briefly(void **)
{
	fill_with_idle_and_busy();
	for (unsigned i = 0; i < 6; i++)
		assert_int_equal(close(store_grant(f.store, OLD + i)), 0);
	f.rules.pinned = true;
	assert_int_equal(fill(NEW, SIZE), -ENOSPC);
	assert_int_equal(f.n_let_go, 6);
	store_release(f.store, OLD);
	assert_int_equal(fill(NEW, SIZE), SIZE);
	assert_int_equal(cached(BUSY), 9);
	pass_minutes(1);
	assert_int_equal(fill(NEW + 1, SIZE), SIZE);
}

static void a_dropped_open_file_is_not_awaited(void **)
{
	fill_with_idle_and_busy();
	assert_int_equal(close(store_grant(f.store, BUSY)), 0);
	store_drop(f.store, BUSY);
	assert_int_equal(add(NEW, 6, STORE_FOR_READ), 6);
	assert_int_equal(fill(NEW + 6, SIZE), ERR_NOT_ADMITTED);
	store_release(f.store, BUSY);
	assert_int_equal(fill(NEW + 6, SIZE), SIZE);
	assert_int_equal(fill(NEW + 7, SIZE), ERR_NOT_ADMITTED);
}

static void replicas_displace_only_idle_files(void **)
{
	uint64_t id = NEW;

	fill_with_idle_and_busy();
	choose(NEW, STORE_FOR_READ);
	for (; store_admits_replica(f.store, id, SIZE, &f.rules); id++)
		assert_int_equal(fill(store_replica_id(id), SIZE), SIZE);
	assert_int_equal(fill(store_replica_id(id), SIZE), ERR_NOT_ADMITTED);
	assert_int_equal(totals().roles[STORE_LOCAL_REPLICA], 5);
	assert_int_equal(cached(BUSY), 9);
	assert_int_equal(close(store_grant(f.store, store_replica_id(NEW))), 0);
	/* The last idle file goes before the replicas do. */
	assert_int_equal(add(WRITTEN, 1, STORE_FOR_READ), 1);
	assert_int_equal(cached(OLD), 0);
}

static void a_huge_file_loses_only_its_tail(void **)
{
	const uint64_t size = 100 * MIB;
	uint64_t at = 0;

	if (getpagesize() != 4096)
		skip(); /* Tails are cut in larger units. */
	start_with(8 * MIB);
	while (fill_range(BUSY, size, at, MIB) > 0)
		at += MIB;
	f.rules.pinned = true;
	assert_int_equal(fill(NEW, 3 * MIB), 3 * MIB);
	assert_in_range(totals().used, disk_usage(), f.capacity);
	assert_int_equal(store_present(f.store, BUSY, 0, size), 4 * MIB);
	store_drop(f.store, NEW);
	assert_int_equal(fill_range(BUSY, size, 4 * MIB, MIB), MIB);
	store_crash();
	store_start();
	assert_int_equal(read_range(BUSY, size, 0, 7 * MIB), 5 * MIB);
	assert_int_equal(totals().corrupt, 0);
}

static void a_tail_is_also_cut_after_a_restart(void **)
{
	struct statfs fs;

	assert_int_equal(fill_range(BUSY, 100 * MIB, 0, 4 * MIB), 4 * MIB);
	start_with(3 * MIB);
	assert_in_range(totals().used, disk_usage(), f.capacity);
	assert_int_equal(statfs(f.dir, &fs), 0);
	if (getpagesize() == 4096 &&
	    (fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == TMPFS_MAGIC))
		assert_int_equal(store_present(f.store, BUSY, 0, 4 * MIB),
				 2 * MIB);
}

/* The worker dies after the grant, but before it records the last fill. */
static void a_grant_of_a_dead_worker_keeps_its_bytes(void **)
{
	char *index = mem_printf("%s/index", f.dir);
	char got[64], want[64];
	struct stat st;
	int fd;

	assert_int_equal(fill_range(BUSY, 4 * MIB, 0, 3 * MIB), 3 * MIB);
	assert_int_equal(stat(index, &st), 0);
	assert_int_equal(fill_range(BUSY, 4 * MIB, 3 * MIB, MIB), MIB);
	fd = store_grant(f.store, BUSY);
	store_stop();
	assert_int_equal(truncate(index, st.st_size), 0);
	free(index);
	store_start();
	start_with(5 * MIB);
	f.rules.pinned = true;
	assert_int_equal(fill(NEW, MIB), MIB);
	pattern(BUSY, 3 * MIB, want, sizeof(want));
	assert_int_equal(pread(fd, got, sizeof(got), 3 * MIB), sizeof(got));
	assert_memory_equal(got, want, sizeof(got));
	close(fd);
}

/* Policy changes grow the index faster than evictions would. */
static void a_full_cache_still_rewrites_its_index(void **)
{
	uint64_t id = 1, files;

	store_stop();
	f.capacity = 7 * MIB;
	store_start();
	while (!totals().evictions)
		assert_int_equal(fill(id++, 1), 1);
	files = totals().files;
	for (uint16_t i = 1; i < 23000; i++)
		store_set_rules(f.store, id - 1,
				&(struct store_rules){ .max_replicas = i });
	for (unsigned i = 0; i < 300; i++)
		assert_int_equal(fill(id++, 1), 1);
	assert_true(totals().files > files - 50);
}

static void a_copy_displaces_the_files_already_copied(void **)
{
	unsigned n;

	start_with(4 * MIB);
	n = add(OLD, 20, STORE_FOR_READ);
	pass_minutes(120);
	choose(NEW, STORE_FOR_READ);
	for (unsigned i = 0; i < n; i++) {
		const unsigned k = (17 * i + 5) % n;

		assert_true(is_complete(OLD + k));
		store_note_copied(f.store, OLD + k, SIZE / 2);
		store_note_copied(f.store, OLD + k, SIZE / 2);
		assert_int_equal(fill(NEW + k, SIZE), SIZE);
	}
	assert_int_equal(cached(NEW), n);
}

static void copied_files_in_use_outlast_idle_ones(void **)
{
	start_with(4 * MIB);
	add(OLD, 10, STORE_FOR_READ);
	pass_minutes(120);
	choose(BUSY, STORE_FOR_READ);
	f.mount = OLD;
	for (unsigned i = 0; i < 5; i++) {
		fill(BUSY + i, SIZE);
		store_note_copied(f.store, BUSY + i, SIZE);
	}
	add(NEW, 20, STORE_FOR_READ);
	assert_int_equal(cached(OLD), 0);
	assert_int_equal(cached(BUSY), 5);
}

static void on_range_dropped(struct store_req *req, ssize_t result)
{
	*(ssize_t *)req->buf = result;
}

static ssize_t drop_second_half(uint64_t file)
{
	ssize_t result = 1;
	struct store_req req = { .loop = f.loop,
				 .file = file,
				 .offset = 4 * MIB,
				 .len = 4 * MIB,
				 .buf = &result };

	store_drop_range(f.store, &req, on_range_dropped);
	while (result == 1)
		sim_run(f.loop, 1);
	return result;
}

static void a_file_that_was_granted_is_never_cut(void **)
{
	for (uint64_t file = 1; file <= 2; file++)
		assert_int_equal(fill(file, 8 * MIB), 8 * MIB);
	assert_int_equal(close(store_grant(f.store, 1)), 0);
	assert_int_equal(drop_second_half(1), -EPERM);
	store_release(f.store, 1);
	assert_int_equal(drop_second_half(1), -EPERM);
	assert_int_equal(drop_second_half(2), 0);
	store_stop();
	store_start();
	assert_int_equal(drop_second_half(1), -EPERM);
	assert_int_equal(read_all(1, 8 * MIB), 8 * MIB);
	assert_int_equal(read_range(2, 8 * MIB, 0, 4 * MIB), 4 * MIB);
}

static ssize_t blocks_result;

static void on_blocks_dropped(struct store_req *, ssize_t result)
{
	blocks_result = result;
}

/* Drops the first and the last of three blocks. */
static ssize_t drop_outer_blocks(uint64_t file)
{
	uint32_t blocks[] = { 0, 2 };
	struct store_req req = {
		.loop = f.loop, .file = file, .buf = blocks, .len = 2
	};

	blocks_result = 1;
	store_set_cluster_block_size(f.store, 4 * MIB);
	store_drop_blocks(f.store, &req, on_blocks_dropped);
	while (blocks_result == 1)
		sim_run(f.loop, 1);
	return blocks_result;
}

static void check_only_middle_block(uint64_t file, uint64_t size)
{
	struct store_file_state st;

	assert_int_equal(store_file_state(f.store, file, &st), 0);
	assert_int_equal(st.present, 4 * MIB);
	assert_int_equal(read_range(file, size, 4 * MIB, 4 * MIB), 4 * MIB);
}

static void blocks_are_dropped_without_harm_to_a_grant(void **)
{
	const uint64_t size = 9 * MIB + 5;
	char before[4096], after[4096];
	struct store_totals t;
	int fd;

	for (uint64_t file = 1; file <= 2; file++)
		assert_int_equal(fill(file, size), size);
	fd = store_grant(f.store, 1);
	assert_int_equal(pread(fd, before, 4096, MIB), 4096);
	for (uint64_t file = 1; file <= 2; file++) {
		assert_int_equal(drop_outer_blocks(file), 0);
		assert_int_equal(drop_outer_blocks(file), 0);
		check_only_middle_block(file, size);
	}
	assert_int_equal(pread(fd, after, 4096, MIB), 4096);
	assert_memory_equal(before, after, 4096);
	close(fd);
	store_release(f.store, 1);
	store_totals(f.store, &t);
	assert_in_range(t.used, 8 * MIB, 9 * MIB);
	store_stop();
	store_start();
	for (uint64_t file = 1; file <= 2; file++)
		check_only_middle_block(file, size);
}

static void blocks_stay_if_their_copy_has_no_room(void **)
{
	start_with(12 * MIB);
	assert_int_equal(fill(1, 9 * MIB), 9 * MIB);
	start_with(12 * MIB); /* An earlier process may have granted it. */
	assert_int_equal(drop_outer_blocks(1), -ENOSPC);
	assert_int_equal(read_all(1, 9 * MIB), 9 * MIB);
}

TEST_MAIN(TEST_WITH(a_file_that_was_granted_is_never_cut),
	  TEST_WITH(blocks_are_dropped_without_harm_to_a_grant),
	  TEST_WITH(blocks_stay_if_their_copy_has_no_room),
	  TEST_WITH(a_copy_displaces_the_files_already_copied),
	  TEST_WITH(copied_files_in_use_outlast_idle_ones),
	  TEST_WITH(use_survives_a_long_stop), TEST_WITH(use_survives_a_crash),
	  TEST_WITH(use_is_saved_in_several_batches),
	  TEST_WITH(saves_write_at_a_limited_rate),
	  TEST_WITH(lost_origins_are_learnt_at_the_next_use),
	  TEST_WITH(unread_preloads_are_counted),
	  TEST_WITH(a_quota_is_refilled_from_its_idle_files),
	  TEST_WITH(written_files_go_after_idle_ones),
	  TEST_WITH(granted_idle_files_are_awaited_briefly),
	  TEST_WITH(a_dropped_open_file_is_not_awaited),
	  TEST_WITH(replicas_displace_only_idle_files),
	  TEST_WITH(a_huge_file_loses_only_its_tail),
	  TEST_WITH(a_tail_is_also_cut_after_a_restart),
	  TEST_WITH(a_grant_of_a_dead_worker_keeps_its_bytes),
	  TEST_WITH(a_full_cache_still_rewrites_its_index))
