/*
 * Aborts S3 multipart uploads that will never be completed.
 *
 * An upload with a known ID is aborted directly.  The ID is unknown if the
 * process died or the response to CreateMultipartUpload was lost.  Such uploads
 * are found by listing the uploads of the key.  The list identifies only the
 * initiator of each, so if it is not empty we start a probe upload to learn our
 * own identity, and abort the uploads that have the same initiator.
 *
 * The credentials may lack the permissions, or the server may lack the
 * operations.  Such a failure is logged and does not block the write.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/s3/s3_step.h"

#define LOG_MODULE "s3"
#include "runtime/report/log.h"

#define UPLOAD "ListMultipartUploadsResult/Upload"

struct listed_upload {
	char *id, *initiator;
};

struct s3_sweep {
	char *key;
	struct listed_upload
		*found; /* uploads of the key; found[n] is being parsed */
	size_t n;
	bool is_of_key;  /* the upload being parsed has this key */
	bool encoded;    /* XML cannot represent the key unencoded */
	char *probe;     /* ID of the upload that reveals our identity */
	char *initiator; /* of the probe */
};

static void forget_found(struct s3_sweep *sweep)
{
	size_t i;

	for (i = 0; sweep->found && i <= sweep->n; i++) {
		free(sweep->found[i].id);
		free(sweep->found[i].initiator);
	}
	free(sweep->found);
	sweep->found = NULL;
	sweep->n = 0;
}

/* Completes the write.  A discard fails only if a retry might succeed. */
static void finish(struct s3_write *x, struct http_step *failed, int code)
{
	const struct http_call *c =
		failed ? &s3_step_of(failed)->call.http : NULL;
	const int status = c ? c->req.answer.status : 0;

	if (c && code != -ECANCELED)
		log_warn("incomplete multipart upload may remain in the bucket",
			 "bucket=%s key=%s%s error=\"%s\"",
			 x->s3->config.bucket, x->s3->config.prefix, x->target,
			 c->err.msg);
	if (x->sweep) {
		forget_found(x->sweep);
		free(x->sweep->key);
		free(x->sweep->probe);
		free(x->sweep->initiator);
		free(x->sweep);
	}
	if (x->http.cleaning_up)
		code = x->http.result;
	else if (status && !http_status_is_transient(status) &&
		 code != -ECANCELED)
		code = 0;
	http_write_end(&x->http, code);
}

static bool is_gone(struct http_step *s, int code)
{
	return !code || code == -ENOENT || s3_step_refused(s, "NoSuchUpload");
}

/* ---- uploads found by listing ---- */

static void abort_next(struct s3_write *x);

static void on_found_aborted(struct http_step *s, int code)
{
	if (is_gone(s, code))
		abort_next(s3_write_of(s->write));
	else
		finish(s3_write_of(s->write), s, code);
}

static void abort_by_id(struct s3_write *x, const char *id)
{
	struct http_step *s = http_step_new(&x->http, "DELETE", x->target);

	text_add(&s->query, "uploadId=");
	text_encode(&s->query, id, strlen(id), false);
	http_step_start(s, on_found_aborted);
}

static bool is_staged(const struct s3_write *x, const char *id)
{
	struct text encoded = { 0 };
	bool same;

	if (!x->http.w->new_receipt || !id[0])
		return false;
	text_encode(&encoded, id, strlen(id), false);
	same = strcmp(encoded.at, x->upload_id) == 0;
	text_close(&encoded);
	return same;
}

/* The probe is aborted last, whether or not it was listed. */
static void abort_next(struct s3_write *x)
{
	struct s3_sweep *sweep = x->sweep;
	struct listed_upload *u;

	for (u = sweep->found; u && u < sweep->found + sweep->n; u++) {
		if (!u->id || strcmp(u->id, sweep->probe) == 0 ||
		    is_staged(x, u->id) ||
		    (sweep->initiator && u->initiator &&
		     strcmp(u->initiator, sweep->initiator) != 0))
			continue;
		abort_by_id(x, u->id);
		free(u->id);
		u->id = NULL;
		return;
	}
	if (!sweep->probe) {
		finish(x, NULL, 0);
		return;
	}
	abort_by_id(x, sweep->probe);
	forget_found(sweep);
	free(sweep->probe);
	sweep->probe = NULL;
}

/* Strips the session name, which differs for each process that assumes a
 * role. */
static char *without_session(const char *initiator)
{
	if (strstr(initiator, ":assumed-role/"))
		return mem_strn(initiator,
				(size_t)(strrchr(initiator, '/') - initiator));
	return mem_strn(
		initiator,
		strcspn(initiator, strncmp(initiator, "AROA", 4) ? "" : ":"));
}

