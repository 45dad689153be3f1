/* Implements gcs_xml.h. */
#include "ufs/gcs/gcs_xml.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/xml.h"

#define UPLOAD "ListMultipartUploadsResult/Upload"

/* White space may precede the response to a slow request. */
static int gcs_xml_read(const char *document, xml_element_fn fn, void *owner)
{
	document += strspn(document, " \t\r\n");
	return xml_read(document, strlen(document), fn, owner, NULL);
}

struct gcs_xml_search {
	const char *path;
	char *text;
};

static void gcs_xml_take_text(void *owner, const struct xml_element *e)
{
	struct gcs_xml_search *search = owner;

	if (!search->text && strcmp(e->path, search->path) == 0)
		search->text = mem_str(e->text);
}

char *gcs_xml_text(const char *document, const char *path)
{
	struct gcs_xml_search search = { path, NULL };

	if (!gcs_xml_read(document, gcs_xml_take_text, &search))
		return search.text;
	free(search.text);
	return NULL;
}

struct gcs_xml_listing {
	const char *key;
	struct text *ids;
	/* of the upload that is being parsed */
	struct text id;
	bool has_key;
};

static void gcs_xml_take_upload(void *owner, const struct xml_element *e)
{
	struct gcs_xml_listing *l = owner;

	if (strcmp(e->path, UPLOAD "/Key") == 0) {
		l->has_key = strcmp(e->text, l->key) == 0;
	} else if (strcmp(e->path, UPLOAD "/UploadId") == 0) {
		text_encode(&l->id, e->text, e->len, false);
	} else if (strcmp(e->path, UPLOAD) == 0) {
		if (l->has_key && l->id.len)
			text_addf(l->ids, "%s\n", l->id.at);
		text_clear(&l->id);
		l->has_key = false;
	}
}

/* The uploads before a syntax error count, since a later name may cause it. */
void gcs_xml_uploads(const char *document, const char *key, struct text *ids)
{
	struct gcs_xml_listing l = { .key = key, .ids = ids };

	gcs_xml_read(document, gcs_xml_take_upload, &l);
	text_close(&l.id);
}

bool gcs_xml_allows(const char *key)
{
	for (const char *c = key; *c; c++)
		if ((unsigned char)*c < ' ')
			return false;
	return !strstr(key, "\xef\xbf\xbe") && !strstr(key, "\xef\xbf\xbf");
}
