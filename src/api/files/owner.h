/*
 * What only the owner of an entry may do, or uid 0, whatever its permissions
 * say: the rules of chmod(2), chown(2) and the sticky bit.
 *
 * Each returns 0, -EPERM, or -EACCES for a user without the right to write; it
 * sets req->err, and req->denial if the entry is the cause.  `path` stays as
 * long as the visit.
 */
#pragma once

#include "api/request/request.h"

int owner_check(struct api_request *req, const struct attr *entry,
		const char *path);

/* `what` completes "only the superuser may". */
int owner_check_superuser(struct api_request *req, const char *what);

/* Whether the entry may lose its name in `dir`. */
int owner_check_sticky(struct api_request *req, const struct attr *dir,
		       const struct attr *entry, const char *path);

/* Takes set-group-ID out of `s` where the user is not of that group. */
int owner_check_attr(struct api_request *req, const struct attr *entry,
		     const char *path, struct client_set_attr *s);
