/*
 * The S3 operation CompleteMultipartUpload.
 *
 * The parts that the request lists are checked against the uploaded parts, and
 * joined into a new file, which takes over their data.  If that is not
 * possible, they are copied.  Committing that file creates the object, and the
 * upload is then removed.  If the operation fails before the commit, the upload
 * is unchanged.
 *
 * The operation is idempotent, because the object records the upload ID.  A
 * repeated or concurrent request that finds the upload or its parts gone gets
 * the same response as the first.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/request/users.h"
#include "api/s3/conditions.h"
#include "api/s3/multipart.h"
#include "api/s3/routes.h"

#define PART "CompleteMultipartUpload/Part"

enum { DOCUMENT_MAX = 4 << 20, PART_MIN = 5 << 20 };

struct named_part {
	uint64_t number;
	struct s3_body_digest md5; /* empty if the ETag is not an MD5 */
	/* The checksum from the request, if `algorithm` is set. */
	enum s3_algorithm algorithm;
	struct s3_body_digest checksum;
	size_t found; /* its index in the scan */
};

struct complete_op {
	struct s3_multipart m;
	struct named_part *parts, part; /* `part` is being parsed */
	size_t n_parts, copied;
	bool malformed;
	char etag[S3_DIGEST_TEXT + 8];

	/* The object's checksum: as declared (or NULL), and as computed. */
	const char *declared_checksum;
	bool composite;
	struct s3_digester checksum;

	struct api_upload *upload;
	/* The error to send, unless this upload has already created the
	 * object. */
	enum s3_error failure;
	struct err why;
};

static struct complete_op *complete_op_of(struct api_request *req)
{
	return s3_of(req)->state;
}

/* ---- responding ---- */

/* Ignores a failure: an upload that could not be removed expires later. */
static void complete_respond(struct api_request *req, int)
{
	struct s3_request *s = s3_of(req);
	struct s3_gateway_write *w = s3_write_of(req);
	const char *host = s3_header(s, "Host");
	struct text t = { 0 };

	s3_xml_begin(&t, "CompleteMultipartUploadResult");
	s3_xml_add(&t, "Location",
		   api_request_printf(req, "%s://%s%s",
				      req->head.https ? "https" : "http",
				      host ? host : "", req->head.raw_path));
	s3_xml_add(&t, "Bucket", s->at.bucket);
	s3_xml_add(&t, "Key", s->at.key);
	s3_xml_add(
		&t, "ETag",
		api_request_printf(req, "\"%s\"", complete_op_of(req)->etag));
	s3_checksum_to_xml(&t, &w->meta);
	s3_write_respond(w, &t, "CompleteMultipartUploadResult");
}

static void on_object_meta(struct api_request *req, int code)
{
	struct complete_op *c = complete_op_of(req);
	struct s3_gateway_write *w = s3_write_of(req);
	const char *id = s3_meta_get(&w->meta, S3_META_UPLOAD);
	const char *etag = s3_meta_get(&w->meta, S3_META_ETAG);

	if (!code && id && etag && strcmp(etag, c->etag) == 0 &&
	    strcmp(id, api_request_argument(req, "uploadId")) == 0)
		complete_respond(req, 0);
	else
		s3_write_fail(
			w, s3_refuse(w->request, c->failure, "%s", c->why.msg));
}

static void on_object(struct api_request *req, int code,
		      const struct files_found *f)
{
	struct s3_gateway_write *w = s3_write_of(req);

	w->meta = (struct s3_meta){ 0 };
	if (code)
		on_object_meta(req, code);
	else
		s3_meta_load(w->request, &f->attr, &w->meta, on_object_meta);
}

static void complete_fail(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct complete_op *c = complete_op_of(req);

	if (s3_write_of(req)->if_match &&
	    (code == ERR_CHANGED || code == -EEXIST))
		code = s3_match_failed(s);
	else if (code == -EEXIST)
		code = s3_refuse(s, S3_PreconditionFailed,
				 "If-None-Match: the key already exists");
	else if (code == -ESTALE || code == -ENOENT)
		code = s3_refuse(s, S3_InvalidPart,
				 "a part was replaced or removed concurrently");
	c->failure = s3_error_for(s, code);
	c->why = req->err;
	if (c->failure == S3_NoSuchUpload || c->failure == S3_InvalidPart ||
	    c->failure == S3_PreconditionFailed)
		s3_find(s, &s->at, 0, on_object);
	else
		s3_write_fail(s3_write_of(req), code);
}

