/*
 * The S3 operations on the tags of objects and buckets.
 *
 * Tags are a field of the S3 metadata; a bucket's tags are stored on its
 * directory.  Reading them requires R_OK, and changing them W_OK.
 */
#include "api/s3/tags.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/s3/routes.h"
#include "api/s3/write.h"

enum {
	OBJECT_TAGS_MAX = 10,
	BUCKET_TAGS_MAX = 50,
	KEY_CHARACTERS_MAX = 128,
	VALUE_CHARACTERS_MAX = 256,
	DOCUMENT_MAX = 128 << 10,
};

/* The strings are valid as long as the request. */
struct tags {
	size_t n; /* may exceed the size of `at`; the excess is not stored */
	struct http_pair at[BUCKET_TAGS_MAX];
};

struct tagging {
	struct s3_gateway_write w;
	struct tags tags;
	struct http_pair tag; /* the <Tag> being parsed */
	bool has_set;         /* the document has a <TagSet> */
	const char *encoded;  /* the new tags; NULL removes them */
	const struct attr *attr;
};

static void tags_add(struct tags *tags, struct http_pair tag)
{
	if (tags->n < ARRAY_SIZE(tags->at))
		tags->at[tags->n] = tag;
	tags->n++;
}

/* Returns false if a tag contains a NUL. */
static bool tags_decode(struct s3_request *s, const char *encoded,
			struct tags *tags)
{
	char *rest = api_request_own(&s->base, mem_str(encoded)), *key, *value;

	while ((value = strsep(&rest, "&"))) {
		if (!value[0])
			continue;
		key = strsep(&value, "=");
		key[text_decode(key, strlen(key), true)] = '\0';
		if (value)
			value[text_decode(value, strlen(value), true)] = '\0';
		tags_add(tags, (struct http_pair){ key, value ? value : "" });
	}
	return !strstr(encoded, "%00");
}

static size_t characters_of(const char *utf8)
{
	size_t n = 0;

	for (; *utf8; utf8++)
		n += (*utf8 & 0xc0) != 0x80;
	return n;
}

static int tags_check(struct s3_request *s, const struct tags *tags)
{
	const size_t max = s->at.key[0] ? OBJECT_TAGS_MAX : BUCKET_TAGS_MAX;
	const struct http_pair *tag, *other;

	if (tags->n > max)
		return s3_refuse(s, S3_InvalidTag,
				 "at most %zu tags are allowed", max);
	for (tag = tags->at; tag < tags->at + tags->n; tag++) {
		if (!tag->name || !tag->value || !tag->name[0] ||
		    characters_of(tag->name) > KEY_CHARACTERS_MAX ||
		    characters_of(tag->value) > VALUE_CHARACTERS_MAX)
			return s3_refuse(s, S3_InvalidTag,
					 "a tag must have a key of 1 to %d "
					 "characters, and a value of up to %d",
					 KEY_CHARACTERS_MAX,
					 VALUE_CHARACTERS_MAX);
		for (other = tags->at; other < tag; other++)
			if (strcmp(other->name, tag->name) == 0)
				return s3_refuse(s, S3_InvalidTag,
						 "the tag %s is given twice",
						 tag->name);
	}
	return 0;
}

/* The result is valid as long as the request; NULL if there are no tags. */
static const char *tags_encode(struct s3_request *s, const struct tags *tags)
{
	const struct http_pair *tag;
	struct text t = { 0 };

	for (tag = tags->at; tag < tags->at + tags->n; tag++) {
		text_add(&t, tag > tags->at ? "&" : "");
		text_encode(&t, tag->name, strlen(tag->name), false);
		text_add(&t, "=");
		text_encode(&t, tag->value, strlen(tag->value), false);
	}
	return api_request_own(&s->base, t.at);
}

int s3_tags_of_request(struct s3_request *s, struct s3_meta *m)
{
	const char *field = s3_header(s, "x-amz-tagging");
	struct tags tags = { 0 };

	if (!field)
		return 0;
	if (!tags_decode(s, field, &tags))
		return s3_refuse(s, S3_InvalidTag, "a tag contains a NUL byte");
	if (tags_check(s, &tags))
		return -EBADMSG;
	s3_meta_set(s, m, S3_META_TAGS, tags_encode(s, &tags));
	return 0;
}

