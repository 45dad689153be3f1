/*
 * The interface for writing to a storage: put (upload), copy, rename, remove
 * and so on.  The rules of ufs.h for loops, paths, retries and callbacks apply
 * here too.
 *
 * Each operation is durable when it completes, and is safe to repeat.  Missing
 * parent directories are created if the storage has directories.  -EOPNOTSUPP
 * means that the storage cannot represent the object or attribute, and that
 * nothing was changed.
 */

#pragma once

#include "ufs/ufs.h"

/*
 * The stat.size of a put whose file is still being written.  Such a put must be
 * unconditional.
 *
 * Each range is then pulled once, in ascending order, and a pull may stay
 * pending for any time.  The caller sets the real size, which must not be 0,
 * before it completes the pull that contains the last byte.  It shortens `len`
 * of that pull and of later ones to the end of the file.
 */
#define UFS_SIZE_OPEN UINT64_MAX

/* The maximum length of a receipt, the text that identifies a staged upload. */
#define UFS_RECEIPT_MAX (500 << 10)

/*
 * Whether repeating a write that failed with `code` is useless.  A driver
 * returns ERR_REFUSED only for causes that it knows, such as an archived or
 * locked object.  Credentials, permissions and space are never such causes.
 */
static inline bool ufs_error_is_final(int code)
{
	return code == ERR_REFUSED || code == -ENAMETOOLONG ||
	       code == -EILSEQ || code == -EFBIG;
}

/* A pull is the driver's request to the caller for a range of the file being
 * put.  Several may be pending at once, and a range may be pulled again. */
struct ufs_pull {
	uint64_t offset;
	void *buf;
	size_t len;
	/* The caller may set this to the number of zero bytes after the
	 * range. */
	uint64_t hole;
	/* The caller calls this with 0 when all `len` bytes are in `buf`, or
	 * with an error that fails the put. */
	void (*done)(struct ufs_pull *pull, int code);
};

/*
 * The precondition on the target of a put, copy or rename.  If it does not
 * hold, the operation fails with ERR_CONFLICT and leaves the target unchanged.
 *
 * The check is atomic where the storage has conditional writes.  Elsewhere it
 * is made just before the request that publishes the file.
 *
 * If an earlier attempt with the same `tag`, in any process, has already
 * created the target, a put or copy succeeds and returns that version.  A tag
 * must therefore never be reused for different content.  A repeated rename
 * finds no source and fails with -ENOENT.
 *
 * A `lenient` condition only protects another writer's file, and must not slow
 * down or stop the write.  The driver changes its kind to UFS_IF_ABSENT if the
 * target is missing, and to UFS_ALWAYS if the storage cannot check it.  If the
 * data would have to be sent again for that, the driver may return ERR_CONFLICT
 * instead.  The check may precede the last request if an atomic one would cost
 * the upload its parallel parts.
 */
struct ufs_condition {
	enum ufs_condition_kind {
		UFS_ALWAYS, /* the last writer wins */
		UFS_IF_ABSENT,
		UFS_IF_VERSION, /* a missing target is a conflict too */
	} kind;
	struct ufs_version version; /* for UFS_IF_VERSION */
	bool lenient;
};

/* A POSIX or NFSv4 ACL as Linux shows it, or none if `len` is 0. */
struct ufs_acl {
	const void *ptr;
	size_t len;
};

/* A POSIX ACL begins with its version 2 in little-endian order, and an NFSv4
 * ACL with its number of entries in big-endian order. */
static inline bool ufs_acl_is_nfs4(struct ufs_acl acl)
{
	return acl.len >= 4 && *(const unsigned char *)acl.ptr == 0;
}

/* How far a put has come, in bytes. */
struct ufs_progress {
	uint64_t accepted; /* by the storage */
	/* Sent in requests that have no response yet.  Any thread. */
	_Atomic uint64_t in_flight;
};

struct ufs_write;

/* Lets the caller of a put decide how many parts are in flight. */
struct ufs_part_gate {
	/* Called before a part is pulled.  Returns a ticket, or NULL if the
	 * part must wait.  Only an `extra` part may be refused, which is one
	 * beyond the usual memory of a put. */
	void *(*begin)(struct ufs_write *w, size_t len, bool extra);
	/* `sent` is false if the part has failed. */
	void (*end)(struct ufs_write *w, void *ticket, bool sent);
};

typedef void (*ufs_written_fn)(struct ufs_write *w, int code);

/* A write request.  The caller zeroes it and sets the fields that the operation
 * needs.  The request and the memory that it points to must stay unchanged
 * until the callback, which runs only when no pull is pending. */
