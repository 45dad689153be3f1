/*
 * Hard links in the namespace: single cases, then random changes beside a model
 * of the tree and one of the storage.  The test plays the leader and the
 * workers.  SEED=n runs one seed, SEEDS=n so many.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/conflicts.h"
#include "core/namespace/link_table.h"
#include "core/namespace/links.h"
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

static unsigned rnd(unsigned n)
{
	m.random = m.random * 6364136223846793005U + 1442695040888963407U;
	return (unsigned)(m.random >> 33) % n;
}

static schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

static struct path_at at(const char *path)
{
	return (struct path_at){ tree_id(&t, "/m"), bytes(path) };
}

static int apply(struct journal_record r)
{
	r.stamp.time_ms = ++t.now_ms;
	namespace_apply(t.ns, &r, &t.res);
	return t.res.code;
}

#define APPLY(name, ...)                                       \
	apply((struct journal_record){ .type = JOURNAL_##name, \
				       .name = { __VA_ARGS__ } })

static struct inode_view get(const char *path)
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

static void make(const char *path, uint32_t mode)
{
	assert_int_equal(APPLY(create, .at = at(path), .mode = mode,
			       .writing = true,
			       .exclusive = S_ISREG(mode) && rnd(2),
			       .type = WRITE_ASYNC_THROUGH),
			 0);
}

/* `content` is also the number of the draft. */
static void commit(const char *path, uint64_t content)
{
	static const uint32_t worker = 1;

	assert_int_equal(APPLY(commit, .ino = get(path).file_ino,
			       .base = rnd(2) ? get(path).file_id : 0,
			       .staged = { content, 1, { &worker, 1 } },
			       .length = length_of(content)),
			 0);
}

static int link_to(const char *from, const char *to)
{
	return APPLY(link, .from = at(from), .to = at(to));
}

static int unlink_all(const char *path)
{
	return APPLY(remove, .at = at(path), .what = REMOVE_ALL);
}

/* A whole listing of the directory, as the storage has it now. */
static void list(const char *dir)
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

static bool paths_overlap(schema_bytes a, schema_bytes b)
{
	const size_t n = a.len < b.len ? a.len : b.len;
	const char *longer = a.len < b.len ? b.ptr : a.ptr;

	return n && memcmp(a.ptr, b.ptr, n) == 0 &&
	       (a.len == b.len || longer[n] == '/');
}

static bool may_begin(const struct persist_op_view *s)
{
	struct persist_op_view e = { 0 };

	while (persist_ops_next(t.ns, e.number, &e) && e.number < s->number)
		if (paths_overlap(e.path, s->path) ||
		    paths_overlap(e.path, s->to) ||
		    paths_overlap(e.to, s->path) || paths_overlap(e.to, s->to))
			return false;
	return true;
}

static void on_moved(uint64_t step, const char *below, const char *was,
		     const char *version)
{
	const schema_bytes b[] = { bytes(below), bytes(was), bytes(version) };

	assert_int_equal(
		APPLY(moved, step, { b, 1 }, { b + 1, 1 }, { b + 2, 1 }), 0);
}

static void end_step(uint64_t number, const struct outcome *o)
{
	const struct persist_op_end end = { .step = number,
					    .result = o->result,
					    .version = bytes(o->version),
					    .was = bytes(o->was),
					    .has_attrs = o->has_attrs };

	assert_int_equal(APPLY(persist, .ends = { &end, 1 }), 0);
}

/* What a worker reads for this version. */
static uint64_t content_at(const struct file_info *f,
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

/* Other writers act only while nothing is to be persisted, so a condition that
 * fails is a false conflict. */
static void check_condition(const struct persist_op_view *s)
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
		return; /* an earlier attempt has made it */
	if (c.kind == REQUIRES_ABSENT) {
		assert_null(target);
		return;
	}
	assert_non_null(target);
	assert_string_equal(target->version,
			    strndupa(c.version.ptr, c.version.len));
}

