/* Tests the definition of cluster health with a table of faults. */

#include "lib/test.h"

#include <stdio.h>
#include <string.h>

#include "core/health.h"

enum { WORKERS = 1000 };

/* Each row changes these facts, which describe a healthy cluster. */
static struct health_facts facts;
static struct health_master masters[3];
static struct health_worker workers[WORKERS];
static struct health_mount mount;

static void make_healthy(size_t n_workers)
{
	static const char *const addresses[] = { "node1:7000", "node2:7000",
						 "node3:7000" };

	for (unsigned i = 0; i < 3; i++)
		masters[i] = (struct health_master){ .id = i + 1,
						     .address = addresses[i],
						     .leads = i == 0,
						     .votes = true };
	for (unsigned i = 0; i < WORKERS; i++)
		workers[i] = (struct health_worker){ .id = i + 1,
						     .host = "gpu",
						     .address = "gpu:7001",
						     .live = true };
	mount = (struct health_mount){ .path = "/data" };
	facts = (struct health_facts){
		.source = HEALTH_FROM_LEADER,
		.masters = masters,
		.n_masters = 3,
		.workers = workers,
		.n_workers = n_workers,
		.mounts = &mount,
		.n_mounts = 1,
	};
}

/* name, change to the facts, verdict, reasons as "fault: text" lines */
// clang-format off
#define FAULT_TABLE(R)                                                         \
	R(nothing, (void)0, HEALTHY, "")                                       \
	R(a_master_is_briefly_slow,                                            \
	  (masters[1].silent_ms = HEALTH_SILENT_MS - 1,                        \
	   masters[1].lag_ms = HEALTH_LAG_MS - 1), HEALTHY, "")                \
	R(a_master_is_dead,                                                    \
	  (masters[1].silent_ms = masters[1].lag_ms = 60000), DEGRADED,        \
	  "master_unreachable: master 0000000000000002 (node2:7000) does not " \
	  "respond\n")                                                         \
	R(a_master_was_never_heard, masters[2].silent_ms = UINT64_MAX,         \
	  DEGRADED,                                                            \
	  "master_unreachable: master 0000000000000003 (node3:7000) does not " \
	  "respond\n")                                                         \
	R(a_master_receives_no_entries, masters[1].lag_ms = HEALTH_LAG_MS,     \
	  DEGRADED,                                                            \
	  "master_behind: master 0000000000000002 (node2:7000) does not "      \
	  "receive the leader's journal entries, or cannot keep up\n")         \
	R(a_master_joins, masters[2].votes = false, DEGRADED,                  \
	  "master_joining: master 0000000000000003 (node3:7000) is catching "  \
	  "up and cannot vote yet\n")                                          \
	R(a_master_differs, masters[0].diverged = true, DEGRADED,              \
	  "master_diverged: master 0000000000000001 (node1:7000) has a "       \
	  "namespace that differs from the majority's\n")                      \
	R(the_leader_is_unfit, facts.leader_unfit = "the leader pauses",       \
	  DEGRADED, "leader_unfit: the leader pauses\n")                       \
	R(the_journal_is_full, facts.journal_full = true, DEGRADED,            \
	  "journal_full: the journal refuses changes because the masters' "    \
	  "disks are full\n")                                                  \
	R(checkpoints_fail, facts.checkpoints_failing = true, DEGRADED,        \
	  "checkpoints_failing: the leader cannot write checkpoints, so its "  \
	  "journal keeps growing\n")                                           \
	R(no_master_leads,                                                     \
	  (facts.source = HEALTH_FROM_FOLLOWER, masters[0].leads = false,      \
	   masters[0].silent_ms = masters[1].silent_ms = 5000), DOWN,          \
	  "no_leader: no master leads\n"                                       \
	  "master_unreachable: masters 0000000000000001 (node1:7000), "        \
	  "0000000000000002 (node2:7000) do not respond\n")                    \
	R(only_a_follower_answers,                                             \
	  (facts.source = HEALTH_FROM_FOLLOWER, facts.error = "timed out",     \
	   masters[1].silent_ms = UINT64_MAX), DOWN,                           \
	  "no_leader: the leader does not answer this host at node1:7000: "    \
	  "timed out\n")                                                       \
	R(no_master_answers,                                                   \
	  (facts.source = HEALTH_FROM_NOBODY, facts.error = "refused"), DOWN,  \
	  "no_leader: no master answers: refused\n")                           \
	R(a_worker_is_lost, workers[1].live = false, DEGRADED,                 \
	  "worker_lost: worker 2 (gpu, gpu:7001) is lost\n")                   \
	R(a_worker_without_a_name_is_lost,                                     \
	  (workers[1].live = false, workers[1].host = ""), DEGRADED,           \
	  "worker_lost: worker 2 is lost\n")                                   \
	R(a_worker_is_decommissioned,                                          \
	  (workers[1].decommissioned = workers[1].dir_failed = true),          \
	  HEALTHY, "")                                                         \
	R(a_worker_was_removed,                                                \
	  (workers[1].live = false, workers[1].decommissioned = true),         \
	  HEALTHY, "")                                                         \
	R(no_worker_has_registered, facts.n_workers = 0, DOWN,                 \
	  "no_worker: no worker is live\n")                                    \
	R(all_workers_are_lost, workers[0].live = workers[1].live = false,     \
	  DOWN,                                                                \
	  "no_worker: no worker is live\n"                                     \
	  "worker_lost: workers 1 (gpu, gpu:7001), 2 (gpu, gpu:7001) are "     \
	  "lost\n")                                                            \
	R(the_only_worker_is_decommissioned,                                   \
	  (facts.n_workers = 1, workers[0].decommissioned = true), DOWN,       \
	  "no_worker: all live workers are decommissioned\n")                  \
	R(a_port_is_closed, workers[0].unreachable = true, DEGRADED, \
	  "worker_unreachable: worker 1 (gpu, gpu:7001) is live, but the " \
	  "leader cannot connect to it\n") \
	R(a_cache_disk_has_failed, workers[0].dir_failed = true, DEGRADED,     \
	  "cache_dir_failed: worker 1 (gpu, gpu:7001) has a cache directory "  \
	  "that is full or out of service\n")                                  \
	R(a_failed_disk_is_named,                                              \
	  (workers[0].dir_failed = true, workers[0].failed_dirs = "/ssd1"),    \
	  DEGRADED,                                                            \
	  "cache_dir_failed: worker 1 (gpu, gpu:7001) has a cache directory "  \
	  "that is full or out of service: /ssd1\n")                           \
	R(the_only_cache_disk_has_failed,                                      \
	  (facts.n_workers = 1, workers[0].no_capacity = true), DOWN,          \
	  "no_worker: no live worker has a usable cache directory\n"           \
	  "cache_dir_failed: worker 1 (gpu, gpu:7001) has a cache directory "  \
	  "that is full or out of service\n")                                  \
	R(files_are_lost, facts.lost_files = 70, DEGRADED,                     \
	  "files_lost: 70 unpersisted files are LOST: no live worker has the " \
	  "data\n")                                                            \
	R(an_upload_has_failed_once, mount.persist_stalled = true, HEALTHY,    \
	  "")                                                                  \
	R(persisting_stalls,                                                   \
	  facts.persist_stalled = mount.persist_stalled = true, DEGRADED,      \
	  "persist_stalled: written data is not being persisted to its "       \
	  "storage below /data\n")                                             \
	R(persisting_stalls_everywhere, facts.persist_stalled = true,          \
	  DEGRADED,                                                            \
	  "persist_stalled: written data is not being persisted to its "       \
	  "storage\n")                                                         \
	R(the_namespace_is_full, facts.namespace_full = true, DEGRADED,        \
	  "namespace_full: the namespace has reached its memory limit, and "   \
	  "no entry can be forgotten\n")                                       \
	R(a_storage_throttles, mount.throttled_ms = 42000, DEGRADED, \
	  "storage_throttled: requests have been throttled by the storage of /data for 42 s\n") \
	R(a_storage_fails, mount.storage_failing = true, DEGRADED,             \
	  "storage_failing: requests fail at the storage of /data\n")
