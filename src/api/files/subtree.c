/*
 * Depth first, a page at a time: only the directories that were seen and not
 * yet listed are kept.  A directory's permissions count when its first page
 * shows that it is not empty.  One that has gone meanwhile is in nobody's way.
 */
#include "api/files/subtree.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "api/files/owner.h"
#include "api/visit/users.h"

enum { PAGE = 1000 };

struct subtree_dir {
	struct subtree_dir *next;
	struct attr attr;
	char *path;
	char *after; /* the last name that was listed; NULL: none */
	bool more;
};

struct subtree {
	struct subtree_dir *current, *waiting;
	int refusal; /* by the sticky bit, in the current page */
	visit_fn done;
};

static void push_dir(struct subtree *s, const struct attr *attr, char *path)
{
	struct subtree_dir *d = mem_alloc(sizeof(*d));

	*d = (struct subtree_dir){ s->waiting, *attr, path, NULL, true };
	d->attr.version = d->attr.target = (schema_bytes){ 0 };
	s->waiting = d;
}

static void next_dir(struct subtree *s)
{
	if (s->current) {
		free(s->current->path);
		free(s->current->after);
		free(s->current);
	}
	s->current = s->waiting;
	if (s->current)
		s->waiting = s->current->next;
}

static void on_page(struct visit *v, int code, const struct list_reply *page);

static void on_judged(struct visit *v, int code)
{
	struct subtree *s = v->subtree;
	const struct subtree_dir *d;

	if (code == -ENOENT || code == -ESTALE) {
		s->current->more = false;
		code = s->refusal = 0;
	}
	if (!code)
		code = s->refusal;
	if (code && v->denial.path)
		v->denial.path = visit_printf(v, "%s", v->denial.path);
	while (s->current && (code || !s->current->more))
		next_dir(s);
	d = s->current;
	if (d)
		files_list_all(v, &d->attr, d->after ? d->after : "", PAGE,
			       on_page);
	else
		s->done(v, code);
}

static void take_entry(struct visit *v, const struct dirent *e)
{
	struct subtree *s = v->subtree;
	const struct attr *dir = &s->current->attr;
	char *path;

	if (!S_ISDIR(e->attr.mode) && !(dir->mode & S_ISVTX))
		return;
	path = mem_printf("%s/%.*s", s->current->path, (int)e->name.len,
			  (const char *)e->name.ptr);
	s->refusal = owner_check_sticky(v, dir, &e->attr, path);
	if (s->refusal)
		visit_own(v, path);
	else if (S_ISDIR(e->attr.mode))
		push_dir(s, &e->attr, path);
	else
		free(path);
}

static void on_page(struct visit *v, int code, const struct list_reply *page)
{
	struct subtree *s = v->subtree;
	struct subtree_dir *d = s->current;
	const struct dirent *last;
	const bool first = !d->after;
	size_t i;

	d->more = !code && page->more;
	if (code || page->entries.n == 0) {
		on_judged(v, code);
		return;
	}
	for (i = 0; i < page->entries.n && !s->refusal; i++)
		take_entry(v, &page->entries.at[i]);
	last = &page->entries.at[page->entries.n - 1];
	free(d->after);
	d->after = mem_strn(last->name.ptr, last->name.len);
	if (first)
		files_check(v, &d->attr, d->path, R_OK | W_OK | X_OK,
			    on_judged);
	else
		on_judged(v, 0);
}

void subtree_check_removal(struct visit *v, const struct files_found *top,
			   visit_fn done)
{
	if (v->user->uid == 0) {
		done(v, 0);
		return;
	}
	if (!v->subtree)
		v->subtree = visit_own(v, mem_alloc(sizeof(*v->subtree)));
	*v->subtree = (struct subtree){ .done = done };
	push_dir(v->subtree, &top->attr, mem_str(top->path));
	next_dir(v->subtree);
	on_judged(v, 0);
}
