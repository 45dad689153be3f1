/*
 * State and helpers that the modifying operations of the S3 gateway share.
 *
 * Error codes come from s3_refuse(), api/files or the cluster. s3_write_fail()
 * converts any of them into a response.
 */
#pragma once

#include "api/files/upload.h"
#include "api/s3/meta.h"
#include "api/s3/payload.h"
#include "codec/xml.h"

#define S3_PUT_MAX (UINT64_C(5) << 30) /* per request, and per part */

#define S3_META_CHECKSUM_TYPE "x-amz-checksum-type"
/* The ID of the multipart upload that created the object. */
#define S3_META_UPLOAD "upload"
/* Present on a part that was copied from a source that not everyone can read.
 * It is empty unless the source's group can. */
#define S3_META_PRIVATE "private"

enum { S3_PRIVATE_MODE = 0600 };

/* Describes the data that s3_store() writes to a file. */
struct s3_store {
	const char *path;
	bool is_part; /* a multipart part, not an object */
	enum write_type part_type;
	struct writer_affinity part_affinity;
	/* Copy this range of a file version.  NULL: use the request body. */
	const struct attr *from;
	uint64_t offset, len;
	enum s3_algorithm algorithm; /* as in struct s3_payload_options */
};

/* The first member of the state of each modifying operation. */
struct s3_gateway_write {
	struct s3_request *request;
	struct s3_meta meta;    /* for the new object or part */
	enum upload_how how;    /* from If-None-Match */
	bool is_private;        /* from x-amz-acl */
	uint32_t source_denies; /* mode bits that a copy must not get */
	const char *if_match;   /* the If-Match header, or NULL */
	struct attr matched;    /* the version that matched it, or zeros */
	struct s3_payload payload;

	/* private */
	api_request_fn done, match_done;
	struct s3_store store;
	struct api_upload *upload;
	xml_element_fn on_element;
	struct task later;
	struct s3_keepalive *keepalive;
};

/* Like s3_state(), for a struct whose first member is a struct
 * s3_gateway_write. */
void *s3_write_begin(struct s3_request *s, size_t size);

static inline struct s3_gateway_write *s3_write_of(struct api_request *req)
{
	return s3_of(req)->state;
}

/* Rejects a request that uses an unsupported feature, such as encryption or
 * If-Match.  Sets w->how and w->is_private. */
int s3_write_check(struct s3_gateway_write *w);
/* The same for an operation that supports If-Match; also sets w->if_match. */
int s3_write_check_matching(struct s3_gateway_write *w);

/* Returns the upload options for a new object at `path`. */
struct upload_options s3_write_options(const struct s3_gateway_write *w,
				       const char *path);

/* Parses x-amz-checksum-algorithm; S3_NO_DIGEST if it is absent. */
int s3_write_algorithm(struct s3_gateway_write *w, enum s3_algorithm *out);

/* Calls `next` from a new task on the event loop, so that a long chain of
 * synchronous steps does not grow the stack. */
void s3_write_later(struct s3_gateway_write *w, api_request_fn next);

/* Looks up the request's object or, if it has no key, its bucket's
 * directory. */
void s3_find_target(struct s3_request *s, unsigned access, files_found_fn done);

/* Stores w->meta on an existing version, without checking permissions. */
void s3_write_annotate(struct s3_gateway_write *w, const struct attr *version,
		       api_request_fn done);

/* Get the checksum algorithm of `m`, and output its checksum as response
 * headers or as XML elements. */
enum s3_algorithm s3_meta_algorithm(const struct s3_meta *m);
void s3_checksum_to_field(struct s3_request *s, const struct s3_meta *m);
void s3_checksum_to_xml(struct text *t, const struct s3_meta *m);

/*
 * If-Match (if_match.c).
 */

/* Compares the ETag of `found` with the list `etags`, and sets w->matched. */
void s3_match_version(struct s3_gateway_write *w, const struct attr *found,
		      const char *etags, api_request_fn done);
/* The same for the request's object and w->if_match, if that is set. */
void s3_match_target(struct s3_gateway_write *w, api_request_fn done);
/* Calls s3_refuse() for an object whose ETag no longer matches. */
int s3_match_failed(struct s3_request *s);

/* Request bodies (body.c). */

/* Reads and verifies an XML body of up to `limit` bytes.  Unless it is empty,
 * then calls on_element(w, ...) for each element.  For `without_checksum`, see
 * struct s3_payload_options. */
void s3_read_xml(struct s3_gateway_write *w, size_t limit,
		 bool without_checksum, xml_element_fn on_element,
		 api_request_fn done);

/* Writes a file with the metadata w->meta, adding the ETag and the checksum.
 * The data is verified before the file becomes visible.  `store` is copied. */
void s3_store(struct s3_gateway_write *w, const struct s3_store *store,
	      api_request_fn done);

/* The attributes of the file that s3_store() wrote. */
static inline const struct attr *s3_stored(const struct s3_gateway_write *w)
{
	return upload_attr(w->upload);
}

/* An upload_annotate_fn that stores w->meta. */
struct xattr s3_annotate_upload(struct api_request *req,
				const struct attr *version);

/* Responses with keep-alive (keepalive.c). */

/* Call before work that may take long.  After 25 s the client receives "200
 * OK", followed by periodic spaces.  A later failure aborts the connection. */
void s3_write_start_keepalive(struct s3_gateway_write *w);

/* Like s3_respond_xml() and s3_fail_code(), but also correct after keep-alive
 * has started. */
void s3_write_respond(struct s3_gateway_write *w, struct text *t,
		      const char *root);
void s3_write_fail(struct s3_gateway_write *w, int code);

/* api_request_fn callbacks that send 200 or 204 without a body, or the
 * error. */
void s3_write_end_ok(struct api_request *req, int code);
void s3_write_end_no_content(struct api_request *req, int code);
