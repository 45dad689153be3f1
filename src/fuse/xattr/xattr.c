/*
 * The extended attributes that the master keeps.  It is asked for them only if
 * the attributes of the entry, which are mostly leased, say that there are any.
 *
 * A writable mountpoint answers EOPNOTSUPP for other names than user.* and
 * ACLs, after which ls -l asks for them of no other file.
 */
#include "fuse/xattr/xattr.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/mem.h"
#include "core/acl.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/common/open_access.h"
#include "fuse/common/squash_rules.h"
#include "fuse/prefetch/control_file.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/change.h"
#include "fuse/write/deferred.h"

/* A writable mountpoint lists none of its own: cp -a would try to set them. */
static const char own_listed[] =
	XATTR_VIRTUAL "version\0" XATTR_VIRTUAL "ufs\0" XATTR_VIRTUAL "cached";

static bool begins_with(const char *name, const char *prefix)
{
	return strncmp(name, prefix, strlen(prefix)) == 0;
}

static bool is_kept(const struct fs_view *view, const char *name)
{
	return begins_with(name, "user.") ||
	       (view->env->o.acl &&
		(!strcmp(name, ACL_ACCESS) || !strcmp(name, ACL_DEFAULT)));
}

void xattr_reply(fuse_req_t req, size_t size, const void *at, size_t len)
{
	if (size == 0)
		fuse_reply_xattr(req, len);
	else if (size < len)
		fuse_reply_err(req, ERANGE);
	else
		fuse_reply_buf(req, at, len);
}

/* ---- reading: r->text is the name, or NULL for a list ---- */

static void reply_list(struct request *r, const struct xattrs_reply *all)
{
	const struct xattr *x = all->xattrs.at;
	size_t i, len = S_ISREG(r->kind) && !r->env->o.writable
				? sizeof(own_listed)
				: 0;
	char *list = mem_copy(own_listed, sizeof(own_listed));

	for (i = 0; i < all->xattrs.n; i++) {
		list = mem_resize(list, len + x[i].name.len + 1, 1);
		memcpy(list + len, x[i].name.ptr, x[i].name.len);
		list[len + x[i].name.len] = '\0';
		if (is_kept(r->view, list + len))
			len += x[i].name.len + 1;
	}
	xattr_reply(r->req, r->size, list, len);
	free(list);
}

static void reply_access_acl(struct request *r, schema_bytes value)
{
	const struct node *n = nodes_get(&r->view->nodes, r->node);
	const bool is_valid = acl_is_valid(value.ptr, value.len);
	void *acl = mem_copy(value.ptr, value.len);

	/* Only this mountpoint knows of a chmod after the file was removed. */
	if (is_valid && n && node_is_removed(n))
		acl_set_mode(acl, value.len, n->s.mode);
	if (is_valid)
		mount_group_show_acl(&r->env->o.mount_group, r->kind, acl,
				     value.len);
	xattr_reply(r->req, r->size, acl, value.len);
	free(acl);
}

static void xattrs_answer(struct request *r, const void *reply)
{
	const struct xattr *x = r->text ? xattr_find(reply, r->text) : NULL;

	if (x && !strcmp(r->text, ACL_ACCESS))
		reply_access_acl(r, x->value);
	else if (x)
		xattr_reply(r->req, r->size, x->value.ptr, x->value.len);
	else if (r->text)
		fuse_reply_err(r->req, ENODATA);
	else
		reply_list(r, reply);
}

static void xattrs_ask(struct request *r)
{
	request_call(r, client_xattrs(request_id(r)));
}

/* The entry was removed.  If it had an ACL, the master would have sent that. */
static void stale_fail(struct request *r, int code)
{
	if (code == -ESTALE)
		xattrs_answer(r, &(struct xattrs_reply){ 0 });
	else
		fs_reply_error(r->req, r->node, "getxattr", code, &r->call.err);
}

static void xattrs_fail(struct request *r, int code)
{
	if (stale_is_reported(r, code) && stale_must_serve(r->req, r->node))
		stale_fail(r, code);
	else
		fs_reply_error(r->req, r->node, "getxattr", code, &r->call.err);
}

