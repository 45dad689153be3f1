/*
 * The shared state of the `api` process, and the interface of its services: the
 * S3 gateway, the WebHDFS gateway and the web UI.
 *
 * A service exposes the namespace through one HTTP protocol.  The process is an
 * ordinary client of the cluster and has the cluster key, so permissions are
 * enforced here and not by the master.
 *
 * The process has one event loop.  All code in api/ runs on that loop's thread
 * unless its header states otherwise.
 */
#pragma once

#include "client/client.h"
#include "http/http.h"
#include "launch/role.h"

struct api {
	struct loop *loop;
	const struct role_env *env;
	const struct rpc_identity *identity; /* includes the cluster key */
	struct client *client;
	struct workpool *pool;     /* for blocking work: disks, name service */
	struct audit *audit;       /* runtime/audit.h; NULL if disabled */
	struct users *users;       /* api/request/users.h */
	struct api_files *files;   /* api/files/files.h */
	struct throttle *throttle; /* api/request/attempts.h */
	unsigned uploads;          /* including those still being cleaned up */
	unsigned active_requests;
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
	void (*serve)(void *state, struct http_exchange *ex);
};

extern const struct api_service s3_service, web_service, webhdfs_service;
