#include "ufs/s3/s3_call.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/server_time.h"
#include "codec/url.h"
#include "ufs/s3/s3_adapt.h"
#include "ufs/s3/s3_request.h"
#include "ufs/s3/s3_size.h"
#include "ufs/ufs_expiry.h"

enum { MAX_RENEWALS = 3 /* of keys, for one call */ };

static struct s3_call *to_call(struct http_call *http)
{
	return container_of(http, struct s3_call, http);
}

static void s3_call_note_expiry(struct s3_call *call, bool expired,
				const char *advice)
{
	struct err *err = &call->http.err;

	ufs_expiry_note(call->s3->ufs.env.expiry, expired);
	if (expired)
		err_set(err, err->code, "%s; %s %s", err->msg, advice,
			s3_credentials_origin(call->s3->credentials));
}

/* ---- the request ---- */

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct s3_call *call = container_of(r, struct s3_call, http.req);

	s3_answer_take(&call->answer, name, value);
	s3_answer_correct_status(&call->answer, &r->answer);
	call->s3->has_versions |= call->answer.has_version_id;
	if (call->object_fields && !s3_answer_is_transient(name)) {
		text_addn(call->object_fields, name, strlen(name) + 1);
		text_addn(call->object_fields, value, strlen(value) + 1);
	}
	if (strcasecmp(name, "Content-Encoding") == 0 &&
	    strcmp(value, "gzip") == 0)
		call->answer.is_gzip = true;
	else if (call->on_field)
		call->on_field(call, name, value);
}

static void on_keys(struct s3_keys_wait *w, int code, const struct err *err);

static void s3_call_make(struct http_call *http)
{
	struct s3_call *call = to_call(http);
	struct s3_credentials *c = call->s3->credentials;

	call->answer = (struct s3_answer){ 0 };
	call->refused[0] = '\0';
	call->redirected = false;
	s3_request_url(call);
	http->req.url = call->url.at;
	http->req.on_field = on_field;
	http->req.all_fields = call->object_fields != NULL;
	if (call->object_fields)
		text_clear(call->object_fields);
	if (http->redirects || s3_credentials_ready(c)) {
		s3_request_fields(call);
		http_call_send(http);
		return;
	}
	ufs_expiry_begin_wait(call->s3->ufs.env.expiry);
	call->keys.done = on_keys;
	s3_credentials_wait(c, &call->keys);
}

static void on_keys(struct s3_keys_wait *w, int code, const struct err *err)
{
	struct s3_call *call = container_of(w, struct s3_call, keys);
	struct http_call *http = &call->http;

	ufs_expiry_end_wait(call->s3->ufs.env.expiry);
	if (!code) {
		s3_call_make(http);
		return;
	}
	http->err = *err;
	if (code == -EAGAIN) {
		ufs_expiry_note(call->s3->ufs.env.expiry, true);
		http->err.code = -EIO;
		http_call_retry(http);
	} else {
		s3_call_note_expiry(call, true, "check");
		http_call_end(http, code);
	}
}

/* ---- the answer ---- */

/* MinIO is not safe: in its gateway and FS modes, all files that were not
 * uploaded through it have one ETag. */
uint32_t s3_listed_time(const struct s3 *s3, const struct s3_answer *a,
			int64_t modified_s)
{
	const enum s3_choice trust = s3->config.trust_etags;
	const bool is_safe = s3->safe_etags || a->server == S3_SERVER_CEPH;

	if (trust == S3_YES || (trust == S3_BY_SERVER && is_safe))
		return SERVER_TIME_UNUSED;
	return server_time_of(modified_s);
}

/* rclone lists a file's mtime, but its header has the start of the upload. */
uint32_t s3_header_time(const struct s3 *s3, const struct s3_answer *a,
			int64_t modified_s)
{
	return s3_listed_time(s3, a,
			      a->server == S3_SERVER_RCLONE ? 0 : modified_s);
}

