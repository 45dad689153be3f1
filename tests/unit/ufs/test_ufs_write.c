/*
 * Tests the write operations of the HTTP-based storage drivers against scripted
 * responses.  It covers errors and races that the servers of the integration
 * tests (test_storages_write.py) do not produce.
 */

#include "lib/test.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/s3/s3_call.h"
#include "ufs/ufs_parts.h"

#define MIB (UINT64_C(1) << 20)

#define BEGUN                                                       \
	"<InitiateMultipartUploadResult><UploadId>u+1</UploadId></" \
	"InitiateMultipartUploadResult>"
#define COMPLETED                                               \
	"<CompleteMultipartUploadResult><ETag>\"e-2\"</ETag></" \
	"CompleteMultipartUploadResult>"
#define COPIED      "<CopyObjectResult><ETag>\"7\"</ETag></CopyObjectResult>"
#define NO_TAGS     "<Tagging><TagSet/></Tagging>"
#define OUR_TAG     "x-amz-meta-acached-tag: 00000000000000ab\r\n"
#define ERROR(code) "<Error><Code>" code "</Code></Error>"
#define UPLOADS(them) \
	"<ListMultipartUploadsResult>" them "</ListMultipartUploadsResult>"
#define UPLOAD(id, who)                                                      \
	"<Upload><Key>k</Key><UploadId>" id "</UploadId><Initiator><ID>" who \
	"</ID></Initiator></Upload>"
#define OBJECT(name, size) \
	"{\"name\":\"" name "\",\"size\":\"" size "\",\"generation\":\"77\"}"
#define STATUS(id)                                         \
	"{\"FileStatus\":{\"type\":\"FILE\",\"length\":5," \
	"\"modificationTime\":9,\"fileId\":" id "}}"
#define EXCEPTION(name)                                                        \
	"{\"RemoteException\":{\"exception\":\"" name "\",\"message\":\"it\"}" \
	"}"

static struct fixture {
	struct ufs_env env;
	struct http_fake *server;
	char endpoint[64];
	struct ufs *ufs;
	const struct ufs_write_ops *ops;
	struct ufs_write w;
	int code;
	unsigned may; /* how many times may_publish() succeeds */
} f;

static void pull(struct ufs_write *, struct ufs_pull *p)
{
	memset(p->buf, 'x', p->len);
	p->done(p, 0);
}

static bool may_publish(struct ufs_write *)
{
	return f.may && f.may--;
}

static int setup(void **)
{
	static const char *const paths[] = { "a&b", "c" };

	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){ .may = 1000 };
	f.env.loop = loop_uv_new();
	f.server = http_fake_new(f.env.loop);
	snprintf(f.endpoint, sizeof(f.endpoint), "http://127.0.0.1:%d",
		 http_fake_port(f.server));
	f.w = (struct ufs_write){
		.path = "k",
		.to = "t",
		.paths = paths,
		.n_paths = 2,
		.stat = { .size = 5,
			  .mode = S_IFREG,
			  .uid = UINT32_MAX,
			  .version = { 1, "7" } },
		.tag = 0xab,
		.pull = pull,
		.may_publish = may_publish,
	};
	return 0;
}

static int teardown(void **)
{
	if (f.ufs)
		f.ufs->ops->close(f.ufs);
	http_fake_free(f.server);
	loop_uv_free(f.env.loop);
	return 0;
}

static void open_with(const char *uri, const struct ufs_option *options)
{
	f.env.options = options;
	for (f.env.n_options = 0; options[f.env.n_options].key;)
		f.env.n_options++;
	assert_int_equal(ufs_open(&f.ufs, &f.env, uri, NULL), 0);
	f.ops = f.ufs->ops->write;
}

static void open_s3(const char *key, const char *value)
{
	open_with("s3://bucket",
		  (struct ufs_option[]){ { "s3.endpoint", f.endpoint },
					 { "aws.accessKeyId", "id" },
					 { "aws.secretKey", "secret" },
					 { "s3.attempts", "2" },
					 { "s3.requester-pays", "true" },
					 { key, value },
					 { 0 } });
}

static void open_gcs(void)
{
	open_with("gs://bucket",
		  (struct ufs_option[]){ { "gs.endpoint", f.endpoint },
					 { "gs.anonymous", "true" },
					 { 0 } });
}

static void open_azure(void)
{
	open_with("abfs://box@lake.dfs.localhost",
		  (struct ufs_option[]){ { "azure.endpoint", f.endpoint },
					 { "azure.sas", "sv=1&sig=s" },
					 { 0 } });
}

