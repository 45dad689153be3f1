/*
 * Implements s3_query.h.
 */
#include "ufs/s3/s3_query.h"

#include <errno.h>
#include <string.h>

#include "ufs/http/http_call.h"
#include "ufs/s3/s3_xml.h"

void s3_query_add(struct text *query, const char *name, const char *value,
		  size_t len)
{
	text_add(query, query->len ? "&" : "");
	text_add(query, name);
	text_addn(query, "=", 1);
	text_encode(query, value, len, false);
}

/* The parameters are in the order of their names. */
void s3_query_page(struct text *query, const struct s3_config *c,
		   const struct s3_page *page)
{
	const struct keys_cursor *p = page->cursor;
	const bool goes_on = p && p->len;
	const char *after = p && !goes_on ? page->after : nullptr;
	const bool first_version = goes_on || after ? p->by_marker : c->list_v1;

	text_clear(query);
	if (goes_on && !first_version)
		s3_query_add(query, "continuation-token", p->at, p->len);
	if (!page->deep)
		s3_query_add(query, "delimiter", "/", 1);
	if (!c->dialect->list_unencoded)
		s3_query_add(query, "encoding-type", "url", 3);
	if (!first_version)
		s3_query_add(query, "list-type", "2", 1);
	else if (goes_on)
		s3_query_add(query, "marker", p->at, p->len);
	else if (after)
		s3_query_add(query, "marker", after, strlen(after));
	text_addf(query, "%smax-keys=%u", query->len ? "&" : "",
		  page->max_keys);
	s3_query_add(query, "prefix", page->prefix, strlen(page->prefix));
	if (after && !first_version)
		s3_query_add(query, "start-after", after, strlen(after));
}

/* A key sorts before all other keys that begin with it. */
void s3_query_key(struct text *query, const struct s3_config *c,
		  const char *key, const struct text *cursor)
{
	struct keys_cursor place;

	keys_cursor_read(&place, cursor->at);
	s3_query_page(query, c,
		      &(struct s3_page){ .prefix = key,
					 .max_keys = 1,
					 .deep = true,
					 .cursor = &place });
}

static int query_take_page(const struct keys_listing *l, const char *key,
			   struct text *cursor, struct ufs_stat *st,
			   struct err *err)
{
	if (!l->n_objects && l->truncated) {
		struct keys_cursor place;

		keys_cursor_read(&place, cursor->at);
		return keys_cursor_next(cursor, &place, l, err) ? -EIO
								: -EAGAIN;
	}
	if (!l->n_objects || strcmp(l->objects->key, key) != 0)
		return -ENOENT;
	ufs_stat_file(st, l->objects->size, l->objects->mtime_s);
	if (!l->objects->sized || http_version(&st->version, l->objects->etag))
		return err_set(err, -EIO,
			       "the listing lacks the object's size or ETag");
	return 0;
}

int s3_query_find_key(const struct text *response, const char *key,
		      struct text *cursor, struct ufs_stat *st, struct err *err)
{
	struct s3_xml *xml = s3_xml_new();
	const bool is_listing =
		response->len &&
		!s3_xml_feed(xml, response->at, response->len) &&
		s3_xml_finish(xml) == S3_ROOT_LISTING;
	const int rv = is_listing ? query_take_page(s3_xml_listing(xml), key,
						    cursor, st, err)
				  : err_set(err, -EIO,
					    "the bucket listing is malformed");

	s3_xml_free(xml);
	return rv;
}
