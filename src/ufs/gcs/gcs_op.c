/*
 * Builds the URLs of Google Cloud Storage requests, attaches OAuth tokens, and
 * decides whether to retry after an error.
 */
#include "ufs/gcs/gcs_op.h"

#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/ufs_expiry.h"

#define LOG_MODULE "gs"
#include "runtime/report/log.h"

void gcs_op_init(struct gcs_op *op, struct ufs *u,
		 const struct http_op_ops *ops, struct ufs_req *req,
		 ufs_done_fn done)
{
	*op = (struct gcs_op){ .gcs = container_of(u, struct gcs, ufs) };
	op->bearer = op->gcs->bearer;
	http_op_init(&op->http, &op->gcs->http, ops, req, done);
	text_add(&op->key, op->gcs->config.prefix);
	text_add(&op->key, req->path);
}

void gcs_op_close(struct gcs_op *op)
{
	text_close(&op->key);
}

void gcs_op_add_param(struct gcs_op *op, const char *name, const char *value,
		      size_t len)
{
	text_addf(&op->http.url, "&%s=", name);
	text_encode(&op->http.url, value, len, false);
}

void gcs_op_set_url(struct gcs_op *op, bool listing, const char *query)
{
	const struct gcs_config *c = &op->gcs->config;
	struct text *url = &op->http.url;

	op->listing = listing;
	op->http.call.single_object = !listing;
	text_clear(url);
	text_addf(url, "%s/storage/v1/b/%s/o", c->endpoint, c->bucket);
	if (!listing) {
		text_add(url, "/");
		text_encode(url, op->key.at, op->key.len, false);
	}
	text_addf(url, "?%s", query);
	if (op->pinned.len)
		gcs_op_add_param(op, "generation", op->pinned.bytes,
				 op->pinned.len);
	if (listing && op->key.len)
		gcs_op_add_param(op, "prefix", op->key.at, op->key.len);
}

void gcs_op_get_bucket(struct gcs_op *op, http_op_fn then)
{
	const struct gcs_config *c = &op->gcs->config;

	op->listing = op->http.call.single_object = true;
	text_clear(&op->http.url);
	text_addf(&op->http.url, "%s/storage/v1/b/%s?fields=kind,versioning",
		  c->endpoint, c->bucket);
	http_op_document(&op->http, then);
}

void gcs_op_get_metadata(struct gcs_op *op, http_op_fn then)
{
	gcs_op_set_url(op, false, "fields=" GCS_OBJECT_FIELDS);
	http_op_document(&op->http, then);
}

static void on_bucket_listed(struct http_op *http, int rv)
{
	struct gcs_op *op = container_of(http, struct gcs_op, http);
	const http_op_fn then = op->confirmed;

	op->confirmed = NULL;
	if (!rv)
		rv = err_set(&http->call.err, -ENOENT, "%s", err_text(-ENOENT));
	then(http, rv);
}

void gcs_op_confirm(struct gcs_op *op, int rv, http_op_fn then)
{
	if (rv != -ENOENT ||
	    !gcs_json_is_ambiguous(op->http.call.req.answer.status,
				   gcs_op_refusal(op))) {
		then(&op->http, rv);
		return;
	}
	op->confirmed = then;
	op->pinned.len = 0;
	gcs_op_set_url(op, true, "maxResults=1&fields=kind");
	http_op_document(&op->http, on_bucket_listed);
}

/* The URL of a retry or of an upload session may have the project already. */
static void add_user_project(struct gcs_op *op)
{
	const char *project = op->gcs->config.user_project;

	op->billed = project != NULL;
	if (project && op->xml)
		http_call_add(&op->http.call, "x-goog-user-project", project);
	else if (project && !strstr(op->http.url.at, "userProject="))
		gcs_op_add_param(op, "userProject", project, strlen(project));
}

void gcs_op_send(struct http_call *c)
{
	struct gcs_op *op = container_of(c, struct gcs_op, http.call);

	add_user_project(op);
	c->req.url = op->http.url.at;
	if (op->bearer)
		bearer_send(op->bearer, &op->token, c);
	else
		http_call_send(c);
}

void gcs_op_cancel_wait(struct http_op *http)
{
	bearer_cancel_wait(&container_of(http, struct gcs_op, http)->token);
}

const char *gcs_op_refusal(const struct gcs_op *op)
{
	return op->http.call.refusal.len ? op->http.call.refusal.at : "";
}

/*
 * Returns whether the mount now has a project to bill.  The quota project is
 * named only on demand, because that needs a further permission, and would move
 * the costs of any bucket to that project.
 */
static bool gcs_adopt_quota_project(struct gcs *g)
{
	const char *project = gcs_identity_quota_project(&g->identity);
	struct gcs_config *c = &g->config;

	if (!c->user_project && !c->never_pays && g->bearer && project) {
		c->user_project = mem_str(project);
		log_info("the bucket bills its requests to the quota project",
			 "bucket=%s project=%s", c->bucket, project);
	}
	return c->user_project != NULL;
}

void gcs_op_on_error(struct http_call *c)
{
	struct gcs_op *op = container_of(c, struct gcs_op, http.call);
	const struct gcs_request_info asked = { op->listing ? NULL : op->key.at,
						!op->bearer };
	const int status = c->req.answer.status;
	const char *body = gcs_op_refusal(op);

	if (status == 403)
		ufs_expiry_note(op->gcs->ufs.env.expiry, false);
	if (!op->billed && gcs_demands_project(status, body) &&
	    gcs_adopt_quota_project(op->gcs))
		http_call_resend(c);
	else if (gcs_json_error(status, body, &asked, &c->err))
		http_call_retry(c);
	else if (status == 401 && op->bearer)
		bearer_refused(op->bearer, &op->token, c);
	else
		http_call_end(c, c->err.code);
}

int gcs_op_explain(struct http_call *c, int rv)
{
	const char *advice = "";

	if (strstr(c->req.error, "certificate"))
		advice = "; check gs.ca-file";
	else if (rv == -ECONNREFUSED || rv == -EHOSTUNREACH)
		advice = "; check gs.endpoint";
	return err_set(&c->err, -EIO, "%s%s", c->req.error, advice);
}

const char *gcs_op_document(const struct gcs_op *op)
{
	return op->http.call.received ? op->http.document.at : "";
}

void gcs_op_end_document(struct http_call *c, bool parsed)
{
	if (parsed) {
		http_call_end(c, 0);
		return;
	}
	err_set(&c->err, -EIO,
		"the response is not a valid JSON API response; check "
		"gs.endpoint");
	http_call_retry(c);
}