static void open_hdfs(void)
{
	char *uri = mem_printf("webhdfs%s/d", f.endpoint + strlen("http"));

	open_with(uri, (struct ufs_option[]){ { "hdfs.user", "u" }, { 0 } });
	free(uri);
}

static void answer(int status, const char *fields, const char *body)
{
	char *raw =
		mem_printf("HTTP/1.1 %d X\r\nContent-Length: %zu\r\n%s\r\n%s",
			   status, strlen(body), fields, body);

	http_fake_answer(f.server, raw, false);
	free(raw);
}

/* Queues the response to a HEAD. */
static void describe(uint64_t size, const char *etag, const char *fields)
{
	char *raw = mem_printf("HTTP/1.1 200 X\r\nContent-Length: %" PRIu64
			       "\r\nETag: \"%s\"\r\n%s\r\n",
			       size, etag, fields);

	http_fake_answer(f.server, raw, false);
	free(raw);
}

/* The request reaches the server, but its response is cut off. */
static void lose_answer(void)
{
	http_fake_answer(f.server,
			 "HTTP/1.1 200 X\r\nContent-Length: 9\r\n\r\n", true);
}

static void on_written(struct ufs_write *, int code)
{
	f.code = code;
	loop_uv_stop(f.env.loop);
}

static int run(ufs_write_fn op)
{
	f.code = 1;
	op(f.ufs, &f.w, on_written);
	assert_int_equal(f.code, 1);
	loop_uv_run(f.env.loop);
	return f.code;
}

static bool was_sent(const char *text)
{
	return strstr(http_fake_all(f.server), text);
}

static void assert_version(const char *version)
{
	assert_int_equal(f.w.version.len, strlen(version));
	assert_memory_equal(f.w.version.bytes, version, strlen(version));
}

static void parts_reach_the_longest_file(void **)
{
	const uint64_t size = UINT64_C(1) << 42;

	assert_int_equal(ufs_part_size(80000 * MIB, 8 * MIB, 10000), 8 * MIB);
	assert_int_equal(ufs_part_size(80000 * MIB + 1, 8 * MIB, 10000),
			 9 * MIB);
	assert_int_equal(ufs_part_size(size, 8 * MIB, 10000), 420 * MIB);
	assert_int_equal(ufs_part_size(size, 8 * MIB, 50000), 84 * MIB);
}

/* ---- S3 ---- */

static void a_put_has_a_checksum_and_its_options(void **)
{
	open_s3("s3.kms-key", "alias/k");
	answer(400, "", ERROR("BadDigest"));
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->put), 0);
	assert_version("e");
	assert_false(f.w.unsure);
	assert_true(was_sent("Content-MD5: +w4ix5rHVnnpiB5roYOzVA==\r\n"));
	assert_true(was_sent("x-amz-server-side-encryption: aws:kms\r\n"));
	assert_true(was_sent("-aws-kms-key-id: alias/k\r\n"));
	assert_true(
		was_sent("SignedHeaders=content-md5;content-type;host;"
			 "x-amz-content-sha256;"
			 "x-amz-date;x-amz-request-payer;x-amz-server-side"));
	assert_true(was_sent("\r\n\r\nxxxxx"));
}

/* As on Amazon S3.  A body that was damaged on its way is sent again. */
static void a_put_has_a_crc_where_that_is_verified(void **)
{
	struct s3 *s3;

	open_s3(NULL, NULL);
	s3 = container_of(f.ufs, struct s3, ufs);
	assert_false(s3->verifies_crc);
	s3->verifies_crc = true;
	answer(400, "", ERROR("BadDigest"));
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->put), 0);
	assert_version("e");
	assert_true(was_sent("x-amz-checksum-crc32c: 97N5Rg==\r\n"));
	assert_true(was_sent(";host;x-amz-checksum-crc32c;"));
	assert_true(was_sent("x-amz-sdk-checksum-algorithm: CRC32C\r\n"));
	assert_true(was_sent(";x-amz-sdk-checksum-algorithm"));
	assert_false(was_sent("Content-MD5"));

	s3->crc = S3_CRC_UNUSABLE;
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->put), 0);
	assert_true(was_sent("Content-MD5: +w4ix5rHVnnpiB5roYOzVA==\r\n"));
}

