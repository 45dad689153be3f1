/*
 * Parses what a pod's author says about a volume: its attributes, capability,
 * mount options and Secret.  doc/guides/kubernetes-volumes.md describes them.
 *
 * The input is not trusted.  Each function fails with -EINVAL, and a message
 * that has the cause and the fix, but never a secret.  None does I/O.
 */
#pragma once

#include "base/err.h"
#include "csi/schema/csi.pb-c.h"

/* The masters' addresses and the path must fit into the source of a mount. */
#define CSI_PATH_MAX 3000

struct csi_volume {
	char *path; /* see csi_volume_path() */
	/* For -o of the mountpoint.  They consist only of known words, and
	 * equivalent volumes have the same string.  May be empty. */
	char *options;
	bool read_only; /* for every pod */
	bool preload;
};

/* Without a `capability`, only the attributes count.  After success, free the
 * result with csi_volume_close(). */
int csi_volume_parse(struct csi_volume *out, Csi__Pair *const *attributes,
		     size_t n, const Csi__VolumeCapability *capability,
		     struct err *err) MUST_CHECK;
void csi_volume_close(struct csi_volume *v); /* accepts a zeroed struct */

/* Normalizes a path of the namespace.  The result begins with "/", and has no
 * empty name, ".", ".." or control character.  The caller frees it. */
int csi_volume_path(const char *text, char **out, struct err *err) MUST_CHECK;

/* Accepts true, yes, on, 1 and their opposites, in any case.  `name` is for the
 * message. */
int csi_volume_bool(const char *name, const char *text, bool *out,
		    struct err *err) MUST_CHECK;

/* Returns the key `token` of a Secret, without white space, quotes or the
 * masters' addresses.  Free it with csi_volume_token_free(). */
int csi_volume_token(Csi__Pair *const *secrets, size_t n, char **out,
		     struct err *err) MUST_CHECK;
void csi_volume_token_free(char *token); /* wipes it; accepts NULL */
