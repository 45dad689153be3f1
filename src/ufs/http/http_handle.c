/*
 * Configures a libcurl easy handle for a request, and implements curl's
 * transfer callbacks.
 */
#include "ufs/http/http_handle.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/billing.h"
#include "base/mem.h"
#include "codec/url.h"
#include "runtime/memory/job_memory.h"
#include "runtime/report/metrics.h"
#include "ufs/http/http_proxy.h"

enum {
	/* Servers close idle connections (S3 after about 20 s). */
	MAX_IDLE_S = 20,
	RECEIVE_BUFFER = 128 << 10,
	SEND_BUFFER = 256 << 10,
	MAX_LINE = 64 << 10, /* of a response header */
	HAPPY_EYEBALLS_MS = 25,
};

static void set_long(CURL *easy, CURLoption option, long value)
{
	if (curl_easy_setopt(easy, option, value) != CURLE_OK)
		abort();
}

static void set_ptr(CURL *easy, CURLoption option, const void *value)
{
	if (curl_easy_setopt(easy, option, value) != CURLE_OK)
		abort();
}

static void add_field(struct curl_slist **fields, const char *line)
{
	*fields = curl_slist_append(*fields, line);
	if (!*fields)
		abort();
}

/* Whether a proxy sees the request, which it does not in a tunnel. */
static bool is_forwarded(const struct http_req *r)
{
	return r->proxy && !url_is_https(r->url);
}

/* The URL of the host to which curl connects. */
static const char *next_hop(const struct http_req *r)
{
	return r->proxy ? r->proxy->url : r->url;
}

static bool is_read(const struct http_req *r)
{
	return strcmp(r->method, "GET") == 0 || strcmp(r->method, "HEAD") == 0;
}

static size_t on_header(char *data, size_t size, size_t n, void *owner)
{
	struct http_req *r = owner;
	const uint64_t now_ms = loop_now_ms(r->handle->loop);
	size_t len = size * n, end = len;
	char *line, *value;

	if (r->handle->silence_ms < 0)
		r->handle->silence_ms = (int64_t)excess(now_ms, r->moved_ms);
	r->moved_ms = now_ms;
	while (end && (data[end - 1] == '\n' || data[end - 1] == '\r' ||
		       data[end - 1] == ' '))
		end--;
	text_clear(&r->handle->line);
	text_addn(&r->handle->line, data, end < MAX_LINE ? end : MAX_LINE);
	line = r->handle->line.at;
	if (strncmp(line, "HTTP/", 5) == 0) {
		http_answer_clear(&r->answer);
		r->answer.status = atoi(line + strcspn(line, " "));
		r->head_ended = false;
		r->handle->proxy_flags = 0;
		r->handle->answered_us = loop_clock_us(r->handle->loop);
	} else if (end == 0) {
		r->head_ended = true;
		if (is_forwarded(r) &&
		    http_proxy_has_answered(r->handle->proxies,
					    r->handle->proxy_flags,
					    r->answer.status, is_read(r))) {
			r->handle->proxy_status = r->answer.status;
			return 0;
		}
		if (r->on_head)
			r->on_head(r);
	} else if ((value = strchr(line, ':'))) {
		*value++ = '\0';
		value += strspn(value, " \t");
		if (is_forwarded(r))
			r->handle->proxy_flags |=
				http_proxy_classify(line, value);
		if ((!http_answer_take(&r->answer, line, value) ||
		     r->all_fields) &&
		    r->on_field && r->answer.status >= 200)
			r->on_field(r, line, value);
	}
	return len;
}

static size_t on_body(char *data, size_t size, size_t n, void *owner)
{
	struct http_req *r = owner;

	r->moved_ms = loop_now_ms(r->handle->loop);
	if (r->paused)
		return CURL_WRITEFUNC_PAUSE;
	if (r->handle->is_billed && r->answer.status / 100 == 2)
		metric_add(METRIC_ufs_bytes, size * n);
	if (r->cancelled || !r->on_body(r, data, size * n))
		return 0;
	return r->cancelled ? 0 : size * n;
}

/* A relay, which alone has on_head(), sends as many requests as the job likes.
 * Each one that is paused holds two such buffers. */
static long receive_buffer_for(const struct http_req *r)
{
	const uint64_t share = 1024; /* of the job's read buffers */

	if (!r->on_head)
		return RECEIVE_BUFFER;
	return (long)most(
		job_memory_cap(JOB_READ_BUFFERS, share * RECEIVE_BUFFER) /
			share,
		CURL_MAX_WRITE_SIZE);
}

/* Each phase has a timeout of its own. */
static void http_handle_enter(struct http_handle *h, enum http_phase phase)
{
	if (h->phase != phase)
		h->req->moved_ms = loop_now_ms(h->loop);
	h->phase = phase;
}

