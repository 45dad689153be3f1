/*
 * Random commands, applied to the namespace and to a model of it
 * (namespace_model.h).
 *
 * After every command the code and the stale ids are those of the model; now
 * and then the whole tree is compared, checked, written as an image and opened
 * again.  A second namespace gets the same commands, is never reopened, and has
 * the same digest.  SEED and STEPS in the environment choose another run.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/tree.h"
#include "namespace_model.h"

static struct tree a, b;
static uint64_t seed;

static uint32_t rnd(uint32_t n)
{
	seed = seed * 6364136223846793005 + 1442695040888963407;
	return (uint32_t)(seed >> 33) % n;
}

/* The tree is the model's; ids that the model could not know are taken. */
static void compare_node(int n, uint64_t id, unsigned *count)
{
	const struct node *m = &nodes[n];
	struct inode_view v, w;
	uint64_t after = 0;
	char name[16];
	int child, rv;

	assert_int_equal(namespace_get(a.ns, id, &v), 0);
	++*count;
	if (!m->id)
		nodes[n].id = id;
	assert_int_equal(m->id, id);
	assert_int_equal(v.mode, m->mode);
	assert_int_equal(v.uid, m->uid);
	if (!m->dir) /* those of directories: test_dir_time.c */
		assert_int_equal(v.mtime_ns, m->mtime_ns);
	assert_int_equal(v.length, m->length);
	assert_int_equal(v.mount, m->mount);
	assert_int_equal(v.is_mount_point, m->mount_point);
	assert_int_equal(v.complete_ms, m->complete_ms);
	assert_true(version_is(
		v.version, (schema_bytes){ m->version, strlen(m->version) }));
	assert_int_equal(v.target.len, strlen(m->target));
	if (!m->dir)
		return;
	while ((rv = namespace_next(a.ns, id, after, &w)) == 0) {
		snprintf(name, sizeof(name), "%.*s", (int)w.name.len,
			 (const char *)w.name.ptr);
		child = m_child(n, name);
		assert_int_not_equal(child, 0);
		assert_int_equal(w.parent, id);
		compare_node(child, w.id, count);
		after = w.id;
	}
	assert_int_equal(rv, -ENOENT);
}

static void compare(void)
{
	struct namespace_totals totals;
	unsigned count = 0, used = 0;
	int i;

	compare_node(0, NAMESPACE_ROOT, &count);
	for (i = 0; i < top; i++)
		used += nodes[i].used;
	assert_int_equal(count, used);
	namespace_totals(a.ns, &totals);
	assert_int_equal(totals.inodes, used);
	assert_int_equal(namespace_digest(a.ns), namespace_digest(b.ns));
}

/* The ids that appeared with the last command, parents first. */
static void take_ids(void)
{
	struct inode_view v;
	bool again = true;
	int i;

	while (again) {
		again = false;
		for (i = 1; i < top; i++) {
			if (!nodes[i].used || nodes[i].id)
				continue;
			again = true;
			if (!nodes[nodes[i].parent].id)
				continue;
			assert_int_equal(
				namespace_child(a.ns, nodes[nodes[i].parent].id,
						nodes[i].name,
						strlen(nodes[i].name), &v),
				0);
			nodes[i].id = v.id;
		}
	}
}

/* The same stale ids, in any order; 0 is one that came and went within the
 * command. */
static void compare_stale(void)
{
	unsigned i;

	assert_int_equal(a.res.n_stale, n_stale);
	for (i = 0; i < n_stale; i++)
		if (stale[i])
			assert_true(tree_stale(&a, stale[i]));
}

/* Applies it to both namespaces; a retry now and then, which changes nothing.
 */
static void apply(struct journal_record *r, int want)
{
	r->stamp.client = rnd(3);
	r->stamp.time_ms = a.now_ms;
	r->stamp.sequence = a.sequence++;
	namespace_apply(a.ns, r, &a.res);
	assert_int_equal(a.res.code, want);
	compare_stale();
	namespace_apply(b.ns, r, &b.res);
	assert_int_equal(b.res.code, want);
	assert_int_equal(a.res.id, b.res.id);
	if (r->stamp.client && rnd(4) == 0) {
		namespace_apply(a.ns, r, &a.res);
		namespace_apply(b.ns, r, &b.res);
		assert_int_equal(a.res.code, want);
		assert_int_equal(a.res.id, b.res.id);
		assert_int_equal(a.res.n_stale, 0);
	}
	take_ids();
}

