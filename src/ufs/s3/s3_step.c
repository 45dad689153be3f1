/*
 * Sends one request of an S3 write operation: computes its checksums, parses
 * the response and maps errors.
 */
#include "ufs/s3/s3_step.h"

#include <errno.h>
#include <fnmatch.h>
#include <openssl/evp.h>
#include <openssl/md5.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/ufs_attempts.h"

enum { MAX_KEY = 1024 };

/* S3 errors that occur only on writes and have a specific errno. */
static const struct {
	const char *code;
	int rv;
} write_errors[] = {
	{ "QuotaExceeded", -EDQUOT },
	{ "XMinioAdminBucketQuotaExceeded", -EDQUOT },
	{ "XMinioStorageFull", -ENOSPC },
	{ "InsufficientCapacity", -ENOSPC },
	{ "EntityTooLarge", -EFBIG },
	{ "KeyTooLongError", -ENAMETOOLONG },
	{ "InvalidObjectName", -EILSEQ },
	{ "XMinioInvalidObjectName", -EILSEQ },
	{ "KeyTooLong", -ENAMETOOLONG },
	{ "InvalidObjectState", ERR_REFUSED },
	{ "ObjectNotInActiveTierError", ERR_REFUSED },
	{ "ObjectLockedByBucketPolicy", ERR_REFUSED }, /* R2 */
	{ "FileImmutable", ERR_REFUSED },              /* Aliyun */
	{ "RetentionPolicyNotMet", ERR_REFUSED },      /* Google */
	{ "ObjectUnderActiveHold", ERR_REFUSED },
	{ "NoSuchUpload", -EIO },
	{ "PreconditionFailed", ERR_CHANGED }, /* may also arrive in a 200 */
};

/* ---- responses ---- */

struct child_search {
	const char *name;
	char *text;
};

static void find_child(void *owner, const struct xml_element *e)
{
	const char *slash = strchr(e->path, '/');
	struct child_search *search = owner;

	if (!search->text && slash && strcmp(slash + 1, search->name) == 0)
		search->text = mem_str(e->text);
}

/* S3 sends white space to keep a slow request alive.  Skip it, because an XML
 * document must not begin with white space. */
int s3_step_read(const struct http_step *s, xml_element_fn fn, void *arg)
{
	const size_t skip = strspn(s->answer.at, " \t\r\n");

	return xml_read(s->answer.at + skip, s->answer.len - skip, fn, arg,
			NULL);
}

char *s3_step_text(const struct http_step *s, const char *name)
{
	struct child_search search = { name, NULL };

	if (s3_step_read(s, find_child, &search)) {
		free(search.text);
		return NULL;
	}
	return search.text;
}

bool s3_step_refused(struct http_step *s, const char *code)
{
	return strcmp(s3_step_of(s)->call.refused, code) == 0;
}

bool s3_step_is_rejected(struct http_step *s, int code)
{
	const struct s3_call *call = &s3_step_of(s)->call;
	const int status = call->http.req.answer.status;
	struct s3_error e = { 0 };

	memcpy(e.code, call->refused, sizeof(e.code));
	return (code == -EIO || code == -EACCES) && status >= 400 &&
	       status != 404 && !s3_error_is_transient(status, &e) &&
	       !s3_error_is_expiry(&e);
}

static void take_error(void *owner, const struct xml_element *e)
{
	struct s3_step *s = owner;

	if (strcmp(e->path, "Error/Code") == 0)
		snprintf(s->error.code, sizeof(s->error.code), "%s", e->text);
	else if (strcmp(e->path, "Error/Message") == 0)
		snprintf(s->error.message, sizeof(s->error.message), "%s",
			 e->text);
	else if (s->root && fnmatch(s->root, e->path, FNM_EXTMATCH) == 0)
		s->has_root = true;
}

/* A slow request gets status 200 immediately, and any error in the body. */
static bool on_whole(struct s3_call *call)
{
	struct s3_step *s = container_of(call, struct s3_step, call);
	int rv;

	s->error = (struct s3_error){ 0 };
	s->has_root = false;
	rv = s3_step_read(&s->http, take_error, s);
	if (!s->error.code[0] && (!s->root || (!rv && s->has_root)))
		return true;
	if (!s->error.code[0])
		s->error = (struct s3_error){
			.code = "InternalError",
			.message = "the response is malformed"
		};
	if (s->http.upload.may_publish &&
	    !strcmp(s->error.code, "InternalError"))
		s->http.upload.unsure = true;
	call->body_error = &s->error;
	return false;
}