struct ufs_write {
	const char *path;
	const char *to;           /* rename, copy */
	const char *const *paths; /* remove: 1,000 at most */
	size_t n_paths;
	/* Optional, for a removal of files: the version that each of `paths`
	 * should still have, or an empty one. */
	const struct ufs_version *versions;
	/* The existing or desired mode, owner, time, size and link target.  A
	 * copy also needs the version of the source. */
	struct ufs_stat stat;
	/* For put, copy and discard: identifies the write.  It must be unique
	 * among all writers of the storage, and the same in each attempt.
	 * Temporary names are derived from it; stat and list hide them. */
	uint64_t tag;
	/* Optional, for a put or a new directory that replaces a rename: the
	 * path whose owner, group, permissions and ACL it gets.  If those
	 * cannot be set, the copy grants less than the original.
	 *
	 * An object gets its encryption key, type and metadata instead
	 * (ufs/http/http_original.h). */
	const char *original;
	/* For a put, stage and publish: the file is an edit.  In an object
	 * store, of `original`, which may be `path`, and may be missing. */
	bool edits;
	/* For a put, publish or new directory, if `given`: these replace the
	 * inherited ACLs.  `access` is set before the group and the mode, so
	 * its mask must admit only the owner.  Only a file's `access` may be an
	 * NFSv4 ACL, which has no mask. */
	struct {
		bool given;
		struct ufs_acl access, inheritable;
	} acls;
	/* This process runs as the user who made the change. */
	bool by_author;
	/* For stage and publish, and optionally discard: an existing ancestor
	 * of `path` ("" for the root) that stays in place.  A storage with
	 * directories keeps the staged file there. */
	const char *stage_dir;
	/* For publish, and optionally discard: the result of stage. */
	const char *receipt;
	/* For a copy: store the tag even if there is no condition. */
	bool tagged;
	/* For a new directory: it is empty, so an object store writes a marker
	 * whatever its options say. */
	bool marker;
	/* For a put or a new directory: nothing is known at `path`, so nothing
	 * is looked for (ufs_links.h). */
	bool vacant;
	/* For put and stage: an earlier attempt has failed. */
	bool repeated;
	/* Applies to `path` for a put, and to `to` for a copy or a file
	 * rename. */
	struct ufs_condition condition;
	void (*pull)(struct ufs_write *w, struct ufs_pull *pull); /* put */
	/* Optional, for a put of known size. */
	const struct ufs_part_gate *gate;
	struct ufs_progress *progress; /* optional, for a put or stage */
	/* Optional, for a put of unknown size, whose directory may have been
	 * renamed meanwhile.  The caller updates `path` and later calls
	 * `then`. */
	void (*locate)(struct ufs_write *w, void (*then)(struct ufs_write *w));
	/* Optional fencing check, called before each attempt at a request that
	 * makes a change visible to others.  False ends the operation with
	 * -ECANCELED.  May run on any thread. */
	bool (*may_publish)(struct ufs_write *w);
	/* May be set before cancel(): the storage cannot be reached, so leave
	 * the clean-up to the next attempt. */
	bool skip_cleanup;

	/*
	 * Results:
	 *
	 * - `version`: the version that stat and list report for this content
	 *   from now on.
	 * - `was`: the previous version (rename and set_attrs of a file).
	 * - `has_attrs`: stat and list report the requested owner and mode.
	 * - `unsure`: a request that makes a visible change got no response,
	 *   and may still take effect.
	 */
	struct ufs_version version, was;
	bool has_attrs, unsure;
	uint32_t server_time; /* of the new object, or 0 */
	/* With ERR_CONFLICT: the target does not exist. */
	bool target_missing;
	/* With ERR_CHANGED: the copy is complete and has `version`, but the
	 * server does not show which version of the source it has read. */
	bool is_copied;
	/* Set by a successful stage.  The caller frees it. */
	char *new_receipt;
	/* Set by read_acl.  The caller frees it. */
	struct ufs_acl found_acl;
	struct err err;

	/* Set whenever the storage has accepted a part.  The caller may clear
	 * it, to detect progress. */
	bool advanced;

	/* private */
	ufs_written_fn done;
	struct task task;
	void *driver, *state;
	void *layer; /* of ufs_links.h */
};

/* For a copy that has another group than its original: the group and others get
 * only the permissions that both had. */
static inline uint32_t ufs_mode_without_group(uint32_t mode)
{
	const uint32_t both = mode & mode >> 3 & 7;

	return (mode & ~UINT32_C(077)) | both << 3 | both;
}

/* Whether a lenient condition was dropped, because the storage cannot check it.
 */
