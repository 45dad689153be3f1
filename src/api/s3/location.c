/*
 * Maps an S3 bucket and key to a path in the namespace.
 *
 * A bucket name without a dot, other than `root`, is the top-level directory of
 * that name, whether or not it is a mount.  Other names need the mount table.
 * The table is cached for one second, and is always fetched again before a
 * bucket is reported as missing.
 */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/s3/gateway.h"
#include "base/path.h"

#define ROOT_BUCKET "root"

enum { MOUNTS_KEPT_MS = 1000 };

/* ---- mounts ---- */

static int compare_ages(const void *a, const void *b)
{
	const struct s3_mount *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

void s3_mounts_update(struct s3_gateway *f, const struct mounts_reply *reply)
{
	struct s3_mount *m;
	char *slash;
	size_t i;

	for (i = 0; i < f->n_mounts; i++) {
		free(f->mounts[i].bucket);
		free(f->mounts[i].path);
	}
	f->n_mounts = reply->mounts.n;
	f->mounts = mem_resize(f->mounts, f->n_mounts + 1, sizeof(*m));
	f->mounts_ms = loop_now_ms(f->api->loop);
	for (i = 0; i < f->n_mounts; i++) {
		const struct mount_info *info = &reply->mounts.at[i];

		m = &f->mounts[i];
		m->id = info->id;
		m->path = mem_strn(info->path.ptr, info->path.len);
		m->bucket =
			mem_str(info->path.len > 1 ? m->path + 1 : ROOT_BUCKET);
		while ((slash = strchr(m->bucket, '/')))
			*slash = '.';
	}
	qsort(f->mounts, f->n_mounts, sizeof(*m), compare_ages);
}

const struct s3_mount *s3_mount_of(const struct s3_gateway *f,
				   const char *bucket)
{
	size_t i;

	for (i = 0; i < f->n_mounts; i++)
		if (strcmp(f->mounts[i].bucket, bucket) == 0)
			return &f->mounts[i];
	return NULL;
}

static bool depends_on_mounts(const char *bucket)
{
	return strchr(bucket, '.') || strcmp(bucket, ROOT_BUCKET) == 0;
}

/* ---- keys ---- */

int s3_check_key(struct s3_request *s, const char *key, size_t len)
{
	size_t at, n;

	for (at = 0; at < len; at += n + 1) {
		n = strcspn(key + at, "/");
		if (n > NAME_MAX)
			return s3_refuse(s, S3_KeyTooLongError,
					 "each slash-separated part of a key "
					 "is limited to %d bytes",
					 NAME_MAX);
		if (!path_name_ok(key + at, n))
			return s3_refuse(
				s, S3_InvalidArgument,
				"the key \"%s\" is not a valid path; remove "
				"any leading slash, doubled slashes, and the "
				"names \".\" and \"..\"",
				key);
		if (temp_name_is_reserved(key + at, n))
			return s3_refuse(
				s, S3_InvalidArgument,
				"names that begin "
				"with " TEMP_NAME_RESERVED_PREFIX
				" are reserved; choose a key other than \"%s\"",
				key);
	}
	return 0;
}

char *s3_path_of(const struct s3_location *location, const char *key,
		 size_t len)
{
	struct text t = { 0 };

	len -= len && key[len - 1] == '/';
	text_add(&t, location->top);
	if (len && t.len > 1)
		text_add(&t, "/");
	text_addn(&t, key, len);
	return t.at;
}

/* Validates the key and sets the path.  `bucket`, `key` and `top` must be
 * set. */
static int locate_key(struct s3_request *s, struct s3_location *p)
{
	const size_t len = strlen(p->key);
	const char *method = s->base.head.method;
	const int code = s3_check_key(s, p->key, len);

	if (code)
		return code;
	if (len > S3_KEY_MAX && p == &s->at &&
	    (strcmp(method, "PUT") == 0 || strcmp(method, "POST") == 0))
		return s3_refuse(
			s, S3_KeyTooLongError,
			"a key is limited to %d bytes, but this one has %zu",
			S3_KEY_MAX, len);
	p->directory = len && p->key[len - 1] == '/';
	p->path = api_request_own(&s->base, s3_path_of(p, p->key, len));
	return 0;
}

int s3_locate_key(struct s3_request *s, const char *key,
		  struct s3_location *location)
{
	if (!key[0])
		return s3_refuse(s, S3_InvalidArgument,
				 "a key cannot be empty");
	*location = (struct s3_location){ .bucket = s->at.bucket,
					  .key = key,
					  .top = s->at.top };
	return locate_key(s, location);
}

/* ---- buckets ---- */

static void bucket_find(struct s3_request *s, files_found_fn done)
{
	struct s3_location *p = s->locating;
	const struct s3_mount *m = depends_on_mounts(p->bucket)
					   ? s3_mount_of(s->gateway, p->bucket)
					   : NULL;
	const struct s3_location root = { .top = "/" };

	p->top = api_request_own(
		&s->base, m ? mem_str(m->path)
			    : s3_path_of(&root, p->bucket, strlen(p->bucket)));
	files_find(&s->base, &(struct files_query){ .path = p->top }, done);
}

static bool is_missing(int code, const struct files_found *found)
{
	return code ? code == -ENOENT || code == -ENOTDIR || code == -ELOOP
		    : !S_ISDIR(found->attr.mode);
}

/* The owner of a bucket is the uid of its directory, as in its ACL. */
static int check_owner(struct s3_request *s, const struct attr *top)
{
	const char *field = s->locating == &s->at
				    ? "x-amz-expected-bucket-owner"
				    : "x-amz-source-expected-bucket-owner";
	const char *expected = s3_header(s, field);
	uint64_t uid;

	if (!expected || (s3_number(expected, &uid) && uid == top->uid))
		return 0;
	return s3_refuse(s, S3_AccessDenied,
			 "the owner of the bucket \"%s\" does not match %s; "
			 "use the ID that GetBucketAcl returns",
			 s->locating->bucket, field);
}

static void on_bucket(struct api_request *req, int code,
		      const struct files_found *found)
{
	struct s3_request *s = s3_of(req);

	if (s->operation->makes_bucket && is_missing(code, found))
		code = 0;
	else if (is_missing(code, found))
		code = s3_refuse(s, S3_NoSuchBucket,
				 "there is no bucket \"%s\": buckets are the "
				 "mounts (/a/b is a.b, and / is " ROOT_BUCKET
				 ") and the top-level directories",
				 s->locating->bucket);
	else if (!code)
		code = check_owner(s, &found->attr);
	s->located(req, code ? code : locate_key(s, s->locating));
}

static void on_mounts(struct api_request *req, int code, const void *reply)
{
	struct s3_request *s = s3_of(req);

	if (code) {
		s->located(req, code);
		return;
	}
	s3_mounts_update(s->gateway, reply);
	bucket_find(s, on_bucket);
}

static void on_bucket_from_cached_mounts(struct api_request *req, int code,
					 const struct files_found *found)
{
	if (is_missing(code, found))
		api_request_run(req, client_mounts(), on_mounts);
	else
		on_bucket(req, code, found);
}

void s3_locate(struct s3_request *s, const char *bucket, const char *key,
	       struct s3_location *location, api_request_fn done)
{
	const struct s3_gateway *f = s->gateway;

	*location = (struct s3_location){ .bucket = bucket, .key = key };
	s->locating = location;
	s->located = done;
	if (!path_name_ok(bucket, strlen(bucket)) ||
	    strlen(bucket) > NAME_MAX ||
	    temp_name_is_reserved(bucket, strlen(bucket)))
		done(&s->base,
		     s3_refuse(s, S3_InvalidBucketName,
			       "\"%s\" is not a valid bucket name; ListBuckets "
			       "returns the existing buckets",
			       bucket));
	else if (!depends_on_mounts(bucket))
		bucket_find(s, on_bucket);
	else if (f->mounts &&
		 loop_now_ms(f->api->loop) < f->mounts_ms + MOUNTS_KEPT_MS)
		bucket_find(s, on_bucket_from_cached_mounts);
	else
		api_request_run(&s->base, client_mounts(), on_mounts);
}

void s3_locate_source(struct s3_request *s, const char *source,
		      struct s3_location *location, api_request_fn done)
{
	char *bucket = api_request_own(&s->base, mem_str(source));
	char *version = strstr(bucket, "?versionId="), *key;
	size_t len;
	int code = 0;

	if (version && strcmp(strchr(version, '=') + 1, "null") != 0)
		code = s3_refuse(s, S3_NoSuchVersion,
				 "object versioning is not supported; omit "
				 "versionId from x-amz-copy-source");
	/* As in S3, a plus sign stands for a space. */
	len = text_decode(bucket,
			  version ? (size_t)(version - bucket) : strlen(bucket),
			  true);
	bucket[len] = '\0';
	key = strlen(bucket) == len ? strchr(bucket + (bucket[0] == '/'), '/')
				    : NULL;
	if (!code && (!key || !key[1]))
		code = s3_refuse(
			s, S3_InvalidArgument,
			"x-amz-copy-source must be a URL-encoded BUCKET/KEY");
	if (code || !key) {
		done(&s->base, code);
		return;
	}
	*key++ = '\0';
	s3_locate(s, bucket + (bucket[0] == '/'), key, location, done);
}

/* ---- objects ---- */

static void on_object(struct api_request *req, int code,
		      const struct files_found *found)
{
	struct s3_request *s = s3_of(req);

	if (code == -ENOTDIR || code == -ELOOP)
		code = req->err.code = -ENOENT;
	else if (!code && s->wants_directory && !S_ISDIR(found->attr.mode))
		code = err_set(&req->err, -ENOENT,
			       "%s is not a directory; use the key without the "
			       "trailing slash",
			       found->path);
	else if (!code && !s->wants_directory && !S_ISREG(found->attr.mode))
		code = err_set(&req->err, -ENOENT,
			       S_ISDIR(found->attr.mode)
				       ? "%s is a directory; use the key with "
					 "a trailing slash"
				       : "%s is not a regular file",
			       found->path);
	s->found(req, code, found);
}

void s3_find(struct s3_request *s, const struct s3_location *location,
	     unsigned access, files_found_fn done)
{
	s->wants_directory = location->directory;
	s->found = done;
	files_find(&s->base,
		   &(struct files_query){ .path = location->path,
					  .access = access },
		   on_object);
}
