/*
 * The S3 operations ListParts and ListMultipartUploads.  Users see only their
 * own uploads; uid 0 sees all.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/request/users.h"
#include "api/s3/conditions.h"
#include "api/s3/multipart.h"
#include "api/s3/routes.h"

enum { PAGE_MAX = 1000 };

struct listed_multipart {
	const char *key, *id;
	const struct s3_meta *record;
	uint32_t uid;
};

struct upload_listing {
	struct s3_multipart m;
	uint64_t limit;
	uint64_t after;    /* list parts after this number */
	size_t first, end; /* the page's range of indexes in the scan */
};

static struct upload_listing *listing_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static const char *argument_of(struct s3_request *s, const char *name)
{
	const char *value = api_request_argument(&s->base, name);

	return value ? value : "";
}

/* Leaves *n unchanged if the parameter is missing, and caps it at `max`. */
static int listing_read_number(struct s3_request *s, const char *name,
			       uint64_t max, uint64_t *n)
{
	const char *value = argument_of(s, name);

	if (value[0] && !s3_number(value, n))
		return s3_refuse(s, S3_InvalidArgument,
				 "%s must be a non-negative integer", name);
	if (*n > max)
		*n = max;
	return 0;
}

static void xml_add_upload(struct s3_request *s, struct text *t,
			   const struct s3_meta *record, uint32_t uid)
{
	const char *algorithm = s3_meta_get(record, S3_RECORD_ALGORITHM);
	const char *type = s3_meta_get(record, S3_RECORD_TYPE);

	s3_xml_owner(s, t, "Initiator", uid);
	s3_xml_owner(s, t, "Owner", uid);
	s3_xml_add(t, "StorageClass", "STANDARD");
	if (algorithm && type) {
		s3_xml_add(t, "ChecksumAlgorithm", algorithm);
		s3_xml_add(t, "ChecksumType", type);
	}
}

/* ---- parts ---- */

static void on_page_loaded(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct upload_listing *l = listing_of(req);
	const struct s3_scanned *part;
	uint64_t last = l->after;
	struct text t = { 0 };
	size_t i;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	s3_xml_begin(&t, "ListPartsResult");
	s3_xml_add(&t, "Bucket", s->at.bucket);
	s3_xml_add(&t, "Key", s->at.key);
	s3_xml_add(&t, "UploadId", l->m.id);
	xml_add_upload(s, &t, &l->m.record, l->m.uid);
	for (i = l->first; i < l->end; i++) {
		part = &l->m.scan.found[i];
		if (!s3_part_number(part))
			continue;
		last = s3_part_number(part);
		text_add(&t, "<Part>");
		s3_xml_number(&t, "PartNumber", last);
		s3_xml_date(&t, "LastModified", part->attr.mtime_ns);
		s3_xml_add(&t, "ETag",
			   s3_etag(&l->m.metas[i], &part->attr).text);
		s3_xml_number(&t, "Size", part->attr.length);
		s3_checksum_to_xml(&t, &l->m.metas[i]);
		text_add(&t, "</Part>");
	}
	s3_xml_number(&t, "PartNumberMarker", l->after);
	s3_xml_number(&t, "NextPartNumberMarker", last);
	s3_xml_number(&t, "MaxParts", l->limit);
	s3_xml_add(&t, "IsTruncated",
		   last > l->after && l->end < l->m.scan.n_found ? "true"
								 : "false");
	s3_respond_xml(s, &t, "ListPartsResult");
}

static void on_parts(struct api_request *req, int code)
{
	struct upload_listing *l = listing_of(req);
	const struct s3_scan *scan = &l->m.scan;

	if (code) {
		s3_fail_code(s3_of(req), code);
		return;
	}
	while (l->first < scan->n_found &&
	       s3_part_number(&scan->found[l->first]) <= l->after)
		l->first++;
	l->end = scan->n_found - l->first > l->limit ? l->first + l->limit
						     : scan->n_found;
	s3_multipart_load(&l->m, l->first, l->end, on_page_loaded);
}

static void on_upload(struct api_request *req, int code)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_multipart_scan(&listing_of(req)->m, on_parts);
}

void s3_list_parts(struct s3_request *s)
{
	struct upload_listing *l = s3_multipart_begin(s, sizeof(*l));

	l->limit = PAGE_MAX;
	if (listing_read_number(s, "max-parts", PAGE_MAX, &l->limit) ||
	    listing_read_number(s, "part-number-marker", S3_PARTS_MAX,
				&l->after))
		s3_fail_code(s, -EBADMSG);
	else
		s3_multipart_find(&l->m, on_upload);
}

/* ---- uploads ---- */

static int compare_uploads(const void *a, const void *b)
{
	const struct listed_multipart *x = a, *y = b;
	const int order = strcmp(x->key, y->key);

	return order ? order : strcmp(x->id, y->id);
}

/* Fills `u`, or returns false if the upload is not listed.  An upload under a
 * common prefix gets that prefix as its key, and "" as its ID. */
