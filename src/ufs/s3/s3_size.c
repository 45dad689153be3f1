/*
 * Implements s3_size.h.
 */
#include "ufs/s3/s3_size.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/s3/s3_adapt.h"
#include "ufs/s3/s3_query.h"

static constexpr size_t MAX_LISTING_BYTES = 1 << 20;

struct s3_sizer {
	struct s3_call call;
	struct s3_call *head;
	bool cancelled;
	struct text query, cursor, response; /* of the listing */
};

static bool is_weak(const char *etag)
{
	return strncmp(etag, "W/", 2) == 0;
}

/* Whether the HEAD has described this version. */
static bool size_head_shows(const struct s3_call *head,
			    const struct ufs_version *found)
{
	const char *etag = head->http.req.answer.etag;
	struct ufs_version v;

	return (!http_version(&v, etag) && ufs_version_equal(&v, found)) ||
	       (is_weak(etag) && !http_version(&v, etag + 2) &&
		ufs_version_equal(&v, found));
}

/* Frees the sizer, and continues the HEAD.  `st` is used if `rv` is 0. */
static void size_end(struct s3_sizer *z, int rv, const struct ufs_stat *st)
{
	struct s3_call *head = z->head;
	struct http_call *http = &head->http;
	struct http_answer *a = &http->req.answer;
	const struct err why = z->call.http.err;
	const bool cancelled = z->cancelled;

	head->sizer = nullptr;
	head->answer.is_gzip = z->call.key && z->call.answer.is_gzip;
	s3_call_close(&z->call);
	text_close(&z->query);
	text_close(&z->cursor);
	text_close(&z->response);
	free(z);
	if (cancelled) {
		http_call_end(http,
			      err_set(&http->err, -ECANCELED, "cancelled"));
	} else if (rv && rv != -ENOENT) {
		http_call_end(http,
			      err_set(&http->err, -EIO,
				      "a HEAD does not give the object's "
				      "size, and asking for it failed: %s",
				      why.msg));
	} else if (rv || !size_head_shows(head, &st->version)) {
		err_set(&http->err, -EIO,
			"a HEAD does not give the object's size, and other "
			"requests show another version");
		if (head->step) /* It has kept this response's metadata. */
			http_call_end(http, -EIO);
		else
			http_call_retry(http);
	} else {
		a->length = (int64_t)st->size;
		snprintf(a->etag, sizeof(a->etag), "%.*s", (int)st->version.len,
			 st->version.bytes);
		http_call_accept(http);
	}
}

static bool size_on_byte(struct s3_call *, const void *, size_t)
{
	return true;
}

static void size_list(struct s3_sizer *z);

static void size_on_read(struct s3_call *call, int rv)
{
	struct s3_sizer *z = container_of(call, struct s3_sizer, call);
	const int status = call->http.req.answer.status;
	struct ufs_stat st = {};

	if (!rv)
		rv = http_call_stat(&call->http, &st);
	if (!rv || rv == -ENOENT || z->cancelled || !status ||
	    http_status_is_transient(status))
		size_end(z, rv, &st);
	else
		size_list(z);
}

static bool size_on_page(struct s3_call *call, const void *data, size_t len)
{
	struct s3_sizer *z = container_of(call, struct s3_sizer, call);

	if (!call->http.received)
		text_clear(&z->response);
	if (z->response.len + len > MAX_LISTING_BYTES) {
		err_set(&call->http.err, -EIO, "the listing is too long");
		return false;
	}
	text_addn(&z->response, data, len);
	return true;
}

static void size_on_listed(struct s3_call *call, int rv)
{
	struct s3_sizer *z = container_of(call, struct s3_sizer, call);
	struct ufs_stat st = {};

	if (!rv)
		rv = s3_query_find_key(&z->response, z->head->key, &z->cursor,
				       &st, &call->http.err);
	if (rv == -EAGAIN && !z->cancelled)
		size_list(z);
	else
		size_end(z, rv, &st);
}

static void size_list(struct s3_sizer *z)
{
	struct s3_call *call = &z->call;

	s3_query_key(&z->query, &call->s3->config, z->head->key, &z->cursor);
	text_clear(&z->response);
	call->http.head = call->http.ranged = call->follows = false;
	call->key = nullptr;
	call->query = z->query.at;
	call->on_data = size_on_page;
	call->done = size_on_listed;
	s3_call_start(call);
}

static void size_read(struct s3_call *head)
{
	struct s3_sizer *z = mem_alloc(sizeof(*z));
	struct s3_call *call = &z->call;

	head->sizer = z;
	z->head = head;
	s3_call_init(call, head->s3);
	call->http.ranged = true; /* from 0 to 0 */
	call->http.max_attempts = head->http.max_attempts;
	call->http.req.background = head->http.req.background;
	call->key = head->key;
	call->query = head->query;
	call->follows = head->follows;
	call->on_data = size_on_byte;
	call->done = size_on_read;
	s3_call_start(call);
}

void s3_size_measure(struct s3_call *head)
{
	struct http_call *http = &head->http;

	/* They describe a compressed response, which a GET need not get. */
	if (head->object_fields)
		text_clear(head->object_fields);
	if (head->done == size_on_read) /* It has found no first byte. */
		http_call_end(http, err_set(&http->err, -EIO, "no first byte"));
	else if (s3_adapt_length(head))
		http_call_resend(http);
	else if (http->unsized && !is_weak(http->req.answer.etag))
		http_call_accept(http);
	else
		size_read(head);
}

void s3_size_cancel(struct s3_call *head)
{
	head->sizer->cancelled = true;
	s3_call_cancel(&head->sizer->call);
}
