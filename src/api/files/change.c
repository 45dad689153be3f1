/*
 * Each change finds its entry with the permissions that it needs, and then asks
 * the master by the ids that were found: what is renamed meanwhile cannot lead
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
#include "api/visit/users.h"
#include "client/storage_wait.h"

struct changing {
	visit_fn done;
	const struct files_found *from;
	union {
		struct client_create create;
		struct client_set_attr attr;
		struct {
			enum remove_what what;
			bool own;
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
			struct upload *upload;
			uint64_t length;
		} truncate;
	};
	bool exclusive; /* a directory that is there already is an error */
};

static struct changing *change_begin(struct visit *v, visit_fn done)
{
	if (!v->change)
		v->change = visit_own(v, mem_alloc(sizeof(*v->change)));
	*v->change = (struct changing){ .done = done };
	v->changes = true;
	v->denial.path = NULL;
	return v->change;
}

static void change_end(struct visit *v, int code)
{
	v->change->done(v, code);
}

static void on_changed(struct visit *v, int code, const void *reply ATTR_UNUSED)
{
	change_end(v, code);
}

static struct client_at name_of(const struct files_found *f)
{
	return (struct client_at){ f->parent.id, f->rest };
}

static struct client_at entry_of(const struct files_found *f)
{
	return (struct client_at){ f->attr.id, "" };
}

/* ---- making ---- */

static void on_place(struct visit *v, int code, const struct files_found *f)
{
	struct changing *c = v->change;

	if (!code)
		code = err_set(&v->err, -EEXIST, "%s is there already",
			       f->path);
	if (code == -EEXIST && S_ISDIR(c->create.mode) &&
	    S_ISDIR(f->attr.mode) && !c->exclusive)
		code = 0;
	if (code != -ENOENT) {
		change_end(v, code);
		return;
	}
	c->create.at = name_of(f);
	c->create.uid = v->user->uid;
	c->create.gid = v->user->gid;
	/* Of two who make it at once, the master then refuses one. */
	if (c->exclusive && !strchr(f->rest, '/'))
		c->create.parents = false;
	visit_run(v, client_create(&c->create), on_changed);
}

/* A directory that is there wants no permission of the one above it. */
static void on_looked(struct visit *v, int code, const struct files_found *f)
{
	const struct search s = { .path = code == -ENOENT ? f->path : NULL,
				  .parent_access = W_OK,
				  .link = true,
				  .own = true,
				  .makes = true };

	if (code == -ENOENT)
		files_find(v, &s, on_place);
	else
		on_place(v, code, f);
}

void change_mkdir(struct visit *v, const char *path, uint32_t mode,
		  unsigned flags, visit_fn done)
{
	const struct search s = { .path = path,
				  .own = flags & CHANGE_OWN,
				  .makes = true };
	struct changing *c = change_begin(v, done);

	c->create.mode = S_IFDIR | (mode & 01777);
	c->create.parents = true;
	c->exclusive = flags & CHANGE_NEW;
	files_find(v, &s, on_looked);
}

void change_symlink(struct visit *v, const char *path, const char *target,
		    bool parents, visit_fn done)
{
	const struct search s = {
		.path = path, .parent_access = W_OK, .link = true, .makes = true
	};

	change_begin(v, done)->create = (struct client_create){
		.mode = S_IFLNK | 0755, /* for the parents: a link has none */
		.target = target,
		.parents = parents,
	};
	files_find(v, &s, on_place);
}

/* ---- removing ---- */

static void on_removable(struct visit *v, int code)
{
	const struct changing *c = v->change;

	if (code)
		change_end(v, code);
	else
		visit_run(v, client_remove(name_of(c->from), c->remove.what),
			  on_changed);
}

static void on_doomed(struct visit *v, int code, const struct files_found *f)
{
	struct changing *c = v->change;

	c->from = f;
	if (!code)
		code = owner_check_sticky(v, &f->parent, &f->attr, f->path);
	if (!code && c->remove.what == REMOVE_ALL && !S_ISDIR(f->attr.mode))
		c->remove.what =
			REMOVE_FILE; /* and no directory in its place */
	if (!code && c->remove.what == REMOVE_ALL && !c->remove.own)
		subtree_check_removal(v, f, on_removable);
	else
		on_removable(v, code);
}

void change_remove(struct visit *v, const char *path, enum remove_what what,
		   unsigned flags, visit_fn done)
{
	const struct search s = { .path = path,
				  .parent_access = W_OK,
				  .link = true,
				  .own = flags & CHANGE_OWN };
	struct changing *c = change_begin(v, done);

	c->remove.what = what;
	c->remove.own = s.own;
	files_find(v, &s, on_doomed);
}

/* ---- renaming ---- */

static void on_confirmed(struct visit *v, int code, const void *reply)
{
	struct changing *c = v->change;

	code = storage_wait_judge(v->api->client, &c->rename.wait, code, reply,
				  &v->err);
	if (code == -EINPROGRESS)
		visit_run(v, storage_wait_ask(&c->rename.wait, c->rename.id),
			  on_confirmed);
	else
		change_end(v, code);
}

