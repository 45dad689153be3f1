/*
 * Answers a visit with bytes of one version of a file: by sendfile if it lies
 * whole on this host, else as they come from workers, a little ahead of the
 * client.  A client may hang up at any time, and little is read in vain.
 *
 * If the version goes, or cannot be read, in the middle of the answer, the
 * connection is reset: nobody takes a part for the whole.
 */
#pragma once

#include "api/request/request.h"

struct download_options {
	const struct attr *attr; /* of a file; the caller has checked R_OK */
	uint64_t offset, len;    /* within it */
	unsigned status;
	const char *type;
	/* The first bytes can be read: the time for api_response_header().  Or
	 * NULL. */
	void (*begins)(struct api_request *req);
	/* They cannot, and the visit is still to be answered.  -ESTALE: there
	 * is another version by now, which another search will find. */
	api_request_fn failed;
};

/* `d` is copied; `type` stays as long as the visit.  A HEAD reads nothing. */
void download_start(struct api_request *req, const struct download_options *d);