/* ---- joining or copying the parts (callbacks in reverse order) ---- */

static void on_committed(struct api_request *req, int code)
{
	if (code)
		complete_fail(req, code);
	else
		s3_multipart_remove(&complete_op_of(req)->m, complete_respond);
}

/* The client may omit the part count suffix of a composite checksum. */
static int complete_take_checksum(struct complete_op *c)
{
	struct s3_gateway_write *w = &c->m.copy.w;
	const enum s3_algorithm a = c->checksum.algorithm;
	const struct s3_body_digest digest = s3_digester_take(&c->checksum);
	char base64[S3_DIGEST_TEXT];
	const char *value = s3_digest_to_base64(&digest, base64);

	if (c->composite)
		value = api_request_printf(&w->request->base, "%s-%zu", base64,
					   c->n_parts);
	if (c->declared_checksum && strcmp(c->declared_checksum, value) != 0 &&
	    strcmp(c->declared_checksum, base64) != 0)
		return s3_refuse(w->request, S3_BadDigest,
				 "the object's %s is %s, which does not match "
				 "the checksum in the request",
				 s3_algorithm_name(a), value);
	s3_meta_set(w->request, &w->meta, s3_algorithm_field(a), value);
	s3_meta_set(w->request, &w->meta, S3_META_CHECKSUM_TYPE,
		    c->composite ? "COMPOSITE" : "FULL_OBJECT");
	return 0;
}

static ssize_t complete_filter(struct api_request *req, const char *data,
			       size_t len, schema_bytes *bytes)
{
	struct complete_op *c = complete_op_of(req);

	if (!c->composite)
		s3_digester_add(&c->checksum, data, len);
	*bytes = (schema_bytes){ data, len };
	return (ssize_t)len;
}

static void complete_copy_next(struct api_request *req, int code);

static void on_step(struct api_request *req, int code)
{
	if (code)
		complete_fail(req, code);
	else
		s3_write_later(s3_write_of(req), complete_copy_next);
}

static void complete_copy_next(struct api_request *req, int code)
{
	struct complete_op *c = complete_op_of(req);
	const struct attr *part;

	if (c->copied < c->n_parts) {
		part = &c->m.scan.found[c->parts[c->copied++].found].attr;
		upload_file(c->upload, part, 0, part->length, complete_filter,
			    on_step);
		return;
	}
	if (c->checksum.algorithm)
		code = complete_take_checksum(c);
	if (code)
		complete_fail(req, code);
	else
		upload_commit(c->upload, s3_annotate_upload, on_committed);
}

static bool part_has_checksum(const struct s3_meta *meta, enum s3_algorithm a,
			      struct s3_body_digest *checksum)
{
	const char *value = s3_meta_get(meta, s3_algorithm_field(a));

	return value && s3_digest_from_base64(checksum, a, value);
}

static uint64_t part_length(const struct complete_op *c, size_t i)
{
	return c->m.scan.found[c->parts[i].found].attr.length;
}

/* Whether the object's checksum, if any, follows from those of its parts.  With
 * `add`, also computes it. */
static bool complete_combine_crcs(struct complete_op *c, bool add)
{
	const enum s3_algorithm a = c->checksum.algorithm;
	struct s3_body_digest crc;

	for (size_t i = 0; a && !c->composite && i < c->n_parts; i++) {
		if (a >= S3_SHA1 ||
		    !part_has_checksum(&c->m.metas[c->parts[i].found], a, &crc))
			return false;
		if (add)
			s3_digester_add_crc(&c->checksum, &crc,
					    part_length(c, i));
	}
	return true;
}

static void on_joined(struct api_request *req, int code)
{
	struct complete_op *c = complete_op_of(req);

	if (!code && !upload_is_empty(c->upload)) {
		complete_combine_crcs(c, true);
		c->copied = c->n_parts;
	}
	on_step(req, code);
}