static bool upload_read(struct s3_request *s,
			const struct s3_scanned *directory,
			const struct s3_meta *record,
			struct listed_multipart *u)
{
	const char *path = s3_multipart_path(&s->base, record);
	const char *prefix = argument_of(s, "prefix");
	const char *delimiter = argument_of(s, "delimiter"), *cut;
	const char *id_marker = argument_of(s, "upload-id-marker");
	const size_t top = s->at.top[1] ? strlen(s->at.top) : 0;
	int order;

	if (!s3_multipart_is_for(&s->base, record) ||
	    strncmp(path, s->at.top, top) != 0 || path[top] != '/' ||
	    strncmp(path + top + 1, prefix, strlen(prefix)) != 0)
		return false;
	*u = (struct listed_multipart){ path + top + 1,
					directory->name +
						strlen(S3_UPLOAD_PREFIX),
					record, directory->attr.uid };
	cut = delimiter[0] ? strstr(u->key + strlen(prefix), delimiter) : NULL;
	if (cut) {
		u->key = api_request_printf(&s->base, "%.*s%s",
					    (int)(cut - u->key), u->key,
					    delimiter);
		u->id = "";
	}
	order = strcmp(u->key, argument_of(s, "key-marker"));
	return order > 0 ||
	       (order == 0 && id_marker[0] && strcmp(u->id, id_marker) > 0);
}

static void xml_add_key(struct s3_request *s, struct text *t, const char *name,
			const char *key)
{
	if (strcmp(argument_of(s, "encoding-type"), "url") != 0) {
		s3_xml_add(t, name, key);
		return;
	}
	text_addf(t, "<%s>", name);
	text_encode(t, key, strlen(key), true);
	text_addf(t, "</%s>", name);
}

static void xml_add_listed(struct s3_request *s, struct text *t,
			   const struct listed_multipart *u)
{
	if (!u->id[0]) {
		text_add(t, "<CommonPrefixes>");
		xml_add_key(s, t, "Prefix", u->key);
		text_add(t, "</CommonPrefixes>");
		return;
	}
	text_add(t, "<Upload>");
	xml_add_key(s, t, "Key", u->key);
	s3_xml_add(t, "UploadId", u->id);
	xml_add_upload(s, t, u->record, u->uid);
	s3_xml_date(t, "Initiated", s3_multipart_began(u->id));
	text_add(t, "</Upload>");
}

static void uploads_respond(struct upload_listing *l,
			    const struct listed_multipart *all, size_t n)
{
	struct s3_request *s = l->m.copy.w.request;
	const struct listed_multipart *last = NULL;
	struct text t = { 0 };
	size_t i, listed = 0;

	s3_xml_begin(&t, "ListMultipartUploadsResult");
	s3_xml_add(&t, "Bucket", s->at.bucket);
	xml_add_key(s, &t, "KeyMarker", argument_of(s, "key-marker"));
	s3_xml_add(&t, "UploadIdMarker", argument_of(s, "upload-id-marker"));
	xml_add_key(s, &t, "Prefix", argument_of(s, "prefix"));
	if (argument_of(s, "delimiter")[0])
		xml_add_key(s, &t, "Delimiter", argument_of(s, "delimiter"));
	if (strcmp(argument_of(s, "encoding-type"), "url") == 0)
		s3_xml_add(&t, "EncodingType", "url");
	s3_xml_number(&t, "MaxUploads", l->limit);
	for (i = 0; i < n; i++) {
		if (last && compare_uploads(last, &all[i]) == 0)
			continue;
		if (listed++ == l->limit)
			break;
		last = &all[i];
		xml_add_listed(s, &t, last);
	}
	xml_add_key(s, &t, "NextKeyMarker", last ? last->key : "");
	s3_xml_add(&t, "NextUploadIdMarker", last ? last->id : "");
	s3_xml_add(&t, "IsTruncated", last && i < n ? "true" : "false");
	s3_respond_xml(s, &t, "ListMultipartUploadsResult");
}

static void on_records(struct api_request *req, int code)
{
	struct upload_listing *l = listing_of(req);
	const struct s3_scan *scan = &l->m.scan;
	struct listed_multipart *all;
	size_t i, n = 0;

	if (code) {
		s3_fail_code(s3_of(req), code);
		return;
	}
	all = api_request_own(req, mem_array(scan->n_found + 1, sizeof(*all)));
	for (i = 0; i < scan->n_found; i++)
		n += upload_read(s3_of(req), &scan->found[i], &l->m.metas[i],
				 &all[n]);
	qsort(all, n, sizeof(*all), compare_uploads);
	uploads_respond(l, all, n);
}

static void on_uploads(struct api_request *req, int code)
{
	struct s3_multipart *m = &listing_of(req)->m;

	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_multipart_load(m, 0, m->scan.n_found, on_records);
}

void s3_list_uploads(struct s3_request *s)
{
	struct upload_listing *l = s3_multipart_begin(s, sizeof(*l));

	l->limit = PAGE_MAX;
	if (listing_read_number(s, "max-uploads", PAGE_MAX, &l->limit))
		s3_fail_code(s, -EBADMSG);
	else
		s3_multipart_scan(&l->m, on_uploads);
}
