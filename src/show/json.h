/* Names and numbers as JSON, the same for commands and for the web. */

#pragma once

#include <jansson.h>
#include <stdint.h>

#include "wire/messages.h"

/* A name as utf8_for_json() writes it. */
json_t *text_json(const void *s, size_t len);
#define TEXT_JSON(s) text_json((s).ptr, (s).len)
/* Puts a value into an object under such a name; takes the value. */
void text_json_put(json_t *object, const char *name, json_t *value);
json_t *text_json_number(uint64_t n);
json_t *text_json_strings(const schema_str_array *a);