static inline bool ufs_condition_is_waived(const struct ufs_condition *c)
{
	return c->lenient && c->kind == UFS_ALWAYS;
}

/* Whether there is a condition that must hold exactly as it is given. */
static inline bool ufs_condition_is_strict(const struct ufs_condition *c)
{
	return !c->lenient && c->kind != UFS_ALWAYS;
}

/* Returns the condition for the removal of paths[i], or NULL. */
static inline const struct ufs_version *ufs_removal_version(
	const struct ufs_write *w, size_t i)
{
	return w->versions && w->versions[i].len ? &w->versions[i] : NULL;
}

/* Whether an object store keeps the tag in the new object's metadata. */
static inline bool ufs_write_is_tagged(const struct ufs_write *w)
{
	return w->tagged || w->condition.lenient ||
	       w->condition.kind != UFS_ALWAYS;
}

typedef void (*ufs_write_fn)(struct ufs *u, struct ufs_write *w,
			     ufs_written_fn done);

struct ufs_write_ops {
	/* Returns 0, or an error if `path` is not a valid name in this storage.
	 * Sends no request, and may be called from any thread. */
	int (*check_path)(struct ufs *u, const char *path, struct err *err);
	/*
	 * Creates or replaces a file atomically: readers see either the old or
	 * the new file.  Parts are sent in parallel, in 64 MiB of memory if the
	 * storage's limits allow, and in more if `gate` does.  A failed or
	 * cancelled put cleans up after itself.
	 */
	ufs_write_fn put;
	/*
	 * Does all of a put except the request that makes the file visible, and
	 * creates no directory.  The size must be known, and not 0.  Returns
	 * -EOPNOTSUPP if this file needs an ordinary put.
	 *
	 * The condition need not hold yet.  Unless it is lenient, it should be
	 * the one that `publish` will get, because GCS cannot change it later.
	 */
	ufs_write_fn stage;
	/* For smaller files, staging costs notably more than a put. */
	uint64_t stage_min_bytes;
	/*
	 * Completes a staged put, in any process, and pulls no data.  A
	 * repetition returns the same version.  Returns -ESTALE if the staged
	 * data is gone or unusable.  No failure removes that data.
	 */
	ufs_write_fn publish;
	/* Removes a staged put, or the leftovers of a put or copy to `path`
	 * whose process died.  S3 does not show the tags of uploads, so without
	 * a receipt it aborts all our uploads to `path`. */
	ufs_write_fn discard;
	/*
	 * Sets `version` if a tagged put or copy with this tag and size
	 * created the file at `path`.  Changes nothing.  NULL if the storage
	 * keeps the mtime given by the put, which identifies the write as well.
	 */
	ufs_write_fn recognize;
	/* Returns whether two versions differ at most by what `rename` and
	 * `set_attrs` change.  NULL if they keep the version, or if versions
	 * do not show this.  Sends no request. */
	bool (*same_content)(const struct ufs_version *a,
			     const struct ufs_version *b);
	/* Creates a directory or a symbolic link, depending on stat.mode.  An
	 * existing directory is not an error. */
	ufs_write_fn make;
	ufs_write_fn set_attrs;
	/* Reads a file's POSIX or NFSv4 ACL, or the POSIX default ACL if
	 * stat.mode is a directory.  NULL if the storage has no ACLs. */
	ufs_write_fn read_acl;
	/* Atomically renames a directory, or a file (replacing any other).
	 * Returns -ENOENT if the source is missing, and -EXDEV if the caller
	 * has to copy it instead.  NULL for object stores,
	 * which have `copy` instead. */
	ufs_write_fn rename;
	/* Copies a file of any size on the server.  Returns -ENOENT if the
	 * source is missing, and -EXDEV if the caller has to read and put it
	 * instead.  After ERR_CHANGED, `to` may be a copy of a newer version of
	 * `path`. */
	ufs_write_fn copy;
	/* Removes files and links, or directories (or their markers) if
	 * stat.mode is a directory.  A missing path is not an error, and
	 * neither is a directory that remains because it is not empty.
	 *
	 * A storage may ignore `versions`.  ERR_CONFLICT means that it has
	 * rejected a request with one, rightly or not.  Any of the paths may
	 * then remain. */
	ufs_write_fn remove;
	/* Returns whether a directory may stay in its parent after its last key
	 * is gone, until it is removed like a marker.  Valid after a listing.
	 * May be NULL.  Sends no request. */
	bool (*keeps_empty_dirs)(struct ufs *u);
	/* Works like `cancel` in struct ufs_ops. */
	void (*cancel)(struct ufs *u, struct ufs_write *w);
};
