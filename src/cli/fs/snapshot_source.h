/* Chooses the mount through which a snapshot's files are read. */

#pragma once

#include "cli/cli.h"

/*
 * Chooses the mount with the longest URI that contains `uri`, or the one at the
 * path `from` unless that is NULL.  Fails with -ENOENT if there is none.
 *
 * A manifest names no endpoint.  So if the candidates differ in storage options
 * other than secrets, it fails with -ENOTUNIQ and asks for --from.
 */
int snapshot_source_choose(const struct mounts_reply *mounts, const char *uri,
			   const char *from, const struct mount_info **out,
			   struct err *err) MUST_CHECK;

/* Whether the option goes to the storage's driver. */
bool option_is_for_storage(const struct mount_option *o);
