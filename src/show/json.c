/* Implements json.h: builds JSON strings from arbitrary bytes, and JSON numbers
 * from 64-bit integers. */

#include "show/json.h"

#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"

json_t *text_json(const void *s, size_t len)
{
	char *text = utf8_for_json(s, len);
	json_t *value = json_string(text);

	free(text);
	return value;
}

void text_json_put(json_t *object, const char *name, json_t *value)
{
	char *key = utf8_for_json(name, strlen(name));

	json_object_set_new(object, key, value);
	free(key);
}

json_t *text_json_number(uint64_t n)
{
	return n <= INT64_MAX ? json_integer((json_int_t)n)
			      : json_sprintf("%llu", (unsigned long long)n);
}

json_t *text_json_strings(const schema_str_array *a)
{
	json_t *all = json_array();
	size_t i;

	for (i = 0; i < a->n; i++)
		json_array_append_new(all, TEXT_JSON(a->at[i]));
	return all;
}
