/* Converts file names and 64-bit numbers to JSON values, for the command line
 * and the web UI.  Each json_t returned is a new reference. */

#pragma once

#include <jansson.h>
#include <stdint.h>

#include "wire/messages.h"

/* Returns a JSON string.  Invalid UTF-8 is escaped by utf8_for_json(). */
json_t *text_json(const void *s, size_t len);
#define TEXT_JSON(s) text_json((s).ptr, (s).len)
/* Sets object[name], with `name` escaped in the same way.  Takes ownership of
 * `value`. */
void text_json_put(json_t *object, const char *name, json_t *value);
/* Returns a JSON integer, or a decimal string if `n` exceeds INT64_MAX. */
json_t *text_json_number(uint64_t n);
json_t *text_json_strings(const schema_str_array *a);
