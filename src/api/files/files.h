/*
 * Looks up and lists paths of the namespace with the permissions of an HTTP
 * request's user.
 *
 * Paths are absolute; "." and ".." in them fail with -EINVAL.  POSIX
 * permissions and ACLs apply.  In addition, W_OK needs the user right
 * USER_WRITE.  Every lookup needs USER_READ, except one that is made only in
 * order to change something: it has no R_OK, and either has W_OK or
 * req->changes is set.  A refusal is -EACCES and sets req->denial; a refused
 * W_OK on a read-only mount is -EROFS.
 *
 * Metadata is cached under leases from the master.  A cached path needs no
 * call, yet every change that was acknowledged anywhere is visible.
 */
#pragma once

#include <unistd.h>

#include "api/request/request.h"
#include "core/temp_name.h"

/* The umask for a request that gives no mode. */
#define FILES_UMASK 022U

/* Internal names start with TEMP_NAME_RESERVED_PREFIX and hold unfinished
 * uploads.  Listings omit them, and only a query with `internal` can have them
 * in its path. */

struct api_files *files_new(struct api *api);
/* The state for another loop, which shares the cache of `first`. */
struct api_files *files_share(struct api_files *first, struct api *api);
/* Call it on the first loop.  Releases the leases, so that other clients'
 * changes do not wait for this process.  Lookups still work, but call the
 * master every time. */
void files_stop(struct api_files *files, void (*closed)(void *api));
/* Call after `closed` has run and all requests have ended, for the first loop
 * last. */
void files_free(struct api_files *files);

struct files_query {
	const char *path;
	unsigned access; /* R_OK | W_OK | X_OK needed on the entry */
	/* Needed, in addition to X_OK, on the parent directory, or on the
	 * nearest existing ancestor if the parent is missing. */
	unsigned parent_access;
	bool link;     /* do not follow a symbolic link in the last component */
	bool internal; /* allow internal names, which are otherwise -EINVAL */
	/* The caller will create the path.  A name that cannot be checked
	 * because the storage is down then counts as missing. */
	bool creates;
};

/* The result of a lookup; valid as long as the request. */
struct files_found {
	const char *path;   /* with links resolved, without a trailing slash */
	struct attr attr;   /* id 0: the entry does not exist */
	struct attr parent; /* the directory checked for `parent_access` */
	/* The part of `path` below `parent`; "" for the root, which is its own
	 * parent. */
	const char *rest;
};

/* `found` is also valid with -ENOENT, and with -ENOTDIR, where `parent` is the
 * file that should be a directory.  A link that leaves the namespace fails with
 * -ENOENT, or with -EXDEV if `parent_access` is set. */
typedef void (*files_found_fn)(struct api_request *req, int code,
			       const struct files_found *found);
void files_find(struct api_request *req, const struct files_query *s,
		files_found_fn done);

/* Checks `access` on an entry from a listing; `path` is for the message. */
void files_check(struct api_request *req, const struct attr *attr,
		 const char *path, unsigned access, api_request_fn done);

/*
 * Lists up to `limit` entries of a directory (1,000 at most), sorted bytewise
 * by name.  The page starts after the name `after`, which need not exist; ""
 * starts at the first entry.  The caller must have checked R_OK.
 *
 * A page may be short, but is not empty if `more` is set.  `done` runs after
 * this function returns, and `page` is valid only during it.  -ECANCELED: the
 * request was abandoned.  -ENOENT: the directory was removed.
 */
typedef void (*files_list_fn)(struct api_request *req, int code,
			      const struct list_reply *page);
void files_list(struct api_request *req, const struct attr *dir,
		const char *after, uint32_t limit, files_list_fn done);
/* The same, including internal names. */
void files_list_all(struct api_request *req, const struct attr *dir,
		    const char *after, uint32_t limit, files_list_fn done);

/* Gets the extended attributes of an entry, without checking permissions.  They
 * are valid only during `done`.  Calls may overlap. */
typedef void (*files_xattrs_fn)(struct api_request *req, int code,
				const schema_xattr_array *xattrs, void *arg);
void files_xattrs(struct api_request *req, const struct attr *attr,
		  files_xattrs_fn done, void *arg);
/* Finds an attribute by name; NULL if it is absent. */
const struct xattr *files_xattr(const schema_xattr_array *xattrs,
				const char *name);
