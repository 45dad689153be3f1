/* Tests the times that reveal new content under an old ETag. */

#include <stdlib.h>

#include "base/time_ns.h"
#include "core/namespace/server_times.h"
#include "writing_fixture.h"

enum { T = 1700000000 };

static struct server_times times;

static int setup_times(void **state)
{
	setup(state);
	server_times_attach(t.ns, &times);
	return 0;
}

static int teardown_times(void **state)
{
	server_times_close(&times);
	return teardown(state);
}

static struct found object(const char *name, uint64_t mtime_s, uint64_t time)
{
	return (struct found){ .name = bytes(name),
			       .mode = S_IFREG | 0644,
			       .length = 1,
			       .mtime_ns = mtime_s * TIME_NS_S,
			       .version = bytes("p"),
			       .server_time = time };
}

/* Journals an object in /m as the leader does, and returns its file's id.  A
 * `follower` applies the same record. */
static uint64_t learn_with(struct found f, struct tree *follower)
{
	struct journal_record r = {
		.type = JOURNAL_learn,
		.learn = { .dir = tree_id(&t, "/m"), .found = { &f, 1 } },
	};
	struct found *marked = server_times_mark_rewritten(t.ns, &r.learn);
	struct inode_view v;

	tree_apply(&t, &r, 0);
	if (follower)
		tree_apply(follower, &r, 0);
	free(marked);
	assert_int_equal(
		namespace_child(t.ns, r.learn.dir, f.name.ptr, f.name.len, &v),
		0);
	return v.id;
}

static uint64_t learn(const char *name, uint64_t time)
{
	return learn_with(object(name, time, time), NULL);
}

static void two_seconds_either_way_give_a_new_id(void **)
{
	const uint64_t first = learn("a", T);
	uint64_t second;

	assert_int_equal(times.by_id.used, 0); /* The mtime is enough. */
	assert_int_equal(learn("a", T - 1), first);
	assert_int_equal(learn("a", T + 1), first);
	assert_int_equal(server_times_get(t.ns, first), T);
	second = learn("a", T + 2);
	assert_int_not_equal(second, first);
	assert_true(tree_stale(&t, first));
	assert_int_equal(server_times_get(t.ns, second),
			 (T + 2) | SERVER_TIME_REWRITTEN);
	assert_int_equal(learn("a", T + 2), second);
	assert_int_not_equal(learn("a", T), second);
}

static void an_unknown_time_matches(void **)
{
	const struct found undated = object("a", T + 60, SERVER_TIME_UNKNOWN);
	const uint64_t id = learn_with(undated, NULL);

	assert_int_equal(learn("a", T), id);
	assert_int_equal(learn_with(undated, NULL), id);
	assert_int_equal(server_times_get(t.ns, id), T);
}

static void a_safe_server_costs_no_id_and_no_memory(void **)
{
	const uint64_t id = learn_with(object("a", T, 0), NULL);

	assert_int_equal(learn_with(object("a", T + 60, 0), NULL), id);
	move("/m/a", "/m/b", 0);
	write_file("/m/c", 1);
	persist_all();
	assert_int_equal(server_times_get(t.ns, id), SERVER_TIME_UNUSED);
	assert_int_equal(times.by_id.used, 0);
}

static void a_save_takes_the_first_time_that_is_seen(void **)
{
	const struct found seen = object("a", T, T);
	uint64_t id;

	write_file("/m/a", 1);
	id = tree_id(&t, "/m/a");
	assert_int_equal(learn("a", T - 60), id); /* It is not persisted. */
	persist_all();
	assert_true(server_times_lack(t.ns, tree_id(&t, "/m"), &seen));
	assert_int_equal(learn("a", T), id);
	assert_false(server_times_lack(t.ns, tree_id(&t, "/m"), &seen));
	assert_int_not_equal(learn("a", T + 2), id);
}

static void a_rename_keeps_the_time_until_the_copy(void **)
{
	const uint64_t id = learn("a", T);

	move("/m/a", "/m/b", 0);
	assert_int_equal(server_times_get(t.ns, id), T);
	persist_all();
	assert_int_equal(server_times_get(t.ns, id), SERVER_TIME_UNKNOWN);
	assert_int_equal(learn("b", T + 60), id);
}

static void a_forgotten_file_leaves_the_table(void **)
{
	learn_with(object("a", 1000, T), NULL);
	assert_int_equal(times.by_id.used, 1);
	tree_forget(&t, "/m", "a", 0);
	assert_int_equal(times.by_id.used, 0);
}

/* Such a master is of an older release, or has started from a checkpoint. */
static void a_master_without_times_gets_the_same_image(void **state)
{
	struct tree follower = t;
	uint64_t id;

	setup(state);
	follower.ns->times = NULL;
	server_times_attach(t.ns, &times);
	id = learn_with(object("a", 1000, T), &follower);
	assert_int_not_equal(learn_with(object("a", 1000, T + 2), &follower),
			     id);
	assert_int_equal(namespace_digest(follower.ns), namespace_digest(t.ns));
	tree_close(&follower);
}

#define WITH_TIMES(test) \
	cmocka_unit_test_setup_teardown(test, setup_times, teardown_times)

TEST_MAIN(WITH_TIMES(two_seconds_either_way_give_a_new_id),
	  WITH_TIMES(an_unknown_time_matches),
	  WITH_TIMES(a_safe_server_costs_no_id_and_no_memory),
	  WITH_TIMES(a_save_takes_the_first_time_that_is_seen),
	  WITH_TIMES(a_rename_keeps_the_time_until_the_copy),
	  WITH_TIMES(a_forgotten_file_leaves_the_table),
	  WITH_TIMES(a_master_without_times_gets_the_same_image))
