/*
 * Resolves a path for an HTTP request and checks the user's permissions on it.
 *
 * If every name and ACL on the path is cached, the lookup completes before
 * files_find() returns.  Otherwise it fetches them from the master one name at
 * a time, as the kernel would.  core/path_walk.h handles symbolic links.
 *
 * Failures: if a directory is removed during the lookup, the lookup restarts
 * from the root.  Permission errors, and errors of the master or the storage,
 * are returned to the caller.
 */
#include "api/files/files_state.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "api/request/users.h"
#include "base/path.h"
#include "core/access_bits.h"
#include "core/acl.h"
#include "core/path_walk.h"

enum {
	RESTARTS_MAX = 16,
	PENDING = 1, /* returned in place of a code: a call is in flight */
};

/* ---- permissions ---- */

static int check_user_rights(struct api_request *req, bool reads, bool writes)
{
	const unsigned lacking =
		((reads ? USER_READ : 0U) | (writes ? USER_WRITE : 0U)) &
		~req->user->rights;

	if (!lacking)
		return 0;
	req->denial = (struct denial){ 0 };
	return err_set(&req->err, -EACCES, "the user %s lacks the right to %s",
		       req->user->name,
		       lacking & USER_WRITE ? "write" : "read");
}

/* The extended attributes that check_access() needs; NULL if not cached.
 * Release them with files_put_xattrs(). */
static const schema_xattr_array *xattrs_for_check(const struct api_request *req,
						  const struct attr *a,
						  unsigned access)
{
	if (!access || req->user->uid == 0 || req->user->uid == a->uid)
		return &files_no_xattrs;
	return files_cached_xattrs(req->api->files, a);
}

/* `path` is the entry's path; a length of 0 means the root. */
static int check_access(struct api_request *req, const struct attr *a,
			const schema_xattr_array *xattrs, schema_str path,
			unsigned access)
{
	const struct user *u = req->user;
	const struct access_user who = {
		u->uid, u->gid, u->groups, u->n_groups, { 0 }
	};
	const struct xattr *acl = files_xattr(xattrs, ACL_ACCESS_NAME);
	const char *where;

	if (u->uid == 0 ||
	    access_is_granted(&who, a, acl ? acl->value : (schema_bytes){ 0 },
			      access))
		return 0;
	where = path.len ? api_request_own(req, mem_strn(path.ptr, path.len))
			 : "/";
	if ((access & W_OK) && !(a->flags & ATTR_WRITABLE))
		return err_set(&req->err, -EROFS, "%s is on a read-only mount",
			       where);
	req->denial = (struct denial){ where, a->mode, a->uid, a->gid, access };
	return err_set(
		&req->err, -EACCES,
		"%s (owner %u:%u, mode %04o) does not let the user %s (uid %u) "
		"%s it: see `acached fs chmod` and `acached admin user set`",
		where, a->uid, a->gid, a->mode & 07777, u->name, u->uid,
		access & W_OK      ? "change"
		: access & R_OK    ? "read"
		: S_ISDIR(a->mode) ? "enter"
				   : "execute");
}

struct access_check {
	struct attr attr;
	schema_str path;
	unsigned access;
	api_request_fn done;
};

static void on_check_xattrs(struct api_request *req, int code,
			    const schema_xattr_array *xattrs, void *arg)
{
	const struct access_check *c = arg;

	c->done(req,
		code ? code
		     : check_access(req, &c->attr, xattrs, c->path, c->access));
}

void files_check(struct api_request *req, const struct attr *attr,
		 const char *path, unsigned access, api_request_fn done)
{
	const schema_xattr_array *xattrs = xattrs_for_check(req, attr, access);
	struct access_check c = { *attr, { path, strlen(path) }, access, done };
	const int code = check_user_rights(req, access & R_OK, access & W_OK);

	if (code || xattrs) {
		on_check_xattrs(req, code, xattrs, &c);
		files_put_xattrs(xattrs);
		return;
	}
	c.path.ptr = api_request_own(req, mem_str(path));
	files_xattrs(req, attr, on_check_xattrs,
		     api_request_own(req, mem_copy(&c, sizeof(c))));
}

