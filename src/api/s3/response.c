/* Builds and sends the XML responses and error responses of the S3 gateway. */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/request/users.h"
#include "api/s3/s3.h"
#include "base/utf8.h"

#define PROLOG   "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
#define XML_TYPE "application/xml"

/* ---- XML ---- */

static void add_tag(struct text *t, const char *opening, const char *name)
{
	text_add(t, opening);
	text_add(t, name);
	text_add(t, ">");
}

/* XML 1.0 cannot represent most control characters.  Like S3, write them as
 * character references.  A client whose parser rejects those can request
 * encoding-type=url. */
void s3_xml_add(struct text *t, const char *name, const char *value)
{
	const char *plain = value;

	add_tag(t, "<", name);
	for (; *value; value++) {
		const char c = *value;
		const char *entity = c == '<'   ? "&lt;"
				     : c == '>' ? "&gt;"
				     : c == '&' ? "&amp;"
				     : c == '"' ? "&quot;"
						: NULL;

		if (!entity && (unsigned char)c >= ' ')
			continue;
		text_addn(t, plain, (size_t)(value - plain));
		plain = value + 1;
		if (entity)
			text_add(t, entity);
		else
			text_addf(t, "&#x%X;", (unsigned)c);
	}
	text_add(t, plain);
	add_tag(t, "</", name);
}

void s3_xml_number(struct text *t, const char *name, uint64_t n)
{
	char digits[24];

	snprintf(digits, sizeof(digits), "%" PRIu64, n);
	s3_xml_add(t, name, digits);
}

void s3_xml_date(struct text *t, const char *name, uint64_t time_ns)
{
	const time_t seconds = (time_t)(time_ns / 1000000000);
	char date[32];
	struct tm tm;

	gmtime_r(&seconds, &tm);
	strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S.000Z", &tm);
	s3_xml_add(t, name, date);
}

void s3_xml_owner(struct s3_request *s, struct text *t, const char *name,
		  uint32_t uid)
{
	add_tag(t, "<", name);
	s3_xml_number(t, "ID", uid);
	s3_xml_add(t, "DisplayName", users_owner_name(s->base.api->users, uid));
	add_tag(t, "</", name);
}

void s3_xml_begin(struct text *t, const char *root)
{
	text_add(t, PROLOG "<");
	text_add(t, root);
	text_add(t, " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">");
}

void s3_respond_xml(struct s3_request *s, struct text *t, const char *root)
{
	add_tag(t, "</", root);
	api_respond(&s->base, 200, XML_TYPE, t->at, t->len);
	*t = (struct text){ 0 };
}

void s3_respond(struct s3_request *s, unsigned status)
{
	api_respond(&s->base, status, NULL, NULL, 0);
}

/* ---- errors ---- */

/* Escapes the value, so that an error can be parsed whatever names it
 * contains. */
static void add_readable(struct text *t, const char *name, const char *value)
{
	char *readable = utf8_for_terminal(value, strlen(value));

	if (*value)
		s3_xml_add(t, name, readable);
	free(readable);
}

void s3_xml_failure(struct s3_request *s, struct text *t, enum s3_error error)
{
	text_add(t, "<Error>");
	s3_xml_add(t, "Code", s3_error_name(error));
	add_readable(t, "Message", s->base.err.msg);
	add_readable(t, "BucketName", s->at.bucket);
	add_readable(t, "Key", s->at.key);
	if (s->details)
		text_add(t, s->details);
	s3_xml_add(t, "RequestId", s->request_id);
	text_add(t, "</Error>");
}

static int note_refusal(struct s3_request *s, enum s3_error error,
			const char *fmt, va_list ap) ATTR_PRINTF(3, 0);

static int note_refusal(struct s3_request *s, enum s3_error error,
			const char *fmt, va_list ap)
{
	/* separate, since the arguments may point into s->base.err. */
	char *message;

	if (vasprintf(&message, fmt, ap) < 0)
		abort();
	s->refusal = error;
	err_set(&s->base.err, -EBADMSG, "%s", message);
	free(message);
	return -EBADMSG;
}

int s3_refuse(struct s3_request *s, enum s3_error error, const char *fmt, ...)
{
	va_list ap;
	int code;

	va_start(ap, fmt);
	code = note_refusal(s, error, fmt, ap);
	va_end(ap);
	return code;
}

enum s3_error s3_error_for(const struct s3_request *s, int code)
{
	return code == -EBADMSG && s->refusal ? s->refusal : s3_error_of(code);
}

void s3_fail_code(struct s3_request *s, int code)
{
	const enum s3_error error = s3_error_for(s, code);
	struct text t = { 0 };

	text_add(&t, PROLOG);
	s3_xml_failure(s, &t, error);
	/* A response to HEAD has no body, so report the error in headers. */
	if (strcmp(s->base.head.method, "HEAD") == 0) {
		api_response_header(&s->base, "x-amz-error-code", "%s",
				    s3_error_name(error));
		api_response_header(&s->base, "x-amz-error-message", "%s",
				    s->base.err.msg);
	}
	api_respond(&s->base, s3_error_status(error), XML_TYPE, t.at, t.len);
}

void s3_fail(struct s3_request *s, enum s3_error error, const char *fmt, ...)
{
	va_list ap;
	int code;

	va_start(ap, fmt);
	code = note_refusal(s, error, fmt, ap);
	va_end(ap);
	s3_fail_code(s, code);
}
