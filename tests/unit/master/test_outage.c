/*
 * Tests creating entries while the storage is down, and that this never
 * destroys objects that could not be seen at the time.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/tree/known_dirs.h"
#include "master/state/state.h"

enum { TIMEOUT_MS = 3000 };

static struct lookup_reply looked_up;

static void set_bucket(unsigned ms, int code)
{
	const struct fake_ufs_faults faults = {
		.min_ms = ms,
		.max_ms = ms,
		.fail_per_million = code ? 1000000 : 0,
		.code = code,
	};

	fake_ufs_set(f.bucket, &faults);
}

static void bucket_down(void)
{
	set_bucket(0, -EIO);
}

static void bucket_up(void)
{
	set_bucket(0, 0);
	persist("");
	run(SOON_MS);
	namespace_check(journal_namespace(f.master.master->term->o.journal));
}

static void on_looked_up(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		looked_up = *(const struct lookup_reply *)reply;
}

static int look_up(uint64_t dir, const char *name, bool writer,
		   enum write_type type)
{
	const struct lookup_request req = { .parent = dir,
					    .name = bytes(name),
					    .writer = writer,
					    .write_type = type };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(lookup), &f.pending, &req,
		 on_looked_up);
	return await();
}

static int list_as(const char *path, bool writer)
{
	const struct list_request req = { .path = bytes(path),
					  .writer = writer };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &req, on_list);
	return await();
}

static void on_any(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static int try_remove(const char *path, enum remove_what what)
{
	const struct remove_request req = {
		.origin = { 9, ++f.sequence },
		.at = { NAMESPACE_ROOT, bytes(path) },
		.what = what,
	};

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(remove), &f.pending, &req, on_any);
	return await();
}

static void save(const char *path, uint64_t content)
{
	commit(create(path, S_IFREG | 0644, true), content, 100, BOTH,
	       WRITE_ASYNC_THROUGH);
}

/* Asserts that exactly one object was renamed from `path` to a conflict name,
 * and that it has this content. */
static void assert_set_aside(const char *path, uint64_t content)
{
	char prefix[64];
	const char *at;
	unsigned n = 0;

	snprintf(prefix, sizeof(prefix), "%s.conflict-", path);
	for (size_t i = 0; (at = fake_ufs_path(f.bucket, i)); i++) {
		if (strncmp(at, prefix, strlen(prefix)) != 0)
			continue;
		assert_stored(at, content, 10);
		n++;
	}
	assert_int_equal(n, 1);
}

static void only_the_first_change_waits_for_a_storage_that_hangs(void **)
{
	uint64_t began_ms;

	fake_ufs_put(f.bucket, "run/config", 10);
	id_of("run");
	fake_ufs_hold(f.bucket, true);
	began_ms = loop_now_ms(f.loop);
	create("run/a", S_IFDIR | 0755, false);
	create("run/a/b", S_IFDIR | 0755, false);
	save("run/a/b/tmp", 1);
	move("run/a/b/tmp", "run/a/b/model");
	move("run/a", "run/step-1");
	move("run", "done");
	save("done/last", 2);
	assert_in_range(loop_now_ms(f.loop) - began_ms, TIMEOUT_MS,
			TIMEOUT_MS + 1000);
	fake_ufs_hold(f.bucket, false);
	bucket_up();
	assert_stored("done/step-1/b/model", 1, 100);
	assert_stored("done/last", 2, 100);
	assert_true(bucket_has("done/config"));
	assert_false(bucket_has("run"));
}

static void only_writers_get_an_unchecked_result(void **)
{
	uint64_t dir;

	fake_ufs_put(f.bucket, "run/config", 10);
	dir = id_of("run");
	bucket_down();
	assert_int_equal(look_up(dir, "config", true, WRITE_INHERITED), 0);
	assert_true(looked_up.unchecked && !looked_up.leased);
	assert_int_equal(look_up(dir, "config", false, WRITE_INHERITED), -EIO);
	assert_int_equal(look_up(dir, "config", true, WRITE_THROUGH), -EIO);
	assert_int_equal(stat_path("/m/run/config", false), -EIO);
	assert_int_equal(list_as("/m/run", true), -EIO);
	assert_int_equal(try_remove("/m/run/config", REMOVE_FILE), -EIO);
	assert_int_equal(try_move("run/config", "x", false), -EIO);
	set_bucket(0, 0);
	run(1000);
	assert_int_equal(look_up(dir, "config", true, WRITE_INHERITED), 0);
	assert_int_equal(looked_up.attr.length, 10);
}