/* A CDN may have times of its own. */
uint32_t s3_call_time(const struct s3_call *call)
{
	const struct http_call *http = &call->http;

	return s3_header_time(call->s3, &call->answer,
			      http->redirects ? 0 : http->req.answer.mtime_s);
}

/* It may tell of bytes that are all of the object. */
static void take_digest(struct s3_call *call)
{
	const struct http_answer *a = &call->http.req.answer;

	if (call->http.ranged && call->http.from == 0 && call->on_whole &&
	    (a->status == 200 || a->range_to + 1 == a->range_size))
		s3_digest_take(&call->digest, call->s3->config.verify,
			       &call->answer, call->http.version);
}

static bool on_data(struct http_call *http, const void *data, size_t len)
{
	struct s3_call *call = to_call(http);

	if (!http->received)
		take_digest(call);
	return call->on_data(call, data, len);
}

static void on_keys_renewed(struct s3_keys_wait *w, int code,
			    const struct err *)
{
	struct s3_call *call = container_of(w, struct s3_call, keys);

	ufs_expiry_end_wait(call->s3->ufs.env.expiry);
	if (code)
		http_call_end(&call->http, call->http.err.code);
	else
		http_call_resend(&call->http);
}

/* Asks whether there are other keys than those that were refused. */
static bool renew_keys(struct s3_call *call)
{
	struct s3 *s3 = call->s3;

	if (s3->config.anonymous || call->renewals == MAX_RENEWALS)
		return false;
	call->renewals++;
	ufs_expiry_begin_wait(call->s3->ufs.env.expiry);
	call->keys.done = on_keys_renewed;
	s3_credentials_refused(s3->credentials, call->keys_number, &call->keys);
	return true;
}

/* What the storage says against the request; `e` may have no code. */
static void s3_call_refused(struct s3_call *call, const struct s3_error *e)
{
	const int status = call->http.req.answer.status;
	struct s3 *s3 = call->s3;
	const struct s3_keys *keys = s3_credentials_keys(s3->credentials);
	bool of_keys, passes;

	memcpy(call->refused, e->code, sizeof(call->refused));
	s3->config.no_keys = s3_credentials_missing(s3->credentials);
	s3_error_answer(&call->http.err, &s3->config, status, &call->answer, e);
	/* A mount begins with a listing.  S3 does not name this cause. */
	if (status == 403 && !call->key && !call->step &&
	    !s3->config.requester_pays && keys &&
	    strcmp(e->code, "AccessDenied") == 0)
		err_set(&call->http.err, call->http.err.code,
			"%s, and whether it needs s3.requester-pays=true",
			call->http.err.msg);
	of_keys = s3_error_is_of_keys(status, &call->answer, e,
				      s3->config.region);
	/* A HEAD gets no code, so a lookup follows it with a GET or a listing.
	 * Some servers refuse expired keys like unknown ones. */
	if (of_keys && e->code[0])
		s3_call_note_expiry(
			call,
			s3_error_is_expiry(e) ||
				s3_credentials_have_ended(s3->credentials),
			"renew");
	else if (of_keys && status == 400 && e->silent && keys &&
		 keys->session_token)
		err_set(&call->http.err, call->http.err.code,
			"400; the credentials may have expired: renew %s",
			s3_credentials_origin(s3->credentials));
	passes = s3_error_is_transient(status, e) &&
		 !(call->is_probe && s3_error_is_bad_checksum(e->code));
	call->http.throttled |= s3_error_is_throttling(e);
	if (s3_adapt(call, e))
		http_call_resend(&call->http);
	else if (passes)
		http_call_retry(&call->http);
	else if (!of_keys || !renew_keys(call))
		http_call_end(&call->http, call->http.err.code);
}

/* Another call may have learned the region since this one was signed. */
static bool is_redirect(const struct s3_call *call, const struct s3_error *e)
{
	const char *region =
		s3_error_region(call->http.req.answer.status, &call->answer, e);

	return (!region || call->moves == call->s3->moves) &&
	       s3_error_is_redirect(&call->s3->config, call->http.req.location,
				    region);
}

