/*
 * Streams a file as the body of one HTTP request, through a small ring of
 * read-ahead buffers.
 */
#include "ufs/http/http_feed.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "ufs/ufs_driver.h"

enum { PIECE_BYTES = 4 << 20 };

static void on_filled(struct task *t)
{
	struct http_feed_piece *p =
		container_of(t, struct http_feed_piece, task);
	struct http_feed *f = p->feed;

	p->state = p->code ? HTTP_FEED_EMPTY : HTTP_FEED_FULL;
	if (!f->code)
		f->code = p->code;
	f->changed(f);
}

/* May be called from inside pull(), and therefore from inside curl. */
static void on_pulled(struct ufs_pull *pull, int code)
{
	struct http_feed_piece *p =
		container_of(pull, struct http_feed_piece, pull);

	p->code = code;
	loop_post(p->feed->loop, &p->task, on_filled);
}

/* Returns piece number `index` if it is buffered.  Otherwise returns NULL, and
 * starts to pull the piece if its buffer is free. */
static const struct ufs_pull *get_piece(struct http_feed *f, uint64_t index)
{
	struct http_feed_piece *p = &f->pieces[index % ARRAY_SIZE(f->pieces)];
	const uint64_t offset = index * PIECE_BYTES, size = f->w->stat.size;

	if (p->state == HTTP_FEED_FULL && p->pull.offset == offset)
		return &p->pull;
	if (p->state == HTTP_FEED_PULLING || offset >= size || f->code)
		return NULL;
	p->feed = f;
	p->state = HTTP_FEED_PULLING;
	p->pull.offset = offset;
	p->pull.len = size - offset < PIECE_BYTES ? (size_t)(size - offset)
						  : PIECE_BYTES;
	p->pull.done = on_pulled;
	if (!p->pull.buf)
		p->pull.buf =
			malloc(size < PIECE_BYTES ? (size_t)size : PIECE_BYTES);
	if (p->pull.buf)
		f->w->pull(f->w, &p->pull);
	else
		on_pulled(&p->pull, -ENOMEM);
	return NULL;
}

size_t http_feed_fill(struct http_feed *f, uint64_t offset, void *buf,
		      size_t len)
{
	const struct ufs_pull *piece = get_piece(f, offset / PIECE_BYTES);
	const size_t at = offset % PIECE_BYTES;
	size_t i;

	for (i = 1; i < ARRAY_SIZE(f->pieces); i++)
		get_piece(f, offset / PIECE_BYTES + i);
	if (!piece)
		return 0;
	if (len > piece->len - at)
		len = piece->len - at;
	memcpy(buf, (const char *)piece->buf + at, len);
	/* A stream has no response before its end. */
	if (offset + len > f->counted) {
		ufs_write_count(f->w, offset + len - f->counted);
		f->counted = offset + len;
	}
	return len;
}

bool http_feed_is_idle(const struct http_feed *f)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(f->pieces); i++)
		if (f->pieces[i].state == HTTP_FEED_PULLING)
			return false;
	return true;
}

void http_feed_close(struct http_feed *f)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(f->pieces); i++)
		free(f->pieces[i].pull.buf);
}
