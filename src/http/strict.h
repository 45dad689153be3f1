/*
 * Requests that libmicrohttpd 0.9.75 lets through and must not be served: its
 * parser is lax, and a proxy before us might see another request than we do.
 * RFC 9112, sections 5 and 6; RFC 9110, section 5.6.2.
 * One thing is not to be seen here: a NUL in a header's value ends the value.
 */
#pragma once

struct MHD_Connection;
struct http_request;

/* The status to refuse with, or 0; *why is a constant sentence. */
unsigned http_strict_refusal(struct MHD_Connection *conn,
			     const struct http_request *request,
			     const char **why);

/* Whether this may be a header field, of an answer too. */
bool http_strict_field(const char *name, const char *value);
