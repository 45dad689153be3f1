/* Tests how the nodes of `acached run` find their places, master and slots. */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/keeper/summary.h"
#include "cli/run/meeting/election.h"
#include "cli/run/meeting/meeting.h"
#include "cli/run/slots/kept_writes.h"
#include "cli/run/slots/state_slots.h"
#include "launch/process.h"
#include "lib/tempdir.h"

/* ---- the launcher ---- */

static void assert_place(unsigned node, unsigned nodes, unsigned tasks)
{
	const struct launcher_options none = { 0 };
	struct launcher l;

	assert_int_equal(launcher_detect(&l, &none, NULL), 0);
	assert_int_equal(l.node, node);
	assert_int_equal(l.nodes, nodes);
	assert_int_equal(l.local_tasks, tasks);
}

static void only_a_slurm_step_has_several_nodes(void **)
{
	unsetenv("SLURM_STEP_ID");
	unsetenv("SLURM_PTY_PORT");
	setenv("SLURM_NNODES", "5", 1);
	setenv("SLURM_NODEID", "3", 1);
	assert_place(0, 1, 1);
	setenv("SLURM_STEP_ID", "0", 1);
	setenv("SLURM_STEP_NUM_NODES", "5", 1);
	setenv("SLURM_STEP_TASKS_PER_NODE", "3,8(x3),1", 1);
	assert_place(3, 5, 8);
	setenv("SLURM_NODEID", "4", 1);
	assert_place(4, 5, 1);
	setenv("SLURM_JOB_NUM_NODES", "4", 1); /* The step is inherited. */
	assert_place(0, 1, 1);
	unsetenv("SLURM_JOB_NUM_NODES");
	setenv("SLURM_STEP_ID", "4294967290", 1);
	assert_place(0, 1, 1);
}

static void wrong_options_are_refused(void **)
{
	static const struct launcher_options wrong[] = {
		{ .rank = "0" },
		{ .size = "2", .job = "j" },
		{ .rank = "0", .size = "2" },
		{ .rank = "0", .size = "0", .job = "j" },
		{ .rank = "2", .size = "2", .job = "j" },
		{ .rank = "", .size = "2", .job = "j" },
		{ .rank = "-1", .size = "2", .job = "j" },
	};
	struct launcher l;

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
		assert_int_equal(launcher_detect(&l, &wrong[i], NULL), -EINVAL);
}

static void host_lists_are_expanded(void **)
{
	static const char *const want[] = {
		"a", "g09", "g10", "g17", "b-1", ""
	};
	char host[16];

	for (unsigned i = 0; i < ARRAY_SIZE(want); i++) {
		launcher_host("a,g[09-10,17],b-1", i, host, sizeof(host));
		assert_string_equal(host, want[i]);
	}
	launcher_host("g[1-", 9, host, sizeof(host));
	assert_string_equal(host, "");
}

/* ---- the election ---- */

static void the_journal_of_most_nodes_wins(void **)
{
	struct election_offer offers[] = {
		{ .node = 0, .cluster = 1, .run = 4 },
		{ .node = 0, .cluster = 2, .run = 9, .has_journal = true },
		{ .node = 1, .cluster = 1, .run = 5, .has_journal = true },
	};

	assert_null(election_choose(offers, 1, true));
	assert_ptr_equal(election_choose(offers, 3, true), &offers[2]);
	offers[0].has_journal = true; /* a copy of the disk */
	assert_ptr_equal(election_choose(offers, 3, true), &offers[1]);
	offers[0].has_journal = false;
	offers[2].run = 3; /* restored from a snapshot */
	assert_ptr_equal(election_choose(offers, 3, true), &offers[1]);
}

static void the_latest_unpersisted_writes_win(void **)
{
	struct election_offer offers[] = {
		{ .node = 0, .cluster = 1, .ended_ms = 5, .has_journal = true },
		{ .node = 1, .cluster = 1 },
		{ 1, 2, .ended_ms = 3, .has_journal = true,
		  .unpersisted = true },
	};

	assert_ptr_equal(election_choose(offers, 3, true), &offers[2]);
	assert_ptr_equal(election_choose(offers, 3, false), &offers[0]);
	offers[0].unpersisted = true;
	assert_ptr_equal(election_choose(offers, 3, true), &offers[0]);
	offers[2].ended_ms = 6;
	assert_ptr_equal(election_choose(offers, 3, true), &offers[2]);
	assert_null(election_choose(offers, 3, false));
}

