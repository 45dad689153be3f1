/*
 * Counts the calls that a client makes for lookups in random order.  It caches
 * names as a mountpoint does, and a real master runs on the simulated network.
 */

#include "lib/test.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "client/names/name_prefetch.h"
#include "client/operations.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "runtime/report/metrics.h"

#define URI "fake://bucket"

enum { SESSION = 7, FILES = 20000, STRIDE = 7919 /* a prime */ };

static const uint8_t key[32] = "the key of a simulated cluster";

static struct fixture {
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum masters;
	struct loop *loop;
	struct client *client;
	struct leases *leases;
	struct names names;
	struct name_prefetch *prefetch;

	struct cluster_call call;
	bool done;
	uint64_t root, dir, id; /* the last two are of the lookup */
	const char *name;
	unsigned per_dir;
	uint64_t lookups, pages_before;
} f;

static void on_done(struct cluster_call *, int code, const void *)
{
	assert_int_equal(code, 0);
	f.done = true;
}

static void run(struct client_operation operation, cluster_done_fn done)
{
	f.done = false;
	client_run(f.client, &f.call, operation, done);
	for (unsigned ms = 0; !f.done; ms++) {
		assert_true(ms < 40000);
		sim_run(f.loop, 1);
	}
}

static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	const struct lookup_reply *r = reply;

	on_done(call, code, reply);
	f.id = r->attr.id;
	names_put(&f.names, f.dir, f.name, strlen(f.name), &r->attr,
		  leases_stamp_entry(f.leases, f.dir, &r->attr, r->leased,
				     r->change));
	name_prefetch_note_lookup(f.prefetch, f.dir, r);
}

static uint64_t look_up(uint64_t dir, const char *name)
{
	struct known_name k;

	if (names_get(&f.names, dir, name, strlen(name), &k) &&
	    leases_is_valid(f.leases, k.attr.id, k.stamp))
		return k.attr.id;
	f.dir = dir;
	f.name = name;
	f.lookups++;
	run(client_lookup(dir, name, strlen(name), 0, SESSION), on_lookup);
	return f.id;
}

static uint64_t look_up_file(unsigned i)
{
	char dir[16], name[16];

	snprintf(dir, sizeof(dir), "d%u", i / f.per_dir);
	snprintf(name, sizeof(name), "f%05u", i);
	return look_up(look_up(f.root, dir), name);
}

static uint64_t pages(void)
{
	return metric_value_for(METRIC_calls_made,
				RPC_MASTER_METHOD(list)->name) -
	       f.pages_before;
}

static void reset_counts(void)
{
	sim_run(f.loop, 100);
	f.pages_before += pages();
	f.lookups = 0;
}

/* Looks up the first `n` files of a shuffled order. */
static void epoch(unsigned n)
{
	reset_counts();
	for (unsigned i = 0; i < n; i++)
		assert_true(look_up_file(i * STRIDE % FILES));
	sim_run(f.loop, 100);
}

static bool on_changed(void *, uint64_t)
{
	return true;
}

static void on_relisted(void *, uint64_t)
{
}

/* The master knows all files, and the client has `memory` for their names. */
static void start(unsigned per_dir, size_t memory)
{
	char path[40];

	f.per_dir = per_dir;
	names_init(&f.names, &(struct region_options){ .memory = memory });
	for (unsigned i = 0; i < FILES; i++) {
		snprintf(path, sizeof(path), "d%u/f%05u", i / per_dir, i);
		fake_ufs_put(f.bucket, path, 1);
	}
	run(client_mount(&(struct client_mount){ .path = "/m", .uri = URI }),
	    on_done);
	for (unsigned i = 0; i < FILES / per_dir; i++) {
		snprintf(path, sizeof(path), "/m/d%u", i);
		run(client_list(
			    &(struct client_list){ .path = path, .limit = 1 }),
		    on_done);
	}
	f.root = look_up(1, "m");
}

static int setup(void **)
{
	const char *const masters[] = { sim_address(1), NULL };

	f = (struct fixture){ .loop = sim_new(), .net = sim_net_new(1) };
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.masters, 1, f.loop, f.net, key);
	f.client = client_new(
		f.loop, &(struct client_options){
				.masters = masters,
				.identity = { .role = RPC_CLIENT, .key = key },
			});
	f.leases = leases_new(f.loop, &(struct leases_options){
					      .client = f.client,
					      .session = SESSION,
					      .changed = on_changed,
					      .relisted = on_relisted,
				      });
	f.prefetch = name_prefetch_new(&(struct name_prefetch_options){
		.client = f.client,
		.leases = f.leases,
		.session = SESSION,
		.names = &f.names,
	});
	sim_run(f.loop, 100);
	return 0;
}

