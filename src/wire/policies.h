/*
 * Path policies (pin, TTL, quota, replication and write type), and the call
 * that sets them.
 *
 * Identifiers call a policy a "rule".
 */

#pragma once

/*
 * The effective policies of a file or directory, whether set on its own path or
 * inherited.  All zeros means that there are none.
 *
 * - `pinned`: never evict it.
 * - `tiers`: keep it in one of these tiers (enum rule_tiers); 0 means any.
 * - `min`: the minimum number of replicas; 0 means the default.
 * - `max`: the maximum number of replicas; 0 means no limit.
 * - `never`: do not cache it.
 * - `ttl_end_ms`: when its cached data expires, in ms since 1970; 0 means
 *   never.
 * - `ttl_delete`: on expiry, also remove entries that exist only in the cache.
 * - `quota`: the cache bytes, over all workers, that everything below the
 *   directory `quota_dir` may use; 0 means no limit.
 * - `write_type`: an enum write_type.
 * - `partial`: its pin did not fit into the cache, so workers keep only a part
 *   of the files.  `pinned` is then false, since a worker of 0.9.0 would fill
 *   its whole cache with them.
 */
#define RULES(F)            \
	F(bool, pinned)     \
	F(u32, tiers)       \
	F(u32, min)         \
	F(u32, max)         \
	F(bool, never)      \
	F(u64, ttl_end_ms)  \
	F(bool, ttl_delete) \
	F(u64, quota_dir)   \
	F(u64, quota)       \
	F(u32, write_type)  \
	F(bool, partial)

/* The kinds of policy.  For each kind, the most specific path wins. */
enum rule_kind {
	RULE_PIN,
	RULE_REPLICAS,
	RULE_TTL,
	RULE_QUOTA,
	RULE_WRITE_TYPE,
	RULE_KINDS
};

/* Bits of set_rule_request.given. */
enum rule_given {
	GIVEN_PIN = 1, /* pinned, tiers, partial */
	GIVEN_MIN = 2,
	GIVEN_MAX = 4, /* max, never */
	GIVEN_TTL = 8, /* ttl_end_ms, ttl_delete */
	GIVEN_QUOTA = 16,
	GIVEN_WRITE_TYPE = 32
};

/* Bits of rules.tiers, by enum tier. */
enum rule_tiers { IN_MEMORY = 2, IN_SSD = 4, IN_HDD = 8 };

/* Whether a leader has measured the space of a partial pin.  That of release
 * 0.10.0 never does.  While it is counting, its figures are preliminary. */
enum pin_count { PIN_UNCOUNTED, PIN_COUNTING, PIN_COUNTED };

/*
 * Sets a policy on `path` and everything below it, including entries that
 * appear later.  For each kind of policy, the one on the most specific path
 * wins.  `given` (enum rule_given) selects the fields of `rules` to set, and a
 * value of zero clears the policy.  `ttl_ms` gives the TTL relative to now, in
 * place of rules.ttl_end_ms.  The reply has the resulting effective policies.
 *
 * The leader decides whether a pin is `partial`.  It then replies with the
 * cache space that the pin `needs`, the most that it `keeps`, and the number of
 * other partial pins `sharing` that space.  After a pin, `exceptions` has some
 * of the `n_exceptions` excluded paths below it.  After an unpin, it has the
 * pins.
 *
 * Fails with -ENOENT if the path does not exist, and with -EINVAL or -ENOSPC
 * and an explanation if the policy cannot be applied.  A pin also fails with
 * the error of a listing that it needs.
 */
#define SET_RULE_REQUEST(F) \
	F(origin, origin)   \
	F(bytes, path)      \
	F(u32, given)       \
	F(rules, rules)     \
	F(u64, ttl_ms)
#define SET_RULE_REPLY(F)          \
	F(rules, rules)            \
	F(u64, needs)              \
	F(u64, keeps)              \
	F(u32, sharing)            \
	F(bytes_array, exceptions) \
	F(u32, n_exceptions)