/* ---- leftovers ---- */

static void the_latest_settled_runs_of_each_node_stay(void **)
{
	struct settled busy = { 0 }, all = { 0 };
	char text[SETTLED_TEXT_SIZE];
	const char *texts[] = { text, "", text, "0000000000000007\n00a" };

	for (uint64_t run = 1; run <= 1000; run++)
		settled_add(&busy, run);
	settled_format(&busy, text);
	settled_merge(&all, texts, ARRAY_SIZE(texts));
	assert_int_equal(all.n, SETTLED_MAX);
	assert_true(settled_has(&all, 1000) && settled_has(&all, 7));
	assert_true(settled_has(&all, 1002 - SETTLED_MAX));
	assert_false(settled_has(&all, 10));
}

static void the_summary_shows_the_slowest_disk(void **)
{
	const struct summary nodes[] = {
		{ .slow_disk = { 1, 2000, "2 s on a" } },
		{ .slow_disk = { 1, 9000, "9 s on b" } },
		{ .read_bytes = 1 }
	};
	struct summary sum = { .slow_disk = { 1, 3000, "3 s on c" } };
	char *text;

	for (size_t i = 0; i < ARRAY_SIZE(nodes); i++) {
		text = summary_encode(&nodes[i]);
		summary_merge(&sum, text);
		free(text);
	}
	text = summary_text(&sum, 4, 0, 0);
	assert_non_null(strstr(text, "cache disk on 3 of 4 nodes: 9 s on b\n"));
	free(text);
}

static void many_nodes_cause_one_short_warning(void **)
{
	char *reports[1024], *text;

	for (size_t i = 0; i < ARRAY_SIZE(reports); i++) {
		struct kept_writes w = { 7, 1 << 20, 10800 + i,
					 .has_journal = i == 5 };

		snprintf(w.needs, sizeof(w.needs), "n%zu", i);
		reports[i] = mem_alloc(LINK_TEXT_MAX);
		kept_report_begin(reports[i], "h", "/a'b/acached-1");
		kept_report_add(reports[i], &w);
	}
	text = kept_warning(reports, ARRAY_SIZE(reports), false);
	assert_non_null(strstr(text, "a replica of each file"));
	assert_non_null(strstr(text, "h and 1016 more"));
	assert_non_null(strstr(text, "B there, 3 h old, with n5)"));
	assert_non_null(
		strstr(text, "=0000000000000007 --cache-dir='/a'\\''b'`"));
	assert_in_range(strlen(text), 1, 500);
	free(text);
	for (size_t i = 0; i < ARRAY_SIZE(reports); i++)
		free(reports[i]);
}

/* ---- slots ---- */

static char *cache;
static unsigned warnings;

static void on_warning(void *, const char *text)
{
	warnings += strstr(text, "unpersisted") != NULL;
}

static const char *path_of(const char *dir, const char *name)
{
	static char path[4096];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	return path;
}

static void make_file(const char *dir, const char *folder, const char *name)
{
	assert_int_equal(process_make_dir(path_of(dir, folder), 0700, NULL), 0);
	tempdir_file(path_of(dir, folder), name, "text");
}

static bool exists(const char *dir, const char *name)
{
	return access(path_of(dir, name), F_OK) == 0;
}

static struct meeting *begin(const char *storage, bool writable, char dir[512])
{
	static const struct launcher alone = { .nodes = 1 };
	static struct slot_use uses[2];
	struct slot_use *use = &uses[*storage - 'a'];
	const struct meeting_options o = { &alone,
					   cache,
					   use,
					   writable,
					   .recovers = true,
					   .warn = on_warning };
	struct meeting *m;
	struct err err;

	use->key = (uint64_t)*storage;
	assert_int_equal(meeting_open(&m, &o, &err), 0);
	snprintf(dir, 512, "%s", meeting_plan(m)->state_dir);
	make_file(dir, "master/raft", "member");
	make_file(dir, "master/raft", "segment");
	make_file(dir, "worker/cache/00", "block");
	make_file(dir, "worker/cache/drafts-1-ab", "draft");
	if (!meeting_plan(m)->interrupted_ms)
		assert_int_equal(meeting_begin_writes(m, &err), 0);
	return m;
}

