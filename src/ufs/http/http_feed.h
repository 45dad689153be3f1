/*
 * Streams a whole file as the body of one HTTP request.
 *
 * The data is requested from the caller of the write (a "pull", ufs_write.h)
 * slightly ahead of the upload.  A retry pulls it again.  Everything runs on
 * the storage's loop.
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
	/* set by the caller */
	struct ufs_write *w;
	struct loop *loop;
	/* Called when a pull has completed.  A paused upload can resume, unless
	 * `code` is set.  The callback may close the feed if it is idle. */
	void (*changed)(struct http_feed *f);

	int code; /* error of the first failed pull */

	/* private */
	struct http_feed_piece pieces[3];
	uint64_t counted; /* the most bytes that any attempt has taken */
};

/* Implements fill() of struct http_upload. */
size_t http_feed_fill(struct http_feed *f, uint64_t offset, void *buf,
		      size_t len);
/* Returns whether no pull is pending. */
bool http_feed_is_idle(const struct http_feed *f);
void http_feed_close(struct http_feed *f);
