/* Tests which cause the summary of a job gives for its wait. */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "base/wait_clock.h"
#include "cli/run/keeper/summary.h"
#include "cli/run/keeper/wait_cause.h"

/* The job has waited for 10 of its 20 seconds, and has fetched 1,000 bytes. */
#define EXPECT(cause, ...)                                                   \
	assert_int_equal(                                                    \
		wait_cause_find(&(struct wait_facts){ .job_ms = 20000,       \
						      .wait_ms = 10000,      \
						      .fetched_bytes = 1000, \
						      __VA_ARGS__ }),        \
		cause)
#define MISSES \
	.storage_ms = 9000, .unforeseen_ms = 8000, .unforeseen_reads = 500
#define STREAM .storage_ms = 9000, .transfer_ms = 8000
#define WRITES .changes_ms = 9000, .changes = 500
#define PROBES .missing_ms = 7000, .missing_names = 500

static void each_cause_is_found(void **)
{
	EXPECT(WAIT_SLOW_DISK, .disk_ms = 6000);
	EXPECT(WAIT_SMALL_CACHE, .storage_ms = 9000, .overflow_bytes = 400);
	EXPECT(WAIT_THROTTLING, .throttled_ms = 6000);
	EXPECT(WAIT_MISSING_NAMES, PROBES);
	EXPECT(WAIT_UNFORESEEN_READS, MISSES);
	EXPECT(WAIT_OUTAGE, .storage_ms = 9000, .read_outage_ms = 8000);
	EXPECT(WAIT_OUTAGE, .lookup_outage_ms = 8000);
	EXPECT(WAIT_SLOW_LINK, STREAM, .bytes_per_ms = 100000);
	EXPECT(WAIT_SMALL_WRITES, WRITES);
	EXPECT(WAIT_LARGE_WRITES, WRITES, .changed_bytes = 400 << 20);
	EXPECT(WAIT_WRITE_THROUGH, WRITES, .write_through_ms = 8000);
	EXPECT(WAIT_WRITE_SPACE, WRITES, .space_ms = 8000);
}

static void an_outage_counts_only_while_the_job_waits_for_it(void **)
{
	EXPECT(WAIT_UNFORESEEN_READS, MISSES, .lookup_outage_ms = 9000,
	       .upload_outage_ms = 9000);
	EXPECT(WAIT_SMALL_WRITES, WRITES, .lookup_outage_ms = 9000,
	       .upload_outage_ms = 9000);
	EXPECT(WAIT_OUTAGE, WRITES, .space_ms = 8000, .upload_outage_ms = 9000);
}

static void the_root_cause_wins(void **)
{
	EXPECT(WAIT_SMALL_CACHE, MISSES, .throttled_ms = 9000,
	       .overflow_bytes = 400);
	EXPECT(WAIT_THROTTLING, MISSES, PROBES, .throttled_ms = 9000);
	EXPECT(WAIT_UNFORESEEN_READS, MISSES, PROBES);
	EXPECT(WAIT_UNFORESEEN_READS, MISSES, .disk_ms = 6000);
	EXPECT(WAIT_SLOW_DISK, MISSES, .disk_ms = 9000);
	EXPECT(WAIT_OUTAGE, MISSES, .read_outage_ms = 6000);
	EXPECT(WAIT_OUTAGE, STREAM, .read_outage_ms = 6000);
	EXPECT(WAIT_OUTAGE, PROBES, .lookup_outage_ms = 6000);
	EXPECT(WAIT_THROTTLING, .throttled_ms = 6000, .read_outage_ms = 6000);
	EXPECT(WAIT_SLOW_LINK, MISSES, .transfer_ms = 7000,
	       .bytes_per_ms = 4000);
	EXPECT(WAIT_UNFORESEEN_READS, MISSES, .transfer_ms = 7000,
	       .bytes_per_ms = 80000);
	EXPECT(WAIT_SLOW_DISK, STREAM, .disk_ms = 6000);
	EXPECT(WAIT_SLOW_DISK, WRITES, .disk_ms = 6000);
}

static void doubt_gives_no_cause(void **)
{
	EXPECT(WAIT_UNKNOWN, .storage_ms = 10000);
	EXPECT(WAIT_UNKNOWN, MISSES, .read_outage_ms = 4000);
	EXPECT(WAIT_UNKNOWN, STREAM, .bytes_per_ms = 900000);
	EXPECT(WAIT_UNKNOWN, STREAM, .latency_ms = 1000);
	EXPECT(WAIT_UNKNOWN, .changes_ms = 9000, .changes = 2);
	EXPECT(WAIT_UNKNOWN, .storage_ms = 4000, .overflow_bytes = 900);
	EXPECT(WAIT_UNKNOWN, MISSES, .refetched_bytes = 500);
	EXPECT(WAIT_UNKNOWN, .missing_ms = 9000, .missing_names = 2);
	EXPECT(WAIT_UNKNOWN, .unforeseen_ms = 9000, .unforeseen_reads = 2);
	EXPECT(WAIT_UNKNOWN, .throttled_ms = 3000, .missing_ms = 4000,
	       .missing_names = 500);
}

