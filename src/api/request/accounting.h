/* What stays of a visit: its numbers in the metrics, and its line in the audit
 * log. */
#pragma once

#include "api/request/request.h"

/* When it has ended, while all that it points to is still there. */
void api_account_request(const struct api_request *req);

/* A line of its own for one of several paths that a visit changes, with the
 * status that a request for it alone would have got. */
void api_account_item(const struct api_request *req, const char *path,
		      unsigned status);

/* It has failed after "200 OK" was sent, and is accounted for by `status`. */
void api_account_as(struct api_request *req, unsigned status);