/* Curl starts over if it finds that a reused connection was closed. */
static int on_resolve(void *, void *, void *owner)
{
	struct http_handle *h = owner;

	if (h->phase == HTTP_CONNECTED)
		http_handle_enter(h, HTTP_RESOLVING);
	http_addresses_refresh(h->sockets->addresses, next_hop(h->req));
	return 0;
}

/* Called for each address that curl tries. */
static curl_socket_t on_socket(void *owner, curlsocktype,
			       struct curl_sockaddr *address)
{
	struct http_handle *h = owner;

	http_handle_enter(h, HTTP_CONNECTING);
	if (h->backlog.state == BACKLOG_KEPT)
		h->backlog.state = BACKLOG_NEW;
	return http_sockets_open(h->sockets, next_hop(h->req), &h->dial,
				 address);
}

/* Called before each TLS handshake, with a server or a proxy. */
static CURLcode on_tls(CURL *, void *context, void *trust)
{
	http_trust_apply(trust, context);
	return CURLE_OK;
}

static enum billed_kind http_billed_kind(const struct http_req *r)
{
	if (strcmp(r->method, "HEAD") == 0)
		return BILLED_HEAD;
	if (strcmp(r->method, "GET") == 0)
		return r->lists ? BILLED_LIST : BILLED_GET;
	if (strcmp(r->method, "PROPFIND") == 0)
		return BILLED_LIST;
	if (strcmp(r->method, "DELETE") == 0)
		return BILLED_DELETE;
	return strcmp(r->method, "POST") == 0 ? BILLED_POST : BILLED_PUT;
}

/* A request counts when it is sent, as in the server's log.  One that is
 * cancelled while it waits in line, or cannot connect, costs nothing. */
static void http_handle_bill(const struct http_handle *h)
{
	const enum billed_kind kind = http_billed_kind(h->req);

	static_assert(METRIC_ufs_delete - METRIC_ufs_get == BILLED_DELETE,
		      "one metric per kind, in the same order");
	if (h->is_billed)
		metric_add((enum metric)(METRIC_ufs_get + kind), 1);
	if (h->billing)
		h->billing->requests[kind]++;
}

/* Called again if curl finds that a reused connection was closed. */
static int on_connected(void *owner, char *, char *, int, int)
{
	struct http_handle *h = owner;
	struct http_req *r = h->req;
	struct http_upload *u = r->upload;

	http_handle_enter(h, HTTP_CONNECTED);
	h->dial = (struct http_dial){ 0 };
	h->connected_us = h->answered_us = loop_clock_us(h->loop);
	if (r->once && h->was_sent) {
		snprintf(h->error, sizeof(h->error),
			 "the connection was closed without a response");
		return CURL_PREREQFUNC_ABORT;
	}
	h->was_sent = true;
	if (u && u->may_publish) {
		u->unsure |= r->delivered;
		if (!u->may_publish(u))
			return CURL_PREREQFUNC_ABORT;
		r->delivered = !u->len;
	}
	http_handle_bill(h);
	return CURL_PREREQFUNC_OK;
}

static size_t on_send(char *buf, size_t size, size_t n, void *owner)
{
	struct http_req *r = ((struct http_handle *)owner)->req;
	struct http_upload *u = r->upload;
	const uint64_t left = u ? u->len - r->uploaded : 0;
	size_t len = left < size * n ? (size_t)left : size * n;

	if (!len)
		return 0;
	r->moved_ms = loop_now_ms(r->handle->loop);
	if (u->fill)
		len = u->fill(u, r->uploaded, buf, len);
	else
		memcpy(buf, (const char *)u->body + r->uploaded, len);
	if (!len) {
		r->paused = true;
		return CURL_READFUNC_PAUSE;
	}
	if (len == left && u->may_publish) {
		if (!u->may_publish(u))
			return CURL_READFUNC_ABORT;
		r->delivered = true;
	}
	r->uploaded += len;
	if (u->in_flight)
		*u->in_flight += len;
	if (r->handle->is_billed)
		metric_add(METRIC_ufs_written, len);
	return len;
}

static int on_rewind(void *owner, curl_off_t offset, int)
{
	struct http_req *r = ((struct http_handle *)owner)->req;

	if (r->upload && r->upload->in_flight)
		*r->upload->in_flight -= r->uploaded - (uint64_t)offset;
	r->uploaded = (uint64_t)offset;
	return CURL_SEEKFUNC_OK;
}

