/*
 * Sends a byte range of one version of a file as an HTTP response.
 *
 * A file that is fully cached on this host is sent with sendfile.  Other files
 * are streamed from workers with a small read-ahead, so little is wasted if the
 * client disconnects.
 *
 * If the version disappears or a read fails in the middle of the response, the
 * connection is reset, so the client cannot mistake a part for the whole.
 */
#pragma once

#include "api/request/request.h"

struct download_options {
	const struct attr *attr; /* a file; the caller has checked R_OK */
	uint64_t offset, len;    /* must be within the file */
	unsigned status;
	const char *type;
	/* Fails with -ENODATA unless one worker has all of the file. */
	bool only_cached;
	/* Optional.  Called when the first bytes are available, just before the
	 * response starts; add headers with api_response_header() here. */
	void (*begins)(struct api_request *req);
	/* Called instead if they cannot be read; it must send the response.
	 * -ESTALE: the file was replaced, and a new lookup will find it. */
	api_request_fn failed;
};

/* `d` is copied; `type` must be valid as long as the request.  A HEAD request
 * reads no data. */
void download_start(struct api_request *req, const struct download_options *d);

/*
 * Continues a response of which the caller has sent the first `skip` bytes. The
 * caller passes its own source's callbacks on to the result.  Only the file and
 * the range of `d` are used.
 *
 * The skipped bytes are read too, and should be cached.  A worker fetches far
 * ahead only for a stream that it has seen from the start.
 */
struct api_body_source *download_continue(struct api_request *req,
					  const struct download_options *d,
					  uint64_t skip);
