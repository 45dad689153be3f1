#include "ufs/s3/s3_xml.h"

#include <errno.h>
#include <expat.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "codec/text.h"
#include "runtime/system/iso_time.h"
#include "ufs/s3/xml_repair.h"

/* A key has at most 1,024 bytes, thrice that encoded, in &amp;s five times. */
enum { MAX_TEXT = 16 << 10, MAX_DEPTH = 16 };

enum section {
	SECTION_TOP,
	SECTION_CONTENTS,
	SECTION_DELETE_MARKER,
	SECTION_PREFIXES,
	SECTION_OTHER,
};

struct s3_xml {
	XML_Parser parser;
	int depth;
	enum s3_root root;
	enum section section;
	struct text text;
	bool wants_text; /* of the element that is open */
	bool bad, whole, encoded;
	bool ends; /* IsTruncated says that there is no other page */
	char *marker, *version_marker;
	struct text last_key; /* of a version or a delete marker, as sent */
	size_t n_ranked; /* versions that say whether they are the latest */
	enum s3_versioning versioning;

	struct xml_repair repair;
	struct keys_listing listing;
	struct s3_error error;
};

static void stop(struct s3_xml *x)
{
	x->bad = true;
	XML_StopParser(x->parser, XML_FALSE);
}

static bool same_text(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

static void start_root(struct s3_xml *x, const char *name)
{
	x->section = SECTION_TOP;
	x->listing.of_versions = same_text(name, "ListVersionsResult");
	if (x->listing.of_versions || same_text(name, "ListBucketResult"))
		x->root = S3_ROOT_LISTING;
	else if (same_text(name, "VersioningConfiguration"))
		x->root = S3_ROOT_VERSIONING;
	else
		x->root = same_text(name, "Error") ? S3_ROOT_ERROR
						   : S3_ROOT_OTHER;
}

static void start_section(struct s3_xml *x, const char *name)
{
	const bool versions = x->listing.of_versions;

	if (x->root == S3_ROOT_LISTING &&
	    same_text(name, versions ? "Version" : "Contents")) {
		x->section = SECTION_CONTENTS;
		if (!keys_listing_add_object(&x->listing))
			stop(x);
	} else if (x->root == S3_ROOT_LISTING &&
		   same_text(name, "CommonPrefixes")) {
		x->section = SECTION_PREFIXES;
	} else if (versions && same_text(name, "DeleteMarker")) {
		x->section = SECTION_DELETE_MARKER;
	} else {
		x->section = SECTION_OTHER;
		x->wants_text = true;
	}
}

static void on_start(void *owner, const XML_Char *name,
		     const XML_Char **attributes)
{
	struct s3_xml *x = owner;

	(void)attributes;
	x->depth++;
	x->wants_text = false;
	text_clear(&x->text);
	if (x->depth == 1)
		start_root(x, name);
	else if (x->depth == 2)
		start_section(x, name);
	else if (x->depth == 3)
		x->wants_text = x->section != SECTION_OTHER;
	else if (x->depth > MAX_DEPTH)
		stop(x);
}

static void on_text(void *owner, const XML_Char *s, int len)
{
	struct s3_xml *x = owner;

	if (!x->wants_text)
		return;
	if (x->text.len + (size_t)len > MAX_TEXT)
		stop(x);
	else
		text_addn(&x->text, s, (size_t)len);
}

static bool take_size(uint64_t *size, const char *text)
{
	char *end;

	*size = strtoull(text, &end, 10);
	return text[0] >= '0' && text[0] <= '9' && *end == '\0';
}

static void end_content(struct s3_xml *x, const char *name, const char *text)
{
	struct keys_object *o = &x->listing.objects[x->listing.n_objects - 1];

	if (same_text(name, "Key") && !o->key)
		o->key = mem_str(text);
	else if (same_text(name, "ETag") && !o->etag)
		o->etag = mem_str(text);
	else if (same_text(name, "Size"))
		o->sized = take_size(&o->size, text);
	else if (same_text(name, "LastModified"))
		o->mtime_s = iso_time_parse(text);
	else if (same_text(name, "VersionId") && !o->version_id)
		o->version_id = mem_str(text);
	if (same_text(name, "IsLatest")) {
		o->noncurrent = strcasecmp(text, "true") != 0;
		x->n_ranked++;
	}
}

static void end_prefix(struct s3_xml *x, const char *name, const char *text)
{
	if (same_text(name, "Prefix") &&
	    !keys_listing_add_prefix(&x->listing, text))
		stop(x);
}

static void end_versioning(struct s3_xml *x, const char *name, const char *text)
{
	const bool status = same_text(name, "Status");

	if (same_text(name, "ExcludedPrefixes") ||
	    (status && same_text(text, "Suspended")))
		x->versioning = S3_VERSIONING_PARTIAL;
	else if (status && same_text(text, "Enabled") &&
		 x->versioning == S3_VERSIONING_NEVER)
		x->versioning = S3_VERSIONING_ENABLED;
}

static void end_top(struct s3_xml *x, const char *name, const char *text)
{
	struct s3_error *e = &x->error;

	if (x->root == S3_ROOT_LISTING) {
		if (same_text(name, "IsTruncated")) {
			x->listing.truncated = strcasecmp(text, "true") == 0;
			x->ends = !x->listing.truncated;
		} else if (!text[0]) {
			return;
		} else if (same_text(name, "NextContinuationToken") &&
			   !x->listing.next) {
			x->listing.next = mem_str(text);
		} else if ((same_text(name, "NextMarker") ||
			    same_text(name, "NextKeyMarker")) &&
			   !x->marker) {
			x->marker = mem_str(text);
		} else if (same_text(name, "NextVersionIdMarker") &&
			   !x->version_marker) {
			x->version_marker = mem_str(text);
		} else if (same_text(name, "EncodingType")) {
			x->encoded = same_text(text, "url");
		}
	} else if (x->root == S3_ROOT_VERSIONING) {
		end_versioning(x, name, text);
	} else if (x->root == S3_ROOT_ERROR) {
		if (same_text(name, "Code"))
			snprintf(e->code, sizeof(e->code), "%s", text);
		else if (same_text(name, "Message"))
			snprintf(e->message, sizeof(e->message), "%s", text);
		else if (same_text(name, "Region"))
			snprintf(e->region, sizeof(e->region), "%s", text);
	}
}

static void on_end(void *owner, const XML_Char *name)
{
	struct s3_xml *x = owner;
	const char *text = x->text.len ? x->text.at : "";

	if (x->listing.of_versions && same_text(name, "Key")) {
		text_clear(&x->last_key);
		text_add(&x->last_key, text);
	}
	if (x->depth == 3 && x->section == SECTION_CONTENTS)
		end_content(x, name, text);
	else if (x->depth == 3 && x->section == SECTION_PREFIXES)
		end_prefix(x, name, text);
	else if (x->depth == 2 && x->section == SECTION_OTHER)
		end_top(x, name, text);
	else if (x->depth == 1)
		x->whole = true;
	x->wants_text = false;
	x->depth--;
}

static void on_doctype(void *owner, const XML_Char *name,
		       const XML_Char *system_id, const XML_Char *public_id,
		       int has_subset)
{
	(void)name;
	(void)system_id;
	(void)public_id;
	(void)has_subset;
	stop(owner);
}

/* A character that was mended. */
static void on_instruction(void *owner, const XML_Char *target,
			   const XML_Char *data)
{
	unsigned long c = strtoul(data, NULL, 16);
	char utf8[3] = { (char)(0xe0 | c >> 12), (char)(0x80 | (c >> 6 & 0x3f)),
			 (char)(0x80 | (c & 0x3f)) };

	if (!same_text(target, XML_MEND_TARGET))
		return;
	if (c < 0x80) {
		utf8[0] = (char)c;
		on_text(owner, utf8, 1);
	} else {
		on_text(owner, utf8, sizeof(utf8));
	}
}

static void set_handlers(struct s3_xml *x)
{
	XML_SetUserData(x->parser, x);
	XML_SetElementHandler(x->parser, on_start, on_end);
	XML_SetCharacterDataHandler(x->parser, on_text);
	XML_SetStartDoctypeDeclHandler(x->parser, on_doctype);
	XML_SetProcessingInstructionHandler(x->parser, on_instruction);
}

struct s3_xml *s3_xml_new(void)
{
	struct s3_xml *x = mem_alloc(sizeof(*x));

	x->parser = XML_ParserCreate(NULL);
	if (!x->parser)
		abort();
	set_handlers(x);
	return x;
}

static void clear(struct s3_xml *x)
{
	keys_listing_close(&x->listing);
	free(x->marker);
	free(x->version_marker);
	x->marker = x->version_marker = NULL;
	text_clear(&x->last_key);
	x->n_ranked = 0;
	x->versioning = S3_VERSIONING_NEVER;
	x->error = (struct s3_error){ 0 };
}

void s3_xml_free(struct s3_xml *x)
{
	clear(x);
	text_close(&x->text);
	text_close(&x->last_key);
	xml_repair_close(&x->repair);
	XML_ParserFree(x->parser);
	free(x);
}

void s3_xml_reset(struct s3_xml *x)
{
	clear(x);
	XML_ParserReset(x->parser, NULL);
	set_handlers(x);
	x->depth = 0;
	x->root = S3_ROOT_NONE;
	x->section = SECTION_TOP;
	x->wants_text = x->bad = x->whole = x->encoded = false;
	x->ends = false;
	text_clear(&x->text);
	xml_repair_reset(&x->repair);
}

bool s3_xml_is_listing(const struct s3_xml *x)
{
	return x->root == S3_ROOT_LISTING;
}

int s3_xml_feed(struct s3_xml *x, const void *data, size_t len)
{
	const char *at;
	size_t n;

	xml_repair(&x->repair, &data, &len);
	at = data;
	for (; len && !x->bad; at += n, len -= n) {
		n = len < (1u << 20) ? len : 1u << 20;
		if (XML_Parse(x->parser, at, (int)n, 0) != XML_STATUS_OK)
			x->bad = true;
	}
	return x->bad ? -EBADMSG : 0;
}

/* False: it would have a NUL, and stays as it is. */
static bool decode(char *s)
{
	if (strstr(s, "%00"))
		return false;
	s[text_decode(s, strlen(s), true)] = '\0';
	return true;
}

static void add_nul(struct s3_xml *x, char *key)
{
	keys_listing_add_nul(&x->listing, key);
	free(key);
}

static void decode_all(struct s3_xml *x)
{
	struct keys_listing *l = &x->listing;
	size_t i, n = 0;

	for (i = 0; i < l->n_objects; i++) {
		if (decode(l->objects[i].key)) {
			l->objects[n++] = l->objects[i];
		} else {
			keys_listing_add_nul(l, l->objects[i].key);
			keys_object_close(&l->objects[i]);
		}
	}
	l->n_objects = n;
	for (i = n = 0; i < l->n_prefixes; i++) {
		if (decode(l->prefixes[i]))
			l->prefixes[n++] = l->prefixes[i];
		else
			add_nul(x, l->prefixes[i]);
	}
	l->n_prefixes = n;
}

/* A page may lack the token, as with storages that know the first version only:
 * then a key is where the next one begins, the last if none is named. */
static void find_next(struct s3_xml *x)
{
	struct keys_listing *l = &x->listing;

	l->truncated |= l->next && !x->ends;
	if (!l->truncated || l->next)
		return;
	l->by_marker = true;
	l->next = x->marker;
	x->marker = NULL;
	if (l->next && x->encoded)
		decode(l->next);
	if (!l->next && keys_listing_last(l)[0])
		l->next = mem_str(keys_listing_last(l));
}

/* Ceph encodes the keys but not the marker, which repeats the last key. */
static bool marker_is_encoded(struct s3_xml *x)
{
	return x->encoded && !(x->last_key.len && decode(x->last_key.at) &&
			       same_text(x->last_key.at, x->marker));
}

static void find_next_version(struct s3_xml *x)
{
	const char *id = x->version_marker ? x->version_marker : "";
	struct keys_listing *l = &x->listing;
	struct text next = { 0 };
	size_t len;

	l->truncated |= x->marker && !x->ends;
	if (l->truncated && x->marker) {
		len = strlen(x->marker);
		if (marker_is_encoded(x))
			len = text_decode(x->marker, len, true);
		text_encode(&next, x->marker, len, false);
		text_add(&next, "/");
		text_encode(&next, id, strlen(id), false);
	}
	free(l->next);
	l->next = next.at;
}

enum s3_root s3_xml_finish(struct s3_xml *x)
{
	struct keys_listing *l = &x->listing;
	struct keys_object *o;

	/* expat may defer the last elements until it is told of the end. */
	if (!x->bad && XML_Parse(x->parser, "", 0, 1) != XML_STATUS_OK)
		x->bad = true;
	if (x->bad || !x->whole ||
	    (l->of_versions && x->n_ranked != l->n_objects))
		return S3_ROOT_NONE;
	for (o = l->objects; o < l->objects + l->n_objects; o++) {
		o->key = o->key ? o->key : mem_str("");
		o->etag = o->etag ? o->etag : mem_str("");
	}
	if (x->encoded)
		decode_all(x);
	if (l->of_versions)
		find_next_version(x);
	else
		find_next(x);
	if (l->truncated && !l->next)
		return S3_ROOT_NONE; /* could not be gone on with */
	return x->root;
}

const struct keys_listing *s3_xml_listing(const struct s3_xml *x)
{
	return &x->listing;
}

const struct s3_error *s3_xml_error(const struct s3_xml *x)
{
	return &x->error;
}

enum s3_versioning s3_xml_versioning(const struct s3_xml *x)
{
	return x->versioning;
}
