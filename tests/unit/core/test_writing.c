/* Changes in a mount that takes writes, and the steps that they become. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "core/acl.h"
#include "core/namespace/rules.h"
#include "core/namespace/written.h"
#include "lib/tree.h"

/* Records are given with the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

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

#define APPLY(want, name, ...)                                          \
	tree_apply(&t,                                                  \
		   &(struct journal_record){ .type = JOURNAL_##name,    \
					     .name = { __VA_ARGS__ } }, \
		   want)

static void mount_at(const char *path, bool writable, int want)
{
	const struct mount_option o = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};

	APPLY(want, mount, .path = { path, strlen(path) }, .uri = { "x://", 4 },
	      .options = { &o, writable });
}

static void create(const char *path, uint32_t mode, int want)
{
	APPLY(want, create, .at = at(path), .mode = mode, .uid = 7, .gid = 8,
	      .target = bytes("t"), .umask = 022, .type = WRITE_ASYNC_THROUGH);
}

static void commit_as(const char *path, uint64_t length, enum write_type type,
		      int want)
{
	static const uint32_t workers[] = { 3, 4 };

	APPLY(want, commit, .ino = get(path).ino,
	      .staged = { 9, 1, { workers, 2 } }, .length = length,
	      .type = type);
}

static void write_file(const char *path, uint64_t length)
{
	create(path, S_IFREG | 0600, 0);
	commit_as(path, length, WRITE_ASYNC_THROUGH, 0);
}

static void move(const char *from, const char *to, int want)
{
	APPLY(want, rename, at(from), at(to));
}

static void take(const char *path, enum remove_what what, int want)
{
	APPLY(want, remove, at(path), what);
}

static void set_xattr(const char *path, const char *name, schema_bytes value,
		      enum xattr_how how, int want)
{
	APPLY(want, set_xattr, at(path), { bytes(name), value }, how);
}

static schema_bytes xattr_of(const char *path, const char *name)
{
	uint32_t place = 0;
	struct xattr x;

	while (namespace_next_xattr(t.ns, get(path).id, &place, &x))
		if (x.name.len == strlen(name) &&
		    memcmp(x.name.ptr, name, x.name.len) == 0)
			return x.value;
	return (schema_bytes){ NULL, 0 };
}

static void claim_all(void)
{
	struct backlog_view b;

	while (backlog_next(t.ns, BACKLOG_QUEUED, 0, &b))
		APPLY(0, persist, .claimed = { &b.ino, 1 });
}

static void end_first(enum persist_op_result result, const char *version,
		      const char *was)
{
	struct persist_op_end end = { 0, result, bytes(version), bytes(was),
				      false };
	struct persist_op_view s;

	assert_true(persist_ops_next(t.ns, 0, &s));
	end.step = s.number;
	APPLY(0, persist, .ends = { &end, 1 });
}

static void settle(void)
{
	APPLY(0, settle, UINT64_MAX);
}

/* As a storage of keys does, which gives each file the version "p". */
static void persist_all(void)
{
	struct persist_op_view s;

	claim_all();
	while (persist_ops_next(t.ns, 0, &s))
		end_first(s.kind == PERSIST_OP_ATTRS ||
					  (s.kind == PERSIST_OP_PUT &&
					   !S_ISREG(s.mode))
				  ? PERSIST_OP_NOT_STORABLE
				  : PERSIST_OP_DONE,
			  "p", "p");
	settle();
}

/* The steps that wait, in words; until the next call. */
static const char *steps(void)
{
	static const char *const kinds[] = { "put", "attrs", "move", "delete",
					     "delete-tree" };
	static char text[1024];
	struct persist_op_view s = { 0 };
	size_t n = 0;

	text[0] = '\0';
	while (persist_ops_next(t.ns, s.number, &s))
		n += (size_t)snprintf(text + n, sizeof(text) - n,
				      "%s %.*s%s%.*s; ", kinds[s.kind],
				      (int)s.path.len, (const char *)s.path.ptr,
				      s.to.len ? " " : "", (int)s.to.len,
				      (const char *)s.to.ptr);
	return text;
}

static enum backlog backlog_of(const char *path)
{
	struct backlog_view b;

	return backlog_get(t.ns, get(path).ino, &b) ? b.backlog : BACKLOG_NONE;
}

static void assert_lies_at(const char *path, const char *now, const char *next)
{
	const struct inode_view v = get(path);
	struct file_strings strings;
	struct file_info f;

	assert_int_equal(namespace_locate(t.ns, &v, &f, &strings), 0);
	assert_string_equal(strings.path, now);
	assert_string_equal(strings.next_path, next);
	assert_int_equal(f.changing, *next != 0);
}

static bool told(uint64_t dir, uint64_t id, bool gone)
{
	for (size_t i = 0; i < t.res.n_changes; i++)
		if (t.res.changes[i].dir == dir && t.res.changes[i].id == id &&
		    t.res.changes[i].gone == gone)
			return true;
	return false;
}

