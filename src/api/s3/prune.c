/*
 * Removes the empty parent directories of a deleted S3 key; prune.h gives the
 * rules.
 */
#include "api/s3/prune.h"

#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/request/users.h"

static struct s3_prune *prune_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static void prune_next(struct api_request *req, int code);

/* Whether writing a key, or listing the storage, would recreate the directory
 * with the same attributes. */
static bool directory_is_implied(const struct api_request *req,
				 const struct files_found *f)
{
	const struct attr *dir = &f->attr;

	return S_ISDIR(dir->mode) && !(dir->flags & ATTR_HAS_XATTRS) &&
	       (dir->uid == req->user->uid || dir->uid == f->parent.uid) &&
	       (dir->gid == req->user->gid || dir->gid == f->parent.gid) &&
	       (dir->mode == (S_IFDIR | S3_DIRECTORY_MODE) ||
		dir->mode == f->parent.mode);
}

/* An effective policy is set on the path itself or on an ancestor, so comparing
 * path lengths distinguishes them. */
static void on_rules(struct api_request *req, int code, const void *reply)
{
	const struct stat_reply *r = reply;
	struct s3_prune *p = prune_of(req);
	bool stays = code != 0;
	size_t i;

	for (i = 0; !stays && i < r->ruled_by.n; i++)
		stays = r->ruled_by.at[i].len == r->path.len;
	if (stays)
		p->done(req, 0);
	else
		change_remove(req, p->path, REMOVE_DIRECTORY, 0, prune_next);
}

/* Listing first avoids a journal record for the common, non-empty directory. */
static void on_listed(struct api_request *req, int code, const void *reply)
{
	const struct list_reply *r = reply;
	struct s3_prune *p = prune_of(req);

	if (code || r->entries.n > 0)
		p->done(req, 0);
	else
		api_request_run(req, client_stat(p->found->path, false),
				on_rules);
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *f)
{
	struct s3_prune *p = prune_of(req);

	p->found = f;
	if (code || !directory_is_implied(req, f))
		p->done(req, 0);
	else
		api_request_run(req,
				client_list(&(struct client_list){
					.id = f->attr.id,
					.limit = 1,
					.entries = CLIENT_ENTRIES_KNOWN,
				}),
				on_listed);
}

/* Continues with the parent of p->path, unless its removal failed with
 * `code`. */
static void prune_next(struct api_request *req, int code)
{
	struct s3_prune *p = prune_of(req);
	const size_t len = (size_t)(strrchr(p->path, '/') - p->path);

	if (code || len <= strlen(s3_of(req)->at.top)) {
		p->done(req, 0);
		return;
	}
	p->path = api_request_own(req, mem_strn(p->path, len));
	files_find(req, &(struct files_query){ .path = p->path, .link = true },
		   on_found);
}

void s3_prune(struct s3_prune *p, const char *path, api_request_fn done)
{
	p->path = path;
	p->done = done;
	prune_next(&p->w.request->base, 0);
}