static void on_renamed(struct visit *v, int code, const void *reply)
{
	const struct rename_reply *r = reply;
	struct changing *c = v->change;

	if (code || !r->unconfirmed) {
		change_end(v, code);
		return;
	}
	c->rename.id = r->id;
	c->rename.wait = (struct storage_wait){ 0 };
	visit_run(v, storage_wait_ask(&c->rename.wait, r->id), on_confirmed);
}

static void on_destination(struct visit *v, int code,
			   const struct files_found *f)
{
	const struct changing *c = v->change;

	if (!code && c->rename.how != CLIENT_RENAME_KEEP)
		code = owner_check_sticky(v, &f->parent, &f->attr, f->path);
	else if (code == -ENOENT && !strchr(f->rest, '/'))
		code = 0;
	if (code)
		change_end(v, code);
	else
		visit_run(v,
			  client_rename_confirmed(
				  client_rename(name_of(c->from), name_of(f),
						c->rename.how),
				  WRITE_INHERITED),
			  on_renamed);
}

static void find_destination(struct visit *v)
{
	const struct search s = { .path = v->change->rename.to,
				  .parent_access = W_OK,
				  .link = true,
				  .makes = true };

	files_find(v, &s, on_destination);
}

static void on_into(struct visit *v, int code, const struct files_found *f)
{
	struct changing *c = v->change;

	if (!code && S_ISDIR(f->attr.mode))
		c->rename.to = visit_printf(v, "%s/%s", f->path, c->from->rest);
	c->rename.how = CLIENT_RENAME_KEEP;
	find_destination(v);
}

static void on_source(struct visit *v, int code, const struct files_found *f)
{
	struct changing *c = v->change;

	c->from = f;
	if (!code)
		code = owner_check_sticky(v, &f->parent, &f->attr, f->path);
	if (code)
		change_end(v, code);
	else if (c->rename.how == CLIENT_RENAME_INTO)
		files_find(v, &(struct search){ .path = c->rename.to },
			   on_into);
	else
		find_destination(v);
}

void change_rename(struct visit *v, const char *from, const char *to,
		   enum client_rename how, visit_fn done)
{
	const struct search s = { .path = from,
				  .parent_access = W_OK,
				  .link = true };
	struct changing *c = change_begin(v, done);

	c->rename.to = to;
	c->rename.how = how;
	files_find(v, &s, on_source);
}

/* ---- attributes ---- */

static void on_attr_allowed(struct visit *v, int code)
{
	if (code)
		change_end(v, code);
	else
		visit_run(v, client_set_attr(&v->change->attr), on_changed);
}

static void on_attr_entry(struct visit *v, int code,
			  const struct files_found *f)
{
	struct client_set_attr *s = &v->change->attr;

	if (code) {
		change_end(v, code);
		return;
	}
	s->at = entry_of(f);
	/* As in HDFS, who may write a file may set its time. */
	if (s->given == GIVEN_TIME && f->attr.uid != v->user->uid)
		files_check(v, &f->attr, f->path, W_OK, on_attr_allowed);
	else
		on_attr_allowed(v, owner_check_attr(v, &f->attr, f->path, s));
}

void change_attr(struct visit *v, const char *path,
		 const struct client_set_attr *s, visit_fn done)
{
	change_begin(v, done)->attr = *s;
	files_find(v, &(struct search){ .path = path }, on_attr_entry);
}

static bool has_prefix(schema_bytes name, const char *prefix)
{
	return name.len >= strlen(prefix) &&
	       memcmp(name.ptr, prefix, strlen(prefix)) == 0;
}

static void on_xattr_entry(struct visit *v, int code,
			   const struct files_found *f)
{
	const struct changing *c = v->change;
	const schema_bytes name = c->xattr.xattr.name;

	if (!code && has_prefix(name, "system.posix_acl_"))
		code = owner_check(v, &f->attr, f->path);
	else if (!code && !has_prefix(name, "user."))
		code = owner_check_superuser(v, "set this extended attribute");
	else if (!code && S_ISDIR(f->attr.mode) && (f->attr.mode & S_ISVTX))
		code = owner_check(v, &f->attr, f->path);
	if (code)
		change_end(v, code);
	else
		visit_run(v,
			  client_set_xattr(entry_of(f), c->xattr.xattr,
					   c->xattr.how),
			  on_changed);
}

void change_xattr(struct visit *v, const char *path, struct xattr xattr,
		  enum xattr_how how, visit_fn done)
{
	const struct search s = {
		.path = path,
		.access = has_prefix(xattr.name, "user.") ? W_OK : 0,
	};
	struct changing *c = change_begin(v, done);

	c->xattr.xattr = xattr;
	c->xattr.how = how;
	files_find(v, &s, on_xattr_entry);
}

/* ---- the length ---- */

static void on_resized(struct visit *v, int code)
{
	if (code)
		change_end(v, code);
	else
		upload_commit(v->change->truncate.upload, NULL, change_end);
}

static void on_opened(struct visit *v, int code)
{
	const struct changing *c = v->change;

	if (code)
		change_end(v, code);
	else
		upload_resize(c->truncate.upload, c->truncate.length,
			      on_resized);
}

void change_truncate(struct visit *v, const char *path, uint64_t length,
		     visit_fn done)
{
	const struct upload_options o = { .path = path, .how = UPLOAD_APPEND };
	struct changing *c = change_begin(v, done);

	c->truncate.length = length;
	upload_open(v, &c->truncate.upload, &o, on_opened);
}
