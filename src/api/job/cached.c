/*
 * Answers a plain GetObject from the cache, and with --s3-immutable also a
 * HeadObject.
 *
 * The steps are: mount the bucket on first use; get the object's version and
 * headers from reply_cache.c or the leader; send its bytes.  The leader may
 * reply with a claim instead (first_read.c).  Any failure before the first byte
 * forwards the request, so every error comes from the storage.
 */
#include <errno.h>
#include <inttypes.h>
#include <strings.h>
#include <sys/param.h>

#include "api/files/download.h"
#include "api/files/files_state.h"
#include "api/job/job.h"

/* The SDK for Java sends the checksum of a GET's empty body. */
static bool cached_understands(const char *header)
{
	return (strncasecmp(header, "x-", 2) != 0 &&
		strncasecmp(header, "if-", 3) != 0) ||
	       job_is_among(
		       header,
		       "if-match x-amz-date x-amz-content-sha256 "
		       "x-amz-security-token x-amz-user-agent "
		       "x-amz-api-version x-amz-checksum-mode "
		       "x-amz-request-payer "
		       "x-amz-te x-amzn-trace-id x-amz-checksum-crc32 "
		       "x-amz-sdk-checksum-algorithm x-amz-tagging-directive ");
}

static bool cached_is_plain_read(const struct job_request *j)
{
	const char *key = j->s3.at.key;
	const char *range = api_request_header(&j->s3.base, "Range");
	const struct http_pair *p;
	uint64_t offset, len;

	if (job_has_arguments(j))
		return false;
	for (p = j->s3.base.head.fields; p->name; p++)
		if (!cached_understands(p->name))
			return false;
	if (!key[0] || key[strlen(key) - 1] == '/')
		return false;
	if (!range)
		return job_has_method(j, "GET") || job_has_method(j, "HEAD");
	return job_has_method(j, "GET") &&
	       s3_range_read(range, INT64_MAX, &offset, &len) == S3_RANGE_PART;
}

/* ---- reading ---- */

/*
 * Whether the reader may combine the response with others, without noticing a
 * change between them.  Some clients begin every read with a range from 0 that
 * is longer than most objects.
 */
static bool cached_is_piece(const struct api_request *req, uint64_t length)
{
	static const char start[] = "bytes=0-";
	const char *range = api_request_header(req, "Range");
	uint64_t last;

	if (!range || api_request_header(req, "If-Match"))
		return false;
	return strncmp(range, start, strlen(start)) != 0 ||
	       !s3_number(range + strlen(start), &last) || last < length;
}

/* An eviction or another reader can end an old version at any time, so a reader
 * of pieces must not begin with one. */
static bool cached_needs_check(struct job_request *j, uint64_t length)
{
	return !j->shared->immutable && cached_is_piece(&j->s3.base, length);
}

static uint64_t cached_max_age_ms(struct job_request *j, uint64_t length)
{
	return cached_needs_check(j, length)
		       ? MIN(j->shared->max_age_ms, OBJECT_PARTIAL_AGE_MS)
		       : j->shared->max_age_ms;
}

/* Another node may have mounted the bucket at the same time, without paying. */
static void cached_forward(struct job_request *j, int code)
{
	if (code == -EACCES && j->bucket->mount == JOB_MOUNT_PAYS)
		j->bucket->mount = JOB_MOUNTED;
	job_forward(j);
}

/* Only the leader knows whether several workers together have all blocks. */
static void cached_on_failure(struct api_request *req, int code)
{
	if (code == -ENODATA && !job_of(req)->read.asked_ms)
		job_cached_ask(job_of(req));
	else
		cached_forward(job_of(req), code);
}

/* A checksum covers the whole object, and S3 sends its own only on request. */
static bool cached_omits(const struct api_request *req, const char *header)
{
	static const char checksum[] = "x-amz-checksum-";
	const char *mode;

	if (strcasecmp(header, OBJECT_RANGE_MARK) == 0)
		return true;
	if (strcasecmp(header, "content-md5") == 0)
		return api_request_header(req, "Range") != NULL;
	if (strncasecmp(header, checksum, strlen(checksum)) != 0)
		return false;
	mode = api_request_header(req, "x-amz-checksum-mode");
	return !mode || strcmp(mode, "ENABLED") != 0 ||
	       api_request_header(req, "Range");
}

void job_cached_begin(struct api_request *req)
{
	struct job_request *j = job_of(req);

	j->shared->report->counts[job_must_ask_storage(j) ? JOB_S3_FORWARDED
							  : JOB_S3_READS]++;
	if (job_has_method(j, "GET"))
		j->shared->report->counts[JOB_S3_READ_BYTES] += j->read.len;
	for (struct http_pair p; job_next_header(&j->read.headers, &p);)
		if (!cached_omits(req, p.name))
			job_repeat_header(j, &p);
	if (api_request_header(req, "Range"))
		api_response_header(req, "Content-Range",
				    "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64,
				    j->read.offset,
				    j->read.offset + j->read.len - 1,
				    j->read.length);
}

static bool cached_matches(const struct find_object_reply *object,
			   const char *etag)
{
	const schema_bytes bare = object->attr.version;

	return strcmp(etag, job_find_header(object->headers, "ETag")) == 0 ||
	       (strlen(etag) == bare.len &&
		memcmp(etag, bare.ptr, bare.len) == 0);
}

