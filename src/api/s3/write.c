/*
 * Validates the headers of modifying S3 requests, and implements their shared
 * helpers (write.h).
 */
#include "api/s3/write.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "api/s3/acl.h"

#define CHECKSUM_FIELDS "x-amz-checksum-"

/* Prefixes of unsupported headers.  A client that sends one relies on its
 * effect, so the request is rejected. */
static const struct {
	const char *field, *why;
} unsupported[] = {
	{ "If-Match",
	  "it applies only to writes and deletes of whole objects" },
	{ "If-Unmodified-Since",
	  "writes support only If-Match and If-None-Match: *" },
	{ "x-amz-if-match-", "deletes support only If-Match" },
	{ "Content-Range", "objects cannot be partially written" },
	{ "x-amz-write-offset-bytes", "objects cannot be partially written" },
	{ "x-amz-server-side-encryption",
	  "configure encryption in the mount's options instead" },
	{ "x-amz-copy-source-server-side-encryption",
	  "configure encryption in the mount's options instead" },
	{ "x-amz-object-lock-", "objects cannot be locked" },
	{ "x-amz-website-redirect-location", "buckets cannot host websites" },
};

static void write_close(struct s3_request *s)
{
	s3_payload_close(&((struct s3_gateway_write *)s->state)->payload);
}

void *s3_write_begin(struct s3_request *s, size_t size)
{
	struct s3_gateway_write *w = s3_state(s, size);

	w->request = s;
	s->close = write_close;
	return w;
}

static bool begins_with(const char *name, const char *prefix)
{
	return strncasecmp(name, prefix, strlen(prefix)) == 0;
}

static bool is_unknown_checksum(const char *name)
{
	const char *rest = name + strlen(CHECKSUM_FIELDS);

	return begins_with(name, CHECKSUM_FIELDS) && !s3_checksum_named(name) &&
	       strcasecmp(rest, "algorithm") != 0 &&
	       strcasecmp(rest, "type") != 0 && strcasecmp(rest, "mode") != 0;
}

static int write_check_fields(struct s3_request *s, const struct http_pair *p)
{
	const char *if_match = s3_write_of(&s->base)->if_match;
	size_t i;

	for (; p->name; p++) {
		if (if_match && strcasecmp(p->name, "If-Match") == 0 &&
		    strcmp(p->value, if_match) == 0)
			continue;
		for (i = 0; i < ARRAY_SIZE(unsupported); i++)
			if (begins_with(p->name, unsupported[i].field))
				return s3_refuse(s, S3_NotImplemented,
						 "%s is not supported: %s",
						 p->name, unsupported[i].why);
		if (is_unknown_checksum(p->name))
			return s3_refuse(s, S3_NotImplemented,
					 "%s cannot be verified; use CRC32, "
					 "CRC32C, CRC64NVME, SHA1 or SHA256",
					 p->name);
	}
	return 0;
}

int s3_write_check(struct s3_gateway_write *w)
{
	struct s3_request *s = w->request;
	const char *none_match = s3_header(s, "If-None-Match");
	const char *class = s3_header(s, "x-amz-storage-class");

	if (none_match && strcmp(none_match, "*") != 0)
		return s3_refuse(s, S3_NotImplemented,
				 "on a write, If-None-Match must be *");
	w->how = none_match ? UPLOAD_NEW : UPLOAD_REPLACE;
	if (class && class[0] && strcmp(class, "STANDARD") != 0)
		return s3_refuse(s, S3_InvalidStorageClass,
				 "the only storage class is STANDARD");
	if (write_check_fields(s, s->base.head.fields) ||
	    write_check_fields(s, s->base.head.arguments))
		return -EBADMSG;
	w->is_private = s3_acl_is_private(s);
	return s3_acl_check(s);
}

int s3_write_check_matching(struct s3_gateway_write *w)
{
	w->if_match = s3_header(w->request, "If-Match");
	if (w->if_match && s3_header(w->request, "If-None-Match"))
		return s3_refuse(
			w->request, S3_NotImplemented,
			"a write may have If-Match or If-None-Match, not both");
	return s3_write_check(w);
}

struct upload_options s3_write_options(const struct s3_gateway_write *w,
				       const char *path)
{
	return (struct upload_options){
		.path = path,
		.how = w->how,
		.only = w->matched.id,
		.mode = w->is_private ? S3_PRIVATE_MODE
				      : 0666 & ~w->source_denies,
		.umask = w->source_denies ? 077 : FILES_UMASK,
		.inherits = w->is_private ? UPLOAD_INHERITS_OWNER
					  : UPLOAD_INHERITS_ALL,
	};
}

int s3_write_algorithm(struct s3_gateway_write *w, enum s3_algorithm *out)
{
	const char *name = s3_header(w->request, "x-amz-checksum-algorithm");

	*out = name ? s3_checksum_named(name) : S3_NO_DIGEST;
	if (name && !*out)
		return s3_refuse(w->request, S3_InvalidRequest,
				 "unknown checksum algorithm %s", name);
	return 0;
}

static void on_later(struct task *t)
{
	struct s3_gateway_write *w =
		container_of(t, struct s3_gateway_write, later);

	w->done(&w->request->base, 0);
}

void s3_write_later(struct s3_gateway_write *w, api_request_fn next)
{
	w->done = next;
	loop_post(w->request->base.api->loop, &w->later, on_later);
}

void s3_find_target(struct s3_request *s, unsigned access, files_found_fn done)
{
	const struct files_query bucket = { .path = s->at.top,
					    .access = access };

	if (s->at.key[0])
		s3_find(s, &s->at, access, done);
	else
		files_find(&s->base, &bucket, done);
}

static void on_annotated(struct api_request *req, int code, const void *)
{
	s3_write_of(req)->done(req, code);
}

/* Addresses the version by ID, so that an object that has replaced it is not
 * affected. */
void s3_write_annotate(struct s3_gateway_write *w, const struct attr *version,
		       api_request_fn done)
{
	w->done = done;
	w->request->base.changes = true;
	api_request_run(
		&w->request->base,
		client_set_xattr((struct client_at){ version->id, "" },
				 s3_meta_pack(w->request, &w->meta, version),
				 XATTR_ALWAYS),
		on_annotated);
}

enum s3_algorithm s3_meta_algorithm(const struct s3_meta *m)
{
	enum s3_algorithm a;

	for (a = S3_CRC32; a < S3_ALGORITHMS; a++)
		if (s3_meta_get(m, s3_algorithm_field(a)))
			return a;
	return S3_NO_DIGEST;
}

void s3_checksum_to_field(struct s3_request *s, const struct s3_meta *m)
{
	const enum s3_algorithm a = s3_meta_algorithm(m);
	const char *type = s3_meta_get(m, S3_META_CHECKSUM_TYPE);

	if (a)
		api_response_header(&s->base, s3_algorithm_field(a), "%s",
				    s3_meta_get(m, s3_algorithm_field(a)));
	if (type)
		api_response_header(&s->base, S3_META_CHECKSUM_TYPE, "%s",
				    type);
}

void s3_checksum_to_xml(struct text *t, const struct s3_meta *m)
{
	const enum s3_algorithm a = s3_meta_algorithm(m);
	const char *type = s3_meta_get(m, S3_META_CHECKSUM_TYPE);

	if (a)
		s3_xml_add(t, s3_algorithm_element(a),
			   s3_meta_get(m, s3_algorithm_field(a)));
	if (type)
		s3_xml_add(t, "ChecksumType", type);
}
