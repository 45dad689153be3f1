/*
 * What the files of an upload share: upload.c opens it and gives the file its
 * name, upload_feed.c brings its bytes.
 */
#pragma once

#include "api/files/upload.h"
#include "client/writer.h"

struct upload {
	struct api *api;
	struct visit *visit; /* may end before the new file is removed */
	struct upload_options o;
	visit_fn done; /* of the step under way; NULL: there is none */

	struct writer *writer; /* NULL: not yet, or not any more */
	struct writer_op op;
	struct attr attr; /* of the file, and in the end of its new version */

	/* A new file lies under this name in this directory until it is whole;
	 * 0: there is no such file. */
	uint64_t dir;
	char name[sizeof(FILES_OWN_PREFIX "upload-") + 16];
	unsigned tries; /* that found a directory gone */

	upload_annotate_fn annotate;

	struct feed *feed; /* upload_feed.c's; NULL: not needed so far */

	int failure; /* with which the step ends, when all is cleared away */
	struct err err;
	struct cluster_call call;
};

/* A step holds the visit.  No operation of the writer is under way at its end.
 */
void upload_step_begin(struct upload *u, visit_fn done);
void upload_step_end(struct upload *u, int code);

/* Gives the writer what the feed still has; `next` comes unless that fails. */
void upload_flush(struct upload *u, void (*next)(struct upload *u));
