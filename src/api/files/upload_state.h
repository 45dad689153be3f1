/*
 * The private state of a gateway upload (upload.h).  upload.c creates, commits
 * and renames the file, upload_feed.c writes its data, and upload_access.c sets
 * its permissions.
 */
#pragma once

#include "api/files/upload.h"
#include "client/write/writer.h"

struct upload_access {
	bool is_inherited; /* false: the defaults for a new file */
	uint32_t mode, umask, uid, gid;
	schema_bytes acl;
};

struct api_upload {
	struct api *api;
	/* May be freed before the temporary file has been removed. */
	struct api_request *request;
	struct upload_options o;
	api_request_fn done; /* of the running step; NULL between steps */

	struct writer *writer; /* NULL before the open and after the close */
	struct writer_op op;
	struct attr
		attr; /* of the file; after the commit, of the new version */

	/* Location of the temporary file; `dir` is 0 if none exists. */
	uint64_t dir;
	char name[TEMP_NAME_UPLOAD_SIZE];
	unsigned tries; /* retries after a directory was removed */
	enum write_type type;
	/* `dir` before a rename that a conflict can still undo; or 0. */
	uint64_t undo_dir;

	const struct files_found *place; /* latest lookup of the final path */
	struct upload_access access;     /* wanted for the new file */
	bool has_acl;                    /* the new file currently has an ACL */
	api_request_fn access_done;

	upload_annotate_fn annotate;

	struct upload_feed *feed; /* upload_feed.c allocates it on first use */

	int failure; /* the step's error, reported after the clean-up */
	struct err err;
	struct cluster_call call;
};

/* A step holds a reference to the request.  It may end only when no writer
 * operation is in flight. */
void upload_step_begin(struct api_upload *u, api_request_fn done);
void upload_step_end(struct api_upload *u, int code);

/* Passes the buffered data to the writer, then calls `next`.  An error ends the
 * step instead. */
void upload_flush(struct api_upload *u, void (*next)(struct api_upload *u));

/* Inherits u->access from the file at u->place.  -ESTALE: it was removed. */
void upload_access_choose(struct api_upload *u, api_request_fn done);
/* A mode that grants no more than `a` does, for use until the ACL is set. */
uint32_t upload_access_mode(const struct upload_access *a);
/* Applies u->access to the new file, if its attributes differ. */
void upload_access_apply(struct api_upload *u, api_request_fn done);
