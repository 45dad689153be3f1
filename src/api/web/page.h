/*
 * Pages.  Each is written from a document of doc/web-ui.md and from nothing
 * else that the cluster knows, so it shows no number that a script cannot get.
 * They have no scripts, and no style but that of the one sheet.
 */
#pragma once

#include "api/web/html.h"

struct page {
	const json_t *doc;
	const char *user;   /* who looks; NULL: that is not known */
	const char *token;  /* for forms; NULL: the user may change nothing */
	const char *notice; /* what a form has just done; or NULL */
	bool refreshes;     /* the browser loads it again every few seconds */
	bool all;           /* long tables shall not be cut */
	struct text html;
};

void page_cluster(struct page *p);
void page_files(struct page *p);
void page_processes(struct page *p);
void page_error(struct page *p);

struct asset {
	const char *path, *type, *text;
};
/* Up to one without a path. */
extern const struct asset page_assets[];

/* From here on: for those that write pages.  Templates are those of html(). */

enum page_tab { TAB_NONE, TAB_CLUSTER, TAB_FILES, TAB_PROCESSES };

/* `title` and `json`, the URL of the document, are templates for it. */
void page_begin(struct page *p, enum page_tab tab, const char *title);
void page_end(struct page *p, const char *json);

/* A template for the document, and one for each item of an array in it. */
void page_add(struct page *p, const char *template);
void page_each(struct page *p, const char *array, const char *template);

/* Begins a form whose `action` is a template for `object`; and a whole one
 * that is a single button.  Only for who has a token. */
void page_form(struct page *p, const json_t *object, const char *action);
void page_button(struct page *p, const json_t *object, const char *action,
		 const char *label);

/* A link to the "path" of an object, which may be hidden from the user. */
void page_path(struct page *p, const json_t *object);
/* Names those of the document's "missing". */
void page_missing(struct page *p);
