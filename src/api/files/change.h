/*
 * Changes of the namespace by the user of a visit, with the permissions and
 * errors of the file system's calls of the same names.  -EROFS: the storage
 * takes no writes.  -EACCES and -EPERM come with req->denial.
 *
 * The namespace changes at once, and the storage follows.  One at a time for a
 * visit.  Strings stay as long as the visit; structs are copied.
 */
#pragma once

#include "api/files/files.h"

enum change_flags {
	CHANGE_INTERNAL = 1, /* the path may have the faces' own names */
	CHANGE_NEW = 2,      /* -EEXIST: the directory is there already */
};

/* With the directories that lack above it, as mkdir -p. */
void change_mkdir(struct api_request *req, const char *path, uint32_t mode,
		  unsigned flags, api_request_fn done);

/* A link is removed itself.  REMOVE_ALL wants all permissions on each directory
 * at and below the path that is not empty. */
void change_remove(struct api_request *req, const char *path,
		   enum remove_what what, unsigned flags, api_request_fn done);

/* -ENOENT: `from` is not there, or the directory of `to`.  -EXDEV: they lie in
 * different mounts. */
void change_rename(struct api_request *req, const char *from, const char *to,
		   enum client_rename how, api_request_fn done);

void change_symlink(struct api_request *req, const char *path,
		    const char *target, bool parents, api_request_fn done);

/* `s->at` is not looked at. */
void change_attr(struct api_request *req, const char *path,
		 const struct client_set_attr *s, api_request_fn done);

/* "user.*" wants W_OK, "system.posix_acl_*" the owner, all others uid 0. */
void change_xattr(struct api_request *req, const char *path, struct xattr xattr,
		  enum xattr_how how, api_request_fn done);

void change_truncate(struct api_request *req, const char *path, uint64_t length,
		     api_request_fn done);
