/* Tests the stores of several jobs that share one pool. */

#include "store_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/cache/shared_file.h"
#include "store/cache/sharing.h"
#include "store/pool/claims.h"

#define PAGE STORE_PAGE

enum { A, B, JOBS };

/* The checksums are in an attribute, and in a file of their own. */
static const uint64_t sizes[] = { 4 * PAGE + 5, 12 * PAGE + 5 };

static struct fixture jobs[JOBS];
static int current;

/* Makes the fixture's verbs act on this job, and on an object. */
static void as(int job, uint64_t object)
{
	jobs[current] = f;
	f = jobs[current = job];
	f.key = pool_key_make("object", &object, sizeof(object), 0);
}

static int setup_jobs(void **state)
{
	setup(state);
	store_stop();
	f.pool = mem_printf("%s/pool", f.parent);
	f.capacity = 16 * MIB;
	jobs[B] = f;
	jobs[B].dir = mem_printf("%s/other", f.parent);
	store_start();
	as(B, 0);
	store_start();
	return 0;
}

static int teardown_jobs(void **state)
{
	as(B, 0);
	assert_int_equal(f.failures, 0);
	store_stop();
	free(f.dir);
	as(A, 0);
	free(f.pool);
	return teardown(state);
}

static void need_pool(void)
{
	if (store_pool(f.store) < 0)
		skip(); /* The file system has no extended attributes. */
}

static struct stat stat_of(int job, uint64_t file)
{
	struct stat st;

	as(job, file);
	assert_int_equal(stat(backing_path(file), &st), 0);
	return st;
}

static void fill_pages(int job, uint64_t file, uint64_t size, uint64_t first,
		       uint64_t n)
{
	const size_t len = n ? n * PAGE : size - first * PAGE;

	as(job, file);
	assert_int_equal(fill_range(file, size, first * PAGE, len), len);
}

static void assert_found(uint64_t file, uint64_t size, size_t head, size_t tail)
{
	char *buf = mem_alloc(size), *wanted = mem_alloc(size);
	struct pool_found found;

	as(current, file);
	found = pool_read(store_pool(f.store),
			  &(struct pool_range){ f.key, size, 0, size }, 0, buf);
	pattern(file, 0, wanted, size);
	assert_int_equal(found.head, head);
	assert_int_equal(found.tail, tail);
	assert_memory_equal(buf, wanted, head);
	assert_memory_equal(buf + size - tail, wanted + size - tail, tail);
	free(wanted);
	free(buf);
}

enum { LINK = 100, TIME = 1000 };

/* Gives object 1 the alias LINK, or takes it away. */
static struct pool_key set_alias(size_t n)
{
	as(A, LINK);
	const struct pool_object alias = { f.key, TIME };

	as(A, 1);
	const int fd = open(backing_path(1), O_RDONLY);

	pool_set_aliases(store_pool(f.store), f.key, fd, &alias, n);
	close(fd);
	return alias.key;
}

static bool alias_is_read(struct pool_key key, uint64_t size, uint64_t time)
{
	char *buf = mem_alloc(size), *wanted = mem_alloc(size);
	const struct pool_found found = pool_read(
		store_pool(f.store), &(struct pool_range){ key, size, 0, size },
		time, buf);

	pattern(1, 0, wanted, size);
	assert_memory_equal(buf, wanted, found.head);
	free(wanted);
	free(buf);
	return found.head == size;
}

static void an_alias_ends_with_its_object_or_its_file(void **)
{
	const uint64_t size = sizes[1];

	need_pool();
	fill_pages(A, 1, size, 0, 0);
	const struct pool_key key = set_alias(1);

	assert_true(alias_is_read(key, size, TIME));
	assert_false(alias_is_read(key, size, TIME + 5));
	assert_false(alias_is_read(key, size, TIME));

	set_alias(1);
	set_alias(0);
	assert_false(alias_is_read(key, size, TIME));

	set_alias(1);
	pool_remove(store_pool(f.store), key);
	assert_false(alias_is_read(key, size, TIME));

	/* On some servers, the next file with that key may have other bytes. */
	set_alias(1);
	pool_remove(store_pool(f.store), f.key);
	fill_pages(B, 1, size, 0, 0);
	assert_found(1, size, size, 0);
	assert_false(alias_is_read(key, size, TIME));
}

