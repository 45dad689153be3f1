/* Implements moved_files.h. */
#include "fuse/view/moved_files.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/crc64nvme.h"
#include "base/mem.h"

enum {
	/* A rename may use a name for so long after the kernel has checked it.
	 */
	RENAME_MS = 1000,
	/* So many records stay even longer, for a rename that is delayed. */
	RECORDS_KEPT = 8192,
};

struct given_name {
	struct list link;
	fuse_ino_t node;
	uint64_t key;             /* of the last name */
	uint64_t until_ms;        /* The kernel may use that name until then, */
	uint64_t others_until_ms; /* and any earlier name until then. */
	uint64_t given_ms;
	uint32_t other_names; /* of the file at that time */
};

struct moved_files {
	struct map by_node;
	struct list all; /* The first one expires first. */
};

static uint64_t name_key(uint64_t dir, const char *name)
{
	return crc64nvme(crc64nvme(0, &dir, sizeof(dir)), name, strlen(name));
}

static struct given_name *given_find(const struct fs_view *view,
				     fuse_ino_t node)
{
	return view->moved_files ? map_get(&view->moved_files->by_node, node)
				 : NULL;
}

static void given_free(struct moved_files *m, struct given_name *g)
{
	map_remove(&m->by_node, g->node);
	list_remove(&g->link);
	free(g);
}

static bool given_has_other(const struct fs_view *view,
			    const struct given_name *g, uint64_t key)
{
	return g && !g->other_names &&
	       (g->key != key ||
		loop_now_ms(view->env->loop) < g->others_until_ms);
}

static void given_expire(struct moved_files *m, uint64_t now_ms)
{
	while (m->by_node.used > RECORDS_KEPT) {
		struct given_name *g =
			list_entry(m->all.next, struct given_name, link);

		if (now_ms < g->until_ms)
			return;
		given_free(m, g);
	}
}

static struct given_name *given_record(struct fs_view *view, fuse_ino_t node,
				       uint64_t key, const struct attr *a)
{
	const uint64_t now_ms = loop_now_ms(view->env->loop);
	struct given_name *g = given_find(view, node);
	struct moved_files *m = view->moved_files;

	if (!m) {
		m = view->moved_files = mem_alloc(sizeof(*m));
		map_init(&m->by_node);
		list_init(&m->all);
	}
	if (g) {
		list_remove(&g->link);
	} else {
		g = mem_alloc(sizeof(*g));
		*g = (struct given_name){ .node = node, .key = key };
		map_put(&m->by_node, node, g);
	}
	if (a->other_names || g->other_names)
		g->others_until_ms = 0;
	else if (g->key != key)
		g->others_until_ms = MAX(g->until_ms, now_ms + RENAME_MS);
	g->key = key;
	g->given_ms = now_ms;
	g->other_names = a->other_names;
	g->until_ms = now_ms + MIN(view->env->o.ttl_ms, LEASE_MS) + RENAME_MS;
	list_push_back(&m->all, &g->link);
	given_expire(m, now_ms);
	return g;
}

static bool file_may_move(const struct fs_view *view, const struct attr *a)
{
	return view->env->o.writable && (a->flags & ATTR_WRITABLE) &&
	       !S_ISDIR(a->mode);
}

static fuse_ino_t file_node(const struct fs_view *view, const struct attr *a)
{
	const struct node *n = nodes_of_file(&view->nodes, attr_ino(a));

	return n ? n->s.id : a->id;
}

static bool file_keeps_node(const struct fs_view *view, const struct attr *a)
{
	const struct node *n = nodes_of_file(&view->nodes, attr_ino(a));

	return !S_ISREG(a->mode) || a->other_names || (n && n->write_handle);
}

/* A late reply may have an older version than the bound node.  If the table of
 * nodes is full, the file keeps its node. */
static void file_bind_new_node(struct fs_view *view, const struct attr *a)
{
	struct node *old = nodes_of_file(&view->nodes, attr_ino(a));
	const struct attr latest =
		old && old->s.version > a->id ? node_attr(old) : *a;
	struct node *n = nodes_add(&view->nodes, 0, &latest);

	if (!n)
		return;
	old = nodes_of_file(&view->nodes, attr_ino(a));
	if (old)
		nodes_bind(&view->nodes, old, false);
	nodes_bind(&view->nodes, n, true);
}

bool moved_files_note(struct fs_view *view, uint64_t dir, const char *name,
		      const struct attr *a)
{
	struct given_name *g;
	uint64_t key;

	if (!file_may_move(view, a))
		return true;
	g = given_find(view, file_node(view, a));
	key = name_key(dir, name);
	if (given_has_other(view, g, key) && !file_keeps_node(view, a))
		file_bind_new_node(view, a);
	g = given_record(view, file_node(view, a), key, a);
	return !given_has_other(view, g, key);
}

void moved_files_rename(struct fs_view *view, uint64_t id, uint64_t dir,
			const char *name)
{
	const struct node *n = nodes_of_version(&view->nodes, id);
	struct given_name *g = given_find(view, n ? n->s.id : id);

	if (g)
		g->key = name_key(dir, name);
}

bool moved_files_needs_stand_in(const struct fs_view *view, uint64_t dir,
				const char *name, const struct attr *a)
{
	return file_may_move(view, a) && !a->other_names &&
	       file_keeps_node(view, a) &&
	       given_has_other(view, given_find(view, file_node(view, a)),
			       name_key(dir, name));
}

/* Programs use several names of a hard-linked file without any rename.  So for
 * those, only a name counts that the kernel may still use. */
bool moved_files_needs_retry(const struct fs_view *view, uint64_t dir,
			     const char *name, const struct attr *a)
{
	const struct given_name *g =
		file_may_move(view, a) && file_keeps_node(view, a)
			? given_find(view, file_node(view, a))
			: NULL;

	return g && g->other_names == a->other_names &&
	       (!a->other_names || loop_now_ms(view->env->loop) - g->given_ms <
					   view->env->o.ttl_ms + RENAME_MS) &&
	       g->key != name_key(dir, name);
}
