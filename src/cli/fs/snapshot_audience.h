/*
 * Works out the owner and umask of a snapshot's mount, so that it admits no
 * user whom the directories on the live path keep out.
 */
#pragma once

#include "cli/cli.h"

struct audience {
	uint32_t uid, gid, umask;
};

/* Narrows `a` to the users who may list a directory with these attributes. */
void audience_narrow(struct audience *a, uint32_t mode, uint32_t uid,
		     uint32_t gid);

/* Narrows `a` by the directory `live` and its parents, except those that are
 * parents of `mount_path` too.  On failure cli->err has the message. */
int audience_narrow_by_path(struct audience *a, struct cli *cli,
			    const char *live,
			    const char *mount_path) MUST_CHECK;