static void jobs_fill_one_file_together(void **)
{
	need_pool();
	for (uint64_t id = 1; id <= ARRAY_SIZE(sizes); id++) {
		const uint64_t size = sizes[id - 1];

		fill_pages(A, id, size, 0, 1);
		fill_pages(B, id, size, 3, 0);
		assert_found(id, size, PAGE, size - 3 * PAGE);
		assert_int_equal(store_present(f.store, id, 0, 1), 0);
		fill_pages(A, id, size, 1, 0);
		assert_int_equal(read_all(id, size), size);
		assert_found(id, size, size, 0);
		assert_int_equal(stat_of(A, id).st_nlink, 3);
	}
}

/* The storage gives B other bytes for the same version. */
static void a_published_page_keeps_its_bytes(void **)
{
	need_pool();
	for (uint64_t id = 1; id <= ARRAY_SIZE(sizes); id++) {
		const uint64_t size = sizes[id - 1];

		fill_pages(A, id, size, 1, 1);
		as(B, id);
		assert_int_equal(fill(id + 10, size), size);
		assert_int_equal(read_all(id + 10, size), size);
		assert_int_equal(stat_of(A, id).st_nlink, 1);
		assert_int_equal(read_range(id, size, PAGE, PAGE), PAGE);
	}
}

static void a_damaged_file_is_replaced(void **)
{
	need_pool();
	for (uint64_t id = 1; id <= 4; id++) {
		const uint64_t size = sizes[id % 2];

		fill_pages(A, id, size, 0, 0);
		if (id <= 2) {
			flip_bit(backing_path(id), PAGE + 7);
			assert_found(id, size, PAGE, size - 2 * PAGE);
		} else {
			assert_int_equal(truncate(backing_path(id), 0), 0);
			assert_found(id, size, 0, 0);
		}
		fill_pages(B, id, size, 0, 0);
		assert_found(id, size, size, 0);
		assert_int_equal(stat_of(A, id).st_nlink, 1);
	}
}

static void an_interrupted_write_is_completed(void **)
{
	char part[8192];
	int fd;

	need_pool();
	fill_pages(A, 1, sizes[1], 0, 1);
	fd = open(backing_path(1), O_RDWR);
	pattern(1, PAGE, part, sizeof(part));
	assert_int_equal(shared_file_lock(fd, F_WRLCK, PAGE, PAGE), 0);
	assert_int_equal(pwrite(fd, part, sizeof(part), PAGE), sizeof(part));
	fill_pages(B, 1, sizes[1], 2, 0);
	assert_int_equal(fill_range(1, sizes[1], PAGE, PAGE), -ENOSPC);
	close(fd);
	fill_pages(B, 1, sizes[1], 0, 2);
	assert_int_equal(read_all(1, sizes[1]), sizes[1]);
	assert_int_equal(stat_of(A, 1).st_nlink, 3);
}

static void a_job_pays_only_for_its_pages(void **)
{
	struct store_totals totals;

	need_pool();
	fill_pages(A, 1, 8 * MIB, 0, 0);
	fill_pages(B, 1, 8 * MIB, 5, 1);
	store_totals(f.store, &totals);
	assert_in_range(totals.used, PAGE, 2 * PAGE);
}

static void the_key_outlives_a_restart(void **)
{
	need_pool();
	fill_pages(A, 1, 2 * PAGE, 0, 0);
	store_stop();
	store_start();
	flip_bit(backing_path(1), 0);
	assert_int_equal(read_all(1, 2 * PAGE), -ENOENT);
	assert_found(1, 2 * PAGE, 0, 0);
}

