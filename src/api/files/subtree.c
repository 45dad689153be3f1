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
#include "client/names/walk.h"

enum { PAGE = 1000 };

struct subtree_check {
	struct walk walk;
	int refusal; /* sticky-bit error in the current page, or 0 */
	api_request_fn done;
};

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page);

static void on_dir_checked(struct api_request *req, int code)
{
	struct subtree_check *s = req->subtree;
	const struct walk_item *d;

	if (code == -ENOENT || code == -ESTALE) {
		s->walk.more = false;
		code = s->refusal = 0;
	}
	if (!code)
		code = s->refusal;
	if (code && req->denial.path)
		req->denial.path =
			api_request_printf(req, "%s", req->denial.path);
	if (code)
		walk_close(&s->walk);
	else
		walk_next(&s->walk);
	d = s->walk.at;
	if (d)
		files_list_all(req, d->attr, d->after ? d->after : "", PAGE,
			       on_page);
	else
		s->done(req, code);
}

static void take_entry(struct api_request *req, const struct dirent *e)
{
	struct subtree_check *s = req->subtree;
	const struct attr *dir = s->walk.at->attr;
	char *path;

	walk_add(&s->walk, e);
	if (!S_ISDIR(e->attr.mode) && !(dir->mode & S_ISVTX))
		return;
	path = mem_printf("%s/%.*s", s->walk.at->path, (int)e->name.len,
			  (const char *)e->name.ptr);
	s->refusal = owner_check_sticky(req, dir, &e->attr, path);
	if (s->refusal)
		api_request_own(req, path);
	else
		free(path);
}

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page)
{
	struct subtree_check *s = req->subtree;
	const struct walk_item *d = s->walk.at;
	const bool first = !d->after;
	size_t i;

	if (code || page->entries.n == 0) {
		on_dir_checked(req, code);
		return;
	}
	for (i = 0; i < page->entries.n && !s->refusal; i++)
		take_entry(req, &page->entries.at[i]);
	walk_page(&s->walk, page);
	if (first)
		files_check(req, d->attr, d->path, R_OK | W_OK | X_OK,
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
	*req->subtree = (struct subtree_check){ .walk.keeps_attrs = true,
						.done = done };
	walk_open(&req->subtree->walk, top->path, &top->attr);
	files_list_all(req, &top->attr, "", PAGE, on_page);
}
