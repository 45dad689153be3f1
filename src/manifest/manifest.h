/*
 * The manifest of a snapshot: a sorted list of files, stored as a tree of
 * hashed blocks.  doc/reference/manifest-format.md describes the bytes.
 *
 * This module does no I/O.  The writer passes its bytes to a callback, and the
 * reader asks its caller for byte ranges.  An object belongs to one thread.
 *
 * The reader checks each block before it returns any entry of it.  It refuses a
 * manifest with -EBADMSG, with -EFBIG if it exceeds a limit, or with -ENOTSUP
 * if its format is newer.  The message has the cause and the fix; the caller
 * adds the manifest's name.
 */

#pragma once

#include <stdint.h>

#include "base/err.h"

/* In bytes. */
enum {
	MANIFEST_PATH_MAX = 4095, /* also of a link's target and of the URI */
	MANIFEST_ETAG_MAX = 127,
	MANIFEST_VERSION_ID_MAX = 1024,
	MANIFEST_RANGE_MAX = 256 << 10,
	MANIFEST_HASH_SIZE = 32,
};

/* The reader returns "" for an absent string.  Writers may also pass NULL. */
struct manifest_entry {
	const char *path; /* relative to the URI; "" is the root directory */
	uint64_t size, mtime_ns;
	uint32_t mode;     /* S_IFREG, S_IFDIR or S_IFLNK, and at most 0777 */
	uint32_t uid, gid; /* UINT32_MAX: the storage has no owners */
	/* The version that a live mount sees.  These are any bytes, so check
	 * them before they go into a request. */
	uint32_t etag_len;
	const char *etag;
	const char *version_id; /* printable ASCII without spaces */
	const char *target;     /* of a symbolic link */
};

struct manifest_info {
	char uri[MANIFEST_PATH_MAX + 1];
	uint64_t files, directories, links; /* the root is a directory */
	uint64_t versioned;                 /* files that have a version ID */
	uint64_t bytes;                     /* of all files */
	/* Both are SHA-256 in hexadecimal.  The digest covers all entries and
	 * nothing else.  The checksum covers the whole manifest, with its URI.
	 * Each entry that the reader returns has been verified against both. */
	char digest[2 * MANIFEST_HASH_SIZE + 1];
	char checksum[2 * MANIFEST_HASH_SIZE + 1];
};

/* The order of entries: by directory and then by name, as in `ls -R`. */
int manifest_compare(const char *path_a, const char *path_b);

/* The last component of the entry's path. */
const char *manifest_name(const struct manifest_entry *e);

/* Whether the entry is a link that could lead out of the tree.  Mounts hide
 * such links. */
bool manifest_link_leaves(const struct manifest_entry *e);

/* ---- writing; see manifest/sorter.h for unsorted entries ---- */

/* Takes the next bytes of the manifest.  Returns 0, or a code with `err`. */
typedef int (*manifest_write_fn)(void *arg, const void *bytes, size_t len,
				 struct err *err);

struct manifest_writer *manifest_writer_new(const char *uri,
					    manifest_write_fn fn, void *arg);
void manifest_writer_free(struct manifest_writer *w);

/* Entries must come in order, beginning with the root; otherwise -EINVAL.
 * After any failure, the writer can only be freed. */
int manifest_writer_add(struct manifest_writer *w,
			const struct manifest_entry *e,
			struct err *err) MUST_CHECK;
int manifest_writer_finish(struct manifest_writer *w,
			   struct manifest_info *info,
			   struct err *err) MUST_CHECK;

/* ---- reading ---- */

/*
 * A function that takes a `need` may fill it and return MANIFEST_NEED.  Then
 * fetch that range, pass it to manifest_supply(), and repeat the call.  Other
 * calls may be made meanwhile, and a range may be supplied more than once.
 *
 * Returned entries are valid until the next manifest_supply().
 */
enum { MANIFEST_NEED = 1 };

struct manifest_range {
	uint64_t offset;
	uint32_t len; /* 1 to MANIFEST_RANGE_MAX; it lies within the file */

	/* private */
	uint8_t part, hash[MANIFEST_HASH_SIZE];
};

/* A reader for a file of `size` bytes.  It caches decoded blocks in at most
 * `cache_bytes`, or 8 MiB if that is more. */
struct manifest *manifest_new(uint64_t size, size_t cache_bytes);
void manifest_free(struct manifest *m);

/* `len` is the number of bytes that were read.  They are copied.  A failure
 * leaves the reader as it was. */
int manifest_supply(struct manifest *m, const struct manifest_range *range,
		    const void *bytes, size_t len, struct err *err) MUST_CHECK;

/* Reads the header and the trailer; the functions below do that too.  *info is
 * valid until manifest_free(). */
int manifest_open(struct manifest *m, const struct manifest_info **info,
		  struct manifest_range *need, struct err *err) MUST_CHECK;

/* Returns -ENOENT if there is no such entry.  It needs one block per level of
 * the tree: three for a billion files with ordinary names. */
int manifest_find(struct manifest *m, const char *path,
		  const struct manifest_entry **entry,
		  struct manifest_range *need, struct err *err) MUST_CHECK;

struct manifest_page {
	const struct manifest_entry *entries;
	size_t n;  /* at most 1,024; not 0 if there are more */
	bool more; /* continue after the name of the last entry */
};

/* The next entries of a directory whose names sort after `after`, which is ""
 * for the first page.  Returns -ENOENT or -ENOTDIR for other paths. */
int manifest_list(struct manifest *m, const char *directory, const char *after,
		  struct manifest_page *page, struct manifest_range *need,
		  struct err *err) MUST_CHECK;

/* Returns all entries in order, once per reader, and then NULL.  It also checks
 * the totals, and that the parent of each entry is a directory. */
int manifest_next(struct manifest *m, const struct manifest_entry **entry,
		  struct manifest_range *need, struct err *err) MUST_CHECK;
