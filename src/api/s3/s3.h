/*
 * The face of S3: what its operations share.
 *
 * face.c takes a request apart and has its signature checked, routes.c
 * finds its operation, and place.c the path of its bucket and key.  Then the
 * operation's `serve` is called, and answers.
 */
#pragma once

#include "api/files/files.h"
#include "api/s3/claim.h"
#include "api/s3/conditions.h"
#include "api/s3/errors.h"
#include "codec/text.h"

#define S3_KEY_MAX 1024 /* of new objects; files with longer keys are read */

/* A bucket and a key in the namespace.  The strings live with the visit. */
struct s3_place {
	const char *bucket, *key; /* decoded; "": the request names none */
	const char *top;          /* the bucket's directory: "/", "/a/b" */
	const char *path;         /* of the key; no slash at its end */
	bool directory;           /* the key ends in a slash */
};

struct s3_request {
	struct api_request base;
	struct s3_gateway *gateway;
	const struct s3_operation *operation;
	struct s3_place at; /* its bucket is there */

	/* What the signature says of the body, and nobody has compared yet:
	 * its SHA-256 in hexadecimal, S3_UNSIGNED_PAYLOAD or "STREAMING-...".
	 */
	const char *payload;

	/* The operation's own: see s3_state(). */
	void *state;
	void (*close)(struct s3_request *s); /* before it is freed; or NULL */

	/* private */
	struct s3_claim claim;
	enum s3_error refusal; /* of s3_refuse() */
	const char *details;   /* further elements of its <Error>; or NULL */
	char request_id[17];
	/* Of the s3_locate() or s3_find() that is under way. */
	struct s3_place *locating;
	api_request_fn located;
	bool wants_directory;
	files_found_fn found;
};

static inline struct s3_request *s3_of(struct api_request *req)
{
	return container_of(req, struct s3_request, base);
}

/* Sets s->state to zeroed memory that is freed with the visit.  Returns it. */
void *s3_state(struct s3_request *s, size_t size);

/* A header field.  Those of x-amz- may stand in the query, as in presigned
 * URLs. */
const char *s3_header(const struct s3_request *s, const char *name);

/*
 * Operations: rows of the table in routes.c, where their functions are declared
 * too by routes.h.  The first row that fits serves.  None fits a request with
 * an argument that it does not name, so what is unknown is NotImplemented.
 */

enum s3_target { S3_SERVICE, S3_BUCKET, S3_OBJECT };

struct s3_operation {
	const char *name; /* "PutObject" */
	const char *method;
	enum s3_target target;
	void (*serve)(struct s3_request *s);
	/* Arguments of the query, with spaces between them: all of `needs` are
	 * there, and any of `takes`.  NULL: none. */
	const char *needs, *takes;
	const char *field; /* a header field that is there; or NULL */
	bool changes;      /* it wants the right USER_WRITE */
	bool makes_bucket; /* which need not be there */
};

/*
 * Places (place.c).
 */

/* Fills `place` for another bucket and key, which is not empty.  `done` gets a
 * code for s3_fail_code(): NoSuchBucket, or a key that can be no path. */
void s3_locate(struct s3_request *s, const char *bucket, const char *key,
	       struct s3_place *place, api_request_fn done);
/* The same for the value of x-amz-copy-source. */
void s3_locate_source(struct s3_request *s, const char *source,
		      struct s3_place *place, api_request_fn done);
/* The same for another key of the request's bucket, at once. */
int s3_locate_key(struct s3_request *s, const char *key,
		  struct s3_place *place);

/* Finds the object at a place, which has to grant `access`: a regular file, or
 * a directory if the key ends in a slash.  All else is -ENOENT. */
void s3_find(struct s3_request *s, const struct s3_place *place,
	     unsigned access, files_found_fn done);

/*
 * The signatures in a body of aws-chunked (face.c), each in its turn. `sha256`:
 * the 32 bytes of the digest of the chunk's data, or of the trailer's lines
 * "name:value\n".  `signature`: 64 hexadecimal digits, no NUL needed.
 */
bool s3_chunk_is_signed(struct s3_request *s, const unsigned char *sha256,
			const char *signature);
bool s3_trailer_is_signed(struct s3_request *s, const unsigned char *sha256,
			  const char *signature);

/*
 * Answers (answer.c).  All have the request's id already.
 */

/* The sentence says the cause and the mend. */
void s3_fail(struct s3_request *s, enum s3_error error, const char *fmt, ...)
	ATTR_PRINTF(3, 4);

/* Notes an error and returns -EBADMSG, which s3_fail_code() answers with it. */
int s3_refuse(struct s3_request *s, enum s3_error error, const char *fmt, ...)
	ATTR_PRINTF(3, 4);
/* Answers with s3_error_for() and the sentence in v.err. */
void s3_fail_code(struct s3_request *s, int code);
/* What s3_refuse() has noted if `code` is its, else s3_error_of(). */
enum s3_error s3_error_for(const struct s3_request *s, int code);

/* Without a body. */
void s3_answer(struct s3_request *s, unsigned status);

/* Begins a document in an empty text.  s3_answer_xml() ends `root`, answers
 * with 200 and takes the text. */
void s3_xml_begin(struct text *t, const char *root);
void s3_answer_xml(struct s3_request *s, struct text *t, const char *root);

/* <name>value</name>, with bytes that are no UTF-8 as they are.  Elements that
 * have others inside are written by text_add(). */
void s3_xml_add(struct text *t, const char *name, const char *value);
void s3_xml_number(struct text *t, const char *name, uint64_t n);
/* In whole seconds, as Last-Modified has it. */
void s3_xml_date(struct text *t, const char *name, uint64_t time_ns);
/* <name> with the ID and DisplayName of an owner of files. */
void s3_xml_owner(struct s3_request *s, struct text *t, const char *name,
		  uint32_t uid);
/* The whole element <Error>, with the sentence in v.err. */
void s3_xml_failure(struct s3_request *s, struct text *t, enum s3_error error);
