/*
 * Copies a request's method, URL, headers and query arguments out of
 * libmicrohttpd, so that they can outlive the connection.
 *
 * The copy is one allocation: the name-value pairs, followed by all strings.  A
 * first pass measures it, and a second pass fills it.
 */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "http/internal.h"

/* While `pair` is NULL, the functions below only count pairs and bytes. */
struct head_copy {
	struct http_pair *pair;
	char *text;
	size_t pairs, bytes;
};

static const char *copy_string(struct head_copy *c, const char *s, size_t len)
{
	char *to = c->text;

	c->bytes += len + 1;
	if (!c->pair)
		return NULL;
	memcpy(to, s, len);
	to[len] = '\0';
	c->text += len + 1;
	return to;
}

static const char *copy_whole(struct head_copy *c, const char *s)
{
	return copy_string(c, s, strlen(s));
}

static void add_pair(struct head_copy *c, struct http_pair pair)
{
	c->pairs++;
	if (c->pair)
		*c->pair++ = pair;
}

static enum MHD_Result on_pair(void *owner, enum MHD_ValueKind,
			       const char *name, size_t name_len,
			       const char *value, size_t value_len)
{
	struct http_pair pair;

	pair.name = copy_string(owner, name, name_len);
	pair.value = copy_string(owner, value ? value : "", value_len);
	add_pair(owner, pair);
	return MHD_YES;
}

static const struct http_pair *copy_pairs(struct head_copy *c,
					  struct MHD_Connection *conn,
					  enum MHD_ValueKind kind)
{
	const struct http_pair *first = c->pair;

	MHD_get_connection_values_n(conn, kind, on_pair, c);
	add_pair(c, (struct http_pair){ 0 });
	return first;
}

static void copy_all(struct head_copy *c, struct http_head *h,
		     struct MHD_Connection *conn, const struct http_request *r)
{
	h->fields = copy_pairs(c, conn, MHD_HEADER_KIND);
	h->arguments = copy_pairs(c, conn, MHD_GET_ARGUMENT_KIND);
	h->method = copy_whole(c, r->method);
	h->path = copy_whole(c, r->path);
	h->raw_path = copy_whole(c, r->raw_path);
	h->query = copy_whole(c, r->query);
	h->peer = copy_whole(c, http_peer(conn));
}

void http_head_fill(struct http_head *h, struct MHD_Connection *conn,
		    const struct http_request *r)
{
	struct head_copy c = { 0 };

	copy_all(&c, h, conn, r);
	c.pair = mem_resize(NULL, c.pairs * sizeof(*c.pair) + c.bytes, 1);
	c.text = (char *)(c.pair + c.pairs);
	copy_all(&c, h, conn, r);
}

void http_head_close(struct http_head *h)
{
	free((void *)(uintptr_t)h->fields);
}
