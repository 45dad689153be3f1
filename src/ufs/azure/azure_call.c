/*
 * Builds, authorizes and retries the HTTP requests to the Azure Blob service,
 * and extracts Azure's own headers from the responses.
 */
#include "ufs/azure/azure_call.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "ufs/azure/azure_error.h"
#include "ufs/azure/azure_listing.h"
#include "ufs/azure/azure_sign.h"
#include "ufs/ufs_expiry.h"

#define LETTERS  "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#define METADATA "x-ms-meta-"

#define API_VERSION "2021-08-06"
/* Only the ranges of a listing use it, because older servers refuse it.
 * Azure has startFrom since 2023-05-03, which Azurite does not accept. */
#define START_FROM_VERSION "2023-11-03"

enum {
	MAX_MD5_RANGE = 4 << 20, /* Azure returns no MD5 for longer ranges. */
	MAX_SKEW_S = 240,
};

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct azure_op *op = container_of(r, struct azure_op, http.call.req);

	if (op->on_metadata && r->answer.status == 200)
		op->on_metadata(op, name, value);
	if (strcasecmp(name, "x-ms-error-code") == 0)
		snprintf(op->reason, sizeof(op->reason), "%.*s",
			 (int)strspn(value, LETTERS "0123456789"), value);
	else if (op->step && strcasecmp(name, "x-ms-copy-status") == 0)
		snprintf(op->copy_status, sizeof(op->copy_status), "%.*s",
			 (int)strspn(value, LETTERS), value);
	else if (strcasecmp(name, "x-ms-resource-type") == 0)
		op->directory = strcmp(value, "directory") == 0;
	else if (strncasecmp(name, METADATA, strlen(METADATA)) == 0)
		op->marked |=
			azure_marks_directory(name + strlen(METADATA), value);
	else if (op->http.hold_bytes && strcasecmp(name, "Content-MD5") == 0 &&
		 op->http.call.from == op->http.req->offset)
		snprintf(op->md5, sizeof(op->md5), "%s", value);
}

bool azure_op_found_directory(const struct azure_op *op)
{
	return op->directory ||
	       (op->marked && op->http.call.req.answer.length == 0);
}

static void make_url(struct azure_op *op)
{
	const struct azure_config *config = &op->azure->config;
	const bool listing = op->http.call.listing;
	const bool has_query = op->step && op->step->query.len;
	struct text *url = &op->http.url;

	text_clear(url);
	text_add(url, config->url);
	if (!listing) {
		text_add(url, "/");
		text_encode(url, op->key.at, op->key.len, true);
	}
	if (listing || op->pinned)
		text_addf(url, "?%s", op->query.at);
	if (has_query)
		text_addf(url, "?%s", op->step->query.at);
	if (op->login->credential->auth == AZURE_SAS)
		text_addf(url, "%c%s", strchr(url->at, '?') ? '&' : '?',
			  op->login->credential->secret);
	op->http.call.req.url = url->at;
}

/* The source of a copy needs the SAS too, which a repeated request may be the
 * first to use. */
static void add_sas_to_source(struct http_step *step, const char *sas)
{
	for (size_t i = 0; i < step->n_fields; i++) {
		struct http_field *f = &step->fields[i];
		char *old = f->value;

		if (strcmp(f->name, "x-ms-copy-source") != 0 ||
		    strchr(old, '?'))
			continue;
		f->value = mem_printf("%s?%s", old, sas);
		free(old);
	}
}