/* False: it has to be given up. */
static bool carry_out(struct persist_op_view s)
{
	struct file_strings strings;
	struct file_info source;
	struct inode_view v;

	if (s.kind == PERSIST_OP_ATTRS && namespace_get_ino(t.ns, s.ino, &v))
		return false;
	if (persist_op_needs_source(&s)) {
		if (persist_op_source(t.ns, &s, &source, &strings))
			return false;
		s.staged.draft = content_at(&source, &strings);
		m.copies += source.path.len > 0;
		m.uploads += source.path.len == 0;
	} else {
		m.uploads += s.kind == PERSIST_OP_PUT && S_ISREG(s.mode);
	}
	check_condition(&s);
	m.moves += s.kind == PERSIST_OP_MOVE;
	m.deletes += s.kind == PERSIST_OP_DELETE;
	m.done[s.number] =
		storage_step(&m.storage, &s, &m.outcomes[s.number], on_moved);
	return true;
}

/* Takes one of the steps that may go on a little further; false: none waits. */
static bool work(bool flawless)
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
		end_step(chosen.number, &m.outcomes[chosen.number]);
	else if ((!flawless && chosen.kind == PERSIST_OP_PUT &&
		  !chosen.to.len && S_ISREG(chosen.mode) && rnd(10) == 0) ||
		 !carry_out(chosen))
		end_step(chosen.number,
			 &(struct outcome){ .result = PERSIST_OP_GIVEN_UP });
	return true;
}

/* Claims any entry that is due; false: there is none. */
static bool claim(void)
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

static void persist_all(void)
{
	while (work(true) || claim())
		continue;
	assert_int_equal(APPLY(settle, persist_ops_totals(t.ns).ended), 0);
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).entries, 0);
	namespace_check(t.ns);
}

static uint64_t stored(const char *path)
{
	assert_non_null(objects_find(&m.storage, path));
	return objects_find(&m.storage, path)->content;
}

static void begin(unsigned seed, bool flat)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};

	memset(&m, 0, sizeof(m));
	m.random = seed;
	m.storage.flat = flat;
	tree_open(&t, TREE_ARENA);
	assert_int_equal(APPLY(mount, { "/m", 2 }, { "x://", 4 },
			       .options = { &writable, 1 }),
			 0);
	list("");
	make("d", S_IFDIR | 0755);
	make("e", S_IFDIR | 0755);
}

