/* Implements the reference model of the namespace (namespace_model.h). */

#include "namespace_model.h"

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct node nodes[NODES];
int top = 1;
uint64_t stale[STALE];
unsigned n_stale;
static unsigned last_mount;

int m_child(int dir, const char *name)
{
	int i;

	for (i = 1; i < top; i++)
		if (nodes[i].used && nodes[i].parent == dir &&
		    strcmp(nodes[i].name, name) == 0)
			return i;
	return 0;
}

static bool m_empty(int dir)
{
	int i;

	for (i = 1; i < top; i++)
		if (nodes[i].used && nodes[i].parent == dir)
			return false;
	return true;
}

static bool m_leads_to_mount(int n)
{
	int i;

	if (nodes[n].mount_point)
		return true;
	for (i = 1; i < top; i++)
		if (nodes[i].used && nodes[i].parent == n && nodes[i].dir &&
		    m_leads_to_mount(i))
			return true;
	return false;
}

static int m_add(int dir, const char *name, bool is_dir)
{
	int i;

	for (i = 1; nodes[i].used; i++)
		assert_true(i + 1 < NODES);
	if (i >= top)
		top = i + 1;
	nodes[i] = (struct node){ .used = true,
				  .dir = is_dir,
				  .parent = dir,
				  .mount = nodes[dir].mount };
	strcpy(nodes[i].name, name);
	return i;
}

static void m_stale(int n)
{
	if (nodes[n].dir)
		return;
	assert_true(n_stale < STALE);
	stale[n_stale++] = nodes[n].id;
}

void m_drop_rival(int n)
{
	free(nodes[n].rival);
	nodes[n].rival = NULL;
}

/* Removes all descendants, except mount points and their ancestors. */
static void m_clear(int dir)
{
	int i;

	for (i = 1; i < top; i++) {
		if (!nodes[i].used || nodes[i].parent != dir ||
		    nodes[i].mount_point)
			continue;
		if (nodes[i].dir)
			m_clear(i);
		if (nodes[i].dir && m_leads_to_mount(i))
			continue;
		m_stale(i);
		m_drop_rival(i);
		nodes[i].used = false;
	}
}

static void m_remove(int n)
{
	m_clear(n);
	if (m_leads_to_mount(n))
		return;
	m_stale(n);
	m_drop_rival(n);
	nodes[n].used = false;
}

static void m_set(struct node *n, const struct found *f)
{
	n->mode = f->mode;
	n->uid = f->uid;
	n->mtime_ns = f->mtime_ns;
	if (n->dir)
		return;
	n->length = f->length;
	snprintf(n->version, sizeof(n->version), "%.*s", (int)f->version.len,
		 (const char *)f->version.ptr);
	snprintf(n->target, 8, "%.*s",
		 S_ISLNK(f->mode) ? (int)f->target.len : 0,
		 (const char *)f->target.ptr);
}

static bool m_is(const char *s, schema_bytes is)
{
	return strlen(s) == is.len && (!is.len || !memcmp(s, is.ptr, is.len));
}

static bool m_same(const struct node *n, const struct found *f)
{
	return (n->mode & S_IFMT) == (f->mode & S_IFMT) &&
	       n->length == f->length && m_is(n->version, f->version) &&
	       (!S_ISLNK(f->mode) || m_is(n->target, f->target));
}

static bool m_has_dir(const struct learn_record *r, const char *name)
{
	size_t i;

	for (i = 0; i < r->found.n; i++)
		if (S_ISDIR(r->found.at[i].mode) &&
		    m_is(name, r->found.at[i].name))
			return true;
	return false;
}

static void m_keep_rival(int n, const struct found *f)
{
	m_drop_rival(n);
	nodes[n].rival = calloc(1, sizeof(*nodes[n].rival));
	assert_non_null(nodes[n].rival);
	nodes[n].rival->used = true;
	nodes[n].rival->parent = nodes[n].parent;
	strcpy(nodes[n].rival->name, nodes[n].name);
	m_set(nodes[n].rival, f);
}

static void m_learn_one(int dir, const struct learn_record *r,
			const struct found *f)
{
	char name[16];
	int n;

	snprintf(name, sizeof(name), "%.*s", (int)f->name.len,
		 (const char *)f->name.ptr);
	n = m_child(dir, name);
	if (n && nodes[n].dir && !S_ISDIR(f->mode)) {
		if (m_leads_to_mount(n))
			return;
		if (nodes[dir].sweeping && nodes[n].seen)
			return;
		if (nodes[dir].sweeping) {
			m_keep_rival(n, f);
			return;
		}
		if (m_has_dir(r, name))
			return;
	}
	if (n && nodes[n].dir && S_ISDIR(f->mode)) {
		if (!nodes[n].mount_point) {
			nodes[n].made = false;
			m_drop_rival(n);
			m_set(&nodes[n], f);
		}
		nodes[n].seen = true;
		return;
	}
	if (n && !nodes[n].dir && !S_ISDIR(f->mode)) {
		if (!m_same(&nodes[n], f)) {
			m_stale(n);
			/* Taken from the real namespace later. */
			nodes[n].id = 0;
		}
		m_set(&nodes[n], f);
		nodes[n].seen = true;
		return;
	}
	if (n)
		m_remove(n);
	n = m_add(dir, name, S_ISDIR(f->mode));
	m_set(&nodes[n], f);
	nodes[n].seen = nodes[dir].sweeping;
}

