/*
 * The rules that decide what a restricted caller may see and change.
 *
 * A caller *reaches* an entry if the entry is in its scope (core/scope.h), and
 * if it may search each directory from the scope's root down to the entry.  It
 * also reaches the directories above its scope, whose own modes do not count.
 * Every other entry is *hidden*: it gives the error of an entry that does not
 * exist.  No function follows a symbolic link, and neither does the namespace.
 *
 * The leader applies these rules (master/access).  The journal does not, so
 * they may change between releases.
 */
#pragma once

#include "core/access_bits.h"
#include "core/namespace/namespace.h"
#include "core/namespace/security/former.h"
#include "core/scope.h"

#define ACCESS_PATH_BYTES 16384 /* longer paths are hidden from a scope */

/* The values of X_OK, W_OK and R_OK. */
enum { ACCESS_SEARCH = 1, ACCESS_WRITE = 2, ACCESS_READ = 4 };

struct access_caller {
	schema_bytes_array paths; /* the scope */
	bool checks_modes;        /* it has a uid, and is not privileged */
	struct access_user user;
	/* A program on a mountpoint that has a user's keys needs the
	 * permissions of both that user and its own account, which is then
	 * `local`. */
	bool checks_local;
	struct access_user local;
	/* A host with a token can claim any uid.  It must not make a
	 * set-user-ID or set-group-ID program, which a file:// storage would
	 * offer to the accounts on the hosts of masters and workers. */
	bool drops_set_ids;
	uint32_t rights; /* enum user_rights */
	/* Set only if its token has both read-only and writable paths.  They
	 * are not in the principal, whose encoding workers of every release
	 * must agree on to check tickets. */
	schema_bytes token_paths[TOKEN_PATHS_MAX];
	size_t n_token_paths;
	uint32_t writable; /* as in subject_info */
};

/* Takes a user's uid, groups and rights from its account, and fails with
 * -EACCES if that is gone or has other keys.  `c` points into `p` and `ns`, and
 * is valid until the next namespace_apply(). */
int access_caller_init(struct access_caller *c, const struct namespace *ns,
		       const struct principal *p, struct err *err) MUST_CHECK;

/* Whether neither a scope nor modes limit the caller. */
static inline bool access_reaches_all(const struct access_caller *c)
{
	return !c->paths.n && !c->checks_modes;
}

/* Whether the caller has the rights of the owner. */
static inline bool access_owns(const struct access_caller *c, uint32_t uid)
{
	return !c->checks_modes || (c->user.uid == uid &&
				    (!c->checks_local || c->local.uid == uid));
}

/* Whether the entry's own mode and ACL grant all of `wanted`. */
bool access_permits(const struct namespace *ns, const struct access_caller *c,
		    const struct inode_view *v, unsigned wanted);
bool access_permits_attr(const struct namespace *ns,
			 const struct access_caller *c, const struct attr *a,
			 unsigned wanted);

/* What a path or an id leads to.  The views are valid until the next
 * namespace_apply(). */
struct access_place {
	enum scope_place scope;
	size_t missing; /* names at the end that the namespace does not know */
	struct inode_view entry; /* valid if none is missing */
	struct inode_view dir;   /* the last known directory before that */
	bool dir_is_inside;
	bool root_is_missing; /* the first missing name is the scope's root */
	/* What the read-only paths of a token that can also write cover: the
	 * path itself, `dir` or a name after it, and any path below. */
	bool is_read_only, dir_is_read_only, has_read_only_below;
};

/* Whether read-only paths forbid to remove, move or replace the whole tree. */
static inline bool access_is_fixed(const struct access_place *p)
{
	return p->dir_is_read_only || p->has_read_only_below;
}

/* Explains that a read-only path is in the way, and returns -EROFS. */
int access_refuse_read_only(const struct access_place *p, struct err *err);

/* Whether the caller may replace the file's contents.  As in NFS the owner
 * always may, because open(2) can create a read-only file for writing. */
bool access_may_write(const struct namespace *ns, const struct access_caller *c,
		      const struct access_place *p);

/*
 * Follows `at` through the known entries.  A missing name is no error, because
 * the storage may have it.  Errors:
 * - -ESTALE: `at->dir` is hidden or does not exist.
 * - -ENOENT: the path is hidden.
 * - -EACCES: the caller may not search a directory on it.
 * - -ENOTDIR, -EINVAL, -ENAMETOOLONG.
 */
int access_follow(const struct namespace *ns, const struct access_caller *c,
		  const struct path_at *at,
		  struct access_place *out) MUST_CHECK;

/* The same, but an id with an empty path means the file, not one of its names.
 * Any hard link that the caller reaches will do, and is the result.  A
 * writable one is preferred. */
int access_follow_file(const struct namespace *ns,
		       const struct access_caller *c, const struct path_at *at,
		       struct access_place *out) MUST_CHECK;

/* access_follow_file() for an id or ino alone. */
int access_reach(const struct namespace *ns, const struct access_caller *c,
		 uint64_t id, struct access_place *out) MUST_CHECK;

/* Where an entry is, by its own name and regardless of modes. */
enum scope_place access_locate(const struct namespace *ns,
			       schema_bytes_array scope, uint64_t id);

/* Returns the length of the absolute path of `at`, which need not exist, or
 * -ESTALE or -ENAMETOOLONG.  Checks no access. */
ssize_t access_path_of(const struct namespace *ns, const struct path_at *at,
		       char out[ACCESS_PATH_BYTES]);

/* Checks that the caller may read a version that has been replaced or removed.
 * Fails with -ESTALE if it is hidden, or with -EACCES. */
int access_check_former(const struct namespace *ns,
			const struct access_caller *c,
			const struct former_entry *e) MUST_CHECK;
