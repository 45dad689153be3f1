/*
 * Creates, finds and aborts S3 multipart uploads, and stores their parts.
 *
 * An upload ID is hexadecimal and has three fields: the creation time, the
 * location of the upload's directory (the length of its parent's path, which is
 * a prefix of the key's path), and a random number.
 *
 * A user who may write the key may still lack write access to the root of its
 * mount.  The gateway therefore creates and removes the upload's directory with
 * its own privileges.  The directory is private to the user, and parts are
 * written into it like any other file.
 *
 * All parts go to the worker next to the gateway that created the upload, so
 * that it can join them without a copy.
 *
 * Parts normally stay in the cache.  The key's write type may make writers wait
 * for the storage anyway.  In that case, parts that would fill more than half
 * of a worker's cache are written to the storage instead, so that an object can
 * be larger than the cache.
 */
#include "api/s3/multipart.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/request/users.h"
#include "api/s3/conditions.h"
#include "api/s3/routes.h"
#include "api/s3/tags.h"
#include "base/time_ns.h"
#include "client/write/writer_join.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/clock.h"

enum {
	TIME_DIGITS = 12,
	HOME_DIGITS = 4,
	ID_DIGITS = TIME_DIGITS + HOME_DIGITS + 32,
	PART_DIGITS = 5,
};

static struct s3_multipart *multipart_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static void on_scanned(void *owner, int code)
{
	struct s3_multipart *m = owner;
	struct api_request *req = &m->copy.w.request->base;

	if (code)
		req->err = m->scan.call.err;
	m->metas = api_request_own(
		req, mem_array(m->scan.n_found + 1, sizeof(*m->metas)));
	m->done(req, code);
}

static void scan_drop(void *scan)
{
	s3_scan_close(scan);
}

void *s3_multipart_begin(struct s3_request *s, size_t size)
{
	struct s3_multipart *m = s3_write_begin(s, size);

	m->scan = (struct s3_scan){ .api = s->base.api,
				    .owner = m,
				    .done = on_scanned };
	api_request_defer(&s->base, scan_drop, &m->scan);
	return m;
}

/* ---- upload IDs ---- */

static uint64_t id_number(const char *id, size_t at, size_t digits)
{
	char text[TIME_DIGITS + 1] = "";

	if (strlen(id) == ID_DIGITS)
		memcpy(text, id + at, digits);
	return strtoull(text, NULL, 16);
}

uint64_t s3_multipart_began(const char *id)
{
	return id_number(id, 0, TIME_DIGITS) * TIME_NS_MS;
}

/* `home` is the length of the mount's path, or 0 for the root. */
static const char *id_new(struct api_request *req, size_t home)
{
	uint64_t random[2];

	secret_random(random, sizeof(random));
	return api_request_printf(
		req, "%0*" PRIx64 "%0*zx%016" PRIx64 "%016" PRIx64, TIME_DIGITS,
		clock_wall_ms(), HOME_DIGITS, home, random[0], random[1]);
}

/* Sets m->id and m->directory.  False if `id` is invalid for the request's
 * key. */
static bool multipart_set_id(struct s3_multipart *m, const char *id)
{
	struct s3_request *s = m->copy.w.request;
	const size_t home = id_number(id, TIME_DIGITS, HOME_DIGITS);

	m->id = id;
	if (strspn(id, "0123456789abcdef") != ID_DIGITS || id[ID_DIGITS] ||
	    home >= strlen(s->at.path) || s->at.path[home] != '/')
		return false;
	m->directory =
		api_request_printf(&s->base, "%.*s/" S3_UPLOAD_PREFIX "%s",
				   (int)home, s->at.path, id);
	return true;
}

/* ---- finding ---- */

static int multipart_refuse(struct s3_request *s)
{
	return s3_refuse(s, S3_NoSuchUpload,
			 "this user has no such upload for this key; it may "
			 "have been completed or aborted, or have expired");
}

