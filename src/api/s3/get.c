/*
 * The S3 operations GetObject, HeadObject and GetObjectAttributes.
 *
 * The steps are: look up the file, load the metadata of that version, evaluate
 * the conditions, and send the requested byte range of the same version through
 * api/files.  The object's headers are set only once the first bytes are
 * readable, so an error response has none of them.
 *
 * If the version disappears before then, the request restarts with the new
 * version.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "api/files/download.h"
#include "api/s3/routes.h"
#include "api/s3/write.h"

#define PLAIN_TYPE "application/octet-stream"
#define CHECKSUM   "x-amz-checksum-"
#define OVERRIDE   "response-"

enum { SEARCHES = 16, PART_NUMBER_MAX = 10000, PARTS_PAGE = 1000 };

struct get_op {
	/* Runs if the conditions are met. */
	void (*respond)(struct s3_request *s);
	unsigned searches;
	const struct attr *attr;
	struct s3_meta meta;
	struct s3_etag etag;

	uint64_t offset, len;
	bool partial;
	uint64_t parts; /* part count; set only if partNumber was given */
	uint64_t part_marker, max_parts; /* for GetObjectAttributes */
};

static bool begins_with(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) == 0;
}

static uint64_t length_of(const struct get_op *g)
{
	return S_ISDIR(g->attr->mode) ? 0 : g->attr->length;
}

/* ---- finding the version ---- */

static void on_found(struct api_request *req, int code,
		     const struct files_found *found);

static void on_failed(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct get_op *g = s->state;

	if ((err_errno(code) == ESTALE || code == -ENOENT) &&
	    ++g->searches < SEARCHES)
		s3_find(s, &s->at, R_OK, on_found);
	else
		s3_fail_code(s, code);
}

static void add_validators(struct s3_request *s)
{
	const struct get_op *g = s->state;
	char date[S3_HTTP_DATE_SIZE];

	s3_http_date(date, g->attr->mtime_ns);
	api_response_header(&s->base, "ETag", "%s", g->etag.text);
	api_response_header(&s->base, "Last-Modified", "%s", date);
}

static void on_meta(struct api_request *req, int code)
{
	const struct s3_conditions conditions = {
		.match = api_request_header(req, "If-Match"),
		.none_match = api_request_header(req, "If-None-Match"),
		.modified_since = api_request_header(req, "If-Modified-Since"),
		.unmodified_since =
			api_request_header(req, "If-Unmodified-Since"),
	};
	struct s3_request *s = s3_of(req);
	struct get_op *g = s->state;
	const char *caching;

	if (code) {
		on_failed(req, code);
		return;
	}
	g->etag = s3_etag(&g->meta, g->attr);
	switch (s3_conditions_evaluate(&conditions, g->etag.text,
				       g->attr->mtime_ns)) {
	case S3_MET:
		g->respond(s);
		break;
	case S3_NOT_MODIFIED:
		add_validators(s);
		caching = s3_meta_get(&g->meta, "cache-control");
		api_response_header(req, "Cache-Control", "%s",
				    caching ? caching : "");
		s3_respond(s, 304);
		break;
	case S3_FAILED:
		s->details =
			conditions.match
				? "<Condition>If-Match</Condition>"
				: "<Condition>If-Unmodified-Since</Condition>";
		s3_fail(s, S3_PreconditionFailed,
			"%s has changed, and its ETag is now %s; read it again "
			"from the beginning",
			s->at.path, g->etag.text);
		break;
	}
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	struct s3_request *s = s3_of(req);
	struct get_op *g = s->state;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	g->attr = &found->attr;
	s3_meta_load(s, g->attr, &g->meta, on_meta);
}

static void get_op_start(struct s3_request *s,
			 void (*respond)(struct s3_request *s))
{
	struct get_op *g = s3_state(s, sizeof(*g));

	g->respond = respond;
	s3_find(s, &s->at, R_OK, on_found);
}

/* ---- GetObject and HeadObject ---- */

/* An object that was not uploaded in parts counts as a single part. */
static int choose_part(struct s3_request *s, const char *argument)
{
	struct get_op *g = s->state;
	const char *parts = s3_meta_get(&g->meta, S3_META_PARTS);
	const uint64_t length = length_of(g);
	uint64_t number;

	if (!s3_number(argument, &number) || number < 1 ||
	    number > PART_NUMBER_MAX)
		return s3_refuse(s, S3_InvalidArgument,
				 "partNumber must be from 1 to %d",
				 PART_NUMBER_MAX);
	if (api_request_header(&s->base, "Range"))
		return s3_refuse(
			s, S3_InvalidRequest,
			"specify either Range or partNumber, not both");
	if (parts)
		g->parts = s3_part_find(parts, number, &g->offset, &g->len);
	if (number > (parts ? g->parts : 1) || g->offset > length ||
	    g->len > length - g->offset)
		return s3_refuse(s, S3_InvalidPartNumber,
				 "%s has no part %" PRIu64
				 "; its last part is %" PRIu64,
				 s->at.path, number, parts ? g->parts : 1);
	g->partial = g->len > 0;
	return 0;
}

