/*
 * The users of the faces over HTTP in the tree, and their delegation tokens
 * (wire/users.h).  Secrets come sealed and stay so.
 *
 * A tree that never had a user has nothing of this, and keeps its format.
 * Pointers are into the arena, valid until the next apply.
 */

#pragma once

#include "core/namespace/namespace.h"

/* As USERS_REPLY has it. */
uint64_t namespace_users_change(const struct namespace *ns);

/* The user at *place, which is 0 for the first and moves on to the next; false
 * at the end. */
bool namespace_next_user(const struct namespace *ns, uint32_t *place,
			 struct user_info *out);

/* False: nobody has that name. */
bool namespace_user(const struct namespace *ns, schema_str name,
		    struct user_info *out);

/* When a token expires or has expired, in ms since 1970; 0: it is not there. */
uint64_t namespace_token(const struct namespace *ns, schema_str user,
			 uint64_t number);
