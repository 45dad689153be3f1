/*
 * Principals, and the calls that issue, distribute and revoke credentials.
 *
 * doc/operators/security.md describes the model.  wire/call_access.h says which
 * roles may make each call.
 */

#pragma once

#include "wire/schema.h"

enum principal_role {
	PRINCIPAL_ADMIN = 1, /* holds the cluster key */
	PRINCIPAL_WORKER,
	PRINCIPAL_CLIENT,
	PRINCIPAL_USER,
	/* Has proved a token or a user's secret, and may only call `enroll`. */
	PRINCIPAL_ENROLLING,
};

/*
 * The authenticated party at the other end of a connection, and its rights.
 *
 * - `role`: an enum principal_role.
 * - `name`: of the identity, token or user.
 * - `identity`, `token`: the enrolled identity, and the token that it joined
 *   by.  Either may be 0.  Revoking either one ends the credential.
 * - `paths`: a client may access only these paths and their descendants.  Empty
 *   means all.
 * - `has_uid`: file modes and ACLs apply, for `uid`, `gid` and `groups`.  For a
 *   user, the master takes these three from its current account instead.
 * - `user`: for a user, a number that changes when its keys do.  Otherwise 0.
 * - `users_change`: users_reply.change when the credential was issued.
 * - `has_mount_group`: for a program on a mountpoint with -o mount_group, modes
 *   and ACLs count as that mountpoint shows them (core/mount_group.h).
 * - `checks_root`: the program has uid 0 but no capabilities, so modes apply.
 * - `gateway`: a worker that may also make the calls of the gateways and the
 *   web UI.  Release 0.3.0 takes it for a plain worker.
 *
 * Tickets and private ids are hashes of PRINCIPAL_HASHED, on which all releases
 * must agree.  So new fields go after it.
 */
#define PRINCIPAL_HASHED(F)      \
	F(u32, role)             \
	F(str, name)             \
	F(u64, identity)         \
	F(u64, token)            \
	F(bytes_array, paths)    \
	F(bool, read_only)       \
	F(bool, has_uid)         \
	F(u32, uid)              \
	F(u32, gid)              \
	F(u32_array, groups)     \
	F(u64, user)             \
	F(u64, users_change)     \
	F(bool, has_mount_group) \
	F(u32, mount_group)      \
	F(bool, checks_root)
#define PRINCIPAL(F) PRINCIPAL_HASHED(F) F(bool, gateway)

/*
 * Everything that a process needs to verify its peers without a master.
 *
 * - `version`: differs whenever another field does, and is never 0.
 * - `tls_required`: always set, for processes of 0.9.0 and earlier.
 * - `authorities`: the trusted CA certificates, in DER.
 * - `revoked`: the ids of revoked tokens and identities.
 * - `users`: principal.user of each user, as of `users_change`.
 * - `ticket_keys`: for administrators and workers only.  The first makes new
 *   tickets, and all are accepted.
 * - `grace_ms`: the leader's cluster.credential-grace.
 * - `keys`: the state of key rotation.
 */
#define TRUST(F)                    \
	F(u64, version)             \
	F(bool, tls_required)       \
	F(bytes_array, authorities) \
	F(u64_array, revoked)       \
	F(u64_array, users)         \
	F(u64, users_change)        \
	F(bytes_array, ticket_keys) \
	F(u64, grace_ms)            \
	F(key_rotation, keys)

/* Returns the trust state when its version differs from `known`, or after
 * `wait_ms`.  If nothing has changed, only the version is set. */
#define TRUST_REQUEST(F) F(u64, known) F(u32, wait_ms) F(key_report, report)
#define TRUST_REPLY(F)   F(trust_state, trust)

/*
 * Issues a certificate for `public_key`.
 *
 * - An enrolling caller gets the rights of its token or user.  With `join`, a
 *   token's holder becomes a new identity called `name`.
 * - Any other caller gets its own rights again, which renews its credential.
 * - With `narrow`, the certificate is for a program on the caller's host.  It
 *   has the `paths`, `read_only`, `uid`, `gid`, `groups` and `mount_group` of
 *   `to`, as far as they do not exceed the caller's own rights.  It can be
 *   neither renewed nor narrowed.  It keeps the caller's `user`.  An
 *   administrator can only narrow.
 *
 * `chain` is the certificate and then its issuers, in DER.  `now_ms` is the
 * master's clock.
 */
#define ENROLL_REQUEST(F)    \
	F(origin, origin)    \
	F(bytes, public_key) \
	F(bool, join)        \
	F(str, name)         \
	F(bool, narrow)      \
	F(principal, to)
#define ENROLL_REPLY(F)       \
	F(bytes_array, chain) \
	F(trust_state, trust) \
	F(u64, now_ms)

enum ticket_right { TICKET_READ = 1, TICKET_WRITE };

/* A ticket (security/ticket.h) to read the version `id`, or to write the file
 * whose ino is `id`.  `mac` is 0 if there is none.  `denied` then means that
 * the caller may see the file, but lacks the enum ticket_right `right`. */
#define TICKET(F) F(u64, id) F(u32, right) F(u64, mac) F(bool, denied)

/* Fills in `mac` or `denied` of up to 1,000 tickets for the caller. */
#define TICKETS_REQUEST(F) F(ticket_array, tickets)
#define TICKETS_REPLY(F)   F(ticket_array, tickets)

/* Call numbers 80 to 89 are reserved for this table. */
#define SECURITY_CALLS(C)                           \
	C(80, trust, TRUST_REQUEST, TRUST_REPLY)    \
	C(81, enroll, ENROLL_REQUEST, ENROLL_REPLY) \
	C(82, tickets, TICKETS_REQUEST, TICKETS_REPLY)

struct principal;

/* The principal of every holder of the cluster key. */
extern const struct principal principal_admin;

/* Returns "admin", "worker", "client", "user" or "enrolling". */
const char *principal_role_name(enum principal_role role);

/* Encodes the fields of PRINCIPAL_HASHED. */
void principal_put_hashed(msgpack_packer *out, const struct principal *m);

/* Whether masters and workers must check this principal's access to files. */
bool principal_is_restricted(const struct principal *p);
