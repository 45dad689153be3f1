/*
 * Tests the S3 driver against responses in which S3-compatible services differ
 * from Amazon S3, or from what one would expect.
 */
#include "lib/test.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/report/metrics.h"
#include "ufs/ufs.h"

/* Fixture. */

static struct fixture {
	struct ufs_env env;
	struct http_fake *server;
	struct ufs *ufs;
	struct ufs_req req;
	struct ufs_version version;
	char buf[10], names[256];
	ssize_t result;
} f;

static void on_done(struct ufs_req *req, ssize_t result)
{
	size_t i, used = 0;

	f.result = result;
	f.names[0] = '\0';
	for (i = 0; result == 0 && i < req->n_entries; i++)
		used += (size_t)snprintf(
			f.names + used, sizeof(f.names) - used, "%s%s ",
			req->entries[i].name,
			S_ISDIR(req->entries[i].stat.mode) ? "/" : "");
	loop_uv_stop(f.env.loop);
}

static int setup(void **)
{
	char endpoint[64];
	const struct ufs_option options[] = {
		{ "s3.endpoint", endpoint },
		{ "s3.region", "us-east-1" },
		{ "aws.accessKeyId", "id" },
		{ "aws.secretKey", "secret" },
	};

	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){ 0 };
	f.env.loop = loop_uv_new();
	f.server = http_fake_new(f.env.loop);
	snprintf(endpoint, sizeof(endpoint), "http://127.0.0.1:%d",
		 http_fake_port(f.server));
	f.env.options = options;
	f.env.n_options = ARRAY_SIZE(options);
	assert_int_equal(ufs_open(&f.ufs, &f.env, "s3://bucket", NULL), 0);
	f.version = (struct ufs_version){ .len = 1, .bytes = "v" };
	f.req = (struct ufs_req){
		.path = "k",
		.attempts = 2,
		.buf = f.buf,
		.len = sizeof(f.buf),
		.version = &f.version,
	};
	return 0;
}

static int teardown(void **)
{
	ufs_req_close(&f.req);
	f.ufs->ops->close(f.ufs);
	http_fake_free(f.server);
	loop_uv_free(f.env.loop);
	return 0;
}

typedef void (*op_fn)(struct ufs *u, struct ufs_req *req, ufs_done_fn done);

static void run(op_fn op)
{
	op(f.ufs, &f.req, on_done);
	loop_uv_run(f.env.loop);
	assert_int_equal(http_fake_waiting(f.server), 0);
}

static void answer(const char *status, const char *fields, const char *body)
{
	char *raw = mem_printf("HTTP/1.1 %s\r\nContent-Length: %zu\r\n%s\r\n"
			       "%s",
			       status, strlen(body), fields, body);

	http_fake_answer(f.server, raw, false);
	free(raw);
}

/* Queues the response to a HEAD, which has no body. */
static void answer_head(const char *status, const char *fields)
{
	answer(status, fields, "");
}

static bool was_sent(const char *text)
{
	return strstr(http_fake_head(f.server), text) != NULL;
}

#define ERROR(code, message)                                         \
	"<Error><Code>" code "</Code><Message>" message "</Message>" \
	"</Error>"
#define OBJECT(key)                                                \
	"<Contents><Key>" key "</Key><Size>1</Size><ETag>v</ETag>" \
	"</Contents>"
#define PREFIX(p)   "<CommonPrefixes><Prefix>" p "</Prefix></CommonPrefixes>"
#define LISTING(in) "<ListBucketResult>" in "</ListBucketResult>"
#define MORE(token)                                                    \
	"<IsTruncated>true</IsTruncated><NextContinuationToken>" token \
	"</NextContinuationToken>"

static void list(const char *xml)
{
	answer("200 OK", "", xml);
	run(f.ufs->ops->list);
}

/* Objects. */

#define ETAG "ETag: \"v\"\r\n"
#define CRC  "x-amz-checksum-crc32c: KAwGng==\r\n" /* of 0123456789 */

static void read_whole(ssize_t result)
{
	f.req.whole = true;
	memset(f.buf, 0, sizeof(f.buf));
	run(f.ufs->ops->read);
	assert_int_equal(f.result, result);
	if (result == 10)
		assert_memory_equal(f.buf, "0123456789", 10);
}

