#include "ufs/s3/s3_error.h"

#include <errno.h>
#include <string.h>

#include "codec/url.h"
#include "ufs/http/http_answer.h"

static const char throttling[] = "the storage is throttling requests";
/* s3_error_answer() leaves this advice to a caller that knows their source. */
static const char expired[] = "renew the credentials";
static const char virtual_hosts[] =
	"set s3.path-style=false, or addressing_style = virtual in the AWS "
	"profile";
static const char equal_parts[] =
	"the storage demands equal parts: set s3.spill-part-size=32M, or "
	"s3.dialect=r2 for Cloudflare R2, and write the file again";

/*
 * What a storage means, by its code and what its message has.  The code counts
 * more than the status: the same is a 400 with one service and a 403 with
 * another, and a listing may even fail inside of a 200.  The first row that
 * fits is taken.
 */
static const struct meaning {
	const char *code;    /* NULL: any */
	const char *message; /* a part of it; NULL: any */
	int rv;              /* 0: as the status says */
	enum { FINAL, PASSES, OF_KEYS } kind;
	const char *advice;
} meanings[] = {
	{ NULL, "Server Side Encryption", 0, FINAL,
	  "the object is encrypted with a customer-provided key (SSE-C), which "
	  "acached does not have" },
	{ "ResourceIsEncryptedWithCustomerEncryptionKey", NULL, 0, FINAL,
	  "the object is encrypted with a customer-provided key (CSEK), which "
	  "acached does not have" },
	{ NULL, "kms:Decrypt", -EACCES, OF_KEYS,
	  "grant these credentials kms:Decrypt on the object's KMS key" },
	{ "KMS.DisabledException", NULL, 0, FINAL,
	  "enable the KMS key that the object is encrypted with" },
	{ "InvalidObjectState", NULL, 0, FINAL,
	  "the object is archived: restore it first" },
	{ "SecondLevelDomainForbidden", NULL, 0, FINAL,
	  virtual_hosts }, /* Aliyun */
	{ "PathStyleDomainForbidden", NULL, 0, FINAL,
	  virtual_hosts }, /* Tencent */
	{ "VirtualHostDomainRequired", NULL, 0, FINAL,
	  virtual_hosts }, /* Huawei */
	{ "PathStyleRequestNotAllowed", NULL, 0, FINAL,
	  virtual_hosts },                                       /* CoreWeave */
	{ "InvalidPart", "same length", 0, FINAL, equal_parts }, /* R2 */
	{ "InvalidPart", "same size", 0, FINAL, equal_parts },
	{ "AccessControlListNotSupported", NULL, 0, FINAL,
	  "remove s3.acl, or set it to bucket-owner-full-control" },
	{ "PublicEndpointForbidden", NULL, 0, FINAL,
	  "set s3.endpoint to the internal endpoint, or to the bucket's own "
	  "domain with s3.custom-domain=true" },
	{ NULL, "must be addressed using the specified endpoint", 0, FINAL,
	  "the bucket is in another region: check s3.region and s3.endpoint" },
	{ "InvalidRegionName", NULL, 0, FINAL, "set s3.region=auto" }, /* R2 */
	{ NULL, "must be made to API port", 0, FINAL,
	  "s3.endpoint is MinIO's console: use the port of its API" },
	{ "SecurityTokenExpired", NULL, -EACCES, OF_KEYS,
	  expired }, /* Aliyun */
	{ NULL, "token has expired", -EACCES, OF_KEYS, expired },
	{ "AccessDenied", NULL, -EACCES, OF_KEYS,
	  "check that these credentials may list and read this bucket" },
	{ "InvalidAccessKeyId", NULL, -EACCES, OF_KEYS,
	  "check aws.accessKeyId, and that s3.endpoint is the server that "
	  "issued it" },
	{ "SignatureDoesNotMatch", NULL, -EACCES, OF_KEYS,
	  "check aws.secretKey, and that no comment follows it in its file" },
	{ "ExpiredToken", NULL, -EACCES, OF_KEYS, expired },
	{ "TokenRefreshRequired", NULL, -EACCES, OF_KEYS, expired },
	{ "InvalidToken", NULL, -EACCES, OF_KEYS, "check aws.sessionToken" },
	/* Gone with all that is cached of it, or only away: some storages
	 * say so while their disks are. */
	{ "NoSuchBucket", NULL, -EIO, FINAL,
	  "check the bucket's name and s3.endpoint" },
	{ "NoSuchKey", NULL, -ENOENT, FINAL, NULL },
	{ "NoSuchVersion", NULL, -ENOENT, FINAL,
	  "this version has expired or was deleted: check the bucket's "
	  "lifecycle rules" },
	{ "InvalidBucketName", NULL, 0, FINAL,
	  "check the bucket's name and s3.path-style" },
	{ "RequestTimeTooSkewed", NULL, 0, FINAL,
	  "the clocks of this host and the storage differ: synchronize this "
	  "host's clock" },
	{ "InvalidRequest", NULL, 0, FINAL, "check s3.endpoint and s3.region" },
	{ "SlowDown", NULL, -EIO, PASSES, throttling },
	{ "RequestLimitExceeded", NULL, -EIO, PASSES, throttling },
	{ "BandwidthLimitExceeded", NULL, -EIO, PASSES, throttling },
	{ "InternalError", NULL, -EIO, PASSES, NULL },
	{ "ServiceUnavailable", NULL, -EIO, PASSES, NULL },
	{ "RequestTimeout", NULL, -EIO, PASSES, NULL },
	/* A body was damaged on its way, or met another write. */
	{ "BadDigest", NULL, -EIO, PASSES, NULL },
	{ "XAmzContentSHA256Mismatch", NULL, -EIO, PASSES, NULL },
	{ "XAmzContentChecksumMismatch", NULL, -EIO, PASSES, NULL }, /* MinIO */
	{ "IncompleteBody", NULL, -EIO, PASSES, NULL },
	{ "OperationAborted", NULL, -EIO, PASSES, NULL },
};

