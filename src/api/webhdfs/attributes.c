/*
 * Permissions, owner and time of an entry.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/visit/users.h"
#include "api/webhdfs/acl_spec.h"
#include "api/webhdfs/operations.h"

static void on_checked(struct visit *v, int code,
		       const struct files_found *found ATTR_UNUSED)
{
	if (webhdfs_is_found(v, code))
		webhdfs_done(v, 0);
}

void webhdfs_checkaccess(struct visit *v)
{
	const char *action = webhdfs_required(v, "fsaction");
	struct search s = { .path = v->path };

	if (!action)
		return;
	if (acl_spec_permissions(action, &s.access))
		files_find(v, &s, on_checked);
	else
		webhdfs_throw(v, THROW_ILLEGAL_ARGUMENT,
			      "Invalid value for webhdfs parameter "
			      "\"fsaction\": Invalid value: \"%s\" does not "
			      "belong to the domain [r-][w-][x-]",
			      action);
}

void webhdfs_setpermission(struct visit *v)
{
	struct client_set_attr s = { .given = GIVEN_MODE, .mode = 0755 };

	if (webhdfs_octal(v, "permission", &s.mode))
		change_attr(v, v->path, &s, webhdfs_done);
}

void webhdfs_setowner(struct visit *v)
{
	const char *owner = webhdfs_text(v, "owner");
	const char *group = webhdfs_text(v, "group");
	struct client_set_attr s = { .given = (owner ? GIVEN_UID : 0) |
					      (group ? GIVEN_GID : 0) };

	if (!s.given)
		webhdfs_throw(v, THROW_ILLEGAL_ARGUMENT,
			      "Both owner and group are empty.");
	else if (owner && !users_owner_id(v->api->users, owner, &s.uid))
		webhdfs_throw(v, THROW_IO,
			      "there is no user %s: make one with `acached "
			      "admin user add`, or give a number",
			      owner);
	else if (group && !users_group_id(v->api->users, group, &s.gid))
		webhdfs_throw(v, THROW_IO,
			      "there is no group %s on the face's host: make "
			      "it there, or give a number",
			      group);
	else
		change_attr(v, v->path, &s, webhdfs_done);
}

/* The time of the last access is not kept. */
void webhdfs_settimes(struct visit *v)
{
	const int64_t latest = INT64_MAX / 1000000;
	struct client_set_attr s = { .given = GIVEN_TIME };
	int64_t modified = -1, accessed;

	if (!webhdfs_number(v, "modificationtime", -1, latest, &modified) ||
	    !webhdfs_number(v, "accesstime", -1, INT64_MAX, &accessed))
		return;
	if (modified < 0) {
		files_find(v,
			   &(struct search){ .path = v->path, .access = W_OK },
			   on_checked);
		return;
	}
	s.mtime_ns = (uint64_t)modified * 1000000;
	change_attr(v, v->path, &s, webhdfs_done);
}

static void on_replicated(struct visit *v, int code,
			  const struct files_found *found)
{
	if (code && code != -ENOENT)
		webhdfs_fail(v, code);
	else
		webhdfs_boolean(v, !code && S_ISREG(found->attr.mode));
}

/* Hadoop's programs ask for 3 or 10 copies as a habit, which is no reason to
 * fill a cache with them: nothing changes. */
void webhdfs_setreplication(struct visit *v)
{
	const struct search s = { .path = v->path, .access = W_OK };
	int64_t copies;

	if (webhdfs_number(v, "replication", 1, INT16_MAX, &copies))
		files_find(v, &s, on_replicated);
}