static void m_end_sweep(int dir)
{
	struct node rival;
	int i, n;

	for (i = 1; i < top; i++) {
		if (!nodes[i].used || nodes[i].parent != dir || nodes[i].seen ||
		    nodes[i].mount_point)
			continue;
		if (!nodes[i].rival || m_leads_to_mount(i)) {
			m_remove(i);
			continue;
		}
		rival = *nodes[i].rival;
		m_remove(i);
		n = m_add(dir, rival.name, false);
		rival.seen = true;
		rival.mount = nodes[dir].mount;
		nodes[n] = rival;
	}
	nodes[dir].sweeping = false;
}

int m_learn(int dir, const struct learn_record *r, uint64_t now_ms)
{
	size_t i;
	int n;

	if (!nodes[dir].used)
		return -ESTALE;
	if (!nodes[dir].dir)
		return -ENOTDIR;
	if (!nodes[dir].mount || (r->last && !r->first && !nodes[dir].sweeping))
		return -EINVAL;
	if (r->first) {
		nodes[dir].sweeping = true;
		for (n = 1; n < top; n++)
			if (nodes[n].used && nodes[n].parent == dir) {
				nodes[n].seen = false;
				m_drop_rival(n);
			}
	}
	for (i = 0; i < r->found.n; i++)
		m_learn_one(dir, r, &r->found.at[i]);
	if (r->last) {
		m_end_sweep(dir);
		nodes[dir].complete_ms = now_ms;
	}
	return 0;
}

int m_forget(int dir, const struct forget_record *r)
{
	char name[16];
	size_t i;
	int n;

	if (!nodes[dir].used)
		return -ESTALE;
	if (!nodes[dir].dir)
		return -ENOTDIR;
	if (!nodes[dir].mount)
		return -EINVAL;
	for (i = 0; i < r->names.n; i++) {
		snprintf(name, sizeof(name), "%.*s", (int)r->names.at[i].len,
			 (const char *)r->names.at[i].ptr);
		n = m_child(dir, name);
		if (n && !nodes[n].mount_point)
			m_remove(n);
	}
	return 0;
}

static void m_made(int n, uint64_t now_ms)
{
	nodes[n].mode = S_IFDIR | 0755;
	nodes[n].mtime_ns = now_ms * 1000000;
	nodes[n].uid = 0;
	nodes[n].made = true;
}

/* The URI is derived from the path, so it is either the same or "other". */
int m_mount(const char *path, bool other, uint64_t now_ms)
{
	char copy[64], *name, *save;
	int n = 0, next, made = 0;

	strcpy(copy, path);
	for (name = strtok_r(copy, "/", &save); name;
	     name = strtok_r(NULL, "/", &save)) {
		if (!nodes[n].dir)
			return -ENOTDIR;
		next = m_child(n, name);
		if (!next) {
			next = m_add(n, name, true);
			m_made(next, now_ms);
			made++;
		}
		n = next;
	}
	if (!made) {
		if (nodes[n].mount_point && !other) {
			nodes[n].uid = 0;
			nodes[n].mode = S_IFDIR | 0755;
			return 0;
		}
		if (nodes[n].mount_point)
			return -EBUSY;
		if (!nodes[n].dir || nodes[n].mount)
			return -EEXIST;
		if (!m_empty(n))
			return -ENOTEMPTY;
		nodes[n].stays = !nodes[n].made;
		m_made(n, now_ms);
	}
	nodes[n].mount = (int)++last_mount;
	nodes[n].mount_point = true;
	return 0;
}

int m_find(const char *path, int *found)
{
	char copy[64], *name, *save;
	int n = 0;

	strcpy(copy, path);
	for (name = strtok_r(copy, "/", &save); name;
	     name = strtok_r(NULL, "/", &save)) {
		if (!nodes[n].dir)
			return -ENOTDIR;
		n = m_child(n, name);
		if (!n)
			return -ENOENT;
	}
	*found = n;
	return 0;
}

