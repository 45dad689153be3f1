/*
 * Formats and edits POSIX ACLs (core/acl.h) in Hadoop's text syntax, such as
 * "user:bob:r--,default:group::r-x".  No I/O.
 */
#pragma once

#include "base/err.h"
#include "codec/text.h"
#include "core/acl.h"

enum acl_scope { SCOPE_ACCESS, SCOPE_DEFAULT, SCOPES };

/* A valid binary ACL.  A `len` of 0 means that there is no default ACL.  A file
 * without an access ACL is represented by the ACL equivalent to its mode. */
struct acl_list {
	size_t len;
	unsigned char bytes[ACL_BYTES_MAX];
};

/* Maps user and group IDs to names and back.  id_of() returns false for an
 * unknown name. */
struct acl_names {
	const char *(*name_of)(void *arg, bool group, uint32_t id);
	bool (*id_of)(void *arg, bool group, const char *name, uint32_t *id);
	void *arg;
};

/* Parses a string such as "r-x" into R_OK | X_OK; false if it is malformed. */
bool acl_spec_permissions(const char *text, unsigned *bits);

void acl_spec_of_mode(struct acl_list *list, uint32_t mode);

/* Appends the entries that GETACLSTATUS returns, in Hadoop's order and each
 * followed by a NUL.  Entries that the mode already expresses are omitted. */
void acl_spec_show(const struct acl_list lists[SCOPES],
		   const struct acl_names *names, struct text *out);

enum acl_edit {
	EDIT_SET,    /* replaces the ACL of each scope in the spec */
	EDIT_MODIFY, /* adds or replaces entries */
	EDIT_REMOVE, /* removes entries; the spec has no permissions */
	EDIT_REMOVE_DEFAULT,
	EDIT_REMOVE_ALL,
};

/*
 * Applies an edit.  The mask is recomputed unless the spec sets it, and a
 * default ACL copies missing required entries from the access ACL.  `spec` is
 * NULL for EDIT_REMOVE_DEFAULT and EDIT_REMOVE_ALL.
 *
 * Returns -EINVAL if `spec` is malformed, and -EDOM if the result would not be
 * a valid ACL.
 */
int acl_spec_edit(struct acl_list lists[SCOPES], enum acl_edit edit,
		  const char *spec, const struct acl_names *names,
		  struct err *err) MUST_CHECK;