/* An object of one small part is cheaper to copy. */
static void on_opened(struct api_request *req, int code)
{
	struct complete_op *c = complete_op_of(req);
	struct attr *parts;

	if (code || part_length(c, 0) < PART_MIN ||
	    !complete_combine_crcs(c, false)) {
		on_step(req, code);
		return;
	}
	parts = api_request_own(req, mem_array(c->n_parts, sizeof(*parts)));
	for (size_t i = 0; i < c->n_parts; i++)
		parts[i] = c->m.scan.found[c->parts[i].found].attr;
	upload_join(c->upload, parts, c->n_parts, on_joined);
}

static void on_matched(struct api_request *req, int code)
{
	const struct upload_options options =
		s3_write_options(s3_write_of(req), s3_of(req)->at.path);

	if (code)
		complete_fail(req, code);
	else
		upload_open(req, &complete_op_of(req)->upload, &options,
			    on_opened);
}

/* ---- validating the parts ---- */

/* Also checks the owner, because the user could move another user's file into
 * the upload through a mountpoint. */
static bool part_matches(const struct complete_op *c,
			 const struct named_part *p)
{
	const struct user *user = c->m.copy.w.request->base.user;
	const struct s3_scanned *file = &c->m.scan.found[p->found];
	const struct s3_meta *meta = &c->m.metas[p->found];
	struct s3_body_digest digest;
	const char *etag;

	if (p->found == c->m.scan.n_found ||
	    s3_part_number(file) != p->number ||
	    (user->uid != 0 && file->attr.uid != user->uid))
		return false;
	etag = s3_meta_get(meta, S3_META_ETAG);
	if (!etag || !s3_digest_from_hex(&digest, S3_MD5, etag) ||
	    !s3_digests_are_equal(&digest, &p->md5))
		return false;
	return !p->algorithm ||
	       (part_has_checksum(meta, p->algorithm, &digest) &&
		s3_digests_are_equal(&digest, &p->checksum));
}

static int complete_find_parts(struct complete_op *c)
{
	const struct s3_scan *scan = &c->m.scan;
	struct s3_body_digest checksum = { 0 };
	struct named_part *p;
	size_t at = 0;

	for (p = c->parts; p < c->parts + c->n_parts; p++) {
		while (at < scan->n_found &&
		       s3_part_number(&scan->found[at]) < p->number)
			at++;
		p->found = at;
		if (!part_matches(c, p) ||
		    (c->composite &&
		     !part_has_checksum(&c->m.metas[at], c->m.algorithm,
					&checksum)))
			return s3_refuse(c->m.copy.w.request, S3_InvalidPart,
					 "there is no part %" PRIu64
					 " with that ETag and checksum",
					 p->number);
		if (c->composite)
			s3_digester_add(&c->checksum, checksum.bytes,
					checksum.len);
	}
	return 0;
}

static int complete_check_lengths(struct complete_op *c)
{
	struct s3_request *s = c->m.copy.w.request;
	const char *declared = s3_header(s, "x-amz-mp-object-size");
	uint64_t total = 0, n;
	size_t i;

	for (i = 0; i < c->n_parts; i++) {
		if (part_length(c, i) < PART_MIN && i + 1 < c->n_parts)
			return s3_refuse(s, S3_EntityTooSmall,
					 "part %" PRIu64
					 " is smaller than 5 MiB, which is "
					 "allowed only for the last part",
					 c->parts[i].number);
		total += part_length(c, i);
	}
	if (total > FILE_BYTES_MAX)
		return s3_refuse(
			s, S3_EntityTooLarge,
			"the object exceeds the maximum size of 4 TiB");
	if (declared && (!s3_number(declared, &n) || n != total))
		return s3_refuse(
			s, S3_InvalidRequest,
			"the parts total %" PRIu64
			" bytes, which does not match x-amz-mp-object-size",
			total);
	return 0;
}

