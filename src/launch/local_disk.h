/* Finds a place for a cache on a disk of this host.  All functions block. */
#pragma once

#include "base/err.h"

/* The default of --cache-dir. */
#define LOCAL_DISK_VARIABLE "ACACHED_CACHE_DIR"

enum disk_kind { DISK_LOCAL, DISK_MEMORY, DISK_NETWORK };

/* Examines `path`, or its nearest ancestor that exists.  For DISK_NETWORK, sets
 * *type to a name such as "NFS", unless `type` is NULL. */
enum disk_kind disk_kind_of(const char *path, const char **type);

/* Creates or checks the user's private directory PARENT/acached-UID, where UID
 * is id_map_account().  The caller frees *dir. */
int local_disk_use(char **dir, const char *parent, struct err *err) MUST_CHECK;
/* The same in the variable's directory, or else on the largest local disk among
 * the usual places, or else in memory. */
int local_disk_choose(char **dir, struct err *err) MUST_CHECK;

/* Up to release 0.8.0, a remapped root had acached-0.  Returns that directory
 * beside `dir` if it is this account's, or else NULL.  The caller frees it. */
char *local_disk_former(const char *dir);

/* Sets *parent to the variable's directory, which the caller frees, or NULL. */
int local_disk_from_variable(char **parent, struct err *err) MUST_CHECK;

/* Lists the user's existing directories in the usual places, and ends with
 * NULL. Touches no network file system.  The caller frees the array and its
 * strings.
 */
char **local_disk_list_defaults(void);