struct http_handle *http_handle_new(struct loop *loop, struct http_sockets *s,
				    struct http_trust *trust,
				    const struct http_proxies *proxies)
{
	struct http_handle *h = mem_alloc(sizeof(*h));
	CURL *e = curl_easy_init();

	if (!e)
		abort();
	h->easy = e;
	h->loop = loop;
	h->sockets = s;
	h->trust = trust;
	h->proxies = proxies;
	set_ptr(e, CURLOPT_ERRORBUFFER, h->error);
	set_long(e, CURLOPT_NOSIGNAL, 1);
	/* Do not wait for a pending name lookup when a request is aborted. */
	set_long(e, CURLOPT_QUICK_EXIT, 1);
	set_ptr(e, CURLOPT_PROTOCOLS_STR, "http,https");
	set_ptr(e, CURLOPT_NOPROXY, ""); /* ignore the variable */
	set_long(e, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1);
	set_long(e, CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1);
	set_long(e, CURLOPT_PATH_AS_IS, 1);
	set_long(e, CURLOPT_UPLOAD_BUFFERSIZE, SEND_BUFFER);
	set_ptr(e, CURLOPT_RESOLVER_START_DATA, h);
	set_ptr(e, CURLOPT_OPENSOCKETDATA, h);
	set_ptr(e, CURLOPT_PREREQDATA, h);
	set_ptr(e, CURLOPT_READDATA, h);
	set_ptr(e, CURLOPT_SEEKDATA, h);
	set_long(e, CURLOPT_TCP_KEEPALIVE, 1);
	set_long(e, CURLOPT_MAXAGE_CONN, MAX_IDLE_S);
	set_long(e, CURLOPT_HAPPY_EYEBALLS_TIMEOUT_MS, HAPPY_EYEBALLS_MS);
	set_ptr(e, CURLOPT_USERAGENT, PACKAGE_NAME "/" PACKAGE_VERSION);
	set_ptr(e, CURLOPT_CAPATH, NULL);
	set_ptr(e, CURLOPT_PROXY_CAPATH, NULL);
	/* These fail if curl has another TLS library, which needs neither. */
	curl_easy_setopt(e, CURLOPT_SSL_CTX_DATA, trust);
	curl_easy_setopt(e, CURLOPT_SSL_CTX_FUNCTION, on_tls);
	http_sockets_serve(s, e);
	if (curl_easy_setopt(e, CURLOPT_HEADERFUNCTION, on_header) ||
	    curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, on_body) ||
	    curl_easy_setopt(e, CURLOPT_RESOLVER_START_FUNCTION, on_resolve) ||
	    curl_easy_setopt(e, CURLOPT_OPENSOCKETFUNCTION, on_socket) ||
	    curl_easy_setopt(e, CURLOPT_PREREQFUNCTION, on_connected) ||
	    curl_easy_setopt(e, CURLOPT_READFUNCTION, on_send) ||
	    curl_easy_setopt(e, CURLOPT_SEEKFUNCTION, on_rewind))
		abort();
	return h;
}

void http_handle_free(struct http_handle *h)
{
	curl_easy_cleanup(h->easy);
	text_close(&h->line);
	free(h);
}

static void set_method(struct http_handle *h, const struct http_req *r)
{
	const bool get = strcmp(r->method, "GET") == 0;
	const bool head = strcmp(r->method, "HEAD") == 0;
	const bool post = strcmp(r->method, "POST") == 0;
	const bool custom = !get && !head && !post;

	if (custom || h->custom)
		set_ptr(h->easy, CURLOPT_CUSTOMREQUEST,
			custom ? r->method : NULL);
	h->custom = custom;
	set_long(h->easy, head ? CURLOPT_NOBODY : CURLOPT_HTTPGET, 1);
	if (r->upload && r->upload->len) {
		set_ptr(h->easy, CURLOPT_POSTFIELDS, NULL);
		set_long(h->easy, CURLOPT_POST, 1);
		if (curl_easy_setopt(h->easy, CURLOPT_POSTFIELDSIZE_LARGE,
				     (curl_off_t)r->upload->len))
			abort();
	} else if (post || (custom && r->body)) {
		set_long(h->easy, CURLOPT_POST, 1);
		set_long(h->easy, CURLOPT_POSTFIELDSIZE, (long)r->body_len);
		set_ptr(h->easy, CURLOPT_POSTFIELDS, r->body ? r->body : "");
	}
}

static void set_proxy(struct http_handle *h, const struct http_req *r)
{
	h->proxy_status = 0;
	if (r->proxy && r->proxy->authorization)
		add_field(&h->proxy_fields, r->proxy->authorization);
	/* In a write, S3 would store the header with the object. */
	if (is_forwarded(r) && is_read(r)) {
		add_field(&h->fields,
			  "Cache-Control: no-cache, no-store, no-transform");
		add_field(&h->fields, "Pragma: no-cache");
	}
	/* With NULL, curl would use the environment's proxy. */
	set_ptr(h->easy, CURLOPT_PROXY, r->proxy ? r->proxy->url : "");
	set_ptr(h->easy, CURLOPT_PROXYHEADER, h->proxy_fields);
}