/* Appends the part checksums to the value of S3_META_PARTS, if they fit. */
static void add_part_checksums(const struct complete_op *c, struct text *parts)
{
	const size_t before = parts->len;
	size_t i;

	for (i = 0; c->composite && i < c->n_parts; i++)
		text_addf(parts, "%c%s", i ? ',' : ';',
			  s3_meta_get(&c->m.metas[c->parts[i].found],
				      s3_algorithm_field(c->m.algorithm)));
	if (parts->len > XATTR_BYTES_MAX / 4)
		text_cut(parts, before);
}

/* Builds the object's metadata.  If the part lengths do not fit into the
 * extended attribute, they are omitted, and the object cannot be read by part
 * number. */
static void complete_describe(struct complete_op *c)
{
	struct s3_gateway_write *w = &c->m.copy.w;
	const struct s3_field *f;
	struct text lengths = { 0 };
	size_t i, run;

	for (f = c->m.record.first; f; f = f->next)
		if (strncmp(f->name, S3_RECORD_PREFIX,
			    strlen(S3_RECORD_PREFIX)) != 0)
			s3_meta_set(w->request, &w->meta, f->name, f->value);
	for (i = 0; i < c->n_parts; i += run) {
		run = 1;
		while (i + run < c->n_parts &&
		       part_length(c, i + run) == part_length(c, i))
			run++;
		text_addf(&lengths, "%s%" PRIu64, i ? "," : "",
			  part_length(c, i));
		if (run > 1)
			text_addf(&lengths, "x%zu", run);
	}
	add_part_checksums(c, &lengths);
	if (lengths.len <= XATTR_BYTES_MAX / 4)
		s3_meta_set(w->request, &w->meta, S3_META_PARTS, lengths.at);
	text_close(&lengths);
	s3_meta_set(w->request, &w->meta, S3_META_ETAG, c->etag);
	s3_meta_set(w->request, &w->meta, S3_META_UPLOAD, c->m.id);
}

static void complete_open(struct complete_op *c)
{
	struct s3_gateway_write *w = &c->m.copy.w;
	size_t i;

	if (s3_meta_get(&c->m.record, S3_RECORD_PRIVATE))
		w->is_private = true;
	for (i = 0; i < c->n_parts; i++) {
		const char *readers = s3_meta_get(
			&c->m.metas[c->parts[i].found], S3_META_PRIVATE);

		if (readers)
			w->source_denies |= *readers ? 007 : 077;
	}
	s3_match_target(w, on_matched);
}

static void on_parts_loaded(struct api_request *req, int code)
{
	struct complete_op *c = complete_op_of(req);

	if (!code)
		code = complete_find_parts(c);
	if (!code)
		code = complete_check_lengths(c);
	if (code) {
		complete_fail(req, code);
		return;
	}
	complete_describe(c);
	complete_open(c);
}

static void on_parts_scanned(struct api_request *req, int code)
{
	struct s3_multipart *m = &complete_op_of(req)->m;

	if (code)
		complete_fail(req, code);
	else
		s3_multipart_load(m, 0, m->scan.n_found, on_parts_loaded);
}

/* An upload created without a checksum algorithm uses that of this request. */
static int complete_choose_checksum(struct complete_op *c)
{
	struct s3_request *s = c->m.copy.w.request;
	const char *type = s3_meta_get(&c->m.record, S3_RECORD_TYPE);
	const char *declared_type = s3_header(s, S3_META_CHECKSUM_TYPE);
	enum s3_algorithm a, chosen = c->m.algorithm;

	for (a = S3_CRC32; a < S3_ALGORITHMS; a++) {
		if (!s3_header(s, s3_algorithm_field(a)))
			continue;
		if (chosen && chosen != a)
			return s3_refuse(s, S3_InvalidRequest,
					 "the request does not match the "
					 "upload's checksum algorithm, %s",
					 s3_algorithm_name(chosen));
		chosen = a;
		c->declared_checksum = s3_header(s, s3_algorithm_field(a));
	}
	if (type && declared_type && strcmp(type, declared_type) != 0)
		return s3_refuse(s, S3_InvalidRequest,
				 "the request does not match the upload's "
				 "checksum type, %s",
				 type);
	c->composite = type && strcmp(type, "COMPOSITE") == 0;
	s3_digester_open(&c->checksum, chosen);
	return 0;
}

