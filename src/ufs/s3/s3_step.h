/*
 * What the files that write to S3 share: the structs of ufs/http/http_write.h,
 * and how a step becomes a call.
 */
#pragma once

#include "codec/xml.h"
#include "ufs/s3/s3_call.h"

#define S3_TAG_FIELD "x-amz-meta-acached-tag"

struct s3_write {
	struct http_write http;
	struct s3 *s3;
	const char *target; /* the path of the object that is made */
	enum s3_publisher publisher;

	/* of an upload in parts */
	char *upload_id; /* encoded */
	char **etags;    /* by part, without quotes */
	size_t n_etags;
	/* An upload may have begun whose id we were not told. */
	bool stray;

	/* of a copy */
	struct ufs_version source;
	bool new_attrs;
	struct http_field *kept; /* the source's metadata */
	size_t n_kept;
	bool kept_too_few; /* Some of it is not known, or does not fit. */
	uint64_t source_size;

	struct s3_sweep *sweep; /* s3_uploads.c's */
};

struct s3_step {
	struct http_step http;
	struct s3_call call;
	bool directory; /* It is about the marker of its path. */
	/* The root element that a success must have; NULL: it has no body. */
	const char *root;
	void (*on_field)(struct s3_call *call, const char *name,
			 const char *value);
	char tag[HTTP_TAG_TEXT]; /* from the metadata in the answer */

	/* private */
	char *key;
	char sha256[S3_SHA256_HEX + 1];
	struct s3_error told;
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

/* A step whose path is NULL goes to the bucket. */
struct s3_write *s3_write_new(struct ufs *u, struct ufs_write *w,
			      ufs_written_fn done);

/* 0, or why no object can have this path. */
int s3_check_path(struct ufs *u, const char *path, struct err *err) MUST_CHECK;

/* Adds the fields that s3.encryption asks of a new object. */
void s3_step_add_encryption(struct http_step *s);

/* xml_read() of its answer. */
int s3_step_read(const struct http_step *s, xml_element_fn fn,
		 void *arg) MUST_CHECK;
/* The text of the first element of this name just below the root of a step's
 * answer, or NULL; the caller's. */
char *s3_step_text(const struct http_step *s, const char *name) MUST_CHECK;
/* Whether the storage has refused it with this code. */
bool s3_step_refused(struct http_step *s, const char *code);

/* s3_publish.c */

/* http_publish_start() for S3.  `send` makes its step with s3_step_publishes()
 * and reports the result to s3_publish_sent(). */
void s3_publish_start(struct s3_write *x, enum s3_publisher by,
		      void (*send)(struct http_write *x));
void s3_recognize(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
/* http_step_publishes(), and the header of the write's condition. */
void s3_step_publishes(struct http_step *s);
void s3_publish_sent(struct http_step *s, int code);
/* Adds the tag of a conditional write to the new object's metadata. */
void s3_step_add_tag(struct http_step *s);

/* s3_uploads.c */

/* Ends the write with `code`, after aborting what it has begun. */
void s3_tidy_and_end(struct s3_write *x, int code);
void s3_discard(struct ufs *u, struct ufs_write *w, ufs_written_fn done);

/* s3_remove.c */
void s3_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