/* ---- path lookup ---- */

/* The next step of a lookup. */
enum walk_stage {
	FIND_ROOT,
	CHECK_SEARCH, /* X_OK on found.parent */
	FIND_NAME,    /* in found.parent */
	CHECK_PARENT, /* parent_access on found.parent */
	CHECK_ENTRY,  /* access on found.attr */
	ENDED,
};

struct files_walk {
	struct api_request *request;
	struct files_query s;
	files_found_fn done;
	struct files_found found;
	enum walk_stage stage;

	struct path_walk at; /* the resolved part is the path of found.parent */
	unsigned restarts;
	/* The length of the path of the last ATTR_LINKS_ROOT.  Once a link of
	 * that mount has been followed, the walk is confined to the mount. */
	size_t mount_len;
	bool confined;
};

struct walk_call {
	struct cluster_call call;
	struct files_walk *walk;
	uint64_t epoch; /* of the cache */
};

/* Refuses names that are too long or reserved, and "." and ".." unless `path`
 * is the target of a link. */
static int check_names(struct files_walk *w, schema_bytes path, bool of_link)
{
	struct err *err = &w->request->err;
	size_t at = 0, len;
	const char *name;

	for (; (name = path_component(path.ptr, path.len, &at, &len));
	     at += len) {
		if (len > FILES_NAME_MAX)
			return err_set(err, -ENAMETOOLONG,
				       "%s: a name is longer than %d bytes",
				       w->s.path, FILES_NAME_MAX);
		if (!of_link && !path_name_ok(name, len))
			return err_set(err, -EINVAL,
				       "%s: \".\" and \"..\" are not allowed "
				       "in a path",
				       w->s.path);
		if (!w->s.internal && temp_name_is_reserved(name, len))
			return err_set(
				err, -EINVAL,
				"%s: names that begin with \"%s\" are reserved",
				w->s.path, TEMP_NAME_RESERVED_PREFIX);
	}
	return 0;
}

/* The name that follows found.parent. */
static schema_bytes walk_name(const struct files_walk *w)
{
	const size_t start = w->at.resolved + 1;

	return (schema_bytes){ w->at.path + start,
			       path_walk_name_end(&w->at) - start };
}

static void attr_copy(struct api_request *req, struct attr *to,
		      const struct attr *from)
{
	const size_t version = from->version.len, target = from->target.len;
	char *bytes;

	*to = *from;
	to->version.ptr = to->target.ptr = "";
	if (!version && !target)
		return;
	bytes = api_request_own(req, mem_alloc(version + target + 2));
	if (version)
		to->version.ptr = memcpy(bytes, from->version.ptr, version);
	if (target)
		to->target.ptr =
			memcpy(bytes + version + 1, from->target.ptr, target);
}

static int walk_take_root(struct files_walk *w, const struct attr *root)
{
	path_walk_rewind(&w->at);
	if (!w->confined)
		w->mount_len = 0;
	attr_copy(w->request, &w->found.parent, root);
	w->stage = CHECK_SEARCH;
	if (path_walk_at_end(&w->at)) {
		w->found.attr = w->found.parent;
		w->stage = CHECK_PARENT;
	}
	return 0;
}

/* The target of such a link can be neither found nor created. */
static int walk_leave(struct files_walk *w)
{
	return err_set(&w->request->err, w->s.parent_access ? -EXDEV : -ENOENT,
		       "%s: a symbolic link leads out of %s", w->s.path,
		       w->confined ? "its mount" : "the namespace");
}

/* Replaces the next name, which is a symbolic link, by its target. */
static int walk_follow(struct files_walk *w, schema_bytes target)
{
	const size_t parent = w->at.resolved;
	const int code = path_walk_follow(&w->at, path_walk_name_end(&w->at),
					  target.ptr, target.len);

	if (code == -ELOOP)
		return err_set(&w->request->err, code,
			       "%s: too many levels of symbolic links",
			       w->s.path);
	if (code || (w->confined && w->at.resolved < w->mount_len))
		return walk_leave(w);
	/* Only one directory's attributes are kept, so finding an ancestor of
	 * found.parent means starting again. */
	if (w->at.resolved != parent || path_walk_at_end(&w->at))
		w->stage = FIND_ROOT;
	return check_names(w, target, true);
}

