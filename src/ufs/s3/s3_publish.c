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
 *
 * In a bucket with versions, Ceph 16 answers 412 although the condition holds.
 * If all attempts get that after a HEAD has agreed with the condition, and a
 * listing agrees too, one more is made without the header.  If it succeeds, all
 * later requests of its kind are checked only by their HEAD.
 *
 * That server also lets If-None-Match pass over an object, so the header cannot
 * replace a denied HEAD.  On Ceph, a listing replaces it.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "ufs/s3/s3_query.h"
#include "ufs/s3/s3_step.h"

#define LOG_MODULE "s3"
#include "runtime/report/log_job.h"

static enum s3_condition_use *publish_use(const struct s3_write *x)
{
	return x->doubt.header == UFS_IF_ABSENT
		       ? &x->s3->if_none_match[x->publisher]
		       : &x->s3->if_match[x->publisher];
}

static void publish_raise(enum s3_condition_use *use, enum s3_condition_use to)
{
	if (*use < to)
		*use = to;
}

static void publish_forget_doubt(struct s3_write *x,
				 enum ufs_condition_kind header)
{
	text_close(&x->doubt.cursor);
	x->doubt = (struct s3_doubt){ .header = header };
}

/* Decides whether the next attempt has the header for a condition of `kind`. */
static void publish_choose_header(struct s3_write *x,
				  enum ufs_condition_kind kind)
{
	struct http_publish *p = &x->http.publish;

	if (kind != x->doubt.header)
		publish_forget_doubt(x, kind);
	p->omitted = x->doubt.use != S3_CONDITION_USABLE ||
		     *publish_use(x) >= (x->http.w->condition.lenient
						 ? S3_CONDITION_REJECTED
						 : S3_CONDITION_UNKNOWN);
	p->enforced = s3_config_is_amazon(&x->s3->config) && !p->omitted;
}

/* ---- the target in a listing ---- */

static char *publish_key(const struct s3_write *x)
{
	return mem_printf("%s%s", x->s3->config.prefix, x->target);
}

static void publish_list_target(struct s3_write *x, http_step_fn then)
{
	struct http_step *s = http_step_new(&x->http, "GET", NULL);
	char *key = publish_key(x);

	s3_query_key(&s->query, &x->s3->config, key, &x->doubt.cursor);
	free(key);
	http_step_start(s, then);
}

/* Returns as s3_query_find_key() does.  `code` is the step's result. */
static int publish_take_page(struct http_step *s, int code, struct ufs_stat *st)
{
	struct s3_write *x = s3_write_of(s->write);
	char *key = publish_key(x);
	const int found =
		code ? -EIO
		     : s3_query_find_key(&s->answer, key, &x->doubt.cursor, st,
					 &x->http.w->err);

	free(key);
	if (found != -EAGAIN)
		text_clear(&x->doubt.cursor);
	return found;
}

/* ---- the check before a request ---- */

/* The size is needed only to recognize an earlier attempt of this write. */
static void take_tag(struct s3_call *call, const char *name, const char *value)
{
	struct s3_step *s = container_of(call, struct s3_step, call);
	char ours[HTTP_TAG_TEXT];

	if (strcasecmp(name, S3_TAG_FIELD) != 0)
		return;
	snprintf(s->tag, sizeof(s->tag), "%s", value);
	http_publish_tag(s->http.write->w, ours);
	if (strcmp(s->tag, ours) == 0)
		call->http.unsized = false;
}

static int publish_take_target(struct s3_step *s, struct ufs_stat *st)
{
	const struct http_answer *a = &s->call.http.req.answer;

	st->size = (uint64_t)a->length; /* If it is unknown, it equals none. */
	if (http_version(&st->version, a->etag))
		return err_set(
			&s->http.write->w->err, -EIO,
			"the ETag in the response is missing or too long");
	return 0;
}

static void publish_end_check(struct s3_write *x, int code,
			      const struct ufs_stat *st, const char *tag)
{
	const struct ufs_condition *c = &x->http.w->condition;

	if (code == -EACCES && x->doubt.use == S3_CONDITION_MISJUDGED)
		x->doubt.use = S3_CONDITION_USABLE;
	/* A lenient condition follows a target that has vanished. */
	publish_choose_header(x, code == -ENOENT && c->lenient ? UFS_IF_ABSENT
							       : c->kind);
	x->doubt.was_checked = !code || code == -ENOENT;
	http_publish_seen(&x->http, code, st, tag);
}

/* A listing that is denied or useless leaves the target unchecked. */
static void on_unreadable_listed(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	struct ufs_stat st = { 0 };
	const int found = publish_take_page(s, code, &st);

	if (found == -EAGAIN)
		publish_list_target(x, on_unreadable_listed);
	else if (code && code != -ENOENT && !s3_step_is_rejected(s, code))
		publish_end_check(x, code, &st, nullptr);
	else
		publish_end_check(x, found == -EIO ? -EACCES : found, &st,
				  nullptr);
}

