/*
 * Runs each kind of job on trees of several shapes: once undisturbed, and once
 * with a crash of the master every ten seconds.  Both runs must have the same
 * result, and about as many requests to the storage and the workers.
 */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/acl.h"
#include "master/state/state.h"
#include "wire/copy_job.h"

#define TERM_MS   10000
#define TERMS_MAX 40
#define TREE      "/data/t"

enum shape { FLAT, WIDE, DEEP };

struct scenario {
	const char *kind;
	enum shape shape;
	unsigned files;
	unsigned storage_ms, network_ms; /* of a request; of a message */
	bool is_known;                   /* the tree was listed before */
	bool lists_recursively;
};

struct outcome {
	uint64_t requests;
	unsigned failovers;
};

static const char *key_of(enum shape shape, unsigned i)
{
	static char key[64];
	int len = snprintf(key, sizeof(key), "t/");

	if (shape == WIDE)
		len += snprintf(key + len, sizeof(key) - len, "%05u/", i / 2);
	for (int bit = 12; shape == DEEP && bit > 1; bit--)
		len += snprintf(key + len, sizeof(key) - len, "%u/",
				i >> bit & 1);
	snprintf(key + len, sizeof(key) - len, "f%05u", i);
	return key;
}

static const struct namespace *tree(void)
{
	return master_namespace(f.master.master);
}

static bool exists(const char *top, const char *key)
{
	struct inode_view v;
	char path[96];
	size_t rest;

	snprintf(path, sizeof(path), "%s/%s", top, key + strlen("t/"));
	return !namespace_find(tree(), path, strlen(path), &v, &rest);
}

static uint64_t requests(void)
{
	const struct fake_ufs_numbers *n = fake_ufs_numbers(f.bucket);

	return n->lists + n->stats + f.workers[0].loads + f.workers[0].drafts;
}

static void set_latencies(unsigned storage_ms, unsigned network_ms)
{
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .min_ms = storage_ms,
							  .max_ms = storage_ms,
							  .page = 20 });
	sim_net_set(f.net, &(struct sim_net_faults){ .min_ms = network_ms,
						     .max_ms = network_ms });
}

static uint64_t submit_words(const char *kind, const char *path,
			     const schema_bytes *words, size_t n)
{
	const struct submit_job_request req = {
		.origin = { 9, ++f.sequence },
		.kind = str(kind),
		.path = bytes(path),
		.paths = { words, n },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(submit_job), &f.pending, &req,
		 on_submit);
	assert_int_equal(await(), 0);
	return f.id;
}

static uint64_t submit_copy(const char *kind, const char *from, const char *to)
{
	const schema_bytes words[] = { bytes(to), bytes("inherited"),
				       bytes("keep") };

	return submit_words(kind, from, words, ARRAY_SIZE(words));
}

static uint64_t now_ms(void)
{
	return loop_now_ms(f.loop);
}

/* Returns true as soon as the job has ended. */
static bool run_until(uint64_t job, uint64_t end_ms)
{
	struct job_info info;

	for (unsigned i = 0; now_ms() < end_ms; i++) {
		assert_int_equal(namespace_next_job(tree(), job - 1, &info), 0);
		if (info.ended_ms)
			return true;
		if (i % 16 == 0)
			heartbeat(0, NULL, 0);
		sim_run(f.loop, 50);
	}
	return false;
}

/* The jobs continue when the worker has registered. */
static void restart_master(void)
{
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	while (!f.master.ready)
		sim_run(f.loop, 10);
	sim_run(f.loop, 200); /* The clients notice. */
}

static void fail_over(void)
{
	restart_master();
	worker_register(0);
}

/* Returns the number of failovers. */
static unsigned finish(uint64_t job, bool with_failovers)
{
	uint64_t end_ms = now_ms();

	for (unsigned n = 0; n < TERMS_MAX; n++) {
		end_ms += TERM_MS;
		if (run_until(job, end_ms)) {
			look_at(job);
			assert_string_equal(f.error, "");
			assert_string_equal(f.state, "done");
			return with_failovers ? n : 0;
		}
		if (with_failovers)
			fail_over();
	}
	fail_msg("the job has not ended after %d s", TERMS_MAX * 10);
	return 0;
}

