/* Implements acl_limits.h.  See acl(5), and section 6 of RFC 8881. */
#include "base/acl_limits.h"

#include <string.h>

/* A version, and then entries of a tag (2 bytes), rights (2) and an ID (4). */
enum { POSIX_HEAD = 4, POSIX_ENTRY = 8, POSIX_RIGHTS = 2 };
enum { TAG_USER = 2, TAG_OWNING_GROUP = 4, TAG_GROUP = 8 };

/* A count, and then entries of four words and a name in whole words. */
enum { NFS4_HEAD = 4, NFS4_ENTRY = 16 };
enum { NFS4_ALLOW = 0, NFS4_DENY = 1, NFS4_INHERIT_ONLY = 8 };

static uint32_t acl_limits_denying(uint32_t rights)
{
	return ACL_EXISTS | (rights & 077) << ACL_DENIED_SHIFT;
}

uint32_t acl_limits_of_posix(const unsigned char *acl, size_t len)
{
	uint32_t denied = 0;

	if (len <= POSIX_HEAD + 3 * POSIX_ENTRY)
		return 0;
	if ((len - POSIX_HEAD) % POSIX_ENTRY)
		return acl_limits_denying(077);
	for (size_t at = POSIX_HEAD; at < len; at += POSIX_ENTRY) {
		const uint32_t lacks = ~(uint32_t)acl[at + POSIX_RIGHTS] & 7;

		if (acl[at] == TAG_USER || acl[at] == TAG_GROUP)
			denied |= lacks * 011;
		else if (acl[at] == TAG_OWNING_GROUP)
			denied |= lacks << 3;
	}
	return acl_limits_denying(denied);
}

static uint32_t nfs4_word(const unsigned char *at)
{
	return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 |
	       (uint32_t)at[2] << 8 | at[3];
}

static bool nfs4_names(const unsigned char *entry, const char *who)
{
	return nfs4_word(entry + 12) == strlen(who) &&
	       memcmp(entry + NFS4_ENTRY, who, strlen(who)) == 0;
}

/* Reading, writing and executing, as mode bits of both the group and others. */
static uint32_t nfs4_rights(const unsigned char *entry)
{
	const uint32_t mask = nfs4_word(entry + 8);

	if (nfs4_word(entry + 4) & NFS4_INHERIT_ONLY)
		return 0;
	return (mask & 1 ? 044U : 0) | (mask & 2 ? 022U : 0) |
	       (mask & 0x20 ? 011U : 0);
}

/* The first entry that has a right decides.  Any member of either class may be
 * meant by a name, so a named denial counts, but a named grant does not. */
uint32_t acl_limits_of_nfs4(const unsigned char *acl, size_t len, uint32_t mode)
{
	uint32_t allowed = 0, denied = 0;
	bool has_names = false;

	for (size_t at = NFS4_HEAD; at < len;) {
		const unsigned char *entry = acl + at;
		uint32_t classes = 077;
		bool is_named = false;

		if (len - at < NFS4_ENTRY ||
		    nfs4_word(entry + 12) > len - at - NFS4_ENTRY)
			return acl_limits_denying(077);
		at += NFS4_ENTRY + ((nfs4_word(entry + 12) + 3) & ~3U);
		if (nfs4_names(entry, "OWNER@"))
			continue;
		if (nfs4_names(entry, "GROUP@"))
			classes = 070;
		else
			is_named = !nfs4_names(entry, "EVERYONE@");
		has_names |= is_named;
		if (nfs4_word(entry) == NFS4_DENY)
			denied |= nfs4_rights(entry) & classes;
		else if (nfs4_word(entry) == NFS4_ALLOW && !is_named)
			allowed |= nfs4_rights(entry) & classes & ~denied;
	}
	return has_names ? acl_limits_denying(mode & ~allowed) : 0;
}