static void a_directory_made_unchecked_hides_nothing(void **)
{
	fake_ufs_put(f.bucket, "run/old", 10);
	bucket_down();
	create("run", S_IFDIR | 0755, false);
	save("run/new", 1);
	assert_int_equal(list_as("/m/run", true), 0);
	assert_int_equal(f.n, 1);
	assert_int_equal(list_as("/m/run", false), -EIO);
	assert_int_equal(try_remove("/m/run", REMOVE_ALL), -EIO);
	bucket_up();
	assert_int_equal(list_as("/m/run", true), 0);
	assert_int_equal(f.n, 2);
}

static void removing_an_unchecked_directory_deletes_nothing_unseen(void **)
{
	fake_ufs_put(f.bucket, "run/old", 10);
	bucket_down();
	create("run", S_IFDIR | 0755, false);
	take_away("run", REMOVE_DIRECTORY);
	set_bucket(0, 0);
	assert_int_equal(list("/m"), 0);
	bucket_up();
	assert_int_equal(list("/m"), 0);
	assert_int_equal(f.n, 1);
	assert_int_equal(stat_path("/m/run/old", false), 0);
}

static void a_directory_renamed_unchecked_overwrites_and_hides_nothing(void **)
{
	const uint64_t model = fake_ufs_put(f.bucket, "final/sub/model", 10);
	const uint64_t index = fake_ufs_put(f.bucket, "final/index", 10);

	fake_ufs_put(f.bucket, "final/sub/other", 10);
	create("tmp", S_IFDIR | 0755, false);
	create("tmp/sub", S_IFDIR | 0755, false);
	save("tmp/sub/model", 100);
	persist("");
	bucket_down();
	save("tmp/index", 101);
	run(SOON_MS);
	move("tmp", "final");
	bucket_up();
	assert_stored("final/sub/model", 100, 100);
	assert_stored("final/index", 101, 100);
	assert_set_aside("final/sub/model", model);
	assert_set_aside("final/index", index);
	assert_int_equal(list("/m/final/sub"), 0);
	assert_int_equal(f.n, 3);
}

static void a_link_made_unchecked_deletes_no_object(void **)
{
	const uint64_t content = fake_ufs_put(f.bucket, "latest", 10);

	bucket_down();
	create("latest", S_IFLNK | 0777, false);
	bucket_up();
	assert_set_aside("latest", content);
}

static void a_directory_made_unchecked_hides_no_file(void **)
{
	const uint64_t content = fake_ufs_put(f.bucket, "out", 10);

	bucket_down();
	create("out", S_IFDIR | 0755, false);
	save("out/new", 1);
	bucket_up();
	assert_set_aside("out", content);
	assert_stored("out/new", 1, 100);
	assert_int_equal(list("/m"), 0);
	assert_int_equal(f.n, 2);
}

/* The lookup of a directory finds its first few names. */
static void fill(const char *dir, unsigned files)
{
	char path[32];

	for (unsigned i = 0; i < files; i++) {
		snprintf(path, sizeof(path), "%s/%u", dir, i);
		fake_ufs_put(f.bucket, path, 10);
	}
}

/* What a writer is told about a name that the namespace lacks. */
static bool seems_missing(uint64_t dir)
{
	static unsigned n; /* The leader remembers a missing name. */
	char name[32];
	int rv;

	snprintf(name, sizeof(name), "unseen-%u", n++);
	rv = look_up(dir, name, true, WRITE_INHERITED);
	assert_true(rv == -ENOENT || (!rv && looked_up.unchecked));
	return rv == -ENOENT;
}