static void a_slot_is_reused_if_idle_and_whole(void **)
{
	char first[512], next[512];
	struct meeting *m;

	cache = tempdir_make();
	meeting_close(begin("a", true, first), MEETING_PERSISTED);
	meeting_close(begin("b", true, next), MEETING_PERSISTED);
	assert_string_not_equal(next, first);
	m = begin("a", false, next);
	assert_string_equal(next, first);
	assert_int_equal(meeting_plan(m)->interrupted_ms, 0);
	meeting_close(begin("a", false, next), MEETING_PERSISTED);
	assert_string_not_equal(next, first);
	meeting_close(m, MEETING_PERSISTED);

	unlink(path_of(first, "master/raft/segment"));
	meeting_close(begin("a", false, next), MEETING_PERSISTED);
	assert_false(exists(first, "."));
	tempdir_remove(cache);
}

static void only_unpersisted_writes_never_expire(void **)
{
	const struct timespec long_ago[2] = { { 1, 0 }, { 1, 0 } };
	char clean[512], dirty[512], next[512];
	struct meeting *m;

	cache = tempdir_make();
	warnings = 0;
	meeting_close(begin("b", false, clean), MEETING_UNCHANGED);
	meeting_close(begin("a", true, dirty), MEETING_UNCHANGED);
	utimensat(AT_FDCWD, clean, long_ago, 0);
	utimensat(AT_FDCWD, dirty, long_ago, 0);
	meeting_close(begin("a", false, next), MEETING_PERSISTED);
	assert_int_equal(warnings, 1);
	assert_false(exists(clean, "."));
	assert_false(exists(dirty, "worker/cache/00"));
	assert_true(exists(dirty, "worker/cache/drafts-1-ab/draft"));

	m = begin("a", true, next);
	assert_string_equal(next, dirty);
	assert_int_not_equal(meeting_plan(m)->interrupted_ms, 0);
	meeting_close(m, MEETING_PERSISTED);
	tempdir_remove(cache);
}

static void unpersisted_writes_are_found_among_many_slots(void **)
{
	const struct timespec long_ago[2] = { { 1, 0 }, { 1, 0 } };
	char dirty[512], next[512];
	struct meeting *others[17];

	cache = tempdir_make();
	meeting_close(begin("a", true, dirty), MEETING_UNCHANGED);
	utimensat(AT_FDCWD, dirty, long_ago, 0);
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		others[i] = begin("a", false, next);
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		meeting_close(others[i], MEETING_PERSISTED);
	meeting_close(begin("a", true, next), MEETING_PERSISTED);
	assert_string_equal(next, dirty);
	tempdir_remove(cache);
}

static void set_version(const char *dir, unsigned version)
{
	FILE *record = fopen(path_of(dir, "slot"), "r+");

	fprintf(record, "%u", version);
	fclose(record);
}

static void a_newer_slot_is_kept_but_not_chosen(void **)
{
	char newer[512], next[512];

	for (unsigned has_writes = 0; has_writes < 2; has_writes++) {
		cache = tempdir_make();
		warnings = 0;
		meeting_close(begin("a", has_writes, newer), MEETING_UNCHANGED);
		set_version(newer, SLOT_VERSION + 1);
		meeting_close(begin("a", true, next), MEETING_PERSISTED);
		assert_string_not_equal(next, newer);
		assert_true(exists(newer, "worker/cache/00/block"));
		assert_int_equal(warnings, has_writes);
		tempdir_remove(cache);
	}
}

static void a_slot_that_another_job_has_taken_is_contested(void **)
{
	static const struct launcher jobs[] = { { "a", .nodes = 1 },
						{ "a", .nodes = 1 },
						{ "b", .nodes = 1 } };
	static const struct slot_use use = {
		.n = 1, .storages = { { 7, .writable = true } }
	};
	static struct slots nodes[ARRAY_SIZE(jobs)];
	struct meeting_options o[ARRAY_SIZE(jobs)];
	struct meeting *m;
	struct err err;

	cache = tempdir_make();
	for (size_t i = 0; i < ARRAY_SIZE(jobs); i++)
		o[i] = (struct meeting_options){ &jobs[i], cache, &use,
						 .writable = true };
	assert_int_equal(meeting_open(&m, &o[0], &err), 0);
	make_file(meeting_plan(m)->state_dir, "master/raft", "member");
	assert_int_equal(meeting_begin_writes(m, &err), 0);
	meeting_close(m, MEETING_UNCHANGED);
	for (size_t i = 0; i < ARRAY_SIZE(jobs); i++) {
		assert_int_equal(slots_open(&nodes[i], &o[i], &err), 0);
		assert_int_equal(slots_await(&nodes[i], &err), 0);
	}
	assert_true(slots_offer_all(&nodes[0]) && nodes[0].n_offered == 1);
	assert_true(slots_offer_all(&nodes[1]) && nodes[1].n_offered == 0);
	assert_false(slots_offer_all(&nodes[2]));
	slots_withdraw(&nodes[0]);
	assert_true(slots_offer_all(&nodes[2]) && nodes[2].n_offered == 1);
	for (size_t i = 0; i < ARRAY_SIZE(jobs); i++)
		slots_unlock(&nodes[i], false);
	tempdir_remove(cache);
}

