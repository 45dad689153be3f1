/*
 * Randomized test of write-back: applies random changes to a writable mount,
 * and compares the result with models of the namespace and of the storage.
 *
 * The test acts as an adversarial leader.  It looks names up as late as
 * possible, executes persist operations in any allowed order, ends and settles
 * them after random delays, and applies listings long after requesting them.
 * After each action the namespace must match the model and must locate every
 * file's data.  At the end the storage must match too.  SEED=n runs a single
 * seed.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/tree.h"
#include "storage_model.h"

enum { SEEDS = 60, ACTIONS = 500, NAMES = 4, LISTINGS = 3, STEPS = 4096 };

static const char *const names[NAMES] = { "a", "ab", "c", "\xff" };

/* A listing.  Each name is read from the storage and applied at separate
 * times. */
struct listing {
	uint64_t dir; /* 0: no listing is in progress */
	uint64_t ended;
	char path[MODEL_PATH];
	bool known; /* the directory was complete at the start */
	unsigned at;
	bool asked, there;
	bool seen[NAMES];
	struct found found;
	struct object copy;
};

/* The state of a file at the time of its rename. */
struct arrival {
	uint64_t id; /* 0: the operation is not for a renamed file */
	uint64_t content;
	char path[MODEL_PATH];
};

static struct tree t;
static struct {
	uint64_t random, drafts;
	/* Operations are repeated, and then do not know the previous
	 * version. */
	bool twice;
	struct objects wanted, storage;
	struct listing listings[LISTINGS];
	struct outcome outcomes[STEPS];
	struct arrival arrivals[STEPS];
	bool done[STEPS];
} m;

static struct {
	unsigned changes, waits, away, exchanges;
} seen;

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

static int apply(struct journal_record *r)
{
	r->stamp.time_ms = t.now_ms += rnd(2);
	namespace_apply(t.ns, r, &t.res);
	return t.res.code;
}

static bool get(const char *path, struct inode_view *v)
{
	char full[MODEL_PATH];
	size_t rest;

	path_join(full, "/m", path);
	return namespace_find(t.ns, full, strlen(full), v, &rest) == 0;
}

static void dir_of(const char *path, char *dir)
{
	const char *slash = strrchr(path, '/');

	snprintf(dir, MODEL_PATH, "%.*s", slash ? (int)(slash - path) : 0,
		 path);
}

/* ---- the loader ---- */

static int learn(uint64_t dir, const struct found *f, bool first, bool last,
		 bool whole)
{
	struct journal_record r = {
		.type = JOURNAL_learn,
		.learn = { dir, { f, f != NULL }, first, last, whole },
	};

	return apply(&r);
}

static int forget(uint64_t dir, schema_bytes name)
{
	struct journal_record r = { .type = JOURNAL_forget,
				    .forget = { dir, { &name, 1 }, false } };

	return apply(&r);
}

/* Loads a path's metadata if it exists.  Returns false if a move blocks
 * that. */
static bool look_up(const char *path)
{
	const char *name = strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
	char up[MODEL_PATH];
	struct inode_view dir, v;
	struct object copy;
	struct found f;

	if (get(path, &v))
		return true;
	dir_of(path, up);
	if (!look_up(up))
		return false;
	if (get(up, &dir) && S_ISDIR(dir.mode) && !dir.complete_ms) {
		seen.waits += persist_ops_dir_waits(t.ns, dir.id);
		if (persist_ops_dir_waits(t.ns, dir.id))
			return false;
		if (!persist_ops_hide_name(t.ns, dir.id, bytes(name)) &&
		    storage_stat(&m.storage, up, name, &f, &copy))
			assert_int_equal(learn(dir.id, &f, false, false, false),
					 0);
	}
	assert_int_equal(get(path, &v), objects_find(&m.wanted, path) != NULL);
	return true;
}

static void listing_begin(struct listing *g, const char *path)
{
	struct inode_view v;

	if (!get(path, &v) || !S_ISDIR(v.mode) ||
	    persist_ops_hide_dir(t.ns, v.id))
		return;
	for (unsigned i = 0; i < LISTINGS; i++)
		if (m.listings[i].dir == v.id)
			return;
	*g = (struct listing){ .dir = v.id,
			       .ended = persist_ops_totals(t.ns).ended,
			       .known = v.complete_ms && rnd(2) };
	path_join(g->path, path, "");
	if (!g->known)
		assert_int_equal(learn(v.id, NULL, true, false, false), 0);
}