/* A needs 3 MiB, which it would cut from the tail of file 1. */
static void crowd_a(void)
{
	fill_pages(A, 2, 6 * MIB, 0, 0);
	assert_true(store_present(f.store, 1, 0, 12 * MIB) < 12 * MIB);
}

static void a_private_tail_is_cut(void **)
{
	size_t left;

	need_pool();
	fill_pages(A, 1, 13 * MIB, 0, 96);
	crowd_a();
	left = store_present(f.store, 1, 0, 12 * MIB);
	assert_true(left > 0);
	assert_found(1, 13 * MIB, left, 0);
}

static void a_linked_tail_is_not_cut(void **)
{
	need_pool();
	fill_pages(A, 1, 13 * MIB, 0, 96);
	fill_pages(B, 1, 13 * MIB, 95, 1);
	crowd_a();
	assert_found(1, 13 * MIB, 12 * MIB, 0);
}

static void a_mapped_tail_is_not_cut(void **)
{
	char wanted[100], *mapped;
	int fd;

	need_pool();
	fill_pages(A, 1, 13 * MIB, 0, 96);
	fill_pages(B, 1, 13 * MIB, 0, 0);
	fd = open(backing_path(1), O_RDONLY);
	mapped = mmap(NULL, 13 * MIB, PROT_READ, MAP_SHARED, fd, 0);
	close(fd);
	assert_int_equal(unlink(backing_path(1)), 0);
	crowd_a();
	pattern(1, 12 * MIB, wanted, sizeof(wanted));
	assert_memory_equal(mapped + 12 * MIB, wanted, sizeof(wanted));
	munmap(mapped, 13 * MIB);
}

static void a_claim_expires_unless_renewed(void **)
{
	struct claim ours = { .range = { f.key, MIB, 0, 2 * PAGE } };
	struct claim theirs = { .range = { f.key, MIB, PAGE, 2 * PAGE } };
	const struct pool_range beside = { f.key, MIB, 2 * PAGE, PAGE };
	struct claims we, they;

	need_pool();
	claims_open(&we, store_pool(f.store));
	claims_open(&they, store_pool(f.store));
	assert_true(claim_take(&we, &ours, 10));
	assert_false(claims_overlap(&we, &ours.range, 10));
	assert_false(claims_overlap(&they, &beside, 10));
	assert_false(claim_take(&they, &theirs, 10));
	assert_true(claim_take(&we, &ours, 11));
	assert_false(claim_take(&they, &theirs, 12));
	assert_true(claim_take(&they, &theirs, 13));
	assert_true(claims_overlap(&we, &beside, 14));
	claims_close(&they);
	assert_false(claims_overlap(&we, &beside, 14));
	claims_close(&we);
}

static void a_path_gives_its_key(void **)
{
	char path[POOL_PATH];
	struct pool_key key;

	pool_key_path(f.key, POOL_SUMS, path);
	assert_string_equal(pool_key_parse((unsigned)strtoul(path, NULL, 16),
					   path + 3, &key),
			    POOL_SUMS);
	assert_true(pool_key_same(key, f.key));
	assert_null(pool_key_parse(0, path + 4, &key));
}

#define WITH_JOBS(test) \
	cmocka_unit_test_setup_teardown(test, setup_jobs, teardown_jobs)

TEST_MAIN(WITH_JOBS(jobs_fill_one_file_together),
	  WITH_JOBS(an_alias_ends_with_its_object_or_its_file),
	  WITH_JOBS(a_published_page_keeps_its_bytes),
	  WITH_JOBS(a_damaged_file_is_replaced),
	  WITH_JOBS(an_interrupted_write_is_completed),
	  WITH_JOBS(a_job_pays_only_for_its_pages),
	  WITH_JOBS(the_key_outlives_a_restart),
	  WITH_JOBS(a_private_tail_is_cut), WITH_JOBS(a_linked_tail_is_not_cut),
	  WITH_JOBS(a_mapped_tail_is_not_cut),
	  WITH_JOBS(a_claim_expires_unless_renewed),
	  WITH_JOBS(a_path_gives_its_key))