/* /m has the file f and the directory d, which is not known. */
static int setup(void **state ATTR_UNUSED)
{
	tree_open(&t, TREE_ARENA);
	mount_at("/m", true, 0);
	tree_learn(&t, "/m", true, true, 0, "f=1", "d/");
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static void a_temporary_file_over_another_costs_one_put(
	void **state ATTR_UNUSED)
{
	const uint64_t old = get("/m/f").id;
	struct persist_op_view s;
	uint64_t id;

	APPLY(0, create, .at = at("/m/tmp"), .mode = S_IFREG | 0600,
	      .writing = true, .type = WRITE_ASYNC_THROUGH);
	assert_int_equal(backlog_of("/m/tmp"), BACKLOG_HELD);
	assert_int_equal(get("/m/tmp").persistence, TO_BE_PERSISTED);
	commit_as("/m/tmp", 5, WRITE_ASYNC_THROUGH, 0);
	id = t.res.id;
	move("/m/tmp", "/m/f", 0);
	assert_int_equal(t.res.ended->id, old);
	assert_memory_equal(t.res.ended->path.ptr, "f", 2);
	assert_true(tree_stale(&t, old));
	assert_string_equal(steps(), "");
	claim_all();
	assert_string_equal(steps(), "put f; ");
	assert_true(persist_ops_next(t.ns, 0, &s));
	assert_int_equal(s.staged.draft, 9);
	assert_int_equal(s.length, 5);
	end_first(PERSIST_OP_DONE, "2", "");
	assert_true(told(get("/m").id, id, false));
	assert_int_equal(get("/m/f").id, id);
	assert_int_equal(get("/m/f").staged.draft, 0);
	assert_int_equal(get("/m/f").persistence, PERSISTED);
}

static void a_rename_brings_no_older_version_to_the_new_name(
	void **state ATTR_UNUSED)
{
	write_file("/m/tmp", 1);
	claim_all();
	commit_as("/m/tmp", 5, WRITE_ASYNC_THROUGH, 0);
	move("/m/tmp", "/m/f", 0);
	assert_string_equal(steps(), "put tmp; put f tmp; delete tmp f; ");
	end_first(PERSIST_OP_DONE, "2", "");
	assert_int_equal(backlog_of("/m/f"), BACKLOG_CLAIMED);
	end_first(PERSIST_OP_DONE, "3", "");
	assert_int_equal(get("/m/f").persistence, PERSISTED);
	persist_all();
	commit_as("/m/f", 6, WRITE_MUST_CACHE, 0);
	move("/m/f", "/m/g", 0);
	assert_string_equal(steps(), "move f g; ");
}

static void the_first_put_of_a_file_is_not_made_twice_for_a_rename(
	void **state ATTR_UNUSED)
{
	write_file("/m/tmp", 1);
	claim_all();
	move("/m/tmp", "/m/f", 0);
	assert_string_equal(steps(), "put tmp; move tmp f; ");
}

static void a_replaced_file_does_not_follow_one_that_is_being_written(
	void **state ATTR_UNUSED)
{
	APPLY(0, create, .at = at("/m/tmp"), .mode = S_IFREG | 0600,
	      .writing = true, .type = WRITE_ASYNC_THROUGH);
	move("/m/tmp", "/m/f", 0);
	move("/m/f", "/m/g", 0);
	take("/m/g", REMOVE_FILE, 0);
	assert_string_equal(steps(), "delete f g; ");
}

static void a_commit_is_a_new_id_of_the_same_ino(void **state ATTR_UNUSED)
{
	const uint64_t first = get("/m/f").id;
	struct inode_view v;

	commit_as("/m/f", 5, WRITE_THROUGH, 0);
	assert_true(told(get("/m").id, first, true));
	assert_int_equal(namespace_get(t.ns, first, &v), -ESTALE);
	assert_int_equal(namespace_get_ino(t.ns, first, &v), 0);
	assert_int_equal(v.id, t.res.id);
	assert_int_equal(v.ino, first);
	assert_int_equal(v.staged.workers.n, 2);
	APPLY(ERR_CHANGED, commit, .ino = first, .base = first);
	APPLY(-EINVAL, commit, .ino = first, .length = 1);
	commit_as("/m/f", FILE_BYTES_MAX + 1, WRITE_THROUGH, -EFBIG);
	commit_as("/m/d", 1, WRITE_THROUGH, -EISDIR);
	APPLY(0, commit, .ino = v.id, .base = v.id);
	assert_int_equal(t.res.ended->staged.workers.at[1], 4);
	take("/m/f", REMOVE_FILE, 0);
	APPLY(-ESTALE, commit, .ino = first);
}

static void a_file_outlives_the_generations_of_its_slot(
	void **state ATTR_UNUSED)
{
	const uint64_t ino = get("/m/f").ino;
	uint64_t ids[6];
	struct inode_view v;

	for (unsigned i = 0; i < 70000; i++)
		commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
	claim_all();
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
		if (i % 3 == 0)
			inode_at(t.ns, (uint32_t)get("/m/f").id)->generation =
				UINT32_MAX - 1;
		ids[i] = get("/m/f").id;
		commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
		assert_true(tree_stale(&t, ids[i]));
		namespace_check(t.ns);
	}
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
		assert_int_equal(namespace_get(t.ns, ids[i], &v), -ESTALE);
		assert_int_equal(namespace_get_ino(t.ns, ids[i], &v), 0);
		assert_int_equal(v.ino, ino);
	}
	persist_all();
	persist_all();
	assert_int_equal(get("/m/f").persistence, PERSISTED);
	take("/m/f", REMOVE_FILE, 0);
	assert_int_equal(namespace_get_ino(t.ns, ino, &v), -ESTALE);
}

