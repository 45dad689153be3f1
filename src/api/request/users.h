/*
 * The users of the faces, as `acached admin user` has made them, and names for
 * the numbers that own files.
 *
 * The master is asked every second whether they have changed, and at once for
 * one that is not known.  While it is away those that are known stay.
 */
#pragma once

#include "api/request/request.h"
#include "wire/users.h"

struct user {
	const char *name;
	uint32_t uid, gid;      /* uid 0 passes the permissions of all files */
	const uint32_t *groups; /* further ones */
	size_t n_groups;
	unsigned rights; /* USER_READ | ... */
	const char *access_key, *secret;
};

struct users *users_new(struct api *api);

enum users_by { USERS_BY_NAME, USERS_BY_KEY };

/* `user` stays as it is for as long as the visit lives.  -ENOENT: there is
 * none. */
typedef void (*users_fn)(struct api_request *req, int code,
			 const struct user *user);
void users_find(struct api_request *req, enum users_by by, const char *word,
		users_fn done);

/* `done` comes when the users are as the master has them now: for who has
 * reason to think that one has changed within the last second. */
void users_refresh(struct api_request *req, api_request_fn done);

/*
 * Sets req->claimed and req->user by the field Authorization: "Basic" with a
 * name or an access key and its secret, or "Bearer" with the cluster's key as
 * its file has it, which may do everything.  -ENOKEY: there is neither.
 * -EKEYREJECTED: it is wrong.
 */
void users_authenticate(struct api_request *req, api_request_fn done);

/* What follows `scheme` in the field Authorization; NULL: it has another. */
const char *users_credentials(const struct api_request *req,
			      const char *scheme);

bool user_is_in_group(const struct user *u, uint32_t gid);

/*
 * The name of an owner or a group: that of one of our users, else of an account
 * of this host, else the number in digits.  A user lends its name to a group if
 * its uid and gid are the same.  The name stays until the loop's next task.
 * None of these blocks.
 */
const char *users_owner_name(struct users *users, uint32_t uid);
const char *users_group_name(struct users *users, uint32_t gid);
/* The other way; false: nobody has that name. */
bool users_owner_id(struct users *users, const char *name, uint32_t *uid);
bool users_group_id(struct users *users, const char *name, uint32_t *gid);
