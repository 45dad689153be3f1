/*
 * Checks whether a user may remove everything below a directory.
 *
 * The tree is listed depth first, one page at a time, and only directories that
 * are not yet listed are kept in memory.  A directory's permissions are checked
 * when its first page shows that it is not empty.  A directory that is removed
 * during the check is skipped.
 */
#include "api/files/subtree.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "api/files/owner.h"
#include "api/request/users.h"

enum { PAGE = 1000 };

struct subtree_dir {
	struct subtree_dir *next;
	struct attr attr;
	char *path;
	char *after; /* the last name listed; NULL before the first page */
	bool more;
};

struct subtree_check {
	struct subtree_dir *current, *waiting;
	int refusal; /* sticky-bit error in the current page, or 0 */
	api_request_fn done;
};

static void push_dir(struct subtree_check *s, const struct attr *attr,
		     char *path)
{
	struct subtree_dir *d = mem_alloc(sizeof(*d));

	*d = (struct subtree_dir){ s->waiting, *attr, path, NULL, true };
	d->attr.version = d->attr.target = (schema_bytes){ 0 };
	s->waiting = d;
}

static void next_dir(struct subtree_check *s)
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

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page);

static void on_dir_checked(struct api_request *req, int code)
{
	struct subtree_check *s = req->subtree;
	const struct subtree_dir *d;

	if (code == -ENOENT || code == -ESTALE) {
		s->current->more = false;
		code = s->refusal = 0;
	}
	if (!code)
		code = s->refusal;
	if (code && req->denial.path)
		req->denial.path =
			api_request_printf(req, "%s", req->denial.path);
	while (s->current && (code || !s->current->more))
		next_dir(s);
	d = s->current;
	if (d)
		files_list_all(req, &d->attr, d->after ? d->after : "", PAGE,
			       on_page);
	else
		s->done(req, code);
}

static void take_entry(struct api_request *req, const struct dirent *e)
{
	struct subtree_check *s = req->subtree;
	const struct attr *dir = &s->current->attr;
	char *path;

	if (!S_ISDIR(e->attr.mode) && !(dir->mode & S_ISVTX))
		return;
	path = mem_printf("%s/%.*s", s->current->path, (int)e->name.len,
			  (const char *)e->name.ptr);
	s->refusal = owner_check_sticky(req, dir, &e->attr, path);
	if (s->refusal)
		api_request_own(req, path);
	else if (S_ISDIR(e->attr.mode))
		push_dir(s, &e->attr, path);
	else
		free(path);
}

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page)
{
	struct subtree_check *s = req->subtree;
	struct subtree_dir *d = s->current;
	const struct dirent *last;
	const bool first = !d->after;
	size_t i;

	d->more = !code && page->more;
	if (code || page->entries.n == 0) {
		on_dir_checked(req, code);
		return;
	}
	for (i = 0; i < page->entries.n && !s->refusal; i++)
		take_entry(req, &page->entries.at[i]);
	last = &page->entries.at[page->entries.n - 1];
	free(d->after);
	d->after = mem_strn(last->name.ptr, last->name.len);
	if (first)
		files_check(req, &d->attr, d->path, R_OK | W_OK | X_OK,
			    on_dir_checked);
	else
		on_dir_checked(req, 0);
}

void subtree_check_removal(struct api_request *req,
			   const struct files_found *top, api_request_fn done)
{
	if (req->user->uid == 0) {
		done(req, 0);
		return;
	}
	if (!req->subtree)
		req->subtree =
			api_request_own(req, mem_alloc(sizeof(*req->subtree)));
	*req->subtree = (struct subtree_check){ .done = done };
	push_dir(req->subtree, &top->attr, mem_str(top->path));
	next_dir(req->subtree);
	on_dir_checked(req, 0);
}
