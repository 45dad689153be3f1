/*
 * What S3 tells of a change: {"Records": [{"s3": {"bucket": {"name": ...},
 * "object": {"key": ...}}}]}, as Amazon and Ceph have it.
 *
 * Amazon encodes keys as in a URL, with + for a blank; gateways of Ceph do not,
 * or not always.  So a key that reads otherwise when it is decoded counts as
 * two: they are but places to look at.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"
#include "wire/messages.h"

#define EVENT_KEYS 1000

struct event {
	char *bucket; /* all records are of this one */
	schema_bytes keys[EVENT_KEYS];
	size_t n;
	bool removed; /* an object is gone, it says */
};

/* -EINVAL: it is something else, or too much; the sentence says what. */
int event_read(struct event *e, const char *body, size_t len,
	       struct err *err) MUST_CHECK;
void event_close(struct event *e);