static void a_directory_is_known_if_its_name_was_known_to_be_free(void **)
{
	fill("unlisted", 100);
	assert_int_equal(list("/m"), 0);
	bucket_down();
	create("a", S_IFDIR | 0755, false);
	create("a/b", S_IFDIR | 0755, false);
	create("unlisted/c", S_IFDIR | 0755, false);
	assert_true(seems_missing(id_of("a/b")));
	assert_false(seems_missing(id_of("unlisted")));
	assert_false(seems_missing(id_of("unlisted/c")));
	move("unlisted/c", "a/c");
	move("a", "d");
	assert_true(seems_missing(id_of("d/b")));
	assert_false(seems_missing(id_of("d/c")));
	move("d", "unlisted/d");
	assert_false(seems_missing(id_of("unlisted/d")));
	assert_false(seems_missing(id_of("unlisted/d/b")));
	bucket_up();
	bucket_down();
	assert_true(seems_missing(id_of("")));
	bucket_up();
}

static void a_directory_that_may_have_lost_a_name_is_not_known(void **)
{
	uint64_t top;

	fill("top", 100);
	fake_ufs_put(f.bucket, "top/run/old", 10);
	top = id_of("top");
	bucket_down();
	create("top/run", S_IFDIR | 0755, false);
	bucket_up();
	assert_int_equal(list("/m/top"), 0);
	bucket_down();
	create("top/scratch", S_IFDIR | 0755, false);
	take_away("top/scratch", REMOVE_DIRECTORY);
	bucket_up();
	bucket_down();
	assert_true(seems_missing(top));
	take_away("top/run", REMOVE_DIRECTORY);
	bucket_up();
	bucket_down();
	assert_false(seems_missing(top));
	bucket_up();
}

/* Returns the number of listings that it has started. */
static uint64_t prepare_outage(uint64_t dir)
{
	struct loader *l = &f.master.master->term->loader;
	const uint64_t before = l->n_lists;

	loader_prepare_outage(l, dir);
	run(SOON_MS);
	return l->n_lists - before;
}

static void a_written_directory_gets_one_page_once(void **)
{
	uint64_t small, large;

	fill("small", 100);
	fill("large", 1500);
	small = id_of("small");
	large = id_of("large");
	bucket_down();
	prepare_outage(small);
	set_bucket(0, 0);
	assert_int_equal(prepare_outage(small) + prepare_outage(large), 2);
	assert_int_equal(prepare_outage(small) + prepare_outage(large), 0);
	bucket_down();
	assert_true(seems_missing(small));
	assert_false(seems_missing(large));
	assert_int_equal(look_up(small, "99", true, WRITE_INHERITED), 0);
	assert_int_equal(looked_up.attr.length, 10);
	assert_int_equal(list_as("/m/small", true), 0);
	assert_int_equal(list_as("/m/small", false), -EIO);
	bucket_up();
}

/* Starts the listing of a root with these names, of which none is known. */
static uint64_t begin_large_root(unsigned names)
{
	struct loader *l = &f.master.master->term->loader;
	const uint64_t root = id_of("");
	char name[16];

	for (unsigned i = 0; i < names; i++) {
		snprintf(name, sizeof(name), "%06u", i);
		fake_ufs_put(f.bucket, name, 10);
	}
	known_dirs_drop(journal_namespace(l->o.journal), (uint32_t)root);
	set_bucket(100, 0);
	loader_prepare_outage(l, root);
	return root;
}

static void a_large_root_is_known_after_its_last_page(void **)
{
	const uint64_t root = begin_large_root(5500);

	run(250);
	bucket_down();
	run(SOON_MS);
	assert_false(seems_missing(root));
	assert_int_equal(look_up(root, "005499", true, WRITE_INHERITED), 0);
	assert_true(looked_up.unchecked);
	set_bucket(0, 0);
	assert_int_equal(look_up(root, "free", false, WRITE_INHERITED),
			 -ENOENT);
	prepare_outage(root);
	bucket_down();
	assert_true(seems_missing(root));
	assert_int_equal(look_up(root, "005499", true, WRITE_INHERITED), 0);
	assert_int_equal(looked_up.attr.length, 10);
	bucket_up();
}

