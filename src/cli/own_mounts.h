/* Lists the account's `acached mount`s on this node, from local files. */
#pragma once

#include "cli/cli.h"

struct own_mount {
	char *dir; /* its state directory */
	char *folder, *storage;
	bool writable;
	uint64_t persist_ms; /* its --persist-timeout */
};

/* Returns false unless a mount runs in that state directory.  It may be
 * unmounted already, and still be persisting. */
bool own_mount_read(struct own_mount *m, const char *dir) MUST_CHECK;
/* The same for the cluster to which `cli` is connected. */
bool own_mount_of_cluster(struct own_mount *m,
			  const struct cli *cli) MUST_CHECK;
void own_mount_close(struct own_mount *m);

/* Zeroed, it is empty.  It is sorted by folder. */
struct own_mounts {
	struct own_mount *at;
	size_t n;
};

/* Adds the mount in `dir`, if it is this account's and not in the list yet. */
void own_mounts_add(struct own_mounts *all, const char *dir);
/* Adds those that the mount table or /proc shows. */
void own_mounts_find(struct own_mounts *all);
void own_mounts_close(struct own_mounts *all);