static int listing_end(struct listing *g)
{
	struct inode_view v;
	bool any = false;
	int rv = 0;

	for (unsigned i = 0; i < NAMES && !rv; i++) {
		any |= g->seen[i];
		if (g->known && !g->seen[i])
			rv = forget(g->dir, bytes(names[i]));
	}
	/* An object store has no empty directories. */
	if (!rv && !any && m.storage.flat &&
	    namespace_get(t.ns, g->dir, &v) == 0 && !v.is_mount_point)
		forget(v.parent, v.name);
	return rv ? rv : learn(g->dir, NULL, false, !g->known, g->known);
}

static void listing_go_on(struct listing *g)
{
	int rv = 0;

	if (g->at == NAMES) {
		rv = listing_end(g);
		g->dir = 0;
	} else if (!g->asked) {
		g->there = storage_stat(&m.storage, g->path, names[g->at],
					&g->found, &g->copy);
	} else {
		g->seen[g->at++] = g->there;
		if (g->there &&
		    (!g->known || namespace_is_news(t.ns, g->dir, &g->found)))
			rv = learn(g->dir, &g->found, false, false, false);
	}
	g->asked = !g->asked;
	assert_true(!rv || rv == -EAGAIN || rv == -ESTALE);
	if (rv)
		g->dir = 0;
}

static void listing_finish(struct listing *g)
{
	while (g->dir)
		listing_go_on(g);
}

/* ---- the persister ---- */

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
	struct journal_record r = {
		.type = JOURNAL_moved,
		.moved = { step, { b, 1 }, { b + 1, 1 }, { b + 2, 1 } },
	};

	assert_int_equal(apply(&r), 0);
}

static void end_op(uint64_t number, const struct outcome *o)
{
	const struct persist_op_end end = { number, o->result,
					    bytes(o->version), bytes(o->was),
					    .has_attrs = o->has_attrs };
	struct journal_record r = { .type = JOURNAL_persist,
				    .persist.ends = { &end, 1 } };
	const uint64_t held = count_held(t.ns, false);

	assert_int_equal(apply(&r), 0);
	/* Only an inode that holds permissions may end. */
	assert_true(t.res.n_stale <= held);
}

static bool is_present(uint64_t id)
{
	struct inode_view v;

	return namespace_get(t.ns, id, &v) == 0;
}

/* A rename must not bring an older version to the new name, and the old name
 * may be deleted only once the new one has the file. */
static void check_arrival(const struct persist_op_view *s)
{
	const struct arrival *a = &m.arrivals[s->number];
	const struct object *stored = objects_find(&m.storage, a->path);

	if (!a->id || (s->kind == PERSIST_OP_DELETE && !is_present(a->id)) ||
	    (s->kind == PERSIST_OP_MOVE &&
	     !paths_overlap(s->to, bytes(a->path))))
		return;
	assert_non_null(stored);
	assert_int_equal(stored->content, a->content);
}

/* A move finds nothing if the file's first put was abandoned. */
static void execute_op(const struct persist_op_view *s)
{
	char path[MODEL_PATH];
	bool idle;

	snprintf(path, sizeof(path), "%.*s", (int)s->path.len,
		 (const char *)s->path.ptr);
	idle = s->kind == PERSIST_OP_MOVE && !objects_find(&m.storage, path);
	m.done[s->number] = storage_execute(&m.storage, s,
					    &m.outcomes[s->number], on_moved);
	if (!idle)
		check_arrival(s);
}

/* Advances one runnable operation.  Returns false if none is pending. */
static bool work(bool flawless)
{
	struct persist_op_view s = { 0 }, chosen;
	unsigned n = 0;
	uint64_t i;

	while (persist_ops_next(t.ns, s.number, &s))
		if (may_begin(&s) && rnd(++n) == 0)
			chosen = s;
	if (!n)
		return false;
	i = chosen.number;
	assert_true(i < STEPS);
	if (!flawless && rnd(12) == 0 &&
	    ((chosen.kind == PERSIST_OP_PUT &&
	      !(chosen.to.len && is_present(chosen.id))) ||
	     (chosen.kind == PERSIST_OP_ATTRS && (m.twice || !m.done[i]))))
		end_op(i, &(struct outcome){ .result = PERSIST_OP_ABANDONED });
	else if (!m.done[i] || (m.twice && !flawless && rnd(3) == 0))
		execute_op(&chosen);
	else
		end_op(i, &m.outcomes[i]);
	return true;
}

