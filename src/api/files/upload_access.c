/*
 * Chooses and sets the owner and permissions of an uploaded file.
 *
 * If the caller sets the upload option `inherits` (upload.h), the file gets the
 * mode, ACL and group of the file that it replaces, and also its owner if the
 * user has uid 0.  If the user may not assign that group, the mode is reduced
 * so that the different group gives no user additional access.
 *
 * The choice is made before the file is created, and again before the rename.
 */
#include "api/files/upload_state.h"

#include <sys/stat.h>

#include "api/request/users.h"
#include "core/acl.h"

static void access_inherit(struct api_upload *u, const struct attr *old,
			   const struct xattr *acl)
{
	const struct user *user = u->request->user;
	const bool keeps_group =
		user->uid == 0 || user_is_in_group(user, old->gid);
	const uint32_t of_all = acl ? 0 : old->mode & old->mode >> 3 & S_IRWXO;
	struct upload_access *a = &u->access;

	*a = (struct upload_access){
		.is_inherited = true,
		.mode = old->mode & ACCESSPERMS,
		.uid = user->uid == 0 ? old->uid : user->uid,
		.gid = keeps_group ? old->gid : user->gid,
	};
	if (u->o.inherits == UPLOAD_INHERITS_OWNER)
		a->mode &= S_IRWXU;
	else if (!keeps_group)
		a->mode = (a->mode & S_IRWXU) | of_all << 3 | of_all;
	else if (acl)
		a->acl = (schema_bytes){
			api_request_own(u->request, mem_copy(acl->value.ptr,
							     acl->value.len)),
			acl->value.len
		};
}

static void on_old_xattrs(struct api_request *req, int code,
			  const schema_xattr_array *xattrs, void *)
{
	struct api_upload *u = req->upload;

	if (!code)
		access_inherit(u, &u->place->attr,
			       files_xattr(xattrs, ACL_ACCESS_NAME));
	u->access_done(req, code);
}

void upload_access_choose(struct api_upload *u, api_request_fn done)
{
	const struct attr *old = &u->place->attr;

	u->access_done = done;
	if (u->o.inherits && old->id && S_ISREG(old->mode))
		files_xattrs(u->request, old, on_old_xattrs, NULL);
	else
		done(u->request, 0);
}

static void on_acl_set(struct api_request *req, int code, const void *)
{
	req->upload->access_done(req, code);
}

static void on_mode_set(struct api_request *req, int code, const void *reply)
{
	const struct set_attr_reply *r = reply;
	struct api_upload *u = req->upload;
	/* An empty value removes the ACL. */
	const struct xattr acl = {
		{ ACL_ACCESS_NAME, sizeof(ACL_ACCESS_NAME) - 1 }, u->access.acl
	};

	if (!code && r) {
		u->attr.mode = r->attr.mode;
		u->attr.uid = r->attr.uid;
		u->attr.gid = r->attr.gid;
	}
	if (code || (!acl.value.len && !u->has_acl)) {
		u->access_done(req, code);
		return;
	}
	u->has_acl = acl.value.len > 0;
	api_request_run(req,
			client_set_xattr((struct client_at){ u->attr.id, "" },
					 acl, XATTR_ALWAYS),
			on_acl_set);
}

uint32_t upload_access_mode(const struct upload_access *a)
{
	return a->acl.len ? a->mode & S_IRWXU : a->mode;
}

void upload_access_apply(struct api_upload *u, api_request_fn done)
{
	const struct upload_access *a = &u->access;
	const struct client_set_attr s = {
		.at = { u->attr.id, "" },
		.given = GIVEN_MODE | GIVEN_UID | GIVEN_GID,
		.mode = upload_access_mode(a),
		.uid = a->uid,
		.gid = a->gid,
	};

	u->access_done = done;
	if (!a->is_inherited)
		done(u->request, 0);
	else if (u->attr.mode == (S_IFREG | s.mode) && u->attr.uid == s.uid &&
		 u->attr.gid == s.gid)
		on_mode_set(u->request, 0, NULL);
	else
		api_request_run(u->request, client_set_attr(&s), on_mode_set);
}
