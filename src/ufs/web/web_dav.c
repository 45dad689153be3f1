/*
 * Parses the response to a WebDAV PROPFIND request (RFC 4918).  A server
 * returns a missing property as an empty element, so the parser can ignore the
 * status of each property.
 */
#include <curl/curl.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "base/utf8.h"
#include "codec/xml.h"
#include "ufs/web/web_names.h"

#define RESPONSE "multistatus/response"
#define PROPERTY RESPONSE "/propstat/prop/"

struct multistatus {
	struct web_names *names;
	struct text directory; /* the requested path, decoded */
	bool has_foreign_path; /* An entry lies outside the directory. */
	struct text value;

	/* The <response> element that is being parsed. */
	struct text path, etag;
	bool has_path, collection;
	int64_t size, mtime_s;
};

static void response_begin(struct multistatus *m)
{
	m->has_path = m->collection = false;
	m->size = m->mtime_s = -1;
	text_clear(&m->etag);
}

static void response_end(struct multistatus *m)
{
	const char *name = m->has_path
				   ? web_path_below(m->path.at, m->directory.at)
				   : NULL;
	struct web_name *n;

	if (m->has_path && strcmp(m->path.at, m->directory.at) == 0) {
		name = "";
	} else if (!name || !path_name_ok(name, strlen(name))) {
		m->has_foreign_path = true;
		return;
	}
	n = web_names_add(m->names, name, strlen(name),
			  m->collection  ? WEB_DIRECTORY
			  : m->size >= 0 ? WEB_FILE
					 : WEB_UNKNOWN);
	web_attrs_set(&n->attrs, m->size, m->mtime_s,
		      m->etag.len ? m->etag.at : "");
}

static void on_element(void *owner, const struct xml_element *e)
{
	struct multistatus *m = owner;
	struct text *v = &m->value;

	text_clear(v);
	text_add(v, e->text + strspn(e->text, " \t\n"));
	while (v->len && strchr(" \t\n", v->at[v->len - 1]))
		text_cut(v, v->len - 1);
	if (strcmp(e->path, RESPONSE) == 0) {
		response_end(m);
		response_begin(m);
	} else if (strcmp(e->path, PROPERTY "resourcetype/collection") == 0) {
		m->collection = true;
	} else if (!v->len) {
		return;
	} else if (strcmp(e->path, RESPONSE "/href") == 0) {
		m->has_path = web_link_path(&m->path, v->at);
	} else if (strcmp(e->path, PROPERTY "getlastmodified") == 0) {
		m->mtime_s = curl_getdate(v->at, NULL);
	} else if (strcmp(e->path, PROPERTY "getetag") == 0) {
		text_add(&m->etag, v->at);
	} else if (strcmp(e->path, PROPERTY "getcontentlength") == 0 &&
		   v->len <= 18 && strspn(v->at, "0123456789") == v->len) {
		m->size = strtoll(v->at, NULL, 10);
	}
}

/* Servers copy file names into the response even if they contain bytes that XML
 * forbids.  Percent-encoding those bytes does not change what an href means. */
static void make_valid(struct text *to, const char *at)
{
	const char *end = at + strlen(at), *copied = at;
	size_t len;

	for (; at < end; at += len) {
		len = utf8_length(at, (size_t)(end - at));
		if (len &&
		    ((unsigned char)*at >= ' ' || strchr("\t\r\n", *at)) &&
		    (len != 3 || memcmp(at, "\xef\xbf\xbe", 3) < 0))
			continue;
		len = len ? len : 1;
		text_addn(to, copied, (size_t)(at - copied));
		text_encode(to, at, len, false);
		copied = at + len;
	}
	text_add(to, copied);
}

int web_dav_read(struct web_names *names, const char *document, const char *url,
		 struct err *err)
{
	struct multistatus m = { .names = names };
	struct text valid = { 0 };
	int rv = 0;

	web_link_path(&m.directory, url);
	response_begin(&m);
	make_valid(&valid, document);
	if (xml_read(valid.at, valid.len, on_element, &m, err))
		rv = err_wrap(err, -EIO,
			      "the PROPFIND response is not valid XML");
	else if (m.has_foreign_path)
		rv = err_set(err, -EIO,
			     "the PROPFIND response lists other paths than the "
			     "requested one; a proxy in front of WebDAV must "
			     "not rewrite paths");
	else if (!names->n)
		rv = err_set(err, -EIO, "the PROPFIND response has no entries");
	web_names_sort(names);
	text_close(&valid);
	text_close(&m.directory);
	text_close(&m.value);
	text_close(&m.path);
	text_close(&m.etag);
	return rv;
}
