/*
 * Decides which principal a certificate is issued for.
 *
 * A caller's certificate or pre-shared key only says who it is.  Its rights
 * always come from the namespace, so a renewal picks up changes, and fails
 * after a revocation.  No function here does I/O.
 */
#pragma once

#include "core/namespace/security/subjects.h"

#define RIGHTS_GROUPS_MAX 1024 /* of a local program */

/* Must not be copied.  It points into itself and into the namespace, and is
 * valid until the next record is applied. */
struct rights {
	struct principal principal;
	struct subject_view subject; /* if principal.token is set */

	/* private */
	char id_text[17];
	schema_bytes paths[TOKEN_PATHS_MAX];
};

/*
 * Gets the current rights of the caller's identity, token or user.
 *
 * Errors:
 * - -EKEYREVOKED: it was revoked, or the user's keys have changed.
 * - -EKEYEXPIRED: the caller enrolls with a token that has expired.
 * - -ENOENT: the identity or token has been forgotten.
 * - -EACCES: the caller has a narrowed certificate, or is a user without
 * rights.
 */
int rights_of(struct rights *out, const struct namespace *ns,
	      const struct principal *caller, uint64_t now_ms,
	      struct err *err) MUST_CHECK;

/* Reduces the rights to those of a local program (ENROLL_REQUEST).  The result
 * also points into `to`.  Fails with -EACCES if none would be left. */
int rights_narrow(struct rights *r, const struct principal *to,
		  struct err *err) MUST_CHECK;
