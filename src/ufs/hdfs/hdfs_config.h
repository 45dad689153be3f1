/*
 * The configuration of an HDFS mount: the HTTP addresses of its name nodes and
 * its credentials, taken from the URI, the mount options and Hadoop's site
 * files.  Loading it makes no network request.
 */
#pragma once

#include "ufs/ufs_option.h"

enum { HDFS_MAX_NAME_NODES = 16 };

/* Owns its strings.  Strings that are not configured are NULL. */
struct hdfs_config {
	char *uri;
	char *host; /* of the URI: a machine or a name service */
	char *root; /* "" or "/a/b" */
	/* Base URLs, without "/webhdfs/v1". */
	char *name_nodes[HDFS_MAX_NAME_NODES];
	unsigned n_name_nodes;

	char *user; /* never NULL */
	char *proxy_user;
	char *principal, *keytab_file, *ticket_cache;
	char *token, *token_file;
	bool checksum;     /* include the file's checksum in its version */
	bool by_name;      /* always read by path, never by inode number */
	bool ignore_modes; /* Private entries get the mount's modes too. */
};

extern const char *const hdfs_option_names[];
extern const struct ufs_alias hdfs_aliases[];

/* `rest` is the URI after "scheme://".  Returns 0 or -EINVAL.  Close `c` in
 * both cases. */
int hdfs_config_read(struct hdfs_config *c, const struct ufs_options *o,
		     const char *scheme, const char *rest,
		     struct err *err) MUST_CHECK;
void hdfs_config_close(struct hdfs_config *c);
