/*
 * Keeps the object tags of a copy's source, or of a put's original.
 *
 * A copy in one request inherits them, and an upload restates them in a header.
 * But on Ceph 16, a copy that replaces the metadata drops the tags, and those
 * of a multipart upload cannot be read afterwards.
 * There the tags follow the object in a request of their own.  The write ends
 * only after that, so a rename still has its source if it must be repeated.
 */
#include <errno.h>
#include <string.h>

#include "ufs/s3/s3_step.h"

#define LOG_MODULE "s3"
#include "runtime/report/log_job.h"

bool s3_tags_follow(const struct s3_write *x)
{
	return x->server == S3_SERVER_CEPH && x->has_tags;
}

struct tag_reader {
	struct text *tags;
	struct text key, value; /* of the current tag, URL-encoded */
	bool has_root;
};

static void tags_take(void *owner, const struct xml_element *e)
{
	struct tag_reader *r = owner;

	if (strcmp(e->path, "Tagging/TagSet/Tag/Key") == 0) {
		text_encode(&r->key, e->text, e->len, false);
	} else if (strcmp(e->path, "Tagging/TagSet/Tag/Value") == 0) {
		text_encode(&r->value, e->text, e->len, false);
	} else if (strcmp(e->path, "Tagging/TagSet/Tag") == 0 && r->key.len) {
		text_addf(r->tags, "%s%s=%s", r->tags->len ? "&" : "",
			  r->key.at, r->value.len ? r->value.at : "");
		text_clear(&r->key);
		text_clear(&r->value);
	}
	r->has_root |= strcmp(e->path, "Tagging") == 0;
}

/* A server without tags says so, or ignores the query and begins to send the
 * object. */
bool s3_tags_parse(struct http_step *s, int code)
{
	const struct http_answer *a = &s3_step_of(s)->call.http.req.answer;
	struct s3_write *x = s3_write_of(s->write);
	struct tag_reader r = { .tags = &x->tags };
	bool known;

	if (code)
		known = a->status == 501 ||
			s3_step_refused(s, "NoSuchTagSet") ||
			(a->status == 200 &&
			 a->length == (int64_t)x->source_size);
	else
		known = !s3_step_read(s, tags_take, &r) && r.has_root;
	text_close(&r.key);
	text_close(&r.value);
	known &= x->tags.len || !x->has_tags;
	if (s3_tags_follow(x)) {
		text_clear(&x->tags);
		if (known)
			text_addn(&x->pending_tags, s->answer.at,
				  s->answer.len);
	}
	return known;
}

void s3_tags_add(const struct s3_write *x, struct http_step *s)
{
	if (x->tags.len)
		http_step_add(s, "x-amz-tagging", "%s", x->tags.at);
}

static void on_tags_written(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const struct s3_config *c = &x->s3->config;
	struct ufs_write *w = x->http.w;
	const bool rejected = s3_step_is_rejected(s, code);

	if (rejected && !x->s3->warned_of_tags) {
		x->s3->warned_of_tags = true;
		log_job_outcome("changed objects lose their tags",
				"object tags cannot be kept",
				"error=\"%s://%s/%s%s: %s; allow "
				"s3:PutObjectTagging\"",
				c->scheme, c->bucket, c->prefix, x->target,
				s3_step_of(s)->call.refused);
	}
	if (rejected || code == -ENOENT) {
		w->err = (struct err){ 0 };
		code = 0;
	} else if (code) { /* The write fails, but its object is visible. */
		w->unsure = true;
		w->version.len = 0;
	}
	s3_cleanup_and_end(x, code);
}

void s3_tags_write(struct s3_write *x)
{
	struct http_step *s = http_step_new(&x->http, "PUT", x->target);

	text_add(&s->query, "tagging=");
	http_step_add(s, "Content-Type", "application/xml");
	s->body = x->pending_tags;
	x->pending_tags = (struct text){ 0 };
	http_step_publishes(s);
	http_step_start(s, on_tags_written);
}