static void whole_objects_are_asked_for_without_a_range(void **)
{
	uint64_t checked = metric_value(METRIC_ufs_checked);
	uint64_t unchecked = metric_value(METRIC_ufs_unchecked);

	answer("200 OK", ETAG CRC, "012345678X");
	answer("200 OK", ETAG CRC, "0123456789");
	read_whole(10);
	assert_false(was_sent("Range: "));
	assert_int_equal(metric_value(METRIC_ufs_checked), checked + 10);
	answer("200 OK", ETAG, "0123456789");
	read_whole(10);
	assert_int_equal(metric_value(METRIC_ufs_checked), checked + 10);
	assert_int_equal(metric_value(METRIC_ufs_unchecked), unchecked + 10);
}

/* The checksums that boto3 uploads, that Amazon adds, and that Google sends. */
static void every_service_has_its_own_checksum(void **)
{
	static const char *const fields[] = {
		ETAG "x-amz-checksum-crc32: poTHxg==\r\n",
		ETAG "x-amz-checksum-crc64nvme: Ffmx7kz9nB0=\r\n",
		ETAG "x-goog-hash: crc32c=KAwGng==,md5=eB5eJF1ptWaXm4bijSPyxw"
		     "==\r\n",
		ETAG "x-goog-hash: crc32c=KAwGng==\r\nx-goog-hash: "
		     "md5=eB5eJF1ptWaXm4bijSPyxw==\r\n",
	};
	uint64_t checked = metric_value(METRIC_ufs_checked);
	size_t i;

	for (i = 0; i < ARRAY_SIZE(fields); i++) {
		answer("200 OK", fields[i], "012345678X");
		answer("200 OK", fields[i], "0123456789");
		read_whole(10);
		checked += 10;
		assert_int_equal(metric_value(METRIC_ufs_checked), checked);
	}
}

/* The object is longer than the master believes, or its length is corrupt. */
static void another_length_is_asked_for_in_a_range(void **)
{
	answer("200 OK", ETAG, "0123456789a");
	answer("206 Part", ETAG "Content-Range: bytes 0-9/11\r\n",
	       "0123456789");
	read_whole(10);
	assert_int_equal(f.req.stat.size, 11);
	assert_true(was_sent("Range: bytes=0-9\r\n"));
	answer("200 OK", "ETag: \"w\"\r\n", "0123456789");
	read_whole(ERR_CHANGED);
}

static void a_server_without_lengths_gets_range_requests(void **)
{
	int i;

	http_fake_answer(
		f.server,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n" ETAG
		"\r\na\r\n0123456789\r\n0\r\n\r\n",
		false);
	for (i = 0; i < 2; i++) {
		answer("206 Part", ETAG "Content-Range: bytes 0-9/10\r\n",
		       "0123456789");
		read_whole(10);
		assert_true(was_sent("Range: bytes=0-9\r\n"));
	}
	assert_int_equal(http_fake_requests(f.server), 3);
}

#define UNPACKED                                                    \
	"HTTP/1.1 200 OK\r\nConnection: close\r\nETag: W/\"v\"\r\n" \
	"x-goog-stored-content-encoding: gzip\r\n\r\n"

/* Google decompresses objects with Content-Encoding: gzip, and sends no
 * length. */
static void compressed_objects_are_read_as_stored(void **)
{
	http_fake_answer(f.server, UNPACKED "long and decompressed", true);
	answer("200 OK", ETAG "Content-Encoding: gzip\r\n", "0123456789");
	read_whole(10);
	assert_true(was_sent("Accept-Encoding: gzip\r\n"));
	answer("200 OK", ETAG, "0123456789");
	read_whole(10);
	assert_true(was_sent("Accept-Encoding: gzip\r\n"));
	assert_int_equal(http_fake_requests(f.server), 3);
}

static void compressed_objects_have_a_size(void **)
{
	http_fake_answer(f.server, UNPACKED, true);
	http_fake_answer(
		f.server,
		"HTTP/1.1 200 OK\r\nContent-Length: 77\r\n" ETAG "\r\n", false);
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, 0);
	assert_int_equal(f.req.stat.size, 77);
}