/* NULL: what the status says is all that is known. */
static const struct meaning *find_meaning(const struct s3_error *e)
{
	const struct meaning *m;

	for (m = meanings; m < meanings + ARRAY_SIZE(meanings); m++)
		if ((!m->code || strcmp(m->code, e->code) == 0) &&
		    (!m->message || strcasestr(e->message, m->message)))
			return m;
	return NULL;
}

/* These tell the right region, if the answer has it. */
static const char *const region_codes[] = {
	"PermanentRedirect",
	"TemporaryRedirect",
	"Redirect",
	"AuthorizationHeaderMalformed",
	"IllegalLocationConstraintException",
};

/* A 404 of a proxy that has no storage behind it just now, as Traefik's: a
 * storage would say what it is that is not there. */
static bool is_of_proxy(int status, const struct s3_error *e)
{
	return status == 404 && !e->code[0] && !e->silent;
}

bool s3_error_is_transient(int status, const struct s3_error *e)
{
	const struct meaning *m = find_meaning(e);

	return http_status_is_transient(status) || is_of_proxy(status, e) ||
	       (m && m->kind == PASSES);
}

bool s3_error_is_bad_checksum(const char *code)
{
	return strcmp(code, "BadDigest") == 0 ||
	       strcmp(code, "XAmzContentChecksumMismatch") == 0;
}

bool s3_error_is_throttling(const struct s3_error *e)
{
	const struct meaning *m = find_meaning(e);

	return m && m->advice == throttling;
}

bool s3_error_is_expiry(const struct s3_error *e)
{
	const struct meaning *m = find_meaning(e);

	return m && m->advice == expired;
}

bool s3_error_is_of_keys(int status, const struct s3_answer *a,
			 const struct s3_error *e, const char *region)
{
	const struct meaning *m = find_meaning(e);

	if (e->code[0])
		return m && m->kind == OF_KEYS;
	return status == 401 || status == 403 ||
	       (status == 400 && (!a->bucket_region[0] ||
				  strcmp(a->bucket_region, region) == 0));
}

/* Whether another region is the reason; an answer to HEAD has no code. */
static bool is_about_region(int status, const struct s3_answer *a,
			    const struct s3_error *e)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(region_codes); i++)
		if (strcmp(e->code, region_codes[i]) == 0)
			return true;
	return status == 301 || status == 307 ||
	       (status == 400 && !e->code[0] && a->bucket_region[0]);
}

const char *s3_error_region(int status, const struct s3_answer *a,
			    const struct s3_error *e)
{
	if (!is_about_region(status, a, e))
		return NULL;
	return e->region[0] ? e->region : a->bucket_region;
}