static int choose_range(struct s3_request *s)
{
	struct get_op *g = s->state;
	const char *part = api_request_argument(&s->base, "partNumber");
	const char *range = api_request_header(&s->base, "Range");
	const char *only_if =
		range ? api_request_header(&s->base, "If-Range") : NULL;
	const uint64_t length = length_of(g);
	enum s3_range kind = S3_RANGE_NONE;
	struct text t = { 0 };

	g->offset = g->parts = 0;
	g->len = length;
	if (part)
		return choose_part(s, part);
	if (range && (!only_if || s3_if_range_matches(only_if, g->etag.text,
						      g->attr->mtime_ns)))
		kind = s3_range_read(range, length, &g->offset, &g->len);
	g->partial = kind == S3_RANGE_PART;
	if (kind != S3_RANGE_UNSATISFIABLE)
		return 0;
	/* The AWS Common Runtime detects an empty object by
	 * ActualObjectSize. */
	s3_xml_add(&t, "RangeRequested", range);
	s3_xml_number(&t, "ActualObjectSize", length);
	s->details = api_request_own(&s->base, t.at);
	api_response_header(&s->base, "Content-Range", "bytes */%" PRIu64,
			    length);
	return s3_refuse(s, S3_InvalidRange,
			 "%s has %" PRIu64
			 " bytes, so the range %s is outside it",
			 s->at.path, length, range);
}

static int take_overrides(struct s3_request *s)
{
	struct get_op *g = s->state;
	const struct http_pair *p;
	const char *c;

	for (p = s->base.head.arguments; p->name; p++) {
		if (!begins_with(p->name, OVERRIDE))
			continue;
		for (c = p->value; *c; c++)
			if ((unsigned char)*c < ' ' || *c == 0x7f)
				return s3_refuse(
					s, S3_InvalidArgument,
					"%s is not a valid header value; "
					"remove its control characters",
					p->name);
		s3_meta_set(s, &g->meta, p->name + strlen(OVERRIDE), p->value);
	}
	return 0;
}

static void add_metadata(struct s3_request *s)
{
	const struct get_op *g = s->state;
	const char *mode, *c;
	const struct s3_field *f;
	unsigned tags;

	for (f = g->meta.first; f; f = f->next) {
		if (begins_with(f->name, CHECKSUM)) {
			mode = s3_header(s, CHECKSUM "mode");
			if (mode && strcmp(mode, "ENABLED") == 0 &&
			    g->len == length_of(g))
				api_response_header(&s->base, f->name, "%s",
						    f->value);
		} else if (strcmp(f->name, S3_META_TAGS) == 0) {
			for (tags = 1, c = f->value; *c; c++)
				tags += *c == '&';
			if (f->value[0])
				api_response_header(&s->base,
						    "x-amz-tagging-count", "%u",
						    tags);
		} else if (strcmp(f->name, "content-type") != 0 &&
			   s3_meta_is_header(f->name)) {
			/* The HTTP server omits headers with empty values. */
			api_response_header(&s->base, f->name, "%s",
					    f->value[0] ? f->value : " ");
		}
	}
}

static void on_begin(struct api_request *req)
{
	struct s3_request *s = s3_of(req);
	const struct get_op *g = s->state;

	add_validators(s);
	api_response_header(req, "Accept-Ranges", "bytes");
	if (g->partial)
		api_response_header(req, "Content-Range",
				    "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64,
				    g->offset, g->offset + g->len - 1,
				    g->attr->length);
	if (g->parts)
		api_response_header(req, "x-amz-mp-parts-count", "%" PRIu64,
				    g->parts);
	add_metadata(s);
	/* Suppress the server's default Cache-Control, which clients would
	 * treat as object metadata and copy. */
	if (!s3_meta_get(&g->meta, "cache-control"))
		api_response_header(req, "Cache-Control", "%s", "");
	/* Browsers treat the web UI on another port as the same site, so a
	 * stored HTML page must not run scripts or make requests. */
	if (s3_meta_get(&g->meta, "content-type"))
		api_response_header(
			req, "Content-Security-Policy",
			"sandbox; default-src 'none'; style-src "
			"'unsafe-inline'; img-src 'self' data:; media-src "
			"'self'");
}

static void respond_with_data(struct s3_request *s)
{
	const struct get_op *g = s->state;
	const char *type;
	int code;

	code = take_overrides(s);
	if (!code)
		code = choose_range(s);
	if (code) {
		s3_fail_code(s, code);
		return;
	}
	type = s3_meta_get(&g->meta, "content-type");
	if (!type || !type[0])
		type = s->at.directory ? "application/x-directory" : PLAIN_TYPE;
	if (s->at.directory) {
		on_begin(&s->base);
		api_respond(&s->base, 200, type, NULL, 0);
		return;
	}
	download_start(&s->base, &(struct download_options){
					 .attr = g->attr,
					 .offset = g->offset,
					 .len = g->len,
					 .status = g->partial ? 206 : 200,
					 .type = type,
					 .begins = on_begin,
					 .failed = on_failed,
				 });
}

