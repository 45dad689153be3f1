/*
 * Gives a new S3 object its metadata, storage class and encryption.  A copy or
 * an edit restates those of its source, which s3_copy.c has read.
 *
 * A lifecycle rule can move an object to a class that no write may name, such
 * as a remote tier of MinIO, or to one that cannot be read without a restore.
 * The new object then gets the default class.  Servers reject a class with
 * various errors, so a rejected request is repeated without it.  If that is
 * rejected too, the class was not the cause, and later requests have it again.
 *
 * The encryption never gives way, because another key has other readers.
 */
#include <fnmatch.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "ufs/s3/s3_attrs.h"
#include "ufs/s3/s3_step.h"

#define LOG_MODULE "s3"
#include "runtime/report/log_job.h"

#define STORAGE_CLASS "x-amz-storage-class"
#define ENCRYPTION    "x-amz-server-side-encryption"

const char *s3_kept_value(const struct s3_write *x, const char *name)
{
	for (size_t i = 0; i < x->n_kept; i++)
		if (strcasecmp(x->kept[i].name, name) == 0)
			return x->kept[i].value;
	return NULL;
}

static void add_kept(const struct s3_write *x, struct http_step *s,
		     const char *name)
{
	const char *value = s3_kept_value(x, name);

	if (value && !http_step_field(s, name))
		http_step_add(s, name, "%s", value);
}

/* ---- the storage class ---- */

/* Google's ARCHIVE is readable at once.  So is a new object in
 * INTELLIGENT_TIERING, although an old one may have needed a restore. */
static bool class_needs_restore(const struct s3_write *x, const char *class)
{
	const struct s3_config *c = &x->s3->config;
	const struct s3_dialect *google = s3_dialect_named("gcs");

	if (c->dialect == google || s3_dialect_of_host(c->host) == google ||
	    strcmp(class, "INTELLIGENT_TIERING") == 0)
		return false;
	return x->is_restored || fnmatch("@(GLACIER|*ARCHIVE)", class,
					 FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

static void class_add(const struct s3_write *x, struct http_step *s)
{
	const char *class = s3_kept_value(x, STORAGE_CLASS);

	if (class && !x->class_is_suspect && !class_needs_restore(x, class))
		add_kept(x, s, STORAGE_CLASS);
}

static void class_warn_of_default(const struct s3_write *x, const char *class)
{
	const struct s3_config *c = &x->s3->config;

	if (x->s3->warned_of_class)
		return;
	x->s3->warned_of_class = true;
	log_job_outcome(
		"changed objects get the default storage class",
		"storage class cannot be kept",
		"error=\"%s://%s/%s%s had the class %s, %s; a lifecycle "
		"rule can move the object back\"",
		c->scheme, c->bucket, c->prefix, x->target, class,
		x->class_is_suspect ? "which the storage rejects for a write"
				    : "which cannot be read without a restore");
}

/* A policy may forbid the class.  But a denial often passes, so the first
 * attempt at a write keeps the class. */
static bool class_may_be_rejected(struct http_step *s, int code)
{
	const int status = s3_step_of(s)->call.http.req.answer.status;

	return s3_step_is_rejected(s, code) && !s->upload.unsure &&
	       (status == 400 || status == 501 ||
		(status == 403 && s->write->w->repeated));
}

bool s3_class_gives_way(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const char *class = s3_kept_value(x, STORAGE_CLASS);
	const bool was_sent = http_step_field(s, STORAGE_CLASS);

	if (!code && class && !was_sent)
		class_warn_of_default(x, class);
	if (!class_may_be_rejected(s, code))
		return false;
	x->class_is_suspect = was_sent;
	if (was_sent)
		x->http.w->err = (struct err){ 0 };
	return was_sent;
}

/* ---- the headers ---- */

/* Whether the new object gets its source's encryption rather than the mount's.
 * Amazon reports AES256 for every object without a KMS key, and a bucket's
 * default or policy may have changed since. */
static bool keeps_encryption(const struct s3_write *x)
{
	const struct s3_config *c = &x->s3->config;
	const char *kind = s3_kept_value(x, ENCRYPTION);

	if (!kind || c->kms_key)
		return false;
	return strncmp(kind, "aws:kms", 7) == 0 ||
	       (!c->encryption && !s3_config_is_amazon(c));
}

/* Adds the ACL, the storage class and the encryption. */
void s3_add_storage_fields(const struct s3_write *x, struct http_step *s)
{
	if (x->s3->config.acl)
		http_step_add(s, "x-amz-acl", "%s", x->s3->config.acl);
	class_add(x, s);
	if (!keeps_encryption(x)) {
		s3_step_add_encryption(s);
		return;
	}
	add_kept(x, s, ENCRYPTION);
	add_kept(x, s, ENCRYPTION "-aws-kms-key-id");
	add_kept(x, s, ENCRYPTION "-bucket-key-enabled");
}

static bool is_storage_field(const char *name)
{
	return strcasecmp(name, STORAGE_CLASS) == 0 ||
	       strncasecmp(name, ENCRYPTION, strlen(ENCRYPTION)) == 0;
}

bool s3_is_metadata(const char *name)
{
	static const char *const names[] = {
		"Cache-Control",    "Content-Disposition", "Content-Encoding",
		"Content-Language", "Content-Type",        "Expires",
	};
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcasecmp(name, names[i]) == 0)
			return true;
	return is_storage_field(name) ||
	       (strncasecmp(name, S3_METADATA, strlen(S3_METADATA)) == 0 &&
		strcasecmp(name, S3_TAG_FIELD) != 0);
}

void s3_add_metadata(struct s3_write *x, struct http_step *s)
{
	struct ufs_write *w = x->http.w;

	s3_add_storage_fields(x, s);
	s3_step_add_tag(s);
	if (x->new_attrs)
		w->has_attrs =
			s3_attrs_add(s, x->s3->config.metadata, &w->stat) &&
			S_ISREG(w->stat.mode);
	for (size_t i = 0; i < x->n_kept; i++)
		if (!is_storage_field(x->kept[i].name))
			add_kept(x, s, x->kept[i].name);
}