/* `a` is the entry at the next name, with an id of 0 if it does not exist. */
static int walk_take_entry(struct files_walk *w, const struct attr *a)
{
	const size_t end = path_walk_name_end(&w->at);
	int rv;

	if (a->id && w->confined && end > w->mount_len &&
	    (a->flags & (ATTR_LINKS_MOUNT | ATTR_LINKS_ROOT)) !=
		    ATTR_LINKS_MOUNT)
		return walk_leave(w); /* into a nested mount */
	if (!w->confined && (a->flags & ATTR_LINKS_ROOT))
		w->mount_len = end;
	if (a->id && S_ISLNK(a->mode) && (w->at.path[end] || !w->s.link)) {
		w->confined |= (a->flags & ATTR_LINKS_MOUNT) != 0;
		return walk_follow(w, a->target);
	}
	rv = a->id ? path_walk_advance(&w->at, end, S_ISDIR(a->mode)) : 1;
	if (rv > 0) {
		attr_copy(w->request, &w->found.attr, a);
		w->stage = CHECK_PARENT;
		return 0;
	}
	attr_copy(w->request, &w->found.parent, a);
	w->stage = CHECK_SEARCH;
	if (!rv)
		return 0;
	w->at.resolved = end; /* found.parent is the file that is in the way */
	return err_set(&w->request->err, rv, "%.*s: not a directory", (int)end,
		       w->at.path);
}

/* The next name is a ".." from the target of a link. */
static int walk_up(struct files_walk *w)
{
	if (path_walk_up(&w->at) ||
	    (w->confined && w->at.resolved < w->mount_len))
		return walk_leave(w);
	w->stage = FIND_ROOT;
	return 0;
}

static void walk_continue(struct files_walk *w, int code);

/* The entry whose permissions the current stage checks. */
static const struct attr *walk_subject(const struct files_walk *w)
{
	return w->stage == CHECK_ENTRY ? &w->found.attr : &w->found.parent;
}

/* An entry on the path was removed after it had been looked up. */
static int walk_restart(struct files_walk *w)
{
	files_invalidate(w->request->api->files, walk_subject(w)->id);
	w->found = (struct files_found){ 0 };
	w->stage = FIND_ROOT;
	return ++w->restarts < RESTARTS_MAX ? 0 : -ESTALE;
}

static void on_walk_reply(struct cluster_call *call, int code,
			  const void *reply)
{
	struct walk_call *c = container_of(call, struct walk_call, call);
	const struct getattr_reply *root = reply;
	const struct lookup_reply *entry = reply;
	struct files_walk *w = c->walk;
	struct api_request *req = w->request;
	struct api_files *f = req->api->files;

	if (code)
		req->err = call->err;
	if (code == -ESTALE) {
		code = walk_restart(w);
	} else if ((code == -ENOENT || code == -ENOKEY) &&
		   w->stage == FIND_NAME) {
		/* Only a walk that creates gets -ENOKEY: the storage's
		 * credentials have expired. */
		code = walk_take_entry(w, &(struct attr){ 0 });
	} else if (code) {
		err_wrap(&req->err, code, "%s", w->s.path);
	} else if (w->stage == FIND_ROOT) {
		files_cache_root(f, c->epoch, root);
		code = walk_take_root(w, &root->attr);
	} else {
		files_cache_lookup(f, c->epoch, w->found.parent.id,
				   walk_name(w), entry);
		code = walk_take_entry(w, &entry->attr);
	}
	walk_continue(w, code);
	api_request_release(req);
	free(c);
}

static int walk_call_master(struct files_walk *w,
			    struct client_operation operation)
{
	struct walk_call *c = mem_alloc(sizeof(*c));

	c->walk = w;
	c->epoch = files_cache_epoch(w->request->api->files);
	api_request_hold(w->request);
	client_run(w->request->api->client, &c->call, operation, on_walk_reply);
	return PENDING;
}

