/*
 * Tests specific cases of hard links in the namespace, and the persist
 * operations that they cause.
 */

#include "links_fixture.h"

static void three_names_cost_one_upload(void **)
{
	assert_int_equal(link_to("a", "b"), 0);
	assert_int_equal(link_to("b", "d/c"), 0);
	assert_int_equal(get("d/c").file_id, get("a").id);
	assert_int_equal(get("b").other_names, 2);
	persist_all();
	assert_int_equal(m.uploads, 1);
	assert_int_equal(m.copies, 2);
	assert_int_equal(stored("d/c"), 1);
}

static void link_and_unlink_cost_one_put(void **)
{
	const struct inode_view before = get("a");

	assert_int_equal(link_to("a", "d/b"), 0);
	assert_int_equal(unlink_all("a"), 0);
	assert_false(tree_stale(&t, before.id));
	assert_int_equal(get("d/b").id, before.id);
	assert_int_equal(get("d/b").other_names, 0);
	persist_all();
	assert_int_equal(m.uploads, 1);
	assert_int_equal(m.copies + m.moves + m.deletes, 0);
	assert_int_equal(m.storage.n, 1);
}

static void the_only_object_moves_before_it_is_deleted(void **)
{
	persist_all();
	assert_int_equal(link_to("a", "b"), 0);
	assert_int_equal(APPLY(remove, .at = at("a"), .cache_only = true),
			 -EAGAIN);
	assert_int_equal(unlink_all("a"), 0);
	persist_all();
	assert_int_equal(m.moves, 1);
	assert_int_equal(stored("b"), 1);
	assert_int_equal(m.storage.n, 1);
}

static void an_outside_change_splits_the_name(void **)
{
	const uint64_t id = get("a").id;

	assert_int_equal(link_to("a", "b"), 0);
	assert_int_equal(link_to("a", "c"), 0);
	persist_all();
	storage_put(&m.storage, "a", S_IFREG | 0644, 7);
	list("");
	assert_int_equal(get("a").other_names, 0);
	assert_int_not_equal(get("a").file_ino, get("b").file_ino);
	assert_int_equal(get("b").file_id, id);
	assert_int_equal(get("c").other_names, 1);
}

/* The new name may have replaced an object of the same length. */
static void no_other_object_is_read_for_a_lost_source(void **)
{
	struct file_strings strings;
	struct file_info f;
	struct inode_view v;

	persist_all();
	assert_int_equal(link_to("a", "b"), 0);
	objects_remove(&m.storage, "a");
	list("");
	v = get("b");
	assert_int_equal(v.persistence, TO_BE_PERSISTED);
	assert_int_equal(namespace_locate(t.ns, &v, &f, &strings), 0);
	assert_true(f.version.len > 0);
}

/* Returns the put or move to `path` that follows the operation `after`. */
static struct persist_op_view op_to_path(const char *path, uint64_t after)
{
	struct persist_op_view s = { .number = after };
	schema_bytes to;

	do {
		assert_true(persist_ops_next(t.ns, s.number, &s));
		to = s.kind == PERSIST_OP_MOVE ? s.to : s.path;
	} while (to.len != strlen(path) || memcmp(to.ptr, path, to.len) != 0);
	return s;
}

/* Links "a" to "b", and unlinks "a" while the put of "b" is in progress. */
static struct persist_op_view unlink_during_put(void)
{
	struct persist_op_view put;

	assert_int_equal(link_to("a", "b"), 0);
	while (claim())
		continue;
	put = op_to_path("b", 0);
	assert_int_equal(unlink_all("a"), 0);
	return put;
}

static void a_put_of_the_heir_is_known_by_its_tag(void **)
{
	struct persist_op_view first, next;
	struct persist_op_condition c;
	uint64_t tag;

	persist_all();
	commit("a", ++m.drafts);
	first = unlink_during_put();
	next = op_to_path("b", first.number);
	assert_true(persist_ops_condition(t.ns, &next, &c, &tag));
	assert_int_equal(c.kind, REQUIRES_ABSENT);
	assert_false(c.unsure);
	assert_int_equal(tag, first.number);
}

static void the_move_learns_how_the_copy_has_ended(void **)
{
	static const struct outcome ends[] = {
		{ .result = PERSIST_OP_CONFLICT },
		{ .result = PERSIST_OP_ABANDONED },
		{ .result = PERSIST_OP_DONE, .version = "ours" },
	};
	struct persist_op_view put, move;
	struct persist_op_condition c;
	uint64_t tag;

	for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
		tree_close(&t);
		setup(NULL);
		persist_all();
		put = unlink_during_put();
		move = op_to_path("b", put.number);
		end_op(put.number, &ends[i]);
		assert_false(persist_ops_get(t.ns, put.number, &put));
		assert_true(persist_ops_condition(t.ns, &move, &c, &tag));
		assert_false(c.unsure);
		assert_int_equal(c.kind, ends[i].result == PERSIST_OP_DONE
						 ? REQUIRES_VERSION
						 : REQUIRES_ABSENT);
		assert_int_equal(c.version.len, strlen(ends[i].version));
		namespace_check(t.ns);
	}
}

