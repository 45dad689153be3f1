/*
 * Reads and writes the S3 metadata of an object in its extended attribute.
 *
 * The first line is the ID of the file version that the metadata describes, in
 * hexadecimal.  Each further line is one field, as "name:value".
 */
#include "api/s3/meta.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#define USER_PREFIX "x-amz-meta-"
#define EMPTY_MD5   "d41d8cd98f00b204e9800998ecf8427e"

enum {
	ID_LINE = 17,
	USER_BYTES_MAX = 2048, /* names plus values, as in S3 */
	ALL_BYTES_MAX = 8192,
};

/* ---- fields ---- */

const char *s3_meta_get(const struct s3_meta *m, const char *name)
{
	const struct s3_field *f;

	for (f = m->first; f; f = f->next)
		if (strcmp(f->name, name) == 0)
			return f->value;
	return NULL;
}

void s3_meta_set(struct s3_request *s, struct s3_meta *m, const char *name,
		 const char *value)
{
	const size_t name_size = strlen(name) + 1;
	struct s3_field **at = &m->first, *f;
	char *text;

	while (*at && strcmp((*at)->name, name) != 0)
		at = &(*at)->next;
	if (*at)
		*at = (*at)->next;
	if (!value)
		return;
	f = api_request_own(&s->base, mem_alloc(sizeof(*f) + name_size +
						strlen(value) + 1));
	text = (char *)(f + 1);
	f->name = memcpy(text, name, name_size);
	f->value = memcpy(text + name_size, value, strlen(value) + 1);
	f->next = *at;
	*at = f;
}

/* ---- from a request ---- */

/* Removes aws-chunked, which describes the request and not the object.  Returns
 * NULL if no encoding remains. */
static const char *codings_of_object(struct s3_request *s, const char *codings)
{
	struct text t = { 0 };
	size_t n;

	if (!strcasestr(codings, "aws-chunked"))
		return codings;
	for (; *(codings += strspn(codings, ", \t")); codings += n) {
		n = strcspn(codings, ", \t");
		if (n != 11 || strncasecmp(codings, "aws-chunked", n) != 0)
			text_addf(&t, "%s%.*s", t.len ? ", " : "", (int)n,
				  codings);
	}
	return api_request_own(&s->base, t.at);
}

bool s3_meta_is_header(const char *name)
{
	static const char *const standard_headers[] = {
		"cache-control",    "content-disposition", "content-encoding",
		"content-language", "content-type",        "expires",
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(standard_headers); i++)
		if (strcasecmp(name, standard_headers[i]) == 0)
			return true;
	return strncasecmp(name, USER_PREFIX, strlen(USER_PREFIX)) == 0;
}

/* Checks that a pair is a valid header.  One from the query may hold any
 * bytes. */
static bool can_be_field(const struct http_pair *p)
{
	const unsigned char *c;

	for (c = (const unsigned char *)p->name; *c; c++)
		if (!isalnum(*c) && !strchr("!#$%&'*+-.^_`|~", *c))
			return false;
	for (c = (const unsigned char *)p->value; *c; c++)
		if (iscntrl(*c) && *c != '\t')
			return false;
	return true;
}

static int take_pairs(struct s3_request *s, struct s3_meta *m,
		      const struct http_pair *p)
{
	const char *value, *before;
	char *name, *c;

	for (; p->name; p++) {
		if (!s3_meta_is_header(p->name))
			continue;
		if (!can_be_field(p))
			return s3_refuse(s, S3_InvalidArgument,
					 "the metadata %s is not a valid HTTP "
					 "header; remove the invalid "
					 "characters from its name or value",
					 p->name);
		name = api_request_own(&s->base, mem_str(p->name));
		for (c = name; *c; c++)
			*c = (char)tolower((unsigned char)*c);
		value = strcmp(name, "content-encoding") == 0
				? codings_of_object(s, p->value)
				: p->value;
		before = s3_meta_get(m, name);
		if (value && before)
			value = api_request_printf(&s->base, "%s,%s", before,
						   value);
		if (value)
			s3_meta_set(s, m, name, value);
	}
	return 0;
}

int s3_meta_of_request(struct s3_request *s, struct s3_meta *m)
{
	const size_t prefix = strlen(USER_PREFIX);
	struct s3_meta given = { 0 };
	const struct s3_field *f;
	size_t user = 0, all = 0, len;
	int code;

	code = take_pairs(s, &given, s->base.head.fields);
	if (!code)
		code = take_pairs(s, &given, s->base.head.arguments);
	if (code)
		return code;
	for (f = given.first; f; f = f->next) {
		len = strlen(f->name) + strlen(f->value);
		all += len;
		if (strncmp(f->name, USER_PREFIX, prefix) == 0)
			user += len - prefix;
		s3_meta_set(s, m, f->name, f->value);
	}
	if (user > USER_BYTES_MAX || all > ALL_BYTES_MAX)
		return s3_refuse(
			s, S3_MetadataTooLarge,
			"an object may have at most %d bytes of " USER_PREFIX
			"* metadata, and %d bytes of stored headers in total",
			USER_BYTES_MAX, ALL_BYTES_MAX);
	return 0;
}

