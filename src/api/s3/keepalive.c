/*
 * Keeps the connection alive during slow S3 operations.  Shortly before clients
 * would time out, the gateway sends "200 OK" and the XML declaration, then
 * periodic spaces, and finally the result.
 *
 * A failure after that aborts the connection.  S3 would send an <Error> inside
 * the 200 response, but Rust's object_store and minio-go treat that as success,
 * and their rename then deletes the source.
 */
#include "api/s3/write.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/request/accounting.h"

#define LOG_MODULE "api"
#include "runtime/report/log.h"

#define DECLARATION "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"

enum {
	STATUS_MS = 25000, /* Common clients time out after 30 s or more. */
	KEEPALIVE_INTERVAL_MS = 2000,
};

struct s3_keepalive {
	struct api_request *request;
	struct api_body_source source;
	struct timer timer;
	enum {
		KEEPALIVE_NOT_STARTED,
		KEEPALIVE_SENDING,  /* the status has been sent */
		KEEPALIVE_FINISHED, /* `body` has the result */
		KEEPALIVE_FAILED,
	} state;
	struct text body;
	size_t sent;
	/* The buffer of the pending fill, or NULL. */
	char *buf;
	size_t buf_len;
};

static void keepalive_send(struct s3_keepalive *p)
{
	size_t n = p->body.len - p->sent;

	if (!p->buf || (n == 0 && p->state == KEEPALIVE_SENDING))
		return;
	if (p->state == KEEPALIVE_FAILED) {
		p->buf = NULL;
		api_response_filled(p->request, -EIO);
		return;
	}
	if (n > p->buf_len)
		n = p->buf_len;
	memcpy(p->buf, p->body.at + p->sent, n);
	p->sent += n;
	p->buf = NULL;
	api_response_filled(p->request, (ssize_t)n);
}

static void on_fill(struct api_body_source *source, char *buf, size_t len)
{
	struct s3_keepalive *p =
		container_of(source, struct s3_keepalive, source);

	p->buf = buf;
	p->buf_len = len;
	keepalive_send(p);
}

static void on_ended(struct api_body_source *)
{
}

static void on_keepalive_timer(struct timer *t)
{
	struct s3_keepalive *p = container_of(t, struct s3_keepalive, timer);

	loop_timer_start(p->request->api->loop, t, KEEPALIVE_INTERVAL_MS,
			 on_keepalive_timer);
	if (p->state == KEEPALIVE_SENDING) {
		text_add(&p->body, " ");
		keepalive_send(p);
		return;
	}
	p->state = KEEPALIVE_SENDING;
	text_add(&p->body, DECLARATION);
	api_request_hold(p->request);
	api_respond_stream(p->request, 200, "application/xml",
			   HTTP_LENGTH_UNKNOWN, &p->source);
}

static void keepalive_drop(void *keepalive)
{
	struct s3_keepalive *p = keepalive;

	text_close(&p->body);
	free(p);
}

void s3_write_start_keepalive(struct s3_gateway_write *w)
{
	struct api_request *req = &w->request->base;
	struct s3_keepalive *p = mem_alloc(sizeof(*p));

	p->request = req;
	p->source = (struct api_body_source){ on_fill, on_ended };
	list_init(&p->timer.link);
	w->keepalive = p;
	api_request_defer(req, keepalive_drop, p);
	loop_timer_start(req->api->loop, &p->timer, STATUS_MS,
			 on_keepalive_timer);
}

/* Stops the timer.  Returns whether the response has already started. */
static bool keepalive_stop(struct s3_keepalive *p)
{
	if (p)
		loop_timer_stop(&p->timer);
	return p && p->state != KEEPALIVE_NOT_STARTED;
}

/* Takes over `document`, and sends it without its XML declaration, which was
 * already sent. */
static void keepalive_finish(struct s3_keepalive *p, struct text *document)
{
	const char *root = document->at;

	if (strncmp(root, "<?", 2) == 0)
		root = strchr(root + 1, '<');
	text_add(&p->body, root);
	text_close(document);
	p->state = KEEPALIVE_FINISHED;
	keepalive_send(p);
	api_request_release(p->request);
}

void s3_write_respond(struct s3_gateway_write *w, struct text *t,
		      const char *root)
{
	if (!keepalive_stop(w->keepalive)) {
		s3_respond_xml(w->request, t, root);
		return;
	}
	text_addf(t, "</%s>", root);
	keepalive_finish(w->keepalive, t);
}

void s3_write_fail(struct s3_gateway_write *w, int code)
{
	const enum s3_error error = s3_error_for(w->request, code);
	struct api_request *req = &w->request->base;

	if (!keepalive_stop(w->keepalive)) {
		s3_fail_code(w->request, code);
		return;
	}
	log_warn("slow request failed after its status was sent",
		 "operation=%s code=%s error=\"%s\"", req->operation,
		 s3_error_name(error), req->err.msg);
	api_account_as(req, s3_error_status(error));
	w->keepalive->state = KEEPALIVE_FAILED;
	keepalive_send(w->keepalive);
	api_request_release(req);
}

void s3_write_end_ok(struct api_request *req, int code)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_respond(s3_of(req), 200);
}

void s3_write_end_no_content(struct api_request *req, int code)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_respond(s3_of(req), 204);
}
