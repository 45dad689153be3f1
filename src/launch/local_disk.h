/* Finds a place for a cache on a disk of this host.  All functions block. */
#pragma once

#include "base/err.h"

enum disk_kind { DISK_LOCAL, DISK_MEMORY, DISK_NETWORK };

/* Examines `path`, or its nearest ancestor that exists.  For DISK_NETWORK, sets
 * *type to a name such as "NFS", unless `type` is NULL. */
enum disk_kind disk_kind_of(const char *path, const char **type);

/* Creates or checks the user's private directory PARENT/acached-UID.  The
 * caller frees *dir. */
int local_disk_use(char **dir, const char *parent, struct err *err) MUST_CHECK;
/* The same on the largest local disk, or if there is none, in memory. */
int local_disk_choose(char **dir, struct err *err) MUST_CHECK;
