#include "api/files/owner.h"

#include <errno.h>
#include <sys/stat.h>

#include "api/visit/users.h"

static int check_right(struct visit *v)
{
	if (v->user->rights & USER_WRITE)
		return 0;
	return err_set(
		&v->err, -EACCES,
		"the user %s lacks the right to write: see acached admin "
		"user set",
		v->user->name);
}

int owner_check(struct visit *v, const struct attr *entry, const char *path)
{
	if (v->user->uid == 0 || v->user->uid == entry->uid)
		return check_right(v);
	v->denial =
		(struct denial){ path, entry->mode, entry->uid, entry->gid, 0 };
	return err_set(&v->err, -EPERM, "%s belongs to %s, not to %s", path,
		       users_owner_name(v->api->users, entry->uid),
		       v->user->name);
}

int owner_check_superuser(struct visit *v, const char *what)
{
	if (v->user->uid == 0)
		return check_right(v);
	return err_set(&v->err, -EPERM,
		       "only the superuser may %s, and %s has not uid 0", what,
		       v->user->name);
}

int owner_check_sticky(struct visit *v, const struct attr *dir,
		       const struct attr *entry, const char *path)
{
	if (!(dir->mode & S_ISVTX) || dir->uid == v->user->uid)
		return check_right(v);
	return owner_check(v, entry, path);
}

int owner_check_attr(struct visit *v, const struct attr *entry,
		     const char *path, struct client_set_attr *s)
{
	const uint32_t gid = s->given & GIVEN_GID ? s->gid : entry->gid;
	const bool of_group = user_is_in_group(v->user, gid);
	const int rv = owner_check(v, entry, path);

	if (rv || v->user->uid == 0)
		return rv;
	if ((s->given & GIVEN_UID) && s->uid != entry->uid)
		return owner_check_superuser(v, "give a file away");
	if (gid != entry->gid && !of_group)
		return err_set(&v->err, -EPERM, "%s is not in the group %s",
			       v->user->name,
			       users_group_name(v->api->users, gid));
	if (!of_group)
		s->mode &= ~(uint32_t)S_ISGID;
	return 0;
}
