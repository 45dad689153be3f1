/*
 * Fixes an hf:// mount to one commit (base/hub_options.h).
 *
 * The commit is journalled among the mount's options.  No later change of the
 * options alters it, or the known names would be those of two commits.
 */
#pragma once

#include "core/namespace/namespace.h"

/* Zero it first. */
struct mount_pin {
	char commit[128], mtime[24];  /* empty until they are known */
	struct mount_option *options; /* the caller frees this array */
};

/* Takes the pin of `mounted`, if it has one.  Fails if `req` names another
 * commit. */
int mount_pin_keep(struct mount_pin *pin, const struct namespace *ns,
		   const struct mount_view *mounted,
		   const struct mount_request *req, struct err *err) MUST_CHECK;
/* Whether the storage's root must be looked up for mount_pin_take(). */
bool mount_pin_is_missing(const struct mount_pin *pin,
			  const struct mount_request *req);
void mount_pin_take(struct mount_pin *pin, const struct found *root);
/* Returns the request's options with the pin, valid until the next call. */
schema_mount_option_array mount_pin_options(struct mount_pin *pin,
					    const struct mount_request *req);
