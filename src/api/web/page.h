/*
 * Renders the HTML pages of the web UI.
 *
 * Each page is rendered only from a JSON document of the REST API
 * (see acached-json(7)), so scripts can get every number that a page shows.
 * Pages use no styles other than the shared stylesheet.  They work without
 * JavaScript; the only script updates the Files page in place (script.c).
 */
#pragma once

#include "api/web/html.h"

struct web_page {
	const json_t *doc;
	const char *user;  /* the signed-in user; NULL if unknown */
	const char *token; /* CSRF token; NULL for a non-administrator */
	/* The result of the form just submitted, as HTML, or NULL. */
	const char *notice;
	bool notice_warns;
	/* Parameters to append to a URL in HTML, or NULL: those that select
	 * this view of the page, and only those of its sort order. */
	const char *view, *order;
	/* For an error page: the URL to return to, the action of a form that
	 * frees pinned files or NULL, and whether a reload may help. */
	const char *back, *force;
	bool retries;
	bool refreshes; /* the browser reloads it every few seconds */
	bool still;     /* the user has paused that on the Files page */
	bool all;       /* do not truncate long tables */
	struct text html;
};

void page_cluster(struct web_page *p);
void page_files(struct web_page *p);
void page_processes(struct web_page *p);
void page_error(struct web_page *p);

/* A page with a notice loads this empty stylesheet, whose response changes a
 * cookie.  Otherwise Chromium keeps the page in memory in spite of "no-store",
 * and shows the notice again after Back. */
#define PAGE_NOTICE_ASSET "/notice.css"

#define PAGE_SCRIPT_ASSET "/refresh.js"
extern const char page_script[];

struct web_asset {
	const char *path, *type, *text;
};
/* Static files.  The array ends with an entry whose path is NULL. */
extern const struct web_asset page_assets[];

/* Helpers for the page renderers.  Templates use the syntax of html(). */

enum page_tab { TAB_NONE, TAB_CLUSTER, TAB_FILES, TAB_PROCESSES };

/* `title` and `json` (the URL of the page's JSON document) are templates that
 * are filled from p->doc. */
void page_begin(struct web_page *p, enum page_tab tab, const char *title);
void page_end(struct web_page *p, const char *json);

/* page_add() fills a template from p->doc.  page_each() fills it once for each
 * item of an array in p->doc. */
void page_add(struct web_page *p, const char *template);
void page_each(struct web_page *p, const char *array, const char *template);

/* Returns the parameter that keeps the page paused after a link, or "". */
const char *page_still(const struct web_page *p);

/* page_form() opens a form; page_button() writes a complete form with a single
 * button.  `action` is a template that is filled from `object`, and must have a
 * query.  Both require p->token. */
void page_form(struct web_page *p, const json_t *object, const char *action);
void page_button(struct web_page *p, const json_t *object, const char *action,
		 const char *label);

/* Writes a link to the object's "path", or a note if the path is redacted. */
void page_path(struct web_page *p, const json_t *object);
/* Writes the document's "jobs" as a table.  `cancel` is the action that cancels
 * one, as a template that is filled from the job. */
void page_jobs(struct web_page *p, const char *cancel);
/* Draws the document's "history". */
void page_graphs(struct web_page *p);
/* Lists the processes that did not respond (the document's "missing"). */
void page_missing(struct web_page *p);