static void on_target_seen(struct http_step *http, int code)
{
	struct s3_write *x = s3_write_of(http->write);
	struct s3_step *s = s3_step_of(http);
	const struct ufs_condition *c = &x->http.w->condition;
	const int status = s->call.http.req.answer.status;
	struct ufs_stat st = { 0 };

	/* An object with a customer's key, for example, gets status 400. */
	if (code == -EIO && c->lenient &&
	    (status == 400 || status == 405 || status == 501))
		code = -EACCES;
	if (!code)
		code = publish_take_target(s, &st);
	if (code == -EACCES && c->lenient && c->kind != UFS_ALWAYS &&
	    x->http.publish.send && s->call.answer.server == S3_SERVER_CEPH)
		publish_list_target(x, on_unreadable_listed);
	else
		publish_end_check(x, code, &st, s->tag);
}

static struct s3_step *publish_new_head(struct s3_write *x)
{
	struct s3_step *s = http_step_new(&x->http, "HEAD", x->target);

	s->on_field = take_tag;
	return s;
}

void s3_head_target(struct s3_write *x, http_step_fn then)
{
	http_step_start(&publish_new_head(x)->http, then);
}

static void inspect_target(struct http_write *x)
{
	struct s3_step *s = publish_new_head(s3_write_of(x));

	s->needs_no_size = true;
	http_step_start(&s->http, on_target_seen);
}

/* ---- the request ---- */

void s3_publish_start(struct s3_write *x, enum s3_publisher by,
		      void (*send)(struct http_write *x))
{
	x->publisher = by;
	x->http.publish.send = send;
	x->http.publish.inspect = inspect_target;
	publish_forget_doubt(x, x->http.w->condition.kind);
	publish_choose_header(x, x->http.w->condition.kind);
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

/* ---- a condition that fails although it holds ---- */

/* Counts a 412, and returns whether there are now enough to doubt them. */
static bool publish_count_412(struct http_step *s)
{
	struct s3_write *x = s3_write_of(s->write);
	const char *if_match = http_step_field(s, "If-Match");
	struct s3_doubt *d = &x->doubt;

	if (x->s3->exact_conditions || !d->was_checked ||
	    !(if_match || http_step_field(s, "If-None-Match")))
		return false;
	if (if_match && if_match[0] == '"')
		d->quoted_412s++;
	else
		d->bare_412s++;
	return d->quoted_412s + d->bare_412s >= HTTP_PUBLISH_ATTEMPTS &&
	       d->bare_412s && (d->quoted_412s || !if_match);
}

/* In any case a HEAD follows, which may still find a conflict. */
static void on_target_listed(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const struct ufs_condition *c = &x->http.w->condition;
	struct s3_doubt *d = &x->doubt;
	struct ufs_stat st = { 0 };
	const int found = publish_take_page(s, code, &st);

	if (found == -EAGAIN) {
		publish_list_target(x, on_target_listed);
		return;
	}
	if (c->kind == UFS_IF_ABSENT
		    ? found == -ENOENT
		    : !found && ufs_version_equal(&st.version, &c->version)) {
		d->use = S3_CONDITION_MISJUDGED;
		x->http.publish.extra_attempts = 1;
	}
	http_publish_sent(&x->http, code == -ECANCELED ? code : d->code, true);
}

static void publish_warn(struct s3 *s3)
{
	if (s3->warned_of_conditions)
		return;
	s3->warned_of_conditions = true;
	log_job_outcome(
		"conditional writes do not work",
		"storage fails conditions that hold, omitting them",
		"error=\"%s://%s answers 412 although the condition "
		"holds, so acached checks each object just before it "
		"writes: let no other program write the same names at the "
		"same moment\"",
		s3->config.scheme, s3->config.bucket);
}

/* ---- the response ---- */

void s3_publish_learn(struct http_step *s)
{
	struct s3_write *x = s3_write_of(s->write);
	const char *if_match = http_step_field(s, "If-Match");

	if (if_match)
		x->s3->bare_etags = if_match[0] != '"';
	publish_raise(publish_use(x), x->doubt.use);
	if (x->doubt.use == S3_CONDITION_MISJUDGED)
		publish_warn(x->s3);
}

void s3_publish_sent(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const struct ufs_condition *c = &x->http.w->condition;
	const int status = s3_step_of(s)->call.http.req.answer.status;
	const bool unknown =
		code &&
		(http_step_field(s, "If-Match") ||
		 http_step_field(s, "If-None-Match")) &&
		(status == 501 || s3_step_refused(s, "NotImplemented"));
	const bool rejected = status != 404 && s3_condition_is_suspect(s, code);
	/* A slow request gets status 200, with the error in the body. */
	const bool failed =
		status == 412 || s3_step_refused(s, "PreconditionFailed");

	if (!code)
		s3_publish_learn(s);
	if (unknown) {
		publish_raise(&x->s3->if_match[x->publisher],
			      S3_CONDITION_UNKNOWN);
		publish_raise(&x->s3->if_none_match[x->publisher],
			      S3_CONDITION_UNKNOWN);
	}
	if (rejected && (x->doubt.was_rejected || c->lenient)) {
		x->doubt.header = c->kind;
		x->doubt.use = S3_CONDITION_REJECTED;
	}
	x->doubt.was_rejected = rejected;
	if (failed && code != -ECANCELED && publish_count_412(s)) {
		x->doubt.code = code;
		publish_list_target(x, on_target_listed);
		return;
	}
	http_publish_sent(
		&x->http, code,
		unknown || rejected || failed || status == 404 ||
			status == 409 ||
			s3_step_refused(s, "ConditionalRequestConflict") ||
			s3_step_refused(s, "NoSuchKey"));
}
