/*
 * The shared state of the `api` process, and the interface of its services: the
 * S3 gateway, the WebHDFS gateway and the web UI.
 *
 * A service exposes the namespace through one HTTP protocol.  The process is an
 * unrestricted client of the cluster, with the cluster key or a gateway's
 * token. So permissions are enforced here and not by the master.
 *
 * The process has one or more event loops (api/loops.h), each with a struct
 * api. A request stays on the loop of its connection.  All code in api/ runs on
 * that loop's thread unless its header states otherwise.
 */
#pragma once

#include <stdatomic.h>

#include "client/client.h"
#include "http/http.h"
#include "launch/role.h"

struct api {
	struct loop *loop;
	const struct role_env *env;
	const struct rpc_identity *identity;
	struct client *client;
	struct workpool *pool;   /* for blocking work: disks, name service */
	struct audit *audit;     /* runtime/report/audit.h; NULL if disabled */
	struct users *users;     /* api/request/users.h */
	struct api_files *files; /* api/files/files.h */
	struct attempts *attempts; /* api/request/attempts.h */
	unsigned uploads;          /* including those still being cleaned up */
	atomic_uint active_requests;
};

struct api_service {
	const char *name;  /* "s3" for the configuration key api.s3 */
	const char *route; /* see struct http_route */
	size_t head_bytes; /* see struct http_limits */
	/* Called once `server` listens for the service, before the first
	 * request.  Returns its state, which lives as long as the process, or
	 * NULL with `err` set. */
	void *(*open)(struct api *api, const struct http *server,
		      struct err *err);
	/* Called on the first loop, with the result of `open`.  Returns the
	 * state for another loop.  NULL: only the first loop serves. */
	void *(*share)(void *first, struct api *api);
	void (*serve)(void *state, struct http_exchange *ex);
};

extern const struct api_service s3_service, web_service, webhdfs_service;