static void write_errors_keep_their_errno(void **)
{
	open_s3(NULL, NULL);
	answer(403, "", ERROR("QuotaExceeded"));
	assert_int_equal(run(f.ops->put), -EDQUOT);
	answer(404, "", "");
	answer(404, "", ERROR("NoSuchBucket"));
	assert_int_equal(run(f.ops->copy), -EIO);
	answer(403, "", ERROR("AccessDenied"));
	assert_int_equal(run(f.ops->put), -EACCES);
	assert_non_null(strstr(f.w.err.msg, "s3://bucket/k: 403 AccessDenied"));
	assert_non_null(strstr(f.w.err.msg, "s3:PutObject"));
	assert_false(f.w.unsure);
}

static void the_last_bytes_wait_for_permission(void **)
{
	open_s3(NULL, NULL);
	f.w.stat.size = MIB;
	f.may = 1;
	assert_int_equal(run(f.ops->put), -ECANCELED);
	assert_int_equal(http_fake_requests(f.server), 0);
	assert_false(f.w.unsure);
}

static void a_lost_response_makes_the_result_unsure(void **)
{
	open_s3(NULL, NULL);
	lose_answer();
	f.may = 2;
	assert_int_equal(run(f.ops->put), -ECANCELED);
	assert_int_equal(http_fake_requests(f.server), 1);
	assert_true(f.w.unsure);
}

static void answer_two_parts(void)
{
	f.w.stat.size = 9 * MIB;
	answer(200, "", BEGUN);
	answer(200, "ETag: \"00112233445566778899aabbccddeeff\"\r\n", "");
	answer(200, "ETag: \"00112233445566778899aabbccddeeff\"\r\n", "");
}

static void a_completion_may_fail_inside_a_200(void **)
{
	open_s3(NULL, NULL);
	answer_two_parts();
	answer(200, "", "  \n" ERROR("InternalError"));
	answer(200, "", " \n<?xml version=\"1.0\"?>" COMPLETED);
	describe(9 * MIB, "e-2", "");
	assert_int_equal(run(f.ops->put), 0);
	assert_version("e-2");
	assert_false(was_sent("DELETE"));

	answer_two_parts();
	answer(200, "", ERROR("InvalidPart"));
	answer(204, "", "");
	assert_int_equal(run(f.ops->put), -EIO);
	assert_non_null(strstr(f.w.err.msg, "InvalidPart"));
	assert_true(was_sent("DELETE /bucket/k?uploadId=u%2B1 "));
}

static void a_successful_completion_is_verified(void **)
{
	open_s3(NULL, NULL);
	f.w.receipt = "u\n0\np";
	answer(200, "", COMPLETED);
	describe(5, "other", "");
	assert_int_equal(run(f.ops->publish), -ESTALE);
	assert_version("");

	answer(200, "", COMPLETED);
	describe(5, "other", OUR_TAG);
	assert_int_equal(run(f.ops->publish), 0);
	assert_version("other");

	answer(200, "", COMPLETED);
	answer(500, "", "");
	answer(500, "", "");
	assert_int_equal(run(f.ops->publish), -EIO);
	assert_true(f.w.unsure);
}

static void a_conflicting_completion_is_not_repeated(void **)
{
	open_s3(NULL, NULL);
	f.w.condition.kind = UFS_IF_ABSENT;
	answer_two_parts();
	answer(404, "", "");
	answer(200, "", ERROR("ConditionalRequestConflict"));
	answer(404, "", "");
	answer(204, "", "");
	assert_int_equal(run(f.ops->put), -EAGAIN);
	assert_true(was_sent("DELETE /bucket/k?uploadId=u%2B1 "));
}

static void lose_completion(const char *etag)
{
	char *head = mem_printf("HTTP/1.1 200 X\r\nContent-Length: "
				"9437184\r\nETag: \"%s\"\r\n\r\n",
				etag);

	answer_two_parts();
	lose_answer();
	answer(404, "", ERROR("NoSuchUpload"));
	http_fake_answer(f.server, head, false);
	free(head);
}

static void only_our_etag_proves_a_completion(void **)
{
	open_s3(NULL, NULL);
	lose_completion("99556f33a844eb186c38a2f61f5350d3-2");
	assert_int_equal(run(f.ops->put), 0);
	assert_version("99556f33a844eb186c38a2f61f5350d3-2");

	lose_completion("00000000000000000000000000000000-2");
	answer(404, "", ERROR("NoSuchUpload"));
	assert_int_equal(run(f.ops->put), -EIO);
	assert_true(f.w.unsure);
}

