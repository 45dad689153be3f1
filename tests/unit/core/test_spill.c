/*
 * Tests the commit of spilled files, which were uploaded to the storage while
 * they were being written.
 */

#include "lib/test.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/changes/spill.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/persist_ops.h"
#include "lib/tree.h"

/* Record initializers list only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

#define APPLY(want, name, ...)                                          \
	tree_apply(&t,                                                  \
		   &(struct journal_record){ .type = JOURNAL_##name,    \
					     .name = { __VA_ARGS__ } }, \
		   want)

static struct tree t;

static schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

static struct path_at at(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, bytes(path) };
}

static struct inode_view get(const char *path)
{
	struct inode_view v;

	assert_int_equal(namespace_get(t.ns, tree_id(&t, path), &v), 0);
	return v;
}

static void commit_spilled(const char *path, struct spilled object, int want)
{
	APPLY(want, commit, .ino = get(path).ino, .length = 99,
	      .type = WRITE_THROUGH, .spilled = object);
}

static void end_first(enum persist_op_kind kind, const char *version,
		      const char *was)
{
	struct persist_op_end end = { 0, PERSIST_OP_DONE, bytes(version),
				      bytes(was) };
	struct persist_op_view s;

	assert_true(persist_ops_next(t.ns, 0, &s));
	assert_int_equal(s.kind, kind);
	end.step = s.number;
	APPLY(0, persist, .ends = { &end, 1 });
}

static void assert_located_at(const char *path, const char *place,
			      const char *version)
{
	const struct inode_view v = get(path);
	struct file_strings strings;
	struct file_info f;

	assert_int_equal(namespace_locate(t.ns, &v, &f, &strings), 0);
	assert_string_equal(strings.path, place);
	assert_int_equal(f.staged.draft, 0);
	assert_int_equal(f.length, 99);
	assert_int_equal(f.version.len, strlen(version));
	assert_memory_equal(f.version.ptr, version, f.version.len);
}

/* /m/d/f is in the storage. */
static int setup(void **)
{
	const struct mount_option o = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};

	tree_open(&t, TREE_ARENA);
	APPLY(0, mount, .path = { "/m", 2 }, .uri = { "x://", 4 },
	      .options = { &o, 1 });
	tree_learn(&t, "/m", true, true, 0, "d/");
	tree_learn(&t, "/m/d", true, true, 0, "f=old");
	return 0;
}

static int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static void it_is_read_under_its_hidden_name_until_it_is_moved(void **)
{
	const struct spilled object = { bytes("d/.s"), 0, bytes("up") };
	struct persist_op_view s;

	assert_false(spill_is_moving(t.ns, &object));
	commit_spilled("/m/d/f", object, 0);
	assert_true(spill_is_moving(t.ns, &object));
	assert_located_at("/m/d/f", "d/.s", "up");
	end_first(PERSIST_OP_MOVE, "copy", "up");
	assert_false(spill_is_moving(t.ns, &object));
	assert_located_at("/m/d/f", "d/f", "copy");
	assert_int_equal(get("/m/d/f").persistence, PERSISTED);
	assert_false(persist_ops_next(t.ns, 0, &s));
}

static void the_put_of_an_earlier_version_does_not_undo_it(void **)
{
	const uint64_t ino = get("/m/d/f").ino;
	const uint32_t worker = 3;

	APPLY(0, commit, .ino = ino, .staged = { 9, 1, { &worker, 1 } },
	      .length = 5, .type = WRITE_THROUGH);
	APPLY(0, persist, .claimed = { &ino, 1 });
	commit_spilled("/m/d/f",
		       (struct spilled){ bytes("d/.s"), 0, bytes("up") }, 0);
	end_first(PERSIST_OP_PUT, "earlier", "");
	assert_located_at("/m/d/f", "d/.s", "up");
	end_first(PERSIST_OP_MOVE, "copy", "up");
	assert_located_at("/m/d/f", "d/f", "copy");
}

/* Workers of every release reply like this if there is nothing to move. */
static void a_lost_upload_is_reported_to_the_writer(void **)
{
	const uint64_t ino = get("/m/d/f").ino;
	struct inode_view v;

	commit_spilled("/m/d/f",
		       (struct spilled){ bytes("d/.s"), 0, bytes("up") }, 0);
	APPLY(0, link, at("/m/d/f"), at("/m/g"));
	end_first(PERSIST_OP_MOVE, "", "");
	assert_int_equal(conflicts_error(t.ns, ino), ERR_CHANGED);
	assert_int_not_equal(namespace_get_ino(t.ns, ino, &v), 0);
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).entries, 0);
	APPLY(0, settle, UINT64_MAX);
	tree_learn(&t, "/m/d", true, true, 0, "f=old");
	assert_int_not_equal(get("/m/d/f").length, 99);
}

static void the_object_follows_its_directory(void **)
{
	const struct spilled object = { bytes("d/.s"), get("/m/d").ino,
					bytes("up") };

	APPLY(0, rename, at("/m/d"), at("/m/e"));
	commit_spilled("/m/e/f", object, 0);
	assert_located_at("/m/e/f", "d/.s", "up");
	end_first(PERSIST_OP_MOVE, "", "");
	assert_located_at("/m/e/f", "e/.s", "up");
	assert_true(spill_is_moving(t.ns, &object));
}

static void an_object_in_a_removed_directory_is_refused(void **)
{
	const struct spilled object = { bytes("d/.s"), get("/m/d").ino,
					bytes("up") };
	uint64_t id;

	APPLY(0, rename, at("/m/d/f"), at("/m/f"));
	APPLY(0, remove, at("/m/d"), REMOVE_ALL);
	id = get("/m/f").id;
	commit_spilled("/m/f", object, -ENOLINK);
	assert_int_equal(get("/m/f").id, id);
}

static void no_upload_goes_where_the_storage_is_behind(void **)
{
	struct inode_view file = get("/m/d/f"), dir;

	assert_int_equal(spill_choose_dir(t.ns, &file, &dir), 0);
	assert_int_equal(dir.id, get("/m/d").id);
	APPLY(0, rename, at("/m/d"), at("/m/e"));
	file = get("/m/e/f");
	assert_int_equal(spill_choose_dir(t.ns, &file, &dir), 0);
	assert_int_equal(dir.id, get("/m").id);
}

TEST_MAIN(TEST_WITH(it_is_read_under_its_hidden_name_until_it_is_moved),
	  TEST_WITH(the_put_of_an_earlier_version_does_not_undo_it),
	  TEST_WITH(a_lost_upload_is_reported_to_the_writer),
	  TEST_WITH(the_object_follows_its_directory),
	  TEST_WITH(an_object_in_a_removed_directory_is_refused),
	  TEST_WITH(no_upload_goes_where_the_storage_is_behind))