/* Claims a queued entry, or requests a held one.  Returns false if there is
 * none. */
static bool take_from(enum backlog backlog)
{
	struct journal_record r = { .type = JOURNAL_persist };
	struct backlog_view b = { 0 };
	uint64_t ino = 0;
	unsigned n = 0;

	while (backlog_next(t.ns, backlog, b.ino, &b))
		if (rnd(++n) == 0)
			ino = b.ino;
	if (backlog == BACKLOG_QUEUED)
		r.persist.claimed = (schema_u64_array){ &ino, 1 };
	else
		r.persist.wanted = (schema_u64_array){ &ino, 1 };
	assert_int_equal(apply(&r), 0);
	return n > 0;
}

static void settle(void)
{
	struct journal_record r = { .type = JOURNAL_settle,
				    .settle = {
					    persist_ops_totals(t.ns).ended } };

	for (unsigned i = 0; i < LISTINGS; i++)
		if (m.listings[i].dir && m.listings[i].ended < r.settle.ended)
			r.settle.ended = m.listings[i].ended;
	assert_int_equal(apply(&r), 0);
}

/* ---- changes ---- */

static void any_entry(char *path)
{
	path_join(path, m.wanted.n ? m.wanted.at[rnd(m.wanted.n)].path : "",
		  "");
}

/* Picks a name in an existing directory that is not too deep. */
static void any_place(char *path)
{
	any_entry(path);
	if (*path && (!S_ISDIR(objects_find(&m.wanted, path)->mode) || rnd(2)))
		*(strrchr(path, '/') ? strrchr(path, '/') : path) = '\0';
	path_join(path, strlen(path) < 8 ? path : "", names[rnd(NAMES)]);
}

/* Loads enough to know if a directory is empty.  Returns false if it must
 * wait. */
static bool know_in_full(const char *path)
{
	struct listing g = { 0 };
	struct inode_view v;

	if (!get(path, &v) || !S_ISDIR(v.mode) || v.complete_ms)
		return true;
	listing_begin(&g, path);
	listing_finish(&g);
	return get(path, &v) && v.complete_ms;
}

static void change(struct journal_record *r, int want)
{
	assert_int_equal(apply(r), want);
	seen.changes += !want;
}

/* The model copies the times that the namespace has chosen. */
static void expect_as_made(const char *path)
{
	struct object *o = objects_find(&m.wanted, path);
	struct inode_view v;

	assert_true(get(path, &v));
	o->id = v.id;
	o->mtime_ns = S_ISDIR(v.mode) ? 0 : v.mtime_ns;
}

static void do_create(void)
{
	static const uint32_t modes[] = { S_IFREG | 0600, S_IFREG | 0640,
					  S_IFDIR | 0700, S_IFDIR | 0750,
					  S_IFLNK | 0777, S_IFIFO | 0600 };
	struct journal_record r = { .type = JOURNAL_create };
	char path[MODEL_PATH];
	struct object *o;

	any_place(path);
	if (!look_up(path))
		return;
	r.create = (struct create_record){
		.at = at(path),
		.mode = modes[rnd(ARRAY_SIZE(modes))],
		.uid = 1 + rnd(3),
		.target = bytes("t"),
		.writing = rnd(2),
		.type = rnd(4) ? WRITE_ASYNC_THROUGH : WRITE_MUST_CACHE,
	};
	change(&r, objects_find(&m.wanted, path) ? -EEXIST : 0);
	if (t.res.code)
		return;
	o = objects_add(&m.wanted, path);
	o->mode = r.create.mode;
	o->uid = r.create.uid;
	expect_as_made(path);
}

static void do_commit(struct object *o, const struct inode_view *v)
{
	static const uint32_t worker = 1;
	struct journal_record r = { .type = JOURNAL_commit };

	o->content = rnd(8) ? ++m.drafts : 0;
	r.commit = (struct commit_record){
		.ino = v->ino,
		.base = v->id,
		.staged = { o->content, 1, { &worker, 1 } },
		.length = length_of(o->content),
		.type = rnd(4) ? WRITE_ASYNC_THROUGH : WRITE_MUST_CACHE,
	};
	change(&r, 0);
	assert_true(tree_stale(&t, v->id));
	assert_int_equal(t.res.ended->id, v->id);
	expect_as_made(o->path);
}

