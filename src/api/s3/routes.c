/*
 * Selects the S3 operation for a request, by its method, its target (service,
 * bucket or object) and its query parameters.
 *
 * S3 distinguishes operations by query parameters, and keeps adding new ones.
 * A request with a parameter that the routing table does not list is therefore
 * never served.  Otherwise PUT ?retention would overwrite the object with its
 * XML body.
 */
#include "api/s3/routes.h"

#include <string.h>
#include <strings.h>

#define OF_GET                                                            \
	"partNumber response-cache-control response-content-disposition " \
	"response-content-encoding response-content-language "            \
	"response-content-type response-expires"
/* `metadata` is a MinIO extension, which S3 ignores. */
#define OF_LIST "prefix delimiter max-keys encoding-type metadata "

#define SETTING(name, argument) \
	{ name, "GET", S3_BUCKET, s3_get_bucket_setting, .needs = argument }

/* clang-format off */
static const struct s3_operation operations[] = {
	{ "GetObject", "GET", S3_OBJECT, s3_get_object, .takes = OF_GET },
	{ "HeadObject", "HEAD", S3_OBJECT, s3_get_object, .takes = OF_GET },
	{ "GetObjectAttributes", "GET", S3_OBJECT, s3_get_object_attributes,
	  .needs = "attributes" },

	{ "ListObjects", "GET", S3_BUCKET, s3_list_objects,
	  .takes = OF_LIST "marker" },
	{ "ListObjectsV2", "GET", S3_BUCKET, s3_list_objects,
	  .needs = "list-type",
	  .takes = OF_LIST "continuation-token start-after fetch-owner" },
	{ "ListObjectVersions", "GET", S3_BUCKET, s3_list_objects,
	  .needs = "versions",
	  .takes = OF_LIST "key-marker version-id-marker" },

	{ "CopyObject", "PUT", S3_OBJECT, s3_copy_object,
	  .field = "x-amz-copy-source", .changes = true },
	{ "PutObject", "PUT", S3_OBJECT, s3_put_object, .changes = true },
	{ "DeleteObject", "DELETE", S3_OBJECT, s3_delete_object,
	  .changes = true },
	{ "DeleteObjects", "POST", S3_BUCKET, s3_delete_objects,
	  .needs = "delete", .changes = true },

	{ "CreateMultipartUpload", "POST", S3_OBJECT, s3_create_multipart,
	  .needs = "uploads", .changes = true },
	{ "UploadPartCopy", "PUT", S3_OBJECT, s3_upload_part,
	  .needs = "uploadId partNumber", .field = "x-amz-copy-source",
	  .changes = true },
	{ "UploadPart", "PUT", S3_OBJECT, s3_upload_part,
	  .needs = "uploadId partNumber", .changes = true },
	{ "CompleteMultipartUpload", "POST", S3_OBJECT, s3_complete_multipart,
	  .needs = "uploadId", .changes = true },
	{ "AbortMultipartUpload", "DELETE", S3_OBJECT, s3_abort_multipart,
	  .needs = "uploadId", .changes = true },
	{ "ListParts", "GET", S3_OBJECT, s3_list_parts, .needs = "uploadId",
	  .takes = "max-parts part-number-marker encoding-type" },
	{ "ListMultipartUploads", "GET", S3_BUCKET, s3_list_uploads,
	  .needs = "uploads",
	  .takes = "prefix delimiter encoding-type max-uploads key-marker "
		   "upload-id-marker" },

	{ "GetObjectTagging", "GET", S3_OBJECT, s3_get_tagging,
	  .needs = "tagging" },
	{ "PutObjectTagging", "PUT", S3_OBJECT, s3_put_tagging,
	  .needs = "tagging", .changes = true },
	{ "DeleteObjectTagging", "DELETE", S3_OBJECT, s3_delete_tagging,
	  .needs = "tagging", .changes = true },
	{ "GetBucketTagging", "GET", S3_BUCKET, s3_get_tagging,
	  .needs = "tagging" },
	{ "PutBucketTagging", "PUT", S3_BUCKET, s3_put_tagging,
	  .needs = "tagging", .changes = true },
	{ "DeleteBucketTagging", "DELETE", S3_BUCKET, s3_delete_tagging,
	  .needs = "tagging", .changes = true },
	{ "GetObjectAcl", "GET", S3_OBJECT, s3_get_acl, .needs = "acl" },
	{ "PutObjectAcl", "PUT", S3_OBJECT, s3_put_acl, .needs = "acl",
	  .changes = true },
	{ "GetBucketAcl", "GET", S3_BUCKET, s3_get_acl, .needs = "acl" },
	{ "PutBucketAcl", "PUT", S3_BUCKET, s3_put_acl, .needs = "acl",
	  .changes = true },

	{ "ListBuckets", "GET", S3_SERVICE, s3_list_buckets,
	  .takes = "prefix max-buckets continuation-token bucket-region" },
	{ "HeadBucket", "HEAD", S3_BUCKET, s3_head_bucket, .needs = NULL },
	{ "CreateBucket", "PUT", S3_BUCKET, s3_create_bucket, .changes = true,
	  .makes_bucket = true },
	{ "DeleteBucket", "DELETE", S3_BUCKET, s3_delete_bucket,
	  .changes = true },
	SETTING("GetBucketAccelerateConfiguration", "accelerate"),
	SETTING("GetBucketCors", "cors"),
	SETTING("GetBucketEncryption", "encryption"),
	SETTING("GetBucketLifecycleConfiguration", "lifecycle"),
	SETTING("GetBucketLocation", "location"),
	SETTING("GetBucketLogging", "logging"),
	SETTING("GetBucketNotificationConfiguration", "notification"),
	SETTING("GetBucketOwnershipControls", "ownershipControls"),
	SETTING("GetBucketPolicy", "policy"),
	SETTING("GetBucketPolicyStatus", "policyStatus"),
	SETTING("GetBucketReplication", "replication"),
	SETTING("GetBucketRequestPayment", "requestPayment"),
	SETTING("GetBucketVersioning", "versioning"),
	SETTING("GetBucketWebsite", "website"),
	SETTING("GetObjectLockConfiguration", "object-lock"),
	SETTING("GetPublicAccessBlock", "publicAccessBlock"),
};
/* clang-format on */

