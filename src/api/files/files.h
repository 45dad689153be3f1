/*
 * The namespace as the user of a visit may see it.
 *
 * Paths are absolute, and "." and ".." in them are -EINVAL.  Permissions are
 * those of POSIX, with ACLs; whatever is read also needs the right USER_READ,
 * and W_OK the right USER_WRITE.  (A search without R_OK reads nothing if it
 * has W_OK, or if the visit `changes`.)  A refusal is -EACCES, with
 * req->denial; that of W_OK is -EROFS where the storage takes no writes.
 *
 * What the master has said is kept while its lease holds, so a warm path costs
 * no call, and a change that was acknowledged anywhere is seen.
 */
#pragma once

#include <unistd.h>

#include "api/request/request.h"
#include "core/temp_name.h"

/* Names that begin so are the faces' own: unfinished uploads.  Listings leave
 * them out, and only a search with `own` passes or finds them. */
#define FILES_INTERNAL_PREFIX TEMP_NAME_RESERVED_PREFIX

struct api_files *files_new(struct api *api);
/* Ends its leases, so that no change waits for them.  Searches go on, and ask
 * the master each time. */
void files_stop(struct api_files *files, void (*closed)(void *api));
/* After `closed`, when no visit is left. */
void files_free(struct api_files *files);

struct files_query {
	const char *path;
	unsigned access; /* R_OK | W_OK | X_OK that the entry has to grant */
	/* What its directory has to grant besides X_OK; if that is not there,
	 * the nearest one that is. */
	unsigned parent_access;
	bool link;     /* a symbolic link at the end is found itself */
	bool internal; /* else the faces' own names are -EINVAL */
	/* The caller makes the path.  A name that cannot be checked because the
	 * storage is down counts as missing. */
	bool creates;
};

/* All of it stays for as long as the visit lives. */
struct files_found {
	const char *path;   /* with links resolved and no slash at its end */
	struct attr attr;   /* an id of 0: it is not there */
	struct attr parent; /* the directory that `parent_access` is of */
	/* The names of `path` below `parent`; "" for the root, which is its
	 * own parent. */
	const char *rest;
};

/* With -ENOENT `found` is valid too.  So it is with -ENOTDIR, where `parent` is
 * the file that is in the way.  Links that leave the namespace are -ENOENT,
 * and -EXDEV with a `parent_access`. */
typedef void (*files_found_fn)(struct api_request *req, int code,
			       const struct files_found *found);
void files_find(struct api_request *req, const struct files_query *s,
		files_found_fn done);

/* Whether an entry of a listing, which is at `path`, grants that. */
void files_check(struct api_request *req, const struct attr *attr,
		 const char *path, unsigned access, api_request_fn done);

/*
 * Up to `limit` entries of a directory, 1,000 at most, in the order of the
 * bytes of their names: those behind the name `after`, which need not be one of
 * them; "": from the first.  The caller has checked R_OK.  A page may be short,
 * but is not empty if there is `more`.  `done` comes later, and `page` is valid
 * during it.  -ECANCELED: the visit is abandoned.  -ENOENT: the directory has
 * gone.
 */
typedef void (*files_list_fn)(struct api_request *req, int code,
			      const struct list_reply *page);
void files_list(struct api_request *req, const struct attr *dir,
		const char *after, uint32_t limit, files_list_fn done);
/* The same with the faces' own names. */
void files_list_all(struct api_request *req, const struct attr *dir,
		    const char *after, uint32_t limit, files_list_fn done);

/* The extended attributes of an entry, valid during `done`; any number at a
 * time.  No permission is checked. */
typedef void (*files_xattrs_fn)(struct api_request *req, int code,
				const schema_xattr_array *xattrs, void *arg);
void files_xattrs(struct api_request *req, const struct attr *attr,
		  files_xattrs_fn done, void *arg);
/* NULL: none has that name. */
const struct xattr *files_xattr(const schema_xattr_array *xattrs,
				const char *name);
