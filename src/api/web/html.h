/*
 * HTML out of JSON.  A template is written as it is, but for what stands in
 * braces: a member of the object, and after a colon how it is shown.
 *
 *     html(out, worker, "<td>{host}<td>{used:size} of {capacity:size}");
 *
 * "a.b" is a member of a member, "." the value itself.  Whatever comes from the
 * JSON is escaped, so that it is text between tags and in quoted attributes.
 * What is null or not there shows as a dash.
 *
 *   (none)   a string as utf8_for_people() has it; a number as 12,345 or 0.5
 *   name     a string that is kept apart from the text around it
 *   url      a string as a value in a query
 *   plain    an integer without commas
 *   files    "1 file", "1,200 files"
 *   size     bytes: "1.50 GB"
 *   percent  a ratio
 *   money    dollars
 *   time     ms since 1970, in UTC
 *   span     ms: "3 h 20 min"
 */
#pragma once

#include <jansson.h>

#include "codec/text.h"

void html(struct text *out, const json_t *object, const char *template);

/* Members, named as in a template.  What is not there is NULL, "" or 0. */
const json_t *html_get(const json_t *object, const char *path);
const char *html_word(const json_t *object, const char *path);
json_int_t html_count(const json_t *object, const char *path);
/* Whether a member is that string. */
bool html_is(const json_t *object, const char *path, const char *word);
/* Whether it is there, and neither null, false, 0, "" nor []. */
bool html_has(const json_t *object, const char *path);