static void do_alter(void)
{
	struct journal_record r = { .type = JOURNAL_set_attr };
	char path[MODEL_PATH];
	struct inode_view v;
	struct object *o;

	any_entry(path);
	if (!*path || !look_up(path))
		return;
	o = objects_find(&m.wanted, path);
	assert_true(get(path, &v));
	if (S_ISREG(o->mode) && rnd(3)) {
		do_commit(o, &v);
	} else if (rnd(3)) {
		o->uid = 5 + rnd(3);
		o->mtime_ns = S_ISDIR(o->mode) ? 0 : 1 + rnd(1000);
		r.set_attr =
			(struct set_attr_record){ .at = at(path),
						  .given = GIVEN_UID |
							   GIVEN_TIME,
						  .uid = o->uid,
						  .mtime_ns = o->mtime_ns };
		change(&r, 0);
	} else {
		o->xattr = (char)('a' + rnd(26));
		r.type = JOURNAL_set_xattr;
		r.set_xattr = (struct set_xattr_record){
			.at = at(path),
			.xattr = { bytes("user.x"), { &o->xattr, 1 } }
		};
		change(&r, 0);
	}
}

static void do_remove(void)
{
	struct journal_record r = { .type = JOURNAL_remove };
	char path[MODEL_PATH];

	any_entry(path);
	if (!*path || !look_up(path))
		return;
	r.remove.at = at(path);
	if (!S_ISDIR(objects_find(&m.wanted, path)->mode))
		r.remove.what = REMOVE_FILE;
	else
		r.remove.what = rnd(4) ? REMOVE_DIRECTORY : REMOVE_ALL;
	if (r.remove.what == REMOVE_DIRECTORY && !know_in_full(path))
		return;
	change(&r, r.remove.what == REMOVE_DIRECTORY &&
				   objects_below(&m.wanted, path)
			   ? -ENOTEMPTY
			   : 0);
	if (!t.res.code)
		objects_remove(&m.wanted, path);
}

static int rename_code(const char *from, const char *to, bool exchange)
{
	const struct object *a = objects_find(&m.wanted, from);
	const struct object *b = objects_find(&m.wanted, to);

	if (a == b)
		return 0;
	if (path_lies_in(to, from))
		return -EINVAL;
	if (exchange)
		return !b ? -ENOENT : path_lies_in(from, to) ? -EINVAL : 0;
	if (b && S_ISDIR(a->mode) != S_ISDIR(b->mode))
		return S_ISDIR(a->mode) ? -ENOTDIR : -EISDIR;
	return b && objects_below(&m.wanted, to) ? -ENOTEMPTY : 0;
}

/* Records the operations after `made`.  A held file must get no put. */
static void expect_arrival(const char *path, uint64_t made)
{
	const struct object *o = objects_find(&m.wanted, path);
	struct persist_op_view s = { .number = made };
	struct backlog_view b;
	struct inode_view v;

	if (!get(path, &v) || !S_ISREG(v.mode) ||
	    v.persistence == NOT_PERSISTED ||
	    (backlog_get(t.ns, v.ino, &b) && b.backlog == BACKLOG_HELD))
		return;
	while (persist_ops_next(t.ns, s.number, &s)) {
		assert_true(s.number < STEPS);
		if (s.ino != v.ino)
			continue;
		m.arrivals[s.number] = (struct arrival){ v.id, o->content, "" };
		path_join(m.arrivals[s.number].path, path, "");
	}
}

static void do_rename(void)
{
	struct journal_record r = { .type = JOURNAL_rename };
	char from[MODEL_PATH], to[MODEL_PATH];
	const uint64_t made = persist_ops_totals(t.ns).made;
	const bool exchange = rnd(4) == 0;

	any_entry(from);
	any_place(to);
	if (!*from || !look_up(from) || !look_up(to) ||
	    (!exchange && !know_in_full(to)))
		return;
	r.rename = (struct rename_record){ at(from), at(to),
					   .exchange = exchange };
	change(&r, rename_code(from, to, exchange));
	if (t.res.code || strcmp(from, to) == 0)
		return;
	seen.exchanges += exchange;
	objects_move(&m.wanted, to, "aside");
	objects_move(&m.wanted, from, to);
	if (exchange)
		objects_move(&m.wanted, "aside", from);
	else
		objects_remove(&m.wanted, "aside");
	expect_arrival(to, made);
	expect_arrival(from, made);
}

