/*
 * Internal declarations for S3 write operations.  They extend the structs of
 * ufs/http/http_write.h, where a "step" is one HTTP request of a write.
 */
#pragma once

#include "codec/xml.h"
#include "ufs/s3/s3_call.h"

#define S3_TAG_FIELD "x-amz-meta-acached-tag"
/* rclone omits the last word. */
#define S3_UPLOAD_ROOT "InitiateMultipartUpload?(Result)"

enum { S3_CRC_TEXT = 9 }; /* a CRC32C in base64, with a NUL */

/* What a write suspects of its condition's header; private to s3_publish.c. */
struct s3_doubt {
	enum ufs_condition_kind header; /* that the other fields describe */
	/* If the request is repeated without the header: what its success
	 * proves. */
	enum s3_condition_use use;
	bool was_rejected; /* The header may have failed the last attempt. */
	bool was_checked;  /* A HEAD has preceded this attempt. */
	/* The 412s after such a HEAD: for a quoted ETag, and all others. */
	unsigned quoted_412s, bare_412s;
	int code;           /* of the last one, during the listing */
	struct text cursor; /* of that listing */
};

/* Private to s3_confirm.c. */
struct s3_confirmation {
	bool only_dates; /* The HEAD may fail. */
	unsigned asked;  /* HEADs that have shown the old state */
	struct timer timer;
};

struct s3_write {
	struct http_write http;
	struct s3 *s3;
	const char *target; /* the path of the object being created */
	enum s3_publisher publisher;
	struct s3_doubt doubt;
	struct s3_confirmation confirmation;

	/* for a multipart upload */
	char *upload_id; /* URL-encoded */
	char **etags;    /* by part, without quotes */
	size_t n_etags;
	char (*crcs)[S3_CRC_TEXT]; /* by part, or NULL if they have none */
	bool full_object_crc;      /* The object's checksum is not composite. */
	bool etags_are_md5;        /* as the latest part has shown */
	/* A response was lost, so an upload with an unknown ID may exist. */
	bool stray;
	/* A put in parts has a tag, as KMS makes its ETag unpredictable. */
	bool tagged;
	/* A put of unknown size cannot begin again, and has a private key. */
	bool streams;

	/* Continues the write without this upload, or is NULL. */
	void (*fallback)(struct s3_write *x);
	bool falls_back; /* as soon as no part is in flight */
	bool rejected;   /* The cause of the fallback was not transient. */

	/* for a copy, and partly for a put with an original */
	struct ufs_version source;
	bool new_attrs;
	struct http_field *kept; /* the source's metadata */
	size_t n_kept;
	bool kept_incomplete; /* some metadata is unknown or did not fit */
	bool kept_inexact; /* some is empty, repeated or hidden by the server */
	bool adds_time;    /* `kept` has a time that the source lacks */
	bool is_restored;  /* The source was restored from an archive. */
	/* The last request with the source's storage class was rejected. */
	bool class_is_suspect;
	uint64_t source_size;
	int64_t source_mtime_s; /* its Last-Modified, or 0 or less */
	enum s3_server server;
	bool server_is_proven;
	/* The source's tags as XML, until s3_tags_write() sends them. */
	struct text pending_tags;
	struct text tags;    /* the source's, as in x-amz-tagging */
	bool has_tags;       /* The HEAD has counted some. */
	bool parts_optional; /* The fallback is a single request. */
	bool shares_width;   /* It counts in s3->wide_copies. */

	struct s3_sweep *sweep; /* private to s3_uploads.c */
};

