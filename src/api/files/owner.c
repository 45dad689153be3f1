#include "api/files/owner.h"

#include <errno.h>
#include <sys/stat.h>

#include "api/request/users.h"

static int check_right(struct api_request *req)
{
	if (req->user->rights & USER_WRITE)
		return 0;
	return err_set(
		&req->err, -EACCES,
		"the user %s lacks the right to write: see acached admin "
		"user set",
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
		       "only the superuser may %s, and %s has not uid 0", what,
		       req->user->name);
}

int owner_check_sticky(struct api_request *req, const struct attr *dir,
		       const struct attr *entry, const char *path)
{
	if (!(dir->mode & S_ISVTX) || dir->uid == req->user->uid)
		return check_right(req);
	return owner_check(req, entry, path);
}

int owner_check_attr(struct api_request *req, const struct attr *entry,
		     const char *path, struct client_set_attr *s)
{
	const uint32_t gid = s->given & GIVEN_GID ? s->gid : entry->gid;
	const bool of_group = user_is_in_group(req->user, gid);
	const int rv = owner_check(req, entry, path);

	if (rv || req->user->uid == 0)
		return rv;
	if ((s->given & GIVEN_UID) && s->uid != entry->uid)
		return owner_check_superuser(req, "give a file away");
	if (gid != entry->gid && !of_group)
		return err_set(&req->err, -EPERM, "%s is not in the group %s",
			       req->user->name,
			       users_group_name(req->api->users, gid));
	if (!of_group)
		s->mode &= ~(uint32_t)S_ISGID;
	return 0;
}