static bool is_key(const struct s3_sweep *sweep, const char *listed)
{
	char *key = mem_str(listed);
	bool same;

	if (sweep->encoded)
		key[text_decode(key, strlen(key), true)] = '\0';
	same = strcmp(key, sweep->key) == 0;
	free(key);
	return same;
}

static void take_element(void *owner, const struct xml_element *e)
{
	struct s3_sweep *sweep = owner;
	struct listed_upload *u = &sweep->found[sweep->n];

	if (strcmp(e->path, UPLOAD "/Key") == 0) {
		sweep->is_of_key = is_key(sweep, e->text);
	} else if (strcmp(e->path, UPLOAD "/UploadId") == 0 && !u->id) {
		u->id = mem_str(e->text);
	} else if (strcmp(e->path, UPLOAD "/Initiator/ID") == 0 &&
		   !u->initiator) {
		u->initiator = without_session(e->text);
	} else if (strcmp(e->path, UPLOAD) == 0) {
		if (sweep->is_of_key && u->id) {
			sweep->found = mem_resize(sweep->found, ++sweep->n + 1,
						  sizeof(*u));
		} else {
			free(u->id);
			free(u->initiator);
		}
		sweep->found[sweep->n] = (struct listed_upload){ 0 };
		sweep->is_of_key = false;
	}
}

static void list_uploads(struct s3_write *x);

static void on_probe_begun(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);

	x->sweep->probe = code ? NULL : s3_step_text(s, "UploadId");
	if (x->sweep->probe)
		list_uploads(x);
	else
		finish(x, s, code);
}

static void on_listed(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	struct s3_sweep *sweep = x->sweep;
	struct s3_step *probe;
	size_t i;

	forget_found(sweep);
	sweep->found = mem_alloc(sizeof(*sweep->found));
	if (!code && s3_step_read(s, take_element, sweep))
		code = -EIO;
	if (code || (!sweep->n && !sweep->probe)) {
		finish(x, code ? s : NULL, code);
	} else if (!sweep->probe) {
		probe = http_step_new(&x->http, "POST", x->target);
		probe->root = S3_UPLOAD_ROOT;
		text_add(&probe->http.query, "uploads=");
		s3_step_add_encryption(&probe->http);
		http_step_start(&probe->http, on_probe_begun);
	} else {
		for (i = 0; i < sweep->n && !sweep->initiator; i++)
			if (strcmp(sweep->found[i].id, sweep->probe) == 0 &&
			    sweep->found[i].initiator)
				sweep->initiator =
					mem_str(sweep->found[i].initiator);
		abort_next(x);
	}
}

static bool has_control(const char *key)
{
	while ((unsigned char)*key >= ' ')
		key++;
	return *key;
}

/* One page is enough, because the uploads of a key sort before those of longer
 * keys. */
static void list_uploads(struct s3_write *x)
{
	struct s3_step *s = http_step_new(&x->http, "GET", NULL);

	if (!x->sweep) {
		x->sweep = mem_alloc(sizeof(*x->sweep));
		x->sweep->key =
			mem_printf("%s%s", x->s3->config.prefix, x->target);
		x->sweep->encoded = has_control(x->sweep->key);
	}
	s->root = "ListMultipartUploadsResult";
	text_add(&s->http.query,
		 x->sweep->encoded ? "encoding-type=url&prefix=" : "prefix=");
	text_encode(&s->http.query, x->sweep->key, strlen(x->sweep->key),
		    false);
	text_add(&s->http.query, "&uploads=");
	http_step_start(&s->http, on_listed);
}

/* ---- an upload with a known ID ---- */

static void on_own_aborted(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);

	if (!is_gone(s, code))
		finish(x, s, code);
	else if (x->stray)
		list_uploads(x);
	else
		finish(x, NULL, 0);
}

void s3_abort_upload(struct s3_write *x, http_step_fn then)
{
	struct http_step *s = http_step_new(&x->http, "DELETE", x->target);

	text_addf(&s->query, "uploadId=%s", x->upload_id);
	http_step_start(s, then);
}

void s3_cleanup_and_end(struct s3_write *x, int code)
{
	if (!code && x->pending_tags.len) {
		s3_tags_write(x);
		return;
	}
	http_write_begin_cleanup(&x->http, code);
	if (x->upload_id && !x->http.w->new_receipt)
		s3_abort_upload(x, on_own_aborted);
	else if (x->stray)
		list_uploads(x);
	else
		finish(x, NULL, 0);
}

void s3_discard(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);

	if (s3_check_path(&x->s3->ufs, w->path, NULL))
		http_write_end_soon(&x->http, 0);
	else if (w->receipt && s3_read_receipt(x))
		s3_abort_upload(x, on_own_aborted);
	else
		list_uploads(x);
}