/* ---- invariants ---- */

static void check_bytes(const struct object *o, const struct inode_view *v)
{
	struct file_strings strings;
	const struct object *stored;
	struct file_info f;

	assert_int_equal(namespace_locate(t.ns, v, &f, &strings), 0);
	assert_int_equal(f.length, length_of(o->content));
	if (!f.length || f.staged.draft) {
		assert_int_equal(f.staged.draft, o->content);
		return;
	}
	seen.away += strcmp(strings.path, o->path) != 0;
	stored = objects_find(&m.storage, strings.path);
	if (!stored) {
		assert_true(f.changing);
		stored = objects_find(&m.storage, strings.next_path);
	}
	assert_non_null(stored);
	assert_int_equal(stored->content, o->content);
	if (!f.changing && !m.twice)
		assert_true(version_is(v->version, bytes(stored->version)));
}

static void check_entry(struct object *o, const struct inode_view *v)
{
	uint32_t place = 0;
	struct xattr x;

	assert_int_equal(v->mode, o->mode);
	assert_int_equal(v->uid, o->uid);
	if (o->mtime_ns)
		assert_int_equal(v->mtime_ns, o->mtime_ns);
	if (!S_ISDIR(o->mode))
		o->mtime_ns = v->mtime_ns;
	if (o->id && !m.twice)
		assert_int_equal(v->id, o->id);
	if (o->ino)
		assert_int_equal(v->ino, o->ino);
	o->id = v->id;
	o->ino = v->ino;
	assert_int_equal(namespace_next_xattr(t.ns, v->id, &place, &x),
			 o->xattr != 0);
	if (o->xattr)
		assert_int_equal(*(const char *)x.value.ptr, o->xattr);
	if (S_ISREG(o->mode))
		check_bytes(o, v);
}

/* The namespace has no unexpected entry, and has lost no known one. */
static void check_tree(void)
{
	struct namespace_totals totals;
	char dir[MODEL_PATH];
	struct inode_view v;
	uint64_t known = 2;

	for (struct object *o = m.wanted.at; o < m.wanted.at + m.wanted.n;
	     o++) {
		if (get(o->path, &v)) {
			check_entry(o, &v);
			known++;
			continue;
		}
		dir_of(o->path, dir);
		assert_false(o->id || (get(dir, &v) && v.complete_ms));
	}
	namespace_totals(t.ns, &totals);
	assert_int_equal(totals.inodes, known + count_held(t.ns, false));
}

static void list_all(const char *path)
{
	char below[MODEL_PATH];
	struct inode_view v;
	struct object copy;
	struct found f;

	if (!get(path, &v) || !S_ISDIR(v.mode))
		return;
	assert_false(persist_ops_hide_dir(t.ns, v.id));
	listing_begin(m.listings, path);
	listing_finish(m.listings);
	for (unsigned i = 0; i < NAMES; i++) {
		if (storage_stat(&m.storage, path, names[i], &f, &copy))
			assert_false(namespace_is_news(t.ns, v.id, &f));
		path_join(below, path, names[i]);
		list_all(below);
	}
}

static void check_storage(void)
{
	const struct object *stored;
	size_t n = 0;

	for (struct object *o = m.wanted.at; o < m.wanted.at + m.wanted.n;
	     o++) {
		assert_true(o->id);
		if (m.storage.flat ? !S_ISREG(o->mode) : S_ISFIFO(o->mode))
			continue;
		stored = objects_find(&m.storage, o->path);
		assert_non_null(stored);
		assert_int_equal(stored->content, o->content);
		n++;
		if (m.storage.flat)
			continue;
		assert_int_equal(stored->mode, o->mode);
		assert_int_equal(stored->uid, o->uid);
		if (o->mtime_ns)
			assert_int_equal(stored->mtime_ns, o->mtime_ns);
	}
	assert_int_equal(m.storage.n, n);
}

/* ---- a run ---- */

