/*
 * Queries for the rotation of the cluster key (wire/keys.h), and for the
 * encrypted secrets that a rotation has to encrypt again.
 *
 * Returned pointers point into the arena, and are valid until the next
 * namespace_apply().
 */

#pragma once

#include "core/namespace/namespace.h"

/* All zero until the first rotation.  `keys` is always empty. */
struct key_rotation namespace_key_rotation(const struct namespace *ns);

/* Returns the key, or the CA, that the active one has replaced; 0 if that is
 * retired. */
uint64_t namespace_replaced_key(const struct namespace *ns, bool authority);

/* Returns a number that changes with namespace_key_rotation(). */
uint64_t namespace_keys_change(const struct namespace *ns);

/* Counts the delegation tokens that are valid at `now_ms`, and were issued
 * before the active key was activated. */
uint64_t namespace_tokens_of_old_keys(const struct namespace *ns,
				      uint64_t now_ms);

/* Zero it to start. */
struct secret_cursor {
	enum secret_owner owner;
	uint64_t after;
};

/* Calls `each` for the next batch of encrypted secrets, which may be empty.
 * Returns false after the last batch.  `secret->was` is not set. */
bool namespace_each_secret(
	const struct namespace *ns, struct secret_cursor *cursor,
	void (*each)(void *arg, const struct reseal_record *secret), void *arg);