static void uploads_of_other_users_are_not_aborted(void **)
{
	open_s3(NULL, NULL);
	answer(200, "", UPLOADS(UPLOAD("theirs", "other")));
	answer(200, "", BEGUN);
	answer(200, "",
	       UPLOADS(UPLOAD("theirs", "arn:aws:sts::1:assumed-role/etl/a")
			       UPLOAD("dead",
				      "arn:aws:sts::1:assumed-role/cache/a")
				       UPLOAD("u+1", "arn:aws:sts::1:assumed-"
						     "role/cache/b")));
	answer(204, "", "");
	answer(204, "", "");
	assert_int_equal(run(f.ops->discard), 0);
	assert_true(was_sent("DELETE /bucket/k?uploadId=dead "));
	assert_true(was_sent("DELETE /bucket/k?uploadId=u%2B1 "));
	assert_false(was_sent("uploadId=theirs"));

	answer(403, "", ERROR("AccessDenied"));
	assert_int_equal(run(f.ops->discard), 0);
}

static void a_staged_upload_outlives_sweeps_and_errors(void **)
{
	char *receipt;

	open_s3(NULL, NULL);
	lose_answer();
	answer(200, "", BEGUN);
	answer(200, "ETag: \"p\"\r\n", "");
	answer(200, "", UPLOADS(UPLOAD("stray", "we") UPLOAD("u+1", "we")));
	answer(200, "",
	       "<InitiateMultipartUploadResult><UploadId>probe</UploadId>"
	       "</InitiateMultipartUploadResult>");
	answer(200, "", UPLOADS(UPLOAD("stray", "we") UPLOAD("u+1", "we")));
	answer(204, "", "");
	answer(204, "", "");
	assert_int_equal(run(f.ops->stage), 0);
	assert_true(was_sent("DELETE /bucket/k?uploadId=stray "));
	f.w.receipt = receipt = f.w.new_receipt;
	f.w.new_receipt = NULL;

	answer(500, "", ERROR("InternalError"));
	answer(500, "", ERROR("InternalError"));
	answer(200, "", "<ListPartsResult/>");
	assert_int_equal(run(f.ops->publish), -EIO);
	answer(200, "", COMPLETED);
	describe(5, "e-2", "");
	assert_int_equal(run(f.ops->publish), 0);
	assert_false(was_sent("DELETE /bucket/k?uploadId=u%2B1 "));

	answer(404, "", ERROR("NoSuchUpload"));
	describe(5, "e-2", OUR_TAG);
	answer(404, "", ERROR("NoSuchUpload"));
	assert_int_equal(run(f.ops->publish), 0);
	assert_version("e-2");
	free(receipt);
}

static void an_undeleted_key_fails_its_batch(void **)
{
	open_s3("s3.max-requests", "1");
	answer(200, "",
	       "<DeleteResult><Error><Key>c</Key><Code>AccessDenied</Code></"
	       "Error></DeleteResult>");
	answer(204, "", "");
	answer(403, "", ERROR("AccessDenied"));
	assert_int_equal(run(f.ops->remove), -EACCES);
	assert_true(was_sent("<Key>a&#38;b</Key>"));
	assert_non_null(strstr(f.w.err.msg, "s3://bucket/c: 403"));
}

static void a_server_without_batches_is_asked_once(void **)
{
	int i;

	open_s3(NULL, NULL);
	answer(501, "", ERROR("NotImplemented"));
	for (i = 0; i < 4; i++)
		answer(204, "", "");
	assert_int_equal(run(f.ops->remove), 0);
	assert_int_equal(run(f.ops->remove), 0);
	assert_int_equal(http_fake_requests(f.server), 5);
}

static void a_copy_over_5_gib_goes_in_parts(void **)
{
	int i;

	open_s3("s3.dialect", "rgw");
	f.w.stat.size = 5120 * MIB + 1;
	http_fake_answer(f.server,
			 "HTTP/1.1 200 X\r\nContent-Length: "
			 "5368709121\r\nETag: \"7\"\r\n\r\n",
			 false);
	answer(200, "", NO_TAGS);
	answer(200, "", BEGUN);
	for (i = 0; i < 21; i++)
		answer(200, "",
		       "<CopyPartResult><ETag>p</ETag></CopyPartResult>");
	describe(f.w.stat.size, "7", "");
	answer(200, "", COMPLETED);
	describe(f.w.stat.size, "e-2", "");
	assert_int_equal(run(f.ops->copy), 0);
	assert_true(was_sent("source-range: bytes=5368709120-5368709120\r\n"));
	assert_true(was_sent("<PartNumber>21</PartNumber>"));
}

static void an_empty_object_has_a_checksum(void **)
{
	static const char md5[] = "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==\r\n";

	open_s3("s3.directory-markers", "true");
	f.w.stat.size = 0;
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->put), 0);
	assert_non_null(strstr(http_fake_head(f.server), md5));
	f.w.stat.mode = S_IFDIR;
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->make), 0);
	assert_non_null(strstr(http_fake_head(f.server), md5));
}