static void what_changes_while_it_is_claimed_is_due_again(
	void **state ATTR_UNUSED)
{
	struct backlog_view first, b;

	commit_as("/m/f", 5, WRITE_ASYNC_THROUGH, 0);
	assert_true(backlog_next(t.ns, BACKLOG_QUEUED, 0, &first));
	claim_all();
	commit_as("/m/f", 6, WRITE_ASYNC_THROUGH, 0);
	end_first(PERSIST_OP_GIVEN_UP, "", "");
	assert_true(backlog_next(t.ns, BACKLOG_QUEUED, 0, &b));
	assert_int_equal(b.since, first.since);
	claim_all();
	commit_as("/m/f", 7, WRITE_ASYNC_THROUGH, 0);
	end_first(PERSIST_OP_DONE, "2", "");
	assert_true(backlog_next(t.ns, BACKLOG_QUEUED, 0, &b));
	assert_int_equal(b.since, first.since + 5);
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).bytes, 7);
}

static void other_workers_take_over_what_is_staged(void **state ATTR_UNUSED)
{
	const uint64_t old = get("/m/f").id;
	const uint32_t worker = 5;
	struct persist_op_view s;

	APPLY(-ESTALE, restage, old, { &worker, 1 });
	commit_as("/m/f", 5, WRITE_ASYNC_THROUGH, 0);
	claim_all();
	APPLY(-ESTALE, restage, old, { &worker, 1 });
	APPLY(0, restage, get("/m/f").id, { &worker, 1 });
	assert_true(persist_ops_next(t.ns, 0, &s));
	assert_int_equal(s.staged.workers.n, 1);
	assert_int_equal(s.staged.workers.at[0], 5);
	APPLY(0, restage, get("/m/f").id);
	assert_int_equal(get("/m/f").staged.workers.n, 0);
	assert_int_equal(get("/m/f").staged.draft, 9);
}

static void must_cache_rests_until_it_is_wanted(void **state ATTR_UNUSED)
{
	uint64_t ino;

	APPLY(0, create, .at = at("/m/a/b/g"), .mode = S_IFREG | 0644,
	      .parents = true, .type = WRITE_MUST_CACHE);
	ino = t.res.id;
	commit_as("/m/a/b/g", 5, WRITE_MUST_CACHE, 0);
	assert_int_equal(get("/m/a").persistence, NOT_PERSISTED);
	assert_true(persist_ops_hide_dir(t.ns, get("/m/a").id));
	assert_false(persist_ops_dir_waits(t.ns, get("/m/a").id));
	APPLY(0, persist, .claimed = { &ino, 1 });
	assert_string_equal(steps(), "");
	APPLY(0, persist, .wanted = { &ino, 1 }, .claimed = { &ino, 1 });
	assert_string_equal(steps(), "put a; put a/b; put a/b/g; ");
	persist_all();
	assert_int_equal(get("/m/a").persistence, PERSISTED);
	assert_false(persist_ops_hide_dir(t.ns, get("/m/a").id));
}

static void a_file_that_the_storage_refuses_keeps_its_bytes(
	void **state ATTR_UNUSED)
{
	write_file("/m/\xff", 5);
	claim_all();
	end_first(PERSIST_OP_NOT_STORABLE, "", "");
	assert_int_equal(get("/m/\xff").persistence, NOT_PERSISTED);
	assert_int_equal(get("/m/\xff").staged.draft, 9);
	move("/m/\xff", "/m/g", 0);
	claim_all();
	assert_string_equal(steps(), "put g; ");
}

static void a_moved_directory_waits_for_its_step(void **state ATTR_UNUSED)
{
	const schema_bytes b[] = { bytes("x"), bytes("1"), bytes("2") };
	uint64_t id;

	tree_learn(&t, "/m/d", false, false, 0, "x=1");
	id = get("/m/d/x").id;
	move("/m/d", "/m/e", 0);
	move("/m/e/x", "/m/y", 0);
	assert_true(persist_ops_dir_waits(t.ns, get("/m/e").id));
	assert_true(persist_ops_hide_name(t.ns, get("/m").id, bytes("d")));
	assert_false(persist_ops_hide_name(t.ns, get("/m").id, bytes("f")));
	tree_learn(&t, "/m/e", true, true, -EAGAIN, NULL);
	tree_learn(&t, "/m", true, true, 0, "f=1", "d/");
	assert_string_equal(tree_names(&t, "/m"), "e/ f y ");
	assert_lies_at("/m/y", "d/x", "e/x");
	APPLY(0, moved, 1, { b, 1 }, { b + 1, 1 }, { b + 2, 1 });
	end_first(PERSIST_OP_DONE, "", "");
	assert_lies_at("/m/y", "e/x", "y");
	end_first(PERSIST_OP_DONE, "3", "2");
	assert_lies_at("/m/y", "y", "");
	assert_true(persist_ops_dir_waits(t.ns, get("/m/e").id));
	settle();
	assert_false(persist_ops_hide_dir(t.ns, get("/m/e").id));
	tree_learn(&t, "/m", false, false, 0, "y=3");
	assert_int_equal(get("/m/y").id, id);
}