const char *s3_multipart_path(struct api_request *req,
			      const struct s3_meta *record)
{
	const char *encoded = s3_meta_get(record, S3_RECORD_PATH);
	char *path = api_request_own(req, mem_str(encoded ? encoded : ""));

	path[text_decode(path, strlen(path), false)] = '\0';
	return path;
}

bool s3_multipart_is_for(const struct api_request *req,
			 const struct s3_meta *record)
{
	const char *user = s3_meta_get(record, S3_RECORD_USER);

	return req->user->uid == 0 ||
	       (user && strcmp(user, req->user->name) == 0);
}

static void on_record(struct api_request *req, int code)
{
	struct s3_multipart *m = multipart_of(req);
	const char *algorithm = s3_meta_get(&m->record, S3_RECORD_ALGORITHM);

	if (code == -ENOENT || code == -ESTALE || code == -ENOTDIR ||
	    (!code && (strcmp(s3_multipart_path(req, &m->record),
			      s3_of(req)->at.path) != 0 ||
		       !s3_multipart_is_for(req, &m->record))))
		code = multipart_refuse(s3_of(req));
	if (algorithm)
		m->algorithm = s3_checksum_named(algorithm);
	m->done(req, code);
}

static void on_directory(struct api_request *req, int code,
			 const struct files_found *f)
{
	struct s3_multipart *m = multipart_of(req);

	if (code) {
		on_record(req, code);
		return;
	}
	m->uid = f->attr.uid;
	s3_meta_load(s3_of(req), &f->attr, &m->record, on_record);
}

void s3_multipart_find(struct s3_multipart *m, api_request_fn done)
{
	struct s3_request *s = m->copy.w.request;

	m->done = done;
	if (s->at.directory ||
	    !multipart_set_id(m, api_request_argument(&s->base, "uploadId")))
		done(&s->base, multipart_refuse(s));
	else
		files_find(&s->base,
			   &(struct files_query){ .path = m->directory,
						  .link = true,
						  .internal = true },
			   on_directory);
}

void s3_multipart_scan(struct s3_multipart *m, api_request_fn done)
{
	m->done = done;
	if (m->directory)
		s3_scan_parts(&m->scan, m->directory);
	else
		s3_scan_uploads(&m->scan);
}

static void load_next(struct api_request *req, int code);

/* An entry that was removed in the meantime gets empty metadata. */
static void on_loaded(struct api_request *req, int code)
{
	struct s3_multipart *m = multipart_of(req);

	m->loaded++;
	if (code && code != -ESTALE && code != -ENOENT)
		m->done(req, code);
	else
		s3_write_later(&m->copy.w, load_next);
}

static void load_next(struct api_request *req, int code)
{
	struct s3_multipart *m = multipart_of(req);

	if (m->loaded == m->load_end)
		m->done(req, code);
	else
		s3_meta_load(s3_of(req), &m->scan.found[m->loaded].attr,
			     &m->metas[m->loaded], on_loaded);
}

void s3_multipart_load(struct s3_multipart *m, size_t first, size_t end,
		       api_request_fn done)
{
	m->loaded = first;
	m->load_end = end;
	m->done = done;
	load_next(&m->copy.w.request->base, 0);
}

unsigned s3_part_number(const struct s3_scanned *part)
{
	uint64_t number;

	return S_ISREG(part->attr.mode) && strlen(part->name) == PART_DIGITS &&
			       s3_number(part->name, &number)
		       ? (unsigned)number
		       : 0;
}

/* ---- CreateMultipartUpload ---- */