/* The version that If-Match has named moves to the other name first. */
static void a_conditional_replace_is_no_conflict(void **)
{
	persist_all();
	assert_int_equal(link_to("a", "b"), 0);
	make("c", S_IFREG | 0644);
	commit("c", ++m.drafts);
	assert_int_equal(APPLY(rename, at("c"), at("a"), .only = get("a").id),
			 0);
	persist_all();
	assert_int_equal(stored("a"), 2);
	assert_int_equal(stored("b"), 1);
}

static void invalid_links_are_refused(void **)
{
	char name[16];

	assert_int_equal(link_to("a", "d"), -EEXIST);
	assert_int_equal(link_to("d", "b"), -EPERM);
	assert_int_equal(link_to("b", "c"), -ENOENT);
	assert_int_equal(link_to("a", "b/c"), -ENOENT);
	assert_int_equal(APPLY(link, at("a"), { NAMESPACE_ROOT, bytes("b") }),
			 -EXDEV);
	for (unsigned i = 1; i <= HARD_LINKS_MAX; i++) {
		snprintf(name, sizeof(name), "d/%u", i);
		assert_int_equal(link_to("a", name),
				 i < HARD_LINKS_MAX ? 0 : -EMLINK);
	}
	namespace_check(t.ns);
	assert_int_equal(unlink_all("a"), 0);
	assert_int_equal(get("d/500").other_names, HARD_LINKS_MAX - 2);
}

static void files_with_one_name_are_in_no_table(void **)
{
	assert_int_equal(link_to("a", "d/b"), 0);
	assert_int_equal(link_to("a", "d/c"), 0);
	assert_int_not_equal(writing_of(t.ns)->upgraded.link_table, 0);
	assert_int_equal(unlink_all("d"), 0);
	assert_int_equal(writing_of(t.ns)->upgraded.link_table, 0);
}

static void links_outside_mounts_keep_their_draft(void **)
{
	static const uint32_t worker = 1;
	const struct path_at x = { NAMESPACE_ROOT, bytes("x") };
	const struct path_at y = { NAMESPACE_ROOT, bytes("y") };
	struct inode_view v;

	assert_int_equal(APPLY(create, .at = x, .mode = S_IFREG | 0600), 0);
	assert_int_equal(APPLY(link, x, y), 0);
	assert_int_equal(APPLY(commit, .ino = tree_id(&t, "/y"),
			       .staged = { 9, 1, { &worker, 1 } }, .length = 5),
			 0);
	assert_int_equal(APPLY(remove, .at = x), 0);
	assert_int_equal(namespace_get(t.ns, tree_id(&t, "/y"), &v), 0);
	assert_int_equal(v.staged.draft, 9);
}

static void on_finding(void *owner, const char *what, uint64_t)
{
	*(bool *)owner |= strstr(what, "link") != NULL;
}

/* Flips bits of a word, and flips them back after the check. */
static bool fsck_finds(uint32_t *word, uint32_t bits)
{
	bool found = false;

	*word ^= bits;
	namespace_fsck(t.ns, on_finding, &found);
	*word ^= bits;
	return found;
}

static void fsck_checks_the_side_table(void **)
{
	struct own *name, *dir, *plain;

	make("c", S_IFREG | 0644);
	assert_int_equal(link_to("a", "d/b"), 0);
	name = own_of(t.ns, (uint32_t)get("d/b").id);
	dir = own_of(t.ns, (uint32_t)get("d").id);
	plain = own_of(t.ns, (uint32_t)get("c").id);
	assert_false(fsck_finds(&name->flags, 0));
	assert_true(fsck_finds(&name->flags, OWN_LINKED));
	assert_true(fsck_finds(&plain->flags, OWN_LINKED));
	assert_true(fsck_finds(&dir->flags, OWN_LINKS_BELOW));
	assert_true(fsck_finds(&name->attrs.uid, 1));
}

TEST_MAIN(TEST_WITH(three_names_cost_one_upload),
	  TEST_WITH(link_and_unlink_cost_one_put),
	  TEST_WITH(the_only_object_moves_before_it_is_deleted),
	  TEST_WITH(an_outside_change_splits_the_name),
	  TEST_WITH(no_other_object_is_read_for_a_lost_source),
	  TEST_WITH(a_put_of_the_heir_is_known_by_its_tag),
	  TEST_WITH(the_move_learns_how_the_copy_has_ended),
	  TEST_WITH(a_conditional_replace_is_no_conflict),
	  TEST_WITH(invalid_links_are_refused),
	  TEST_WITH(files_with_one_name_are_in_no_table),
	  TEST_WITH(links_outside_mounts_keep_their_draft),
	  TEST_WITH(fsck_checks_the_side_table))
