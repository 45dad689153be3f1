/* Extracts the bucket and the object keys from an S3 event notification. */
#include "master/events/s3_event.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

static int digit(char c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	c |= 0x20;
	return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* URL-decodes a key.  The caller frees the result. */
static schema_bytes decode(const char *key, size_t len)
{
	char *out = mem_alloc(len + 1);
	size_t i, n = 0;

	for (i = 0; i < len; i++) {
		if (key[i] == '%' && i + 2 < len && digit(key[i + 1]) >= 0 &&
		    digit(key[i + 2]) >= 0) {
			out[n++] = (char)(digit(key[i + 1]) * 16 +
					  digit(key[i + 2]));
			i += 2;
		} else {
			out[n++] = key[i] == '+' ? ' ' : key[i];
		}
	}
	return (schema_bytes){ out, n };
}

static void add_key(struct s3_event *e, const char *key, size_t len)
{
	const schema_bytes decoded = decode(key, len);

	e->keys[e->n++] = (schema_bytes){ mem_copy(key, len), len };
	if (decoded.len == len && memcmp(decoded.ptr, key, len) == 0)
		free((void *)(uintptr_t)decoded.ptr);
	else
		e->keys[e->n++] = decoded;
}

static int add_record(struct s3_event *e, const json_t *record, struct err *err)
{
	const json_t *s3 = json_object_get(record, "s3");
	const json_t *key =
		json_object_get(json_object_get(s3, "object"), "key");
	const char *what =
		json_string_value(json_object_get(record, "eventName"));
	const char *bucket = json_string_value(
		json_object_get(json_object_get(s3, "bucket"), "name"));

	if (!bucket || !json_string_length(key))
		return err_set(err, -EINVAL,
			       "a record lacks s3.bucket.name or "
			       "s3.object.key");
	if (!e->bucket)
		e->bucket = mem_str(bucket);
	if (strcmp(e->bucket, bucket) != 0)
		return err_set(err, -EINVAL,
			       "the records name several buckets");
	if (e->n + 2 > EVENT_KEYS)
		return err_set(err, -EINVAL, "more than %d records",
			       EVENT_KEYS / 2);
	e->removed |= what && strstr(what, "ObjectRemoved");
	add_key(e, json_string_value(key), json_string_length(key));
	return 0;
}

int s3_event_parse(struct s3_event *e, const char *body, size_t len,
		   struct err *err)
{
	json_error_t why;
	json_t *all = json_loadb(body, len, 0, &why);
	const json_t *records = json_object_get(all, "Records");
	size_t i;
	int rv = 0;

	*e = (struct s3_event){ 0 };
	if (!all)
		rv = err_set(err, -EINVAL, "invalid JSON: line %d: %s",
			     why.line, why.text);
	else if (!json_array_size(records))
		rv = err_set(err, -EINVAL, "the event has no Records");
	for (i = 0; !rv && i < json_array_size(records); i++)
		rv = add_record(e, json_array_get(records, i), err);
	json_decref(all);
	if (rv)
		s3_event_close(e);
	return rv;
}

void s3_event_close(struct s3_event *e)
{
	size_t i;

	for (i = 0; i < e->n; i++)
		free((void *)(uintptr_t)e->keys[i].ptr);
	free(e->bucket);
	*e = (struct s3_event){ 0 };
}