/* ---- in an extended attribute ---- */

struct xattr s3_meta_pack(struct s3_request *s, const struct s3_meta *m,
			  const struct attr *version)
{
	const struct s3_field *f;
	struct text t = { 0 };

	text_addf(&t, "%016" PRIx64 "\n", version->id);
	for (f = m->first; f; f = f->next)
		if (!strchr(f->value, '\n'))
			text_addf(&t, "%s:%s\n", f->name, f->value);
	return (struct xattr){
		.name = { S3_META_XATTR, strlen(S3_META_XATTR) },
		.value = { api_request_own(&s->base, t.at), t.len },
	};
}

/* Returns the field lines for this version, including the newline before the
 * first.  The result is empty if the version has no metadata. */
static schema_bytes lines_of(const schema_xattr_array *xattrs,
			     const struct attr *attr)
{
	const struct xattr *x =
		xattrs ? files_xattr(xattrs, S3_META_XATTR) : NULL;
	char id[ID_LINE + 1];

	if (!x || x->value.len < ID_LINE)
		return (schema_bytes){ "", 0 };
	snprintf(id, sizeof(id), "%016" PRIx64 "\n", attr->id);
	if (memcmp(x->value.ptr, id, ID_LINE) != 0)
		return (schema_bytes){ "", 0 };
	return (schema_bytes){ (const char *)x->value.ptr + ID_LINE - 1,
			       x->value.len - ID_LINE + 1 };
}

struct meta_load {
	struct attr attr;
	struct s3_meta *meta;
	api_request_fn done;
};

static void meta_unpack(struct s3_request *s, struct s3_meta *m,
			schema_bytes lines)
{
	char *rest = api_request_own(&s->base, mem_strn(lines.ptr, lines.len));
	struct s3_field **end = &m->first, *f;
	char *value, *name;

	while ((value = strsep(&rest, "\n"))) {
		name = strsep(&value, ":");
		if (!value)
			continue;
		f = *end = api_request_own(&s->base, mem_alloc(sizeof(*f)));
		f->name = name;
		f->value = value;
		end = &f->next;
	}
}

static void on_xattrs(struct api_request *req, int code,
		      const schema_xattr_array *xattrs, void *arg)
{
	const struct meta_load *l = arg;

	if (!code)
		meta_unpack(s3_of(req), l->meta, lines_of(xattrs, &l->attr));
	l->done(req, code);
}

void s3_meta_load(struct s3_request *s, const struct attr *attr,
		  struct s3_meta *m, api_request_fn done)
{
	struct meta_load *l;

	*m = (struct s3_meta){ 0 };
	if (!(attr->flags & ATTR_HAS_XATTRS)) {
		done(&s->base, 0);
		return;
	}
	l = api_request_own(&s->base, mem_alloc(sizeof(*l)));
	*l = (struct meta_load){ *attr, m, done };
	files_xattrs(&s->base, &l->attr, on_xattrs, l);
}

/* ---- ETags ---- */

/* Another cluster may use the same IDs for different files, so the ETag also
 * includes the modification time. */
static struct s3_etag etag_make(const char *stored, size_t len,
				const struct attr *attr)
{
	struct s3_etag e;

	if (stored && len > 0 && len < sizeof(e.text) - 2)
		snprintf(e.text, sizeof(e.text), "\"%.*s\"", (int)len, stored);
	else if (S_ISDIR(attr->mode))
		snprintf(e.text, sizeof(e.text), "\"" EMPTY_MD5 "\"");
	else
		snprintf(e.text, sizeof(e.text),
			 "\"%016" PRIx64 "%016" PRIx64 "-1\"", attr->id,
			 attr->mtime_ns ^ attr->length);
	return e;
}

struct s3_etag s3_etag(const struct s3_meta *m, const struct attr *attr)
{
	const char *stored = s3_meta_get(m, S3_META_ETAG);

	return etag_make(stored, stored ? strlen(stored) : 0, attr);
}

struct s3_etag s3_etag_in(const schema_xattr_array *xattrs,
			  const struct attr *attr)
{
	static const char name[] = "\n" S3_META_ETAG ":";
	const schema_bytes lines = lines_of(xattrs, attr);
	const char *at = memmem(lines.ptr, lines.len, name, strlen(name));
	const char *end = (const char *)lines.ptr + lines.len;

	if (!at)
		return etag_make(NULL, 0, attr);
	at += strlen(name);
	end = memchr(at, '\n', (size_t)(end - at));
	return etag_make(at, end ? (size_t)(end - at) : 0, attr);
}