static const struct request_ops with_xattrs = {
	"getxattr",
	xattrs_ask,
	xattrs_answer,
	xattrs_fail,
};

static void attr_ask(struct request *r)
{
	request_call(r, client_getattr(request_id(r), 0));
}

/* A snapshot has none but its own. */
static void attr_answer(struct request *r, const void *reply)
{
	const struct getattr_reply *p = reply;

	r->kind = p->attr.mode;
	r->ops = &with_xattrs;
	if ((p->attr.flags & ATTR_HAS_XATTRS) && !r->view->snapshot)
		xattrs_ask(r);
	else
		xattrs_answer(r, &(struct xattrs_reply){ 0 });
}

/* A version that is no more may still be open, and its file may go on. */
static void attr_fail(struct request *r, int code)
{
	static const struct request_ops ops = {
		"getxattr",
		xattrs_ask,
		xattrs_answer,
		stale_fail,
	};

	if (stale_is_reported(r, code) && stale_must_serve(r->req, r->node)) {
		r->ops = &ops;
		xattrs_ask(r);
	} else {
		fs_reply_error(r->req, r->node, "getxattr", code, &r->call.err);
	}
}

static void read_kept(fuse_req_t req, fuse_ino_t node, const char *name,
		      size_t size)
{
	static const struct request_ops ops = {
		"getxattr",
		attr_ask,
		attr_answer,
		attr_fail,
	};
	const struct fs_view *view = view_of(req);
	struct known_name room;
	const struct known_name *k =
		view->leases
			? name_cache_attrs(view, view_id(view, node), &room)
			: NULL;
	struct request *r =
		request_new(req, k ? &with_xattrs : &ops, node, name);

	r->size = size;
	r->kind = k ? k->attr.mode : 0;
	if (control_is_own_node(node, NULL) ||
	    (k && !(k->attr.flags & ATTR_HAS_XATTRS))) {
		xattrs_answer(r, &(struct xattrs_reply){ 0 });
		request_free(r);
	} else {
		request_start(r);
	}
}

void fs_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size)
{
	const struct fs_view *view = view_of(req);

	if (begins_with(name, XATTR_VIRTUAL))
		xattr_virtual_get(req, ino, name, size);
	else if (is_kept(view, name) && !view->snapshot)
		read_kept(req, ino, name, size);
	else if (!view->env->o.acl && !strcmp(name, ACL_ACCESS))
		fuse_reply_err(req, EOPNOTSUPP); /* `fs setfacl` asks */
	else
		fuse_reply_err(req,
			       view->env->o.writable ? EOPNOTSUPP : ENODATA);
}

void fs_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size)
{
	read_kept(req, ino, NULL, size);
}

/* ---- changing: r->size bytes of a value follow the name in r->text ---- */

static void set_ask(struct request *r)
{
	const size_t len = strlen(r->text);
	const struct xattr x = { { r->text, len },
				 { r->text + len + 1, r->size } };

	change_call(r, client_set_xattr(change_at(r), x, r->kind));
}

static void set_done(struct request *r, const void *)
{
	fuse_reply_err(r->req, 0);
}

static void set_fail(struct request *r, int code);

/* An ACL changes the mode, so as chmod does it clears set-group-ID unless the
 * caller is in the group.  The kernel leaves that to us. */
static void set_answer(struct request *r, const void *reply)
{
	static const struct request_ops clearing = { "setxattr", NULL, set_done,
						     set_fail };
	const struct attr *a = &((const struct set_xattr_reply *)reply)->attr;
	const struct client_set_attr set = {
		.at = change_at(r),
		.given = GIVEN_MODE,
		.mode = a->mode & ~(uint32_t)S_ISGID,
	};

	if (!(a->mode & S_ISGID) || r->kind == XATTR_REMOVE ||
	    strcmp(r->text, ACL_ACCESS) != 0 ||
	    change_may_keep_group_id(r, a->gid)) {
		set_done(r, NULL);
		return;
	}
	r->ops = &clearing;
	change_call_again(r, client_set_attr(&set));
}

