/*
 * POSIX access control lists, as Linux has them in extended attributes: a
 * version of 4 bytes, then entries of a tag (2 bytes), permissions (2) and an
 * id (4), all little-endian.  But for acl_is_valid(), a list has to be valid.
 */

#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ACL_ACCESS_NAME  "system.posix_acl_access"
#define ACL_DEFAULT_NAME "system.posix_acl_default"

#define ACL_HEAD_BYTES 4
#define ACL_BYTES_MAX  (ACL_HEAD_BYTES + 1024 * 8)

bool acl_is_valid(const unsigned char *acl, size_t len);
/* Whether it says more than a mode can. */
bool acl_is_extended(size_t len);

/* The nine bits of a mode that it stands for. */
uint32_t acl_mode(const unsigned char *acl, size_t len);
/* Changes it as chmod(2) does: the bits of the group are its mask. */
void acl_set_mode(unsigned char *acl, size_t len, uint32_t mode);