/* `mc cp` asks MinIO to add the object's tags, if it has any. */
static bool cached_lacks_tags(const struct api_request *req,
			      schema_bytes headers)
{
	return api_request_header(req, "x-amz-tagging-directive") &&
	       job_find_header(headers, "x-amz-tagging-count")[0];
}

/* The storage has charged for the object, so it refuses a client that does not
 * agree to pay.  The options of a --ufs may agree for it. */
static bool cached_lacks_payer(const struct job_request *j,
			       schema_bytes headers)
{
	const struct job_view *view = job_view_of(j);

	return job_find_header(headers, "x-amz-request-charged")[0] &&
	       !job_accepts_charges(j) && !s3_relay_pays(j->bucket->relay) &&
	       !(view && view->has_options);
}

bool job_cached_select(struct job_request *j, schema_bytes headers,
		       uint64_t length)
{
	const char *range = api_request_header(&j->s3.base, "Range");

	j->read.headers = headers;
	j->read.len = j->read.length = length;
	return !cached_lacks_tags(&j->s3.base, headers) &&
	       !cached_lacks_payer(j, headers) &&
	       (!range || s3_range_read(range, length, &j->read.offset,
					&j->read.len) == S3_RANGE_PART);
}

void job_cached_send(struct job_request *j,
		     const struct find_object_reply *object, bool only_cached)
{
	struct api_request *req = &j->s3.base;
	const char *range = api_request_header(req, "Range");
	const char *match = api_request_header(req, "If-Match");

	if ((match && !cached_matches(object, match)) ||
	    !job_cached_select(j, object->headers, object->attr.length)) {
		job_forward(j);
		return;
	}
	download_start(req, &(struct download_options){
				    .attr = &object->attr,
				    .offset = j->read.offset,
				    .len = j->read.len,
				    .status = range ? 206 : 200,
				    .only_cached = only_cached,
				    .begins = job_cached_begin,
				    .failed = cached_on_failure,
			    });
}

static void cached_on_found(struct api_request *req, int code,
			    const void *reply)
{
	struct job_request *j = job_of(req);
	struct find_object_reply object = { 0 };

	if (!code)
		object = *(const struct find_object_reply *)reply;
	if (object.claim || object.uncached)
		job_ahead_note_miss(j);
	if (object.claim) {
		job_first_read(j, object.claim);
		return;
	}
	if (j->guess) {
		j->guess->code = code;
		j->guess->worker_file = object.attr.id;
		return;
	}
	if (code || job_must_ask_storage(j)) {
		cached_forward(j, code);
		return;
	}
	if (object.rechecked && !j->shared->immutable)
		j->shared->report->counts[JOB_S3_RECHECKED]++;
	object.headers.ptr = api_request_own(
		req, mem_copy(object.headers.ptr, object.headers.len));
	job_known_put(j, &object);
	if (object.age_ms <= OBJECT_PARTIAL_AGE_MS ||
	    !cached_needs_check(j, object.attr.length)) {
		job_cached_send(j, &object, false);
	} else if (!cached_is_piece(req, j->read.length)) {
		j->read.length = object.attr.length;
		job_cached_ask(j);
	} else {
		job_forward(j); /* The storage is slow. */
	}
}

/* read.length is 0 while the object is unknown. */
struct find_object_request job_cached_question(struct job_request *j)
{
	struct api_request *req = &j->s3.base;

	return (struct find_object_request){
		.path = { req->path, strlen(req->path) },
		.max_age_ms = cached_max_age_ms(j, j->read.length),
		.session = req->api->files->shared->session,
		.keys_only = !job_view_of(j),
		.ranged = api_request_header(req, "Range") != NULL,
		.immutable = j->shared->immutable,
	};
}

void job_cached_ask(struct job_request *j)
{
	struct api_request *req = &j->s3.base;
	struct find_object_request find = job_cached_question(j);

	find.is_guess = j->guess != NULL;
	job_first_wish(j, &find);
	if (job_must_ask_storage(j) && find.wish != CLAIM_ALWAYS) {
		job_forward(j);
		return;
	}
	j->read.asked_ms = job_clock_ms(j);
	j->read.epoch = files_cache_epoch(req->api->files);
	api_request_run(req, client_find_object(&find), cached_on_found);
}

void job_cached_find(struct job_request *j)
{
	struct find_object_reply object = { 0 };
	const bool is_known =
		job_known_get(j, j->s3.base.path, &object) &&
		(api_request_header(&j->s3.base, "Range") ||
		 !job_find_header(object.headers, OBJECT_RANGE_MARK)[0]);

	j->read.length = object.attr.length;
	if (is_known && job_must_ask_storage(j)) {
		j->shared->report->counts[JOB_S3_RECHECKED]++;
		job_forward(j);
	} else if (is_known &&
		   object.age_ms < cached_max_age_ms(j, j->read.length)) {
		job_cached_send(j, &object,
				!j->shared->immutable &&
					object.age_ms >= OBJECT_PARTIAL_AGE_MS);
	} else {
		job_cached_ask(j);
	}
}

void job_read_or_forward(struct job_request *j)
{
	const struct job_view *view = job_view_of(j);
	struct api_request *req = &j->s3.base;

	if (cached_is_plain_read(j)) {
		req->operation =
			job_has_method(j, "GET") ? "GetObject" : "HeadObject";
		req->path = job_path_of(j, view, j->s3.at.key);
	}
	if (req->path && job_has_method(j, "GET"))
		job_ahead_note_request(j);
	if (!req->path)
		job_forward(j);
	else if (view)
		job_cached_find(j);
	else
		job_mount_and_find(j);
}