struct s3_step {
	struct http_step http;
	struct s3_call call;
	bool directory; /* the step addresses the path's directory marker */
	/* A pattern for the root element of a successful response, or NULL if
	 * it has no body. */
	const char *root;
	void (*on_field)(struct s3_call *call, const char *name,
			 const char *value);
	char tag[HTTP_TAG_TEXT]; /* from the metadata in the response */
	bool accepts_crc;   /* The response names CRC32C as the algorithm. */
	bool needs_no_size; /* A HEAD may lack the length (s3_size.h). */
	size_t max_answer;  /* in bytes; 0: the usual limit */
	enum {
		S3_DIGEST_MD5,
		S3_DIGEST_CRC,
		S3_DIGEST_BOTH,
		S3_DIGEST_WRONG_CRC,
	} digests; /* of the request's body */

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

/* Whether the request that publishes the object counts as conditional. */
static inline bool s3_write_is_conditional(const struct s3_write *x)
{
	const struct ufs_condition *c = &x->http.w->condition;

	return c->kind != UFS_ALWAYS &&
	       !(c->lenient && x->http.publish.omitted);
}

/* Allocates a write.  A step of it whose path is NULL addresses the bucket. */
struct s3_write *s3_write_new(struct ufs *u, struct ufs_write *w,
			      ufs_written_fn done);
/* Frees the ID and the parts of its multipart upload. */
void s3_write_forget_upload(struct s3_write *x);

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
/* Returns whether the server does not support or allow such a request. */
bool s3_step_is_rejected(struct http_step *s, int code);

/* s3_write.c */

/* Sets the write's version from `etag`, which may be NULL. */
int s3_take_version(struct s3_write *x, const char *etag) MUST_CHECK;
/* Runs a multipart upload, in parts of `usual` bytes if those are few enough,
 * and completes the write. */
void s3_begin_upload(struct s3_write *x, uint64_t size, uint64_t usual);
/* Uploads the file of a put or stage, and completes the write. */
void s3_upload(struct s3_write *x);
/* Restores the upload from w->receipt, or returns false if that is invalid. */
bool s3_read_receipt(struct s3_write *x);

/* s3_confirm.c */

/* These complete the write.  The first follows a successful completion, which
 * has set the write's version.  The second follows one of unknown result. */
void s3_confirm_completion(struct http_step *completion);
void s3_confirm_unknown(struct s3_write *x);
/* Returns the error of a multipart upload that must begin again. */
int s3_upload_overtaken(struct ufs_write *w);

/* s3_metadata.c */

/* Returns whether a copy should restate this header of its source. */
bool s3_is_metadata(const char *name);
/* Returns the value of such a header, or NULL. */
const char *s3_kept_value(const struct s3_write *x, const char *name);
/* These add headers for a new object.  The second includes the first. */
void s3_add_storage_fields(const struct s3_write *x, struct http_step *s);
void s3_add_metadata(struct s3_write *x, struct http_step *s);
/* Takes the result of a request with such headers.  Returns true if the caller
 * must make that request again, which then has no storage class. */
bool s3_class_gives_way(struct http_step *s, int code) MUST_CHECK;

/* s3_copy.c */

void s3_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
void s3_set_attrs(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
/* Reads the metadata of a put's original, and continues with s3_upload(). */
void s3_read_original(struct s3_write *x);
/* Adds the headers that name the source and its version. */
void s3_copy_add_source(const struct s3_write *x, struct http_step *s);
/* Checks a HEAD of the source.  Returns ERR_CHANGED if its version differs. */
int s3_copy_check_source(struct http_step *s, int code) MUST_CHECK;
/* Returns how many parts the copy may have in flight now. */
unsigned s3_copy_width(const struct s3_write *x);

/* s3_tags.c */

/* Whether the source has tags, which the new object can get only afterwards. */
bool s3_tags_follow(const struct s3_write *x);
/* Takes the result of GetObjectTagging into x->tags or x->pending_tags.
 * Returns whether those are all tags of the source. */
bool s3_tags_parse(struct http_step *s, int code);
/* Adds x->tags to a PUT or a CreateMultipartUpload. */
void s3_tags_add(const struct s3_write *x, struct http_step *s);
/* Gives the new object x->pending_tags, and calls s3_cleanup_and_end(). */
void s3_tags_write(struct s3_write *x);

/* s3_crc.c, in the order of an upload */

/* Sets the `digests` of a PUT that has a whole object. */
void s3_crc_choose_for_put(struct s3_step *put);
/* Asks for CRCs in a CreateMultipartUpload, or returns false. */
bool s3_crc_offer(struct s3_step *begin);
/* Allocates x->crcs if the request has asked for them. */
void s3_crc_begun(struct http_step *begin);
/* Sends a part with a wrong CRC.  `then` must ask whether it was refused for
 * that reason, and otherwise abort the upload. */
void s3_crc_probe(struct s3_write *x, http_step_fn then);
bool s3_crc_probe_passed(struct http_step *probe);
/* Sets the part's `digests`. */
void s3_crc_choose(struct s3_step *part);
/* Adds the CRC of the body.  May run on any thread. */
void s3_crc_add(struct http_step *s);
/* Records the part's CRC.  Returns false if the upload relies on that, and the
 * response has not repeated it. */
bool s3_crc_confirm(struct http_step *part);
/* Makes the mount's later uploads use MD5. */
void s3_crc_disable(struct s3 *s3);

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
/* Records what a successful request shows about conditions.  The function above
 * includes this. */
void s3_publish_learn(struct http_step *s);
/* Whether the step may have failed only because of its condition's header: the
 * server rejects that, or the target of a lenient condition has vanished. */
bool s3_condition_is_suspect(struct http_step *s, int code);
/* Adds the tag of a tagged write to the new object's metadata. */
void s3_step_add_tag(struct http_step *s);

/* s3_uploads.c */

/* Sends the abort of x->upload_id. */
void s3_abort_upload(struct s3_write *x, http_step_fn then);
/* Aborts any multipart upload that the write began, except the one that it has
 * staged.  Then completes the write with `code`.  A write that has succeeded
 * first stores its pending tags. */
void s3_cleanup_and_end(struct s3_write *x, int code);
void s3_discard(struct ufs *u, struct ufs_write *w, ufs_written_fn done);

/* s3_remove.c */
void s3_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