static int walk_look_up(struct files_walk *w, schema_bytes name)
{
	const struct client_operation lookup =
		client_lookup(w->found.parent.id, name.ptr, name.len, 0,
			      w->request->api->files->shared->session);

	return walk_call_master(
		w, w->s.creates
			   ? client_lookup_to_write(lookup, WRITE_INHERITED)
			   : lookup);
}

static unsigned walk_access(const struct files_walk *w)
{
	if (w->stage == CHECK_SEARCH)
		return X_OK;
	if (w->stage == CHECK_ENTRY)
		return w->s.access;
	return w->s.parent_access ? w->s.parent_access | X_OK : 0;
}

static int walk_check(struct files_walk *w, const schema_xattr_array *xattrs)
{
	const schema_str path = { w->at.path, w->stage == CHECK_ENTRY
						      ? strlen(w->at.path)
						      : w->at.resolved };
	const int code = check_access(w->request, walk_subject(w), xattrs, path,
				      walk_access(w));

	if (!code && w->stage == CHECK_PARENT && !w->found.attr.id)
		return err_set(&w->request->err, -ENOENT,
			       "%s: no such file or directory", w->s.path);
	w->stage++;
	return code;
}

static void on_walk_xattrs(struct api_request *, int code,
			   const schema_xattr_array *xattrs, void *arg)
{
	struct files_walk *w = arg;

	if (code == -ESTALE || code == -ENOENT)
		walk_continue(w, walk_restart(w));
	else
		walk_continue(w, code ? code : walk_check(w, xattrs));
}

static int walk_step(struct files_walk *w)
{
	const struct api_files *f = w->request->api->files;
	const schema_xattr_array *xattrs;
	const struct attr *a;
	struct cached_entry room;
	schema_bytes name;
	int code;

	switch (w->stage) {
	case FIND_ROOT:
		a = files_cached(f, FILES_ROOT, (schema_bytes){ "", 0 }, &room);
		return a ? walk_take_root(w, a)
			 : walk_call_master(w,
					    client_getattr(FILES_ROOT,
							   f->shared->session));
	case FIND_NAME:
		if (path_walk_at_dotdot(&w->at))
			return walk_up(w);
		name = walk_name(w);
		a = files_cached(f, w->found.parent.id, name, &room);
		return a ? walk_take_entry(w, a) : walk_look_up(w, name);
	default:
		xattrs = xattrs_for_check(w->request, walk_subject(w),
					  walk_access(w));
		code = xattrs ? walk_check(w, xattrs) : PENDING;
		files_put_xattrs(xattrs);
		if (code == PENDING)
			files_xattrs(w->request, walk_subject(w),
				     on_walk_xattrs, w);
		return code;
	}
}

static void walk_continue(struct files_walk *w, int code)
{
	while (!code && w->stage != ENDED)
		code = walk_step(w);
	if (code == PENDING)
		return;
	w->found.path = api_request_own(w->request, w->at.path);
	w->found.rest = w->at.path + w->at.resolved;
	w->found.rest += *w->found.rest == '/';
	w->done(w->request, code, &w->found);
}

void files_find(struct api_request *req, const struct files_query *s,
		files_found_fn done)
{
	const bool writes = (s->access | s->parent_access) & W_OK;
	const bool reads = (s->access & R_OK) || !(writes || req->changes);
	const size_t len = strlen(s->path);
	/* A copy of the path follows the struct. */
	struct files_walk *w =
		api_request_own(req, mem_alloc(sizeof(*w) + len + 1));
	int code = check_user_rights(req, reads, writes);

	w->request = req;
	w->s = *s;
	w->s.path = memcpy(w + 1, s->path, len);
	w->done = done;
	if (!code && s->path[0] != '/')
		code = err_set(&req->err, -EINVAL,
			       "\"%s\": a path must begin with a slash",
			       s->path);
	if (!code && len >= PATH_MAX)
		code = err_set(&req->err, -ENAMETOOLONG,
			       "the path is longer than %d bytes",
			       PATH_MAX - 1);
	if (!code)
		code = check_names(w, (schema_bytes){ s->path, len }, false);
	path_walk_start(&w->at, mem_str(code ? "/" : s->path));
	walk_continue(w, code);
}
