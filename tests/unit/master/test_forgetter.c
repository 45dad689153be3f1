/* A master at its memory limit: what it forgets, what it keeps, and what it
 * refuses. */
#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/format.h"
#include "master/metadata/tree_walk.h"
#include "master/state/state.h"
#include "runtime/memory/job_memory.h"

enum { LIMIT = 8 << 20, FILES = 1000, DIRS = 90 };

/* Long names fill the namespace with fewer entries: about 45,000. */
#define PAD "-padding-padding-padding-padding-padding-padding"
#define END PAD PAD

static struct term *term(void)
{
	return f.master.master->term;
}

static struct namespace *tree(void)
{
	return journal_namespace(term()->o.journal);
}

static void on_any(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

#define CALL(name, ...)                                             \
	(begin(),                                                   \
	 rpc_call(f.client, RPC_MASTER_METHOD(name), &f.pending,    \
		  &(struct name##_request){ __VA_ARGS__ }, on_any), \
	 await())

static const char *dir_path(int dir)
{
	static char path[32];

	snprintf(path, sizeof(path), "/m/%05d", dir);
	return path;
}

static void put_tree(int dirs, int files)
{
	char path[256];

	for (int i = 0; i < dirs * files; i++) {
		snprintf(path, sizeof(path), "%05d/%04d" END, i / files,
			 i % files);
		fake_ufs_put(f.bucket, path, 1);
	}
}

static void restart(uint64_t limit)
{
	sim_master_stop(&f.master);
	f.master.memory_limit = limit;
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
}

static void start_limited(void)
{
	restart(LIMIT);
	assert_int_equal(mount("/m"), 0);
}

/* 0 if the path is not known. */
static uint64_t id_of(const char *path)
{
	struct inode_view v;
	size_t rest;

	return namespace_find(tree(), path, strlen(path), &v, &rest) ? 0 : v.id;
}

static uint32_t known_files(int dir)
{
	return namespace_count_children(tree(), id_of(dir_path(dir)));
}

/* Returns the first error. */
static int walk(int from, int to)
{
	for (int dir = from; dir < to; dir++) {
		if (list(dir_path(dir)))
			return f.code;
		assert_int_equal(f.n, FILES);
		assert_in_range(namespace_memory(tree()).image, 0,
				LIMIT + LIMIT / 8);
	}
	return 0;
}

static void the_least_recently_used_go_first(void **)
{
	int dir = 0;

	put_tree(DIRS, FILES);
	start_limited();
	while (memory_limit_used(&term()->loader.memory) < LIMIT / 100 * 76) {
		assert_int_equal(walk(dir, dir + 1), 0);
		sim_run(f.loop, 1000);
		dir++;
	}
	assert_int_equal(walk(0, 1), 0);
	sim_run(f.loop, 10000);
	assert_int_equal(term()->forgetter.forgotten, 0);
	for (; !term()->forgetter.forgotten; dir++)
		assert_int_equal(walk(dir, dir + 1), 0);
	sim_run(f.loop, 1000);
	assert_int_equal(known_files(0), FILES);
	assert_int_equal(known_files(1), 0);
	assert_int_equal(known_files(dir - 1), FILES);

	assert_int_equal(walk(0, DIRS), 0);
	assert_true(term()->forgetter.forgotten > DIRS * FILES / 3);
	namespace_check(tree());
}

static void recursive_listings_obey_the_limit(void **)
{
	enum { SMALL = 50, N = 1500 };

	fake_ufs_set_recursive(f.bucket);
	put_tree(N, SMALL);
	start_limited();
	assert_int_equal(list("/m"), 0);
	for (int dir = 0; dir < N; dir++) {
		assert_int_equal(list(dir_path(dir)), 0);
		assert_int_equal(f.n, SMALL);
		assert_in_range(namespace_memory(tree()).image, 0,
				LIMIT + LIMIT / 8);
	}
	assert_int_not_equal(term()->forgetter.forgotten, 0);
	/* Once forgetting has begun, each directory takes a request. */
	assert_in_range(n_lists(), N * SMALL / 1000, N * 2 / 3);
}

static void entries_in_use_stay(void **)
{
	uint64_t cached, open, dataset, seen;

	put_tree(DIRS, FILES);
	start_limited();
	assert_int_equal(walk(0, 4), 0);
	cached = id_of("/m/00000/0007" END);
	open = id_of("/m/00001/0007" END);
	dataset = id_of("/m/00002");
	seen = id_of("/m/00003");
	holders_add(&f.master.master->reports.holders, cached, 1);
	assert_int_equal(CALL(keep_entries, { &open, 1 }, { &dataset, 1 }), 0);
	assert_int_equal(CALL(list, .id = seen), 0);

	assert_int_equal(walk(4, DIRS), 0);
	assert_int_equal(getattr(cached), 0);
	assert_int_equal(known_files(0), 1);
	assert_int_equal(getattr(open), 0);
	assert_int_equal(known_files(1), 1);
	assert_int_equal(known_files(2), FILES);
	assert_int_equal(known_files(3), 0);
	assert_int_equal(CALL(list, .id = seen), 0);
	assert_int_equal(known_files(3), FILES);
}

static void a_listing_goes_on_after_its_entries_were_forgotten(void **)
{
	struct list_request req = { .path = bytes("/m/00000"),
				    .after_name = bytes("0009" END) };

	put_tree(DIRS, FILES);
	start_limited();
	assert_int_equal(list_after("/m/00000", 0, 10, false), 0);
	req.after = f.id;
	assert_int_equal(walk(1, DIRS), 0);
	assert_int_equal(known_files(0), 0);
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &req, on_list);
	assert_int_equal(await(), 0);
	assert_int_equal(f.n, FILES - 10);
	assert_memory_equal(f.names[0], "0010-", 5);
}

static int create_dir(const char *path)
{
	return CALL(create, .origin = { 9, ++f.sequence },
		    .at = { NAMESPACE_ROOT, bytes(path) },
		    .mode = S_IFDIR | 0755);
}

/* Runs the master until it has submitted a record for /m/00000. */
static void run_until_forgetting(void)
{
	const uint64_t dir = id_of("/m/00000");

	sim_disk_delay(f.master.disk, 50);
	for (int i = 0; !last_use_has(&term()->loader.use, dir, USE_FORGETTING);
	     i++) {
		assert_true(i < 30000);
		sim_run(f.loop, 1);
	}
}

static void fill_writable_mount(void)
{
	const struct mount_option writable = { .key = str(WRITABLE_OPTION),
					       .value = str("true") };

	put_tree(DIRS, FILES);
	restart(LIMIT);
	assert_int_equal(mount_with("/m", URI, &writable, 1), 0);
	for (int dir = 0;
	     !memory_limit_reached(&term()->loader.memory, MEMORY_FORGET_FILES);
	     dir++)
		assert_int_equal(walk(dir, dir + 1), 0);
	run_until_forgetting();
}

static void a_name_that_is_being_forgotten_is_not_free(void **)
{
	fill_writable_mount();
	assert_int_equal(create_dir("/m/00000/0007" END), -EEXIST);
}

static void no_id_is_given_out_while_it_is_being_forgotten(void **)
{
	fill_writable_mount();
	assert_int_equal(stat_path("/m/00000/0007" END, false), 0);
	sim_run(f.loop, 1000);
	assert_int_equal(getattr(f.id), 0);
}

static void on_walk(struct tree_walk *)
{
}

/* A job can start while a record that does not know of it is in flight. */
static void a_walk_misses_nothing_that_is_being_forgotten(void **)
{
	struct tree_walk w = { .go_on = on_walk };
	struct inode_view v;
	int n = 0, rv;

	fill_writable_mount();
	w.loader = &term()->loader;
	tree_walk_start(&w, id_of("/m/00000"));
	for (int i = 0; (rv = tree_walk_next(&w, &v)); i++) {
		assert_true(i < 30000 && (rv == 1 || rv == -EAGAIN));
		n += rv == 1;
		sim_run(f.loop, 1);
	}
	tree_walk_close(&w);
	assert_int_equal(n, FILES);
}

static void directories_go_if_no_client_has_their_ids(void **)
{
	enum { TOPS = 70, EARLY = 0, OLD_CLIENT = 20, TRANSIENT };
	uint64_t dir, used;
	char path[256];

	for (int i = 0; i < TOPS * FILES; i++) {
		snprintf(path, sizeof(path), "%05d/%04d" END "/f", i / FILES,
			 i % FILES);
		fake_ufs_put(f.bucket, path, 1);
	}
	start_limited();
	assert_int_equal(walk(0, 2), 0);
	assert_int_equal(CALL(list, .id = id_of(dir_path(EARLY)),
			      .transient_dirs = true),
			 0);
	assert_int_equal(walk(2, TRANSIENT + 1), 0);
	assert_int_equal(CALL(list, .id = id_of(dir_path(OLD_CLIENT))), 0);
	dir = id_of(dir_path(TRANSIENT));
	used = id_of("/m/00021/0007" END);
	assert_int_equal(CALL(list, .id = dir, .transient_dirs = true), 0);
	assert_int_equal(CALL(lookup, .parent = dir, .name = bytes("0007" END)),
			 0);

	assert_int_equal(walk(TRANSIENT + 1, TOPS), 0);
	term()->loader.memory.target =
		0; /* so that the order does not matter */
	sim_run(f.loop, 3 * NEEDED_IDLE_MS);
	assert_int_equal(known_files(EARLY), FILES);
	assert_int_equal(known_files(OLD_CLIENT), FILES);
	assert_int_equal(known_files(TRANSIENT), 1);
	assert_int_equal(getattr(used), 0);
	assert_int_equal(known_files(1), 0);
	assert_int_equal(stat_path("/m/00001/0007" END "/f", false), 0);
}

/* The mount itself learns the first page of a bucket. */
static void directories_go_from_the_root_of_a_bucket(void **)
{
	put_tree(3, 1);
	fake_ufs_set_distant(f.bucket);
	start_limited();
	term()->loader.memory.target = 0;
	assert_int_equal(list("/m"), 0);
	sim_run(f.loop, 2 * NEEDED_WARM_UP_MS);
	assert_int_equal(id_of(dir_path(0)), 0);
}

/* ---- visited directories ---- */

enum { SESSION = 7, VISITED = 3, ROUNDS_S = 40 };

static struct {
	struct renew_request next;
	uint64_t asked, recalled[LEASE_BATCH], dirs[VISITED];
} mountpoint;

static void on_renewed(struct rpc_pending *p, int code, const void *reply)
{
	const struct renew_reply *r = reply;

	assert_int_equal(code, 0);
	for (size_t i = 0; i < r->recalled.n; i++)
		mountpoint.recalled[i] = r->recalled.at[i];
	mountpoint.next.unused =
		(schema_u64_array){ mountpoint.recalled, r->recalled.n };
	mountpoint.next.heard = mountpoint.next.done = r->position;
	mountpoint.asked = r->census;
	end(p, code);
}

static void renew(void)
{
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(renew), &f.pending,
		 &mountpoint.next, on_renewed);
	await();
}

/* It gives back all recalled leases. */
static void run_mountpoint(unsigned seconds, bool answers)
{
	const uint64_t until_ms =
		loop_now_ms(f.loop) + seconds * UINT64_C(1000);

	while (loop_now_ms(f.loop) < until_ms) {
		if (answers)
			mountpoint.next.census = mountpoint.asked;
		renew();
	}
}

static void visit(int dir, uint64_t session)
{
	const uint64_t top = id_of("/m");

	assert_int_equal(CALL(lookup, .parent = top, .session = session,
			      .name = bytes(dir_path(dir) + 3)),
			 0);
	mountpoint.dirs[dir] = id_of(dir_path(dir));
}

static void forget_all_that_may_go(void)
{
	term()->loader.memory.target = 0;
	assert_int_equal(create_dir("/wake"), 0);
}

static void start_mountpoint(uint64_t session)
{
	put_tree(VISITED, 1);
	start_limited();
	rpc_client_close(f.client);
	f.me.role = RPC_FUSE;
	f.client = rpc_client_new(f.loop, SIM_MASTER_TCP, &f.me);
	mountpoint.next = (struct renew_request){ .session = session };
	run_mountpoint(session ? 1 : 0, false);
}

static void visit_all(uint64_t session)
{
	start_mountpoint(session);
	for (int dir = 0; dir < VISITED; dir++)
		visit(dir, session);
	assert_int_equal(CALL(list, .id = mountpoint.dirs[0]), 0);
}

/* A bit for each directory that still has its id. */
static unsigned kept_dirs(void)
{
	unsigned kept = 0;

	for (int dir = 0; dir < VISITED; dir++)
		if (id_of(dir_path(dir)) == mountpoint.dirs[dir])
			kept |= 1U << dir;
	return kept;
}

static void visited_directories_go_unless_held(void **)
{
	const schema_bytes path = bytes("/m/00001");

	visit_all(SESSION);
	forget_all_that_may_go();
	mountpoint.next.held_dirs = (schema_u64_array){ mountpoint.dirs, 1 };
	mountpoint.next.held_paths = (schema_bytes_array){ &path, 1 };
	run_mountpoint(ROUNDS_S, true);
	assert_int_equal(kept_dirs(), 1 | 2);
	assert_int_equal(known_files(0), 0);
	mountpoint.next.held_dirs.n = mountpoint.next.held_paths.n = 0;
	run_mountpoint(2 * ROUNDS_S, true);
	assert_int_equal(kept_dirs(), 0);
}

static void a_held_directory_costs_a_census_a_minute(void **)
{
	unsigned searches = 0;

	visit_all(SESSION);
	forget_all_that_may_go();
	mountpoint.next.held_dirs = (schema_u64_array){ mountpoint.dirs, 2 };
	run_mountpoint(ROUNDS_S, true);
	for (const uint64_t until_ms = loop_now_ms(f.loop) + 300000;
	     loop_now_ms(f.loop) < until_ms; renew()) {
		mountpoint.next.census = mountpoint.asked;
		searches += mountpoint.asked != 0;
	}
	assert_in_range(searches, 1, 5);
	assert_int_equal(kept_dirs(), 1 | 2);
	assert_false(term()->loader.memory.lacks_census);
}

/* A mountpoint of release 0.4.0 never answers. */
static void only_a_census_after_the_last_visit_counts(void **)
{
	visit_all(SESSION);
	forget_all_that_may_go();
	run_mountpoint(ROUNDS_S, false);
	assert_true(term()->loader.memory.lacks_census);
	mountpoint.next.census = mountpoint.asked - (UINT64_C(1) << 32);
	run_mountpoint(ROUNDS_S, false); /* That was for an earlier leader. */
	assert_int_equal(kept_dirs(), 1 | 2 | 4);

	mountpoint.next.census = mountpoint.asked;
	visit(1, 0);
	run_mountpoint(ROUNDS_S, false);
	assert_int_equal(kept_dirs(), 2);
}

static void a_census_waits_for_an_absent_mountpoint(void **)
{
	visit_all(SESSION);
	forget_all_that_may_go();
	sim_run(f.loop, CENSUS_ABSENCE_MS);
	assert_int_equal(kept_dirs(), 1 | 2 | 4);
	sim_run(f.loop, 4 * NEEDED_IDLE_MS);
	assert_int_equal(kept_dirs(), 0);
}

static unsigned kept_after_leaving(bool unmounted)
{
	visit_all(SESSION);
	forget_all_that_may_go();
	mountpoint.next.leave_ms = 1;
	mountpoint.next.unmounted = unmounted;
	renew();
	sim_run(f.loop, ROUNDS_S * UINT64_C(1000));
	return kept_dirs();
}

static void a_census_waits_for_a_handover(void **)
{
	assert_int_equal(kept_after_leaving(false), 1 | 2 | 4);
}

static void an_unmounted_host_holds_nothing(void **)
{
	assert_int_equal(kept_after_leaving(true), 0);
}

/* As one of release 0.1.0. */
static void a_mountpoint_without_a_session_keeps_all(void **)
{
	visit_all(0);
	forget_all_that_may_go();
	sim_run(f.loop, 2 * CENSUS_ABSENCE_MS);
	assert_int_equal(kept_dirs(), 1 | 2 | 4);
}

static void a_dataset_keeps_nothing_after_its_unmount(void **)
{
	uint64_t root;

	start_mountpoint(0);
	root = id_of("/m");
	assert_int_equal(CALL(keep_entries, .trees = { &root, 1 }), 0);
	for (int dir = 0; dir < VISITED; dir++)
		visit(dir, 0);
	forget_all_that_may_go();
	sim_run(f.loop, NEEDED_REPORT_MS - NEEDED_IDLE_MS);
	assert_int_equal(kept_dirs(), 1 | 2 | 4);
	sim_run(f.loop, ROUNDS_S * UINT64_C(1000));
	assert_int_equal(kept_dirs(), 0);
}

static void directories_of_an_earlier_leader_go_later(void **)
{
	visit_all(SESSION);
	sim_run(f.loop, 2 * LEASE_MS);
	restart(LIMIT);
	forget_all_that_may_go();
	sim_run(f.loop, NEEDED_REPORT_MS - 2 * NEEDED_IDLE_MS);
	assert_int_equal(kept_dirs(), 1 | 2 | 4);
	mountpoint.next.held_dirs = (schema_u64_array){ mountpoint.dirs, 1 };
	run_mountpoint(ROUNDS_S, true);
	assert_int_equal(kept_dirs(), 1);
}

/* ---- workers, jobs and upgrades ---- */

static void on_recorded(struct journal_req *,
			const struct namespace_result *res)
{
	assert_int_equal(res->code, 0);
}

static void submit(struct journal_record *r)
{
	struct journal_req req;

	journal_submit(term()->o.journal, r, &req, on_recorded);
	sim_run(f.loop, 1000);
}

static void add_worker(const char *uuid)
{
	submit(&(struct journal_record){ .type = JOURNAL_worker,
					 .worker.uuid = bytes(uuid) });
}

static void register_worker(uint32_t id)
{
	const schema_str address = str("unix:/not/here");

	workers_register(&term()->workers, id,
			 &(struct register_worker_request){
				 .addresses = { &address, 1 } });
}

/* Worker 1 stays absent, and worker 2 reports to the restarted master. */
static void restart_without_a_worker(int known_dirs)
{
	put_tree(DIRS, FILES);
	assert_int_equal(mount("/m"), 0);
	add_worker("the absent one..");
	add_worker("the present one.");
	for (int dir = 0; dir < known_dirs; dir++)
		assert_int_equal(list(dir_path(dir)), 0);
	restart(LIMIT);
	register_worker(2);
	workers_get(&term()->workers, 2)->reporting = false;
}

static void what_an_absent_worker_may_cache_stays(void **)
{
	restart_without_a_worker(2);
	assert_int_equal(walk(2, DIRS), 0);
	assert_int_equal(known_files(0), FILES);
	assert_int_equal(known_files(1), FILES);
	assert_int_equal(known_files(2), 0);
}

static void a_refusal_names_an_absent_worker_as_its_cause(void **)
{
	restart_without_a_worker(DIRS);
	sim_run(f.loop, MEMORY_PATIENCE_MS);
	assert_int_equal(create_dir("/new"), -ENOSPC);
	assert_non_null(strstr(f.text, "admin removeWorker"));
	assert_int_equal(term()->forgetter.forgotten, 0);

	submit(&(struct journal_record){ .type = JOURNAL_decommission,
					 .decommission.worker = 1 });
	sim_run(f.loop, 2 * NEEDED_IDLE_MS);
	assert_int_equal(create_dir("/new"), 0);
}

static void an_absent_worker_is_given_up_after_an_hour(void **)
{
	restart_without_a_worker(DIRS);
	f.master.master->reports.began_ms -= 3570000; /* 30 s are left */
	sim_run(f.loop, 20000);
	assert_int_equal(term()->forgetter.forgotten, 0);
	sim_run(f.loop, 20000);
	assert_int_not_equal(term()->forgetter.forgotten, 0);
}

/* As a new leader has the reports that it received as a follower. */
static void the_report_of_an_absent_worker_counts(void **)
{
	static uint64_t many[REPORT_MANY_FILES];
	struct holds_request report = { .worker = 1,
					.number = 1,
					.full = true,
					.added = { many, REPORT_MANY_FILES } };
	struct reports *reports;

	restart_without_a_worker(DIRS);
	reports = &f.master.master->reports;
	for (size_t i = 0; i < REPORT_MANY_FILES; i++)
		many[i] = id_of("/m/00000/0007" END);
	assert_true(
		reports_apply(reports, tree(), &report, loop_now_ms(f.loop)));
	sim_run(f.loop, 20000);
	assert_int_equal(term()->forgetter.forgotten, 0);

	report = (struct holds_request){ .worker = 1, .number = 2 };
	assert_true(
		reports_apply(reports, tree(), &report, loop_now_ms(f.loop)));
	sim_run(f.loop, 20000);
	assert_int_equal(known_files(0), 1);
}

static void nothing_goes_below_a_running_job(void **)
{
	put_tree(DIRS, FILES);
	start_limited();
	assert_int_equal(walk(0, 2), 0);
	submit(&(struct journal_record){ .type = JOURNAL_job,
					 .job = { .kind = str("load"),
						  .path = bytes("/m/00000"),
						  .recursive = true } });
	assert_int_equal(walk(2, DIRS), 0);
	assert_int_equal(known_files(0), FILES);
	assert_int_equal(known_files(1), 0);
}

/* The cluster had entries before it got FORMAT_0_3. */
static bool is_old_cluster;

typeof(namespace_began_upgraded) __real_namespace_began_upgraded,
	__wrap_namespace_began_upgraded;

bool __wrap_namespace_began_upgraded(const struct namespace *ns)
{
	return !is_old_cluster && __real_namespace_began_upgraded(ns);
}

static void keep_all_of_the_mount(void)
{
	const uint64_t root = id_of("/m");

	assert_int_equal(CALL(keep_entries, .trees = { &root, 1 }), 0);
}

static void assert_nothing_is_refused(int dir, const char *name)
{
	char path[32];

	keep_all_of_the_mount();
	sim_run(f.loop, 2 * MEMORY_PATIENCE_MS);
	assert_int_equal(term()->forgetter.forgotten, 0);
	assert_int_equal(create_dir(name), 0);
	snprintf(path, sizeof(path), "%05d/new", dir);
	fake_ufs_put(f.bucket, path, 1);
	assert_int_equal(list_after(dir_path(dir), 0, 0, true), 0);
	assert_int_equal(known_files(dir), FILES + 1);
}

static void an_old_cluster_keeps_its_higher_limit(void **)
{
	is_old_cluster = true;
	put_tree(DIRS, FILES);
	f.master.memory_ceiling = 4 * LIMIT;
	start_limited();
	keep_all_of_the_mount();
	for (int dir = 0; dir < DIRS; dir++)
		assert_int_equal(list(dir_path(dir)), 0);
	assert_true(memory_limit_used(&term()->loader.memory) > LIMIT);
	assert_nothing_is_refused(0, "/listed");
	restart(LIMIT);
	assert_nothing_is_refused(1, "/restarted");

	/* The lower limit is still the target of forgetting. */
	restart(LIMIT);
	sim_run(f.loop, 2 * MEMORY_PATIENCE_MS);
	assert_true(memory_limit_used(&term()->loader.memory) < LIMIT);
	is_old_cluster = false;
}

static void a_new_cluster_has_the_lower_limit(void **)
{
	put_tree(DIRS, FILES);
	f.master.memory_ceiling = 4 * LIMIT;
	start_limited();
	keep_all_of_the_mount();
	assert_int_equal(walk(0, DIRS), -ENOSPC);
	assert_non_null(strstr(f.text, "raise master.memory-limit"));
	assert_non_null(strstr(f.text, "a gateway or the library"));
}

/* The least budget has 24 MiB for the namespace. */
static void start_for_job(uint64_t limit)
{
	put_tree(2 * DIRS, FILES);
	f.master.memory_ceiling = 2 * limit;
	job_memory_export(0, 1);
	restart(limit);
	job_memory_export(UINT64_MAX, 0);
	assert_int_equal(mount("/m"), 0);
}

static void a_jobs_budget_bounds_forgettable_names(void **)
{
	start_for_job(8 * LIMIT);
	for (int dir = 0; dir < 2 * DIRS; dir++) {
		assert_int_equal(list(dir_path(dir)), 0);
		assert_in_range(namespace_memory(tree()).live, 0, 24 << 20);
	}
	assert_int_equal(term()->loader.memory.target, 24 << 20);
}

static void needed_names_exceed_a_jobs_budget(void **)
{
	int dir = 0;

	start_for_job(7 * LIMIT / 2);
	keep_all_of_the_mount();
	while (list(dir_path(dir)) == 0)
		dir++;
	assert_int_equal(f.code, -ENOSPC);
	assert_in_range(namespace_memory(tree()).live, 24 << 20, 28 << 20);
}

static void beyond_the_limit_reads_and_removals_go_on(void **)
{
	put_tree(DIRS, FILES);
	assert_int_equal(mount("/m"), 0);
	assert_int_equal(create_dir("/old"), 0);
	for (int dir = 0; dir < DIRS; dir++)
		assert_int_equal(list(dir_path(dir)), 0);
	restart(LIMIT);
	assert_int_equal(create_dir("/new"), -ENOSPC);
	assert_non_null(strstr(f.text, "memory limit of 8 MiB"));
	fake_ufs_put(f.bucket, "new", 1);
	assert_int_equal(stat_path("/m/new", true), -ENOSPC);
	assert_int_equal(stat_path("/m/00000/0007" END, true), 0);
	assert_int_equal(list_after("/m/00000", 0, 0, true), 0);
	assert_int_equal(CALL(remove, .origin = { 9, ++f.sequence },
			      .at = { NAMESPACE_ROOT, bytes("/old") },
			      .what = REMOVE_ALL),
			 0);
}

TEST_MAIN(TEST_WITH(the_least_recently_used_go_first),
	  TEST_WITH(recursive_listings_obey_the_limit),
	  TEST_WITH(entries_in_use_stay),
	  TEST_WITH(a_listing_goes_on_after_its_entries_were_forgotten),
	  TEST_WITH(a_name_that_is_being_forgotten_is_not_free),
	  TEST_WITH(no_id_is_given_out_while_it_is_being_forgotten),
	  TEST_WITH(a_walk_misses_nothing_that_is_being_forgotten),
	  TEST_WITH(directories_go_if_no_client_has_their_ids),
	  TEST_WITH(directories_go_from_the_root_of_a_bucket),
	  TEST_WITH(visited_directories_go_unless_held),
	  TEST_WITH(a_held_directory_costs_a_census_a_minute),
	  TEST_WITH(a_dataset_keeps_nothing_after_its_unmount),
	  TEST_WITH(only_a_census_after_the_last_visit_counts),
	  TEST_WITH(a_census_waits_for_an_absent_mountpoint),
	  TEST_WITH(a_census_waits_for_a_handover),
	  TEST_WITH(an_unmounted_host_holds_nothing),
	  TEST_WITH(a_mountpoint_without_a_session_keeps_all),
	  TEST_WITH(directories_of_an_earlier_leader_go_later),
	  TEST_WITH(what_an_absent_worker_may_cache_stays),
	  TEST_WITH(a_refusal_names_an_absent_worker_as_its_cause),
	  TEST_WITH(an_absent_worker_is_given_up_after_an_hour),
	  TEST_WITH(the_report_of_an_absent_worker_counts),
	  TEST_WITH(nothing_goes_below_a_running_job),
	  TEST_WITH(an_old_cluster_keeps_its_higher_limit),
	  TEST_WITH(a_new_cluster_has_the_lower_limit),
	  TEST_WITH(a_jobs_budget_bounds_forgettable_names),
	  TEST_WITH(needed_names_exceed_a_jobs_budget),
	  TEST_WITH(beyond_the_limit_reads_and_removals_go_on))
