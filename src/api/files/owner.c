/*
 * Applies the ownership rules of core/ownership.h to the user of an HTTP
 * request, and builds the error message when access is denied.
 */
#include "api/files/owner.h"

#include <errno.h>

#include "api/request/users.h"
#include "core/ownership.h"

static int check_right(struct api_request *req)
{
	if (req->user->rights & USER_WRITE)
		return 0;
	return err_set(
		&req->err, -EACCES,
		"the user %s lacks the right to write: grant it with `acached "
		"admin user set`",
		req->user->name);
}

int owner_check(struct api_request *req, const struct attr *entry,
		const char *path)
{
	if (req->user->uid == 0 || req->user->uid == entry->uid)
		return check_right(req);
	req->denial =
		(struct denial){ path, entry->mode, entry->uid, entry->gid, 0 };
	return err_set(&req->err, -EPERM, "%s belongs to %s, not to %s", path,
		       users_owner_name(req->api->users, entry->uid),
		       req->user->name);
}

int owner_check_superuser(struct api_request *req, const char *what)
{
	if (req->user->uid == 0)
		return check_right(req);
	return err_set(&req->err, -EPERM,
		       "only the superuser may %s, and %s does not have uid 0",
		       what, req->user->name);
}

int owner_check_sticky(struct api_request *req, const struct attr *dir,
		       const struct attr *entry, const char *path)
{
	if (ownership_may_unlink(req->user->uid, OWNERSHIP_OF(dir), entry->uid))
		return check_right(req);
	return owner_check(req, entry, path);
}

int owner_check_attr(struct api_request *req, const struct attr *entry,
		     const char *path, struct client_set_attr *s)
{
	struct ownership wanted = { s->mode,
				    s->given & GIVEN_UID ? s->uid : entry->uid,
				    s->given & GIVEN_GID ? s->gid
							 : entry->gid };
	const int rv = owner_check(req, entry, path);
	enum ownership_verdict verdict;

	if (rv || req->user->uid == 0)
		return rv;
	verdict = ownership_check_change(
		req->user->uid, user_is_in_group(req->user, wanted.gid),
		OWNERSHIP_OF(entry), &wanted);
	if (verdict == OWNERSHIP_NEW_OWNER)
		return owner_check_superuser(req, "change the owner of a file");
	if (verdict != OWNERSHIP_ALLOWED)
		return err_set(&req->err, -EPERM, "%s is not in the group %s",
			       req->user->name,
			       users_group_name(req->api->users, wanted.gid));
	s->mode = wanted.mode;
	return 0;
}
