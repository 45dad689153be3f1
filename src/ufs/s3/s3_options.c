#include "ufs/s3/s3_options.h"

#include <stdlib.h>

#include "ufs/http/http_op.h"

const char *const s3_option_names[] = {
	"aws.accessKeyId",
	"aws.secretKey",
	"aws.sessionToken",
	"aws.profile",
	"aws.credentialsFile",
	"aws.configFile",
	"aws.roleArn",
	"aws.roleSessionName",
	"aws.identityTokenFile",
	"aws.stsEndpoint",
	"aws.metadataEndpoint",
	"s3.endpoint",
	"s3.region",
	"s3.path-style",
	"s3.tls",
	"s3.anonymous",
	"s3.verify",
	"s3.requester-pays",
	"s3.dialect",
	"s3.list-version",
	"s3.custom-domain",
	"s3.metadata",
	"s3.directory-markers",
	"s3.encryption",
	"s3.kms-key",
	"s3.copy-cutoff",
	"s3.spill-part-size",
	HTTP_OPTION_NAMES("s3"),
	S3_OPTION_LIST_V1,
	S3_OPTION_APP_ID,
	S3_OPTION_ENCRYPT,
	NULL,
};

#define UNDERFS "alluxio.underfs.s3."

/* Hadoop has each of these for all buckets, and for one. */
/* clang-format off */
#define S3A(name, ours) \
	{ "fs.s3a." name, ours }, { "fs.s3a.bucket.*." name, ours }
/* clang-format on */