/* A CDN cannot say that the object is missing or forbidden.  Its URL may have
 * expired, and a retry asks the storage for a new one. */
static void on_target_error(struct http_call *http)
{
	const char *url = http->req.url, *host = url_host(url);
	const int status = http->req.answer.status;

	if (http_call_follow(http))
		return;
	err_set(&http->err, status == 412 ? ERR_CHANGED : -EIO,
		"%d from %.*s, to which the storage redirects", status,
		(int)(url_path(url) - host), host);
	if (status == 412)
		http_call_end(http, ERR_CHANGED);
	else
		http_call_retry(http);
}

static struct s3_error s3_call_parse_error(const struct http_call *http)
{
	struct s3_error e = { .silent = http->head };
	struct s3_xml *xml;

	if (http->refusal.len) {
		xml = s3_xml_new();
		if (!s3_xml_feed(xml, http->refusal.at, http->refusal.len) &&
		    s3_xml_finish(xml) == S3_ROOT_ERROR)
			e = *s3_xml_error(xml);
		s3_xml_free(xml);
	}
	return e;
}

static bool s3_call_is_throttled(struct http_call *http)
{
	const struct s3_error e = s3_call_parse_error(http);

	return s3_error_is_throttling(&e);
}

static void s3_call_judge(struct http_call *http)
{
	const struct s3_error e = s3_call_parse_error(http);
	struct s3_call *call = to_call(http);

	if (http->redirects) {
		on_target_error(http);
		return;
	}
	call->redirected = is_redirect(call, &e);
	if (!call->redirected || !call->follows || !http_call_follow(http))
		s3_call_refused(call, &e);
}

static bool s3_call_adapt(struct http_call *http)
{
	return s3_adapt_length(to_call(http));
}

static void s3_call_measure(struct http_call *http)
{
	s3_size_measure(to_call(http));
}

static void s3_call_whole(struct http_call *http)
{
	struct s3_call *call = to_call(http);

	s3_adapt_worked(call);
	/* Only now is it known to be the object's own (s3_size.h). */
	if (call->answer.is_gzip && call->on_field)
		call->on_field(call, "Content-Encoding", "gzip");
	call->body_error = NULL;
	if (!call->on_whole || call->on_whole(call)) {
		http_call_end(http, 0);
		return;
	}
	if (call->body_error) {
		s3_call_refused(call, call->body_error);
		return;
	}
	call->digest.kind = S3_VERIFY_NONE;
	http_call_refetch(http);
}

static int s3_call_explain(struct http_call *http, int rv)
{
	const char *url = http->req.url, *host = url_host(url);

	if (http->redirects)
		return err_set(&http->err, -EIO,
			       "%.*s, to which the storage redirects: %s",
			       (int)(url_path(url) - host), host,
			       http->req.error);
	return s3_error_transport(&http->err, &to_call(http)->s3->config, rv,
				  http->req.error);
}

static bool is_denied(const struct s3_call *call, int rv)
{
	return rv == -EACCES && call->http.req.answer.status == 403 &&
	       (!call->refused[0] ||
		strcmp(call->refused, "AccessDenied") == 0);
}

/* Returns true if it has prepared the other request for a pinned version. */
static bool switch_pinned(struct s3_call *call, int rv)
{
	const bool by_id = call->query[0];

	if (!rv && (by_id || call->id_refused))
		call->s3->no_version_reads = !by_id;
	if (!is_denied(call, rv) &&
	    (by_id || (rv != ERR_CHANGED && rv != -ENOENT)))
		return false;
	if (by_id)
		call->id_refused = true;
	else
		call->current_code = rv;
	if (call->id_refused && call->current_code)
		return false;
	call->query = by_id ? "" : call->version_query.at;
	return true;
}