static void a_copied_file_keeps_its_id_and_time(void **state ATTR_UNUSED)
{
	const schema_bytes b[] = { bytes("x"), bytes("1"), bytes("2") };
	struct found f = { b[0], S_IFREG | 0644, .mtime_ns = 5,
			   .version = b[1] };
	const uint64_t dir = get("/m/d").id;
	uint64_t id;

	APPLY(0, learn, dir, { &f, 1 });
	id = get("/m/d/x").id;
	move("/m/d", "/m/e", 0);
	APPLY(0, moved, 1, { b, 1 }, { b + 1, 1 }, { b + 2, 1 });
	persist_all();
	f.version = b[2];
	f.mtime_ns = 6;
	assert_false(namespace_is_news(t.ns, dir, &f));
	APPLY(0, learn, dir, { &f, 1 });
	assert_int_equal(get("/m/e/x").id, id);
	assert_int_equal(get("/m/e/x").mtime_ns, 5);
}

static void an_owner_that_the_storage_shows_is_learned(void **state ATTR_UNUSED)
{
	const struct persist_op_end end = { 1, PERSIST_OP_DONE,
					    .has_attrs = true };
	const struct found f = { bytes("d"), S_IFDIR | 0711, .uid = 4 };

	APPLY(0, set_attr, at("/m/d"), GIVEN_MODE, 0700);
	APPLY(0, learn, get("/m").id, { &f, 1 });
	assert_int_equal(get("/m/d").mode, S_IFDIR | 0700);
	claim_all();
	assert_string_equal(steps(), "attrs d; ");
	APPLY(0, persist, .ends = { &end, 1 });
	settle();
	APPLY(0, learn, get("/m").id, { &f, 1 });
	assert_int_equal(get("/m/d").mode, S_IFDIR | 0711);
	assert_int_equal(get("/m/d").uid, 4);
}

static void a_version_in_doubt_is_another_id_of_the_same_entry(
	void **state ATTR_UNUSED)
{
	const uint64_t id = get("/m/f").id;

	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ANYHOW, 0);
	move("/m/f", "/m/g", 0);
	end_first(PERSIST_OP_DONE, "3", "foreign");
	settle();
	assert_true(version_is(get("/m/g").version, bytes("1")));
	tree_learn(&t, "/m", false, false, 0, "g=3");
	assert_true(tree_stale(&t, id));
	assert_int_equal(get("/m/g").ino, id);
	assert_non_null(xattr_of("/m/g", "user.a").ptr);
}

static void what_only_the_journal_has_outlasts_listings(
	void **state ATTR_UNUSED)
{
	struct inode_view v;

	write_file("/m/g", 1);
	create("/m/link", S_IFLNK, 0);
	create("/m/pipe", S_IFIFO | 0600, 0);
	create("/m/empty", S_IFDIR | 0700, 0);
	tree_learn(&t, "/m/d", true, true, 0, "x", "y");
	create("/m/d/link", S_IFLNK, 0);
	persist_all();
	v = get("/m/g");
	tree_learn(&t, "/m", true, true, 0, "g=p");
	assert_string_equal(tree_names(&t, "/m"), "d/ empty/ g link pipe ");
	assert_string_equal(tree_names(&t, "/m/d"), "link ");
	assert_int_equal(get("/m/g").id, v.id);
	assert_int_equal(get("/m/g").mode, S_IFREG | 0600);
	assert_int_equal(get("/m/g").mtime_ns, v.mtime_ns);
	tree_learn(&t, "/m", false, false, 0, "g=foreign");
	assert_int_equal(get("/m/g").mode, S_IFREG | 0644);
	assert_int_equal(namespace_get_ino(t.ns, v.ino, &v), -ESTALE);
	tree_forget(&t, "/m", "g", 0);
	assert_int_equal(tree_id(&t, "/m/g"), 0);
}

static void a_directory_stays_when_its_last_key_goes(void **state ATTR_UNUSED)
{
	take("/m/d", REMOVE_DIRECTORY, -EAGAIN);
	tree_learn(&t, "/m/d", true, true, 0, "x");
	take("/m/d", REMOVE_DIRECTORY, -ENOTEMPTY);
	take("/m/d/x", REMOVE_FILE, 0);
	persist_all();
	tree_forget(&t, "/m", "d", 0);
	take("/m/d", REMOVE_DIRECTORY, 0);
	assert_string_equal(steps(), "delete d; ");
}