static int setup(void **state ATTR_UNUSED)
{
	begin(1, true);
	make("a", S_IFREG | 0644);
	commit("a", ++m.drafts);
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	if (running)
		print_message("# SEED=%u\n", running);
	else
		namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

/* ---- single cases ---- */

static void three_names_cost_one_upload(void **state ATTR_UNUSED)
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

static void link_and_unlink_cost_one_put(void **state ATTR_UNUSED)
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

static void the_only_object_moves_before_it_is_deleted(void **state ATTR_UNUSED)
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

static void an_outside_change_splits_the_name(void **state ATTR_UNUSED)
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
static void no_other_object_is_read_for_a_lost_source(void **state ATTR_UNUSED)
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

/* The step that puts or moves something to `path`, behind the step `after`. */
static struct persist_op_view step_to_path(const char *path, uint64_t after)
{
	struct persist_op_view s = { .number = after };
	schema_bytes to;

	do {
		assert_true(persist_ops_next(t.ns, s.number, &s));
		to = s.kind == PERSIST_OP_MOVE ? s.to : s.path;
	} while (to.len != strlen(path) || memcmp(to.ptr, path, to.len) != 0);
	return s;
}

/* Links "a" to "b", and unlinks "a" while the put of "b" is under way. */
static struct persist_op_view unlink_during_put(void)
{
	struct persist_op_view put;

	assert_int_equal(link_to("a", "b"), 0);
	while (claim())
		continue;
	put = step_to_path("b", 0);
	assert_int_equal(unlink_all("a"), 0);
	return put;
}

static void a_put_of_the_heir_is_known_by_its_tag(void **state ATTR_UNUSED)
{
	struct persist_op_view first, next;
	struct persist_op_condition c;
	uint64_t tag;

	persist_all();
	commit("a", ++m.drafts);
	first = unlink_during_put();
	next = step_to_path("b", first.number);
	assert_true(persist_ops_condition(t.ns, &next, &c, &tag));
	assert_int_equal(c.kind, REQUIRES_ABSENT);
	assert_false(c.unsure);
	assert_int_equal(tag, first.number);
}

static void the_move_learns_how_the_copy_has_ended(void **state ATTR_UNUSED)
{
	static const struct outcome ends[] = {
		{ .result = PERSIST_OP_CONFLICT },
		{ .result = PERSIST_OP_GIVEN_UP },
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
		move = step_to_path("b", put.number);
		end_step(put.number, &ends[i]);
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
static void a_conditional_replace_is_no_conflict(void **state ATTR_UNUSED)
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

static void what_link_refuses(void **state ATTR_UNUSED)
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

static void files_with_one_name_are_in_no_table(void **state ATTR_UNUSED)
{
	assert_int_equal(link_to("a", "d/b"), 0);
	assert_int_equal(link_to("a", "d/c"), 0);
	assert_int_not_equal(writing_of(t.ns)->upgraded.link_table, 0);
	assert_int_equal(unlink_all("d"), 0);
	assert_int_equal(writing_of(t.ns)->upgraded.link_table, 0);
}

static void links_outside_mounts_keep_their_draft(void **state ATTR_UNUSED)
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

static void on_finding(void *owner, const char *what, uint64_t id ATTR_UNUSED)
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

static void fsck_checks_the_side_table(void **state ATTR_UNUSED)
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

/* ---- random changes ---- */

#define EACH_WANTED(o) \
	for (struct object *o = m.wanted.at; o < m.wanted.at + m.wanted.n; o++)

static struct object *any_path(char *path)
{
	path_join(path, dirs[rnd(ARRAY_SIZE(dirs))],
		  names[rnd(ARRAY_SIZE(names))]);
	return objects_find(&m.wanted, path);
}

static void expect(const char *path, uint64_t content)
{
	struct object *o;

	objects_remove(&m.wanted, path);
	o = objects_add(&m.wanted, path);
	o->content = content;
	o->ino = get(path).file_ino;
	o->id = get(path).file_id;
	o->uid = get(path).uid;
}

static void do_write(void)
{
	const uint64_t content = rnd(8) ? ++m.drafts : 0;
	char path[MODEL_PATH];

	if (!any_path(path)) {
		make(path, S_IFREG | 0644);
		expect(path, 0);
	}
	commit(path, content);
	EACH_WANTED(o)
	if (o->ino == get(path).file_ino) {
		o->content = content;
		o->id = t.res.id;
	}
}

static void do_chown(void)
{
	const uint32_t uid = 1 + rnd(5);
	char path[MODEL_PATH];

	if (!any_path(path))
		return;
	assert_int_equal(
		APPLY(set_attr, .at = at(path), .given = GIVEN_UID, .uid = uid),
		0);
	EACH_WANTED(o)
	if (o->ino == get(path).file_ino)
		o->uid = uid;
}

static void do_link(void)
{
	char from[MODEL_PATH], to[MODEL_PATH];
	const struct object *a = any_path(from), *b = any_path(to);
	struct object same;

	assert_int_equal(link_to(from, to), !a ? -ENOENT : b ? -EEXIST : 0);
	if (t.res.code)
		return;
	same = *a;
	path_join(same.path, to, "");
	*objects_add(&m.wanted, to) = same;
}

static void do_rename(void)
{
	char from[MODEL_PATH], to[MODEL_PATH];
	const struct object *a = any_path(from), *b = any_path(to);
	const bool exchange = b && rnd(4) == 0;

	if (!a)
		return;
	assert_int_equal(APPLY(rename, at(from), at(to), .exchange = exchange),
			 0);
	if (b && a->ino == b->ino)
		return;
	objects_move(&m.wanted, to, "aside");
	objects_move(&m.wanted, from, to);
	if (exchange)
		objects_move(&m.wanted, "aside", from);
	objects_remove(&m.wanted, "aside");
}

static void do_remove(void)
{
	char path[MODEL_PATH];

	if (any_path(path))
		assert_int_equal(unlink_all(path), 0);
	objects_remove(&m.wanted, path);
}

/* Removes a directory with all in it, or renames it over the other. */
static void do_directory(void)
{
	const char *dir = dirs[1 + rnd(2)], *other = *dir == 'd' ? "e" : "d";

	assert_int_equal(unlink_all(dir), 0);
	objects_remove(&m.wanted, dir);
	if (rnd(2)) {
		assert_int_equal(APPLY(rename, at(other), at(dir)), 0);
		objects_move(&m.wanted, other, dir);
		dir = other;
	}
	make(dir, S_IFDIR | 0755);
}

/* Several names of one directory change in the storage before it is listed. */
static void do_outside(void)
{
	const char *dir = dirs[rnd(ARRAY_SIZE(dirs))];
	char paths[ARRAY_SIZE(names)][MODEL_PATH];
	bool changed[ARRAY_SIZE(names)];

	persist_all();
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		path_join(paths[i], dir, names[i]);
		changed[i] = objects_find(&m.wanted, paths[i]) && rnd(2);
		if (changed[i] && rnd(2))
			storage_put(&m.storage, paths[i], S_IFREG | 0644,
				    ++m.drafts);
		else if (changed[i] && !*dir)
			objects_remove(&m.storage, paths[i]);
		else
			changed[i] = false;
	}
	list(dir);
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (changed[i] && objects_find(&m.storage, paths[i]))
			expect(paths[i], stored(paths[i]));
		else if (changed[i])
			objects_remove(&m.wanted, paths[i]);
}

static void check_name(const struct object *o)
{
	struct inode_view v = get(o->path);
	struct file_strings strings;
	struct file_info f;
	unsigned n = 0;

	EACH_WANTED(other)
	n += other->ino == o->ino;
	assert_int_equal(v.other_names + 1, n);
	assert_int_equal(v.file_ino, o->ino);
	assert_int_equal(v.file_id, o->id);
	assert_int_equal(v.uid, o->uid);
	assert_int_equal(v.length, length_of(o->content));
	if (v.persistence == PERSISTED &&
	    !persist_ops_next(t.ns, 0, &(struct persist_op_view){ 0 }))
		assert_int_equal(stored(o->path), o->content);
	assert_int_equal(namespace_get(t.ns, v.file_id, &v), 0);
	assert_int_equal(namespace_locate(t.ns, &v, &f, &strings), 0);
	assert_int_equal(content_at(&f, &strings), o->content);
}

static void check_tree(void)
{
	struct namespace_totals totals;

	EACH_WANTED(o)
	check_name(o);
	namespace_totals(t.ns, &totals);
	assert_int_equal(totals.files, m.wanted.n);
}

/* `pace` says how far the storage lags. */
static void act(unsigned pace)
{
	static void (*const changes[])(void) = {
		do_write, do_write,  do_link,   do_link,   do_link,   do_link,
		do_link,  do_rename, do_rename, do_remove, do_remove, do_chown,
	};
	const unsigned what = rnd(20 + pace);

	if (what < ARRAY_SIZE(changes))
		changes[what]();
	else if (what == 12 && rnd(3) == 0)
		(rnd(2) ? do_directory : do_outside)();
	else if (what < 17)
		claim();
	else
		work(false);
}

static void run(unsigned seed)
{
	size_t files = 0;

	tree_close(&t);
	begin(seed, seed % 2);
	for (unsigned i = 0; i < ACTIONS; i++) {
		act(seed / 2 % 3 * 10);
		check_tree();
		if (i % 40 == 0)
			namespace_check(t.ns);
	}
	tree_reopen(&t, TREE_ARENA);
	persist_all();
	for (size_t i = ARRAY_SIZE(dirs); i-- > 0;)
		list(dirs[i]);
	check_tree();
	for (size_t i = 0; i < m.storage.n; i++)
		files += S_ISREG(m.storage.at[i].mode);
	assert_int_equal(files, m.wanted.n);
}

static void the_storage_follows_random_changes(void **state ATTR_UNUSED)
{
	const char *one = getenv("SEED"), *many = getenv("SEEDS");
	const unsigned first = one ? (unsigned)strtoul(one, NULL, 10) : 1;
	const unsigned n = many ? (unsigned)strtoul(many, NULL, 10) : SEEDS;

	for (running = first; running < first + (one ? 1 : n); running++)
		run(running);
	running = 0;
}

TEST_MAIN(TEST_WITH(three_names_cost_one_upload),
	  TEST_WITH(link_and_unlink_cost_one_put),
	  TEST_WITH(the_only_object_moves_before_it_is_deleted),
	  TEST_WITH(an_outside_change_splits_the_name),
	  TEST_WITH(no_other_object_is_read_for_a_lost_source),
	  TEST_WITH(a_put_of_the_heir_is_known_by_its_tag),
	  TEST_WITH(the_move_learns_how_the_copy_has_ended),
	  TEST_WITH(a_conditional_replace_is_no_conflict),
	  TEST_WITH(what_link_refuses),
	  TEST_WITH(files_with_one_name_are_in_no_table),
	  TEST_WITH(links_outside_mounts_keep_their_draft),
	  TEST_WITH(fsck_checks_the_side_table),
	  TEST_WITH(the_storage_follows_random_changes))