static void on_upload(struct api_request *req, int code)
{
	struct complete_op *c = complete_op_of(req);

	if (!code)
		code = complete_choose_checksum(c);
	if (code) {
		complete_fail(req, code);
		return;
	}
	s3_write_start_keepalive(s3_write_of(req));
	s3_multipart_scan(&c->m, on_parts_scanned);
}

/* ---- parsing the request ---- */

static void part_read_element(struct named_part *p, const char *name,
			      const char *text)
{
	char hex[S3_DIGEST_TEXT];

	if (strcmp(name, "PartNumber") == 0) {
		if (!s3_number(text, &p->number))
			p->number = 0;
	} else if (strcmp(name, "ETag") == 0) {
		text += text[0] == '"';
		snprintf(hex, sizeof(hex), "%.*s", (int)strcspn(text, "\""),
			 text);
		s3_digest_from_hex(&p->md5, S3_MD5, hex);
	} else if (s3_checksum_named(name) && text[0]) {
		p->algorithm = s3_checksum_named(name);
		s3_digest_from_base64(&p->checksum, p->algorithm, text);
	}
}

static void on_part_element(void *owner, const struct xml_element *e)
{
	struct complete_op *c = owner;

	if (strncmp(e->path, PART "/", sizeof(PART)) == 0)
		part_read_element(&c->part, e->path + sizeof(PART), e->text);
	if (strcmp(e->path, PART) != 0)
		return;
	if (c->n_parts == S3_PARTS_MAX || c->part.number == 0) {
		c->malformed = true;
		return;
	}
	if ((c->n_parts & (c->n_parts - 1)) == 0)
		c->parts = mem_resize(c->parts, 2 * c->n_parts + 1,
				      sizeof(*c->parts));
	c->parts[c->n_parts++] = c->part;
	c->part = (struct named_part){ 0 };
}

/* As in S3, the ETag is the MD5 of the parts' MD5s, followed by the part
 * count. */
static int complete_check_document(struct complete_op *c)
{
	struct s3_request *s = c->m.copy.w.request;
	char hex[S3_DIGEST_TEXT];
	struct s3_digester md5;
	struct s3_body_digest etag;
	size_t i;

	if (c->malformed || c->n_parts == 0)
		return s3_refuse(s, S3_MalformedXML,
				 "the request must list 1 to %d parts, each "
				 "with a PartNumber",
				 S3_PARTS_MAX);
	for (i = 1; i < c->n_parts; i++)
		if (c->parts[i].number <= c->parts[i - 1].number)
			return s3_refuse(
				s, S3_InvalidPartOrder,
				"the parts must be listed in ascending order");
	s3_digester_open(&md5, S3_MD5);
	for (i = 0; i < c->n_parts; i++)
		s3_digester_add(&md5, c->parts[i].md5.bytes,
				c->parts[i].md5.len);
	etag = s3_digester_take(&md5);
	s3_digester_close(&md5);
	snprintf(c->etag, sizeof(c->etag), "%s-%u",
		 s3_digest_to_hex(&etag, hex), (unsigned short)c->n_parts);
	return 0;
}

static void on_document(struct api_request *req, int code)
{
	struct complete_op *c = complete_op_of(req);

	if (!code)
		code = complete_check_document(c);
	if (code)
		s3_write_fail(s3_write_of(req), code);
	else
		s3_multipart_find(&c->m, on_upload);
}

static void complete_op_free(void *op)
{
	struct complete_op *c = op;

	s3_digester_close(&c->checksum);
	free(c->parts);
}

void s3_complete_multipart(struct s3_request *s)
{
	struct complete_op *c = s3_multipart_begin(s, sizeof(*c));

	api_request_defer(&s->base, complete_op_free, c);
	if (s3_write_check_matching(&c->m.copy.w))
		s3_fail_code(s, -EBADMSG);
	else
		s3_read_xml(&c->m.copy.w, DOCUMENT_MAX, true, on_part_element,
			    on_document);
}
