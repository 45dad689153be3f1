/*
 * An under-storage in memory, like a bucket: objects by path, directories where
 * paths have them.
 *
 * Any number of loops of one thread open it by its URI, as if over a network;
 * answers take time and fail as told.  What an object contains follows from a
 * number, its content, which its version names: whoever has a version can tell
 * every byte that is right.  Times are in ms, sizes in bytes.
 *
 * It takes writes (ufs/ufs_write.h) as S3 does, or after
 * fake_ufs_set_directories() as a file system does.  What is written, copied,
 * renamed or given attributes gets a new version, which does not tell its
 * bytes: fake_ufs_read() does.
 *
 * As in Amazon S3, a write or delete of a path overtakes the uploads that are
 * staged or being staged for it, even if the path did not exist.  Publishing
 * such an upload succeeds and changes nothing, or fails with -ESTALE if it is
 * conditional.  A discard without a receipt aborts all uploads to its path, and
 * a bulk removal of files begins with the last one.
 */

#pragma once

#include "ufs/ufs.h"

struct fake_ufs;

struct fake_ufs_faults {
	unsigned min_ms, max_ms;   /* how long a request takes */
	unsigned fail_per_million; /* requests that fail */
	int code;                  /* with this; -EIO if 0 */
	unsigned page;             /* entries a page; 0: 1,000 */
	unsigned list_back_ms;     /* a page is so old when it comes */
	unsigned stat_back_ms;     /* so is what one path is */
	/* Writes that take effect, and then fail as `unsure`. */
	unsigned lose_per_million;
	/* No path can begin with this, -EILSEQ; may be NULL. */
	const char *impossible;
	/* Paths that contain these texts get `code`, or ERR_REFUSED if it is 0:
	 * as the source of a copy or rename, and when they are written or
	 * removed.  May be NULL. */
	const char *archived, *locked;
	const char *undeletable; /* The same for removals, with -EACCES. */
};

struct fake_ufs_numbers {
	uint64_t stats, lists, reads; /* requests */
	uint64_t probes;              /* reads of one byte to check health */
	uint64_t background;          /* reads that no client waited for */
	uint64_t bytes;               /* read */
	uint64_t failed;              /* requests that were made to fail */
	unsigned reading, most_reading;
	/* Reads that overlapped one of the same version in flight: from the
	 * same worker, and from any. */
	uint64_t overlaps, any_overlaps;

	uint64_t puts, discards, makes, set_attrs, renames, copies, removes;
	uint64_t bytes_put;
	unsigned writing, most_writing; /* operations in flight */
	/* Puts and copies whose process crashed, and which nobody has discarded
	 * or done again. */
	unsigned leftovers;
	uint64_t stages, publishes; /* requests; `puts` includes `stages` */
	unsigned staged;    /* uploads that are neither published nor aborted */
	unsigned overtaken; /* attempts to publish an overtaken upload */
};

/* `uri` such as "fake://bucket"; no two of the same at a time. */
struct fake_ufs *fake_ufs_new(const char *uri, uint64_t seed);
void fake_ufs_free(struct fake_ufs *f); /* everybody has closed it */

/* As ufs_open(), but of a fake one. */
int fake_ufs_open(struct ufs **out, const struct ufs_env *env, const char *uri,
		  struct err *err) MUST_CHECK;

/* Puts an object, new or in place of another; its content. */
uint64_t fake_ufs_put(struct fake_ufs *f, const char *path, uint64_t size);
/* The same, a symbolic link; the target stays the caller's. */
void fake_ufs_link(struct fake_ufs *f, const char *path, const char *target);
void fake_ufs_remove(struct fake_ufs *f, const char *path);
/* The content under this path and its size; 0: no object. */
uint64_t fake_ufs_content(const struct fake_ufs *f, const char *path,
			  uint64_t *size);

/* What stat would answer; 0 or -ENOENT. */
int fake_ufs_stat(const struct fake_ufs *f, const char *path,
		  struct ufs_stat *st);
/* The bytes of any file, short at its end; or -ENOENT. */
ssize_t fake_ufs_read(const struct fake_ufs *f, const char *path,
		      uint64_t offset, void *buf, size_t len);
/* The i-th path in the order of bytes, or NULL.  That of a directory which was
 * made ends in a slash. */
const char *fake_ufs_path(const struct fake_ufs *f, size_t i);

/* From now on it has directories, links, owners and rename, and no copy. */
void fake_ufs_set_directories(struct fake_ufs *f);
/* From now on it has no write operations, as a web server. */
void fake_ufs_set_read_only(struct fake_ufs *f);
/* The next `n` writes take effect, and then fail with -ETIMEDOUT as `unsure`.
 */
void fake_ufs_lose(struct fake_ufs *f, unsigned n);

/* Drops all staged uploads, as a lifecycle rule does. */
void fake_ufs_expire_staged(struct fake_ufs *f);

/* From now on it is `distant` (struct ufs_ops). */
void fake_ufs_set_distant(struct fake_ufs *f);
/* From now on it is `distant`, and lists recursively. */
void fake_ufs_set_recursive(struct fake_ufs *f);
/* From now on; without it no time and no faults. */
void fake_ufs_set(struct fake_ufs *f, const struct fake_ufs_faults *faults);
/* The request after `after` others fails with `code`, and so all `n` on. */
void fake_ufs_fail(struct fake_ufs *f, unsigned after, unsigned n, int code);
/* Holds all requests until released: none is answered meanwhile. */
void fake_ufs_hold(struct fake_ufs *f, bool hold);
/* Makes the writes in flight report progress. */
void fake_ufs_advance(struct fake_ufs *f);

struct fake_ufs_observer {
	void *owner;
	/* The additional latency of a put or stage, but not of a publish. */
	uint64_t (*upload_ms)(void *owner, const char *path, uint64_t size);
	/* Called after each visible write, and after each path of a bulk
	 * removal. */
	void (*changed)(void *owner, const char *path);
};
void fake_ufs_observe(struct fake_ufs *f, struct fake_ufs_observer observer);

const struct fake_ufs_numbers *fake_ufs_numbers(const struct fake_ufs *f);

/* The process of this loop has crashed: its requests end here, unanswered, and
 * what it had open is closed. */
void fake_ufs_drop(struct loop *l);

/* The content that a version names. */
uint64_t fake_ufs_version(const void *version, size_t len);
/* What a content has at `offset`. */
void fake_ufs_bytes(uint64_t content, uint64_t offset, void *buf, size_t len);
/* Where the first wrong byte of `buf` is; `len`: all are right. */
size_t fake_ufs_compare(uint64_t content, uint64_t offset, const void *buf,
			size_t len);
