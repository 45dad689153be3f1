/*
 * The face that speaks WebHDFS and HttpFS: what its operations share.
 *
 * face.c finds the operation in its table, has the user admitted, reads the
 * path and calls the operation's `serve`, which answers once, inside or later.
 * Where Hadoop has a name node and data nodes we are both: the second step of
 * OPEN, CREATE, APPEND and GETFILECHECKSUM is told by data=true.
 */
#pragma once

#include <jansson.h>

#include "api/files/files.h"
#include "codec/text.h"

#define WEBHDFS_PREFIX "/webhdfs/v1"

/* The state of the face. */
struct webhdfs {
	struct api *api;
	const char *address; /* where it listens */
	uint64_t block_size; /* the cluster's; known before any `serve` */
	struct webhdfs_auth *auth;
	struct places *places; /* the faces of other hosts */
	struct list turns; /* visits of operations `in_turn`, oldest first */
};

struct webhdfs_op {
	const char *name; /* "OPEN" */
	const char *method;
	void (*serve)(struct api_request *req);
	bool of_tokens; /* it gets, renews or cancels a delegation token */
	bool in_turn;   /* of all such, one at a time is served for a path */
};

/* v.path is the path in the namespace, and v.operation the name of `op`. */
struct webhdfs_request {
	struct api_request base;
	struct webhdfs *gateway;
	const struct webhdfs_op *op;
	void *state;    /* the operation's, by webhdfs_state() */
	void *identity; /* the admission's */

	uint64_t version; /* that a redirect is to name; or 0 */
	struct list turn; /* in gateway->turns */
};

static inline struct webhdfs_request *webhdfs_of(const struct api_request *req)
{
	return container_of(req, struct webhdfs_request, base);
}

/* The operation's own struct: made zeroed the first time, freed with the visit.
 */
void *webhdfs_state(struct api_request *req, size_t size);

/*
 * Parameters (parameters.c).  Their names are the same in any case.  One that
 * is empty is not given, and leaves *out as it is.  False: the value is wrong,
 * and the visit has been answered.
 */

/* NULL: it is not given. */
const char *webhdfs_text(const struct api_request *req, const char *name);
bool webhdfs_number(struct api_request *req, const char *name, int64_t min,
		    int64_t max, int64_t *out);
bool webhdfs_octal(struct api_request *req, const char *name, uint32_t *out);
bool webhdfs_flag(struct api_request *req, const char *name, bool *out);
/* The path in the namespace that a client means by `text`, without needless
 * slashes, for as long as the visit.  NULL: the visit has been answered. */
const char *webhdfs_path(struct api_request *req, const char *text);

/*
 * Answers (answer.c).
 */

/* 200 with {"KEY":value}, or the value alone if `key` is NULL.  Takes the
 * reference to `value`. */
void webhdfs_json(struct api_request *req, const char *key, json_t *value);
void webhdfs_boolean(struct api_request *req, bool value);
/* 200 without a body, or webhdfs_fail() if `code` is not 0. */
void webhdfs_done(struct api_request *req, int code);

/* Any bytes as a string of JSON. */
json_t *webhdfs_string(const char *text);

/* Sends the client to the second step: by 307, or by JSON if it has said
 * noredirect.  `address` is HOST:PORT of a face; NULL: the one that it asked.
 */
void webhdfs_redirect(struct api_request *req, const char *address);

/* name, status, Java's class */
#define WEBHDFS_EXCEPTIONS(E)                                               \
	E(ILLEGAL_ARGUMENT, 400, "java.lang.IllegalArgumentException")      \
	E(HADOOP_ARGUMENT, 400,                                             \
	  "org.apache.hadoop.HadoopIllegalArgumentException")               \
	E(UNSUPPORTED, 400, "java.lang.UnsupportedOperationException")      \
	E(INVALID_PATH, 400, "org.apache.hadoop.fs.InvalidPathException")   \
	E(UNAUTHORIZED, 401, "java.lang.SecurityException")                 \
	E(IO, 403, "java.io.IOException")                                   \
	E(EOF, 403, "java.io.EOFException")                                 \
	E(ACCESS, 403, "org.apache.hadoop.security.AccessControlException") \
	E(AUTHORIZATION, 403,                                               \
	  "org.apache.hadoop.security.authorize.AuthorizationException")    \
	E(SECURITY, 403, "java.lang.SecurityException")                     \
	E(INVALID_TOKEN, 403,                                               \
	  "org.apache.hadoop.security.token.SecretManager$InvalidToken")    \
	E(EXISTS, 403, "org.apache.hadoop.fs.FileAlreadyExistsException")   \
	E(NOT_DIRECTORY, 403,                                               \
	  "org.apache.hadoop.fs.ParentNotDirectoryException")               \
	E(NOT_EMPTY, 403,                                                   \
	  "org.apache.hadoop.fs.PathIsNotEmptyDirectoryException")          \
	E(ACL, 403, "org.apache.hadoop.hdfs.protocol.AclException")         \
	E(QUOTA, 403,                                                       \
	  "org.apache.hadoop.hdfs.protocol.DSQuotaExceededException")       \
	E(NO_XATTR, 403,                                                    \
	  "org.apache.hadoop.hdfs.protocol.XAttrNotFoundException")         \
	E(RETRIABLE, 403, "org.apache.hadoop.ipc.RetriableException")       \
	E(NOT_FOUND, 404, "java.io.FileNotFoundException")

enum webhdfs_exception {
#define WEBHDFS_ENUM(name, status, class) THROW_##name,
	WEBHDFS_EXCEPTIONS(WEBHDFS_ENUM)
#undef WEBHDFS_ENUM
};

/* Answers with a RemoteException. */
void webhdfs_throw(struct api_request *req, enum webhdfs_exception exception,
		   const char *fmt, ...) ATTR_PRINTF(3, 4);

/* The same for a code of api/files or of the cluster, in Hadoop's words where
 * it has some, else in those of req->err. */
void webhdfs_fail(struct api_request *req, int code);

/* Whether a search has found a regular file; else the visit has been answered.
 */
bool webhdfs_is_file(struct api_request *req, int code,
		     const struct files_found *found);
