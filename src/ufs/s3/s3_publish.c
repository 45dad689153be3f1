/*
 * Conditional writes to S3: If-None-Match and If-Match on PutObject, CopyObject
 * and CompleteMultipartUpload (ufs/http/http_publish.h).
 *
 * Only Amazon is trusted to honour them.  Other servers differ by release:
 * Ceph 16 ignores them on copies and completions, and matches only an ETag
 * without quotes on a PUT; Swift and Aliyun answer NotImplemented.
 *
 * Some servers answer with status 400, and Amazon denies If-Match to those who
 * may not read the object.  After such a response the condition is checked only
 * by a HEAD.  If the request then succeeds, the header was probably the cause,
 * and later lenient conditions omit it.  Any other condition does without the
 * header only after status 400 has come twice, and never on Amazon.  It fails
 * if the HEAD does.
 */
#include <errno.h>
#include <stdio.h>
#include <strings.h>

#include "ufs/s3/s3_step.h"

static void take_tag(struct s3_call *call, const char *name, const char *value)
{
	struct s3_step *s = container_of(call, struct s3_step, call);

	if (strcasecmp(name, S3_TAG_FIELD) == 0)
		snprintf(s->tag, sizeof(s->tag), "%s", value);
}

static void on_target_seen(struct http_step *http, int code)
{
	struct s3_step *s = s3_step_of(http);
	const int status = s->call.http.req.answer.status;
	struct ufs_stat st = { 0 };

	/* An object with a customer's key, for example, gets status 400. */
	if (code == -EIO && http->write->w->condition.lenient &&
	    (status == 400 || status == 405 || status == 501))
		code = -EACCES;
	if (!code && http_call_stat(&s->call.http, &st))
		code = err_set(&http->write->w->err, -EIO, "%s",
			       s->call.http.err.msg);
	http_publish_seen(http->write, code, &st, s->tag);
}

void s3_head_target(struct s3_write *x, http_step_fn then)
{
	struct s3_step *s = http_step_new(&x->http, "HEAD", x->target);

	s->on_field = take_tag;
	http_step_start(&s->http, then);
}

static void inspect_target(struct http_write *x)
{
	s3_head_target(s3_write_of(x), on_target_seen);
}

static bool *publish_rejection(const struct s3_write *x)
{
	return x->http.w->condition.kind == UFS_IF_ABSENT
		       ? &x->s3->rejects_if_absent[x->publisher]
		       : &x->s3->rejects_if_match[x->publisher];
}

static void publish_choose_header(struct s3_write *x)
{
	struct http_publish *p = &x->http.publish;

	p->omitted = x->s3->no_conditions[x->publisher] || x->suspect ||
		     (x->http.w->condition.lenient && *publish_rejection(x));
	p->enforced = s3_config_is_amazon(&x->s3->config) && !p->omitted;
}

void s3_publish_start(struct s3_write *x, enum s3_publisher by,
		      void (*send)(struct http_write *x))
{
	x->publisher = by;
	x->http.publish.send = send;
	x->http.publish.inspect = inspect_target;
	publish_choose_header(x);
	http_publish_start(&x->http);
}

void s3_recognize(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	http_publish_recognize(&s3_write_new(u, w, done)->http, inspect_target);
}

void s3_step_add_tag(struct http_step *s)
{
	char tag[HTTP_TAG_TEXT];

	if (!s3_write_is_tagged(s3_write_of(s->write)))
		return;
	http_publish_tag(s->write->w, tag);
	http_step_add(s, S3_TAG_FIELD, "%s", tag);
}

/* The second attempt switches between a quoted and an unquoted ETag. */
static bool sends_bare_etag(const struct s3_write *x)
{
	return x->s3->bare_etags != (x->http.publish.attempt == 1);
}

void s3_step_publishes(struct http_step *s)
{
	const struct s3_write *x = s3_write_of(s->write);
	const struct ufs_condition *c = &x->http.w->condition;
	const char *quote = sends_bare_etag(x) ? "" : "\"";

	http_step_publishes(s);
	if (x->http.publish.omitted)
		return;
	if (c->kind == UFS_IF_ABSENT)
		http_step_add(s, "If-None-Match", "*");
	else if (c->kind == UFS_IF_VERSION)
		http_step_add(s, "If-Match", "%s%.*s%s", quote,
			      (int)c->version.len, c->version.bytes, quote);
}

bool s3_condition_is_suspect(struct http_step *s, int code)
{
	const int status = s3_step_of(s)->call.http.req.answer.status;
	const bool if_match = http_step_field(s, "If-Match") != NULL;

	if (s->upload.unsure ||
	    !(if_match || http_step_field(s, "If-None-Match")))
		return false;
	if (!s->write->w->condition.lenient &&
	    (status != 400 ||
	     s3_config_is_amazon(&s3_write_of(s->write)->s3->config)))
		return false;
	if (status == 404)
		return if_match && s3_step_refused(s, "NoSuchKey");
	return s3_step_is_rejected(s, code) &&
	       (status == 400 || (status == 403 && if_match)) &&
	       !s3_step_refused(s, "InvalidPart") &&
	       !s3_step_refused(s, "EntityTooSmall");
}

void s3_publish_sent(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const int status = s3_step_of(s)->call.http.req.answer.status;
	const char *if_match = http_step_field(s, "If-Match");
	const bool unknown =
		code && (if_match || http_step_field(s, "If-None-Match")) &&
		(status == 501 || s3_step_refused(s, "NotImplemented"));
	const bool rejected = status != 404 && s3_condition_is_suspect(s, code);

	if (!code && x->suspect)
		*x->suspect = true;
	if (!code && if_match)
		x->s3->bare_etags = if_match[0] != '"';
	x->s3->no_conditions[x->publisher] |= unknown;
	if (rejected && (x->was_rejected || x->http.w->condition.lenient))
		x->suspect = publish_rejection(x);
	x->was_rejected = rejected;
	if (unknown || rejected)
		publish_choose_header(x);
	/* A slow request gets status 200, with the error in the body. */
	http_publish_sent(
		&x->http, code,
		unknown || rejected || status == 404 || status == 409 ||
			status == 412 ||
			s3_step_refused(s, "PreconditionFailed") ||
			s3_step_refused(s, "ConditionalRequestConflict") ||
			s3_step_refused(s, "NoSuchKey"));
}
