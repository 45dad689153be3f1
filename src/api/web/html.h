/*
 * A small template engine that renders JSON values as HTML.
 *
 * A template is copied verbatim, except for placeholders in braces.  A
 * placeholder names a member of the JSON object, optionally followed by a colon
 * and a format:
 *
 *     html(out, worker, "<td>{host}<td>{used:size} of {capacity:size}");
 *
 * "a.b" is a nested member, and "." is the value itself.  Every value is
 * escaped, so it is safe between tags and in quoted attributes.  A null or
 * missing value is rendered as a dash.  The formats are:
 *
 *   (none)   a string via utf8_for_terminal(); a number as 12,345 or 0.5
 *   name     a string, isolated from the direction of the surrounding text
 *   url      a string, percent-encoded for a query
 *   plain    an integer without commas
 *   files    "1 file", "1,200 files"
 *   size     bytes: "1.50 GB"
 *   percent  a ratio
 *   money    dollars
 *   time     milliseconds since 1970, shown in UTC
 *   span     a duration in milliseconds: "3 h 20 min"
 */
#pragma once

#include <jansson.h>

#include "codec/text.h"

void html(struct text *out, const json_t *object, const char *template);

/* Get a member by its path, written as in a template.  A missing member yields
 * NULL, "" or 0. */
const json_t *html_get(const json_t *object, const char *path);
const char *html_string(const json_t *object, const char *path);
json_int_t html_count(const json_t *object, const char *path);
/* Whether the member equals the string `word`. */
bool html_is(const json_t *object, const char *path, const char *word);
/* Whether the member exists and is not null, false, 0, "" or []. */
bool html_has(const json_t *object, const char *path);
