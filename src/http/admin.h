/*
 * The HTTP listener that every role has for monitors and probes.
 *
 *	/metrics  the Prometheus text of runtime/report/metrics.h
 *	/healthz  200 "ok", or 503 with the cause
 *	/livez    200, unless the role's event loop is stuck
 *	/readyz   200 only in the state HTTP_READY
 *
 * The body of the last two begins with the name of the state.  The listener has
 * a thread of its own, so it also answers while the role loads or saves its
 * state.  Call all functions on the thread that runs the role's loop.
 */
#pragma once

#include "http/http.h"

#define HTTP_METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

enum http_state { HTTP_STARTING, HTTP_READY, HTTP_UNREADY, HTTP_DRAINING };

/* 0: serves.  Else the sentence says what is wrong, for a monitor. */
typedef int (*http_health_fn)(void *owner, struct err *err);
/* Sets `why` if it returns HTTP_UNREADY. */
typedef enum http_state (*http_state_fn)(void *owner, struct err *why);

/* Embed it in the role, and set the first members before the start. */
struct http_admin {
	/* Both run on the role's loop.  Until that loop first runs, the role is
	 * starting.  Without `health`, a loop that runs is healthy.  Without
	 * `state`, a healthy role is ready. */
	http_health_fn health;
	http_state_fn state;
	void *owner;
	/* A page of the role's own, or zeros.  Its handler runs on `loop`. */
	struct http_route more;
	/* If set, it serves /metrics instead, also on `loop`. */
	http_serve_fn metrics;
	void *metrics_owner;
	struct http_tls_options tls;
	unsigned stuck_ms; /* of a loop that counts as stuck; 0: 20 s */

	struct http *http; /* NULL: not configured; only for http_address() */
	struct loop *loop; /* the listener's own */
	struct admin_server *server; /* private */
};

/* `loop` is the role's.  `address` is that of http_start(); "" or NULL: does
 * not listen. */
int http_admin_start(struct http_admin *a, struct loop *loop,
		     const char *address, struct err *err) MUST_CHECK;
/* The role's loop has ended.  The role is draining until http_admin_stop(). */
void http_admin_loop_ended(struct http_admin *a);
void http_admin_stop(struct http_admin *a);