static void what_leaves_the_cache_only_is_found_again(void **state ATTR_UNUSED)
{
	move("/m/f", "/m/g", 0);
	APPLY(0, remove, at("/m/g"), REMOVE_FILE, true);
	assert_string_equal(steps(), "move f g; ");
	assert_int_equal(get("/m").complete_ms, 0);
	tree_learn(&t, "/m", true, true, 0, "f=1", "d/");
	tree_learn(&t, "/m", true, false, 0, "f=1", "d/");
	persist_all();
	tree_learn(&t, "/m", false, true, 0, NULL);
	assert_int_equal(get("/m").complete_ms, 0);
	tree_learn(&t, "/m", true, true, 0, "g=p", "d/");
	assert_string_equal(tree_names(&t, "/m"), "d/ g ");
	assert_true(get("/m").complete_ms);
}

static void a_delete_that_is_given_up_shows_the_file_again(
	void **state ATTR_UNUSED)
{
	take("/m/f", REMOVE_FILE, 0);
	end_first(PERSIST_OP_GIVEN_UP, "", "");
	settle();
	assert_int_equal(get("/m").complete_ms, 0);
}

static void a_mount_stays_while_its_storage_lags(void **state ATTR_UNUSED)
{
	char path[32];

	mount_at("/m/inner", true, 0);
	for (unsigned i = 0; i < 3 * RECLAIM_AT_ONCE; i++) {
		snprintf(path, sizeof(path), "/m/inner/%u", i);
		write_file(path, 1);
		if (i == RECLAIM_AT_ONCE)
			claim_all();
	}
	mount_at("/m/inner", false, -EINPROGRESS);
	tree_unmount(&t, "/m/inner", -EINPROGRESS);
	mount_at("/m", false, 0);
	create("/m/g", S_IFREG, -EROFS);
	commit_as("/m/f", 1, WRITE_THROUGH, -EROFS);
	assert_int_equal(get("/m/f").flags, 0);
	create("/m/inner/g", S_IFREG, 0);
	APPLY(0, unmount, { "/m/inner", 8 }, true);
	assert_string_equal(steps(), "");
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).entries, 0);
	namespace_check(t.ns);
	APPLY(0, reclaim, UINT32_MAX);
	claim_all();
	assert_string_equal(steps(), "");
	mount_at("/m", true, 0);
	take("/m/d", REMOVE_ALL, 0);
	assert_string_equal(steps(), "delete-tree d; ");
	tree_unmount(&t, "/m", -EINPROGRESS);
	persist_all();
	tree_unmount(&t, "/m", 0);
}

static void limits_have_their_errors(void **state ATTR_UNUSED)
{
	char path[5000] = "/m/", *end = path + 2;

	mount_at("/n", true, 0);
	move("/m/f", "/n/f", -EXDEV);
	move("/m/f", "/f", -EXDEV);
	move("/n", "/o", -EBUSY);
	memset(path + 3, 'x', 256);
	create(path, S_IFREG, -ENAMETOOLONG);
	move("/m/f", path, -ENAMETOOLONG);
	end += sprintf(end, "/a");
	create(path, S_IFDIR, 0);
	while (end + 256 <= path + 4096) {
		end += sprintf(end, "/%0255d", 0);
		create(path, S_IFDIR, 0);
	}
	APPLY(-ENAMETOOLONG, create, .at = { t.res.id, { end - 255, 255 } },
	      .mode = S_IFDIR, .type = WRITE_THROUGH);
	sprintf(path, "/m/%0255d", 1);
	move("/m/a", path, -ENAMETOOLONG);
	move("/m/a", "/m/abc", 0);
	persist_all();
	for (unsigned i = 0; i < MOVES_MAX; i++)
		move(i % 2 ? "/m/g" : "/m/f", i % 2 ? "/m/f" : "/m/g", 0);
	assert_lies_at("/m/f", "f", "g");
	t.client = t.sequence = 1;
	move("/m/f", "/m/g", -EAGAIN);
	t.client = 0;
	end_first(PERSIST_OP_DONE, "1", "1");
	t.client = 1;
	move("/m/f", "/m/g", 0);
}

static void the_renames_of_one_mount_leave_some_for_another(
	void **s ATTR_UNUSED)
{
	mount_at("/n", true, 0);
	write_file("/n/f", 1);
	persist_all();
	for (unsigned i = 0; i < MOVES_MAX; i++)
		move(i % 2 ? "/m/g" : "/m/f", i % 2 ? "/m/f" : "/m/g", 0);
	move("/n/f", "/n/g", -EAGAIN); /* as release 0.2.0 applies it */
	APPLY(0, upgrade, 0);
	move("/n/f", "/n/g", 0);
	move("/m/f", "/m/g", -EAGAIN);
}

