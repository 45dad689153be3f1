/*
 * Modifies the namespace as the user of an HTTP request.
 *
 * Each change first looks up its path and checks permissions.  It then calls
 * the master with the ids that it found, so a concurrent rename cannot redirect
 * it to a directory that was not checked.
 */
#include "api/files/change.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/owner.h"
#include "api/files/subtree.h"
#include "api/files/upload.h"
#include "api/request/users.h"
#include "client/calls/storage_wait.h"
#include "core/ownership.h"

struct api_change {
	api_request_fn done;
	const struct files_found *from;
	union {
		struct client_create create;
		struct client_set_attr attr;
		struct {
			enum remove_what what;
			bool internal;
		} remove;
		struct {
			const char *to;
			enum client_rename how;
			uint64_t id;
			struct storage_wait wait;
		} rename;
		struct {
			struct xattr xattr;
			enum xattr_how how;
		} xattr;
		struct {
			struct api_upload *upload;
			uint64_t length;
		} truncate;
	};
	bool exclusive; /* an existing directory is an error */
};

static struct api_change *change_begin(struct api_request *req,
				       api_request_fn done)
{
	if (!req->change)
		req->change =
			api_request_own(req, mem_alloc(sizeof(*req->change)));
	*req->change = (struct api_change){ .done = done };
	req->changes = true;
	req->denial.path = NULL;
	return req->change;
}

static void change_end(struct api_request *req, int code)
{
	req->change->done(req, code);
}

static void on_changed(struct api_request *req, int code, const void *)
{
	change_end(req, code);
}

static struct client_at name_of(const struct files_found *f)
{
	return (struct client_at){ f->parent.id, f->rest };
}

static struct client_at entry_of(const struct files_found *f)
{
	return (struct client_at){ f->attr.id, "" };
}

/* ---- mkdir and symlink ---- */

static void on_place(struct api_request *req, int code,
		     const struct files_found *f)
{
	struct api_change *c = req->change;

	if (!code)
		code = err_set(&req->err, -EEXIST, "%s already exists",
			       f->path);
	if (code == -EEXIST && S_ISDIR(c->create.mode) &&
	    S_ISDIR(f->attr.mode) && !c->exclusive)
		code = 0;
	if (code != -ENOENT) {
		change_end(req, code);
		return;
	}
	c->create.at = name_of(f);
	c->create.uid = req->user->uid;
	c->create.gid = req->user->gid;
	/* Without `parents`, the master refuses the second of two concurrent
	 * creations. */
	if (c->exclusive && !strchr(f->rest, '/'))
		c->create.parents = false;
	api_request_run(req, client_create(&c->create), on_changed);
}

/* Write permission on the parent is needed only if the directory is missing. */
static void on_mkdir_found(struct api_request *req, int code,
			   const struct files_found *f)
{
	const struct files_query s = { .path = code == -ENOENT ? f->path : NULL,
				       .parent_access = W_OK,
				       .link = true,
				       .internal = true,
				       .creates = true };

	if (code == -ENOENT)
		files_find(req, &s, on_place);
	else
		on_place(req, code, f);
}

void change_mkdir(struct api_request *req, const char *path, uint32_t mode,
		  uint32_t umask, unsigned flags, api_request_fn done)
{
	const struct files_query s = { .path = path,
				       .internal = flags & CHANGE_INTERNAL,
				       .creates = true };
	struct api_change *c = change_begin(req, done);

	c->create.mode = S_IFDIR | (mode & 01777);
	c->create.umask = umask;
	c->create.parents = true;
	c->exclusive = flags & CHANGE_NEW;
	files_find(req, &s, on_mkdir_found);
}

void change_symlink(struct api_request *req, const char *path,
		    const char *target, bool parents, api_request_fn done)
{
	const struct files_query s = { .path = path,
				       .parent_access = W_OK,
				       .link = true,
				       .creates = true };

	change_begin(req, done)->create = (struct client_create){
		.mode = S_IFLNK | 0777, /* the permissions of new parents */
		.umask = FILES_UMASK,
		.target = target,
		.parents = parents,
	};
	files_find(req, &s, on_place);
}

/* ---- remove ---- */

static void on_removable(struct api_request *req, int code)
{
	const struct api_change *c = req->change;

	if (code)
		change_end(req, code);
	else
		api_request_run(req,
				client_remove(name_of(c->from), c->remove.what),
				on_changed);
}

static void on_remove_found(struct api_request *req, int code,
			    const struct files_found *f)
{
	struct api_change *c = req->change;

	c->from = f;
	if (!code)
		code = owner_check_sticky(req, &f->parent, &f->attr, f->path);
	if (!code && c->remove.what == REMOVE_ALL && !S_ISDIR(f->attr.mode))
		/* Do not remove a directory that replaces the file meanwhile.
		 */
		c->remove.what = REMOVE_FILE;
	if (!code && c->remove.what == REMOVE_ALL && !c->remove.internal)
		subtree_check_removal(req, f, on_removable);
	else
		on_removable(req, code);
}

void change_remove(struct api_request *req, const char *path,
		   enum remove_what what, unsigned flags, api_request_fn done)
{
	const struct files_query s = { .path = path,
				       .parent_access = W_OK,
				       .link = true,
				       .internal = flags & CHANGE_INTERNAL };
	struct api_change *c = change_begin(req, done);

	c->remove.what = what;
	c->remove.internal = s.internal;
	files_find(req, &s, on_remove_found);
}

/* ---- rename ---- */

static void on_confirmed(struct api_request *req, int code, const void *reply)
{
	struct api_change *c = req->change;

	code = storage_wait_check(req->api->client, &c->rename.wait, code,
				  reply, &req->err);
	if (code == -EINPROGRESS)
		api_request_run(
			req,
			storage_wait_request(&c->rename.wait, c->rename.id),
			on_confirmed);
	else
		change_end(req, code);
}