void s3_get_object(struct s3_request *s)
{
	get_op_start(s, respond_with_data);
}

/* ---- GetObjectAttributes ---- */

/* The x-amz-object-attributes header may be repeated. */
static bool is_wanted(const struct s3_request *s, const char *attribute)
{
	const struct http_pair *p;

	for (p = s->base.head.fields; p->name; p++)
		if (strcasecmp(p->name, "x-amz-object-attributes") == 0 &&
		    strstr(p->value, attribute))
			return true;
	return false;
}

static void add_checksums(struct text *t, const struct s3_meta *meta)
{
	static const char *const names[][2] = {
		{ CHECKSUM "crc32", "ChecksumCRC32" },
		{ CHECKSUM "crc32c", "ChecksumCRC32C" },
		{ CHECKSUM "crc64nvme", "ChecksumCRC64NVME" },
		{ CHECKSUM "sha1", "ChecksumSHA1" },
		{ CHECKSUM "sha256", "ChecksumSHA256" },
		{ CHECKSUM "type", "ChecksumType" },
	};
	const size_t before = t->len;
	bool any = false;
	const char *value;
	size_t i;

	text_add(t, "<Checksum>");
	for (i = 0; i < ARRAY_SIZE(names); i++) {
		value = s3_meta_get(meta, names[i][0]);
		if (!value)
			continue;
		/* Omit the part count suffix of a composite checksum. */
		text_addf(t, "<%s>%.*s</%s>", names[i][1],
			  (int)strcspn(value, "-<&"), value, names[i][1]);
		any = true;
	}
	text_add(t, "</Checksum>");
	if (!any)
		text_cut(t, before);
}

/* `parts` is the value of S3_META_PARTS. */
static void add_parts(struct get_op *g, struct text *t, const char *parts)
{
	const enum s3_algorithm algorithm = s3_meta_algorithm(&g->meta);
	const uint64_t count = s3_part_find(parts, 0, &g->offset, &g->len);
	const char *sum = algorithm ? strchr(parts, ';') : NULL;
	uint64_t n, last = g->part_marker;

	text_add(t, "<ObjectParts>");
	for (n = 1; n <= count && last - g->part_marker < g->max_parts;
	     n++, sum = sum ? strchr(sum + 1, ',') : NULL) {
		if (n <= g->part_marker)
			continue;
		last = n;
		s3_part_find(parts, n, &g->offset, &g->len);
		text_add(t, "<Part>");
		s3_xml_number(t, "PartNumber", n);
		s3_xml_number(t, "Size", g->len);
		if (sum)
			text_addf(t, "<%s>%.*s</%s>",
				  s3_algorithm_element(algorithm),
				  (int)strcspn(sum + 1, ",<&"), sum + 1,
				  s3_algorithm_element(algorithm));
		text_add(t, "</Part>");
	}
	s3_xml_number(t, "PartsCount", count);
	s3_xml_number(t, "PartNumberMarker", g->part_marker);
	s3_xml_number(t, "NextPartNumberMarker", last);
	s3_xml_number(t, "MaxParts", g->max_parts);
	s3_xml_add(t, "IsTruncated", last < count ? "true" : "false");
	text_add(t, "</ObjectParts>");
}

static int read_page_of_parts(struct s3_request *s)
{
	const char *marker = s3_header(s, "x-amz-part-number-marker");
	const char *max = s3_header(s, "x-amz-max-parts");
	struct get_op *g = s->state;

	g->max_parts = PARTS_PAGE;
	if ((marker && !s3_number(marker, &g->part_marker)) ||
	    (max && !s3_number(max, &g->max_parts)))
		return s3_refuse(s, S3_InvalidArgument,
				 "x-amz-max-parts and x-amz-part-number-marker "
				 "must be non-negative integers");
	if (g->max_parts > PARTS_PAGE)
		g->max_parts = PARTS_PAGE;
	return 0;
}

static void respond_with_attributes(struct s3_request *s)
{
	struct get_op *g = s->state;
	const char *parts = s3_meta_get(&g->meta, S3_META_PARTS);
	const int code = read_page_of_parts(s);
	struct text t = { 0 };

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	add_validators(s);
	s3_xml_begin(&t, "GetObjectAttributesResponse");
	if (is_wanted(s, "ETag"))
		s3_xml_add(&t, "ETag",
			   api_request_printf(&s->base, "%.*s",
					      (int)strlen(g->etag.text) - 2,
					      g->etag.text + 1));
	if (is_wanted(s, "Checksum"))
		add_checksums(&t, &g->meta);
	if (is_wanted(s, "ObjectParts") && parts)
		add_parts(g, &t, parts);
	if (is_wanted(s, "StorageClass"))
		s3_xml_add(&t, "StorageClass", "STANDARD");
	if (is_wanted(s, "ObjectSize"))
		s3_xml_number(&t, "ObjectSize", length_of(g));
	s3_respond_xml(s, &t, "GetObjectAttributesResponse");
}

void s3_get_object_attributes(struct s3_request *s)
{
	get_op_start(s, respond_with_attributes);
}
