/* The `forget_ids` record, uncompared entries, and the pool that lets the space
 * of forgotten names be used by names of other lengths. */
#include "writing_fixture.h"

#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/tree/uncompared.h"
#include "wire/admin.h"

/* Returns how many entries were forgotten. */
static uint64_t forget(const char *path)
{
	const uint64_t id = get(path).id;

	APPLY(0, forget_ids, { &id, 1 });
	return t.res.id;
}

static void a_forgotten_file_comes_back(void **)
{
	const struct inode_view dir = get("/m");
	const uint64_t id = get("/m/f").id;

	t.now_ms += 5000;
	assert_int_equal(forget("/m/f"), 1);
	assert_true(tree_stale(&t, id));
	assert_int_equal(t.res.n_changes, 1);
	assert_true(was_invalidated(dir.id, 0, false));
	assert_string_equal(tree_names(&t, "/m"), "d/ ");
	assert_int_equal(get("/m").complete_ms, 0);
	assert_string_equal(pending_ops(), "");

	APPLY(0, forget_ids, { &id, 1 });
	assert_int_equal(t.res.id, 0);
	tree_learn(&t, "/m", true, true, 0, "f=1", "d/");
	assert_int_not_equal(get("/m/f").id, id);
	assert_int_equal(get("/m").mtime_ns, dir.mtime_ns);
}

static void what_only_the_journal_has_stays(void **)
{
	static const char *const kept[] = {
		"/m/owned", "/m/tagged", "/m/linked", "/m/link", "/m/written",
		"/m/inner", "/m/d",      "/m",        "/outside"
	};

	tree_learn(&t, "/m", true, true, 0, "d/", "linked=1", "owned=1",
		   "plain=1", "tagged=1");
	tree_learn(&t, "/m/d", true, true, 0, "x=1");
	mount_at("/m/inner", false, 0);
	create("/outside", S_IFREG | 0600, 0);
	APPLY(0, set_attr, at("/m/owned"), GIVEN_UID, .uid = 5);
	set_xattr("/m/tagged", "user.a", bytes("b"), 0, 0);
	APPLY(0, link, at("/m/linked"), at("/m/link"), WRITE_ASYNC_THROUGH);
	write_file("/m/written", 1);
	persist_all();
	for (size_t i = 0; i < ARRAY_SIZE(kept); i++)
		assert_int_equal(forget(kept[i]), 0);
	assert_int_not_equal(get("/m").complete_ms, 0);
	assert_int_equal(forget("/m/plain"), 1);
	assert_int_equal(forget("/m/d/x"), 1);
	assert_int_equal(forget("/m/d"), 1);
}

static void a_directory_that_is_being_moved_stays(void **)
{
	tree_learn(&t, "/m/d", true, true, 0, "x=1");
	move("/m/d", "/m/e", 0);
	assert_int_equal(forget("/m/e/x"), 0);
	assert_int_equal(forget("/m/f"), 0);
	persist_all();
	assert_int_equal(forget("/m/f"), 1);
}

static void a_listing_cannot_end_after_forgetting(void **)
{
	tree_learn(&t, "/m/d", true, false, 0, "x=1");
	assert_int_equal(forget("/m/d/x"), 1);
	tree_learn(&t, "/m/d", false, true, -EINVAL, "y=1");
	assert_int_equal(get("/m/d").complete_ms, 0);
}

enum { BATCH = 500, NAME_MOST = 255 };

/* Learns BATCH files that follow all earlier ones in /m/d. */
static void learn_batch(unsigned *number, int name_len)
{
	static char names[BATCH][NAME_MOST + 1];
	static struct found found[BATCH];

	for (size_t i = 0; i < BATCH; i++) {
		memset(names[i], 'x', (size_t)name_len);
		names[i][snprintf(names[i], 9, "%08u", ++*number)] = 'x';
		found[i] = (struct found){
			.name = { names[i], (size_t)name_len },
			.mode = S_IFREG | 0644,
		};
	}
	APPLY(0, learn, get("/m/d").id, { found, BATCH });
}

static void forget_oldest_batch(void)
{
	const uint64_t dir = get("/m/d").id;
	struct inode_view v = { 0 };
	uint64_t ids[BATCH];
	size_t n = 0;

	while (n < BATCH && !namespace_next(t.ns, dir, v.id, &v))
		ids[n++] = v.id;
	APPLY(0, forget_ids, { ids, n });
	assert_int_equal(t.res.id, BATCH);
}