/* Other file systems let an ACL be removed that is not there.  Attributes of an
 * unlinked file are accepted and not kept. */
static void set_fail(struct request *r, int code)
{
	if ((code == -ENODATA && !begins_with(r->text, "user.")) ||
	    (stale_is_reported(r, code) && stale_must_serve(r->req, r->node)))
		fuse_reply_err(r->req, 0);
	else
		fs_reply_error(r->req, r->node, "setxattr", code, &r->call.err);
}

static const struct request_ops set_ops = { "setxattr", set_ask, set_answer,
					    set_fail };

/* With -o mount_group, an access ACL is first converted, for which the stored
 * mode (in r->offset) and the stored ACL are fetched. */
static void convert_on_xattrs(struct request *r, const void *reply)
{
	const struct xattr *x = xattr_find(reply, ACL_ACCESS);
	const schema_bytes stored = x ? x->value : (schema_bytes){ 0 };

	mount_group_acl_to_store(&r->env->o.mount_group, (uint32_t)r->offset,
				 stored.ptr, stored.len,
				 r->text + sizeof(ACL_ACCESS), r->size);
	r->ops = &set_ops;
	set_ask(r);
}

static void convert_on_attr(struct request *r, const void *reply)
{
	static const struct request_ops next = { "setxattr", xattrs_ask,
						 convert_on_xattrs, set_fail };

	r->offset = ((const struct plan_write_reply *)reply)->attr.mode;
	r->ops = &next;
	xattrs_ask(r);
}

static void convert_ask(struct request *r)
{
	request_call(r, client_plan_write(request_id(r)));
}

static void set_begin(struct request *r, const void *)
{
	static const struct request_ops convert_ops = { "setxattr", convert_ask,
							convert_on_attr,
							set_fail };
	const void *value = r->text + strlen(r->text) + 1;
	const bool converts = r->env->o.mount_group.is_set &&
			      !strcmp(r->text, ACL_ACCESS) &&
			      acl_is_valid(value, r->size);

	r->ops = converts ? &convert_ops : &set_ops;
	r->ops->ask(r);
}

/* An ACL sets the mode too, so it must not overtake a deferred chmod. */
static void set_await_attrs(struct request *r)
{
	if (!strcmp(r->text, ACL_ACCESS) &&
	    deferred_has_attrs(r->modules->writes, r->node))
		deferred_wait_file(r->modules->writes, r->node, request_go_on,
				   request_hold(r));
	else
		set_begin(r, NULL);
}

static void change_kept(fuse_req_t req, fuse_ino_t node, const char *name,
			schema_bytes value, enum xattr_how how)
{
	static const struct request_ops ops = { "setxattr", set_await_attrs,
						set_begin, set_fail };
	const size_t at = strlen(name) + 1;
	struct request *r;

	if (!is_kept(view_of(req), name)) {
		fuse_reply_err(req, EOPNOTSUPP);
		return;
	}
	r = change_new(req, &ops, node, name);
	r->text = mem_resize(r->text, at + value.len, 1);
	memcpy(r->text + at, value.ptr, value.len);
	r->size = value.len;
	r->kind = how;
	request_start(r);
}

void fs_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		 const char *value, size_t size, int flags)
{
	if (flags == (XATTR_CREATE | XATTR_REPLACE))
		fuse_reply_err(req, EINVAL);
	else if (begins_with(name, XATTR_VIRTUAL))
		xattr_virtual_set(req, ino, name, value, size);
	else
		change_kept(req, ino, name, (schema_bytes){ value, size },
			    (enum xattr_how)flags);
}

void fs_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name)
{
	if (begins_with(name, XATTR_VIRTUAL))
		xattr_virtual_set(req, ino, name, NULL, 0);
	else
		change_kept(req, ino, name, (schema_bytes){ "", 0 },
			    XATTR_REMOVE);
}
