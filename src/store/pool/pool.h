/*
 * The *pool*: a directory in which the cached files of an account's jobs on one
 * node have a second name, by object and version.
 *
 * XX/KEY is a sparse file, and a job's backing file is a hard link to it.  A
 * page is *published* once its checksum is recorded: in an extended attribute
 * if the file is small, and otherwise in XX/KEY.sums.  Readers verify every
 * page.  So nothing is synced, a crash or a race causes only a miss, and any
 * process may remove any name at any time.
 *
 * A second attribute has the server time of the bytes, if that matters and is
 * known (base/server_time.h).
 *
 * A file has only one key, because its link count shows who uses it.  If other
 * objects have the same bytes, each gets an *alias*: the small file
 * XX/KEY.alias, with the key of that file and a random token.  It is valid
 * while the file has the same token in a third attribute.  The collector
 * removes an alias like any other unused file.
 *
 * All calls are for any thread, and may wait for the disk.  None waits for
 * another process.
 */
#pragma once

#include <sys/stat.h>

#include "base/defs.h"
#include "store/pool/pool_key.h"

#define POOL_NAME  "objects-1" /* beside the slots */
#define POOL_SUMS  ".sums"
#define POOL_ALIAS ".alias"
#define POOL_PAGE  (UINT64_C(128) << 10)
/* The checksums of a file up to this size fit into its inode. */
#define POOL_SMALL (8 * POOL_PAGE)

/* Whole pages of an object.  Its last page may be short. */
struct pool_range {
	struct pool_key key;
	uint64_t size; /* of the object */
	uint64_t offset, len;
};

/* An object that has the bytes of a file. */
struct pool_object {
	struct pool_key key;
	uint64_t server_time;
};

/* The bytes found at the start of a range, and further ones at its end. */
struct pool_found {
	size_t head, tail;
};

enum pool_match {
	POOL_SAME,
	POOL_UNPUBLISHED, /* Some pages are, and the others are the same. */
	POOL_DIFFERENT,   /* A page is published with another checksum. */
};

/* Creates the pool if need be, and returns its descriptor for the calls below.
 * Fails if another account has access to it, or if its file system lacks
 * links, locks or extended attributes. */
int pool_open(const char *path) MUST_CHECK;

/* Reads the published pages at both ends of a range into their places in
 * `buf`, and verifies them.  It follows an alias, and may overwrite the rest of
 * `buf`. */
struct pool_found pool_read(int pool, const struct pool_range *r,
			    uint64_t server_time, void *buf);

/* Whether all pages of the object are published, in its own file or through an
 * alias.  None is verified. */
bool pool_has_all(int pool, struct pool_key key, uint64_t size,
		  uint64_t server_time);

/* Makes `path` a link to the key's file.  Returns 0 or -errno. */
int pool_adopt(int pool, struct pool_key key, int dir, const char *path);
/* Makes `path` the key's file.  Returns 0 or -errno, such as -EEXIST. */
int pool_add(int pool, struct pool_key key, int dir, const char *path);
/* Describes the key's file.  Returns whether there is one. */
bool pool_stat(int pool, struct pool_key key, struct stat *st);
/* Whether the key's file is a further link of the one that `st` describes. */
bool pool_names(int pool, struct pool_key key, const struct stat *st);
/* Removes the key's name, checksums and alias.  Other links keep the bytes. */
void pool_remove(int pool, struct pool_key key);

/* These take the key's file as `fd`, and a CRC32C for each page of the range.
 */
void pool_publish(int pool, const struct pool_range *r, int fd,
		  const uint32_t *sums);
enum pool_match pool_compare(int pool, const struct pool_range *r, int fd,
			     const uint32_t *sums);
/* Forgets the checksums and time of a file that is to get another key. */
void pool_unpublish(int fd);
/* Records the server time of the file's bytes, unless it is unknown. */
int pool_set_time(int fd, uint64_t server_time) MUST_CHECK;
/* Whether the file may have the bytes of this time.  If so, and it has no time
 * yet, it gets this one. */
bool pool_match_time(int fd, uint64_t server_time);

/* Replaces the aliases of the key's file, which is `fd`. */
void pool_set_aliases(int pool, struct pool_key key, int fd,
		      const struct pool_object *aliases, size_t n);
/* Whether the key has a valid alias.  If so, it gets the key of its file. */
bool pool_resolve(int pool, struct pool_key key, struct pool_key *target);
/* For a file whose own object is gone.  Returns whether it has aliases.  If so,
 * it no longer matches any known server time. */
bool pool_leave_to_aliases(int fd);
