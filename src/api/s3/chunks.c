/*
 * Parses the aws-chunked encoding of S3 request bodies; chunks.h shows the
 * format.
 */
#include "api/s3/chunks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SIGNATURE_MARK ";chunk-signature="

enum { LENGTH_DIGITS_MAX = 16 };

static int chunks_take_head(struct s3_chunks *c, struct s3_chunks_event *event,
			    struct err *err)
{
	const size_t digits = strspn(c->line, "0123456789abcdefABCDEF");
	const size_t mark = strlen(SIGNATURE_MARK);
	const char *rest = c->line + digits;

	if (digits == 0 || digits > LENGTH_DIGITS_MAX ||
	    (*rest && strncmp(rest, SIGNATURE_MARK, mark) != 0))
		return err_set(err, -EBADMSG,
			       "a chunk does not begin with its length");
	if (*rest)
		rest += mark;
	memcpy(c->signature, rest, strlen(rest) + 1);
	c->left = strtoull(c->line, NULL, 16);
	c->state = c->left ? S3_IN_CHUNK_BYTES : S3_IN_TRAILERS;
	if (!c->left)
		*event = (struct s3_chunks_event){ S3_CHUNKS_CHUNK, "",
						   c->signature };
	return 0;
}

/* Some clients send a blank line before the trailer signature, so only the end
 * of the body ends the trailers. */
static int chunks_take_trailer(struct s3_chunks *c,
			       struct s3_chunks_event *event, struct err *err)
{
	char *value = strchr(c->line, ':'), *at;

	if (++c->trailers > S3_CHUNKS_TRAILERS_MAX)
		return err_set(err, -EBADMSG,
			       "more than %d lines follow the last chunk",
			       S3_CHUNKS_TRAILERS_MAX);
	if (c->line[0] == '\0')
		return 0;
	if (!value)
		return err_set(
			err, -EBADMSG,
			"a line after the last chunk is not a valid trailer");
	*value++ = '\0';
	for (at = c->line; *at; at++)
		if (*at >= 'A' && *at <= 'Z')
			*at = (char)(*at - 'A' + 'a');
	value += strspn(value, " \t");
	value[strcspn(value, " \t")] = '\0';
	*event = (struct s3_chunks_event){ S3_CHUNKS_TRAILER, c->line, value };
	return 0;
}

static int chunks_take_line(struct s3_chunks *c, struct s3_chunks_event *event,
			    struct err *err)
{
	size_t len = c->line_len - 1;
	const bool crlf = len > 0 && c->line[len - 1] == '\r';

	len -= crlf;
	c->line[len] = '\0';
	c->line_len = 0;
	if (strlen(c->line) != len)
		return err_set(err, -EBADMSG,
			       "a line between chunks contains a NUL byte");
	if (c->state == S3_IN_TRAILERS)
		return chunks_take_trailer(c, event, err);
	if (!crlf)
		return err_set(err, -EBADMSG,
			       "a line between chunks does not end in CRLF");
	if (c->state == S3_IN_CHUNK_HEAD)
		return chunks_take_head(c, event, err);
	if (len > 0)
		return err_set(err, -EBADMSG,
			       "a chunk is longer than its declared length");
	c->state = S3_IN_CHUNK_HEAD;
	*event = (struct s3_chunks_event){ S3_CHUNKS_CHUNK, "", c->signature };
	return 0;
}

ssize_t s3_chunks_read(struct s3_chunks *c, const char *data, size_t len,
		       struct s3_chunks_event *event, struct err *err)
{
	const char *end;

	*event = (struct s3_chunks_event){ S3_CHUNKS_NOTHING, "", "" };
	if (c->state == S3_IN_CHUNK_BYTES) {
		if (len >= c->left) {
			len = c->left;
			c->state = S3_IN_CHUNK_END;
		}
		c->left -= len;
		event->kind = S3_CHUNKS_BYTES;
		return (ssize_t)len;
	}
	end = memchr(data, '\n', len);
	if (end)
		len = (size_t)(end - data) + 1;
	if (len > sizeof(c->line) - c->line_len)
		return err_set(err, -EBADMSG,
			       "a line between chunks is longer than %d bytes",
			       S3_CHUNKS_LINE_MAX);
	memcpy(c->line + c->line_len, data, len);
	c->line_len += len;
	if (end && chunks_take_line(c, event, err))
		return -EBADMSG;
	return (ssize_t)len;
}

bool s3_chunks_are_complete(const struct s3_chunks *c)
{
	return c->state == S3_IN_TRAILERS && c->line_len == 0;
}
