/* A resumable walk over a subtree of the namespace (subtree.h). */

#include "core/namespace/subtree.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/tree.h"

void subtree_start(struct subtree *s, uint64_t root)
{
	s->n_dirs = 0;
	s->dir = s->after = 0;
	s->root = root;
}

/* Queues a directory, so that its contents are visited later. */
static bool visit(struct subtree *s, const struct inode_view *v)
{
	if (mode_is_dir(v->mode)) {
		if (s->n_dirs == s->capacity) {
			s->capacity = s->capacity ? 2 * s->capacity : 64;
			s->dirs = mem_resize(s->dirs, s->capacity,
					     sizeof(*s->dirs));
		}
		s->dirs[s->n_dirs++] = v->id;
	}
	return true;
}

bool subtree_next(struct subtree *s, const struct namespace *ns,
		  struct inode_view *out)
{
	const uint64_t root = s->root;
	int rv;

	s->root = 0;
	if (root && namespace_get(ns, root, out) == 0)
		return visit(s, out);
	while (s->dir || s->n_dirs) {
		if (!s->dir)
			s->dir = s->dirs[--s->n_dirs];
		rv = namespace_next(ns, s->dir, s->after, out);
		if (!rv) {
			s->after = out->id;
			return visit(s, out);
		}
		if (rv != -ESTALE || !s->after)
			s->dir = 0;
		s->after = 0; /* a lost position restarts the directory */
	}
	return false;
}

void subtree_skip(struct subtree *s)
{
	assert(s->n_dirs);
	s->n_dirs--;
}

void subtree_end(struct subtree *s)
{
	free(s->dirs);
	memset(s, 0, sizeof(*s));
}

void subtree_queue_add(struct subtree_queue *q, uint64_t root)
{
	if (q->n_roots == q->capacity) {
		q->capacity = q->capacity ? 2 * q->capacity : 16;
		q->roots = mem_resize(q->roots, q->capacity, sizeof(*q->roots));
	}
	q->roots[q->n_roots++] = root;
}

bool subtree_queue_next(struct subtree_queue *q, const struct namespace *ns,
			struct inode_view *out)
{
	while (!subtree_next(&q->walk, ns, out)) {
		q->root = 0;
		if (!q->n_roots)
			return false;
		q->root = q->roots[--q->n_roots];
		subtree_start(&q->walk, q->root);
	}
	return true;
}

bool subtree_queue_is_empty(const struct subtree_queue *q)
{
	return !q->root && !q->n_roots;
}

void subtree_queue_clear(struct subtree_queue *q)
{
	subtree_end(&q->walk);
	free(q->roots);
	memset(q, 0, sizeof(*q));
}