/* Makes the mount writable, and limits the requests of jobs. */
static void set_options(const char *limit)
{
	const struct mount_option options[] = {
		{ .key = str(WRITABLE_OPTION), .value = str("true") },
		{ .key = str("acached.background-requests"),
		  .value = str(limit) },
	};
	const struct update_mount_request req = {
		.origin = { 9, ++f.sequence },
		.path = str("/data"),
		.options = { options, ARRAY_SIZE(options) },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(update_mount), &f.pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
}

static void prepare(const struct scenario *s)
{
	if (s->lists_recursively)
		fake_ufs_set_recursive(f.bucket);
	else
		fake_ufs_set_distant(f.bucket);
	for (unsigned i = 0; i < s->files; i++)
		fake_ufs_put(f.bucket, key_of(s->shape, i), 10);
	fail_over(); /* opens the storage again */
	if (s->is_known)
		finish(submit("loadMetadata", TREE, true), false);
	if (s->network_ms > 1)
		set_options(strcmp(s->kind, "load") == 0 ? "6" : "24");
	set_latencies(s->storage_ms, s->network_ms);
}

/* Of every 100 files, one is removed behind acached's back. */
static bool is_removed(const struct scenario *s, unsigned i)
{
	return s->is_known && strcmp(s->kind, "loadMetadata") == 0 &&
	       i % 100 == 7;
}

static struct outcome run(const struct scenario *s, bool with_failovers)
{
	const bool moves = strcmp(s->kind, MOVE_JOB) == 0;
	const bool copies = moves || strcmp(s->kind, COPY_JOB) == 0;
	unsigned files = s->files;
	struct outcome o;
	uint64_t job;

	prepare(s);
	for (unsigned i = 0; i < s->files; i++) {
		if (is_removed(s, i))
			fake_ufs_remove(f.bucket, key_of(s->shape, i));
		files -= is_removed(s, i);
	}
	o.requests = requests();
	job = copies ? submit_copy(s->kind, TREE, "/to")
		     : submit(s->kind, TREE, true);
	o.failovers = finish(job, with_failovers);
	o.requests = requests() - o.requests;

	assert_int_equal(f.files, files);
	assert_int_equal(f.done, files);
	for (unsigned i = 0; i < s->files; i++)
		assert_int_equal(
			exists(copies ? "/to" : TREE, key_of(s->shape, i)),
			!is_removed(s, i));
	if (strcmp(s->kind, "load") == 0)
		assert_int_equal(f.workers[0].has.used, files);
	assert_int_equal(exists(TREE, "t/"), !moves);
	set_latencies(0, 1);
	return o;
}

static void compare(struct scenario s)
{
	const struct outcome calm = run(&s, false);
	struct outcome disturbed;

	teardown(NULL);
	setup(NULL);
	disturbed = run(&s, true);
	print_message("%s, shape %d: %u requests, and %u with %u failovers\n",
		      s.kind, s.shape, (unsigned)calm.requests,
		      (unsigned)disturbed.requests, disturbed.failovers);
	assert_true(disturbed.failovers >= 3);
	assert_true(disturbed.requests * 10 <= calm.requests * 13);
}

/* The storage is slow, so listings take most of the time. */
#define LISTING_TEST(name, kind, shape, files, known, recursive)              \
	static void name(void **)                                             \
	{                                                                     \
		compare((struct scenario){ kind, shape, files, 400, 1, known, \
					   recursive });                      \
	}

/* The network is slow, so calls to the worker take most of the time. */
#define DATA_TEST(name, kind, shape)                                       \
	static void name(void **)                                          \
	{                                                                  \
		compare((struct scenario){ kind, shape, 3000, 0, 40, true, \
					   false });                       \
	}

LISTING_TEST(a_flat_tree_is_listed, "loadMetadata", FLAT, 2500, false, false)
LISTING_TEST(a_wide_tree_is_listed, "loadMetadata", WIDE, 8000, false, false)
LISTING_TEST(a_deep_tree_is_listed, "loadMetadata", DEEP, 8000, false, false)
LISTING_TEST(a_flat_tree_is_synced, "loadMetadata", FLAT, 2500, true, false)
LISTING_TEST(a_wide_tree_is_synced, "loadMetadata", WIDE, 8000, true, false)
LISTING_TEST(a_deep_tree_is_synced, "loadMetadata", DEEP, 8000, true, false)
LISTING_TEST(a_tree_is_synced_in_groups, "loadMetadata", WIDE, 8000, true, true)
LISTING_TEST(a_load_lists_a_flat_tree, "load", FLAT, 2500, false, true)
LISTING_TEST(a_copy_lists_a_flat_tree, COPY_JOB, FLAT, 2500, false, true)
DATA_TEST(a_flat_tree_is_loaded, "load", FLAT)
DATA_TEST(a_deep_tree_is_loaded, "load", DEEP)
DATA_TEST(a_wide_tree_is_copied, COPY_JOB, WIDE)
DATA_TEST(a_flat_tree_is_moved, MOVE_JOB, FLAT)
DATA_TEST(a_deep_tree_is_moved, MOVE_JOB, DEEP)

static void rename_to(const char *from, const char *to)
{
	const struct rename_request req = { .origin = { 9, ++f.sequence },
					    .from = { 1, bytes(from) },
					    .to = { 1, bytes(to) } };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req, on_any);
	assert_int_equal(await(), 0);
}