/* The first row that fits counts. */
const struct ufs_alias s3_option_aliases[] = {
	/* S3 in Alluxio */
	{ "s3a.accessKeyId", "aws.accessKeyId" },
	{ "s3a.secretKey", "aws.secretKey" },
	{ UNDERFS "endpoint", "s3.endpoint" },
	{ UNDERFS "endpoint.region", "s3.region" },
	{ UNDERFS "region", "s3.region" },
	{ UNDERFS "disable.dns.buckets", "s3.path-style" },
	{ UNDERFS "secure.http.enabled", "s3.tls" },
	{ UNDERFS "threads.max", "s3.max-requests" },
	{ UNDERFS "admin.threads.max", NULL },
	{ UNDERFS "bulk.delete.enabled", NULL },
	{ UNDERFS "default.mode", NULL },
	{ UNDERFS "directory.suffix", NULL },
	{ UNDERFS "inherit.acl", NULL },
	{ UNDERFS "intermediate.upload.clean.age", NULL },
	{ UNDERFS "max.error.retry", NULL },
	{ UNDERFS "owner.id.to.username.mapping", NULL },
	{ UNDERFS "request.timeout", NULL },
	{ UNDERFS "socket.timeout", NULL },
	{ UNDERFS "streaming.upload.enabled", NULL },
	{ UNDERFS "streaming.upload.partition.size", NULL },
	{ UNDERFS "upload.threads.max", NULL },
	{ UNDERFS "connection.ttl", NULL },

	/* S3 in Hadoop */
	S3A("access.key", "aws.accessKeyId"),
	S3A("secret.key", "aws.secretKey"),
	S3A("session.token", "aws.sessionToken"),
	S3A("endpoint", "s3.endpoint"),
	S3A("endpoint.region", "s3.region"),
	S3A("path.style.access", "s3.path-style"),
	S3A("connection.ssl.enabled", "s3.tls"),
	S3A("list.version", "s3.list-version"),
	S3A("requester.pays.enabled", "s3.requester-pays"),
	S3A("encryption.algorithm", "s3.encryption"),
	S3A("encryption.key", "s3.kms-key"),
	S3A("aws.credentials.provider", S3_OPTION_PROVIDER),
	{ "fs.s3n.awsAccessKeyId", "aws.accessKeyId" },
	{ "fs.s3n.awsSecretAccessKey", "aws.secretKey" },
	{ "fs.s3a.impl", NULL },
	{ "fs.s3a.attempts.maximum", NULL },
	{ "fs.s3a.block.size", NULL },
	{ "fs.s3a.bucket.probe", NULL },
	{ "fs.s3a.buffer.dir", NULL },
	{ "fs.s3a.change.detection.*", NULL },
	{ "fs.s3a.committer.*", NULL },
	{ "fs.s3a.connection.*", NULL },
	{ "fs.s3a.directory.marker.retention", NULL },
	{ "fs.s3a.experimental.*", NULL },
	{ "fs.s3a.fast.upload", NULL },
	{ "fs.s3a.fast.upload.*", NULL },
	{ "fs.s3a.max.total.tasks", NULL },
	{ "fs.s3a.multiobjectdelete.enable", NULL },
	{ "fs.s3a.multipart.*", NULL },
	{ "fs.s3a.paging.maximum", NULL },
	{ "fs.s3a.readahead.range", NULL },
	{ "fs.s3a.retry.*", NULL },
	{ "fs.s3a.socket.*", NULL },
	{ "fs.s3a.threads.*", NULL },

	/* Aliyun OSS in both */
	{ "fs.oss.accessKeyId", "aws.accessKeyId" },
	{ "fs.oss.accessKeySecret", "aws.secretKey" },
	{ "fs.oss.securityToken", "aws.sessionToken" },
	{ "fs.oss.endpoint", "s3.endpoint" },
	{ "fs.oss.region", "s3.region" },
	{ "fs.oss.connection.secure.enabled", "s3.tls" },
	{ "fs.oss.list.version", "s3.list-version" },
	{ "fs.oss.impl", NULL },
	{ "fs.oss.attempts.maximum", NULL },
	{ "fs.oss.block.size", NULL },
	{ "fs.oss.buffer.dir", NULL },
	{ "fs.oss.connection.*", NULL },
	{ "fs.oss.credentials.provider", NULL },
	{ "fs.oss.max.*", NULL },
	{ "fs.oss.multipart.*", NULL },
	{ "fs.oss.paging.maximum", NULL },
	{ "fs.oss.threads.*", NULL },
	{ "fs.oss.upload.*", NULL },
	{ "alluxio.underfs.oss.connection.*", NULL },
	{ "alluxio.underfs.oss.socket.timeout", NULL },

	/* Tencent COS in Hadoop, then in Alluxio */
	{ "fs.cosn.userinfo.secretId", "aws.accessKeyId" },
	{ "fs.cosn.userinfo.secretKey", "aws.secretKey" },
	{ "fs.cosn.userinfo.sessionToken", "aws.sessionToken" },
	{ "fs.cosn.userinfo.appid", S3_OPTION_APP_ID },
	{ "fs.cosn.userinfo.region", "s3.region" },
	{ "fs.cosn.bucket.region", "s3.region" },
	{ "fs.cosn.bucket.endpoint_suffix", "s3.endpoint" },
	{ "fs.cosn.userinfo.endpoint_suffix", "s3.endpoint" },
	{ "fs.cosn.useHttps", "s3.tls" },
	{ "fs.cosn.impl", NULL },
	{ "fs.cosn.block.size", NULL },
	{ "fs.cosn.credentials.provider", NULL },
	{ "fs.cosn.maxRetries", NULL },
	{ "fs.cosn.read.ahead.*", NULL },
	{ "fs.cosn.retry.*", NULL },
	{ "fs.cosn.tmp.dir", NULL },
	{ "fs.cosn.upload*", NULL },
	{ "fs.cos.access.key", "aws.accessKeyId" },
	{ "fs.cos.secret.key", "aws.secretKey" },
	{ "fs.cos.region", "s3.region" },
	{ "fs.cos.connection.*", NULL },
	{ "fs.cos.socket.timeout", NULL },

	/* Huawei OBS in Hadoop, then in Alluxio */
	{ "fs.obs.access.key", "aws.accessKeyId" },
	{ "fs.obs.secret.key", "aws.secretKey" },
	{ "fs.obs.session.token", "aws.sessionToken" },
	{ "fs.obs.endpoint", "s3.endpoint" },
	{ "fs.obs.connection.ssl.enabled", "s3.tls" },
	{ "fs.obs.impl", NULL },
	{ "fs.obs.attempts.maximum", NULL },
	{ "fs.obs.buffer.dir", NULL },
	{ "fs.obs.connection.*", NULL },
	{ "fs.obs.multipart.*", NULL },
	{ "fs.obs.readahead.*", NULL },
	{ "fs.obs.threads.*", NULL },
	{ "fs.obs.accessKey", "aws.accessKeyId" },
	{ "fs.obs.secretKey", "aws.secretKey" },
	{ "fs.obs.bucketType", NULL },

	{ "fs.AbstractFileSystem.*.impl", NULL },
	{ "fs.*.impl.disable.cache", NULL },
	{ NULL, NULL },
};

const char *s3_variable(const char *name)
{
	const char *value = getenv(name);

	return value && value[0] ? value : NULL;
}
