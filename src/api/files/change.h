/*
 * Modifies the namespace as the user of an HTTP request: mkdir, remove, rename,
 * symlink, attributes and truncate.
 *
 * Permissions and errors are those of the corresponding system calls.  -EROFS:
 * the mount is read-only.  -EACCES and -EPERM also set req->denial.
 *
 * The namespace changes immediately, and the storage is updated afterwards.  A
 * request can run one change at a time.  Strings must be valid as long as the
 * request; structs are copied.
 */
#pragma once

#include "api/files/files.h"

enum change_flags {
	CHANGE_INTERNAL = 1, /* allow names with TEMP_NAME_RESERVED_PREFIX */
	CHANGE_NEW = 2,      /* fail with -EEXIST if the directory exists */
};

/* Also creates missing parent directories, like mkdir -p.  A default ACL
 * overrides `umask`. */
void change_mkdir(struct api_request *req, const char *path, uint32_t mode,
		  uint32_t umask, unsigned flags, api_request_fn done);

/* Removes a symbolic link, not its target.  REMOVE_ALL needs read, write and
 * search permission on every non-empty directory at or below `path`. */
void change_remove(struct api_request *req, const char *path,
		   enum remove_what what, unsigned flags, api_request_fn done);

/* -ENOENT: `from`, or the parent of `to`, does not exist.  -EXDEV: the paths
 * are in different mounts. */
void change_rename(struct api_request *req, const char *from, const char *to,
		   enum client_rename how, api_request_fn done);

void change_symlink(struct api_request *req, const char *path,
		    const char *target, bool parents, api_request_fn done);

/* `s->at` is ignored. */
void change_attr(struct api_request *req, const char *path,
		 const struct client_set_attr *s, api_request_fn done);

/* Setting "user.*" needs write permission, "system.posix_acl_*" needs
 * ownership, and any other attribute needs uid 0. */
void change_xattr(struct api_request *req, const char *path, struct xattr xattr,
		  enum xattr_how how, api_request_fn done);

void change_truncate(struct api_request *req, const char *path, uint64_t length,
		     api_request_fn done);
