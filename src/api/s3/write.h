/*
 * What the operations of S3 that change something share.
 *
 * Their codes are those of s3_refuse(), of api/files or of the cluster, and
 * s3_write_fail() answers with any of them.
 */
#pragma once

#include "api/files/upload.h"
#include "api/s3/meta.h"
#include "api/s3/payload.h"
#include "codec/xml.h"

#define S3_PUT_MAX (UINT64_C(5) << 30) /* of one request, and of a part */

#define S3_META_CHECKSUM_TYPE "x-amz-checksum-type"
/* The id of the multipart upload that an object was made by. */
#define S3_META_UPLOAD "upload"
/* A part has this field if it has a private source. */
#define S3_META_PRIVATE "private"

enum { S3_FILE_MODE = 0644, S3_PRIVATE_MODE = 0600, S3_DIRECTORY_MODE = 0755 };

/* Bytes that are to become a file. */
struct s3_store {
	const char *path;
	bool is_part; /* of a multipart upload; else an object */
	enum write_type part_type;
	/* They are these of a version; NULL: they are the body. */
	const struct attr *from;
	uint64_t offset, len;
	enum s3_algorithm algorithm; /* as in struct s3_payload_terms */
};

/* The state of each of these operations begins with one. */
struct s3_write {
	struct s3_request *request;
	struct s3_meta meta;     /* of what is made */
	enum upload_how how;     /* by If-None-Match */
	bool is_private;         /* by x-amz-acl */
	bool has_private_source; /* which group or others may not read */
	const char *if_match;    /* NULL: the request has none */
	struct attr matched;     /* the version that has met it; else zeros */
	struct s3_payload payload;

	/* private */
	api_request_fn done, match_done;
	struct s3_store store;
	struct api_upload *upload;
	xml_element_fn on_element;
	struct task later;
	struct s3_patience *patience;
};

/* s3_state(), for a struct that begins with a struct s3_write. */
void *s3_write_begin(struct s3_request *s, size_t size);

static inline struct s3_write *s3_write_of(struct api_request *req)
{
	return s3_of(req)->state;
}

/* Refuses a request that asks for what cannot be honoured, such as encryption
 * or If-Match, and sets w->how and w->is_private. */
int s3_write_check(struct s3_write *w);
/* The same for an operation that honours If-Match; sets w->if_match. */
int s3_write_check_matching(struct s3_write *w);

/* Those of the object that is made at `path`. */
struct upload_options s3_write_options(const struct s3_write *w,
				       const char *path);

/* The algorithm that x-amz-checksum-algorithm names, if it is there. */
int s3_write_algorithm(struct s3_write *w, enum s3_algorithm *out);

/* Calls `next` from a task of its own, so that a long row of steps which end at
 * once takes no stack. */
void s3_write_later(struct s3_write *w, api_request_fn next);

/* Finds the request's object, or the directory of its bucket if it has no key.
 */
void s3_find_target(struct s3_request *s, unsigned access, files_found_fn done);

/* Gives w->meta to a version that is there.  No permission is checked. */
void s3_write_annotate(struct s3_write *w, const struct attr *version,
		       api_request_fn done);

/* The checksum that `m` has, as a header field and as an element. */
enum s3_algorithm s3_meta_algorithm(const struct s3_meta *m);
void s3_checksum_to_field(struct s3_request *s, const struct s3_meta *m);
void s3_checksum_to_xml(struct text *t, const struct s3_meta *m);

/*
 * If-Match (match.c).
 */

/* Compares the ETag of a version with a list of them, and sets w->matched. */
void s3_match_version(struct s3_write *w, const struct attr *found,
		      const char *etags, api_request_fn done);
/* The same for the request's object and w->if_match, if there is one. */
void s3_match_target(struct s3_write *w, api_request_fn done);
/* The refusal for an object that has changed since. */
int s3_match_failed(struct s3_request *s);

/*
 * Bodies (body.c).
 */

/* Reads a body of up to `limit` bytes and verifies it.  Then it tells w of its
 * elements, if it is not empty.  `without_checksum`: as in the terms. */
void s3_read_xml(struct s3_write *w, size_t limit, bool without_checksum,
		 xml_element_fn on_element, api_request_fn done);

/* Makes a file with w->meta, to which it adds the ETag and the checksum.  All
 * is verified before anybody sees the file.  `store` is copied. */
void s3_store(struct s3_write *w, const struct s3_store *store,
	      api_request_fn done);

/* Of the file that s3_store() has made. */
static inline const struct attr *s3_stored(const struct s3_write *w)
{
	return upload_attr(w->upload);
}

/* An upload_annotate_fn that gives w->meta. */
struct xattr s3_annotate_upload(struct api_request *req,
				const struct attr *version);

/*
 * Answers (patience.c).
 */

/* The answer may take long.  After 25 s the client gets "200 OK" and blanks; a
 * failure then breaks the connection. */
void s3_write_keep_waiting(struct s3_write *w);

/* s3_answer_xml() and s3_fail_code(), whether the client was kept waiting or
 * not. */
void s3_write_answer(struct s3_write *w, struct text *t, const char *root);
void s3_write_fail(struct s3_write *w, int code);

/* A api_request_fn that ends an operation without a body, with 200 or 204. */
void s3_write_end_ok(struct api_request *req, int code);
void s3_write_end_no_content(struct api_request *req, int code);