static void a_head_without_a_length_is_not_fatal(void **)
{
	http_fake_answer(f.server,
			 "HTTP/1.1 200 OK\r\nConnection: close\r\n" ETAG "\r\n",
			 true);
	answer("206 Part", ETAG "Content-Range: bytes 0-0/77\r\n", "0");
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, 0);
	assert_int_equal(f.req.stat.size, 77);
}

/* Errors. */

static void a_code_counts_more_than_its_status(void **)
{
	static const struct {
		const char *status, *xml;
		int code;
		const char *advice;
	} table[] = {
		{ "400 Bad", ERROR("ExpiredToken", "The token has expired."),
		  -EACCES, "renew aws.sessionToken" },
		{ "400 Bad", ERROR("InvalidToken", ""), -EACCES,
		  "check aws.sessionToken" },
		{ "403 No", ERROR("SecondLevelDomainForbidden", ""), -EACCES,
		  "set s3.path-style=false" },
		{ "403 No", ERROR("PathStyleDomainForbidden", ""), -EACCES,
		  "set s3.path-style=false" },
		{ "403 No", ERROR("VirtualHostDomainRequired", ""), -EACCES,
		  "set s3.path-style=false" },
		{ "403 No", ERROR("InvalidObjectState", "Not valid."), -EACCES,
		  "the object is archived: restore it first" },
		{ "400 Bad",
		  ERROR("InvalidRequest",
			"It was stored using Server Side Encryption."),
		  -EIO, "encrypted with a customer-provided key (SSE-C)" },
		{ "400 Bad",
		  ERROR("ResourceIsEncryptedWithCustomerEncryptionKey", ""),
		  -EIO, "encrypted with a customer-provided key (CSEK)" },
		{ "403 No", ERROR("AccessDenied", "You may not kms:Decrypt."),
		  -EACCES, "grant these credentials kms:Decrypt" },
		{ "400 Bad", ERROR("KMS.DisabledException", ""), -EIO,
		  "enable the KMS key" },
	};
	size_t i;

	f.req.offset = 1; /* request no checksum, which might be rejected */
	for (i = 0; i < ARRAY_SIZE(table); i++) {
		answer(table[i].status, "", table[i].xml);
		run(f.ufs->ops->read);
		assert_int_equal(f.result, table[i].code);
		assert_non_null(strstr(f.req.err.msg, table[i].advice));
	}
}

static void directory_buckets_are_refused(void **)
{
	const struct ufs_option option = { "s3.endpoint",
					   "https://s3.amazonaws.com" };
	struct ufs_env env = f.env;
	struct err err = { 0 };
	struct ufs *ufs;

	env.options = &option;
	env.n_options = 1;
	assert_int_equal(ufs_open(&ufs, &env, "s3://b--usw2-az1--x-s3", &err),
			 -EOPNOTSUPP);
	assert_non_null(strstr(err.msg, "directory buckets"));
}

/* The driver must not blame an unsupported header and retry without it. */
static void expired_keys_cost_one_request(void **)
{
	answer("400 Bad", "", ERROR("ExpiredToken", ""));
	run(f.ufs->ops->read);
	assert_int_equal(f.result, -EACCES);
	assert_int_equal(http_fake_requests(f.server), 1);
}

static void a_400_to_a_head_is_explained_by_a_get(void **)
{
	answer_head("400 Bad", "x-amz-bucket-region: us-east-1\r\n");
	answer("400 Bad", "", ERROR("ExpiredToken", ""));
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, -EACCES);
	assert_non_null(strstr(f.req.err.msg, "ExpiredToken"));
}

static void an_error_may_come_as_a_listing(void **)
{
	f.req.path = "";
	answer("200 OK", "", ERROR("InternalError", "Try again."));
	list(LISTING(OBJECT("a")));
	assert_int_equal(f.result, 0);
	assert_string_equal(f.names, "a ");
	list(ERROR("AccessDenied", ""));
	assert_int_equal(f.result, -EACCES);
	assert_string_equal(f.req.err.msg,
			    "s3://bucket/: 200 AccessDenied; check that these "
			    "credentials may list and read this bucket");
}