#define CLASS_AND_KEY                               \
	"x-amz-storage-class: STANDARD_IA\r\n"      \
	"x-amz-server-side-encryption: aws:kms\r\n" \
	"x-amz-server-side-encryption-aws-kms-key-id: arn:k1\r\n"

static void a_copy_keeps_class_and_key(void **)
{
	open_s3("s3.copy-cutoff", "5M");
	describe(5, "7", CLASS_AND_KEY);
	answer(200, "", COPIED);
	assert_int_equal(run(f.ops->copy), 0);
	assert_non_null(strstr(http_fake_head(f.server), CLASS_AND_KEY));
	assert_false(was_sent("REPLACE"));

	describe(6 * MIB, "7", "x-minio-deployment-id: 1\r\n" CLASS_AND_KEY);
	answer(200, "", NO_TAGS);
	answer(403, "", ERROR("QuotaExceeded"));
	assert_int_equal(run(f.ops->copy), -EDQUOT);
	assert_non_null(strstr(http_fake_head(f.server), "?uploads="));
	assert_non_null(strstr(http_fake_head(f.server), CLASS_AND_KEY));

	describe(5, "7", "");
	answer(403, "", ERROR("AccessDenied"));
	assert_int_equal(run(f.ops->copy), -EACCES);
	assert_non_null(strstr(f.w.err.msg, "s3:PutObjectTagging"));
}

static void the_kms_key_of_the_mount_wins(void **)
{
	open_s3("s3.kms-key", "alias/k2");
	describe(5, "7", CLASS_AND_KEY);
	answer(200, "", COPIED);
	assert_int_equal(run(f.ops->copy), 0);
	assert_true(was_sent("-aws-kms-key-id: alias/k2\r\n"));
	assert_false(was_sent("arn:k1"));
}

static void answer_copy(struct timer *)
{
	answer(200, "", COPIED);
}

static void a_long_copy_may_be_silent(void **)
{
	struct timer late;

	open_s3("s3.timeout", "1");
	f.w.stat.size = 4096 * MIB;
	describe(f.w.stat.size, "7", "Server: MinIO\r\n");
	list_init(&late.link);
	loop_timer_start(f.env.loop, &late, 2500, answer_copy);
	assert_int_equal(run(f.ops->copy), 0);
	assert_int_equal(http_fake_requests(f.server), 2);
	assert_false(f.w.unsure);
}

static void parts_of_a_changed_source_are_dropped(void **)
{
	int i;

	open_s3("s3.dialect", "r2");
	describe(5120 * MIB + 1, "7", "");
	answer(501, "", ERROR("NotImplemented"));
	answer(200, "", BEGUN);
	for (i = 0; i < 21; i++)
		answer(200, "",
		       "<CopyPartResult><ETag>p</ETag></CopyPartResult>");
	describe(5120 * MIB + 1, "8", "");
	answer(204, "", "");
	assert_int_equal(run(f.ops->copy), ERR_CHANGED);
	assert_false(was_sent("<CompleteMultipartUpload>"));
	assert_false(was_sent("copy-source-if-match"));
	assert_true(was_sent("DELETE /bucket/t?uploadId="));
}

static void a_lost_answer_is_no_conflict(void **)
{
	open_s3(NULL, NULL);
	f.w.condition.kind = UFS_IF_ABSENT;
	answer(404, "", "");
	lose_answer();
	describe(5, "e", OUR_TAG);
	assert_int_equal(run(f.ops->put), 0);
	assert_version("e");
	assert_true(was_sent("If-None-Match: *\r\n") && was_sent(OUR_TAG));

	/* Another writer has appended to our object and kept its metadata. */
	describe(6, "e2", OUR_TAG);
	assert_int_equal(run(f.ops->put), ERR_CONFLICT);
}

static void a_completion_may_meet_another_writer(void **)
{
	open_s3(NULL, NULL);
	f.w.condition = (struct ufs_condition){ .kind = UFS_IF_VERSION,
						.version = { 1, "1" } };
	answer_two_parts();
	describe(3, "1", "");
	answer(200, "", ERROR("PreconditionFailed"));
	answer(404, "", "");
	answer(204, "", "");
	assert_int_equal(run(f.ops->put), ERR_CONFLICT);
	assert_true(f.w.target_missing);
	assert_true(was_sent("If-Match: \"1\"\r\n"));
	assert_true(was_sent("DELETE /bucket/k?uploadId="));
}

