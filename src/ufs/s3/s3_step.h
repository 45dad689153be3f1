/*
 * Internal declarations for S3 write operations.  They extend the structs of
 * ufs/http/http_write.h, where a "step" is one HTTP request of a write.
 */
#pragma once

#include "codec/xml.h"
#include "ufs/s3/s3_call.h"

#define S3_TAG_FIELD "x-amz-meta-acached-tag"

struct s3_write {
	struct http_write http;
	struct s3 *s3;
	const char *target; /* the path of the object being created */
	enum s3_publisher publisher;

	/* for a multipart upload */
	char *upload_id; /* URL-encoded */
	char **etags;    /* by part, without quotes */
	size_t n_etags;
	bool etags_are_md5; /* as the latest part has shown */
	/* A response was lost, so an upload with an unknown ID may exist. */
	bool stray;
	/* A put in parts has a tag, as KMS makes its ETag unpredictable. */
	bool tagged;
	/* A put of unknown size cannot begin again, and has a private key. */
	bool streams;

	/* for a copy */
	struct ufs_version source;
	bool new_attrs;
	struct http_field *kept; /* the source's metadata */
	size_t n_kept;
	bool kept_incomplete; /* some metadata is unknown or did not fit */
	bool adds_time;       /* `kept` has a time that the source lacks */
	uint64_t source_size;

	struct s3_sweep *sweep; /* private to s3_uploads.c */
};

struct s3_step {
	struct http_step http;
	struct s3_call call;
	bool directory; /* the step addresses the path's directory marker */
	/* The root element required in a successful response, or NULL if it has
	 * no body. */
	const char *root;
	void (*on_field)(struct s3_call *call, const char *name,
			 const char *value);
	char tag[HTTP_TAG_TEXT]; /* from the metadata in the response */

	/* private */
	char *key;
	char sha256[S3_SHA256_HEX + 1];
	struct s3_error error;
	bool has_root;
};

static inline struct s3_write *s3_write_of(struct http_write *x)
{
	return container_of(x, struct s3_write, http);
}

static inline struct s3_step *s3_step_of(struct http_step *s)
{
	return container_of(s, struct s3_step, http);
}

static inline bool s3_write_is_tagged(const struct s3_write *x)
{
	return x->tagged || http_write_is_tagged(&x->http);
}

/* Allocates a write.  A step of it whose path is NULL addresses the bucket. */
struct s3_write *s3_write_new(struct ufs *u, struct ufs_write *w,
			      ufs_written_fn done);

/* Returns 0, or an error if `path` is not a valid object key. */
int s3_check_path(struct ufs *u, const char *path, struct err *err) MUST_CHECK;

/* Adds the headers that s3.encryption requires for a new object. */
void s3_step_add_encryption(struct http_step *s);

/* Calls xml_read() on the response body. */
int s3_step_read(const struct http_step *s, xml_element_fn fn,
		 void *arg) MUST_CHECK;
/* Returns the text of the first child `name` of the response's root element, or
 * NULL.  The caller frees it. */
char *s3_step_text(const struct http_step *s, const char *name) MUST_CHECK;
/* Returns whether the step failed with the S3 error code `code`. */
bool s3_step_refused(struct http_step *s, const char *code);

/* s3_write.c */

/* Restores the upload from w->receipt, or returns false if that is invalid. */
bool s3_read_receipt(struct s3_write *x);

/* s3_publish.c */

/* http_publish_start() for S3.  `send` marks its step with s3_step_publishes()
 * and reports the result to s3_publish_sent(). */
void s3_publish_start(struct s3_write *x, enum s3_publisher by,
		      void (*send)(struct http_write *x));
/* Sends a HEAD, whose step gets the target's tag. */
void s3_head_target(struct s3_write *x, http_step_fn then);
void s3_recognize(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
/* Calls http_step_publishes(), and adds the header for the write's
 * condition. */
void s3_step_publishes(struct http_step *s);
void s3_publish_sent(struct http_step *s, int code);
/* Adds the tag of a tagged write to the new object's metadata. */
void s3_step_add_tag(struct http_step *s);

/* s3_uploads.c */

/* Aborts any multipart upload that the write began, except the one that it has
 * staged.  Then completes the write with `code`. */
void s3_cleanup_and_end(struct s3_write *x, int code);
void s3_discard(struct ufs *u, struct ufs_write *w, ufs_written_fn done);

/* s3_remove.c */
void s3_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