bool s3_error_is_redirect(const struct s3_config *c, const char *location,
			  const char *region)
{
	if (!location || !region)
		return location != NULL;
	if (s3_endpoint_is_in_aws(c->host) &&
	    s3_endpoint_is_in_aws(url_host(location)))
		return false;
	return !region[0] || strcmp(region, c->region) == 0;
}

static int to_code(int status, const struct s3_error *e,
		   const struct meaning *m)
{
	if (m && m->rv)
		return m->rv;
	if (is_of_proxy(status, e))
		return -EIO;
	return http_status_code(status);
}

static const char *find_advice(const struct s3_config *c, int status,
			       const struct s3_error *e,
			       const struct meaning *m)
{
	if (c->no_keys && (status == 403 || status == 401) &&
	    (!m || m->kind == OF_KEYS))
		return c->variables ? "no credentials were found: set "
				      "aws.accessKeyId and aws.secretKey; "
				      "credentials in AWS_* variables and "
				      "~/.aws are not sent to this vendor"
				    : "no credentials were found: set "
				      "aws.accessKeyId and aws.secretKey, or "
				      "put them in acached's environment or "
				      "its ~/.aws/credentials";
	if (c->wants_other_signature && status >= 400 && status <= 403 &&
	    (!m || m->kind == OF_KEYS ||
	     strcmp(e->code, "InvalidRequest") == 0))
		return "acached ignores the profile's signature_version: check "
		       "that the storage accepts Signature Version 4, and "
		       "these credentials";
	if (m || e->code[0])
		return m && m->advice != expired ? m->advice : NULL;
	if (status == 403 || status == 401)
		return "check that these credentials may list and read this "
		       "bucket";
	return http_status_is_transient(status) ||
			       (status == 404 && e->silent) || status == 412
		       ? NULL
		       : "check that s3.endpoint is an S3 server";
}

int s3_error_answer(struct err *err, const struct s3_config *c, int status,
		    const struct s3_answer *a, const struct s3_error *e)
{
	const char *region = s3_error_region(status, a, e);
	const struct meaning *m = find_meaning(e);
	const char *advice = find_advice(c, status, e, m);
	const char *space = e->code[0] ? " " : "";
	const char *colon = e->message[0] ? ": " : "";
	int code = to_code(status, e, m);

	if (region && region[0])
		return err_set(err, code,
			       "%d%s%s%s%s; the bucket is in region %s: set "
			       "s3.region=%s%s",
			       status, space, e->code, colon, e->message,
			       region, region,
			       c->amazon ? ""
					 : " and that region's s3.endpoint");
	if (region)
		advice = "check s3.region and s3.endpoint";
	err_set(err, code, "%d%s%s%s%s%s%s", status, space, e->code, colon,
		e->message, advice ? "; " : "", advice ? advice : "");
	if (code == -EACCES && c->no_keys && c->unread_keys)
		err_set(err, code, "%s; acached does not read %s", err->msg,
			c->unread_keys);
	return code;
}

int s3_error_transport(struct err *err, const struct s3_config *c, int rv,
		       const char *sentence)
{
	const int code = -EIO;

	if (c->virtual_by_profile && rv == -EHOSTUNREACH)
		return err_set(err, code,
			       "could not connect to %s: %s; if the profile's "
			       "addressing_style does not fit this server, set "
			       "s3.path-style=true",
			       c->origin, sentence);
	switch (rv) {
	case -ETIMEDOUT:
		return err_set(err, code,
			       "%s: %s; check s3.endpoint if this persists",
			       c->origin, sentence);
	case -ECONNRESET: /* in the middle of something */
		return err_set(err, code,
			       "%s: %s; check http:// or https:// in "
			       "s3.endpoint if this persists",
			       c->origin, sentence);
	case -EPROTO:
		return err_set(err, code,
			       "%s: %s; if the server's certificate is signed "
			       "by a private CA, give s3.ca-file the path of "
			       "the CA certificate",
			       c->origin, sentence);
	case -EHOSTUNREACH:
		return err_set(
			err, code,
			"could not connect to %s: %s; check s3.endpoint, "
			"s3.region and s3.path-style",
			c->origin, sentence);
	default:
		return err_set(err, code,
			       "could not connect to %s: %s; check s3.endpoint",
			       c->origin, strerror(-rv));
	}
}