static void azure_make(struct http_call *c)
{
	struct azure_op *op = azure_op_of(http_op_of(c));
	const struct ufs_req *req = op->http.req;
	const struct azure *a = op->azure;
	const time_t now = time(NULL) + a->skew_s;
	char date[40];
	struct azure_signed_request request = {
		.version = req->after ? START_FROM_VERSION : API_VERSION,
		.date = date,
		.step = op->step
	};
	struct tm tm;

	op->login = a->login;
	if (op->step && op->login->credential->auth == AZURE_SAS)
		add_sas_to_source(op->step, op->login->credential->secret);
	if (op->step)
		http_step_make(op->step, c);
	op->reason[0] = op->copy_status[0] = '\0';
	op->directory = op->marked = false;
	op->signed_s = now;
	c->req.on_field = on_field;
	make_url(op);
	strftime(date, sizeof(date), "%a, %d %b %Y %T GMT",
		 gmtime_r(&now, &tm));
	http_call_add(c, "x-ms-date", date);
	http_call_add(c, "x-ms-version", request.version);
	http_call_add_conditions(c);

	/* A resumed read keeps the MD5 from its first response. */
	request.range_md5 = a->config.verify && c->ranged &&
			    c->from == req->offset && req->len <= MAX_MD5_RANGE;
	if (request.range_md5) {
		op->http.hold_bytes = true;
		op->md5[0] = '\0';
		http_call_add(c, "x-ms-range-get-content-md5", "true");
	}
	if (op->login->signer) {
		request.method = c->req.method;
		request.url = c->req.url;
		request.type = http_call_field(c, "Content-Type");
		request.if_match = http_call_field(c, "If-Match");
		request.range = http_call_field(c, "Range");
		http_call_add(c, "Authorization",
			      azure_sign(op->login->signer, &request));
	}
	if (op->login->bearer)
		bearer_send(op->login->bearer, &op->token, c);
	else
		http_call_send(c);
}

/* Azure rejects a signature whose date is far from its own clock.  In that case
 * all later requests of the mount are dated by the server's clock. */
static bool adopt_clock(struct azure_op *op)
{
	const int64_t theirs = op->http.call.req.answer.date_s;

	if (!op->login->signer || op->clock_adopted || theirs < 0 ||
	    llabs(theirs - op->signed_s) <= MAX_SKEW_S)
		return false;
	op->azure->skew_s = theirs - time(NULL);
	op->clock_adopted = true;
	return true;
}

/* A partition at its limit may answer with this 500 instead of a 503. */
static bool azure_is_throttled(struct http_call *c)
{
	return c->req.answer.status == 500 &&
	       strcmp(azure_op_of(http_op_of(c))->reason,
		      "OperationTimedOut") == 0;
}

bool azure_op_is_unauthenticated(const struct azure_op *op)
{
	return op->http.call.req.answer.status == 401 ||
	       strcmp(op->reason, "AuthenticationFailed") == 0;
}

/* The end of a SAS is in itself, or in a policy that only Azure knows. */
static void azure_note_refused_sas(const struct azure *a, struct http_call *c)
{
	const char *body = c->refusal.len ? c->refusal.at : "";
	const bool expired = (a->login->sas_end_s &&
			      a->login->sas_end_s <= c->req.answer.date_s) ||
			     strstr(body, "time frame") ||
			     strcasestr(body, "expir");

	if (expired || body[0])
		ufs_expiry_note(a->ufs.env.expiry, expired);
	if (expired)
		err_set(&c->err, c->err.code, "%s; the SAS in %s has expired",
			c->err.msg, a->login->credential->origin);
}

static void azure_on_error(struct http_call *c)
{
	struct azure_op *op = azure_op_of(http_op_of(c));
	const struct azure *a = op->azure;
	const int status = c->req.answer.status;
	const int rv = azure_error(op->login->credential->auth, status,
				   op->reason, &c->err);
	const bool of_the_blob = strncmp(op->reason, "Blob", 4) == 0;
	const bool from_proxy = status == 404 && !op->reason[0];

	if (op->login->credential->auth == AZURE_SAS &&
	    azure_op_is_unauthenticated(op))
		azure_note_refused_sas(a, c);
	else if (rv == -EACCES && !azure_op_is_unauthenticated(op))
		ufs_expiry_note(a->ufs.env.expiry, false);
	if (rv == -EACCES && !of_the_blob &&
	    azure_login_denied(op->login, &c->err))
		http_call_next(c);
	else if (op->login->bearer && azure_op_is_unauthenticated(op))
		bearer_refused(op->login->bearer, &op->token, c);
	else if (status == 403 && adopt_clock(op))
		http_call_resend(c);
	else if (http_status_is_transient(status) || from_proxy ||
		 strcmp(op->reason, "Md5Mismatch") == 0)
		http_call_retry(c);
	else
		http_call_end(c, rv);
}