static const char *random_name(char name[16])
{
	if (rnd(10) < 7)
		snprintf(name, 16, "%c", 'a' + (char)rnd(4));
	else
		snprintf(name, 16, "file-%03u", rnd(40));
	return name;
}

static void random_path(char path[64])
{
	unsigned depth = rnd(20) ? 1 + rnd(3) : 0;

	strcpy(path, depth ? "" : "/");
	while (depth--)
		snprintf(path + strlen(path), 64 - strlen(path), "/%c",
			 'a' + (char)rnd(4));
}

/* Mostly a directory that is there, in a mount. */
static int random_dir(void)
{
	int i, tries;

	for (tries = 0; tries < 200; tries++) {
		i = (int)rnd((uint32_t)top);
		if (nodes[i].used && nodes[i].dir && nodes[i].mount)
			return i;
	}
	return (int)rnd(top < 64 ? (uint32_t)top : 64);
}

/* Deep down there are only files, else the model's array would not do. */
static bool deep(int n)
{
	return nodes[n].parent && nodes[nodes[n].parent].parent;
}

static void do_learn(void)
{
	static const char versions[][40] = {
		"v1", "d41d8cd98f00b204e9800998ecf8427e", "",
		"d41d8cd98f00b204e9800998ecf8427e-2"
	};
	struct journal_record r = { .type = JOURNAL_learn };
	int dir = random_dir();
	char names[40][16];
	struct found f[40];
	unsigned i, n = rnd(10) ? rnd(6) : rnd(40);

	for (i = 0; i < n; i++) {
		unsigned type = deep(dir) ? 3 + rnd(7) : rnd(10);

		random_name(names[i]);
		f[i] = (struct found){ .name = { names[i], strlen(names[i]) },
				       .uid = rnd(3),
				       .length = rnd(2),
				       .mtime_ns = rnd(3) };
		f[i].mode = type < 3   ? S_IFDIR | 0755
			    : type < 4 ? S_IFLNK | 0777
				       : S_IFREG | 0644;
		if (S_ISREG(f[i].mode))
			f[i].version =
				(schema_bytes){ versions[i & 3],
						strlen(versions[i & 3]) };
		if (S_ISLNK(f[i].mode))
			f[i].target = (schema_bytes){ "here", 3 + rnd(2) };
		if (S_ISDIR(f[i].mode))
			f[i].length = 0;
	}
	r.learn.dir = nodes[dir].id;
	r.learn.found.at = f;
	r.learn.found.n = n;
	r.learn.first = rnd(4) == 0;
	r.learn.last = rnd(4) == 0;
	if (!r.learn.dir)
		return; /* the model never had it */
	apply(&r, m_learn(dir, &r.learn, a.now_ms));
}

static void do_forget(void)
{
	struct journal_record r = { .type = JOURNAL_forget };
	int dir = random_dir();
	schema_bytes list[3];
	char names[3][16];
	unsigned i;

	for (i = 0; i < 3; i++) {
		random_name(names[i]);
		list[i] = (schema_bytes){ names[i], strlen(names[i]) };
	}
	r.forget.dir = nodes[dir].id;
	r.forget.names.at = list;
	r.forget.names.n = rnd(4);
	if (!r.forget.dir)
		return;
	apply(&r, m_forget(dir, &r.forget));
}

static void do_mount(void)
{
	struct journal_record r = { .type = JOURNAL_mount };
	bool other = rnd(4) == 0;
	char path[64];

	random_path(path);
	r.mount.path = (schema_str){ path, strlen(path) };
	r.mount.uri = other ? (schema_str){ "s3://other", 10 }
			    : (schema_str){ "s3://same", 9 };
	/* A mount of the other kind never is: only the same is taken. */
	if (other) {
		int n;

		if (m_find(path, &n) || !nodes[n].mount_point)
			return;
	}
	apply(&r, m_mount(path, other, a.now_ms));
}

