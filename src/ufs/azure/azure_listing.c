/*
 * The XML parser for one page of an Azure container listing.
 */
#include "ufs/azure/azure_listing.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/xml.h"

enum { MAX_SIZE_DIGITS = 18 };

struct azure_listing_parser {
	struct keys_listing *listing;
	/* The blob or prefix that is being parsed. */
	struct keys_object item;
	bool has_nul; /* its name contains a NUL, and stays encoded */
	bool marked;  /* its metadata marks it as a directory */
	bool current; /* IsCurrentVersion, which old versions lack */

	struct text previous; /* the name before `item` */
	bool has_blobs;       /* the element Blobs has ended */
	bool damaged;
};

bool azure_marks_directory(const char *name, const char *value)
{
	return (strcasecmp(name, "hdi_isfolder") == 0 ||
		strcasecmp(name, "asv_isfolder") == 0) &&
	       strcasecmp(value, "true") == 0;
}

/* Returns the rest of a path that begins with `parent`, else NULL. */
static const char *path_below(const char *path, const char *parent)
{
	const size_t len = strlen(parent);

	return strncmp(path, parent, len) == 0 ? path + len : NULL;
}

static void keep_text(char **to, const struct xml_element *e)
{
	free(*to);
	*to = mem_strn(e->text, e->len);
}

/* A name that XML cannot hold is percent-encoded. */
static void take_name(struct azure_listing_parser *r,
		      const struct xml_element *e)
{
	const char *encoded = xml_attribute(e, "Encoded");

	keep_text(&r->item.key, e);
	if (!encoded || strcmp(encoded, "true") != 0)
		return;
	r->has_nul = strstr(e->text, "%00") != NULL;
	if (!r->has_nul)
		r->item.key[text_decode(r->item.key, e->len, false)] = '\0';
}

static void parse_blob_field(struct azure_listing_parser *r, const char *path,
			     const struct xml_element *e)
{
	const char *metadata = path_below(path, "Metadata/");
	struct keys_object *o = &r->item;

	if (metadata) {
		r->marked |= azure_marks_directory(metadata, e->text);
	} else if (strcmp(path, "Name") == 0) {
		take_name(r, e);
	} else if (strcmp(path, "VersionId") == 0 && e->len) {
		keep_text(&o->version_id, e);
	} else if (strcmp(path, "IsCurrentVersion") == 0) {
		r->current = strcmp(e->text, "true") == 0;
	} else if (strcmp(path, "Properties/Etag") == 0) {
		keep_text(&o->etag, e);
	} else if (strcmp(path, "Properties/Last-Modified") == 0) {
		o->mtime_s = curl_getdate(e->text, NULL);
	} else if (strcmp(path, "Properties/ResourceType") == 0) {
		o->directory = strcmp(e->text, "directory") == 0;
	} else if (strcmp(path, "Properties/Content-Length") == 0) {
		o->sized = e->len && e->len <= MAX_SIZE_DIGITS &&
			   strspn(e->text, "0123456789") == e->len;
		o->size = strtoull(e->text, NULL, 10);
	}
}

static void drop_item(struct azure_listing_parser *r)
{
	keys_object_close(&r->item);
	r->item = (struct keys_object){ 0 };
	r->has_nul = r->marked = r->current = false;
}

static bool add_blob(struct azure_listing_parser *r)
{
	struct keys_object *o = keys_listing_add_object(r->listing);

	if (!o)
		return false;
	*o = r->item;
	r->item.key = r->item.etag = r->item.version_id = NULL;
	o->noncurrent = o->version_id && !r->current;
	o->directory |= r->marked && o->size == 0;
	if (!o->etag)
		o->etag = mem_str("");
	return true;
}

/* A hierarchical account lists "a/" before "a.json". */
static void note_order(struct azure_listing_parser *r)
{
	if (r->previous.len && strcmp(r->previous.at, r->item.key) > 0)
		r->listing->reordered = true;
	text_clear(&r->previous);
	text_add(&r->previous, r->item.key);
}

static void end_item(struct azure_listing_parser *r, bool blob)
{
	if (r->item.key)
		note_order(r);
	if (!r->item.key)
		r->damaged = true;
	else if (r->has_nul)
		keys_listing_add_nul(r->listing, r->item.key);
	else if (blob)
		r->damaged |= !add_blob(r);
	else
		r->damaged |= !keys_listing_add_prefix(r->listing, r->item.key);
	drop_item(r);
}

static void on_element(void *owner, const struct xml_element *e)
{
	const char *path = path_below(e->path, "EnumerationResults/"), *rest;
	struct azure_listing_parser *r = owner;

	if (!path)
		return;
	rest = path_below(path, "Blobs/Blob/");
	if (rest) {
		parse_blob_field(r, rest, e);
	} else if (strcmp(path, "Blobs/Blob") == 0) {
		end_item(r, true);
	} else if (strcmp(path, "Blobs/BlobPrefix/Name") == 0) {
		take_name(r, e);
	} else if (strcmp(path, "Blobs/BlobPrefix") == 0) {
		end_item(r, false);
	} else if (strcmp(path, "Blobs") == 0) {
		r->has_blobs = true;
	} else if (strcmp(path, "NextMarker") == 0) {
		keep_text(&r->listing->next, e);
		r->listing->truncated = e->len > 0;
	}
}

static int compare_objects(const void *a, const void *b)
{
	return strcmp(((const struct keys_object *)a)->key,
		      ((const struct keys_object *)b)->key);
}

static int compare_prefixes(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

int azure_listing_read(struct keys_listing *l, const char *document, size_t len,
		       struct err *err)
{
	struct azure_listing_parser r = { .listing = l };

	keys_listing_close(l);
	if (xml_read(document, len, on_element, &r, NULL))
		r.damaged = true;
	drop_item(&r);
	text_close(&r.previous);
	if (r.damaged || !r.has_blobs)
		return err_set(err, -EIO,
			       "the response is not a valid blob listing; "
			       "check azure.endpoint");
	if (!l->reordered)
		return 0;
	if (l->n_objects)
		qsort(l->objects, l->n_objects, sizeof(l->objects[0]),
		      compare_objects);
	if (l->n_prefixes)
		qsort(l->prefixes, l->n_prefixes, sizeof(l->prefixes[0]),
		      compare_prefixes);
	return 0;
}
