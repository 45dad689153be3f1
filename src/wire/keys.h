/*
 * The rotation of the cluster key and of the CA (doc/keys.md).
 *
 * Keys and CAs are named by 64-bit ids, which are no secrets.
 */

#pragma once

/* The active cluster key and CA, and the retired ones.  `keys` are the cluster
 * keys that the leader accepts; the journal does not store those. */
#define KEY_ROTATION(F)       \
	F(u64, key)           \
	F(u64, authority)     \
	F(u64_array, retired) \
	F(u64_array, keys)

/* The keys and CAs that a process accepts, and those that it uses itself.  An
 * `enrolled` process has a certificate from a master, and no cluster key.
 * `name` describes the process to the operator. */
#define KEY_REPORT(F)          \
	F(str, name)           \
	F(u64_array, accepted) \
	F(u64, key)            \
	F(u64, authority)      \
	F(bool, enrolled)