static const struct scenario slow_load = { "load", WIDE, 3000, 0,
					   40,     true, false };

/* One rename is in the checkpoint, one only in the log, and one comes later. */
static void no_rename_hides_a_file(void **)
{
	uint64_t job;

	prepare(&slow_load);
	job = submit("load", TREE, true);
	assert_false(run_until(job, now_ms() + 2000));
	rename_to(TREE "/01499", TREE "/00000/first");
	assert_false(run_until(job, now_ms() + TERM_MS));
	rename_to(TREE "/01498", TREE "/00001/second");
	fail_over();
	rename_to(TREE "/01497/f02994", TREE "/00002/third");
	finish(job, true);
	assert_int_equal(f.done, 3000); /* The check would not count them. */
	assert_int_equal(f.workers[0].has.used, 3000);
	assert_true(f.workers[0].loads < 3000 * 13 / 10);
}

static void a_list_of_paths_is_continued(void **)
{
	static char text[1500][24];
	static schema_bytes paths[1500];
	uint64_t job;

	prepare(&slow_load);
	for (unsigned i = 0; i < ARRAY_SIZE(paths); i++) {
		snprintf(text[i], sizeof(text[i]), TREE "/%05u%s", i,
			 i % 500 == 499 ? "/missing" : "");
		paths[i] = bytes(text[i]);
	}
	job = submit_words("load", "a list", paths, ARRAY_SIZE(paths));
	for (unsigned n = 0; !run_until(job, now_ms() + TERM_MS); n++) {
		assert_true(n < TERMS_MAX);
		fail_over();
	}
	look_at(job);
	assert_int_equal(f.failed, 3);
	assert_non_null(strstr(f.error, "00499/missing"));
	assert_int_equal(f.done, 2994);
	assert_int_equal(f.workers[0].has.used, 2994);
	assert_true(f.workers[0].loads < 2994 * 13 / 10);
}

/* A source that has changed since an earlier leader copied it must stay. */
static void a_move_keeps_a_file_that_has_changed(void **)
{
	uint64_t job;

	prepare(&(struct scenario){ MOVE_JOB, FLAT, 1000, 0, 40, true, false });
	job = submit_copy(MOVE_JOB, TREE, "/to");
	assert_false(run_until(job, now_ms() + 5000));
	assert_true(exists("/to", "t/f00000"));
	fail_over();
	fake_ufs_put(f.bucket, "t/f00000", 11);
	stat_path(TREE "/f00000", true);
	assert_true(run_until(job, now_ms() + 10 * TERM_MS));
	look_at(job);
	assert_int_equal(f.failed, 1);
	assert_non_null(strstr(f.error, "f00000 was not removed"));
	assert_true(exists(TREE, "t/f00000"));
	assert_false(exists(TREE, "t/f00001"));
}

static void rename_entry(const char *from, const char *to)
{
	const struct rename_request req = { .origin = { 9, ++f.sequence },
					    .from = { 1, bytes(from) },
					    .to = { 1, bytes(to) } };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req, on_any);
	assert_int_equal(await(), 0);
}

static bool has_xattrs(const char *path)
{
	const uint64_t id = stat_path(path, false);
	uint32_t place = 0;
	struct xattr x;

	return namespace_next_xattr(tree(), id, &place, &x);
}

