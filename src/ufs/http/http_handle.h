/*
 * curl's easy handles: one serves one request at a time and is kept for the
 * next, since making one costs more than a request.  What a request is to curl,
 * and what curl's answer is to us.
 */
#pragma once

#include <curl/curl.h>

#include "base/list.h"
#include "codec/text.h"
#include "ufs/http/http_client.h"
#include "ufs/http/http_sockets.h"

struct http_handle {
	struct list link; /* the owner's */
	CURL *easy;
	char error[CURL_ERROR_SIZE]; /* curl's sentence, or "" */

	/* private */
	struct loop *loop;
	struct http_req *req; /* that it serves */
	struct curl_slist *fields;
	struct text line; /* of the head of the answer, as it is taken apart */
	bool custom;      /* curl was told the last request's method by name */
};

/* `ca_file` as in http_config. */
struct http_handle *http_handle_new(struct loop *loop, struct http_sockets *s,
				    const char *ca_file);
void http_handle_free(struct http_handle *h);

/* Makes it ready for `r`, whose `answer` and callbacks it will serve. */
void http_handle_set(struct http_handle *h, struct http_req *r,
		     unsigned connect_timeout_ms);
/* After its request. */
void http_handle_clear(struct http_handle *h);

/* The request that it serves. */
struct http_req *http_handle_req(CURL *easy);

/* What curl's `code` is to us, a code of http_req's done(); whether it may
 * pass. */
int http_handle_code(const struct http_handle *h, CURLcode code, bool *retry);

/* Where its answer redirects to, or NULL; valid until its next request. */
const char *http_handle_location(const struct http_handle *h);

/* Whether curl has come to this point of the request: CURLINFO_..._TIME_T. */
bool http_handle_has_passed(const struct http_handle *h, CURLINFO point);

/* Microseconds from the end of the request to the first byte of the answer. */
uint32_t http_handle_wait_us(const struct http_handle *h);