/* With free lists alone, each length would need its own 3 MiB and more. */
static void names_of_all_lengths_share_their_space(void **)
{
	static const int lengths[] = { 40, 72, 104, 56, 136, 88, 120 };
	const uint64_t most = 6 << 20;
	unsigned number = 0;

	for (size_t i = 0; i < ARRAY_SIZE(lengths); i++) {
		for (int bytes = 0; bytes < 4 << 20;
		     bytes += BATCH * lengths[i]) {
			learn_batch(&number, lengths[i]);
			while (namespace_memory(t.ns).live > most)
				forget_oldest_batch();
		}
		if (i == 3)
			tree_reopen(&t, TREE_ARENA);
	}
	assert_in_range(namespace_memory(t.ns).image, most, most * 5 / 4);
}

/* ---- uncompared entries ---- */

static void reset(void)
{
	APPLY(0, reset, RESET_ENTRIES);
	namespace_check(t.ns);
}

static bool is_live(uint64_t id)
{
	struct inode_view v;

	return namespace_get(t.ns, id, &v) == 0;
}

static void a_reset_hides_names_and_keeps_ids(void **)
{
	uint64_t same, changed, gone;

	tree_learn(&t, "/m/d", true, true, 0, "changed=1", "gone=1", "same=1");
	same = get("/m/d/same").id;
	changed = get("/m/d/changed").id;
	gone = get("/m/d/gone").id;
	mount_at("/m/way/inner", false, 0);
	for (int run = 0; run < 3; run++) {
		reset();
		tree_reopen(&t, TREE_ARENA);
		assert_string_equal(tree_names(&t, "/m"), "way/ ");
		tree_learn(&t, "/m", false, false, 0, "d/");
		assert_string_equal(tree_names(&t, "/m/d"), "");
		assert_int_equal(get("/m/d").complete_ms, 0);
		tree_learn(&t, "/m/d", false, false, 0, "same=1");
		assert_true(is_live(changed) && is_live(gone));
	}
	APPLY(-EAGAIN, learn, get("/m/d").id, .whole = true);
	tree_learn(&t, "/m/d", true, true, 0, "changed=2", "same=1");
	assert_int_equal(get("/m/d/same").id, same);
	assert_true(tree_stale(&t, changed) && tree_stale(&t, gone));
	namespace_check(t.ns);
}

/* Either index may be the larger one. */
static void the_newer_of_two_uncompared_entries_stays(void **)
{
	uint64_t old = get("/m/f").id;

	reset();
	tree_learn(&t, "/m", false, false, 0, "f/");
	reset();
	assert_false(is_live(old));
	tree_learn(&t, "/m", false, false, 0, "f/");
	tree_learn(&t, "/m/f", true, true, 0, "x=1");
	old = get("/m/f/x").id;
	reset();
	tree_learn(&t, "/m", false, false, 0, "a=1", "b=1", "f=2");
	reset();
	assert_false(is_live(old));
	APPLY(0, unmount, { "/m", 2 });
	namespace_check(t.ns);
}

static void uncompared_entries_can_be_forgotten(void **)
{
	const uint64_t dir = get("/m/d").id;
	struct inode_view v;
	unsigned number = 0;

	learn_batch(&number, 10);
	reset();
	tree_learn(&t, "/m", false, false, 0, "d/");
	assert_int_equal(forget("/m/d"), 0);
	for (; !namespace_next_uncompared(t.ns, dir, "", 0, &v); number--) {
		APPLY(0, forget_ids, { &v.id, 1 });
		assert_int_equal(t.res.id, 1);
	}
	assert_int_equal(number, 0);
	assert_int_equal(forget("/m/d"), 1);
}

static void one_name_can_become_uncompared(void **)
{
	const struct inode_view f = get("/m/f");
	struct inode_view v;

	write_file("/m/dirty", 1);
	uncompared_mark(t.ns, (uint32_t)f.parent, bytes("dirty"));
	uncompared_mark(t.ns, (uint32_t)f.parent, bytes("f"));
	namespace_check(t.ns);
	assert_true(get("/m/dirty").id);
	assert_int_equal(namespace_child(t.ns, f.parent, "f", 1, &v), -ENOENT);
	assert_int_equal(namespace_get_ino(t.ns, f.ino, &v), -ESTALE);
	tree_learn(&t, "/m", false, false, 0, "f=1");
	assert_int_equal(get("/m/f").id, f.id);
}

TEST_MAIN(TEST_WITH(a_reset_hides_names_and_keeps_ids),
	  TEST_WITH(the_newer_of_two_uncompared_entries_stays),
	  TEST_WITH(uncompared_entries_can_be_forgotten),
	  TEST_WITH(one_name_can_become_uncompared),
	  TEST_WITH(a_forgotten_file_comes_back),
	  TEST_WITH(what_only_the_journal_has_stays),
	  TEST_WITH(a_directory_that_is_being_moved_stays),
	  TEST_WITH(a_listing_cannot_end_after_forgetting),
	  TEST_WITH(names_of_all_lengths_share_their_space))