static void set_trust(struct http_handle *h, const struct http_req *r)
{
	char path[HTTP_TRUST_PATH_MAX];

	if (!url_is_https(r->url) && !(r->proxy && url_is_https(r->proxy->url)))
		return;
	http_trust_path(h->trust, loop_now_ms(h->loop), path);
	set_ptr(h->easy, CURLOPT_CAINFO, path);
	set_ptr(h->easy, CURLOPT_PROXY_CAINFO, path);
}

void http_handle_set(struct http_handle *h, struct http_req *r,
		     unsigned connect_timeout_ms)
{
	for (size_t i = 0; r->headers[i]; i++)
		add_field(&h->fields, r->headers[i]);
	set_proxy(h, r);
	set_trust(h, r);
	h->error[0] = '\0';
	h->req = r;
	h->was_sent = false;
	h->phase = HTTP_RESOLVING;
	/* The connection counts as kept unless curl opens a socket. */
	h->backlog = (struct backlog_request){ .state = BACKLOG_KEPT };
	h->silence_ms = -1;
	/* A storage's page token can make the URL longer than curl accepts.
	 * The request then fails with CURLE_URL_MALFORMAT. */
	if (curl_easy_setopt(h->easy, CURLOPT_URL, r->url) != CURLE_OK)
		set_ptr(h->easy, CURLOPT_URL, "");
	/* Curl refuses this while the handle still has a buffer. */
	curl_easy_setopt(h->easy, CURLOPT_BUFFERSIZE, receive_buffer_for(r));
	set_ptr(h->easy, CURLOPT_HTTPHEADER, h->fields);
	set_method(h, r);
	set_ptr(h->easy, CURLOPT_HEADERDATA, r);
	set_ptr(h->easy, CURLOPT_WRITEDATA, r);
	set_ptr(h->easy, CURLOPT_PRIVATE, r);
	set_long(h->easy, CURLOPT_CONNECTTIMEOUT_MS, (long)connect_timeout_ms);
}

void http_handle_clear(struct http_handle *h)
{
	if (!h->req->cancelled && h->phase == HTTP_CONNECTING)
		http_addresses_fail(h->sockets->addresses, &h->dial);
	h->dial = (struct http_dial){ 0 };
	curl_slist_free_all(h->fields);
	curl_slist_free_all(h->proxy_fields);
	h->fields = h->proxy_fields = NULL;
}

struct http_req *http_handle_req(CURL *easy)
{
	char *owner;

	curl_easy_getinfo(easy, CURLINFO_PRIVATE, &owner);
	return (struct http_req *)(void *)owner;
}

int http_handle_code(const struct http_handle *h, CURLcode code, bool *retry)
{
	long os = 0;

	*retry = true;
	switch (code) {
	case CURLE_OPERATION_TIMEDOUT:
		return -ETIMEDOUT;
	case CURLE_COULDNT_CONNECT:
		curl_easy_getinfo(h->easy, CURLINFO_OS_ERRNO, &os);
		return os > 0 ? -(int)os : -ECONNREFUSED;
	case CURLE_COULDNT_RESOLVE_HOST:
	case CURLE_COULDNT_RESOLVE_PROXY:
		return -EHOSTUNREACH;
	case CURLE_GOT_NOTHING:
	case CURLE_PROXY:
	case CURLE_RECV_ERROR:
	case CURLE_SEND_ERROR:
	case CURLE_PARTIAL_FILE:
	case CURLE_SSL_CONNECT_ERROR:
	/* Not a valid response; it may be the remainder of an earlier one. */
	case CURLE_WEIRD_SERVER_REPLY:
	case CURLE_UNSUPPORTED_PROTOCOL:
		return -ECONNRESET;
	case CURLE_ABORTED_BY_CALLBACK: /* may_publish() returned false */
		*retry = false;
		return -ECANCELED;
	case CURLE_PEER_FAILED_VERIFICATION:
	case CURLE_SSL_CACERT_BADFILE:
		*retry = http_trust_is_changing(h->trust, loop_now_ms(h->loop));
		return -EPROTO;
	default: /* a bad URL, or on_body() returned false */
		*retry = false;
		return -EPROTO;
	}
}

int http_handle_proxy_refusal(const struct http_handle *h)
{
	long status = 0;

	if (h->req->proxy && h->phase == HTTP_CONNECTING)
		curl_easy_getinfo(h->easy, CURLINFO_HTTP_CONNECTCODE, &status);
	return status >= 300 ? (int)status : h->proxy_status;
}

const char *http_handle_location(const struct http_handle *h)
{
	char *url = NULL;

	curl_easy_getinfo(h->easy, CURLINFO_REDIRECT_URL, &url);
	return url;
}

uint32_t http_handle_wait_us(const struct http_handle *h)
{
	return (uint32_t)(h->answered_us - h->connected_us);
}