// clang-format on

static void check(enum health_verdict verdict, const char *reasons)
{
	struct health_result r;
	char all[8192] = "";

	health_assess(&facts, &r);
	for (unsigned i = 0; i < HEALTH_FAULTS; i++) {
		if (!r.faults[i].count)
			continue;
		snprintf(all + strlen(all), sizeof(all) - strlen(all),
			 "%s: %s\n", health_fault_name(i), r.faults[i].text);
		assert_true(strlen(r.faults[i].fix) > 10);
	}
	assert_string_equal(all, reasons);
	assert_string_equal(health_verdict_name(r.verdict),
			    health_verdict_name(verdict));
}

#define DEFINE_ROW(name, change, verdict, reasons) \
	static void name(void **)                  \
	{                                          \
		make_healthy(2);                   \
		change;                            \
		check(HEALTH_##verdict, reasons);  \
	}
FAULT_TABLE(DEFINE_ROW)

static void a_reason_names_five_of_many_workers(void **)
{
	make_healthy(WORKERS);
	for (unsigned i = 1; i < WORKERS; i++) {
		workers[i].live = false;
		workers[i].host = "";
	}
	check(HEALTH_DEGRADED,
	      "worker_lost: workers 2, 3, 4, 5, 6 and 994 more are lost\n");
}

static void long_names_leave_room_for_the_sentence(void **)
{
	struct health_result r;
	char name[4000] = "";

	memset(name, 'x', sizeof(name) - 1);
	make_healthy(WORKERS);
	for (unsigned i = 0; i < WORKERS; i++) {
		workers[i].host = workers[i].address = name;
		workers[i].dir_failed = true;
	}
	health_assess(&facts, &r);
	assert_int_equal(r.faults[FAULT_CACHE_DIR_FAILED].count, WORKERS);
	assert_non_null(strstr(r.faults[FAULT_CACHE_DIR_FAILED].text,
			       "out of service"));
}

#define LIST_ROW(name, change, verdict, reasons) cmocka_unit_test(name),

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_reason_names_five_of_many_workers),
		cmocka_unit_test(long_names_leave_room_for_the_sentence),
		FAULT_TABLE(LIST_ROW)
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
