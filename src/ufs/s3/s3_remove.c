/*
 * Deletes S3 objects, in a batch if possible.
 *
 * A batch is one DeleteObjects request, whose response lists the objects that
 * could not be deleted.  Objects are deleted one by one if a key cannot be
 * represented in XML, or if the server does not support DeleteObjects.
 *
 * A condition is If-Match for a single object, and the element ETag in a batch.
 * The caller finds out whether the server was right to reject it.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/s3/s3_step.h"

static void on_removed(struct http_step *s, int code)
{
	if (http_removal_version(s->part))
		code = http_removal_code(
			s3_step_of(s)->call.http.req.answer.status, code);
	http_step_end_part(s, code == -ENOENT ? 0 : code);
}

static void on_marker_seen(struct http_step *head, int code)
{
	struct s3_step *s;

	if (code || s3_step_of(head)->call.http.req.answer.length) {
		on_removed(head, code == -EACCES ? 0 : code);
		return;
	}
	s = http_step_for(head->part, "DELETE", head->path);
	http_step_publishes(&s->http);
	http_step_start(&s->http, on_removed);
}

/* A marker without a slash (ufs/http/keys.h) would turn into an empty file. */
static void on_directory_removed(struct http_step *s, int code)
{
	if (code && code != -ENOENT)
		on_removed(s, code);
	else
		http_step_start(http_step_for(s->part, "HEAD", s->path),
				on_marker_seen);
}

static const char *etag_quote(const struct s3_write *x)
{
	return x->s3->bare_etags ? "" : "\"";
}

static void remove_one(struct ufs_part *part)
{
	struct s3_write *x = s3_write_of(http_write_of(part->parts));
	const char *path = x->http.w->paths[part->index];
	const struct ufs_version *version = http_removal_version(part);
	struct s3_step *s;

	if (s3_check_path(&x->s3->ufs, path, NULL)) {
		http_write_skip_part(part);
		return;
	}
	s = http_step_for(part, "DELETE", path);
	s->directory = S_ISDIR(x->http.w->stat.mode);
	if (version)
		http_step_add(&s->http, "If-Match", "%s%.*s%s", etag_quote(x),
			      (int)version->len, version->bytes, etag_quote(x));
	http_step_publishes(&s->http);
	http_step_start(&s->http,
			s->directory ? on_directory_removed : on_removed);
}

struct batch_errors {
	unsigned all;
	unsigned of_conditions; /* A condition may be their cause. */
};

/* A missing object is not an error, although some servers report it as one. */
static void count_error(void *owner, const struct xml_element *e)
{
	struct batch_errors *errors = owner;

	if (strcmp(e->path, "DeleteResult/Error/Code") != 0 ||
	    strcmp(e->text, "NoSuchKey") == 0)
		return;
	errors->all++;
	errors->of_conditions += strcmp(e->text, "PreconditionFailed") == 0 ||
				 strcmp(e->text, "NotImplemented") == 0;
}

/* If some objects remain, delete the paths one by one.  That retries transient
 * errors and produces a message for permanent ones. */
static void on_batch_removed(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const int status = s3_step_of(s)->call.http.req.answer.status;
	const bool unknown = code != -ECANCELED &&
			     (status == 400 || status == 405 || status == 501);
	struct batch_errors errors = { 0 };

	if (!code && s3_step_read(s, count_error, &errors))
		errors.all++;
	if (x->http.w->versions &&
	    (errors.of_conditions ||
	     http_removal_code(status, code) == ERR_CONFLICT)) {
		http_write_end(&x->http,
			       err_set(&x->http.w->err, ERR_CONFLICT,
				       "the storage has rejected the condition "
				       "of a delete"));
		return;
	}
	x->s3->no_batches |= unknown && (status != 400 ||
					 s3_step_refused(s, "NotImplemented"));
	if (unknown || errors.all)
		http_write_each_path(&x->http, remove_one);
	else
		http_write_end(&x->http, code == -ENOENT ? -EIO : code);
}

/* Returns false if XML cannot represent the key, or parsers would alter it. */
static bool add_escaped(struct text *t, const char *key)
{
	if (strstr(key, "\xef\xbf\xbe") || strstr(key, "\xef\xbf\xbf"))
		return false;
	for (; *key; key++) {
		if ((unsigned char)*key < ' ')
			return false;
		if (strchr("<>&\"'", *key))
			text_addf(t, "&#%d;", *key);
		else
			text_addn(t, key, 1);
	}
	return true;
}

static bool add_condition(const struct s3_write *x, struct text *t,
			  const struct ufs_version *version)
{
	char *etag = mem_strn(version->bytes, version->len);

	text_addf(t, "<ETag>%s", etag_quote(x));
	const bool fits = add_escaped(t, etag);
	text_addf(t, "%s</ETag>", etag_quote(x));
	free(etag);
	return fits;
}

static bool write_batch(const struct s3_write *x, struct text *t)
{
	const struct ufs_write *w = x->http.w;
	size_t i;

	text_add(t, "<Delete><Quiet>true</Quiet>");
	for (i = 0; i < w->n_paths; i++) {
		text_add(t, "<Object><Key>");
		if (s3_check_path(&x->s3->ufs, w->paths[i], NULL) ||
		    !add_escaped(t, x->s3->config.prefix) ||
		    !add_escaped(t, w->paths[i]))
			return false;
		text_add(t, "</Key>");
		if (ufs_removal_version(w, i) &&
		    !add_condition(x, t, ufs_removal_version(w, i)))
			return false;
		text_add(t, "</Object>");
	}
	text_add(t, "</Delete>");
	return true;
}

void s3_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);
	struct text batch = { 0 };
	struct s3_step *s;

	if (w->n_paths < 2 || S_ISDIR(w->stat.mode) || x->s3->no_batches ||
	    !write_batch(x, &batch)) {
		text_close(&batch);
		http_write_each_path(&x->http, remove_one);
		return;
	}
	s = http_step_new(&x->http, "POST", NULL);
	s->root = "DeleteResult";
	s->http.body = batch;
	text_add(&s->http.query, "delete=");
	http_step_add(&s->http, "Content-Type", "application/xml");
	http_step_publishes(&s->http);
	http_step_start(&s->http, on_batch_removed);
}
