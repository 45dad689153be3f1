/*
 * The fixture for tests of write-back: a namespace with one writable mount, and
 * helpers that apply journal records to it as the leader would.
 */

#pragma once

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/written.h"
#include "lib/tree.h"

/* Record initializers list only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

static struct tree t;

static inline schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

static inline struct path_at at(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, bytes(path) };
}

static inline struct inode_view get(const char *path)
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

static inline void mount_at(const char *path, bool writable, int want)
{
	const struct mount_option o = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};

	APPLY(want, mount, .path = { path, strlen(path) }, .uri = { "x://", 4 },
	      .options = { &o, writable });
}

static inline void create(const char *path, uint32_t mode, int want)
{
	APPLY(want, create, .at = at(path), .mode = mode, .uid = 7, .gid = 8,
	      .target = bytes("t"), .umask = 022, .type = WRITE_ASYNC_THROUGH);
}

static inline void commit_as(const char *path, uint64_t length,
			     enum write_type type, int want)
{
	static const uint32_t workers[] = { 3, 4 };

	APPLY(want, commit, .ino = get(path).ino,
	      .staged = { 9, 1, { workers, 2 } }, .length = length,
	      .type = type);
}

static inline void write_file(const char *path, uint64_t length)
{
	create(path, S_IFREG | 0600, 0);
	commit_as(path, length, WRITE_ASYNC_THROUGH, 0);
}

static inline void move(const char *from, const char *to, int want)
{
	APPLY(want, rename, at(from), at(to));
}

static inline void remove_entry(const char *path, enum remove_what what,
				int want)
{
	APPLY(want, remove, at(path), what);
}

static inline void set_xattr(const char *path, const char *name,
			     schema_bytes value, enum xattr_how how, int want)
{
	APPLY(want, set_xattr, at(path), { bytes(name), value }, how);
}

static inline schema_bytes xattr_of(const char *path, const char *name)
{
	uint32_t place = 0;
	struct xattr x;

	while (namespace_next_xattr(t.ns, get(path).id, &place, &x))
		if (x.name.len == strlen(name) &&
		    memcmp(x.name.ptr, name, x.name.len) == 0)
			return x.value;
	return (schema_bytes){ NULL, 0 };
}

static inline void claim_all(void)
{
	struct backlog_view b;

	while (backlog_next(t.ns, BACKLOG_QUEUED, 0, &b))
		APPLY(0, persist, .claimed = { &b.ino, 1 });
}

static inline void end_first(enum persist_op_result result, const char *version,
			     const char *was)
{
	struct persist_op_end end = { 0, result, bytes(version), bytes(was),
				      false };
	struct persist_op_view s;

	assert_true(persist_ops_next(t.ns, 0, &s));
	end.step = s.number;
	APPLY(0, persist, .ends = { &end, 1 });
}

static inline void settle(void)
{
	APPLY(0, settle, UINT64_MAX);
}

/* Persists everything like an object store, giving each file the version
 * "p". */
static inline void persist_all(void)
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

/* Describes the pending operations.  The text is valid until the next call. */
static inline const char *pending_ops(void)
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

static inline enum backlog backlog_of(const char *path)
{
	struct backlog_view b;

	return backlog_get(t.ns, get(path).ino, &b) ? b.backlog : BACKLOG_NONE;
}

static inline void assert_located_at(const char *path, const char *now,
				     const char *next)
{
	const struct inode_view v = get(path);
	struct file_strings strings;
	struct file_info f;

	assert_int_equal(namespace_locate(t.ns, &v, &f, &strings), 0);
	assert_string_equal(strings.path, now);
	assert_string_equal(strings.next_path, next);
	assert_int_equal(f.changing, *next != 0);
}

static inline bool was_invalidated(uint64_t dir, uint64_t id, bool gone)
{
	for (size_t i = 0; i < t.res.n_changes; i++)
		if (t.res.changes[i].dir == dir && t.res.changes[i].id == id &&
		    t.res.changes[i].gone == gone)
			return true;
	return false;
}

/* /m contains the file f and the directory d, which has not been listed. */
static inline int setup(void **)
{
	tree_open(&t, TREE_ARENA);
	mount_at("/m", true, 0);
	tree_learn(&t, "/m", true, true, 0, "f=1", "d/");
	return 0;
}

static inline int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}
