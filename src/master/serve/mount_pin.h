/*
 * Fixes an hf:// mount to one commit (base/hub_options.h).
 *
 * The commit is journalled among the mount's options.  No later change of the
 * options alters it, or the known names would be those of two commits.
 * The exception is hf.follow, after which `acached run` corrects those names.
 */
#pragma once

#include "core/namespace/namespace.h"

/* Zero it first. */
struct mount_pin {
	char commit[128], mtime[24]; /* empty until they are known */
	char previous[128]; /* with hf.follow, the commit that is mounted */
	struct mount_option *options; /* the caller frees this array */
};

bool mount_pin_follows(const struct mount_request *req);
/* Takes the pin of `mounted`, if it has one.  Fails if `req` names another
 * commit.  With hf.follow, it takes only a commit that `req` names. */
int mount_pin_keep(struct mount_pin *pin, const struct namespace *ns,
		   const struct mount_view *mounted,
		   const struct mount_request *req, struct err *err) MUST_CHECK;
/* Whether the storage's root must be looked up for mount_pin_take(). */
bool mount_pin_is_missing(const struct mount_pin *pin,
			  const struct mount_request *req);
void mount_pin_take(struct mount_pin *pin, const struct found *root);
/* Whether hf.follow has led to another commit. */
bool mount_pin_moves(const struct mount_pin *pin);
/* Returns the request's options with the pin, valid until the next call. */
schema_mount_option_array mount_pin_options(struct mount_pin *pin,
					    const struct mount_request *req);
