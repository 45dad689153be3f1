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
#include "runtime/log.h"

#define DECLARATION "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"

enum {
	STATUS_MS = 25000, /* Common clients time out after 30 s or more. */
	BLANK_MS = 2000,
};

struct s3_patience {
	struct api_request *request;
	struct api_body_source source;
	struct timer blank;
	enum {
		PATIENCE_SILENT,
		PATIENCE_BLANKS,   /* the status has been sent */
		PATIENCE_FINISHED, /* `body` has the result */
		PATIENCE_FAILED,
	} state;
	struct text body;
	size_t sent;
	/* The buffer of the pending fill, or NULL. */
	char *room;
	size_t room_len;
};

static void patience_send(struct s3_patience *p)
{
	size_t n = p->body.len - p->sent;

	if (!p->room || (n == 0 && p->state == PATIENCE_BLANKS))
		return;
	if (p->state == PATIENCE_FAILED) {
		p->room = NULL;
		api_response_filled(p->request, -EIO);
		return;
	}
	if (n > p->room_len)
		n = p->room_len;
	memcpy(p->room, p->body.at + p->sent, n);
	p->sent += n;
	p->room = NULL;
	api_response_filled(p->request, (ssize_t)n);
}

static void on_fill(struct api_body_source *source, char *room, size_t len)
{
	struct s3_patience *p =
		container_of(source, struct s3_patience, source);

	p->room = room;
	p->room_len = len;
	patience_send(p);
}

static void on_ended(struct api_body_source *source ATTR_UNUSED)
{
}

static void on_blank(struct timer *t)
{
	struct s3_patience *p = container_of(t, struct s3_patience, blank);

	loop_timer_start(p->request->api->loop, t, BLANK_MS, on_blank);
	if (p->state == PATIENCE_BLANKS) {
		text_add(&p->body, " ");
		patience_send(p);
		return;
	}
	p->state = PATIENCE_BLANKS;
	text_add(&p->body, DECLARATION);
	api_request_hold(p->request);
	api_respond_stream(p->request, 200, "application/xml",
			   HTTP_LENGTH_UNKNOWN, &p->source);
}

static void patience_drop(void *patience)
{
	struct s3_patience *p = patience;

	text_close(&p->body);
	free(p);
}

void s3_write_keep_waiting(struct s3_write *w)
{
	struct api_request *req = &w->request->base;
	struct s3_patience *p = mem_alloc(sizeof(*p));

	p->request = req;
	p->source = (struct api_body_source){ on_fill, on_ended };
	list_init(&p->blank.link);
	w->patience = p;
	api_request_defer(req, patience_drop, p);
	loop_timer_start(req->api->loop, &p->blank, STATUS_MS, on_blank);
}

/* Stops the timer.  Returns whether the response has already started. */
static bool patience_stop(struct s3_patience *p)
{
	if (p)
		loop_timer_stop(&p->blank);
	return p && p->state != PATIENCE_SILENT;
}

/* Takes over `document`, and sends it without its XML declaration, which was
 * already sent. */
static void patience_finish(struct s3_patience *p, struct text *document)
{
	const char *root = document->at;

	if (strncmp(root, "<?", 2) == 0)
		root = strchr(root + 1, '<');
	text_add(&p->body, root);
	text_close(document);
	p->state = PATIENCE_FINISHED;
	patience_send(p);
	api_request_release(p->request);
}

void s3_write_answer(struct s3_write *w, struct text *t, const char *root)
{
	if (!patience_stop(w->patience)) {
		s3_answer_xml(w->request, t, root);
		return;
	}
	text_addf(t, "</%s>", root);
	patience_finish(w->patience, t);
}

void s3_write_fail(struct s3_write *w, int code)
{
	const enum s3_error error = s3_error_for(w->request, code);
	struct api_request *req = &w->request->base;

	if (!patience_stop(w->patience)) {
		s3_fail_code(w->request, code);
		return;
	}
	log_warn("slow request failed after its status was sent",
		 "operation=%s code=%s error=\"%s\"", req->operation,
		 s3_error_name(error), req->err.msg);
	api_account_as(req, s3_error_status(error));
	w->patience->state = PATIENCE_FAILED;
	patience_send(w->patience);
	api_request_release(req);
}

void s3_write_end_ok(struct api_request *req, int code)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_answer(s3_of(req), 200);
}

void s3_write_end_no_content(struct api_request *req, int code)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_answer(s3_of(req), 204);
}
