/* Requests and responses of the endpoint, apart from their connections. */
#pragma once

#include <stdio.h>

#include "objects.h"

enum { NAME_MAX_BYTES = 2048, FIELDS_MAX = 48 };

struct field {
	const char *name;
	const char *value;
};

/* The strings point into the head that request_parse() was given. */
struct request {
	const char *method;
	const char *name; /* BUCKET/KEY, or BUCKET if there is no key */
	const char *key;  /* may be empty */
	struct field parameters[FIELDS_MAX];
	struct field headers[FIELDS_MAX];
	struct object *body; /* called `name`; its ETag is the body's MD5 */
	uint32_t crc;        /* of the body, if it states a CRC32C */
	bool body_seen;      /* The body was not discarded. */
	bool throttled;
};

struct response {
	int kind;   /* how it is counted (control.h) */
	char *text; /* the head, and a body of XML; the caller frees it */
	size_t head_length;
	size_t text_length;
	struct object *object; /* a reference, if its bytes follow the text */
	uint64_t offset;
	uint64_t length;
	size_t listed; /* names and common prefixes */
};

/* request.c */

/* Splits and decodes `head` in place.  It ends with its last header's CRLF. */
bool request_parse(struct request *q, char *head);
/* These return NULL if the request has no such field. */
const char *request_header(const struct request *q, const char *name);
const char *request_parameter(const struct request *q, const char *name);
void percent_decode(char *text);

/* api.c */

/* Call it with each piece of a body that is not discarded. */
void api_take_body(struct request *q, const char *bytes, size_t n);
void api_answer(const struct request *q, struct response *r);

/* listing.c */

/* Writes the result of ListObjects or ListObjectsV2, and returns the number
 * of its entries. */
size_t listing_write(const struct request *q, FILE *xml);
void xml_text(FILE *xml, const char *tag, const char *text);
/* Writes the elements LastModified and ETag. */
void xml_version(FILE *xml, const struct object *o);
