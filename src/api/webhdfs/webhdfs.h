/*
 * The WebHDFS and HttpFS gateway: types and helpers that all its operations
 * share.
 *
 * gateway.c looks up the operation, authenticates the user, parses the path,
 * and calls the operation's `serve` callback.  That function responds exactly
 * once, before or after it returns.
 *
 * The gateway acts as both NameNode and DataNode.  OPEN, CREATE, APPEND and
 * GETFILECHECKSUM have two steps: the first redirects, and the second, marked
 * by data=true, transfers the data.
 */
#pragma once

#include <jansson.h>

#include "api/files/files.h"
#include "codec/text.h"

#define WEBHDFS_PREFIX "/webhdfs/v1"

/* The requests of serialized operations on all loops, oldest first. */
struct serial_queue {
	struct mutex lock;
	struct list requests;
};

/* The state of the gateway on one loop. */
struct webhdfs {
	struct api *api;
	const char *address;                  /* the listening address */
	struct http_certificate *certificate; /* NULL for plain HTTP */
	uint64_t block_size; /* the cluster's; set before any `serve` runs */
	struct webhdfs_auth *auth;
	struct locality *locality; /* for redirects to other gateways */
	struct serial_queue *serial_queue;
};

struct webhdfs_op {
	const char *name; /* "OPEN" */
	const char *method;
	void (*serve)(struct api_request *req);
	bool is_token_op; /* gets, renews or cancels a delegation token */
	bool serialized;  /* only one such operation runs per path at a time */
};

/* base.path is the namespace path, and base.operation is the name of `op`. */
struct webhdfs_request {
	struct api_request base;
	struct webhdfs *gateway;
	const struct webhdfs_op *op;
	void *state;    /* see webhdfs_state() */
	void *identity; /* the authentication state */

	uint64_t version; /* version ID to put in a redirect, or 0 */
	/* For a serialized operation; base.path may change meanwhile. */
	struct list serial_link; /* in gateway->serial_queue */
	const char *serial_path;
	struct task serial_turn;
};

static inline struct webhdfs_request *webhdfs_of(const struct api_request *req)
{
	return container_of(req, struct webhdfs_request, base);
}

/* Returns the operation's private state.  It is allocated and zeroed on first
 * use, and freed with the request. */
void *webhdfs_state(struct api_request *req, size_t size);

/* Parameter parsers (parameters.c).  Names are case-insensitive.  An empty
 * parameter counts as missing, and leaves *out unchanged.  If the value is
 * invalid, they send an error response and return false. */

/* Returns NULL if the parameter is missing. */
const char *webhdfs_text(const struct api_request *req, const char *name);
bool webhdfs_number(struct api_request *req, const char *name, int64_t min,
		    int64_t max, int64_t *out);
bool webhdfs_octal(struct api_request *req, const char *name, uint32_t *out);
bool webhdfs_flag(struct api_request *req, const char *name, bool *out);
/* Converts a client's path to a normalized namespace path, valid as long as the
 * request.  If it is invalid, sends an error response and returns NULL. */
const char *webhdfs_path(struct api_request *req, const char *text);

/* Responses (response.c). */

/* Sends 200 with {"KEY":value}, or with the bare value if `key` is NULL.  Takes
 * over the reference to `value`. */
void webhdfs_json(struct api_request *req, const char *key, json_t *value);
void webhdfs_boolean(struct api_request *req, bool value);
/* Sends 200 without a body, or calls webhdfs_fail() if `code` is not 0. */
void webhdfs_done(struct api_request *req, int code);

/* Makes a JSON string, escaping any invalid UTF-8. */
json_t *webhdfs_string(const char *text);

/* Redirects the client to the second step, with a 307 or, if the request has
 * noredirect, with JSON.  `address` is the HOST:PORT of a gateway; NULL means
 * this one. */
void webhdfs_redirect(struct api_request *req, const char *address);

/* Name, HTTP status, Java class. */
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
	E(NOT_FOUND, 404, "java.io.FileNotFoundException")                  \
	E(THROTTLED, 429, "org.apache.hadoop.ipc.RetriableException")

enum webhdfs_exception {
#define WEBHDFS_ENUM(name, status, class) THROW_##name,
	WEBHDFS_EXCEPTIONS(WEBHDFS_ENUM)
#undef WEBHDFS_ENUM
};

/* Sends a RemoteException. */
void webhdfs_throw(struct api_request *req, enum webhdfs_exception exception,
		   const char *fmt, ...) ATTR_PRINTF(3, 4);

/* Sends the RemoteException for an error code from api/files or the cluster.
 * Uses Hadoop's message if there is one, and req->err otherwise. */
void webhdfs_fail(struct api_request *req, int code);

/* Returns true if a lookup found a regular file.  Otherwise sends the error
 * response. */
bool webhdfs_is_file(struct api_request *req, int code,
		     const struct files_found *found);
