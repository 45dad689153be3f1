/*
 * Makes a conditional write visible in an HTTP-based storage, and distinguishes
 * a conflict from an earlier attempt of the same write.
 */
#include "ufs/http/http_publish.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ufs/http/http_write.h"
#include "ufs/ufs_driver.h"

void http_publish_tag(const struct ufs_write *w, char text[HTTP_TAG_TEXT])
{
	snprintf(text, HTTP_TAG_TEXT, "%016" PRIx64, w->tag);
}

static void publish_end(struct http_write *x, int code)
{
	if (x->publish.ended)
		x->publish.ended(x, code);
	else if (x->publish.part)
		http_write_end_part(x->publish.part, code);
	else
		http_write_end(x, code);
}

bool http_publish_is_checked_before(const struct http_write *x)
{
	return x->publish.inspect && !x->publish.enforced &&
	       x->w->condition.kind != UFS_ALWAYS;
}

void http_publish_start(struct http_write *x)
{
	if (http_publish_is_checked_before(x))
		x->publish.inspect(x);
	else
		x->publish.send(x);
}

void http_publish_sent(struct http_write *x, int code, bool refused)
{
	x->publish.refusals += refused && !x->publish.omitted;
	refused |= code == -EIO && !x->publish.once &&
		   http_publish_is_checked_before(x);
	if (!code || code == -ECANCELED || !refused ||
	    x->w->condition.kind == UFS_ALWAYS) {
		publish_end(x, code);
		return;
	}
	x->publish.refusal = x->w->err;
	x->publish.refusal.code = code;
	x->publish.attempt = x->publish.throttled.resend && !x->publish.once
				     ? 0
				     : x->publish.attempt + 1;
	x->publish.throttled.resend = false;
	x->publish.inspect(x);
}

void http_publish_gone(struct http_write *x)
{
	x->publish.gone = true;
	x->publish.inspect(x);
}

/* The size is compared too, because tools such as s3fs keep the metadata of an
 * object that they append to. */
static bool is_own_attempt(const struct ufs_write *w, const struct ufs_stat *st,
			   const char *tag)
{
	char ours[HTTP_TAG_TEXT];

	http_publish_tag(w, ours);
	return tag && strcmp(tag, ours) == 0 && st->size == w->stat.size;
}

static bool publish_may_send(const struct http_publish *p)
{
	return p->attempt <
	       (p->once ? 1 : HTTP_PUBLISH_ATTEMPTS + p->extra_attempts);
}

/* Continues a write with a lenient condition whose target cannot be inspected.
 * A version is tried twice, since S3 servers differ in how they quote it.  The
 * last attempt finds out whether the target has vanished. */
static void publish_blindly(struct http_write *x)
{
	struct http_publish *p = &x->publish;
	struct ufs_condition *c = &x->w->condition;

	if (p->omitted)
		c->kind = UFS_ALWAYS;
	if (p->gone) {
		publish_end(x, ufs_write_stale(x->w));
	} else if (c->kind != UFS_ALWAYS && p->refusals &&
		   (c->kind == UFS_IF_ABSENT || !publish_may_send(p))) {
		publish_end(x, err_set(&x->w->err, ERR_CONFLICT,
				       "another writer has changed it in the "
				       "storage"));
	} else if (publish_may_send(p)) {
		if (c->kind == UFS_IF_VERSION && p->refusals > 1)
			c->kind = UFS_IF_ABSENT;
		p->send(x);
	} else {
		x->w->err = p->refusal;
		publish_end(x, p->refusal.code);
	}
}

void http_publish_seen(struct http_write *x, int code,
		       const struct ufs_stat *st, const char *tag)
{
	struct http_publish *p = &x->publish;
	struct ufs_write *w = x->w;
	const enum ufs_condition_kind sent = w->condition.kind;

	if (code == -EACCES && p->send && w->condition.lenient) {
		publish_blindly(x);
	} else if (code && code != -ENOENT) {
		publish_end(x, code);
	} else if (!code && is_own_attempt(w, st, tag)) {
		w->version = st->version;
		publish_end(x, 0);
	} else if (!p->send) { /* http_publish_recognize() */
		publish_end(x, 0);
	} else if (ufs_write_check(w, code ? NULL : &st->version)) {
		publish_end(x, ERR_CONFLICT);
	} else if (p->gone) {
		publish_end(x, ufs_write_stale(w));
	} else if (publish_may_send(p)) {
		p->send(x);
	} else if (w->condition.kind != sent) {
		publish_end(x, err_set(&w->err, ERR_CONFLICT,
				       "another writer has removed it in the "
				       "storage"));
	} else {
		w->err = p->refusal;
		publish_end(x, p->refusal.code);
	}
}

void http_publish_recognize(struct http_write *x,
			    void (*inspect)(struct http_write *x))
{
	x->publish = (struct http_publish){ .inspect = inspect };
	inspect(x);
}