static void on_recorded(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct s3_multipart *m = multipart_of(req);
	struct text t = { 0 };

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	if (m->algorithm) {
		api_response_header(req, "x-amz-checksum-algorithm", "%s",
				    s3_algorithm_name(m->algorithm));
		api_response_header(
			req, S3_META_CHECKSUM_TYPE, "%s",
			s3_meta_get(&m->copy.w.meta, S3_RECORD_TYPE));
	}
	s3_xml_begin(&t, "InitiateMultipartUploadResult");
	s3_xml_add(&t, "Bucket", s->at.bucket);
	s3_xml_add(&t, "Key", s->at.key);
	s3_xml_add(&t, "UploadId", m->id);
	s3_respond_xml(s, &t, "InitiateMultipartUploadResult");
}

static void on_directory_made(struct api_request *req, int code,
			      const void *reply)
{
	const struct create_reply *r = reply;

	s3_meta_set(s3_of(req), &s3_write_of(req)->meta, S3_RECORD_WORKER,
		    api_request_printf(req, "%" PRIu32,
				       writers_local_worker(req->api->client)));
	if (code)
		on_recorded(req, code);
	else
		s3_write_annotate(s3_write_of(req), &r->attr, on_recorded);
}

static void on_mounts(struct api_request *req, int code, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct s3_multipart *m = multipart_of(req);
	const char *path = s3_of(req)->at.path;
	size_t i, len, home = 0;

	if (code) {
		on_recorded(req, code);
		return;
	}
	for (i = 0; i < r->mounts.n; i++) {
		len = r->mounts.at[i].path.len;
		if (len > home &&
		    strncmp(path, r->mounts.at[i].path.ptr, len) == 0 &&
		    path[len] == '/')
			home = len;
	}
	multipart_set_id(m, id_new(req, home));
	req->changes = true;
	api_request_run(req,
			client_create(&(struct client_create){
				.at = { 1, m->directory },
				.mode = S_IFDIR | 0700,
				.uid = req->user->uid,
				.gid = req->user->gid,
			}),
			on_directory_made);
}

/* Checks the target now, so that the client fails before it uploads any
 * part. */
static void on_target(struct api_request *req, int code,
		      const struct files_found *f)
{
	struct s3_request *s = s3_of(req);

	if (code == -ENOENT)
		code = 0;
	else if (!code && S_ISDIR(f->attr.mode))
		code = err_set(&req->err, -EISDIR, "%s is a directory",
			       f->path);
	if (!code && !(f->parent.flags & ATTR_WRITABLE))
		code = err_set(&req->err, -EROFS,
			       "%s: its storage is mounted read-only",
			       s->at.path);
	if (code)
		on_recorded(req, code);
	else
		api_request_run(req, client_mounts(), on_mounts);
}

/* CRC64NVME is always a full-object checksum; SHA checksums are always
 * composite. */
static int create_read_checksum(struct s3_multipart *m)
{
	struct s3_gateway_write *w = &m->copy.w;
	struct s3_request *s = w->request;
	const char *type = s3_header(s, S3_META_CHECKSUM_TYPE);
	enum s3_algorithm a;

	if (s3_write_algorithm(w, &a))
		return -EBADMSG;
	if (!a && !type)
		return 0;
	if (!type)
		type = a == S3_CRC64NVME ? "FULL_OBJECT" : "COMPOSITE";
	if (!a || !(strcmp(type, "COMPOSITE") == 0
			    ? a != S3_CRC64NVME
			    : strcmp(type, "FULL_OBJECT") == 0 && a < S3_SHA1))
		return s3_refuse(s, S3_InvalidRequest,
				 "x-amz-checksum-algorithm must name an "
				 "algorithm that supports the checksum type %s",
				 type);
	m->algorithm = a;
	s3_meta_set(s, &w->meta, S3_RECORD_ALGORITHM, s3_algorithm_name(a));
	s3_meta_set(s, &w->meta, S3_RECORD_TYPE, type);
	return 0;
}

