/*
 * Locates a cluster for a command or a program on this host: the addresses of
 * its masters, its key file, and the namespace path of a local path.
 *
 * Only local files are read.  No process is contacted, so the cluster that is
 * found may be unreachable.  Thread-safe.
 */
#pragma once

#include "base/err.h"
#include "runtime/system/mountpoint.h"
#include "security/login.h"

/* What the user has specified.  Each field may be NULL. */
struct find_hints {
	const char *masters;     /* comma-separated addresses */
	const char *state_dir;   /* of a master on this host */
	const char *config_file; /* NULL for the default file */
	struct login_secrets secrets;
};

struct found_cluster {
	char *masters;      /* comma-separated addresses */
	char *key_file;     /* may not exist; NULL if none is configured */
	bool by_state_dir;  /* `masters` is the socket in a state directory */
	bool by_mountpoint; /* `masters` is from find_program_login() */
	/* The program can read no secret, and the masters do not trust its uid.
	 */
	bool lacks_secret;
};

/*
 * Takes the masters from the first of: hints->masters, ACACHED_MASTER, the
 * socket in hints->state_dir, the configuration.  On -ENOENT and -EACCES, `err`
 * explains how to fix the problem.  After success, free *out with
 * found_cluster_close().
 */
int find_cluster(const struct find_hints *hints, struct found_cluster *out,
		 struct err *err) MUST_CHECK;
void found_cluster_close(struct found_cluster *c);

/*
 * Like find_cluster(), and also opens the program's login.  A token supplies
 * the masters unless their addresses are given or configured.  *login is NULL
 * for a Unix socket without a usable cluster key, since the uid may suffice.
 *
 * Free *out in any case.  After a failure, out->masters is set if only the
 * login has failed.
 */
int find_login(const struct find_hints *hints, struct found_cluster *out,
	       struct login **login, struct err *err) MUST_CHECK;

/*
 * Converts `path` to a normalized path of the namespace, which the caller
 * frees.
 *
 * A path below one of `mountpoints` refers to the file shown there, and *at is
 * set to that entry of the table.  Any other path must start with "/" or
 * "acached:/", and *at is set to NULL.  Returns -EINVAL otherwise.
 */
int find_path(const struct mountpoints *mountpoints, const char *path,
	      char **out, const struct mountpoint **at,
	      struct err *err) MUST_CHECK;
