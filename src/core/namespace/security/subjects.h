/*
 * Queries for the join tokens and identities (wire/tokens.h) that the namespace
 * stores, and for the stored TLS policy.
 *
 * A subject is forgotten once no process can accept a certificate of it any
 * more, and SUBJECT_MARGIN_MS later.  A token that still admits hosts is never
 * forgotten.  So revocations do not accumulate, nor do the identities of hosts
 * that are gone.  Returned pointers point into the arena, and are valid until
 * the next namespace_apply().
 */

#pragma once

#include "core/namespace/namespace.h"

/* The use of a subject is journalled at most this often. */
#define SUBJECT_USE_MS (UINT64_C(24) * 3600 * 1000)
/* Covers SUBJECT_USE_MS and skewed clocks, and lets a late user of an expired
 * token be told that it has expired. */
#define SUBJECT_MARGIN_MS (7 * SUBJECT_USE_MS)

/* Must not be copied, because `info` points to `paths`. */
struct subject_view {
	struct subject_info info;
	schema_bytes sealed; /* a token's encrypted secret */
	uint64_t kept_ms;    /* it is not forgotten before this time */
	schema_bytes paths[TOKEN_PATHS_MAX];
};

/* Returns false if there is no such subject. */
bool namespace_subject(const struct namespace *ns, uint64_t id,
		       struct subject_view *out);
/* Gets the subject with the least id above `after`, or returns false. */
bool namespace_next_subject(const struct namespace *ns, uint64_t after,
			    struct subject_view *out);

/* Calls `each` with the id of every revoked subject. */
void namespace_each_revoked(const struct namespace *ns,
			    void (*each)(void *owner, uint64_t id),
			    void *owner);

/* Decides only whether a record may create a restricted token.  Connections
 * need TLS in any case. */
bool namespace_requires_tls(const struct namespace *ns);

/* Returns a number that changes with each revocation, and with
 * namespace_requires_tls().  Joins do not change it. */
uint64_t namespace_trust_change(const struct namespace *ns);

/* Returns principal.user for this user: a non-zero number that changes when the
 * user's keys do. */
uint64_t user_subject_id(const struct user_info *u);