void s3_create_multipart(struct s3_request *s)
{
	struct s3_multipart *m = s3_multipart_begin(s, sizeof(*m));
	struct s3_gateway_write *w = &m->copy.w;
	struct text path = { 0 };

	if (s->at.directory) {
		s3_fail(s, S3_InvalidRequest,
			"a key that ends in a slash is a directory and cannot "
			"have parts");
		return;
	}
	if (s3_write_check(w) || s3_meta_of_request(s, &w->meta) ||
	    s3_tags_of_request(s, &w->meta) || create_read_checksum(m)) {
		s3_fail_code(s, -EBADMSG);
		return;
	}
	/* Prefetch the list of workers, for the record and the first part. */
	(void)writers_min_capacity(s->base.api->client);
	text_encode(&path, s->at.path, strlen(s->at.path), true);
	s3_meta_set(s, &w->meta, S3_RECORD_PATH, path.at);
	text_close(&path);
	s3_meta_set(s, &w->meta, S3_RECORD_USER, s->base.user->name);
	s3_meta_set(s, &w->meta, S3_RECORD_PRIVATE, w->is_private ? "" : NULL);
	files_find(&s->base,
		   &(struct files_query){ .path = s->at.path,
					  .parent_access = W_OK,
					  .link = true },
		   on_target);
}

/* ---- UploadPart and UploadPartCopy ---- */

struct part_upload {
	struct s3_multipart m;
	uint64_t number;
	struct s3_store store;
};

static void part_end(struct api_request *req, int code)
{
	struct s3_copy *c = &multipart_of(req)->copy;

	if (code) {
		s3_write_fail(&c->w, code);
	} else if (c->source) {
		s3_copy_respond(c, s3_stored(&c->w), "CopyPartResult");
	} else {
		api_response_header(req, "ETag", "%s",
				    s3_etag(&c->w.meta, s3_stored(&c->w)).text);
		s3_checksum_to_field(s3_of(req), &c->w.meta);
		s3_respond(s3_of(req), 200);
	}
}

static void on_part_stored(struct api_request *req, int code)
{
	if (code == -ENOENT ||
	    (code == -ESTALE && !multipart_of(req)->copy.source))
		code = multipart_refuse(s3_of(req));
	part_end(req, code);
}

/* Unlike a GET range, this one must have both ends, and is not clamped to the
 * object. */
static int part_read_range(struct s3_request *s, struct s3_store *store)
{
	const char *range = s3_header(s, "x-amz-copy-source-range");
	const uint64_t length =
		S_ISDIR(store->from->mode) ? 0 : store->from->length;
	uint64_t last;

	store->len = length;
	if (range &&
	    (s3_range_read(range, length, &store->offset, &store->len) !=
		     S3_RANGE_PART ||
	     strstr(range, "=-") || !strchr(range, '-') ||
	     !s3_number(strchr(range, '-') + 1, &last) || last >= length))
		return s3_refuse(
			s, S3_InvalidArgument,
			"x-amz-copy-source-range must be bytes=FIRST-LAST, "
			"within the %" PRIu64 " bytes of the source",
			length);
	if (store->len > S3_PUT_MAX)
		return s3_refuse(s, S3_InvalidRequest,
				 "the part exceeds the maximum size of 5 GiB");
	return 0;
}

/* If the write type cannot be determined, the part stays in the cache. */
static void on_key_planned(struct api_request *req, int code, const void *reply)
{
	const struct plan_write_reply *r = reply;
	struct part_upload *p = s3_of(req)->state;

	if (!code && (r->plan.type == WRITE_THROUGH ||
		      r->plan.type == WRITE_CACHE_THROUGH))
		p->store.part_type = WRITE_THROUGH;
	s3_store(&p->m.copy.w, &p->store, on_part_stored);
}

/* The object will be a new file, so the parent directory sets its write
 * type. */
static void on_key_found(struct api_request *req, int code,
			 const struct files_found *f)
{
	if (code && code != -ENOENT)
		on_key_planned(req, code, NULL);
	else
		api_request_run(req, client_plan_write(f->parent.id),
				on_key_planned);
}

