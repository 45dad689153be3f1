/*
 * Validates POSIX access control lists, and converts between them and mode
 * bits.
 *
 * ACLs have the format of Linux's extended attributes: a 4-byte version, then
 * entries with a tag (2 bytes), permissions (2) and an id (4), all
 * little-endian.  Every function except acl_is_valid() requires a valid ACL.
 */

#pragma once

#include <stddef.h>
#include <stdint.h>

#define ACL_ACCESS_NAME  "system.posix_acl_access"
#define ACL_DEFAULT_NAME "system.posix_acl_default"

#define ACL_HEAD_BYTES 4
#define ACL_BYTES_MAX  (ACL_HEAD_BYTES + 1024 * 8)

bool acl_is_valid(const unsigned char *acl, size_t len);
/* Returns true if an ACL of this length holds more than mode bits can
 * express. */
bool acl_is_extended(size_t len);

/* Returns the nine permission bits that correspond to the ACL. */
uint32_t acl_mode(const unsigned char *acl, size_t len);
/* Returns permission bits that allow nobody more than the ACL does. */
uint32_t acl_safe_mode(const unsigned char *acl, size_t len);
/* Updates the ACL as chmod(2) does: the group bits set its mask. */
void acl_set_mode(unsigned char *acl, size_t len, uint32_t mode);
