/*
 * Parses an S3 event notification, as sent by Amazon S3 and Ceph:
 * {"Records": [{"s3": {"bucket": {"name": ...}, "object": {"key": ...}}}]}.
 *
 * Amazon SNS may wrap it in a message of its own.  Its other messages, and the
 * test event of S3, have no keys.
 *
 * Amazon URL-encodes keys, with + for a space; Ceph's gateways do not always.
 * If decoding changes a key, both forms are returned.  That is harmless,
 * because the master only uses a key to check the storage.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"
#include "wire/messages.h"

#define EVENT_KEYS 1000

struct s3_event {
	char *bucket; /* the same for all records */
	schema_bytes keys[EVENT_KEYS];
	size_t n;
	bool removed;        /* some record reports a deleted object */
	char *topic, *token; /* of a subscription that SNS wants confirmed */
};

/* -EINVAL: the body is not an event, or has too many records. */
int s3_event_parse(struct s3_event *e, const char *body, size_t len,
		   struct err *err) MUST_CHECK;
void s3_event_close(struct s3_event *e);
