/*
 * Parses the file names out of an index page, a WebDAV PROPFIND response or a
 * list of URLs, and holds them in a sorted array.  These functions do not use
 * the event loop, so long documents can be parsed on the thread pool.
 */
#pragma once

#include "codec/text.h"
#include "ufs/web/web_version.h"

enum web_kind {
	WEB_UNKNOWN, /* A stat is needed to learn the type and attributes. */
	WEB_FILE,
	WEB_DIRECTORY,
};

struct web_name {
	char *name;    /* in a list of URLs it is a whole path */
	char *url;     /* set only for a list of URLs */
	unsigned line; /* of `url` in that list */
	enum web_kind kind;
	struct web_attrs attrs; /* of a WEB_FILE */
};

struct web_names {
	struct web_name *at;
	size_t n, capacity;
};

void web_names_close(struct web_names *names);
/* The returned pointer is valid until the next name is added. */
struct web_name *web_names_add(struct web_names *names, const char *name,
			       size_t len, enum web_kind kind);

/* Sorts the names so that each path is directly followed by its descendants. */
void web_names_sort(struct web_names *names);
/* Returns the index of the first entry that does not sort before `name`. */
size_t web_names_seek(const struct web_names *names, const char *name);
struct web_name *web_names_find(const struct web_names *names,
				const char *name);

/* Sets `to` to the decoded path of a URL or a link, without trailing slashes.
 * Returns false if the path contains an encoded NUL or an encoded slash. */
bool web_link_path(struct text *to, const char *link);
/* Returns `path` relative to `directory`, or NULL if it is not below it. */
const char *web_path_below(const char *path, const char *directory);

/*
 * The parsers add the names in a NUL-terminated document, and sort them.  `url`
 * is the URL of the directory.  They return 0 or an error code.
 */

/* Parses nginx's JSON, or HTML whose title contains one of the comma-separated
 * `titles`.  The result may contain duplicates. */
int web_index_read(struct web_names *names, const char *document,
		   const char *url, const char *titles,
		   struct err *err) MUST_CHECK;
/* Parses a WebDAV multistatus.  The entry for `url` itself has the name "". */
int web_dav_read(struct web_names *names, const char *document, const char *url,
		 struct err *err) MUST_CHECK;
/* Parses lines of "URL" or "URL PATH".  Duplicate lines are allowed.  The
 * document has `size` bytes, in any form that textfile.h reads. */
int web_urls_read(struct web_names *names, const char *document, size_t size,
		  const char *url, struct err *err) MUST_CHECK;