static void begin(unsigned seed, bool flat)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	struct journal_record r = {
		.type = JOURNAL_mount,
		.mount = { { "/m", 2 },
			   { "x://", 4 },
			   .options = { &writable, 1 } },
	};
	char path[MODEL_PATH], dir[MODEL_PATH];

	memset(&m, 0, sizeof(m));
	m.random = seed;
	m.twice = seed % 2;
	m.storage.flat = flat;
	tree_open(&t, TREE_ARENA);
	assert_int_equal(apply(&r), 0);
	for (unsigned i = 0; i < 14; i++) {
		path[0] = '\0';
		for (unsigned depth = 1 + rnd(3); depth > 0; depth--)
			path_join(path, path,
				  names[rnd(depth > 1 ? 2 : NAMES)]);
		if (!strchr("ab", path[strlen(path) - 1]))
			storage_put(&m.storage, path, S_IFREG | 0644,
				    ++m.drafts);
	}
	for (size_t i = 0; i < m.storage.n; i++) {
		if (!S_ISREG(m.storage.at[i].mode))
			continue;
		path_join(path, m.storage.at[i].path, "");
		*objects_add(&m.wanted, path) = m.storage.at[i];
		objects_find(&m.wanted, path)->mtime_ns = 0;
		for (dir_of(path, dir); *dir && !objects_find(&m.wanted, dir);
		     dir_of(path, dir)) {
			objects_add(&m.wanted, dir)->mode = S_IFDIR | 0755;
			path_join(path, dir, "");
		}
	}
}

/* `pace` controls how far the storage lags behind. */
static void act(unsigned pace)
{
	struct listing *g = &m.listings[rnd(LISTINGS)];
	const unsigned what = rnd(26 + pace);
	char path[MODEL_PATH];

	if (what < 3) {
		do_create();
	} else if (what < 6) {
		do_alter();
	} else if (what < 9) {
		do_rename();
	} else if (what < 10) {
		do_remove();
	} else if (what < 18 && g->dir) {
		for (unsigned n = rnd(5); n > 0 && g->dir; n--)
			listing_go_on(g);
	} else if (what < 18) {
		any_place(path);
		*(strrchr(path, '/') ? strrchr(path, '/') : path) = '\0';
		if (rnd(3) == 0 && look_up(path))
			listing_begin(g, path);
	} else if (what < 21) {
		take_from(rnd(5) ? BACKLOG_QUEUED : BACKLOG_HELD);
	} else if (what < 24) {
		settle();
	} else {
		work(false);
	}
}

static void run(unsigned seed, bool flat)
{
	begin(seed, flat);
	for (unsigned i = 0; i < ACTIONS; i++) {
		act(seed / 2 % 3 * 15);
		check_tree();
		if (i % 50 == 0)
			namespace_check(t.ns);
	}
	tree_reopen(&t, TREE_ARENA);
	while (work(true) || take_from(BACKLOG_QUEUED) ||
	       take_from(BACKLOG_HELD))
		check_tree();
	for (unsigned i = 0; i < LISTINGS; i++)
		listing_finish(&m.listings[i]);
	settle();
	list_all("");
	check_tree();
	check_storage();
	assert_int_equal(count_held(t.ns, true), 0);
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).entries, 0);
	namespace_check(t.ns);
	tree_close(&t);
}

static unsigned running;

static void run_all(bool flat)
{
	const char *one = getenv("SEED"), *many = getenv("SEEDS");
	const unsigned n = many ? (unsigned)strtoul(many, NULL, 10) : SEEDS;

	memset(&seen, 0, sizeof(seen));
	if (one) {
		run((unsigned)strtoul(one, NULL, 10), flat);
		return;
	}
	for (running = 1; running <= n; running++)
		run(running, flat);
	running = 0;
	print_message("# %u changes, %u exchanges, %u lookups waited, %u times "
		      "bytes lay elsewhere\n",
		      seen.changes, seen.exchanges, seen.waits, seen.away);
	assert_true(seen.exchanges && seen.waits && seen.away);
}

static int setup(void **)
{
	return 0;
}

static int teardown(void **)
{
	if (running)
		print_message("# SEED=%u\n", running);
	return 0;
}

static void an_object_store_catches_up(void **)
{
	run_all(true);
}

static void a_file_system_catches_up(void **)
{
	run_all(false);
}

TEST_MAIN(TEST_WITH(an_object_store_catches_up),
	  TEST_WITH(a_file_system_catches_up))
