/*
 * The WebHDFS operations that check access and set the permissions, owner,
 * times and replication of an entry.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/request/users.h"
#include "api/webhdfs/operations.h"
#include "show/acl_spec.h"

static void on_checked(struct api_request *req, int code,
		       const struct files_found *)
{
	if (webhdfs_is_found(req, code))
		webhdfs_done(req, 0);
}

void webhdfs_checkaccess(struct api_request *req)
{
	const char *action = webhdfs_required(req, "fsaction");
	struct files_query s = { .path = req->path };

	if (!action)
		return;
	if (acl_spec_permissions(action, &s.access))
		files_find(req, &s, on_checked);
	else
		webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
			      "Invalid value for webhdfs parameter "
			      "\"fsaction\": Invalid value: \"%s\" does not "
			      "belong to the domain [r-][w-][x-]",
			      action);
}

void webhdfs_setpermission(struct api_request *req)
{
	struct client_set_attr s = { .given = GIVEN_MODE, .mode = 0755 };

	if (webhdfs_octal(req, "permission", &s.mode))
		change_attr(req, req->path, &s, webhdfs_done);
}

static void set_owner(struct api_request *req, int code)
{
	const char *owner = webhdfs_text(req, "owner");
	const char *group = webhdfs_text(req, "group");
	struct client_set_attr s = { .given = (owner ? GIVEN_UID : 0) |
					      (group ? GIVEN_GID : 0) };

	if (code)
		webhdfs_fail(req, code);
	else if (!s.given)
		webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
			      "Both owner and group are empty.");
	else if (owner && !users_owner_id(req->api->users, owner, &s.uid))
		webhdfs_throw(req, THROW_IO,
			      "there is no user %s; create it with `acached "
			      "admin user add`, or use a numeric ID",
			      owner);
	else if (group && !users_group_id(req->api->users, group, &s.gid))
		webhdfs_throw(req, THROW_IO,
			      "there is no group %s on the gateway's host; "
			      "create it there, or use a numeric ID",
			      group);
	else
		change_attr(req, req->path, &s, webhdfs_done);
}

/* A name may be that of a user who was added since the last poll. */
void webhdfs_setowner(struct api_request *req)
{
	users_refresh(req, set_owner);
}

/* The access time is validated but not stored. */
void webhdfs_settimes(struct api_request *req)
{
	const int64_t latest = INT64_MAX / 1000000;
	struct client_set_attr s = { .given = GIVEN_TIME };
	int64_t modified = -1, accessed;

	if (!webhdfs_number(req, "modificationtime", -1, latest, &modified) ||
	    !webhdfs_number(req, "accesstime", -1, INT64_MAX, &accessed))
		return;
	if (modified < 0) {
		files_find(req,
			   &(struct files_query){ .path = req->path,
						  .access = W_OK },
			   on_checked);
		return;
	}
	s.mtime_ns = (uint64_t)modified * 1000000;
	change_attr(req, req->path, &s, webhdfs_done);
}

static void on_replicated(struct api_request *req, int code,
			  const struct files_found *found)
{
	if (code && code != -ENOENT)
		webhdfs_fail(req, code);
	else
		webhdfs_boolean(req, !code && S_ISREG(found->attr.mode));
}

/* Succeeds without changing anything.  Hadoop programs routinely request 3 or
 * 10 replicas, which would only waste cache space. */
void webhdfs_setreplication(struct api_request *req)
{
	const struct files_query s = { .path = req->path, .access = W_OK };
	int64_t copies;

	if (webhdfs_number(req, "replication", 1, INT16_MAX, &copies))
		files_find(req, &s, on_replicated);
}
