/*
 * A whole file as the body of one request, pulled a little ahead of what is
 * sent.  An attempt that begins again pulls it again.
 *
 * All on the storage's loop.
 */
#pragma once

#include "ufs/http/http_client.h"
#include "ufs/ufs_write.h"

struct http_feed;

struct http_feed_piece {
	struct ufs_pull pull;
	struct http_feed *feed;
	struct task task;
	int code;
	enum { HTTP_FEED_EMPTY, HTTP_FEED_PULLING, HTTP_FEED_FULL } state;
};

struct http_feed {
	/* the caller's */
	struct ufs_write *w;
	struct loop *loop;
	/* A pull has ended: who waits for bytes can go on, unless `code` is
	 * set. The feed may be closed inside if it is idle. */
	void (*changed)(struct http_feed *f);

	int code; /* of the first pull that failed */

	/* private */
	struct http_feed_piece pieces[3];
};

/* As the fill() of struct http_upload. */
size_t http_feed_fill(struct http_feed *f, uint64_t offset, void *buf,
		      size_t len);
/* Whether no pull is open. */
bool http_feed_is_idle(const struct http_feed *f);
void http_feed_close(struct http_feed *f);
