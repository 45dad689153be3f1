/*
 * The S3 gateway: types and helpers that all its operations share.
 *
 * gateway.c parses a request and verifies its signature, routes.c selects the
 * operation, and location.c maps the bucket and key to a path.  The operation's
 * `serve` callback then runs and sends the response.
 */
#pragma once

#include "api/files/files.h"
#include "api/s3/conditions.h"
#include "api/s3/errors.h"
#include "api/s3/signature.h"
#include "codec/text.h"

#define S3_KEY_MAX 1024 /* for new objects; longer keys can still be read */

/* A bucket and key, and their location in the namespace.  The strings are valid
 * as long as the request. */
struct s3_location {
	const char *bucket, *key; /* decoded; "" if the request has none */
	const char *top;          /* the bucket's directory: "/", "/a/b" */
	const char *path;         /* the key's path, without a trailing slash */
	bool directory;           /* the key ends in a slash */
};

struct s3_request {
	struct api_request base;
	struct s3_gateway *gateway;
	const struct s3_operation *operation;
	struct s3_location at; /* the request's bucket and key */

	/* The signed payload hash, not yet verified against the body: a
	 * hexadecimal SHA-256, S3_UNSIGNED_PAYLOAD or "STREAMING-...". */
	const char *payload;

	/* The operation's private state; see s3_state(). */
	void *state;
	void (*close)(struct s3_request *s); /* optional cleanup of `state` */

	/* private */
	struct s3_request_signature auth;
	enum s3_error refusal; /* recorded by s3_refuse() */
	const char *details;   /* extra elements for <Error>, or NULL */
	char request_id[17];
	/* State of the s3_locate() or s3_find() in progress. */
	struct s3_location *locating;
	api_request_fn located;
	bool wants_directory;
	files_found_fn found;
};

static inline struct s3_request *s3_of(struct api_request *req)
{
	return container_of(req, struct s3_request, base);
}

/* Allocates, zeroes and returns s->state.  It is freed with the request. */
void *s3_state(struct s3_request *s, size_t size);

/* Returns a request header, or NULL.  x-amz-* headers are also looked up in the
 * query, where presigned URLs put them. */
const char *s3_header(const struct s3_request *s, const char *name);

/* An operation is a row of the table in routes.c, and the first matching row
 * serves the request.  A row never matches a request with a query parameter
 * that it does not list, so unknown operations fail with NotImplemented. */

enum s3_target { S3_SERVICE, S3_BUCKET, S3_OBJECT };

struct s3_operation {
	const char *name; /* "PutObject" */
	const char *method;
	enum s3_target target;
	void (*serve)(struct s3_request *s);
	/* Space-separated query parameters: those in `needs` are required, and
	 * those in `takes` are optional.  Either may be NULL. */
	const char *needs, *takes;
	const char *field; /* a required header, or NULL */
	bool changes;      /* requires the right USER_WRITE */
	bool makes_bucket; /* the bucket need not exist */
};

/* Mapping buckets and keys to paths (location.c). */

/* Fills `location` for a bucket and a key.  On error, `done` gets a code for
 * s3_fail_code(): the bucket does not exist, or the key is not a valid path. */
void s3_locate(struct s3_request *s, const char *bucket, const char *key,
	       struct s3_location *location, api_request_fn done);
/* Like s3_locate(), for the value of x-amz-copy-source. */
void s3_locate_source(struct s3_request *s, const char *source,
		      struct s3_location *location, api_request_fn done);
/* Like s3_locate(), but synchronous, for a non-empty key in the request's own
 * bucket. */
int s3_locate_key(struct s3_request *s, const char *key,
		  struct s3_location *location);

/* Looks up the object at `location` and checks `access`.  It must be a regular
 * file, or a directory if the key ends in a slash; anything else is -ENOENT. */
void s3_find(struct s3_request *s, const struct s3_location *location,
	     unsigned access, files_found_fn done);

/*
 * Verify the signatures in an aws-chunked body, which must be passed in order
 * (gateway.c).  `sha256` is the 32-byte digest of the chunk's data, or of the
 * trailer lines "name:value\n".  `signature` is 64 hexadecimal digits and need
 * not end with a NUL.
 */
bool s3_chunk_is_signed(struct s3_request *s, const unsigned char *sha256,
			const char *signature);
bool s3_trailer_is_signed(struct s3_request *s, const unsigned char *sha256,
			  const char *signature);

/* Responses (response.c).  The request ID header has already been set. */

/* Sends an error response.  The message should give the cause and the fix. */
void s3_fail(struct s3_request *s, enum s3_error error, const char *fmt, ...)
	ATTR_PRINTF(3, 4);

/* Records an error and returns -EBADMSG.  Passing that code to s3_fail_code()
 * sends the recorded error. */
int s3_refuse(struct s3_request *s, enum s3_error error, const char *fmt, ...)
	ATTR_PRINTF(3, 4);
/* Sends the error s3_error_for(code), with the message in s->base.err. */
void s3_fail_code(struct s3_request *s, int code);
/* Returns the error that s3_refuse() recorded if `code` came from it, and
 * s3_error_of(code) otherwise. */
enum s3_error s3_error_for(const struct s3_request *s, int code);

/* Sends a response without a body. */
void s3_respond(struct s3_request *s, unsigned status);

/* s3_xml_begin() starts an XML document in an empty text.  s3_respond_xml()
 * closes `root`, sends the document with status 200, and takes over the
 * text. */
void s3_xml_begin(struct text *t, const char *root);
void s3_respond_xml(struct s3_request *s, struct text *t, const char *root);

/* Appends <name>value</name>.  Invalid UTF-8 is copied unchanged.  Use
 * text_add() for elements that contain other elements. */
void s3_xml_add(struct text *t, const char *name, const char *value);
void s3_xml_number(struct text *t, const char *name, uint64_t n);
/* Truncates to whole seconds, to match Last-Modified. */
void s3_xml_date(struct text *t, const char *name, uint64_t time_ns);
/* Appends <name> with the ID and DisplayName of the user `uid`. */
void s3_xml_owner(struct s3_request *s, struct text *t, const char *name,
		  uint32_t uid);
/* Appends a complete <Error> element, with the message in s->base.err. */
void s3_xml_failure(struct s3_request *s, struct text *t, enum s3_error error);
