/*
 * Wraps a libcurl easy handle: translates an http_req into curl options, and
 * curl's results into error codes.
 *
 * A handle serves one request at a time.  It is reused, because creating one
 * costs more than a request.
 */
#pragma once

#include <curl/curl.h>

#include "base/list.h"
#include "codec/text.h"
#include "ufs/http/backlog.h"
#include "ufs/http/http_client.h"
#include "ufs/http/http_sockets.h"
#include "ufs/http/http_trust.h"

/* How far a request has come.  Curl's callbacks set it: the meaning of the
 * CURLINFO_..._TIME_T values differs between its versions. */
enum http_phase {
	HTTP_RESOLVING,
	HTTP_CONNECTING, /* including the TLS handshake */
	HTTP_CONNECTED,
};

struct http_handle {
	struct list link; /* for the owner's use */
	CURL *easy;
	char error[CURL_ERROR_SIZE]; /* curl's error message, or "" */
	enum http_phase phase;
	struct backlog_request backlog;
	int64_t silence_ms; /* before the response, or -1 until it begins */
	/* The owner sets these, from its struct http_config. */
	bool is_billed;
	struct billing *billing;

	/* private */
	struct loop *loop;
	struct http_req *req; /* the current request */
	struct http_sockets *sockets;
	struct http_dial dial;
	struct http_trust *trust;
	const struct http_proxies *proxies;
	unsigned proxy_flags; /* from http_proxy_classify() */
	int proxy_status;     /* of a response by the proxy itself, or 0 */
	struct curl_slist *fields, *proxy_fields;
	struct text line; /* the response header being parsed */
	bool custom;      /* the last request set CURLOPT_CUSTOMREQUEST */
	bool was_sent;    /* The request has had a connection. */
	uint64_t connected_us, answered_us;
};

struct http_handle *http_handle_new(struct loop *loop, struct http_sockets *s,
				    struct http_trust *trust,
				    const struct http_proxies *proxies);
void http_handle_free(struct http_handle *h);

/* Prepares the handle for `r`.  It will fill r->answer and call r's
 * callbacks. */
void http_handle_set(struct http_handle *h, struct http_req *r,
		     unsigned connect_timeout_ms);
/* Releases per-request state after the request has ended. */
void http_handle_clear(struct http_handle *h);

/* Returns the request that `easy` is serving. */
struct http_req *http_handle_req(CURL *easy);

/* Translates curl's `code` into an error code for http_req's done().  Sets
 * *retry if the error is transient. */
int http_handle_code(const struct http_handle *h, CURLcode code, bool *retry);

/* Returns the status with which the proxy refused a tunnel or answered in place
 * of the server, or 0. */
int http_handle_proxy_refusal(const struct http_handle *h);

/* Returns the redirect target of the response, or NULL.  It is valid until the
 * handle's next request. */
const char *http_handle_location(const struct http_handle *h);

/* Returns the microseconds from sending the request to the status line of the
 * response. */
uint32_t http_handle_wait_us(const struct http_handle *h);
