/*
 * Checks operations that only the owner of an entry, or uid 0, may perform,
 * whatever its permission bits: chmod, chown, and removal from a sticky
 * directory.  It applies core/ownership.h to the user of an HTTP request.
 *
 * Each function returns 0, -EPERM, or -EACCES if the user lacks the right
 * USER_WRITE.  A failure sets req->err, and also req->denial if the entry is
 * the cause.  `path` must be valid as long as the request.
 */
#pragma once

#include "api/request/request.h"

int owner_check(struct api_request *req, const struct attr *entry,
		const char *path);

/* `what` completes the message "only the superuser may ...". */
int owner_check_superuser(struct api_request *req, const char *what);

/* Checks that the entry may be removed from `dir`, renamed or replaced. */
int owner_check_sticky(struct api_request *req, const struct attr *dir,
		       const struct attr *entry, const char *path);

/* Clears set-group-ID in `s` if the user is not in the file's group. */
int owner_check_attr(struct api_request *req, const struct attr *entry,
		     const char *path, struct client_set_attr *s);