/* The files of the two directories differ only in their IDs. */
static void a_move_keeps_the_twin_of_a_copied_file(void **)
{
	uint64_t job;

	prepare(&(struct scenario){ MOVE_JOB, FLAT, 1000, 0, 40, true, false });
	finish(submit_copy(COPY_JOB, TREE, "/twin"), false);
	finish(submit_copy(COPY_JOB, TREE, "/from"), false);
	job = submit_copy(MOVE_JOB, "/from", "/to");
	while (!exists("/to", "t/f00000"))
		assert_false(run_until(job, now_ms() + 1));
	restart_master();
	rename_entry("/from", "/aside");
	rename_entry("/twin", "/from");
	worker_register(0);
	assert_true(run_until(job, now_ms() + 20 * TERM_MS));
	look_at(job);
	assert_true(exists("/from", "t/f00000"));
	assert_non_null(strstr(f.error, "already exists"));
	finish(submit_copy(MOVE_JOB, "/from", "/last"), false);
	assert_false(has_xattrs("/last/f00000"));
}

/* The default ACL gives the copies another mode than their sources have. */
static void a_move_into_a_shared_directory_is_continued(void **)
{
	static const unsigned char for_the_group[] = {
		2, 0, 0, 0, 1, 0, 7,  0, 0, 0, 0, 0, 4, 0,
		7, 0, 0, 0, 0, 0, 32, 0, 0, 0, 0, 0, 0, 0,
	};
	struct set_xattr_request req = {
		.at = { 1, bytes("/") },
		.xattr = { bytes(ACL_DEFAULT_NAME),
			   { for_the_group, sizeof(for_the_group) } },
	};
	uint64_t job;

	prepare(&(struct scenario){ MOVE_JOB, FLAT, 1000, 0, 40, true, false });
	req.origin = (struct origin){ 9, ++f.sequence };
	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(set_xattr), &f.pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
	job = submit_copy(MOVE_JOB, TREE, "/to");
	assert_false(run_until(job, now_ms() + 5000));
	fail_over();
	finish(job, false);
	assert_false(exists(TREE, "t/"));
}

static const struct scenario slow_listing = {
	"loadMetadata", FLAT, 1000, 400, 1, false, false
};

static void assert_all_listed(uint64_t job)
{
	finish(job, false);
	assert_int_equal(f.files, slow_listing.files);
	for (unsigned i = 0; i < slow_listing.files; i++)
		assert_true(exists(TREE, key_of(FLAT, i)));
}

static void on_restarted(struct journal_req *,
			 const struct namespace_result *res)
{
	assert_int_equal(res->code, 0);
}

/* A leader of release 0.8.0 starts the listing anew, and writes no notes. */
static void another_listing_voids_the_note(void **)
{
	struct journal_record r = { .type = JOURNAL_learn,
				    .learn.first = true };
	struct journal_req req;
	uint64_t job;

	prepare(&slow_listing);
	job = submit("loadMetadata", TREE, true);
	assert_false(run_until(job, now_ms() + TERM_MS));
	restart_master();
	r.learn.dir = stat_path(TREE, false);
	journal_submit(f.master.master->journal, &r, &req, on_restarted);
	sim_run(f.loop, 100);
	worker_register(0);
	assert_all_listed(job);
}

static void a_refused_token_starts_the_listing_anew(void **)
{
	uint64_t job;

	prepare(&slow_listing);
	job = submit("loadMetadata", TREE, true);
	assert_false(run_until(job, now_ms() + TERM_MS));
	restart_master();
	sim_run(f.loop, SECOND_MS); /* for the probe of the mount */
	fake_ufs_fail(f.bucket, 0, 1, -EINVAL);
	worker_register(0);
	assert_all_listed(job);
	assert_int_equal(fake_ufs_numbers(f.bucket)->failed, 1);
}

static uint64_t journal_records(void)
{
	struct journal_numbers n;

	journal_numbers(f.master.master->journal, &n);
	return n.records;
}

/* The worker sends no heartbeat, so the job keeps polling for its report. */
static void waiting_for_reports_writes_no_notes(void **)
{
	uint64_t job, before;

	prepare(&(struct scenario){ "load", FLAT, 10, 0, 1, true, false });
	job = submit("load", TREE, true);
	sim_run(f.loop, 2 * SECOND_MS);
	before = journal_records();
	sim_run(f.loop, 2 * SECOND_MS);
	assert_in_range(journal_records() - before, 0, 2);
	look_at(job);
	assert_string_equal(f.state, "running");
	finish(job, false);
}

