/* A resumable walk over a subtree of the namespace (subtree.h). */

#include "core/namespace/tree/subtree.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/tree/tree.h"

void subtree_start(struct subtree *s, uint64_t root)
{
	subtree_end(s);
	s->root = root;
}

static void subtree_push(struct subtree_stack *s, uint64_t id)
{
	if (s->n == s->capacity) {
		s->capacity = s->capacity ? 2 * s->capacity : 64;
		s->at = mem_resize(s->at, s->capacity, sizeof(*s->at));
	}
	s->at[s->n++] = id;
}

static void subtree_on_renamed(void *arg, uint64_t ino)
{
	struct subtree *s = arg;

	if (!entry_set_has(&s->met, ino))
		subtree_push(&s->renamed, ino);
}

static bool subtree_next_child(struct subtree *s, const struct namespace *ns,
			       struct inode_view *out)
{
	while (s->dir || s->dirs.n) {
		if (!s->dir)
			s->dir = s->dirs.at[--s->dirs.n];
		if (!(s->after ? namespace_next(ns, s->dir, s->after, out)
			       : namespace_next_name(ns, s->dir, s->name,
						     s->name_len, out))) {
			assert(out->name.len <= sizeof(s->name));
			memcpy(s->name, out->name.ptr, out->name.len);
			s->name_len = out->name.len;
			s->after = out->id;
			return true;
		}
		s->dir = s->after = 0;
		s->name_len = 0;
	}
	return false;
}

static bool subtree_next_missed(struct subtree *s, const struct namespace *ns,
				struct inode_view *out)
{
	while (s->renamed.n) {
		const uint64_t ino = s->renamed.at[--s->renamed.n];

		if (!entry_set_has(&s->met, ino) &&
		    namespace_is_within(ns, ino, s->root))
			return namespace_get_ino(ns, ino, out) == 0;
	}
	return false;
}

bool subtree_next(struct subtree *s, const struct namespace *ns,
		  struct inode_view *out)
{
	bool found;

	if (s->begun && s->cursor.read != rename_log_now(ns).read) {
		s->after = 0; /* That child may have another place by now. */
		if (rename_log_read(ns, &s->cursor, s->root, SIZE_MAX,
				    subtree_on_renamed, s))
			subtree_start(s, s->root);
	}
	if (s->begun) {
		found = subtree_next_child(s, ns, out) ||
			subtree_next_missed(s, ns, out);
	} else {
		s->begun = true;
		s->cursor = rename_log_now(ns);
		found = s->root && namespace_get(ns, s->root, out) == 0;
	}
	if (!found) {
		subtree_end(s);
		return false;
	}
	entry_set_add(&s->met, out->id);
	if (mode_is_dir(out->mode))
		subtree_push(&s->dirs, out->id);
	return true;
}

void subtree_skip(struct subtree *s)
{
	assert(s->dirs.n);
	s->dirs.n--;
}

void subtree_end(struct subtree *s)
{
	free(s->dirs.at);
	free(s->renamed.at);
	entry_set_clear(&s->met);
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