int m_unmount(const char *path)
{
	int n, i, up, rv = m_find(path, &n);

	if (rv)
		return rv;
	if (!nodes[n].mount_point)
		return -EINVAL;
	for (i = 1; i < top; i++)
		if (nodes[i].used && nodes[i].parent == n && nodes[i].dir &&
		    i != n && m_leads_to_mount(i))
			return -EBUSY;
	m_clear(n);
	nodes[n].mount = 0;
	nodes[n].mount_point = nodes[n].made = nodes[n].sweeping = false;
	nodes[n].complete_ms = 0;
	nodes[n].mode = S_IFDIR | 0755;
	nodes[n].uid = 0;
	if (n == 0 || nodes[n].stays) {
		nodes[n].stays = false;
		return 0;
	}
	do {
		up = nodes[n].parent;
		m_remove(n);
		n = up;
	} while (n && nodes[n].made && m_empty(n) && !nodes[n].mount_point);
	nodes[n].complete_ms = 0;
	return 0;
}

/* The result of resolving a path.  If it does not exist, `node` is -1,
 * `missing` counts the missing components, and `name` is the last. */
struct place {
	int dir, node, missing;
	char name[8], path[64];
};

static int m_follow(const char *path, struct place *p)
{
	char *name, *save;

	*p = (struct place){ 0 };
	strcpy(p->path, path);
	for (name = strtok_r(p->path, "/", &save); name;
	     name = strtok_r(NULL, "/", &save)) {
		strcpy(p->name, name);
		if (p->missing++)
			continue;
		if (!nodes[p->node].dir)
			return -ENOTDIR;
		if (nodes[p->node].mount)
			return -EROFS;
		p->dir = p->node;
		p->node = m_child(p->dir, name);
		if (p->node)
			p->missing = 0;
	}
	if (p->missing)
		p->node = -1;
	return 0;
}

int m_create(const char *path, bool dir, bool parents, uint64_t now_ms)
{
	char copy[64], *name, *save;
	struct place p;
	int n = 0, next, rv = m_follow(path, &p);

	if (rv)
		return rv;
	if (p.node >= 0) {
		if (!parents || !dir || !nodes[p.node].dir)
			return -EEXIST;
		nodes[p.node].made = false;
		return 0;
	}
	if (p.missing > 1 && !parents)
		return -ENOENT;
	strcpy(copy, path);
	for (name = strtok_r(copy, "/", &save); name;
	     name = strtok_r(NULL, "/", &save), n = next) {
		next = m_child(n, name);
		if (next)
			continue;
		next = m_add(n, name, dir || --p.missing > 0);
		nodes[next].mode =
			nodes[next].dir ? S_IFDIR | 0755 : S_IFREG | 0644;
		nodes[next].uid = 5;
		nodes[next].mtime_ns = now_ms * 1000000;
	}
	return 0;
}

/* Resolves a path to an entry that may be removed or renamed. */
static int m_follow_to_entry(const char *path, struct place *p)
{
	int rv = m_follow(path, p);

	if (rv)
		return rv;
	if (p->node < 0)
		return -ENOENT;
	if (nodes[p->node].mount)
		return -EROFS;
	return !p->node || m_leads_to_mount(p->node) ? -EBUSY : 0;
}

static int m_may_replace(int n, int old)
{
	if (nodes[old].mount)
		return -EROFS;
	if (!nodes[old].dir)
		return nodes[n].dir ? -ENOTDIR : 0;
	if (!nodes[n].dir)
		return -EISDIR;
	return m_empty(old) ? 0 : -ENOTEMPTY;
}

int m_rename(const char *a_path, const char *b_path, bool into, bool keep)
{
	struct place from, to;
	int up, rv = m_follow_to_entry(a_path, &from);

	if (!rv)
		rv = m_follow(b_path, &to);
	if (rv)
		return rv;
	if (into && to.node >= 0 && nodes[to.node].dir) {
		if (nodes[to.node].mount)
			return -EROFS;
		to.dir = to.node;
		strcpy(to.name, from.name);
		to.node = m_child(to.dir, to.name);
		to.node = to.node ? to.node : -1;
	}
	if (to.missing > 1)
		return -ENOENT;
	for (up = to.dir; up; up = nodes[up].parent)
		if (up == from.node)
			return -EINVAL;
	if (to.node >= 0 && keep)
		return -EEXIST;
	if (to.node == from.node)
		return 0;
	rv = to.node >= 0 ? m_may_replace(from.node, to.node) : 0;
	if (rv)
		return rv;
	if (to.node >= 0)
		m_remove(to.node);
	nodes[from.node].parent = to.dir;
	strcpy(nodes[from.node].name, to.name);
	return 0;
}

int m_take(const char *path, enum remove_what what)
{
	struct place p;
	int rv = m_follow_to_entry(path, &p);

	if (rv)
		return rv;
	if (what == REMOVE_FILE && nodes[p.node].dir)
		return -EISDIR;
	if (what == REMOVE_DIRECTORY && !nodes[p.node].dir)
		return -ENOTDIR;
	if (what == REMOVE_DIRECTORY && !m_empty(p.node))
		return -ENOTEMPTY;
	m_remove(p.node);
	return 0;
}
