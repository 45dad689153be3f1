/*
 * The fixture for tests of hard links: a namespace with one writable mount, a
 * fake storage, and helpers that act as the leader and the workers.
 */

#pragma once

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/links/link_table.h"
#include "core/namespace/links/links.h"
#include "lib/tree.h"
#include "storage_model.h"

enum { SEEDS = 40, ACTIONS = 400, STEPS = 4096 };

static const char *const dirs[] = { "", "d", "e" };
static const char *const names[] = { "a", "b", "c", "f" };

static struct tree t;
static struct {
	uint64_t random, drafts;
	struct objects wanted, storage;
	struct outcome outcomes[STEPS];
	bool done[STEPS];
	unsigned uploads, copies, moves, deletes;
} m;

static unsigned running; /* the seed */

static inline unsigned rnd(unsigned n)
{
	m.random = m.random * 6364136223846793005U + 1442695040888963407U;
	return (unsigned)(m.random >> 33) % n;
}

static inline schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

static inline struct path_at at(const char *path)
{
	return (struct path_at){ tree_id(&t, "/m"), bytes(path) };
}

static inline int apply(struct journal_record r)
{
	r.stamp.time_ms = ++t.now_ms;
	namespace_apply(t.ns, &r, &t.res);
	return t.res.code;
}

#define APPLY(name, ...)                                       \
	apply((struct journal_record){ .type = JOURNAL_##name, \
				       .name = { __VA_ARGS__ } })

static inline struct inode_view get(const char *path)
{
	char full[MODEL_PATH];
	struct inode_view v;
	size_t rest;

	path_join(full, "/m", path);
	assert_int_equal(namespace_find(t.ns, full, strlen(full), &v, &rest),
			 0);
	return v;
}

/* ---- commands ---- */

static inline void make(const char *path, uint32_t mode)
{
	assert_int_equal(APPLY(create, .at = at(path), .mode = mode,
			       .writing = true,
			       .exclusive = S_ISREG(mode) && rnd(2),
			       .type = WRITE_ASYNC_THROUGH),
			 0);
}

/* `content` is also the draft id. */
static inline void commit(const char *path, uint64_t content)
{
	static const uint32_t worker = 1;

	assert_int_equal(APPLY(commit, .ino = get(path).file_ino,
			       .base = rnd(2) ? get(path).file_id : 0,
			       .staged = { content, 1, { &worker, 1 } },
			       .length = length_of(content)),
			 0);
}

static inline int link_to(const char *from, const char *to)
{
	return APPLY(link, .from = at(from), .to = at(to));
}

static inline int unlink_all(const char *path)
{
	return APPLY(remove, .at = at(path), .what = REMOVE_ALL);
}

/* Applies a complete listing of the directory from the storage. */
static inline void list(const char *dir)
{
	struct object copies[ARRAY_SIZE(names) + ARRAY_SIZE(dirs)];
	struct found found[ARRAY_SIZE(copies)];
	size_t n = 0;

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		n += storage_stat(&m.storage, dir, names[i], &found[n],
				  &copies[n]);
	for (size_t i = 1; i < ARRAY_SIZE(dirs); i++)
		n += storage_stat(&m.storage, dir, dirs[i], &found[n],
				  &copies[n]);
	APPLY(learn, .dir = get(dir).id, .found = { found, n }, .first = true,
	      .last = true);
	assert_true(t.res.code == 0 || t.res.code == -EAGAIN);
}

/* ---- the leader and the workers ---- */

static inline bool paths_overlap(schema_bytes a, schema_bytes b)
{
	const size_t n = a.len < b.len ? a.len : b.len;
	const char *longer = a.len < b.len ? b.ptr : a.ptr;

	return n && memcmp(a.ptr, b.ptr, n) == 0 &&
	       (a.len == b.len || longer[n] == '/');
}

static inline bool may_begin(const struct persist_op_view *s)
{
	struct persist_op_view e = { 0 };

	while (persist_ops_next(t.ns, e.number, &e) && e.number < s->number)
		if (paths_overlap(e.path, s->path) ||
		    paths_overlap(e.path, s->to) ||
		    paths_overlap(e.to, s->path) || paths_overlap(e.to, s->to))
			return false;
	return true;
}

static inline void on_moved(uint64_t step, const char *below, const char *was,
			    const char *version)
{
	const schema_bytes b[] = { bytes(below), bytes(was), bytes(version) };

	assert_int_equal(
		APPLY(moved, step, { b, 1 }, { b + 1, 1 }, { b + 2, 1 }), 0);
}

static inline void end_op(uint64_t number, const struct outcome *o)
{
	const struct persist_op_end end = { .step = number,
					    .result = o->result,
					    .version = bytes(o->version),
					    .was = bytes(o->was),
					    .has_attrs = o->has_attrs };

	assert_int_equal(APPLY(persist, .ends = { &end, 1 }), 0);
}

