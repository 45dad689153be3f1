/* Limits the mode of a new entry.  See stored_acls.h. */
#pragma once

struct create_record;
struct loader;

/* Call after the precheck.  Makes the entry private if its directory's default
 * ACL is unknown. */
void stored_acls_limit_mode(struct loader *l, struct create_record *r);