static void the_target_is_checked_if_conditions_are_ignored(void **)
{
	open_s3(NULL, NULL);
	f.w.condition.kind = UFS_IF_ABSENT;
	answer(404, "", "");
	answer(501, "", ERROR("NotImplemented"));
	answer(404, "", "");
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->put), 0);
	answer(404, "", "");
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->put), 0);
	assert_null(strstr(http_fake_head(f.server), "If-None-Match"));
	describe(5, "theirs", "");
	assert_int_equal(run(f.ops->put), ERR_CONFLICT);
	assert_int_equal(http_fake_requests(f.server), 7);
}

static void a_retry_checks_its_condition_again(void **)
{
	open_s3(NULL, NULL);
	f.w.condition.kind = UFS_IF_ABSENT;
	describe(5, "7", "");
	answer(404, "", "");
	answer(503, "", ERROR("SlowDown"));
	describe(5, "theirs", "");
	assert_int_equal(run(f.ops->copy), ERR_CONFLICT);
	assert_int_equal(strncmp(http_fake_head(f.server), "HEAD ", 5), 0);

	answer(404, "", "");
	answer(503, "", ERROR("SlowDown"));
	answer(404, "", "");
	answer(200, "ETag: \"e\"\r\n", "");
	assert_int_equal(run(f.ops->put), 0);
	assert_int_equal(http_fake_requests(f.server), 8);
}

/* ---- other storages ---- */

static void hdfs_sends_a_checked_rename_once(void **)
{
	open_hdfs();
	answer(200, "", STATUS("3"));
	answer(200, "", "");
	assert_int_equal(run(f.ops->rename), 0);
	f.w.condition = (struct ufs_condition){ .kind = UFS_IF_VERSION,
						.version = f.w.version };
	answer(200, "", STATUS("3"));
	answer(200, "", STATUS("3"));
	answer(503, "", ""); /* Throttling repeats the check first. */
	answer(200, "", STATUS("4"));
	assert_int_equal(run(f.ops->rename), ERR_CONFLICT);
	assert_int_equal(http_fake_requests(f.server), 6);

	answer(200, "", STATUS("3"));
	answer(200, "", STATUS("3"));
	answer(500, "", "");
	answer(200, "", "");
	assert_int_equal(run(f.ops->rename), -EIO);
	assert_int_equal(http_fake_requests(f.server), 9);
}

/* A proxy may answer 503 after it has passed the request on. */
static void hdfs_recognizes_a_rename_behind_a_503(void **)
{
	open_hdfs();
	answer(200, "", STATUS("3"));
	answer(200, "", "");
	assert_int_equal(run(f.ops->rename), 0);
	f.w.condition = (struct ufs_condition){ .kind = UFS_IF_VERSION,
						.version = f.w.version };
	answer(200, "", STATUS("4"));
	answer(200, "", STATUS("3"));
	answer(503, "", "");
	answer(200, "", STATUS("4"));
	assert_int_equal(run(f.ops->rename), 0);
	assert_int_equal(http_fake_requests(f.server), 6);
}

static void google_refuses_the_last_chunk(void **)
{
	open_gcs();
	f.w.condition = (struct ufs_condition){ .kind = UFS_IF_VERSION,
						.version = { 2, "77" } };
	answer(200, "", OBJECT("k", "1"));
	answer(200, "Location: http://127.0.0.1:1/upload/it?upload_id=1\r\n",
	       "");
	answer(412, "", "");
	answer(200, "",
	       "{\"name\":\"k\",\"size\":\"5\",\"generation\":\"78\"}");
	answer(499, "", "");
	assert_int_equal(run(f.ops->put), ERR_CONFLICT);
	assert_false(f.w.target_missing);
	assert_true(was_sent("&name=k&ifGenerationMatch=77 "));
	assert_true(was_sent("\"acached-tag\":\"00000000000000ab\""));
}

static void a_long_rewrite_goes_in_short_calls(void **)
{
	open_gcs();
	f.w.stat.size = 1024 * MIB;
	answer(200, "",
	       "{\"done\":true,\"resource\":" OBJECT("t", "1073741824") "}");
	assert_int_equal(run(f.ops->copy), 0);
	assert_true(was_sent("&maxBytesRewrittenPerCall=268435456 "));
}

