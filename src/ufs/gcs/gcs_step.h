/*
 * The state of a write operation on Google Cloud Storage, and of its steps.
 *
 * A step is one HTTP call within a write operation (http_write.h).
 */
#pragma once

#include <jansson.h>

#include "ufs/gcs/gcs_op.h"
#include "ufs/http/http_write.h"

/* The HTTP status for an upload chunk that is not the last. */
enum { GCS_CHUNK_ACCEPTED = 308 };

/* The metadata key for the tag of a write. */
#define GCS_TAG_KEY "acached-tag"

/* The state of gcs_multipart.c. */
struct gcs_multipart {
	struct text id; /* URL-encoded; empty until the upload has begun */
	char **etags;   /* by part, without quotes */
	size_t n_etags;
	bool etags_are_md5; /* as the latest part has shown */
	bool streams;       /* No byte can be pulled again. */
	bool completed;
	void (*fallback)(struct http_write *x);

	struct err cause; /* why the upload cannot continue */
	bool refused;     /* The next upload would probably fail too. */

	char *trial_key;      /* It replaces the write's key during a trial. */
	bool trial_may_exist; /* as an object */

	bool must_list;        /* An upload with an unknown ID may exist. */
	struct text abandoned; /* IDs to abort, one on each line */
	size_t next_abandoned; /* an offset into them */
};

struct gcs_write {
	struct http_write http;
	struct gcs *gcs;
	char *key;          /* name of the object being created */
	char *session;      /* path and query of the upload session */
	uint32_t crc;       /* of the chunks so far */
	const char *target; /* the object's path below the mount */
	char *resource;     /* JSON metadata that includes the tag, or NULL */
	json_t *original;   /* see gcs_original.h; or NULL */
	char *kms_key;      /* the original's, or NULL */
	struct gcs_multipart multipart;

	/* for a staged session */
	struct text tail;     /* the bytes that are held back */
	struct ufs_part last; /* sends them */
	bool same_condition;  /* The session has the write's condition. */
};

enum gcs_step_kind {
	GCS_JSON,
	/* These are the requests for multipart uploads. */
	GCS_XML_BEGIN,
	GCS_XML_PART,
	GCS_XML_COMPLETE,
	GCS_XML_ABORT,
	GCS_XML_LIST,
};

/* `http.query` holds the whole URL after the endpoint, including the path. */
struct gcs_step {
	struct http_step http;
	struct gcs_op op;
	struct ufs_req req; /* only supplies the path to `op` */
	enum gcs_step_kind kind;

	/* from the response's headers */
	struct ufs_version generation;
	struct text md5; /* hexadecimal */
	char *location;
	uint64_t accepted; /* bytes that the upload session has stored */
};

static inline struct gcs_write *gcs_write_of(const struct http_step *s)
{
	return container_of(s->write, struct gcs_write, http);
}

static inline struct gcs_step *gcs_step_of(struct http_step *s)
{
	return container_of(s, struct gcs_step, http);
}

static inline bool gcs_is_last_chunk(const struct ufs_part *part)
{
	return part->bytes.offset + part->bytes.len == part->parts->size;
}

/* Whether this HTTP status means that an upload session has ended. */
static inline bool gcs_session_is_gone(int status)
{
	return status == 400 || status == 404 || status == 410 ||
	       status == 412 || status == 499;
}

/* Starts a write operation.  http_write_end() frees it. */
struct gcs_write *gcs_write_new(struct ufs *u, struct ufs_write *w,
				ufs_written_fn done);
