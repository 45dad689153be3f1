/*
 * The process `api`: what its faces share, and what a face is.
 *
 * A face serves the namespace by one protocol over HTTP.  It is a client of the
 * cluster like any other, and holds the cluster's key: who may do what is
 * decided here, not by the master.
 *
 * One loop; all of api/ belongs to its thread unless a header says otherwise.
 */
#pragma once

#include "client/client.h"
#include "http/http.h"
#include "launch/role.h"

struct api {
	struct loop *loop;
	const struct role_env *env;
	const struct rpc_identity *identity; /* with the cluster's key */
	struct client *client;
	struct workpool *pool; /* for what blocks: disks, the system's names */
	struct audit *audit;   /* runtime/audit.h; or NULL */
	struct users *users;   /* api/request/users.h */
	struct api_files *files;  /* api/files/files.h */
	unsigned uploads;         /* that are not cleared away */
	unsigned active_requests; /* that have not ended */
};

struct api_service {
	const char *name;  /* "s3": its key is api.s3 */
	const char *route; /* of struct http_route */
	size_t head_bytes; /* of struct http_limits */
	/* It listens at `address`, HOST:PORT, and no request has come yet.
	 * Returns its state, which lasts as long as the process; NULL: `err`
	 * says what is wrong. */
	void *(*open)(struct api *api, const char *address, struct err *err);
	void (*serve)(void *state, struct http_exchange *ex);
};

extern const struct api_service s3_service, web_service, webhdfs_service;
