/*
 * The table of S3-compatible services, and its lookup by name or host.
 */
#include "ufs/s3/s3_dialect.h"

#include <string.h>
#include <strings.h>

#include "base/defs.h"
#include "base/mem.h"

static const struct s3_dialect dialects[] = {
	{ .name = "s3" },
	{
		.name = "oss",
		.domain = "aliyuncs.com",
		.before_region = "s3.oss-",
		.example = "s3.region=cn-hangzhou",
		.variables = { "OSS_ACCESS_KEY_ID", "OSS_ACCESS_KEY_SECRET",
			       "OSS_SESSION_TOKEN" },
		.bucket_in_host = true,
		.no_checksum_mode = true,
	},
	{
		.name = "cos",
		.domain = "myqcloud.com",
		.before_region = "cos.",
		.example = "s3.region=ap-guangzhou",
		.variables = { "COS_SECRET_ID", "COS_SECRET_KEY",
			       "COS_SESSION_TOKEN" },
		.bucket_in_host = true,
		.list_v1 = true,
		.no_checksum_mode = true,
	},
	{
		.name = "obs",
		.domain = "myhuaweicloud.com",
		.before_region = "obs.",
		.example = "s3.region=cn-north-4",
		.variables = { "OBS_ACCESS_KEY_ID", "OBS_SECRET_ACCESS_KEY",
			       "OBS_SECURITY_TOKEN" },
		.bucket_in_host = true,
		.list_v1 = true,
		.list_unencoded = true,
		.no_checksum_mode = true,
	},
	{
		.name = "r2",
		.domain = "r2.cloudflarestorage.com",
		.region = "auto",
		.example =
			"s3.endpoint=https://ACCOUNT.r2.cloudflarestorage.com",
		.decompresses = true,
		.no_part_conditions = true,
		.equal_parts = true,
	},
	{
		.name = "gcs",
		.domain = "storage.googleapis.com",
		.host = "storage.googleapis.com",
		.region = "auto",
		.no_checksum_mode = true,
		.decompresses = true,
		.copies_whole = true,
		.exact_conditions = true,
	},
	{ .name = "minio", .example = "s3.endpoint=http://HOST:9000" },
	{ .name = "rgw",
	  .example = "s3.endpoint=http://HOST:7480",
	  .safe_etags = true },
};

const struct s3_dialect *const s3_dialect_default = &dialects[0];

const char *const s3_dialect_schemes[] = {
	"s3a", "s3n", "oss", "cos", "cosn", "obs", "r2", "minio", "rgw", NULL,
};

const struct s3_dialect *s3_dialect_named(const char *name)
{
	size_t i;

	if (strcmp(name, "s3a") == 0 || strcmp(name, "s3n") == 0)
		name = "s3";
	else if (strcmp(name, "cosn") == 0)
		name = "cos";
	for (i = 0; i < ARRAY_SIZE(dialects); i++)
		if (strcmp(dialects[i].name, name) == 0)
			return &dialects[i];
	return NULL;
}

/* Returns where the vendor's domain begins in `host`, or NULL if the host is in
 * another domain. */
static const char *find_domain(const struct s3_dialect *d, const char *host)
{
	const size_t len = strcspn(host, ":");
	const char *at;

	if (!d->domain || len < strlen(d->domain))
		return NULL;
	at = host + len - strlen(d->domain);
	if (at > host && at[-1] != '.')
		return NULL;
	return strncasecmp(at, d->domain, strlen(d->domain)) == 0 ? at : NULL;
}

const struct s3_dialect *s3_dialect_of_host(const char *host)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(dialects); i++)
		if (find_domain(&dialects[i], host))
			return &dialects[i];
	return s3_dialect_default;
}

/* Aliyun writes its regions both with and without the prefix "oss-". */
static const char *without_oss(const char *region)
{
	return strncmp(region, "oss-", 4) == 0 ? region + 4 : region;
}

char *s3_dialect_host(const struct s3_dialect *d, const char *region)
{
	if (d->host)
		return mem_str(d->host);
	if (!d->before_region || !region)
		return NULL;
	return mem_printf("%s%s.%s", d->before_region, without_oss(region),
			  d->domain);
}

char *s3_dialect_region(const struct s3_dialect *d, const char *host)
{
	const char *end = find_domain(d, host), *label, *internal;

	if (!d->before_region || !end || end == host)
		return NULL;
	for (label = --end; label > host && label[-1] != '.'; label--)
		;
	label = without_oss(label);
	internal = strstr(label, "-internal.");
	if (internal)
		end = internal;
	if (!memchr(label, '-', (size_t)(end - label)))
		return NULL; /* not a region: "accelerate", for example */
	return mem_strn(label, (size_t)(end - label));
}