/* The worker comes back as a new process with an empty cache. */
static void restart_cluster(void)
{
	struct fake_worker *w = &f.workers[0];
	const schema_str address = str(w->address);
	const uint8_t uuid[16] = { 1 };
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { &address, 1 },
		.host = str("elsewhere"),
		.capacity = 1 << 30,
		.life = 77,
	};

	restart_master();
	map_close(&w->has);
	map_init(&w->has);
	begin(&f.pending);
	rpc_call(w->master, RPC_MASTER_METHOD(register_worker), &f.pending,
		 &req, on_any);
	assert_int_equal(await(), 0);
}

static void lost_caches_void_a_note_of_loading(void **)
{
	uint64_t job;

	prepare(&slow_load);
	job = submit("load", TREE, true);
	while (f.workers[0].has.used < 1500)
		assert_false(run_until(job, now_ms() + SECOND_MS));
	restart_cluster();
	finish(job, false);
	assert_int_equal(f.workers[0].has.used, slow_load.files);
}

static void lost_caches_void_a_note_of_waiting(void **)
{
	uint64_t job;

	prepare(&(struct scenario){ "load", FLAT, 10, 0, 1, true, false });
	job = submit("load", TREE, true);
	sim_run(f.loop, 2 * SECOND_MS);
	restart_cluster();
	finish(job, false);
	assert_int_equal(f.workers[0].has.used, 10);
}

static void an_old_note_starts_the_listing_anew(void **)
{
	uint64_t job;

	prepare(&slow_listing);
	job = submit("loadMetadata", TREE, true);
	assert_false(run_until(job, now_ms() + TERM_MS));
	sim_master_crash(&f.master);
	fake_ufs_put(f.bucket, "t/early", 10);
	sim_run(f.loop, 120 * SECOND_MS);
	sim_master_start(&f.master);
	while (!f.master.ready)
		sim_run(f.loop, 10);
	worker_register(0);
	finish(job, false);
	assert_true(exists(TREE, "t/early"));
}

static void forgetting_starts_the_listing_anew(void **)
{
	struct last_use *use;
	uint64_t job, dir;

	prepare(&slow_listing);
	job = submit("loadMetadata", TREE, true);
	assert_false(run_until(job, now_ms() + TERM_MS));
	restart_master();
	fake_ufs_put(f.bucket, "t/early", 10);
	use = &f.master.master->term->loader.use;
	dir = stat_path(TREE, false);
	last_use_set(use, dir, USE_FORGETTING);
	worker_register(0);
	assert_false(run_until(job, now_ms() + 4 * SECOND_MS));
	last_use_unset(use, dir, USE_FORGETTING);
	finish(job, false);
	assert_true(exists(TREE, "t/early"));
}

TEST_MAIN(TEST_WITH(a_flat_tree_is_listed), TEST_WITH(a_wide_tree_is_listed),
	  TEST_WITH(a_deep_tree_is_listed), TEST_WITH(a_flat_tree_is_synced),
	  TEST_WITH(a_wide_tree_is_synced), TEST_WITH(a_deep_tree_is_synced),
	  TEST_WITH(a_tree_is_synced_in_groups),
	  TEST_WITH(a_load_lists_a_flat_tree),
	  TEST_WITH(a_copy_lists_a_flat_tree), TEST_WITH(a_flat_tree_is_loaded),
	  TEST_WITH(a_deep_tree_is_loaded), TEST_WITH(a_wide_tree_is_copied),
	  TEST_WITH(a_flat_tree_is_moved), TEST_WITH(a_deep_tree_is_moved),
	  TEST_WITH(no_rename_hides_a_file),
	  TEST_WITH(a_list_of_paths_is_continued),
	  TEST_WITH(a_move_keeps_a_file_that_has_changed),
	  TEST_WITH(a_move_keeps_the_twin_of_a_copied_file),
	  TEST_WITH(a_move_into_a_shared_directory_is_continued),
	  TEST_WITH(another_listing_voids_the_note),
	  TEST_WITH(a_refused_token_starts_the_listing_anew),
	  TEST_WITH(waiting_for_reports_writes_no_notes),
	  TEST_WITH(lost_caches_void_a_note_of_loading),
	  TEST_WITH(lost_caches_void_a_note_of_waiting),
	  TEST_WITH(an_old_note_starts_the_listing_anew),
	  TEST_WITH(forgetting_starts_the_listing_anew))