static int explain_pinned(struct http_call *http, int rv)
{
	const int status = http->req.answer.status;
	const struct s3_call *call = to_call(http);

	/* While versioning is suspended, a delete marker takes the ID "null".
	 */
	if (rv == -EIO && status == 405)
		return err_set(&http->err, -ENOENT, "this version was deleted");
	if (!call->id_refused || !call->current_code ||
	    call->current_code == -EACCES)
		return rv;
	/* Without versioning, no permission would bring the old bytes back. */
	return err_set(&http->err,
		       strcmp(call->version_query.at, "versionId=null") == 0
			       ? call->current_code
			       : -EACCES,
		       "the object was changed or deleted, and reading an old "
		       "version needs s3:GetObjectVersion");
}

static void on_done(struct http_call *http, int rv)
{
	struct s3_call *call = to_call(http);

	if (call->pinned && switch_pinned(call, rv)) {
		http_call_resend(http);
		return;
	}
	if (call->pinned)
		rv = explain_pinned(http, rv);
	call->pinned = false;
	call->done(call, rv);
}

/* A listing has its directory in the query. */
static void s3_call_name(struct http_call *http, struct text *out)
{
	const struct s3_call *call = to_call(http);
	const struct s3_config *c = &call->s3->config;
	const char *prefix = strstr(call->query, "prefix=");
	size_t at;

	text_addf(out, "%s://%s/%s", c->scheme, c->bucket,
		  call->key ? call->key : "");
	if (call->key || !prefix)
		return;
	prefix += strlen("prefix=");
	at = out->len;
	text_addn(out, prefix, strcspn(prefix, "&"));
	text_cut(out, at + text_decode(out->at + at, out->len - at, false));
}

static const struct http_call_ops ops = {
	.make = s3_call_make,
	.on_error = s3_call_judge,
	.is_throttled = s3_call_is_throttled,
	.adapt = s3_call_adapt,
	.measure = s3_call_measure,
	.whole = s3_call_whole,
	.explain = s3_call_explain,
};

void s3_call_init(struct s3_call *call, struct s3 *s3)
{
	*call = (struct s3_call){ .s3 = s3 };
	http_call_init(&call->http, &s3->http, &ops);
	call->http.on_data = on_data;
	call->http.done = on_done;
	call->http.name = s3_call_name;
	/* MinIO asks for a minute in every refusal.  Amazon's SDKs ignore the
	 * header too. */
	call->http.ignores_retry_after = true;
	list_init(&call->keys.link);
}

void s3_call_close(struct s3_call *call)
{
	http_call_close(&call->http);
	text_close(&call->path);
	text_close(&call->url);
	text_close(&call->signature);
	text_close(&call->version_query);
}

void s3_call_set_version(struct s3_call *call, const struct ufs_version *v)
{
	const struct ufs_version id = ufs_version_id(v);

	call->live = ufs_version_live(v);
	call->http.version = &call->live;
	call->query = "";
	if (!id.len)
		return;
	text_clear(&call->version_query);
	text_add(&call->version_query, "versionId=");
	text_encode(&call->version_query, id.bytes, id.len, false);
	call->pinned = true;
	call->id_refused = false;
	call->current_code = 0;
	if (!call->s3->no_version_reads)
		call->query = call->version_query.at;
}

void s3_call_start(struct s3_call *call)
{
	call->renewals = 0;
	call->clock_tried = call->plain = call->in_ranges = false;
	call->digest.kind = S3_VERIFY_NONE;
	call->http.listing = !call->key;
	http_call_start(&call->http);
}

void s3_call_cancel(struct s3_call *call)
{
	if (call->sizer) {
		s3_size_cancel(call);
		return;
	}
	if (!list_empty(&call->keys.link))
		ufs_expiry_end_wait(call->s3->ufs.env.expiry);
	s3_credentials_forget(&call->keys);
	http_call_cancel(&call->http);
}
