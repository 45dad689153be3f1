/*
 * The part of an ACL that a mode can carry.
 *
 * The group bits of a file with an ACL are its mask, so its mode may promise
 * more than the ACL allows.  Its *limits* are the rights of the group and of
 * others that the ACL denies to at least one of them, whatever the mask is.
 * They lie above the type bits of a mode, and a chmod leaves them alone.
 *
 * A mode with limits may be shown, judged or stored without its ACL only after
 * acl_limited_mode().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define ACL_DENIED_SHIFT 16
#define ACL_DENIED       (077U << ACL_DENIED_SHIFT)
#define ACL_EXISTS       (1U << 22) /* an access ACL, beyond the mode */
#define ACL_PASSES_ON    (1U << 23) /* a directory's default ACL */
#define ACL_LIMITS       (ACL_DENIED | ACL_EXISTS | ACL_PASSES_ON)

/* These take an extended attribute as Linux shows it, and return 0 for an ACL
 * that says no more than a mode.  One that is malformed denies everything. */
uint32_t acl_limits_of_posix(const unsigned char *acl, size_t len);
/* An NFSv4 ACL has no mask, so only the rights in `mode` count as denied. */
uint32_t acl_limits_of_nfs4(const unsigned char *acl, size_t len,
			    uint32_t mode);

/* Returns the mode without its limits, and without the rights that they deny.
 * A named account may be among the others, so the mask applies to them too. */
static inline uint32_t acl_limited_mode(uint32_t mode)
{
	const uint32_t masked = mode & ACL_EXISTS ? ~mode >> 3 & 7 : 0;

	return mode &
	       ~(ACL_LIMITS | (mode & ACL_DENIED) >> ACL_DENIED_SHIFT | masked);
}

/* Whether an ACL with the limits `found` denies all that those of `mode` do. */
static inline bool acl_limits_hold(uint32_t mode, uint32_t found)
{
	return (found & ACL_EXISTS) && !(mode & ~found & ACL_DENIED);
}