static void on_renamed(struct api_request *req, int code, const void *reply)
{
	const struct rename_reply *r = reply;
	struct api_change *c = req->change;

	if (code || !r->unconfirmed) {
		change_end(req, code);
		return;
	}
	c->rename.id = r->id;
	c->rename.wait = (struct storage_wait){ 0 };
	api_request_run(req, storage_wait_request(&c->rename.wait, r->id),
			on_confirmed);
}

static void on_destination(struct api_request *req, int code,
			   const struct files_found *f)
{
	const struct api_change *c = req->change;

	if (!code && c->rename.how != CLIENT_RENAME_KEEP)
		code = owner_check_sticky(req, &f->parent, &f->attr, f->path);
	else if (code == -ENOENT && !strchr(f->rest, '/'))
		code = 0;
	if (code)
		change_end(req, code);
	else
		api_request_run(
			req,
			client_rename_confirmed(client_rename(name_of(c->from),
							      name_of(f),
							      c->rename.how),
						WRITE_INHERITED),
			on_renamed);
}

static void find_destination(struct api_request *req)
{
	const struct files_query s = { .path = req->change->rename.to,
				       .parent_access = W_OK,
				       .link = true,
				       .creates = true };

	files_find(req, &s, on_destination);
}

static void on_into(struct api_request *req, int code,
		    const struct files_found *f)
{
	struct api_change *c = req->change;

	if (!code && S_ISDIR(f->attr.mode))
		c->rename.to = api_request_printf(req, "%s/%s", f->path,
						  c->from->rest);
	c->rename.how = CLIENT_RENAME_KEEP;
	find_destination(req);
}

static void on_source(struct api_request *req, int code,
		      const struct files_found *f)
{
	struct api_change *c = req->change;

	c->from = f;
	if (!code)
		code = owner_check_sticky(req, &f->parent, &f->attr, f->path);
	if (code)
		change_end(req, code);
	else if (c->rename.how == CLIENT_RENAME_INTO)
		files_find(req, &(struct files_query){ .path = c->rename.to },
			   on_into);
	else
		find_destination(req);
}

void change_rename(struct api_request *req, const char *from, const char *to,
		   enum client_rename how, api_request_fn done)
{
	const struct files_query s = { .path = from,
				       .parent_access = W_OK,
				       .link = true };
	struct api_change *c = change_begin(req, done);

	c->rename.to = to;
	c->rename.how = how;
	files_find(req, &s, on_source);
}

/* ---- attributes ---- */

static void on_attr_allowed(struct api_request *req, int code)
{
	if (code)
		change_end(req, code);
	else
		api_request_run(req, client_set_attr(&req->change->attr),
				on_changed);
}

static void on_attr_entry(struct api_request *req, int code,
			  const struct files_found *f)
{
	struct client_set_attr *s = &req->change->attr;

	if (code) {
		change_end(req, code);
		return;
	}
	s->at = entry_of(f);
	/* As in HDFS, write permission is enough to set a file's time. */
	if (s->given == GIVEN_TIME && f->attr.uid != req->user->uid)
		files_check(req, &f->attr, f->path, W_OK, on_attr_allowed);
	else
		on_attr_allowed(req,
				owner_check_attr(req, &f->attr, f->path, s));
}

void change_attr(struct api_request *req, const char *path,
		 const struct client_set_attr *s, api_request_fn done)
{
	change_begin(req, done)->attr = *s;
	files_find(req, &(struct files_query){ .path = path }, on_attr_entry);
}

static bool has_prefix(schema_bytes name, const char *prefix)
{
	return name.len >= strlen(prefix) &&
	       memcmp(name.ptr, prefix, strlen(prefix)) == 0;
}

static void on_xattr_entry(struct api_request *req, int code,
			   const struct files_found *f)
{
	const struct api_change *c = req->change;
	const schema_bytes name = c->xattr.xattr.name;

	if (!code && has_prefix(name, "system.posix_acl_"))
		code = owner_check(req, &f->attr, f->path);
	else if (!code && !has_prefix(name, "user."))
		code = owner_check_superuser(req,
					     "set this extended attribute");
	else if (!code && !ownership_may_set_user_xattr(req->user->uid,
							OWNERSHIP_OF(&f->attr)))
		code = owner_check(req, &f->attr, f->path);
	if (code)
		change_end(req, code);
	else
		api_request_run(req,
				client_set_xattr(entry_of(f), c->xattr.xattr,
						 c->xattr.how),
				on_changed);
}

void change_xattr(struct api_request *req, const char *path, struct xattr xattr,
		  enum xattr_how how, api_request_fn done)
{
	const struct files_query s = {
		.path = path,
		.access = has_prefix(xattr.name, "user.") ? W_OK : 0,
	};
	struct api_change *c = change_begin(req, done);

	c->xattr.xattr = xattr;
	c->xattr.how = how;
	files_find(req, &s, on_xattr_entry);
}

/* ---- truncate ---- */

static void on_resized(struct api_request *req, int code)
{
	if (code)
		change_end(req, code);
	else
		upload_commit(req->change->truncate.upload, NULL, change_end);
}

static void on_opened(struct api_request *req, int code)
{
	const struct api_change *c = req->change;

	if (code)
		change_end(req, code);
	else
		upload_resize(c->truncate.upload, c->truncate.length,
			      on_resized);
}

void change_truncate(struct api_request *req, const char *path, uint64_t length,
		     api_request_fn done)
{
	const struct upload_options o = { .path = path, .how = UPLOAD_APPEND };
	struct api_change *c = change_begin(req, done);

	c->truncate.length = length;
	upload_open(req, &c->truncate.upload, &o, on_opened);
}
