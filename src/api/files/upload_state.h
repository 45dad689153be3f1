/*
 * What the files of an upload share: upload.c opens it and gives the file its
 * name, upload_feed.c brings its bytes, upload_access.c its permissions.
 */
#pragma once

#include "api/files/upload.h"
#include "client/writer.h"

struct upload_access {
	bool is_inherited; /* else it is what any new file gets */
	uint32_t mode, uid, gid;
	schema_bytes acl;
};

struct api_upload {
	struct api *api;
	struct api_request
		*request; /* may end before the new file is removed */
	struct upload_options o;
	api_request_fn done; /* of the step under way; NULL: there is none */

	struct writer *writer; /* NULL: not yet, or not any more */
	struct writer_op op;
	struct attr attr; /* of the file, and in the end of its new version */

	/* A new file lies under this name in this directory until it is whole;
	 * 0: there is no such file. */
	uint64_t dir;
	char name[TEMP_NAME_UPLOAD_SIZE];
	unsigned tries; /* that found a directory gone */
	enum write_type type;
	/* `dir` as it was before a rename that a conflict would undo; or 0. */
	uint64_t undo_dir;

	const struct files_found *place; /* as it was looked at last */
	struct upload_access access;     /* that the new file is to have */
	bool has_acl;                    /* the new file, as it is */
	api_request_fn access_done;

	upload_annotate_fn annotate;

	struct feed *feed; /* upload_feed.c's; NULL: not needed so far */

	int failure; /* with which the step ends, when all is cleared away */
	struct err err;
	struct cluster_call call;
};

/* A step holds the visit.  No operation of the writer is under way at its end.
 */
void upload_step_begin(struct api_upload *u, api_request_fn done);
void upload_step_end(struct api_upload *u, int code);

/* Gives the writer what the feed still has; `next` comes unless that fails. */
void upload_flush(struct api_upload *u, void (*next)(struct api_upload *u));

/* Lets u->access inherit from what is at u->place.  -ESTALE: that has gone. */
void upload_access_choose(struct api_upload *u, api_request_fn done);
/* The mode that grants no more than `a` while the file lacks the ACL. */
uint32_t upload_access_mode(const struct upload_access *a);
/* Gives u->access to the new file, where that differs. */
void upload_access_give(struct api_upload *u, api_request_fn done);