static void a_quota_bounds_what_is_staged(void **state ATTR_UNUSED)
{
	APPLY(0, rule, bytes("/m/d"), GIVEN_QUOTA, { .quota = 10 });
	write_file("/m/d/a", 6);
	write_file("/m/d/b", 4);
	commit_as("/m/d/b", 5, WRITE_THROUGH, -EDQUOT);
	commit_as("/m/d/a", 6, WRITE_THROUGH, 0);
	move("/m/d/a", "/m/d/c", 0);
	write_file("/m/g", 1);
	move("/m/g", "/m/d/g", -EDQUOT);
	persist_all();
	commit_as("/m/d/b", 10, WRITE_THROUGH, 0);
}

static void rules_change_places_with_their_entries(void **state ATTR_UNUSED)
{
	struct rules rules;

	APPLY(0, rule, bytes("/m/d"), GIVEN_WRITE_TYPE,
	      { .write_type = WRITE_MUST_CACHE });
	APPLY(0, rule, bytes("/m/f"), GIVEN_PIN, { .pinned = true });
	APPLY(-EINVAL, rule, bytes("/m"), GIVEN_WRITE_TYPE,
	      { .write_type = 9 });
	APPLY(0, rename, at("/m/d"), at("/m/f"), .exchange = true);
	assert_lies_at("/m/d", "f", "d");
	write_file("/m/f/x", 1);
	assert_int_equal(namespace_rules(t.ns, t.res.id, &rules), 0);
	assert_int_equal(rules.write_type, WRITE_MUST_CACHE);
	assert_false(rules.pinned);
	assert_int_equal(namespace_rules(t.ns, get("/m/d").id, &rules), 0);
	assert_int_equal(rules.write_type, WRITE_INHERITED);
	assert_true(rules.pinned);
}

static void bytes_in_no_mount_rest_and_outlast_a_ttl(void **state ATTR_UNUSED)
{
	uint64_t ino;

	create("/x", S_IFDIR | 0755, 0);
	create("/x/empty", S_IFREG, 0);
	write_file("/x/full", 3);
	ino = get("/x/full").ino;
	APPLY(0, persist, .wanted = { &ino, 1 });
	assert_int_equal(backlog_of("/x/full"), BACKLOG_HELD);
	assert_int_equal(get("/x/full").persistence, NOT_PERSISTED);
	APPLY(0, rule, bytes("/x"), GIVEN_TTL,
	      { .ttl_end_ms = 5, .ttl_delete = true });
	APPLY(0, expire, bytes("/x"), 5);
	assert_string_equal(tree_names(&t, "/x"), "full ");
}

static void times_and_groups_are_those_of_a_file_system(
	void **state ATTR_UNUSED)
{
	uint64_t was;

	t.now_ms = 5000;
	APPLY(0, set_attr, at("/m/d"), GIVEN_MODE | GIVEN_GID | GIVEN_TIME,
	      02775, 0, 50, UINT64_C(9000000000));
	assert_int_equal(get("/m/d").ctime_ns, UINT64_C(5000000000));
	create("/m/d/e", S_IFDIR | 0777, 0);
	assert_int_equal(get("/m/d/e").mode, S_IFDIR | 02755);
	was = get("/m/d").mtime_ns;
	assert_int_equal(was, UINT64_C(5000000000));
	create("/m/d/g", S_IFREG | 0666, 0);
	assert_int_equal(get("/m/d/g").mode, S_IFREG | 0644);
	assert_int_equal(get("/m/d/g").gid, 50);
	assert_int_equal(get("/m/d").mtime_ns, was + 1);
	t.now_ms = 6000;
	move("/m/d/g", "/m/g", 0);
	assert_int_equal(get("/m/g").mtime_ns, was);
	assert_int_equal(get("/m/g").ctime_ns, UINT64_C(6000000000));
}

static void extended_attributes_are_set_and_taken(void **state ATTR_UNUSED)
{
	static const char large[XATTR_BYTES_MAX];

	set_xattr("/m/f", "user.a", bytes("1"), XATTR_IF_THERE, -ENODATA);
	set_xattr("/m/f", "user.a", bytes(""), XATTR_IF_NEW, 0);
	assert_true(told(get("/m").id, t.res.id, false));
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_IF_NEW, -EEXIST);
	set_xattr("/m/f", "user.b", (schema_bytes){ large, sizeof(large) - 12 },
		  XATTR_ANYHOW, 0);
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ANYHOW, -ENOSPC);
	set_xattr("/m/f", "user.b", bytes(""), XATTR_TAKE_AWAY, 0);
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ANYHOW, 0);
	set_xattr("/m/f", "", bytes("1"), XATTR_ANYHOW, -ERANGE);
	commit_as("/m/f", 1, WRITE_THROUGH, 0);
	assert_memory_equal(xattr_of("/m/f", "user.a").ptr, "1", 1);
	assert_true(get("/m/f").flags & ATTR_HAS_XATTRS);
	set_xattr("/m/f", "user.a", bytes(""), XATTR_TAKE_AWAY, 0);
	assert_false(get("/m/f").flags & ATTR_HAS_XATTRS);
}