static void hdfs_refuses_a_target_that_has_appeared(void **)
{
	open_hdfs();
	f.w.condition.kind = UFS_IF_ABSENT;
	answer(200, "", STATUS("3"));
	answer(404, "", EXCEPTION("FileNotFoundException"));
	answer(403, "",
	       "{\"RemoteException\":{\"exception\":"
	       "\"FileAlreadyExistsException\",\"message\":"
	       "\"rename destination /d/t already exists\"}}");
	assert_int_equal(run(f.ops->rename), ERR_CONFLICT);
	assert_true(was_sent("&renameoptions=NONE&"));
}

static void a_chunk_that_was_cut_is_sent_again(void **)
{
	open_gcs();
	f.w.stat.size = 32 * MIB + 1;
	answer(501, "", ""); /* to the multipart upload */
	answer(200, "Location: http://127.0.0.1:1/upload/it?upload_id=1\r\n",
	       "");
	answer(308, "Range: bytes=0-262143\r\n", "");
	answer(308, "Range: bytes=0-33554431\r\n", "");
	answer(200, "", OBJECT("k", "33554433"));
	assert_int_equal(run(f.ops->put), 0);
	assert_version("77");
	assert_true(was_sent("PUT /upload/it?upload_id=1 "));
	assert_non_null(
		strstr(http_fake_head(f.server),
		       "Content-Range: bytes 33554432-33554432/33554433\r\n"));
}

static void google_gets_the_checksum(void **)
{
	open_gcs();
	answer(200, "", OBJECT("k", "5"));
	assert_int_equal(run(f.ops->put), 0);
	assert_true(was_sent("X-Goog-Hash: crc32c=97N5Rg==\r\n"));
}

static void a_rewrite_continues_until_it_is_done(void **)
{
	open_gcs();
	answer(200, "", "{\"done\":false,\"rewriteToken\":\"a+\"}");
	answer(200, "", "{\"done\":true,\"resource\":" OBJECT("t", "5") "}");
	assert_int_equal(run(f.ops->copy), 0);
	assert_version("77");
	assert_true(was_sent("/o/k/rewriteTo/b/bucket/o/"
			     "t?ifSourceGenerationMatch=7&rewriteToken=a%2B "));
	answer(412, "", "");
	assert_int_equal(run(f.ops->copy), ERR_CHANGED);
}

static void a_pending_copy_is_waited_for(void **)
{
	open_azure();
	answer(202, "ETag: \"1\"\r\nx-ms-copy-status: pending\r\n", "");
	answer(200, "ETag: \"2\"\r\nx-ms-copy-status: success\r\n", "");
	assert_int_equal(run(f.ops->copy), 0);
	assert_version("2");
	assert_true(was_sent("/box/k?sv=1&sig=s\r\n"));
	answer(202, "ETag: \"1\"\r\nx-ms-copy-status: pending\r\n", "");
	answer(200, "ETag: \"2\"\r\nx-ms-copy-status: failed\r\n", "");
	assert_int_equal(run(f.ops->copy), -EIO);
}

static void a_hierarchical_directory_may_stay(void **)
{
	open_azure();
	f.w.n_paths = 1;
	f.w.stat.mode = S_IFDIR;
	answer(200, "x-ms-resource-type: directory\r\n", "");
	answer(409, "x-ms-error-code: DirectoryIsNotEmpty\r\n", "");
	assert_int_equal(run(f.ops->remove), 0);
	f.w.path = "a./b";
	assert_int_equal(run(f.ops->put), -EILSEQ);
	assert_int_equal(http_fake_requests(f.server), 2);
}

static void on_stat(struct ufs_req *, ssize_t result)
{
	f.code = (int)result;
	loop_uv_stop(f.env.loop);
}

/* `object` describes the empty object "k", and `below` lists a key below it. */
static void check_marker(const char *object, const char *none,
			 const char *below)
{
	for (int i = 0; i < 3; i++) {
		struct ufs_req req = { .path = "k" };

		answer(200, "ETag: \"1\"\r\n", object);
		answer(i ? 200 : 403, "", i == 2 ? below : none);
		f.ufs->ops->stat(f.ufs, &req, on_stat);
		loop_uv_run(f.env.loop);
		assert_int_equal(f.code, 0);
		assert_int_equal(req.stat.mode, i == 2 ? S_IFDIR : S_IFREG);
	}
	f.w.n_paths = 1;
	f.w.stat.mode = S_IFDIR;
}

static void an_empty_gcs_object_may_be_a_marker(void **)
{
	open_gcs();
	check_marker(OBJECT("k", "0"), "{\"kind\":\"storage#objects\"}",
		     "{\"kind\":\"storage#objects\",\"prefixes\":[\"k/d/\"]}");
	answer(204, "", "");
	answer(200, "", OBJECT("a&b", "1"));
	assert_int_equal(run(f.ops->remove), 0);
	answer(204, "", "");
	answer(200, "", OBJECT("a&b", "0"));
	answer(204, "", "");
	assert_int_equal(run(f.ops->remove), 0);
	assert_true(was_sent("DELETE /storage/v1/b/bucket/o/a%26b?"));
	assert_int_equal(http_fake_requests(f.server), 11);
}

