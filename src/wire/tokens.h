/*
 * The calls with which an administrator manages join tokens and identities, and
 * requires TLS (doc/operators/tokens.md).  The delegation tokens of
 * wire/users.h are unrelated.
 *
 * A *subject* is a token, or an identity that has joined by a token.  Both have
 * their ids in one space of random, non-zero numbers.
 */

#pragma once

#include "wire/schema.h"

#define TOKENS_MAX           10000
#define IDENTITIES_MAX       50000
#define TOKEN_IDENTITIES_MAX 10000 /* per token */
#define WORKER_IDENTITIES    10000 /* reserved for workers */
#define TOKEN_PATHS_MAX      32
#define TOKEN_PATHS_BYTES    4096 /* of all paths together */
#define SUBJECT_NAME_MAX     128  /* bytes */

/* The purpose string for encrypting tokens' secrets (runtime/secrets/secret.h).
 * The encryption context is the token's id as 16 hexadecimal digits. */
#define TOKEN_SEAL_PURPOSE "tokens"

/*
 * A subject.  An identity has the role and the rights of its token.  Times are
 * in ms since 1970, by the leader's clock.
 *
 * - `token`: the token by which an identity joined; 0 for a token.
 * - `role`: PRINCIPAL_WORKER or PRINCIPAL_CLIENT.
 * - `expires_ms`: when a token stops admitting hosts; 0: never.
 * - `used_ms`: when it last got a certificate, to within a day; 0: never.
 * - `revoked_ms`: 0 unless it was revoked.
 * - `identities`: how many have joined by this token.
 * - `worker`: the id of the worker that has registered as this identity, or 0.
 * - `provisioner`: a client that may also set quotas strictly below its paths.
 * - `writable`: exceptions to `read_only`; bit i stands for paths[i].  The most
 *   specific path wins.  Release 0.3.0 thus reads such a token as read-only.
 * - `gateway`: a worker whose host may also run the gateways and the web UI.
 */
#define SUBJECT_INFO(F)       \
	F(u64, id)            \
	F(u64, token)         \
	F(u32, role)          \
	F(str, name)          \
	F(bytes_array, paths) \
	F(bool, read_only)    \
	F(u64, created_ms)    \
	F(u64, expires_ms)    \
	F(u64, used_ms)       \
	F(u64, revoked_ms)    \
	F(u32, identities)    \
	F(u32, worker)        \
	F(bool, provisioner)  \
	F(u32, writable)      \
	F(bool, gateway)

/*
 * Creates a token with the role, name and rights of `subject`.  It
 * expires after `ttl_ms`, or never if that is 0.  `text` is the token as a host
 * is given it (security/token.h).  `masters` are the addresses in it, as a
 * comma-separated list; the request may override them.
 *
 * Fails with -EDQUOT if there are already TOKENS_MAX tokens.
 */
#define CREATE_TOKEN_REQUEST(F)  \
	F(origin, origin)        \
	F(subject_info, subject) \
	F(u64, ttl_ms)           \
	F(str, masters)
#define CREATE_TOKEN_REPLY(F)    \
	F(subject_info, subject) \
	F(str, text)             \
	F(str, masters)

/* Lists the tokens or the identities whose ids are above `after`, in the order
 * of their ids.  `more` is set if they did not all fit. */
#define SUBJECTS_REQUEST(F) F(bool, identities) F(u64, after)
#define SUBJECTS_REPLY(F)   F(subject_info_array, subjects) F(bool, more)

/* Revokes an identity, or a token with all its identities.  `subject` is how it
 * was before.  `workers` have left the worker set.  Only they have the data of
 * `unpersisted_files`; with `partial`, that count was cut short.  Fails with
 * -ENOENT if there is no such subject. */
#define REVOKE_REQUEST(F) \
	F(origin, origin) \
	F(u64, id)        \
	F(bool, identity)
#define REVOKE_REPLY(F)           \
	F(subject_info, subject)  \
	F(u32_array, workers)     \
	F(u64, unpersisted_files) \
	F(u64, unpersisted_bytes) \
	F(bool, partial)

enum tls_action { TLS_STATUS, TLS_REQUIRE, TLS_ALLOW_OLD };

#define TLS_ALLOW_OLD_REFUSAL                                             \
	"processes without TLS can no longer be admitted: upgrade those " \
	"of releases 0.1.0 and 0.2.0 to this release"

/*
 * Reports that TLS is required (`action` is an enum tls_action).  TLS_REQUIRE
 * also stores that.  TLS_ALLOW_OLD fails with -EPERM.  `force` is ignored, and
 * `old` and `n_old` are empty.
 */
#define TLS_POLICY_REQUEST(F) \
	F(origin, origin)     \
	F(u32, action)        \
	F(bool, force)
#define TLS_POLICY_REPLY(F) \
	F(bool, required)   \
	F(str_array, old)   \
	F(u32, n_old)

/* Call numbers 100 to 103. */
#define TOKEN_CALLS(C)                                                 \
	C(100, create_token, CREATE_TOKEN_REQUEST, CREATE_TOKEN_REPLY) \
	C(101, subjects, SUBJECTS_REQUEST, SUBJECTS_REPLY)             \
	C(102, revoke, REVOKE_REQUEST, REVOKE_REPLY)                   \
	C(103, tls_policy, TLS_POLICY_REQUEST, TLS_POLICY_REPLY)

struct subject_info;

/* Validates the role, name and rights.  Returns an error message, or NULL if
 * they are valid. */
const char *subject_validate_token(const struct subject_info *s);
bool subject_name_ok(schema_str name);
/* Returns "worker", "gateway", "client" or "provisioner". */
const char *subject_role_name(const struct subject_info *s);
/* Whether it has paths or is read-only. */
bool subject_is_scoped(const struct subject_info *s);
/* Whether it can change nothing at all. */
bool subject_is_read_only(const struct subject_info *s);
bool subject_path_is_read_only(const struct subject_info *s, size_t i);
