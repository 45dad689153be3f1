/*
 * Chooses the mountpoint from which a program without a secret gets its
 * certificate (security/local_login.h).  Only local files are read.
 */
#pragma once

#include "launch/find.h"

/* The file that a program asks for, as find_path() describes it. */
struct find_target {
	const struct mountpoints *table;
	const struct mountpoint *at; /* NULL for a path of the namespace */
	const char *path;            /* in the namespace */
};

/*
 * Returns t->at if that is set.  Otherwise it prefers a mountpoint that shows
 * the path, then a writable one, then the one that shows most.  Mountpoints of
 * other login accounts are never chosen, since they could serve anything.
 *
 * Unless `masters` is NULL, the mountpoint must have one of these addresses.
 * Returns NULL if none fits, or if mountpoints of different clusters do.
 */
const struct mountpoint *find_mountpoint(const struct find_target *t,
					 const char *masters);

/*
 * Like find_login(), but a mountpoint may supply the masters.  If the program
 * has no secret, *via is the mountpoint to ask; otherwise it is NULL.
 */
int find_program_login(const struct find_hints *hints,
		       const struct find_target *t, struct found_cluster *out,
		       struct login **login, const struct mountpoint **via,
		       struct err *err) MUST_CHECK;