#define ENTRY(tag, bits) tag, 0, bits, 0, 9, 0, 0, 0
#define ACL(...)                                                           \
	(schema_bytes)                                                     \
	{                                                                  \
		(const unsigned char[]){ 2, 0, 0, 0, __VA_ARGS__ },        \
			4 + sizeof((const unsigned char[]){ __VA_ARGS__ }) \
	}
/* One user may do all, and the owning group may read. */
#define SHARED(owner, mask, others)                                     \
	ACL(ENTRY(1, owner), ENTRY(2, 7), ENTRY(4, 4), ENTRY(16, mask), \
	    ENTRY(32, others))

static void assert_acl(const char *path, const char *name, schema_bytes acl)
{
	assert_int_equal(xattr_of(path, name).len, acl.len);
	assert_memory_equal(xattr_of(path, name).ptr, acl.ptr, acl.len);
}

static void an_acl_and_the_mode_follow_each_other(void **state ATTR_UNUSED)
{
	set_xattr("/m/f", ACL_ACCESS_NAME, SHARED(6, 7, 0), 0, 0);
	assert_int_equal(get("/m/f").mode, S_IFREG | 0670);
	APPLY(0, set_attr, at("/m/f"), GIVEN_MODE, 0451);
	assert_acl("/m/f", ACL_ACCESS_NAME, SHARED(4, 5, 1));
	set_xattr("/m/f", ACL_ACCESS_NAME,
		  ACL(ENTRY(1, 7), ENTRY(4, 4), ENTRY(32, 0)), 0, 0);
	assert_int_equal(get("/m/f").mode, S_IFREG | 0740);
	assert_null(xattr_of("/m/f", ACL_ACCESS_NAME).ptr);
	set_xattr("/m/f", ACL_ACCESS_NAME,
		  ACL(ENTRY(1, 7), ENTRY(2, 7), ENTRY(4, 4), ENTRY(32, 0)), 0,
		  -EINVAL);
	set_xattr("/m/f", ACL_DEFAULT_NAME, SHARED(7, 7, 5), 0, -EACCES);
}

static void a_default_acl_is_inherited(void **state ATTR_UNUSED)
{
	set_xattr("/m/d", ACL_DEFAULT_NAME, SHARED(7, 7, 5), 0, 0);
	create("/m/d/e", S_IFDIR | 0777, 0);
	assert_int_equal(get("/m/d/e").mode, S_IFDIR | 0775);
	assert_acl("/m/d/e", ACL_DEFAULT_NAME, SHARED(7, 7, 5));
	create("/m/d/e/g", S_IFREG | 0666, 0);
	assert_int_equal(get("/m/d/e/g").mode, S_IFREG | 0664);
	assert_acl("/m/d/e/g", ACL_ACCESS_NAME, SHARED(6, 6, 4));
	assert_null(xattr_of("/m/d/e/g", ACL_DEFAULT_NAME).ptr);
}

static void a_whole_window_of_retries_changes_nothing(void **state ATTR_UNUSED)
{
	uint64_t id = 0;

	t.client = 5;
	for (t.sequence = 1; t.sequence <= 3000; t.sequence++)
		commit_as("/m/f", 1, WRITE_THROUGH, 0);
	tree_reopen(&t, TREE_ARENA);
	for (t.sequence = 3000; t.sequence > 3000 - DEDUP_WINDOW;
	     t.sequence--) {
		commit_as("/m/f", 1, WRITE_THROUGH, 0);
		assert_true(!id || t.res.id < id);
		id = t.res.id;
	}
	assert_int_equal(get("/m/f").id >> 32, 3000);
}

static void the_retries_of_thousands_of_clients_change_nothing(
	void **state ATTR_UNUSED)
{
	t.sequence = 1;
	for (unsigned round = 0; round < 2; round++) {
		for (t.client = 1; t.client <= 4000; t.client++)
			commit_as("/m/f", 1, WRITE_THROUGH, 0);
		tree_reopen(&t, TREE_ARENA);
	}
	assert_int_equal(get("/m/f").id >> 32, 4000);
}

static void a_full_arena_refuses_changes_and_still_persists(
	void **state ATTR_UNUSED)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { .mode = S_IFREG, .type = WRITE_ASYNC_THROUGH },
	};
	struct backlog_view b;
	char path[32];

	tree_reopen(&t, 16 << 20);
	for (unsigned i = 0; !t.res.code; i++) {
		snprintf(path, sizeof(path), "/m/%u", i);
		r.create.at = at(path);
		namespace_apply(t.ns, &r, &t.res);
	}
	assert_int_equal(t.res.code, -ENOSPC);
	commit_as("/m/f", 1, WRITE_THROUGH, -ENOSPC);
	move("/m/f", "/m/g", -ENOSPC);
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ANYHOW, -ENOSPC);
	assert_true(backlog_below(t.ns, NAMESPACE_ROOT).entries > 10000);
	while (backlog_next(t.ns, BACKLOG_QUEUED, 0, &b)) {
		APPLY(0, persist, .claimed = { &b.ino, 1 });
		end_first(PERSIST_OP_DONE, "d41d8cd98f00b204e9800998ecf8427e",
			  "");
		settle();
	}
}

