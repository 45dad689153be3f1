/*
 * Queries for the gateways' user accounts and delegation tokens (wire/users.h),
 * which are stored in the namespace.
 *
 * Secrets arrive encrypted and are stored that way.  A namespace that has never
 * had a user keeps its older format.  Returned pointers point into the arena,
 * and are valid until the next namespace_apply().
 */

#pragma once

#include "core/namespace/namespace.h"

/* Returns the version number of the user list; see `change` in USERS_REPLY. */
uint64_t namespace_users_change(const struct namespace *ns);

/* Iterates over the users. *place is 0 to start.  Returns false at the end. */
bool namespace_next_user(const struct namespace *ns, uint32_t *place,
			 struct user_info *out);

/* Returns false if there is no such user. */
bool namespace_user(const struct namespace *ns, schema_str name,
		    struct user_info *out);

/* Returns a token's expiry time in ms since 1970, which may be in the past, or
 * 0 if the token does not exist. */
uint64_t namespace_token(const struct namespace *ns, schema_str user,
			 uint64_t number);

/* Returns the number of the token that was issued last, or 0. */
uint64_t namespace_last_token(const struct namespace *ns);

/* Counts the tokens numbered up to `up_to` that are valid at `now_ms`. */
uint64_t namespace_count_tokens(const struct namespace *ns, uint64_t up_to,
				uint64_t now_ms);
