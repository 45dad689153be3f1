/*
 * The rotation of the cluster key and of the CA (doc/runbooks/keys.md).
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
 * `name` describes the process to the operator.  Unless `expires_ms` is 0,
 * `expiring` names a credential of the process that needs to be renewed
 * (runtime/secrets/validity.h). */
#define KEY_REPORT(F)          \
	F(str, name)           \
	F(u64_array, accepted) \
	F(u64, key)            \
	F(u64, authority)      \
	F(bool, enrolled)      \
	F(str, expiring)       \
	F(u64, expires_ms)

/* So many retired keys and CAs are remembered. */
#define KEYS_RETIRED_MAX 256

/* What a stored secret belongs to. */
enum secret_owner { SECRET_OF_MOUNT, SECRET_OF_USER, SECRET_OF_TOKEN };

/* The order of the key file or CA file decides what is new and what is old. */
enum key_stage { KEY_NEW = 1, KEY_ACTIVE, KEY_OLD, KEY_RETIRED };

/* A cluster key or a CA.  Only a CA that the leader has in its files has a
 * `name` and a `certificate` in PEM.  `expires_ms` is 0 for a derived CA. */
#define KEY_INFO(F)           \
	F(u64, id)            \
	F(bool, is_authority) \
	F(u32, stage)         \
	F(str, name)          \
	F(str, certificate)   \
	F(u64, expires_ms)

enum key_step {
	KEY_STEP_NONE,
	KEY_STEP_ADD,
	KEY_STEP_ACTIVATE,
	KEY_STEP_RETIRE
};

/*
 * Lists the leader's keys and CAs, and checks whether the cluster is ready for
 * a step of a rotation.  With KEY_STEP_NONE the leader checks the step that is
 * due, if any, and returns it in `step`.  `newest` is the newest key that the
 * caller has, or 0.
 *
 * With `perform`, the leader takes the step if nothing is in its way, or with
 * `force`, and sets `done`.  Repeating a step is harmless.
 * - KEY_STEP_ACTIVATE activates the newest key and CA.
 * - KEY_STEP_RETIRE retires the old ones.
 * Both encrypt the stored secrets with the active key, and count them in
 * `resealed`.
 *
 * `obstacles` describes the first of `n_obstacles`.  The step must also wait
 * for `wait_ms`.  The leader does not check the other masters: they must accept
 * `key` and `authority`.
 */
#define KEYS_REQUEST(F)  \
	F(u32, step)     \
	F(u64, newest)   \
	F(bool, perform) \
	F(bool, force)
#define KEYS_REPLY(F)            \
	F(key_info_array, items) \
	F(u64_array, retired)    \
	F(u32, step)             \
	F(u64, key)              \
	F(u64, authority)        \
	F(str_array, obstacles)  \
	F(u32, n_obstacles)      \
	F(u64, wait_ms)          \
	F(bool, done)            \
	F(u64, resealed)

/* Returns the keys and CAs of the master that is called. */
#define MASTER_KEYS_REQUEST(F) F(bool, all)
#define MASTER_KEYS_REPLY(F)   F(key_report, report)

#define KEY_LEADER_CALLS(C) C(110, keys, KEYS_REQUEST, KEYS_REPLY)
#define KEY_MEMBER_CALLS(C) \
	C(111, master_keys, MASTER_KEYS_REQUEST, MASTER_KEYS_REPLY)
