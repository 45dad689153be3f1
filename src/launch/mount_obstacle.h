/* Finds out what keeps this process from mounting FUSE, for error messages. */
#pragma once

#include "base/err.h"

/* Fails, with a remedy, unless /dev/fuse can be opened. */
int mount_obstacle_check_device(struct err *err) MUST_CHECK;

/* `refusal` is the error message of fuse_mount_attach().  If AppArmor or a
 * container has caused it, returns a clause with that cause and a remedy.
 * Otherwise returns NULL.  Call it before entering a user namespace. */
const char *mount_obstacle_of(const char *refusal);

/* What the administrator must do if a user namespace is refused with `code`. */
const char *mount_obstacle_namespace_fix(int code);