static bool verify_md5(struct azure_op *op)
{
	const size_t len = http_op_read_length(&op->http);

	if (op->md5[0] && !azure_md5_matches(op->md5, op->http.req->buf, len))
		return false;
	metric_add(op->md5[0] ? METRIC_ufs_checked : METRIC_ufs_unchecked, len);
	return true;
}

static void azure_whole(struct http_call *c)
{
	struct azure_op *op = azure_op_of(http_op_of(c));

	if (c->listing && azure_listing_read(&op->listing, op->http.document.at,
					     c->received, &c->err)) {
		http_call_retry(c);
	} else if (c->ranged && !verify_md5(op)) {
		err_set(&c->err, -EIO,
			"the received data does not match its MD5");
		http_call_refetch(c);
	} else {
		http_call_end(c, 0);
	}
}

static int azure_explain_failure(struct http_call *c, int)
{
	err_set(&c->err, -EIO, "%s%s", c->req.error,
		c->req.answer.status
			? ""
			: "; check the account name, azure.endpoint and "
			  "azure.ca-file; a private endpoint must serve "
			  "the blob service, not only dfs");
	azure_login_explain(azure_op_of(http_op_of(c))->azure, &c->err);
	return -EIO;
}

static void azure_cancel_wait(struct http_op *http)
{
	bearer_cancel_wait(&azure_op_of(http)->token);
}

static void azure_op_free(struct http_op *http)
{
	struct azure_op *op = azure_op_of(http);

	keys_page_close(&op->page);
	keys_listing_close(&op->listing);
	text_close(&op->key);
	text_close(&op->prefix);
	text_close(&op->cursor);
	text_close(&op->query);
	free(op->listing_error);
	free(op);
}

static const struct http_op_ops azure_op_ops = {
	.call.make = azure_make,
	.call.on_error = azure_on_error,
	.call.is_throttled = azure_is_throttled,
	.call.whole = azure_whole,
	.call.explain = azure_explain_failure,
	.cancel_wait = azure_cancel_wait,
	.free = azure_op_free,
};

struct azure_op *azure_op_new(struct ufs *u, struct ufs_req *req,
			      ufs_done_fn done)
{
	struct azure_op *op = mem_alloc(sizeof(*op));

	op->azure = container_of(u, struct azure, ufs);
	op->login = op->azure->login;
	http_op_init(&op->http, &op->azure->http, &azure_op_ops, req, done);
	text_add(&op->key, op->azure->config.prefix);
	text_add(&op->key, req->path);
	if (op->key.len && !req->path[0])
		text_cut(&op->key, op->key.len - 1);
	return op;
}

void azure_op_set_version(struct azure_op *op, const struct ufs_version *v)
{
	const struct ufs_version id = ufs_version_id(v);

	op->pinned = id.len > 0;
	if (op->pinned) {
		text_add(&op->query, "versionid=");
		text_encode(&op->query, id.bytes, id.len, false);
	}
}

/* The query parameters are sorted by name, as azure_sign() requires. */
void azure_op_list(struct azure_op *op, const char *cursor, unsigned limit,
		   http_op_fn then)
{
	const char *start = op->http.req->after;
	struct text *q = &op->query;
	struct keys_cursor from;

	keys_cursor_read(&from, cursor);
	text_clear(q);
	text_add(q, "comp=list");
	if (!op->http.req->stem)
		text_add(q, "&delimiter=%2F");
	text_add(q, "&include=metadata");
	if (op->http.req->listing == UFS_LIST_READABLE)
		text_add(q, "%2Cversions");
	if (from.len) {
		text_add(q, "&marker=");
		text_encode(q, from.at, from.len, false);
	}
	text_addf(q, "&maxresults=%u", limit);
	if (op->prefix.len) {
		text_add(q, "&prefix=");
		text_encode(q, op->prefix.at, op->prefix.len, false);
	}
	text_add(q, "&restype=container");
	if (start && !from.len) {
		text_add(q, "&startFrom=");
		text_encode(q, start, strlen(start), false);
	}
	http_op_document(&op->http, then);
}

bool azure_is_rewritten(const char *path)
{
	return strchr(path, '\\') || strstr(path, "./") ||
	       path[strlen(path) - 1] == '.';
}