static bool on_data(struct s3_call *call, const void *data, size_t len)
{
	struct s3_step *s = container_of(call, struct s3_step, call);

	if (s->max_answer && s->http.answer.len + len > s->max_answer) {
		err_set(&call->http.err, -EIO, "the response is too long");
		return false;
	}
	return http_step_take(&s->http, &call->http, data, len);
}

/* Amazon, Ceph and MinIO report Object Lock with a general code. */
static bool is_locked(struct s3_step *s)
{
	const char *message = s->call.http.err.msg;

	if (s3_step_refused(&s->http, "AccessDenied"))
		return strcasestr(message, "by object lock");
	return s3_step_refused(&s->http, "InvalidRequest") &&
	       strstr(message, "WORM protected");
}

static bool step_etag_is_md5(const struct s3_step *s)
{
	const char *sent = http_step_field(&s->http, "Content-MD5");
	unsigned char md5[MD5_DIGEST_LENGTH], text[HTTP_MD5_TEXT];
	const char *etag = s->call.http.req.answer.etag;

	etag += etag[0] == '"';
	if (!sent || strcspn(etag, "\"") != 2 * sizeof(md5))
		return false;
	for (size_t i = 0; i < sizeof(md5); i++)
		if (sscanf(etag + 2 * i, "%2hhx", &md5[i]) != 1)
			return false;
	EVP_EncodeBlock(text, md5, sizeof(md5));
	return strcmp(sent, (const char *)text) == 0;
}

static void step_learn_etags(const struct s3_step *s)
{
	struct s3_write *x = s3_write_of(s->http.write);

	if (s->digests != S3_DIGEST_CRC)
		x->s3->etags =
			step_etag_is_md5(s) ? S3_ETAGS_MD5 : S3_ETAGS_OPAQUE;
	else if (s->call.answer.etag_no_md5)
		x->s3->etags = S3_ETAGS_OPAQUE;
	x->etags_are_md5 = x->s3->etags == S3_ETAGS_MD5;
}

static void on_done(struct s3_call *call, int rv)
{
	struct s3_step *s = container_of(call, struct s3_step, call);
	struct err *err = &call->http.err;
	size_t i;

	if (!rv && s->http.part && s->http.upload.len &&
	    s3_write_of(s->http.write)->upload_id)
		step_learn_etags(s);
	for (i = 0; rv && rv != -ECANCELED && i < ARRAY_SIZE(write_errors); i++)
		if (strcmp(call->refused, write_errors[i].code) == 0)
			rv = err->code = write_errors[i].rv;
	if (rv && rv != -ECANCELED && is_locked(s))
		rv = err_set(err, ERR_REFUSED,
			     "%s: Object Lock protects the object: wait until "
			     "its retention ends, or remove its legal hold",
			     call->refused);
	if (rv == -EACCES && s3_step_refused(&s->http, "AccessDenied"))
		err_set(err, rv,
			"%s, and write to it: s3:PutObject, s3:DeleteObject, "
			"s3:AbortMultipartUpload%s%s",
			err->msg,
			http_step_field(&s->http, "x-amz-copy-source")
				? ", and to rename: s3:GetObjectTagging, "
				  "s3:PutObjectTagging"
				: "",
			call->s3->config.acl ? "; s3.acl needs s3:PutObjectAcl"
					     : "; its policy may demand s3.acl "
					       "or s3.encryption");
	http_step_end(&s->http, rv, err);
}

/* ---- requests ---- */

/*
 * Every server verifies Content-MD5, some operations require it, and the
 * signature covers it, as it does a CRC.  File data is therefore not hashed
 * again with SHA-256 for the signature, unless the profile asks for that.
 */
static void step_digest(struct http_step *http)
{
	struct s3_step *s = s3_step_of(http);
	unsigned char hash[EVP_MAX_MD_SIZE];
	bool is_protected = s->digests != S3_DIGEST_MD5;
	size_t i;

	if (is_protected)
		s3_crc_add(http);
	/* A server that gets both may ignore the CRC. */
	if (s->digests == S3_DIGEST_MD5 || s->digests == S3_DIGEST_BOTH)
		is_protected = http_step_add_md5(http) && http->part;
	if (is_protected && !s3_write_of(http->write)->s3->config.signs_payload)
		return;
	if (!EVP_Digest(http->upload.body, (size_t)http->upload.len, hash, NULL,
			EVP_sha256(), NULL))
		abort();
	for (i = 0; i < S3_SHA256_HEX / 2; i++)
		snprintf(s->sha256 + 2 * i, 3, "%02x", hash[i]);
}

