/*
 * The mount options that give modes to entries for which the storage reports
 * none.  The directory mode is also that of the mount's root.  The mount's
 * umask applies afterwards.  Both options need FORMAT_0_9.
 */
#pragma once

#include "wire/messages.h"

#define FILE_MODE_OPTION "acached.file-mode"
#define DIR_MODE_OPTION  "acached.dir-mode"

struct mount_modes {
	uint32_t file, dir; /* without type bits */
};

#define MOUNT_MODES_DEFAULT ((struct mount_modes){ .file = 0644, .dir = 0755 })

/* Whether it is one of the two options. */
bool mount_modes_has_key(const schema_str *key);

/* Applies such an option.  If its value is invalid, changes nothing and returns
 * a description of the valid ones.  Otherwise returns NULL. */
const char *mount_modes_read(struct mount_modes *m,
			     const struct mount_option *o);

struct mount_modes mount_modes_of(const schema_mount_option_array *options);
