/*
 * Reads the output of `alluxio fs mount` or `alluxio fsadmin report ufs`.
 * Private to cli/alluxio.  Each mount is one line:
 *
 *   URI  on  PATH  (TYPE, capacity=..., used=..., [not ]read-only,
 *                   [not ]shared, properties={KEY=VALUE, ...})
 */

#pragma once

#include "cli/alluxio/properties.h"

/* How Alluxio prints the value of a credential. */
#define MOUNT_TABLE_MASK "******"

struct listed_mount {
	char *uri, *path;
	bool readonly, shared;
	struct properties options;
	unsigned line; /* 0 if the mount is not from a table */
};

struct mount_table {
	struct listed_mount *at;
	size_t n;
};

/* Returns whether `text` contains a line of a mount table. */
bool mount_table_recognize(const char *text);

/* Reads the rest of `file`, and skips lines such as headings and log messages.
 * A damaged mount is an error in line file->line. */
int mount_table_read(struct mount_table *t, struct textfile *file,
		     struct err *err) MUST_CHECK;
/* Appends a mount, and takes ownership of `uri` and `path`. */
struct listed_mount *mount_table_add(struct mount_table *t, char *uri,
				     char *path);
void mount_table_close(struct mount_table *t);
