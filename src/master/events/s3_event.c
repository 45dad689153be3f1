/* Extracts the bucket and the object keys from an S3 event notification. */
#include "master/events/s3_event.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { SNS_WORD_MAX = 700 }; /* so that a log line holds the token */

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

static bool has_text(const json_t *object, const char *key, const char *text)
{
	const char *value = json_string_value(json_object_get(object, key));

	return value && strcmp(value, text) == 0;
}

/* An administrator pastes it from the log into a shell. */
static bool is_plain_word(const char *s)
{
	const size_t len = strspn(s, "abcdefghijklmnopqrstuvwxyz"
				     "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				     "0123456789-_.:");

	return !s[len] && len <= SNS_WORD_MAX;
}

static int take_subscription(struct s3_event *e, const json_t *all,
			     struct err *err)
{
	const char *topic = json_string_value(json_object_get(all, "TopicArn"));
	const char *token = json_string_value(json_object_get(all, "Token"));

	if (!token || !is_plain_word(token) || (topic && !is_plain_word(topic)))
		return err_set(
			err, -EINVAL,
			"the subscription's Token or TopicArn is malformed");
	e->topic = mem_str(topic ? topic : "TOPIC");
	e->token = mem_str(token);
	return 0;
}

static int take_message(struct s3_event *e, const json_t *all, struct err *err)
{
	const json_t *records = json_object_get(all, "Records");
	int rv = 0;

	if (has_text(all, "Type", "SubscriptionConfirmation"))
		return take_subscription(e, all, err);
	if (has_text(all, "Type", "UnsubscribeConfirmation") ||
	    has_text(all, "Event", "s3:TestEvent"))
		return 0;
	if (!json_array_size(records))
		return err_set(err, -EINVAL, "the event has no Records");
	for (size_t i = 0; !rv && i < json_array_size(records); i++)
		rv = add_record(e, json_array_get(records, i), err);
	return rv;
}

int s3_event_parse(struct s3_event *e, const char *body, size_t len,
		   struct err *err)
{
	json_error_t why;
	json_t *outer = json_loadb(body, len, 0, &why);
	const char *inner =
		json_string_value(json_object_get(outer, "Message"));
	json_t *all = inner && has_text(outer, "Type", "Notification")
			      ? json_loads(inner, 0, &why)
			      : json_incref(outer);
	int rv;

	*e = (struct s3_event){ 0 };
	rv = all ? take_message(e, all, err)
		 : err_set(err, -EINVAL, "invalid JSON: line %d: %s", why.line,
			   why.text);
	json_decref(all);
	json_decref(outer);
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
	free(e->topic);
	free(e->token);
	*e = (struct s3_event){ 0 };
}