/* A false "not found" would discard cached data. */
static void a_404_from_a_proxy_is_not_a_missing_object(void **)
{
	static const char page[] = "404 page not found";

	answer("404 None", "", page);
	answer("200 OK", ETAG, "0123456789");
	read_whole(10);
	answer("404 None", "", page);
	answer("404 None", "", page);
	read_whole(-EIO);
	answer("404 None", "", ERROR("NoSuchBucket", ""));
	read_whole(-EIO);
	answer("404 None", "", ERROR("NoSuchKey", ""));
	read_whole(-ENOENT);
	answer_head("404 None", "");
	answer("404 None", "", page);
	answer("404 None", "", page);
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, -EIO);
	answer("404 None", "", ERROR("NoSuchBucket", ""));
	run(f.ufs->ops->list);
	assert_int_equal(f.result, -EIO);
}

static void proxies_have_statuses_of_their_own(void **)
{
	f.req.path = "";
	answer("520 Unknown", "", "");
	list(LISTING(OBJECT("a")));
	assert_int_equal(f.result, 0);
}

/* Ceph does this when the credentials may list only some prefixes. */
static void a_head_of_a_missing_key_may_be_forbidden(void **)
{
	answer_head("403 No", "");
	answer("200 OK", "", LISTING(OBJECT("k/a")));
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, 0);
	assert_true(S_ISDIR(f.req.stat.mode));

	answer_head("403 No", "");
	answer("200 OK", "", LISTING(""));
	answer("200 OK", "", LISTING(OBJECT("k-1")));
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, -ENOENT);
	assert_true(was_sent("prefix=k "));

	answer_head("403 No", "");
	answer("200 OK", "", LISTING(""));
	answer("200 OK", "", LISTING(OBJECT("k")));
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, -EACCES);

	answer_head("403 No", "");
	answer("403 No", "", ERROR("AccessDenied", ""));
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, -EACCES);
}

/* Listings. */

static void incomplete_entries_are_skipped(void **)
{
	f.req.path = "";
	list(LISTING("<Contents><Key>x</Key><Size>1</Size></Contents>"
		     "<Contents><Key>y</Key><ETag>v</ETag></Contents>"
		     "<Contents><Size>1</Size><ETag>v</ETag></Contents>" OBJECT(
			     "z")));
	assert_int_equal(f.result, 0);
	assert_string_equal(f.names, "z ");
	assert_int_equal(f.req.skipped, 3);
}

static void keys_outside_the_prefix_are_skipped(void **)
{
	f.req.path = "dir";
	list(LISTING(OBJECT("dir/a") OBJECT("else")));
	assert_int_equal(f.result, 0);
	assert_string_equal(f.names, "a ");
	assert_int_equal(f.req.skipped, 1);
}

static void a_server_may_ignore_the_delimiter(void **)
{
	f.req.path = "dir";
	list(LISTING(OBJECT("dir/") OBJECT("dir/a") OBJECT("dir/b/") OBJECT(
		"dir/c/1") OBJECT("dir/c/2/3") OBJECT("dir/d")));
	assert_int_equal(f.result, 0);
	assert_string_equal(f.names, "a b/ c/ d ");
	list(LISTING(MORE("t") OBJECT("dir/a/b")));
	assert_string_equal(f.names, "a/ ");
	list(LISTING(OBJECT("dir/a/c") OBJECT("dir/b/d")));
	assert_string_equal(f.names, "b/ "); /* The previous page had a/. */
	assert_int_equal(f.req.skipped, 0);
}

static void a_file_hides_a_directory_with_a_warning(void **)
{
	f.req.path = "dir";
	list(LISTING(OBJECT("dir/data") PREFIX("dir/data/")));
	assert_string_equal(f.names, "data ");
	assert_int_equal(f.req.skipped, 1);
}

/* Huawei's OBS supports only version 1 of ListObjects, as Ceph once did. */
static void a_page_without_a_token_is_followed(void **)
{
	f.req.path = "";
	list(LISTING("<IsTruncated>true</IsTruncated><NextMarker>a+b/"
		     "</NextMarker><EncodingType>url</EncodingType>" OBJECT("a")
			     PREFIX("a+b/")));
	assert_true(f.req.more);
	list(LISTING("<IsTruncated>True</IsTruncated>" OBJECT("c")
			     PREFIX("d/")));
	assert_true(was_sent("?delimiter=%2F&encoding-type=url&"
			     "marker=a%20b%2F&max-keys=1000&prefix= "));
	assert_true(f.req.more);
	list(LISTING("<IsTruncated>false</IsTruncated>" OBJECT("e")));
	assert_true(was_sent("marker=d%2F&"));
	assert_string_equal(f.names, "e ");
	assert_false(f.req.more);
}

