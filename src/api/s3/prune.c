/*
 * Removes the empty parent directories of a deleted S3 key; prune.h gives the
 * rules.
 */
#include "api/s3/prune.h"

#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/request/users.h"
#include "core/acl.h"

static struct s3_prune *prune_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static void prune_next(struct api_request *req, int code);

static bool has_acl(const struct s3_prune *p, const schema_xattr_array *xattrs,
		    const char *name)
{
	const struct xattr *x = files_xattr(xattrs, name);

	return x && x->value.len == p->acl_len &&
	       memcmp(x->value.ptr, p->acl, p->acl_len) == 0;
}

/* Whether `xattrs` has only what a new directory inherits.  Changes p->acl. */
static bool xattrs_are_inherited(struct s3_prune *p,
				 const schema_xattr_array *xattrs)
{
	if (xattrs->n == 0)
		return true;
	if (!p->acl || !has_acl(p, xattrs, ACL_DEFAULT_NAME))
		return false;
	if (!acl_is_extended(p->acl_len))
		return xattrs->n == 1;
	acl_set_mode(p->acl, p->acl_len, p->found->attr.mode);
	return xattrs->n == 2 && has_acl(p, xattrs, ACL_ACCESS_NAME);
}

/* Whether writing a key, or listing the storage, would recreate the directory
 * with the same attributes. */
static bool directory_is_implied(struct api_request *req,
				 const schema_xattr_array *xattrs)
{
	struct s3_prune *p = prune_of(req);
	const struct attr *dir = &p->found->attr, *parent = &p->found->parent;
	const uint32_t plain = S_IFDIR | (0777 & ~FILES_UMASK);
	/* A new directory gets this mode.  Before 0.9.0, a PUT of "dir/" masked
	 * it. */
	const uint32_t inherited =
		S_IFDIR | (parent->mode & S_ISGID) |
		(p->acl ? acl_mode(p->acl, p->acl_len) : plain);

	return (dir->uid == req->user->uid || dir->uid == parent->uid) &&
	       (dir->gid == req->user->gid || dir->gid == parent->gid) &&
	       (dir->mode == plain || dir->mode == inherited ||
		dir->mode == (inherited & (plain | S_ISGID)) ||
		dir->mode == parent->mode) &&
	       xattrs_are_inherited(p, xattrs);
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

static void on_own_xattrs(struct api_request *req, int code,
			  const schema_xattr_array *xattrs, void *arg)
{
	struct s3_prune *p = arg;

	if (code || !directory_is_implied(req, xattrs))
		p->done(req, 0);
	else
		api_request_run(req,
				client_list(&(struct client_list){
					.id = p->found->attr.id,
					.limit = 1,
					.entries = CLIENT_ENTRIES_KNOWN,
				}),
				on_listed);
}

static void on_parent_xattrs(struct api_request *req, int code,
			     const schema_xattr_array *xattrs, void *arg)
{
	const struct xattr *x =
		code ? NULL : files_xattr(xattrs, ACL_DEFAULT_NAME);
	struct s3_prune *p = arg;

	if (!x || !acl_is_valid(x->value.ptr, x->value.len)) {
		p->done(req, 0);
		return;
	}
	p->acl_len = x->value.len;
	p->acl = api_request_own(req, mem_alloc(p->acl_len));
	memcpy(p->acl, x->value.ptr, p->acl_len);
	files_xattrs(req, &p->found->attr, on_own_xattrs, p);
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *f)
{
	struct s3_prune *p = prune_of(req);

	p->found = f;
	p->acl = NULL;
	if (code || !S_ISDIR(f->attr.mode))
		p->done(req, 0);
	else if (f->attr.flags & ATTR_HAS_XATTRS)
		files_xattrs(req, &f->parent, on_parent_xattrs, p);
	else
		on_own_xattrs(req, 0, &(schema_xattr_array){ 0 }, p);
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
