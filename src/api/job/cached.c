/*
 * Answers a plain GetObject from the cache.
 *
 * The steps are: mount the bucket on first use; look up the file; refresh it if
 * the job has seen another version; send its bytes.  Any failure before the
 * first byte forwards the request, so every error comes from the storage.
 */
#include <errno.h>
#include <inttypes.h>
#include <strings.h>
#include <sys/stat.h>

#include "api/files/download.h"
#include "api/job/job.h"

static bool cached_understands(const char *header)
{
	return (strncasecmp(header, "x-", 2) != 0 &&
		strncasecmp(header, "if-", 3) != 0) ||
	       job_is_among(header, "if-match x-amz-date x-amz-content-sha256 "
				    "x-amz-security-token x-amz-user-agent "
				    "x-amz-api-version x-amz-checksum-mode "
				    "x-amz-te x-amzn-trace-id ");
}

static bool cached_is_plain_read(const struct job_request *j)
{
	const char *key = j->s3.at.key;
	const struct http_pair *p;

	for (p = j->s3.base.head.arguments; p->name; p++)
		if (strcmp(p->name, "x-id") != 0 &&
		    !job_is_signature_argument(p->name))
			return false;
	for (p = j->s3.base.head.fields; p->name; p++)
		if (!cached_understands(p->name))
			return false;
	return job_has_method(j, "GET") && key[0] &&
	       key[strlen(key) - 1] != '/';
}

/* ---- reading ---- */

static const char *cached_etag(struct api_request *req, const struct attr *a)
{
	return api_request_printf(req, "\"%.*s\"", (int)a->version.len,
				  (const char *)a->version.ptr);
}

static void cached_on_failure(struct api_request *req, int code ATTR_UNUSED)
{
	job_forward(job_of(req));
}

static void cached_on_begin(struct api_request *req)
{
	const struct job_request *j = job_of(req);
	char date[S3_HTTP_DATE_SIZE];

	j->shared->report->counts[JOB_S3_READS]++;
	j->shared->report->counts[JOB_S3_READ_BYTES] += j->read.len;
	s3_http_date(date, j->read.attr->mtime_ns);
	api_response_header(req, "ETag", "%s", cached_etag(req, j->read.attr));
	api_response_header(req, "Last-Modified", "%s", date);
	api_response_header(req, "Accept-Ranges", "bytes");
	api_response_header(req, "Cache-Control", "%s", "");
	if (api_request_header(req, "Range"))
		api_response_header(req, "Content-Range",
				    "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64,
				    j->read.offset,
				    j->read.offset + j->read.len - 1,
				    j->read.attr->length);
}

static void cached_send(struct job_request *j, const struct attr *attr)
{
	struct api_request *req = &j->s3.base;
	const char *range = api_request_header(req, "Range");
	const char *match = api_request_header(req, "If-Match");

	j->read.attr = attr;
	j->read.len = attr->length;
	if ((match && strcmp(match, cached_etag(req, attr)) != 0) ||
	    (range && s3_range_read(range, attr->length, &j->read.offset,
				    &j->read.len) != S3_RANGE_PART)) {
		job_forward(j);
		return;
	}
	download_start(req, &(struct download_options){
				    .attr = attr,
				    .offset = j->read.offset,
				    .len = j->read.len,
				    .status = range ? 206 : 200,
				    .type = "application/octet-stream",
				    .begins = cached_on_begin,
				    .failed = cached_on_failure,
			    });
}

static void cached_find(struct job_request *j);

static void cached_on_refreshed(struct api_request *req, int code)
{
	struct job_request *j = job_of(req);

	if (code) {
		job_forward(j);
		return;
	}
	job_sighting_remove(j, j->read.sighting);
	cached_find(j);
}

static void cached_on_found(struct api_request *req, int code,
			    const struct files_found *found)
{
	struct job_request *j = job_of(req);
	const bool is_object = !code && S_ISREG(found->attr.mode) &&
			       found->attr.persistence == PERSISTED &&
			       found->attr.version.len &&
			       strcmp(found->path, req->path) == 0;

	if (!j->read.sighting && (is_object || code == -ENOENT)) {
		j->read.sighting = job_sighting_against(
			j, is_object ? found->attr.version
				     : (schema_bytes){ (const void *)"", 0 });
		if (j->read.sighting) {
			job_refresh(j, j->s3.at.key, strlen(j->s3.at.key) + 1,
				    cached_on_refreshed);
			return;
		}
	}
	if (is_object)
		cached_send(j, &found->attr);
	else
		job_forward(j);
}

static void cached_find(struct job_request *j)
{
	const struct files_query query = { .path = j->s3.base.path,
					   .access = R_OK,
					   .link = true };

	files_find(&j->s3.base, &query, cached_on_found);
}

/* ---- mounting ---- */

static void cached_on_mounted(struct api_request *req, int code,
			      const void *reply ATTR_UNUSED)
{
	struct job_bucket *b = job_of(req)->bucket;
	struct list *link;

	b->is_mounted = !code;
	while ((link = list_pop_front(&b->mounting)))
		cached_find(list_entry(link, struct job_request, read.link));
}

/* A test listing would fail for credentials that may read only a prefix. */
static void cached_on_bucket(struct api_request *req, int code,
			     const void *reply)
{
	struct job_request *j = job_of(req);
	struct mount_option interval = {
		.key = { JOB_S3_INTERVAL_OPTION,
			 strlen(JOB_S3_INTERVAL_OPTION) },
		.value = { j->shared->interval, strlen(j->shared->interval) },
	};
	const struct client_mount mount = {
		.path = job_path_of(j, NULL, ""),
		.uri = api_request_printf(req, "s3://%s", j->bucket->name),
		.options = { .at = &interval, .n = 1 },
		.uid = geteuid(),
		.gid = getegid(),
		.umask = 077,
		.unchecked = true,
	};

	if (code == -ENOENT)
		api_request_run(req, client_mount(&mount), cached_on_mounted);
	else
		cached_on_mounted(req, code, reply);
}

void job_read_or_forward(struct job_request *j)
{
	const struct job_view *view = job_view_of(j);
	struct api_request *req = &j->s3.base;
	struct job_bucket *b = j->bucket;

	if (cached_is_plain_read(j)) {
		req->operation = "GetObject";
		req->path = job_path_of(j, view, j->s3.at.key);
	}
	if (!req->path) {
		job_forward(j);
	} else if (view || b->is_mounted) {
		cached_find(j);
	} else {
		list_push_back(&b->mounting, &j->read.link);
		if (b->mounting.next == &j->read.link)
			api_request_run(
				req,
				client_stat(job_path_of(j, NULL, ""), false),
				cached_on_bucket);
	}
}
