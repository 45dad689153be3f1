/* What reading and writing a local directory share. */
#pragma once

#include <sys/stat.h>

#include "ufs/local/own_dirs.h"
#include "ufs/ufs_write.h"

#define NS_PER_S 1000000000

struct local {
	struct ufs ufs;
	char *root; /* without a slash at the end */
	struct own_dirs *own;
};

void local_fill_stat(struct ufs_stat *st, const struct stat *sb);

/* fstat(), by what the server of a network file system says now: its client
 * would answer from what it has heard up to a minute ago. */
int local_fstat(int fd, struct stat *sb);

extern const struct ufs_write_ops local_writes;