static void a_short_wait_needs_no_cause(void **)
{
	const struct wait_facts brief = { .job_ms = 1000,
					  .wait_ms = 1000,
					  PROBES };
	const struct wait_facts minor = { .job_ms = 100000,
					  .wait_ms = 10000,
					  PROBES };

	assert_int_equal(wait_cause_find(&brief), WAIT_UNKNOWN);
	assert_int_equal(wait_cause_find(&minor), WAIT_UNKNOWN);
	assert_int_equal(wait_cause_find(&(struct wait_facts){ 0 }),
			 WAIT_UNKNOWN);
}

static void concurrent_waits_count_once(void **)
{
	struct wait_clock c = { 0 };

	assert_int_equal(wait_clock_note(&c, 10, 20), 10);
	assert_int_equal(wait_clock_note(&c, 15, 23), 3);
	assert_int_equal(wait_clock_note(&c, 30, 31), 1);
}

static bool merged_text_has(struct summary sum, const char *line,
			    const char *words)
{
	char *text;
	bool has;

	sum.masters = 1;
	summary_merge(&sum, line);
	text = summary_text(&sum, 2, 0, 0);
	has = strstr(text, words) != NULL;
	free(text);
	return has;
}

/* A node of release 0.9.0 sends only the start of the line. */
static void a_cause_needs_the_counts_of_all_nodes(void **)
{
	const struct summary node = {
		.wait_ms = 5000,
		.mountpoints = 1,
		.workers = 1,
		.counts = { [SUMMARY_NODES] = 1,
			    [SUMMARY_MISSING_MS] = 4000,
			    [SUMMARY_MISSING_NAMES] = 50 },
	};
	char *line = summary_encode(&node);

	assert_true(
		merged_text_has(node, line, "100 lookups of missing names"));
	*strchr(line, '\f') = '\0';
	assert_true(merged_text_has(node, line, "incomplete"));
	assert_false(merged_text_has(node, line, "mostly"));
	free(line);
}

static void the_longest_duration_and_outage_count(void **)
{
	const struct summary node = {
		.wait_ms = 5000,
		.mountpoints = 1,
		.counts = { [SUMMARY_NODES] = 1,
			    [SUMMARY_AHEAD_BYTES] = 100,
			    [SUMMARY_DURATION_MS] = 7000,
			    [SUMMARY_READ_OUTAGE_MS] = 4000 },
	};
	char *line = summary_encode(&node);

	assert_true(merged_text_has(node, line, "200B was fetched ahead"));
	assert_true(merged_text_has(node, line, "ran for 7.0 s"));
	assert_true(merged_text_has(node, line, "about 4 s"));
	free(line);
}

/* Release 0.10.0 takes all uploads from its master. */
static void uploads_count_once_beside_an_old_release(void **)
{
	struct summary sum = { .counts[SUMMARY_WRITTEN_BYTES] = 100 };
	char *line = summary_encode(&sum);

	assert_memory_equal(line, "0 0 0 ", 6);
	assert_true(merged_text_has(sum, line, "wrote 200B"));
	summary_merge(&sum, line);
	assert_false(sum.has_old_node);
	strchr(line, '\f')[1 + 2 * SUMMARY_AHEAD_BYTES] = '\0';
	summary_merge(&sum, line);
	assert_true(sum.has_old_node);
	free(line);
}

static void nodes_may_wait_for_one_worker(void **)
{
	struct summary node = {
		.wait_ms = 5000,
		.mountpoints = 1,
		.counts = { [SUMMARY_NODES] = 1, [SUMMARY_READS_MS] = 5000 },
	};
	char *line = summary_encode(&node);

	node.counts[SUMMARY_STORAGE_MS] = 5000;
	node.counts[SUMMARY_TRANSFER_MS] = 4000;
	assert_true(merged_text_has(node, line, "slow link"));
	free(line);
}

TEST_MAIN(TEST(nodes_may_wait_for_one_worker), TEST(each_cause_is_found),
	  TEST(an_outage_counts_only_while_the_job_waits_for_it),
	  TEST(uploads_count_once_beside_an_old_release),
	  TEST(the_longest_duration_and_outage_count),
	  TEST(the_root_cause_wins), TEST(doubt_gives_no_cause),
	  TEST(a_short_wait_needs_no_cause), TEST(concurrent_waits_count_once),
	  TEST(a_cause_needs_the_counts_of_all_nodes))
