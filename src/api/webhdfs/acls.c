/*
 * The WebHDFS operations on ACLs.
 *
 * Each operation reads the access ACL and the default ACL of an entry, and
 * returns or edits them (show/acl_spec.h).  Changed ACLs are written back one
 * after the other, as setfacl(1) does.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/files/owner.h"
#include "api/request/users.h"
#include "api/webhdfs/operations.h"
#include "show/acl_spec.h"

static const char *const xattr_names[SCOPES] = { ACL_ACCESS_NAME,
						 ACL_DEFAULT_NAME };

struct acls {
	void (*read)(struct api_request *req,
		     struct acls *a); /* runs once `was` is loaded */
	const struct files_found *found;
	struct acl_names names;
	enum acl_edit edit;
	const char *spec;
	struct acl_list was[SCOPES], now[SCOPES];
	enum acl_scope written; /* the next scope to write back */
};

static struct acls *acls_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct acls));
}

static const char *name_of(void *users, bool group, uint32_t id)
{
	return group ? users_group_name(users, id)
		     : users_owner_name(users, id);
}

static bool id_of(void *users, bool group, const char *name, uint32_t *id)
{
	return group ? users_group_id(users, name, id)
		     : users_owner_id(users, name, id);
}

static void on_xattrs(struct api_request *req, int code,
		      const schema_xattr_array *xattrs, void *acls)
{
	struct acls *a = acls;
	const struct xattr *x;

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	acl_spec_of_mode(&a->was[SCOPE_ACCESS], a->found->attr.mode);
	for (enum acl_scope s = 0; s < SCOPES; s++) {
		x = files_xattr(xattrs, xattr_names[s]);
		if (!x || x->value.len > ACL_BYTES_MAX ||
		    !acl_is_valid(x->value.ptr, x->value.len))
			continue;
		memcpy(a->was[s].bytes, x->value.ptr, x->value.len);
		a->was[s].len = x->value.len;
	}
	a->read(req, a);
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	struct acls *a = acls_of(req);

	if (!webhdfs_is_found(req, code))
		return;
	a->found = found;
	a->names = (struct acl_names){ name_of, id_of, req->api->users };
	files_xattrs(req, &found->attr, on_xattrs, a);
}

static void respond_status(struct api_request *req, struct acls *a)
{
	const struct attr *attr = &a->found->attr;
	json_t *entries = json_array();
	struct text shown = { 0 };

	acl_spec_show(a->was, &a->names, &shown);
	for (size_t at = 0; at < shown.len; at += strlen(shown.at + at) + 1)
		json_array_append_new(entries, webhdfs_string(shown.at + at));
	text_close(&shown);
	webhdfs_json(
		req, "AclStatus",
		json_pack("{so so so ss sb}", "entries", entries, "group",
			  webhdfs_string(
				  name_of(req->api->users, true, attr->gid)),
			  "owner",
			  webhdfs_string(
				  name_of(req->api->users, false, attr->uid)),
			  "permission",
			  api_request_printf(req, "%o", attr->mode & 01777),
			  "stickyBit", (attr->mode & S_ISVTX) != 0));
}

void webhdfs_getaclstatus(struct api_request *req)
{
	acls_of(req)->read = respond_status;
	files_find(req, &(struct files_query){ .path = req->path }, on_found);
}

static void write_next(struct api_request *req, int code)
{
	struct acls *a = acls_of(req);

	while (!code && a->written < SCOPES) {
		const enum acl_scope s = a->written++;
		const struct acl_list *list = &a->now[s];
		const struct xattr x = {
			{ xattr_names[s], strlen(xattr_names[s]) },
			{ list->bytes, list->len },
		};

		if (list->len == a->was[s].len &&
		    memcmp(list->bytes, a->was[s].bytes, list->len) == 0)
			continue;
		change_xattr(req, req->path, x,
			     list->len ? XATTR_ALWAYS : XATTR_REMOVE,
			     write_next);
		return;
	}
	webhdfs_done(req, code);
}

static void edit_lists(struct api_request *req, struct acls *a)
{
	int code = owner_check(req, &a->found->attr, a->found->path);

	memcpy(a->now, a->was, sizeof(a->now));
	if (!code)
		code = acl_spec_edit(a->now, a->edit, a->spec, &a->names,
				     &req->err);
	if (code == -EDOM)
		webhdfs_throw(req, THROW_ACL, "%s Path: %s", req->err.msg,
			      req->path);
	else if (!code && a->now[SCOPE_DEFAULT].len &&
		 !S_ISDIR(a->found->attr.mode))
		webhdfs_throw(req, THROW_ACL,
			      "Invalid ACL: only directories may have a "
			      "default ACL. Path: %s Path: %s",
			      req->path, req->path);
	else
		write_next(req, code);
}

static void edit_find(struct api_request *req, int code)
{
	if (code)
		webhdfs_fail(req, code);
	else
		files_find(req, &(struct files_query){ .path = req->path },
			   on_found);
}

static void edit_start(struct api_request *req, enum acl_edit edit)
{
	struct acls *a = acls_of(req);

	if (edit != EDIT_REMOVE_DEFAULT && edit != EDIT_REMOVE_ALL) {
		a->spec = webhdfs_required(req, "aclspec");
		if (!a->spec)
			return;
	}
	a->read = edit_lists;
	a->edit = edit;
	if (a->spec) /* It may name a user who was added since the last poll. */
		users_refresh(req, edit_find);
	else
		edit_find(req, 0);
}

void webhdfs_setacl(struct api_request *req)
{
	edit_start(req, EDIT_SET);
}

void webhdfs_modifyaclentries(struct api_request *req)
{
	edit_start(req, EDIT_MODIFY);
}

void webhdfs_removeaclentries(struct api_request *req)
{
	edit_start(req, EDIT_REMOVE);
}

void webhdfs_removedefaultacl(struct api_request *req)
{
	edit_start(req, EDIT_REMOVE_DEFAULT);
}

void webhdfs_removeacl(struct api_request *req)
{
	edit_start(req, EDIT_REMOVE_ALL);
}