void s3_step_add_encryption(struct http_step *s)
{
	const struct s3_config *c = &s3_write_of(s->write)->s3->config;

	if (c->encryption)
		http_step_add(s, "x-amz-server-side-encryption", "%s",
			      c->encryption);
	if (c->kms_key)
		http_step_add(s, "x-amz-server-side-encryption-aws-kms-key-id",
			      "%s", c->kms_key);
}

/*
 * The loser may replace the winner's part.  That is harmless if ETags are MD5s,
 * which under most kinds of encryption they are not.  A server that rejects the
 * part even so makes the upload begin again.  A stream cannot do that, and no
 * other upload risks it twice.
 */
static const bool *step_hedge_condition(const struct http_step *s)
{
	const struct s3_write *x = s3_write_of(s->write);

	if (!s->part || !x->upload_id || !s->upload.len ||
	    s->upload.may_publish || x->streams || x->http.w->repeated)
		return NULL;
	return &x->etags_are_md5;
}

static void step_start(struct http_step *http)
{
	struct s3 *s3 = s3_write_of(http->write)->s3;
	struct s3_step *s = s3_step_of(http);
	struct s3_call *call = &s->call;

	if (http->path)
		s->key = mem_printf("%s%s%s", s3->config.prefix, http->path,
				    s->directory ? "/" : "");
	s3_call_init(call, s3);
	call->http.head = strcmp(http->method, "HEAD") == 0;
	call->http.unsized = !call->http.head || s->needs_no_size;
	call->http.max_attempts = UFS_ATTEMPTS_USUAL;
	call->http.hedges_upload = step_hedge_condition(http);
	call->key = s->key;
	call->query = http->query.at;
	call->step = http;
	call->is_probe = s->digests == S3_DIGEST_WRONG_CRC;
	call->http.req.expected_status = call->is_probe ? 400 : 0;
	call->payload = s->sha256[0]       ? s->sha256
			: http->upload.len ? S3_UNSIGNED_PAYLOAD
					   : S3_EMPTY_SHA256;
	call->on_field = s->on_field;
	call->on_data = on_data;
	call->on_whole = on_whole;
	call->done = on_done;
	s3_call_start(call);
}

static void step_cancel(struct http_step *http)
{
	s3_call_cancel(&s3_step_of(http)->call);
}

static void step_close(struct http_step *http)
{
	s3_call_close(&s3_step_of(http)->call);
	free(s3_step_of(http)->key);
}

void s3_write_forget_upload(struct s3_write *x)
{
	while (x->n_etags)
		free(x->etags[--x->n_etags]);
	free(x->etags);
	free(x->crcs);
	free(x->upload_id);
	x->etags = NULL;
	x->crcs = NULL;
	x->upload_id = NULL;
}

/* Runs before the write's callback, so the storage is still open. */
static void write_close(struct http_write *http)
{
	struct s3_write *x = s3_write_of(http);

	if (x->shares_width)
		x->s3->wide_copies--;
	s3_write_forget_upload(x);
	text_close(&x->pending_tags);
	while (x->n_kept--) {
		free(x->kept[x->n_kept].name);
		free(x->kept[x->n_kept].value);
	}
	free(x->kept);
	text_close(&x->tags);
	text_close(&x->doubt.cursor);
}

struct s3_write *s3_write_new(struct ufs *u, struct ufs_write *w,
			      ufs_written_fn done)
{
	static const struct http_write_ops ops = {
		.write_size = sizeof(struct s3_write),
		.step_size = sizeof(struct s3_step),
		.digest = step_digest,
		.start = step_start,
		.cancel = step_cancel,
		.close_step = step_close,
		.close = write_close,
	};
	struct s3 *s3 = container_of(u, struct s3, ufs);
	const struct s3_config *c = &s3->config;
	char *uri = mem_printf("%s://%s/%s", c->scheme, c->bucket, c->prefix);
	struct s3_write *x = http_write_new(&ops, u, w, done, uri);

	free(uri);
	x->s3 = s3;
	x->target = w->path;
	return x;
}

int s3_check_path(struct ufs *u, const char *path, struct err *err)
{
	const size_t used =
		strlen(container_of(u, struct s3, ufs)->config.prefix);

	/* A request without a key would address the bucket itself. */
	if (!path[0])
		return err_set(err, -EISDIR,
			       "the root of the mount is not an object");
	return http_check_key(path, used < MAX_KEY ? MAX_KEY - used : 0, err);
}
