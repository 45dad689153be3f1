/*
 * Signs arbitrary S3 requests and sends them to a bucket's server.
 *
 * Options, the environment and the profile choose the server, as for a mount.
 * A relay belongs to one loop, and lives as long as the process.
 */
#pragma once

#include "codec/s3_sign.h"
#include "codec/text.h"
#include "ufs/http/http_client.h"
#include "ufs/http/keys.h"
#include "ufs/s3/s3_answer.h"
#include "ufs/s3/s3_credentials.h"
#include "ufs/s3/s3_verify.h"
#include "ufs/ufs.h"

#define S3_RELAY_HEADERS_MAX (S3_SIGNED_MAX - 6)
#define S3_REQUEST_PAYER     "x-amz-request-payer"

struct s3_relay;

/* `bucket` is "" for requests to the service, such as ListBuckets. */
int s3_relay_open(struct s3_relay **out, const struct ufs_env *env,
		  const char *bucket, struct err *err) MUST_CHECK;
struct s3_credentials *s3_relay_credentials(const struct s3_relay *r);
/* Whether it has s3.requester-pays, which all signed requests then follow. */
bool s3_relay_pays(const struct s3_relay *r);

/* Initialize to zero. */
struct s3_relay_request {
	struct http_req http; /* The caller sets all but the URL and headers. */
	const char *key;      /* decoded; "" for the bucket */
	const char *query;    /* encoded */
	const struct s3_header *headers; /* lower case, each name once */
	size_t n_headers;
	const char *payload;        /* for x-amz-content-sha256; may be NULL */
	const struct s3_keys *keys; /* NULL: the request is not signed */
	bool expects; /* The body waits for "100 Continue", or one second. */
	bool creates; /* It gets s3.acl, unless it has an ACL of its own. */
	const char *user_agent; /* NULL: acached's */

	/* private */
	struct text url;
	char **lines;
	unsigned moves, redirects;
};

void s3_relay_submit(struct s3_relay *r, struct s3_relay_request *q);
void s3_relay_request_close(struct s3_relay_request *q);

/* Learns the bucket's region from a response and its x-amz-bucket-region, which
 * may be NULL.  Returns whether the request should be submitted again. */
bool s3_relay_learn_region(struct s3_relay *r, const struct s3_relay_request *q,
			   const char *region, const struct text *body);

/* After that, for a download: if the response is a redirect, the next
 * submission goes to its target, without credentials.  Returns whether it does.
 * Call it from `done`. */
bool s3_relay_follow(struct s3_relay *r, struct s3_relay_request *q,
		     const char *region, const struct text *body);

/* Writes the headers with which the driver asks for an object, and returns
 * their number. */
size_t s3_relay_object_headers(const struct s3_relay *r,
			       struct s3_header out[2]);

struct s3_relay_object {
	struct ufs_version version;
	uint64_t length, modified_s, server_time;
	struct s3_digest digest; /* of the body, if that is the whole object */
};

/* Parses the head of a successful response to such a request.  Returns false if
 * it lacks something, or if the storage may answer other clients differently.
 */
bool s3_relay_describe(const struct s3_relay *r,
		       const struct s3_relay_request *q,
		       const struct s3_answer *s3_headers, const char *encoding,
		       struct s3_relay_object *out);

/* Calls `take` if `body` is a listing.  The page is valid during the call. */
void s3_relay_read_listing(const struct text *body,
			   void (*take)(void *owner,
					const struct keys_listing *page),
			   void *owner);