/* Returns the slot that the node offers, by its position in `dirs`, or -1. */
static int offer_of(struct slots *node, char dirs[][512], int n)
{
	assert_true(slots_offer_all(node));
	assert_in_range(node->n_offered, 0, 1);
	for (int i = 0; node->n_offered && i < n; i++)
		if (strcmp(node->offered[0].dir, dirs[i]) == 0)
			return i;
	return -1;
}

/* The hosts 1, 2 and 3 have left a slot each, and the first has the journal. */
static void nodes_on_one_disk_take_a_slot_each(void **)
{
	static const struct launcher job = { "a", .nodes = 2 };
	static const struct slot_use use = { .key = 'a' };
	static const struct {
		uint64_t hosts[2]; /* in the order in which they choose */
		enum disk_kind kind;
		int slots[2];
	} cases[] = {
		{ { 2, 1 }, DISK_LOCAL, { 1, 0 } },
		{ { 3, 9 }, DISK_LOCAL, { 2, 0 } },
		{ { 9, 3 }, DISK_LOCAL, { 0, 2 } },
		{ { 2, 3 }, DISK_LOCAL, { 1, 0 } },
		{ { 9, 2 }, DISK_NETWORK, { -1, 1 } },
	};
	static struct slots nodes[2];
	struct meeting_options o = { &job, .use = &use, .writable = true };
	char dirs[3][512];
	struct slot slots[3];
	struct meeting *m[3];
	struct err err;

	o.cache_dir = cache = tempdir_make();
	for (int i = 0; i < 3; i++)
		m[i] = begin("a", false, dirs[i]);
	for (int i = 0; i < 3; i++) {
		meeting_close(m[i], MEETING_PERSISTED);
		assert_true(slot_lock(&slots[i], dirs[i]));
		assert_true(slot_load(&slots[i], &o));
		slots[i].offer = (struct election_offer){
			.cluster = 7, .run = 5, .has_journal = i == 0
		};
		slots[i].host = (uint64_t)i + 1;
		assert_int_equal(slot_store(&slots[i], 0), 0);
		slot_unlock(&slots[i]);
	}
	for (size_t c = 0; c < ARRAY_SIZE(cases); c++) {
		for (int i = 0; i < 2; i++) {
			assert_int_equal(slots_open(&nodes[i], &o, &err), 0);
			nodes[i].host = cases[c].hosts[i];
			nodes[i].kind = cases[c].kind;
			assert_int_equal(slots_await(&nodes[i], &err), 0);
		}
		for (int i = 0; i < 2; i++)
			assert_int_equal(offer_of(&nodes[i], dirs, 3),
					 cases[c].slots[i]);
		for (int i = 0; i < 2; i++)
			slots_unlock(&nodes[i], false);
	}
	tempdir_remove(cache);
}

TEST_MAIN(TEST(only_a_slurm_step_has_several_nodes),
	  TEST(wrong_options_are_refused), TEST(host_lists_are_expanded),
	  TEST(the_journal_of_most_nodes_wins),
	  TEST(the_latest_unpersisted_writes_win),
	  TEST(the_latest_settled_runs_of_each_node_stay),
	  TEST(many_nodes_cause_one_short_warning),
	  TEST(a_slot_is_reused_if_idle_and_whole),
	  TEST(unpersisted_writes_are_found_among_many_slots),
	  TEST(the_summary_shows_the_slowest_disk),
	  TEST(a_newer_slot_is_kept_but_not_chosen),
	  TEST(a_slot_that_another_job_has_taken_is_contested),
	  TEST(nodes_on_one_disk_take_a_slot_each),
	  TEST(only_unpersisted_writes_never_expire))