static bool is_among(const char *word, const char *words)
{
	const size_t len = strlen(word);
	size_t n;

	for (; words && *words; words += n + (words[n] == ' ')) {
		n = strcspn(words, " ");
		if (n == len && memcmp(words, word, len) == 0)
			return true;
	}
	return false;
}

/* Parameters that every operation accepts: those of presigned URLs, x-id (the
 * operation name, sent by some SDKs), and versionId, which gateway.c checks. */
static bool is_common_parameter(const char *argument)
{
	return strncasecmp(argument, "x-amz-", 6) == 0 ||
	       is_among(argument, "x-id versionId") || !argument[0];
}

static bool has_all(const struct http_pair *arguments, const char *names)
{
	const struct http_pair *p;
	size_t n;

	for (; names && *names; names += n + (names[n] == ' ')) {
		n = strcspn(names, " ");
		for (p = arguments; p->name; p++)
			if (strncmp(p->name, names, n) == 0 && !p->name[n])
				break;
		if (!p->name)
			return false;
	}
	return true;
}

static bool route_fits(const struct s3_operation *o, const struct s3_request *s)
{
	const struct http_pair *p;

	if (strcmp(o->method, s->base.head.method) != 0 ||
	    !has_all(s->base.head.arguments, o->needs) ||
	    (o->field && !s3_header(s, o->field)))
		return false;
	for (p = s->base.head.arguments; p->name; p++)
		if (!is_common_parameter(p->name) &&
		    !is_among(p->name, o->needs) &&
		    !is_among(p->name, o->takes))
			return false;
	return true;
}

const struct s3_operation *s3_route(const struct s3_request *s)
{
	const enum s3_target target = s->at.key[0]      ? S3_OBJECT
				      : s->at.bucket[0] ? S3_BUCKET
							: S3_SERVICE;
	const struct s3_operation *o;

	for (o = operations; o < operations + ARRAY_SIZE(operations); o++)
		if (o->target == target && route_fits(o, s))
			return o;
	return NULL;
}

const char *s3_route_arguments(struct s3_request *s)
{
	const struct http_pair *p;
	struct text t = { 0 };

	for (p = s->base.head.arguments; p->name; p++)
		if (!is_common_parameter(p->name))
			text_addf(&t, "%c%s", t.len ? '&' : '?', p->name);
	return t.at ? api_request_own(&s->base, t.at) : "no query parameters";
}