static void do_unmount(void)
{
	struct journal_record r = { .type = JOURNAL_unmount };
	char path[64];

	random_path(path);
	r.unmount.path = (schema_str){ path, strlen(path) };
	apply(&r, m_unmount(path));
}

static struct path_at at(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, { path, strlen(path) } };
}

/* Mostly of something that is there, and in no mount. */
static void random_entry(char path[64])
{
	char below[64];
	int i, tries;

	random_path(path);
	for (tries = rnd(4) ? 50 : 0; tries; tries--) {
		i = (int)rnd((uint32_t)top);
		if (!i || !nodes[i].used || nodes[i].mount)
			continue;
		for (path[0] = '\0'; i; i = nodes[i].parent) {
			strcpy(below, path);
			snprintf(path, 64, "/%.7s%.50s", nodes[i].name, below);
		}
		return;
	}
}

/* One of the commands for what lies in no mount. */
static void do_entry(void)
{
	const uint32_t kind = rnd(6);
	const bool flag = rnd(2), other = rnd(2);
	struct journal_record r;
	char path[64], to[64];

	random_path(to);
	if (kind < 3) {
		random_path(path);
		r = (struct journal_record){ .type = JOURNAL_create };
		r.create.at = at(path);
		r.create.mode = flag ? S_IFDIR | 0755 : S_IFREG | 0644;
		r.create.uid = 5;
		r.create.parents = other;
		apply(&r, m_create(path, flag, other, a.now_ms));
	} else if (kind < 5) {
		random_entry(path);
		r = (struct journal_record){ .type = JOURNAL_rename };
		r.rename.from = at(path);
		r.rename.to = at(to);
		r.rename.into = flag;
		r.rename.keep = other;
		apply(&r, m_rename(path, to, flag, other));
	} else {
		random_entry(path);
		r = (struct journal_record){ .type = JOURNAL_remove };
		r.remove.at = at(path);
		r.remove.what = rnd(3);
		apply(&r, m_take(path, r.remove.what));
	}
}

/* Says something of what is there; what holds then: test_rules.c. */
static void do_rule(void)
{
	struct journal_record r = { .type = JOURNAL_rule };
	char path[64];
	int n;

	random_path(path);
	if (m_find(path, &n))
		return;
	r.rule.path = (schema_bytes){ path, strlen(path) };
	r.rule.given = GIVEN_PIN | GIVEN_TTL;
	r.rule.rules.pinned = rnd(2);
	r.rule.rules.ttl_end_ms = rnd(2);
	apply(&r, 0);
}

/* From here on what is removed is freed in slices, each large enough here. */
static void begin_slices(void)
{
	struct journal_record r = { .type = JOURNAL_reclaim };

	n_stale = 0;
	apply(&r, 0);
}

static void step(void)
{
	unsigned what = rnd(100);

	n_stale = 0;
	if (rnd(4) == 0)
		a.now_ms += rnd(100);
	if (what < 6)
		do_mount();
	else if (what < 9)
		do_unmount();
	else if (what < 25)
		do_forget();
	else if (what < 40)
		do_entry();
	else if (what < 45)
		do_rule();
	else
		do_learn();
}

static void the_tree_is_the_model(void **)
{
	unsigned steps = 120000, i;
	const char *s;

	seed = (s = getenv("SEED")) ? strtoull(s, NULL, 10) : 20261123;
	if ((s = getenv("STEPS")))
		steps = (unsigned)strtoul(s, NULL, 10);
	tree_open(&a, TREE_ARENA);
	tree_open(&b, TREE_ARENA);
	nodes[0] = (struct node){ .used = true,
				  .dir = true,
				  .mode = S_IFDIR | 0755,
				  .id = NAMESPACE_ROOT };
	for (i = 0; i < steps; i++) {
		step();
		if (i == steps / 2)
			begin_slices();
		if (i % 250 == 0)
			compare();
		if (i % 1000 == 0)
			namespace_check(a.ns);
		if (i % 2500 == 0)
			tree_reopen(&a, TREE_ARENA);
	}
	compare();
	for (i = 0; i < (unsigned)top; i++)
		m_drop_rival((int)i);
	tree_close(&a);
	tree_close(&b);
}

TEST_MAIN(TEST(the_tree_is_the_model))
