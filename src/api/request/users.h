/*
 * The users of the gateways and the web UI, which `acached admin user` creates,
 * and the mapping between names and the numeric owners of files.
 *
 * The user list is cached.  The master is polled for changes every second, and
 * immediately when a user is not found.  While the master is unreachable, the
 * cached users remain valid.  If it refuses this process, as after the
 * revocation of its token, they are dropped, and so every request is refused.
 */
#pragma once

#include "api/request/request.h"
#include "wire/users.h"

struct user {
	const char *name;
	uint32_t uid, gid;      /* uid 0 bypasses all file permissions */
	const uint32_t *groups; /* supplementary groups */
	size_t n_groups;
	unsigned rights; /* USER_READ | ... */
	const char *access_key, *secret;
};

struct users *users_new(struct api *api);
/* The state for another loop, which shares the cached list of `first`. */
struct users *users_share(struct users *first, struct api *api);

enum users_by { USERS_BY_NAME, USERS_BY_KEY };

/* `user` is a copy that is valid as long as the request.  -ENOENT: no user has
 * that name or access key. */
typedef void (*users_fn)(struct api_request *req, int code,
			 const struct user *user);
void users_find(struct api_request *req, enum users_by by, const char *word,
		users_fn done);

/* Reloads the user list from the master, then calls `done`.  Use it if a user
 * may have changed since the last poll. */
void users_refresh(struct api_request *req, api_request_fn done);

/*
 * Sets req->claimed and req->user from the Authorization header.  "Basic" takes
 * a user name or an access key, and the secret.  "Bearer" takes the cluster key
 * as written in its file, and grants all rights, unless this process has only a
 * token.
 *
 * -ENOKEY: neither scheme is present.  -EKEYREJECTED: wrong credentials.
 * -EACCES: this process cannot check them.  ERR_THROTTLED: see attempts.h.
 */
void users_authenticate(struct api_request *req, api_request_fn done);

/* The text after `scheme` in the Authorization header; NULL if the header is
 * missing or has another scheme. */
const char *users_credentials(const struct api_request *req,
			      const char *scheme);

enum users_keys { USERS_KEYS_WEBHDFS, USERS_KEYS_FORMS, USERS_KEYS_KINDS };

/* Gets the keys for signatures that are valid at every gateway.  The active one
 * signs, and all verify.  Wipe them after use. */
void users_signing_keys(const struct api *api, enum users_keys kind,
			struct keyring *out);

bool user_is_in_group(const struct user *u, uint32_t gid);

/*
 * Return the name of a uid or gid: that of an acached user, else that of a user
 * or group of this host, else the number in decimal.  An acached user whose uid
 * equals its gid also names that group.  The name is valid until the loop runs
 * its next task.  These functions, and the next two, never block.
 */
const char *users_owner_name(struct users *users, uint32_t uid);
const char *users_group_name(struct users *users, uint32_t gid);
/* The reverse mapping.  Return false if the name is unknown.  Call
 * users_refresh() first, since the user may be new. */
bool users_owner_id(struct users *users, const char *name, uint32_t *uid);
bool users_group_id(struct users *users, const char *name, uint32_t *gid);