static void a_token_implies_more_pages(void **)
{
	f.req.path = "";
	list(LISTING("<NextContinuationToken>t</NextContinuationToken>" OBJECT(
		"a")));
	assert_true(f.req.more);
	list(LISTING("<IsTruncated>false</IsTruncated><NextContinuationToken>t"
		     "</NextContinuationToken>" OBJECT("b")));
	assert_false(f.req.more);
}

static void a_looping_listing_fails(void **)
{
	static const char *const tokens[] = { "t", "u", "v" };
	char *xml;
	size_t n, i;

	f.req.path = "";
	for (n = 1; n <= ARRAY_SIZE(tokens); n++) {
		f.result = 0;
		for (i = 0; i < 10 && !f.result; i++) {
			xml = mem_printf(LISTING(MORE("%s") OBJECT("a%s")),
					 tokens[i % n], tokens[i % n]);
			list(xml);
			free(xml);
		}
		assert_int_equal(f.result, -EIO);
		assert_non_null(strstr(f.req.err.msg, "never ends"));
		ufs_req_close(&f.req);
		f.req.token = NULL;
	}
}

/* The storage advances the cursor on its side, so the token stays the same. */
static void one_token_may_lead_through_all_pages(void **)
{
	char *xml;
	int i;

	f.req.path = "";
	for (i = 0; i < 9; i++) {
		xml = mem_printf(LISTING(MORE("t") OBJECT("a%d")), i);
		list(xml);
		free(xml);
		assert_int_equal(f.result, 0);
	}
}

static void an_empty_page_is_not_the_last(void **)
{
	answer_head("404 None", "");
	answer("200 OK", "", LISTING(MORE("t")));
	answer("200 OK", "", LISTING(MORE("u")));
	answer("200 OK", "", LISTING(OBJECT("k/a")));
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, 0);
	assert_true(S_ISDIR(f.req.stat.mode));
	assert_true(was_sent("continuation-token=u&"));

	answer_head("404 None", "");
	answer("200 OK", "", LISTING(MORE("t")));
	answer("200 OK", "", LISTING(MORE("t")));
	run(f.ufs->ops->stat);
	assert_int_equal(f.result, -EIO);
}

TEST_MAIN(TEST_WITH(whole_objects_are_asked_for_without_a_range),
	  TEST_WITH(every_service_has_its_own_checksum),
	  TEST_WITH(another_length_is_asked_for_in_a_range),
	  TEST_WITH(a_server_without_lengths_gets_range_requests),
	  TEST_WITH(compressed_objects_are_read_as_stored),
	  TEST_WITH(compressed_objects_have_a_size),
	  TEST_WITH(a_head_without_a_length_is_not_fatal),
	  TEST_WITH(a_code_counts_more_than_its_status),
	  TEST_WITH(directory_buckets_are_refused),
	  TEST_WITH(expired_keys_cost_one_request),
	  TEST_WITH(a_400_to_a_head_is_explained_by_a_get),
	  TEST_WITH(an_error_may_come_as_a_listing),
	  TEST_WITH(a_404_from_a_proxy_is_not_a_missing_object),
	  TEST_WITH(proxies_have_statuses_of_their_own),
	  TEST_WITH(a_head_of_a_missing_key_may_be_forbidden),
	  TEST_WITH(incomplete_entries_are_skipped),
	  TEST_WITH(keys_outside_the_prefix_are_skipped),
	  TEST_WITH(a_server_may_ignore_the_delimiter),
	  TEST_WITH(a_file_hides_a_directory_with_a_warning),
	  TEST_WITH(a_page_without_a_token_is_followed),
	  TEST_WITH(a_token_implies_more_pages),
	  TEST_WITH(a_looping_listing_fails),
	  TEST_WITH(one_token_may_lead_through_all_pages),
	  TEST_WITH(an_empty_page_is_not_the_last))
