/*
 * Writing to under-storage.  Loops, paths, retries and callbacks are as ufs.h
 * has them.
 *
 * Each operation is durable when it ends, and may be done twice.  Directories
 * that lack above what it makes are made, where a storage has any. -EOPNOTSUPP:
 * the storage holds no such thing, and nothing was changed.
 */

#pragma once

#include "ufs/ufs.h"

/*
 * As stat.size of a put without a condition: the file is still being written.
 * Each range is then pulled once, in ascending order, and a pull may stay open
 * for any time.  The caller sets the real size, which is not 0, before it ends
 * the pull that has the last byte, and cuts `len` of that one and of later ones
 * to the end of the file.
 */
#define UFS_SIZE_OPEN UINT64_MAX

/* Bytes that a put wants.  Several may be asked for at a time, and again. */
struct ufs_pull {
	uint64_t offset;
	void *buf;
	size_t len;
	/* Who fills it may set this: so many zeros follow these bytes. */
	uint64_t hole;
	/* All `len` bytes are there, or the put fails with `code`. */
	void (*done)(struct ufs_pull *pull, int code);
};

/*
 * What the target of a put, copy or rename must be for the write to happen.
 * Otherwise the operation ends with ERR_CONFLICT and leaves the target alone.
 *
 * The check is atomic where the storage has conditional writes.  Elsewhere it
 * is made just before the request that publishes the file.
 *
 * If an earlier attempt with the same `tag` has already made the target, in any
 * process, a put or copy succeeds and returns that version.  So one tag must
 * stand for one content.  A repeated rename finds no source: -ENOENT.
 */
struct ufs_condition {
	enum ufs_condition_kind {
		UFS_ALWAYS, /* the last writer wins */
		UFS_IF_ABSENT,
		UFS_IF_VERSION, /* a missing target is a conflict too */
	} kind;
	struct ufs_version version; /* for UFS_IF_VERSION */
};

struct ufs_write;
typedef void (*ufs_written_fn)(struct ufs_write *w, int code);

/* The caller zeroes it, sets what the operation wants, and leaves it and what
 * it points to alone until the callback, which comes when no pull is open. */
struct ufs_write {
	const char *path;
	const char *to;           /* rename, copy */
	const char *const *paths; /* remove: 1,000 at most */
	size_t n_paths;
	/* What is there, or is to be: mode, owner, time, size, target.  For a
	 * copy the version too. */
	struct ufs_stat stat;
	/* put, copy, discard: unique among all who write to the storage, and
	 * the same in each attempt.  Temporary names are made of it, and stat
	 * and list never show those. */
	uint64_t tag;
	/* put: on `path`.  copy, rename of a file: on `to`. */
	struct ufs_condition condition;
	void (*pull)(struct ufs_write *w, struct ufs_pull *pull); /* put */
	/* For a put of open size; may be NULL.  Its directory may have been
	 * renamed: the caller sets `path` anew, and calls `then` later. */
	void (*locate)(struct ufs_write *w, void (*then)(struct ufs_write *w));
	/* Is asked before each attempt at a request that changes what others
	 * see; false ends the operation with -ECANCELED.  On any thread; may be
	 * NULL. */
	bool (*may_publish)(struct ufs_write *w);

	/* The answer.  `version`: what stat and list say of these very bytes
	 * from now on.  `was`: rename and set_attrs of a file: what they said
	 * before. `has_attrs`: they show owner and mode as given.  `unsure`: a
	 * request that changes what others see got no answer, and may take
	 * effect yet. */
	struct ufs_version version, was;
	bool has_attrs, unsure;
	/* With ERR_CONFLICT: the target does not exist. */
	bool target_missing;
	struct err err;

	/* Set whenever the storage has taken a part; the caller may clear it.
	 */
	bool advanced;

	/* private */
	ufs_written_fn done;
	struct task task;
	void *driver, *state;
};

typedef void (*ufs_write_fn)(struct ufs *u, struct ufs_write *w,
			     ufs_written_fn done);

struct ufs_write_ops {
	/* 0, or why the storage can have nothing at this path.  It is not
	 * asked. */
	int (*check_path)(struct ufs *u, const char *path, struct err *err);
	/* A file, in place of any other: others see the old one or the new one,
	 * whole.  Parts go side by side, in 64 MiB of memory where the
	 * storage's limits allow.  One that fails or is cancelled tidies up. */
	ufs_write_fn put;
	/* Removes what a put or a copy to `path` has left whose process died.
	 */
	ufs_write_fn discard;
	/* Sets `version` if a conditional put or copy with this tag and size
	 * has made what is at `path`; changes nothing.  NULL where a file keeps
	 * the time that its put gave it, which tells the same. */
	ufs_write_fn recognize;
	/* A directory, which may be there, or a link, by stat.mode. */
	ufs_write_fn make;
	ufs_write_fn set_attrs;
	/* A file, over any other, or a directory, at once; -ENOENT.  NULL where
	 * there are only keys: such a storage has copy. */
	ufs_write_fn rename;
	/* A file of any size, inside the storage; -ENOENT.  After ERR_CHANGED
	 * `to` may be a copy of what `path` is by now. */
	ufs_write_fn copy;
	/* Files and links, or by stat.mode directories (their markers).  What
	 * is missing is no error, nor is a directory that stays as it is not
	 * empty. */
	ufs_write_fn remove;
	/* As that of struct ufs_ops. */
	void (*cancel)(struct ufs *u, struct ufs_write *w);
};
