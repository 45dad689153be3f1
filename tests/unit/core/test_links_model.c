/*
 * Randomized test of hard links: applies random changes, and compares the
 * result with models of the namespace and of the storage.
 *
 * SEED=n runs a single seed, and SEEDS=n runs that many.
 */

#include "links_fixture.h"

#include "lib/skip_slots.h"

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

/* Removes a directory with its contents, or renames it over the other. */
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
	assert_int_equal(totals.files, m.wanted.n + count_held(t.ns, false));
}

/* `pace` controls how far the storage lags behind. */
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
	if (seed % 8 == 1) /* The names of a file lie in different zones. */
		skip_slots(t.ns, 32 * ZONE_SLOTS - 5);
	for (unsigned i = 0; i < ACTIONS; i++) {
		act(seed / 2 % 3 * 10);
		check_tree();
		if (i % 40 == 0)
			namespace_check(t.ns);
	}
	tree_reopen(&t, t.size);
	persist_all();
	for (size_t i = ARRAY_SIZE(dirs); i-- > 0;)
		list(dirs[i]);
	check_tree();
	assert_int_equal(count_held(t.ns, true), 0);
	for (size_t i = 0; i < m.storage.n; i++)
		files += S_ISREG(m.storage.at[i].mode);
	assert_int_equal(files, m.wanted.n);
}

static void the_storage_follows_random_changes(void **)
{
	const char *one = getenv("SEED"), *many = getenv("SEEDS");
	const unsigned first = one ? (unsigned)strtoul(one, NULL, 10) : 1;
	const unsigned n = many ? (unsigned)strtoul(many, NULL, 10) : SEEDS;

	for (running = first; running < first + (one ? 1 : n); running++)
		run(running);
	running = 0;
}

TEST_MAIN(TEST_WITH(the_storage_follows_random_changes))