/* Whether the parts up to this one, assuming equal sizes, leave enough cache
 * space for the assembled object. */
static bool part_fits(struct api_request *req, const struct part_upload *p)
{
	const uint64_t capacity = writers_min_capacity(req->api->client);
	const char *declared =
		s3_header(s3_of(req), "x-amz-decoded-content-length");
	uint64_t len = p->store.len;

	if (!declared)
		declared = s3_header(s3_of(req), "Content-Length");
	if (!p->store.from && (!declared || !s3_number(declared, &len)))
		return true;
	return !capacity || len <= capacity / 2 / p->number;
}

static struct writer_affinity part_affinity(const struct s3_multipart *m)
{
	const char *recorded = s3_meta_get(&m->record, S3_RECORD_WORKER);
	uint64_t worker;

	if (!recorded || !s3_number(recorded, &worker))
		worker = 0;
	return (struct writer_affinity){
		.group = 1 +
			 id_number(m->id, ID_DIGITS - TIME_DIGITS, TIME_DIGITS),
		.worker = (uint32_t)worker,
	};
}

static void part_store(struct api_request *req, int code)
{
	struct part_upload *p = s3_of(req)->state;
	struct s3_copy *c = &p->m.copy;
	struct s3_store store = { .is_part = true,
				  .part_type = WRITE_MUST_CACHE,
				  .algorithm = p->m.algorithm };

	if (!code && c->source) {
		store.from = &c->source->attr;
		code = part_read_range(s3_of(req), &store);
	}
	if (code) {
		part_end(req, code);
		return;
	}
	store.path = api_request_printf(req, "%s/%0*" PRIu64, p->m.directory,
					PART_DIGITS, p->number);
	p->store = store;
	if (part_fits(req, p)) {
		p->store.part_affinity = part_affinity(&p->m);
		s3_store(&c->w, &p->store, on_part_stored);
	} else {
		files_find(req,
			   &(struct files_query){ .path = s3_of(req)->at.path,
						  .link = true },
			   on_key_found);
	}
}

static void on_upload_of_part(struct api_request *req, int code)
{
	if (!code && s3_header(s3_of(req), "x-amz-copy-source"))
		s3_copy_find_source(&multipart_of(req)->copy, part_store);
	else
		part_store(req, code);
}

void s3_upload_part(struct s3_request *s)
{
	struct part_upload *p = s3_multipart_begin(s, sizeof(*p));

	if (!s3_number(api_request_argument(&s->base, "partNumber"),
		       &p->number) ||
	    p->number < 1 || p->number > S3_PARTS_MAX)
		s3_fail(s, S3_InvalidArgument,
			"partNumber must be from 1 to %d", S3_PARTS_MAX);
	else if (s3_write_check(&p->m.copy.w))
		s3_fail_code(s, -EBADMSG);
	else
		s3_multipart_find(&p->m, on_upload_of_part);
}

/* ---- AbortMultipartUpload ---- */

static void on_removed(struct api_request *req, int code, const void *)
{
	multipart_of(req)->done(req, code == -ENOENT ? 0 : code);
}

void s3_multipart_remove(struct s3_multipart *m, api_request_fn done)
{
	struct api_request *req = &m->copy.w.request->base;

	m->done = done;
	req->changes = true;
	api_request_run(req,
			client_remove((struct client_at){ 1, m->directory },
				      REMOVE_ALL),
			on_removed);
}

static void on_upload_to_abort(struct api_request *req, int code)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_multipart_remove(multipart_of(req), s3_write_end_no_content);
}

void s3_abort_multipart(struct s3_request *s)
{
	struct s3_multipart *m = s3_multipart_begin(s, sizeof(*m));

	if (s3_write_check(&m->copy.w))
		s3_fail_code(s, -EBADMSG);
	else
		s3_multipart_find(m, on_upload_to_abort);
}