static void a_root_with_too_many_names_stays_unknown(void **)
{
	const uint64_t root = begin_large_root(102000);
	const uint64_t before = bucket()->lists;

	run(30000);
	assert_in_range(bucket()->lists - before, 99, 100);
	assert_int_equal(prepare_outage(root), 0);
	bucket_down();
	assert_false(seems_missing(root));
	bucket_up();
}

static void a_program_gets_no_old_pages_of_a_large_root(void **)
{
	const uint64_t root = begin_large_root(5500);

	run(250);
	fake_ufs_put(f.bucket, "0", 10);
	assert_int_equal(list("/m"), 0);
	bucket_down();
	assert_int_equal(look_up(root, "0", true, WRITE_INHERITED), 0);
	bucket_up();
}

static void an_event_adds_a_name_to_a_known_directory(void **)
{
	const schema_bytes name = bytes("late");
	const struct look_at_request req = { { "bucket", 6 },
					     { &name, 1 },
					     true };

	fake_ufs_put(f.bucket, "late", 10);
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(look_at), &f.pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
	bucket_down();
	assert_true(seems_missing(id_of("")));
	assert_int_equal(look_up(id_of(""), "late", true, WRITE_INHERITED), 0);
	assert_int_equal(looked_up.attr.length, 10);
	bucket_up();
}

static void one_stalled_request_is_no_outage(void **)
{
	struct lookup_request req = { .name = bytes("log"), .writer = true };

	fake_ufs_put(f.bucket, "run/log", 10);
	req.parent = id_of("run");
	set_bucket(4 * TIMEOUT_MS, 0);
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(lookup), &f.pending, &req,
		 on_looked_up);
	run(100);
	set_bucket(0, 0);
	assert_int_equal(await(), 0);
	assert_false(looked_up.unchecked);
	assert_int_equal(looked_up.attr.length, 10);
}

static void a_storage_that_is_known_to_be_slow_is_not_down(void **)
{
	uint64_t dir;

	fake_ufs_put(f.bucket, "run/log", 10);
	dir = id_of("run");
	set_bucket(TIMEOUT_MS + 1000, 0);
	look_up(dir, "first", true, WRITE_INHERITED);
	run(20000);
	assert_int_equal(look_up(dir, "log", true, WRITE_INHERITED), 0);
	assert_false(looked_up.unchecked);
	assert_int_equal(looked_up.attr.length, 10);
}

TEST_MAIN(FLAT(an_event_adds_a_name_to_a_known_directory),
	  FLAT(a_large_root_is_known_after_its_last_page),
	  FLAT(a_root_with_too_many_names_stays_unknown),
	  FLAT(a_program_gets_no_old_pages_of_a_large_root),
	  FLAT(a_written_directory_gets_one_page_once),
	  DIRS(a_written_directory_gets_one_page_once),
	  FLAT(a_directory_is_known_if_its_name_was_known_to_be_free),
	  DIRS(a_directory_is_known_if_its_name_was_known_to_be_free),
	  FLAT(a_directory_that_may_have_lost_a_name_is_not_known),
	  FLAT(one_stalled_request_is_no_outage),
	  FLAT(a_storage_that_is_known_to_be_slow_is_not_down),
	  FLAT(a_directory_made_unchecked_hides_no_file),
	  DIRS(a_directory_made_unchecked_hides_no_file),
	  FLAT(only_the_first_change_waits_for_a_storage_that_hangs),
	  DIRS(only_the_first_change_waits_for_a_storage_that_hangs),
	  FLAT(only_writers_get_an_unchecked_result),
	  FLAT(a_directory_made_unchecked_hides_nothing),
	  DIRS(a_directory_made_unchecked_hides_nothing),
	  FLAT(removing_an_unchecked_directory_deletes_nothing_unseen),
	  DIRS(removing_an_unchecked_directory_deletes_nothing_unseen),
	  FLAT(a_directory_renamed_unchecked_overwrites_and_hides_nothing),
	  DIRS(a_directory_renamed_unchecked_overwrites_and_hides_nothing),
	  FLAT(a_link_made_unchecked_deletes_no_object))
