/*
 * Writes a file for the user of a visit: from the body of the request, from
 * other files, or both.  Nobody sees any of it before the commit, and then all.
 *
 * A visit has one upload, and that one step at a time.  A step that fails has
 * ended it and left nothing behind, and so has the end of the visit before a
 * commit.  Only a commit that fails by its storage, or by a master that is
 * away, may have shown the file all the same.  Strings stay as long as the
 * visit; structs are copied.
 */
#pragma once

#include "api/files/files.h"

struct api_upload;

/* Of one process, each with up to 5 MiB of memory; one more is -EAGAIN. */
#define UPLOADS_MAX 512

enum upload_how {
	UPLOAD_REPLACE, /* a file that is there; a directory is -EISDIR */
	UPLOAD_NEW,     /* -EEXIST: something is there, now or at the commit */
	UPLOAD_APPEND,  /* -ENOENT: it is not there */
};

/* What a new file takes from the one that it replaces. */
enum upload_inherits {
	UPLOAD_INHERITS_NOTHING,
	UPLOAD_INHERITS_OWNER, /* and nobody else has a permission */
	UPLOAD_INHERITS_ALL,   /* owner, group, permissions and ACL */
};

struct upload_options {
	const char *path; /* the commit makes the directories that lack */
	enum upload_how how;
	/* UPLOAD_REPLACE: the id of the version to replace, ERR_CHANGED if
	 * another is there at the commit; 0: any. */
	uint64_t only;
	uint32_t mode;                 /* the permissions of a new file */
	enum upload_inherits inherits; /* as far as the user may */
	enum write_type type;          /* 0: as is said of the path */
	bool internal; /* the path may have the faces' own names */
};

/* Sets *out before `done` comes. */
void upload_open(struct api_request *req, struct api_upload **out,
		 const struct upload_options *o, api_request_fn done);

/*
 * Sees bytes on their way, and picks those of the file from them.  Returns how
 * many of `len` it has consumed, one at least, and has pointed `bytes` at those
 * among them that are written, which may be none.  Or a negative code, with
 * req->err set, by which the step fails.
 */
typedef ssize_t (*upload_filter_fn)(struct api_request *req, const char *data,
				    size_t len, schema_bytes *bytes);

/* Adds the body of the request.  `filter` may be NULL. */
void upload_body(struct api_upload *u, upload_filter_fn filter,
		 api_request_fn done);

/* Adds bytes of a version, of which the caller has checked R_OK.  -ESTALE: it
 * is no more. */
void upload_file(struct api_upload *u, const struct attr *from, uint64_t offset,
		 uint64_t len, upload_filter_fn filter, api_request_fn done);

/* Cuts the file, or lengthens it by zeros; before any bytes are added. */
void upload_resize(struct api_upload *u, uint64_t length, api_request_fn done);

/*
 * Ends when the file is as safe as its write type says.  `annotate`, or NULL,
 * is told the new version before anybody sees it, and returns an extended
 * attribute that it is to have, or one without a name; not for UPLOAD_APPEND.
 */
typedef struct xattr (*upload_annotate_fn)(struct api_request *req,
					   const struct attr *version);
void upload_commit(struct api_upload *u, upload_annotate_fn annotate,
		   api_request_fn done);

/* Of the version that was committed. */
const struct attr *upload_attr(const struct api_upload *u);