#define BLOBS(them)                        \
	"<EnumerationResults><Blobs>" them \
	"</Blobs><NextMarker/></EnumerationResults>"

static void an_empty_blob_may_be_a_marker(void **)
{
	open_azure();
	check_marker("", BLOBS(""),
		     BLOBS("<BlobPrefix><Name>k/d/</Name></BlobPrefix>"));
	answer(200, "", "");
	answer(202, "", "");
	answer(202, "", "");
	assert_int_equal(run(f.ops->remove), 0);
	assert_true(was_sent("DELETE /box/a%26b?"));
}

static int rename_twice(const char *target)
{
	answer(200, "", STATUS("3"));
	lose_answer();
	answer(404, "", EXCEPTION("FileNotFoundException"));
	answer(200, "", target);
	return run(f.ops->rename);
}

static void the_target_confirms_a_lost_rename(void **)
{
	open_hdfs();
	assert_int_equal(rename_twice(STATUS("3")), 0);
	assert_version("3:9:5");
	assert_int_equal(rename_twice(STATUS("4")), -EIO);
}

static void a_rename_that_returns_false_has_failed(void **)
{
	open_hdfs();
	answer(200, "", STATUS("3"));
	answer(200, "", "{\"boolean\":false}");
	assert_int_equal(run(f.ops->rename), -EIO);
	answer(200, "", STATUS("3"));
	answer(403, "", EXCEPTION("NSQuotaExceededException"));
	assert_int_equal(run(f.ops->rename), -EDQUOT);
}

TEST_MAIN(TEST_WITH(parts_reach_the_longest_file),
	  TEST_WITH(a_put_has_a_checksum_and_its_options),
	  TEST_WITH(a_put_has_a_crc_where_that_is_verified),
	  TEST_WITH(write_errors_keep_their_errno),
	  TEST_WITH(the_last_bytes_wait_for_permission),
	  TEST_WITH(a_lost_response_makes_the_result_unsure),
	  TEST_WITH(a_completion_may_fail_inside_a_200),
	  TEST_WITH(a_successful_completion_is_verified),
	  TEST_WITH(a_conflicting_completion_is_not_repeated),
	  TEST_WITH(only_our_etag_proves_a_completion),
	  TEST_WITH(uploads_of_other_users_are_not_aborted),
	  TEST_WITH(a_staged_upload_outlives_sweeps_and_errors),
	  TEST_WITH(an_undeleted_key_fails_its_batch),
	  TEST_WITH(a_server_without_batches_is_asked_once),
	  TEST_WITH(a_copy_over_5_gib_goes_in_parts),
	  TEST_WITH(an_empty_object_has_a_checksum),
	  TEST_WITH(a_copy_keeps_class_and_key),
	  TEST_WITH(the_kms_key_of_the_mount_wins),
	  TEST_WITH(a_long_copy_may_be_silent),
	  TEST_WITH(parts_of_a_changed_source_are_dropped),
	  TEST_WITH(a_lost_answer_is_no_conflict),
	  TEST_WITH(a_completion_may_meet_another_writer),
	  TEST_WITH(the_target_is_checked_if_conditions_are_ignored),
	  TEST_WITH(a_retry_checks_its_condition_again),
	  TEST_WITH(hdfs_sends_a_checked_rename_once),
	  TEST_WITH(hdfs_recognizes_a_rename_behind_a_503),
	  TEST_WITH(google_refuses_the_last_chunk),
	  TEST_WITH(a_long_rewrite_goes_in_short_calls),
	  TEST_WITH(hdfs_refuses_a_target_that_has_appeared),
	  TEST_WITH(a_chunk_that_was_cut_is_sent_again),
	  TEST_WITH(google_gets_the_checksum),
	  TEST_WITH(a_rewrite_continues_until_it_is_done),
	  TEST_WITH(a_pending_copy_is_waited_for),
	  TEST_WITH(a_hierarchical_directory_may_stay),
	  TEST_WITH(an_empty_gcs_object_may_be_a_marker),
	  TEST_WITH(an_empty_blob_may_be_a_marker),
	  TEST_WITH(the_target_confirms_a_lost_rename),
	  TEST_WITH(a_rename_that_returns_false_has_failed))