static void on_found(void *owner ATTR_UNUSED, const char *what ATTR_UNUSED,
		     uint64_t id ATTR_UNUSED)
{
}

static void fsck_finds_what_is_counted_wrong(void **state ATTR_UNUSED)
{
	uint32_t *counts[4];

	write_file("/m/d/g", 1);
	move("/m/f", "/m/h", 0);
	counts[0] = &own_dir_of(t.ns, (uint32_t)get("/m/d").id)->files;
	counts[1] = &lag_of(t.ns, (uint32_t)get("/m/d/g").id)->slot;
	counts[2] = &node_of(t.ns, step_find(t.ns, 1)->node)->covers;
	counts[3] = &writing_of(t.ns)->n_moves;
	for (size_t i = 0; i < ARRAY_SIZE(counts); i++) {
		--*counts[i];
		assert_true(namespace_fsck(t.ns, on_found, NULL) > 0);
		++*counts[i];
	}
}

static double cpu_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
	return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

/* What it takes to write, claim, rename and find each of so many files. */
static double busy_us(unsigned from, unsigned n)
{
	const double began = cpu_us();
	char path[32], to[32];
	uint64_t id;

	for (unsigned i = from; i < from + n; i++) {
		snprintf(path, sizeof(path), "/m/d/%u", i);
		snprintf(to, sizeof(to), "/m/d/%u.old", i);
		write_file(path, 1);
		if (i % 10)
			continue;
		id = t.res.id;
		APPLY(0, persist, .claimed = { &id, 1 });
		move(path, to, 0);
		assert_true(persist_ops_hide_name(t.ns, get("/m/d").id,
						  bytes(path + 5)));
		assert_lies_at("/m/f", "f", "");
	}
	return (cpu_us() - began) / n;
}

static void a_large_backlog_slows_nothing_down(void **state ATTR_UNUSED)
{
	const uint64_t before = t.ns->image->arena.live;
	const double first = busy_us(0, 5000);
	double last;

	busy_us(5000, 90000);
	last = busy_us(95000, 5000);
	assert_true(last < 8 * first);
	assert_int_equal(backlog_below(t.ns, get("/m/d").id).files, 100000);
	persist_all();
	print_message("# %.1f us a file at first, %.1f at last; %u bytes\n",
		      first, last,
		      (unsigned)((t.ns->image->arena.live - before) / 100000));
	assert_true(t.ns->image->arena.live - before < 100000 * 112);
}

TEST_MAIN(TEST_WITH(a_temporary_file_over_another_costs_one_put),
	  TEST_WITH(a_rename_brings_no_older_version_to_the_new_name),
	  TEST_WITH(the_first_put_of_a_file_is_not_made_twice_for_a_rename),
	  TEST_WITH(a_replaced_file_does_not_follow_one_that_is_being_written),
	  TEST_WITH(a_commit_is_a_new_id_of_the_same_ino),
	  TEST_WITH(a_file_outlives_the_generations_of_its_slot),
	  TEST_WITH(what_changes_while_it_is_claimed_is_due_again),
	  TEST_WITH(other_workers_take_over_what_is_staged),
	  TEST_WITH(must_cache_rests_until_it_is_wanted),
	  TEST_WITH(a_file_that_the_storage_refuses_keeps_its_bytes),
	  TEST_WITH(a_moved_directory_waits_for_its_step),
	  TEST_WITH(a_copied_file_keeps_its_id_and_time),
	  TEST_WITH(an_owner_that_the_storage_shows_is_learned),
	  TEST_WITH(a_version_in_doubt_is_another_id_of_the_same_entry),
	  TEST_WITH(what_only_the_journal_has_outlasts_listings),
	  TEST_WITH(a_directory_stays_when_its_last_key_goes),
	  TEST_WITH(what_leaves_the_cache_only_is_found_again),
	  TEST_WITH(a_delete_that_is_given_up_shows_the_file_again),
	  TEST_WITH(a_mount_stays_while_its_storage_lags),
	  TEST_WITH(limits_have_their_errors),
	  TEST_WITH(the_renames_of_one_mount_leave_some_for_another),
	  TEST_WITH(a_quota_bounds_what_is_staged),
	  TEST_WITH(rules_change_places_with_their_entries),
	  TEST_WITH(bytes_in_no_mount_rest_and_outlast_a_ttl),
	  TEST_WITH(times_and_groups_are_those_of_a_file_system),
	  TEST_WITH(extended_attributes_are_set_and_taken),
	  TEST_WITH(an_acl_and_the_mode_follow_each_other),
	  TEST_WITH(a_default_acl_is_inherited),
	  TEST_WITH(a_whole_window_of_retries_changes_nothing),
	  TEST_WITH(the_retries_of_thousands_of_clients_change_nothing),
	  TEST_WITH(a_full_arena_refuses_changes_and_still_persists),
	  TEST_WITH(fsck_finds_what_is_counted_wrong),
	  TEST_WITH(a_large_backlog_slows_nothing_down))