static void on_closed(void *)
{
}

static int teardown(void **)
{
	name_prefetch_free(f.prefetch);
	leases_close(f.leases, true, on_closed);
	sim_run(f.loop, 300);
	client_close(f.client);
	sim_run(f.loop, 100);
	names_close(&f.names);
	sim_quorum_close(&f.masters);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

static void each_directory_costs_a_few_calls(void **)
{
	start(1000, NAMES_MEMORY);
	epoch(FILES);
	assert_int_equal(pages(), FILES / 1000);
	assert_in_range(f.lookups, 1, 5 * FILES / 1000);
	epoch(FILES);
	assert_int_equal(f.lookups + pages(), 0);
}

static void a_flat_directory_is_fetched_as_it_is_used(void **)
{
	start(FILES, NAMES_MEMORY);
	epoch(5);
	assert_int_equal(pages(), 1);
	epoch(FILES);
	assert_int_equal(pages(), FILES / 1000 - 1);
	assert_in_range(f.lookups, 1, 5 * FILES / 1000);
	epoch(FILES);
	assert_int_equal(f.lookups + pages(), 0);

	/* One name after another is invalidated. */
	for (unsigned i = 0; i < 300; i++) {
		leases_invalidate(f.leases, look_up_file(i));
		sim_run(f.loop, 2);
		look_up_file(i);
	}
	assert_in_range(pages(), 1, 10);
}

static void a_small_cache_gets_few_pages(void **)
{
	start(1000, 256 << 10);
	epoch(2000);
	assert_true(f.lookups > 1000);
	assert_in_range(pages(), 1, f.lookups / 30);
}

static void make(const char *path, uint32_t type)
{
	run(client_create(&(struct client_create){
		    .at = { 1, path }, .mode = type | 0755, .parents = true }),
	    on_done);
}

static void a_page_delays_no_writer_in_a_subdirectory(void **)
{
	static const char *const files[] = { "out/1", "out/2", "out/3",
					     "out/4" };
	uint64_t out, before;

	names_init(&f.names, &(struct region_options){ .memory = 1 << 20 });
	make("out/sub", S_IFDIR);
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		make(files[i], S_IFREG);
	out = look_up(1, "out");
	for (size_t i = 0; i < 3; i++)
		look_up(out, files[i] + strlen("out/"));
	reset_counts();

	before = metric_value(METRIC_invalidations);
	make("out/sub/new", S_IFREG);
	assert_int_equal(metric_value(METRIC_invalidations), before);
	look_up(out, "4");
	assert_int_equal(f.lookups, 0);
	look_up(out, "sub");
	assert_int_equal(f.lookups, 1);

	run(client_remove((struct client_at){ 1, "out/4" }, REMOVE_ALL),
	    on_done);
	assert_int_equal(look_up(out, "4"), 0);
}

/* A lookup can see a change before its invalidation arrives, and before a page
 * that was made earlier. */
static void a_page_does_not_undo_a_newer_lookup(void **)
{
	const struct attr newer = { .id = 1 << 30 };
	struct known_name k;
	uint64_t dir;

	start(FILES, NAMES_MEMORY);
	look_up_file(0);
	dir = look_up(f.root, "d0");
	assert_non_null(names_get(&f.names, dir, "f00000", 6, &k));
	k.stamp.position++;
	names_put(&f.names, dir, "f00000", 6, &newer, k.stamp);
	epoch(FILES);
	assert_int_equal(look_up_file(0), newer.id);
}

static void it_may_be_freed_with_a_page_in_flight(void **)
{
	const struct lookup_reply found = { .attr.id = 99,
					    .change = 1,
					    .leased = 1 };

	names_init(&f.names, &(struct region_options){ .memory = 1 << 20 });
	for (unsigned i = 0; i < 3; i++)
		name_prefetch_note_lookup(f.prefetch, 1, &found);
}

TEST_MAIN(TEST_WITH(each_directory_costs_a_few_calls),
	  TEST_WITH(a_flat_directory_is_fetched_as_it_is_used),
	  TEST_WITH(a_small_cache_gets_few_pages),
	  TEST_WITH(a_page_delays_no_writer_in_a_subdirectory),
	  TEST_WITH(a_page_does_not_undo_a_newer_lookup),
	  TEST_WITH(it_may_be_freed_with_a_page_in_flight))
