/*
 * ACLs as Hadoop writes and edits them, "user:bob:r--,default:group::r-x", over
 * the lists of core/acl.h.  Pure.
 */
#pragma once

#include "base/err.h"
#include "codec/text.h"
#include "core/acl.h"

enum acl_scope { SCOPE_ACCESS, SCOPE_DEFAULT, SCOPES };

/* A valid list, or with a `len` of 0 no default ACL.  Where an entry has no
 * access ACL, the list that its mode stands for does. */
struct acl_list {
	size_t len;
	unsigned char bytes[ACL_BYTES_MAX];
};

/* Names for numbers, and back; false: nobody has that name. */
struct acl_names {
	const char *(*name_of)(void *arg, bool group, uint32_t id);
	bool (*id_of)(void *arg, bool group, const char *name, uint32_t *id);
	void *arg;
};

/* "r-x" and so on, as R_OK | X_OK. */
bool acl_spec_permissions(const char *text, unsigned *bits);

void acl_spec_of_mode(struct acl_list *list, uint32_t mode);

/* Adds the entries that GETACLSTATUS shows, each followed by a NUL: those that
 * the mode does not tell, in Hadoop's order. */
void acl_spec_show(const struct acl_list lists[SCOPES],
		   const struct acl_names *names, struct text *out);

enum acl_edit {
	EDIT_SET,    /* replaces the lists of the scopes that the spec has */
	EDIT_MODIFY, /* adds or replaces entries */
	EDIT_REMOVE, /* removes entries, which have no permissions in the spec
		      */
	EDIT_REMOVE_DEFAULT,
	EDIT_REMOVE_ALL,
};

/*
 * Masks are computed where the spec has none, and a default ACL takes the
 * entries that it lacks from the access ACL.  The last two edits have no
 * `spec`. -EINVAL: it is malformed.  -EDOM: the result would be no valid ACL.
 */
int acl_spec_edit(struct acl_list lists[SCOPES], enum acl_edit edit,
		  const char *spec, const struct acl_names *names,
		  struct err *err) MUST_CHECK;
