/*
 * Parses an in-memory XML document with expat, and calls back at the end of
 * each element.
 */
#include "codec/xml.h"

#include <errno.h>
#include <expat.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "codec/text.h"

enum { MAX_DEPTH = 32 };

struct xml_reader {
	XML_Parser parser;
	xml_element_fn on_element;
	void *owner;
	const char *refusal; /* why we stopped the parser */

	struct text path, text;
	/* For each open element: its NUL-terminated attribute names and values,
	 * followed by an empty name. */
	struct text attributes;
	/* The lengths of `path` and `attributes` before each open element
	 * began. */
	struct {
		size_t path, attributes;
	} before[MAX_DEPTH];
	unsigned depth;
	bool leaf; /* the innermost open element has no child so far */
};

static void xml_refuse(struct xml_reader *r, const char *why)
{
	r->refusal = why;
	XML_StopParser(r->parser, XML_FALSE);
}

static void on_start(void *reader, const char *name, const char **attributes)
{
	struct xml_reader *r = reader;
	const char *colon = strchr(name, ':');

	if (r->depth == MAX_DEPTH) {
		xml_refuse(r, "elements are nested too deeply");
		return;
	}
	r->before[r->depth].path = r->path.len;
	r->before[r->depth].attributes = r->attributes.len;
	if (r->depth++)
		text_add(&r->path, "/");
	text_add(&r->path, colon ? colon + 1 : name);
	for (; *attributes; attributes++)
		text_addn(&r->attributes, *attributes, strlen(*attributes) + 1);
	text_addn(&r->attributes, "", 1);
	text_clear(&r->text);
	r->leaf = true;
}

static void on_text(void *reader, const char *text, int len)
{
	struct xml_reader *r = reader;

	if (r->leaf)
		text_addn(&r->text, text, (size_t)len);
}

static void on_end(void *reader, const char *)
{
	struct xml_reader *r = reader;
	struct xml_element e = {
		.path = r->path.at,
		.text = r->text.len ? r->text.at : "",
		.len = r->text.len,
	};

	if (r->refusal) /* expat ends an empty element even after a stop */
		return;
	r->depth--;
	e.attributes = r->attributes.at + r->before[r->depth].attributes;
	r->on_element(r->owner, &e);
	text_cut(&r->path, r->before[r->depth].path);
	text_cut(&r->attributes, r->before[r->depth].attributes);
	text_clear(&r->text);
	r->leaf = false;
}

static void on_doctype(void *reader, const char *, const char *, const char *,
		       int declares)
{
	if (declares)
		xml_refuse(reader, "declarations in a DOCTYPE are not allowed");
}

int xml_read(const void *document, size_t len, xml_element_fn on_element,
	     void *owner, struct err *err)
{
	struct xml_reader r = { .on_element = on_element, .owner = owner };
	int rv = 0;

	if (len > INT_MAX)
		return err_set(err, -EBADMSG, "the document is too long");
	r.parser = XML_ParserCreate(NULL);
	if (!r.parser)
		abort();
	XML_SetUserData(r.parser, &r);
	XML_SetElementHandler(r.parser, on_start, on_end);
	XML_SetCharacterDataHandler(r.parser, on_text);
	XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
	if (XML_Parse(r.parser, document, (int)len, XML_TRUE) !=
	    XML_STATUS_OK) {
		if (!r.refusal)
			r.refusal = XML_ErrorString(XML_GetErrorCode(r.parser));
/* Debian 13's expat deprecates this call; older ones lack its replacement. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
		rv = err_set(err, -EBADMSG, "line %lu: %s",
			     (unsigned long)XML_GetCurrentLineNumber(r.parser),
			     r.refusal);
#pragma GCC diagnostic pop
	}
	XML_ParserFree(r.parser);
	text_close(&r.path);
	text_close(&r.text);
	text_close(&r.attributes);
	return rv;
}

const char *xml_attribute(const struct xml_element *e, const char *name)
{
	const char *at, *value;

	for (at = e->attributes; *at; at = value + strlen(value) + 1) {
		value = at + strlen(at) + 1;
		if (strcmp(at, name) == 0)
			return value;
	}
	return NULL;
}