/* Returns the content that a worker would read for this version. */
static inline uint64_t content_at(const struct file_info *f,
				  const struct file_strings *strings)
{
	const struct object *stored = objects_find(&m.storage, strings->path);

	if (!f->length || f->staged.draft)
		return f->staged.draft;
	if (!stored)
		stored = objects_find(&m.storage, strings->next_path);
	assert_non_null(stored);
	if (!f->changing)
		assert_string_equal(strndupa(f->version.ptr, f->version.len),
				    stored->version);
	return stored->content;
}

/* Other writers act only while nothing is unpersisted, so a failed condition
 * would be a false conflict. */
static inline void check_condition(const struct persist_op_view *s)
{
	const schema_bytes path = s->kind == PERSIST_OP_MOVE ? s->to : s->path;
	const struct object *target =
		objects_find(&m.storage, strndupa(path.ptr, path.len));
	struct persist_op_condition c;
	uint64_t tag;

	if (!persist_ops_condition(t.ns, s, &c, &tag))
		return;
	if (c.unsure && !m.storage.flat && target &&
	    length_of(target->content) == c.length &&
	    target->mtime_ns == c.mtime_ns)
		return;
	if (tag != s->number && m.done[tag] && target &&
	    target->content == s->staged.draft)
		return; /* an earlier attempt has succeeded */
	if (c.kind == REQUIRES_ABSENT) {
		assert_null(target);
		return;
	}
	assert_non_null(target);
	assert_string_equal(target->version,
			    strndupa(c.version.ptr, c.version.len));
}

/* Like the leader, prefers the linked file to a hard link's own draft. */
static inline bool wants_source(const struct persist_op_view *s)
{
	struct inode_view link;

	return persist_op_needs_source(s) ||
	       (s->staged.draft && !namespace_get(t.ns, s->id, &link) &&
		link.id != link.file_id);
}

/* Returns false if the operation must be abandoned. */
static inline bool execute_op(struct persist_op_view s)
{
	struct file_strings strings;
	struct file_info source;
	struct inode_view v;

	if (s.kind == PERSIST_OP_ATTRS && namespace_get_ino(t.ns, s.ino, &v))
		return false;
	if (wants_source(&s) &&
	    !persist_op_source(t.ns, &s, &source, &strings)) {
		s.staged.draft = content_at(&source, &strings);
		m.copies += source.path.len > 0;
		m.uploads += source.path.len == 0;
	} else if (persist_op_needs_source(&s)) {
		return false;
	} else {
		m.uploads += s.kind == PERSIST_OP_PUT && S_ISREG(s.mode);
	}
	check_condition(&s);
	m.moves += s.kind == PERSIST_OP_MOVE;
	m.deletes += s.kind == PERSIST_OP_DELETE;
	m.done[s.number] = storage_execute(&m.storage, &s,
					   &m.outcomes[s.number], on_moved);
	return true;
}

/* Advances one runnable operation.  Returns false if none is pending. */
static inline bool work(bool flawless)
{
	struct persist_op_view s = { 0 }, chosen;
	unsigned n = 0;

	while (persist_ops_next(t.ns, s.number, &s))
		if (may_begin(&s) && rnd(++n) == 0)
			chosen = s;
	if (!n)
		return false;
	assert_true(chosen.number < STEPS);
	if (m.done[chosen.number])
		end_op(chosen.number, &m.outcomes[chosen.number]);
	else if ((!flawless && chosen.kind == PERSIST_OP_PUT &&
		  !chosen.to.len && S_ISREG(chosen.mode) && rnd(10) == 0) ||
		 !execute_op(chosen))
		end_op(chosen.number,
		       &(struct outcome){ .result = PERSIST_OP_ABANDONED });
	return true;
}

/* Claims any queued entry.  Returns false if there is none. */
static inline bool claim(void)
{
	struct backlog_view b = { 0 };
	uint64_t ino = 0;
	unsigned n = 0;

	while (backlog_next(t.ns, BACKLOG_QUEUED, b.ino, &b))
		if (rnd(++n) == 0)
			ino = b.ino;
	assert_int_equal(APPLY(persist, .claimed = { &ino, 1 }), 0);
	return n > 0;
}

static inline void persist_all(void)
{
	while (work(true) || claim())
		continue;
	assert_int_equal(APPLY(settle, persist_ops_totals(t.ns).ended), 0);
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).entries, 0);
	namespace_check(t.ns);
}

static inline uint64_t stored(const char *path)
{
	assert_non_null(objects_find(&m.storage, path));
	return objects_find(&m.storage, path)->content;
}

static inline void begin(unsigned seed, bool flat)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};

	memset(&m, 0, sizeof(m));
	m.random = seed;
	m.storage.flat = flat;
	tree_open(&t, 2 * TREE_ARENA);
	assert_int_equal(APPLY(mount, { "/m", 2 }, { "x://", 4 },
			       .options = { &writable, 1 }),
			 0);
	list("");
	make("d", S_IFDIR | 0755);
	make("e", S_IFDIR | 0755);
}

static inline int setup(void **)
{
	begin(1, true);
	make("a", S_IFREG | 0644);
	commit("a", ++m.drafts);
	return 0;
}

static inline int teardown(void **)
{
	if (running)
		print_message("# SEED=%u\n", running);
	else
		namespace_check(t.ns);
	tree_close(&t);
	return 0;
}
