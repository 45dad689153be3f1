/*
 * Declarations shared by the read and write sides of the file:// storage
 * driver.
 */
#pragma once

#include <sys/stat.h>

#include "ufs/local/local_root.h"
#include "ufs/ufs_write.h"

#define NS_PER_S 1000000000

struct local {
	struct ufs ufs;
	bool lists_serially;
	/* Until when lookups are expected, by a hash of their directory. */
	_Atomic uint64_t lookups_until_ns[251];
	_Atomic size_t round_size; /* of listings beside lookups; 0 at first */
	_Atomic dev_t known_dev;   /* the last device whose type was checked */
	/* The last devices whose file systems lack that kind of ACL. */
	_Atomic dev_t dev_without_posix_acls, dev_without_nfs4_acls;
	char *root; /* without a trailing slash */
	struct own_dirs *own;
	char *only; /* LOCAL_ONLY_OPTION, or NULL */
	struct local_root *guard;
};

void local_fill_stat(struct ufs_stat *st, const struct stat *sb);
/* As ufs_write_ops.same_content. */
bool local_same_content(const struct ufs_version *a,
			const struct ufs_version *b);

/* Like fstat(), but bypasses the attribute cache of a network file system,
 * which can be up to a minute old. */
int local_fstat(int fd, struct stat *sb);

extern const struct ufs_write_ops local_writes;
