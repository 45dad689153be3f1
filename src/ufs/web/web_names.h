/*
 * The names that a document tells: an index page, an answer to PROPFIND, or a
 * list of URLs.  Nothing here needs a loop, so a pool may read long documents.
 */
#pragma once

#include "codec/text.h"
#include "ufs/web/web_version.h"

enum web_kind {
	WEB_UNASKED, /* The server has to be asked what it is. */
	WEB_FILE,
	WEB_DIRECTORY,
};

struct web_name {
	char *name; /* in a list of URLs it is a whole path */
	char *url;  /* only a list of URLs has it */
	enum web_kind kind;
	struct web_facts facts; /* of a WEB_FILE */
};

struct web_names {
	struct web_name *at;
	size_t n, room;
};

void web_names_close(struct web_names *names);
/* What it returns is valid until the next one is added. */
struct web_name *web_names_add(struct web_names *names, const char *name,
			       size_t len, enum web_kind kind);

/* Sorts them so that what lies below a path follows it at once. */
void web_names_sort(struct web_names *names);
/* Returns the place of the first one that does not sort before `name`. */
size_t web_names_seek(const struct web_names *names, const char *name);
struct web_name *web_names_find(const struct web_names *names,
				const char *name);

/* Sets `to` to the decoded path of a URL or a link, without slashes at its end.
 * Returns false if that has a NUL, or a slash that was encoded. */
bool web_link_path(struct text *to, const char *link);
/* Returns what `path` has behind `directory` and a slash, or NULL. */
const char *web_path_below(const char *path, const char *directory);

/*
 * These add what a document says, which ends in a NUL, and sort the names.
 * `url` is that of the directory.  They return 0 or a code.
 */

/* Reads HTML whose title has one of the `titles`, which commas part, or the
 * JSON of nginx.  A name may come twice. */
int web_index_read(struct web_names *names, const char *document,
		   const char *url, const char *titles,
		   struct err *err) MUST_CHECK;
/* Reads a multistatus.  What `url` itself is has the name "". */
int web_dav_read(struct web_names *names, const char *document, const char *url,
		 struct err *err) MUST_CHECK;
/* Reads lines of "URL" or "URL PATH".  A line may come twice. */
int web_urls_read(struct web_names *names, const char *document,
		  const char *url, struct err *err) MUST_CHECK;