/* ---- the operations ---- */

static struct tagging *tagging_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static void on_tags_loaded(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct tagging *g = tagging_of(req);
	const char *encoded = s3_meta_get(&g->w.meta, S3_META_TAGS);
	struct text t = { 0 };
	size_t i;

	if (!code && !encoded && !s->at.key[0])
		code = s3_refuse(s, S3_NoSuchTagSet, "the bucket has no tags");
	if (code) {
		s3_fail_code(s, code);
		return;
	}
	tags_decode(s, encoded ? encoded : "", &g->tags);
	s3_xml_begin(&t, "Tagging");
	text_add(&t, "<TagSet>");
	for (i = 0; i < g->tags.n && i < ARRAY_SIZE(g->tags.at); i++) {
		text_add(&t, "<Tag>");
		s3_xml_add(&t, "Key", g->tags.at[i].name);
		s3_xml_add(&t, "Value", g->tags.at[i].value);
		text_add(&t, "</Tag>");
	}
	text_add(&t, "</TagSet>");
	s3_respond_xml(s, &t, "Tagging");
}

static void on_readable(struct api_request *req, int code,
			const struct files_found *f)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_meta_load(s3_of(req), &f->attr, &s3_write_of(req)->meta,
			     on_tags_loaded);
}

void s3_get_tagging(struct s3_request *s)
{
	s3_write_begin(s, sizeof(struct tagging));
	s3_find_target(s, R_OK, on_readable);
}

static void on_tagged(struct api_request *req, int code)
{
	if (tagging_of(req)->has_set && s3_of(req)->at.key[0])
		s3_write_end_ok(req, code);
	else
		s3_write_end_no_content(req, code);
}

static void on_old_meta(struct api_request *req, int code)
{
	struct tagging *g = tagging_of(req);

	if (code) {
		on_tagged(req, code);
		return;
	}
	s3_meta_set(s3_of(req), &g->w.meta, S3_META_TAGS, g->encoded);
	s3_write_annotate(&g->w, g->attr, on_tagged);
}

static void on_writable(struct api_request *req, int code,
			const struct files_found *f)
{
	struct tagging *g = tagging_of(req);

	if (code) {
		on_tagged(req, code);
		return;
	}
	g->attr = &f->attr;
	s3_meta_load(s3_of(req), g->attr, &g->w.meta, on_old_meta);
}

static void on_tag_element(void *owner, const struct xml_element *e)
{
	struct tagging *g = owner;
	struct api_request *req = &g->w.request->base;

	if (strcmp(e->path, "Tagging/TagSet/Tag/Key") == 0) {
		g->tag.name = api_request_own(req, mem_str(e->text));
	} else if (strcmp(e->path, "Tagging/TagSet/Tag/Value") == 0) {
		g->tag.value = api_request_own(req, mem_str(e->text));
	} else if (strcmp(e->path, "Tagging/TagSet/Tag") == 0) {
		tags_add(&g->tags, g->tag);
		g->tag = (struct http_pair){ 0 };
	} else if (strcmp(e->path, "Tagging/TagSet") == 0) {
		g->has_set = true;
	}
}

static void on_tags_read(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct tagging *g = tagging_of(req);

	if (!code && !g->has_set)
		code = s3_refuse(s, S3_MalformedXML,
				 "the request has no <TagSet>");
	if (!code)
		code = tags_check(s, &g->tags);
	if (code) {
		on_tagged(req, code);
		return;
	}
	g->encoded = tags_encode(s, &g->tags);
	s3_find_target(s, W_OK, on_writable);
}

void s3_put_tagging(struct s3_request *s)
{
	s3_read_xml(s3_write_begin(s, sizeof(struct tagging)), DOCUMENT_MAX,
		    false, on_tag_element, on_tags_read);
}

void s3_delete_tagging(struct s3_request *s)
{
	s3_write_begin(s, sizeof(struct tagging));
	s3_find_target(s, W_OK, on_writable);
}
