/* Records finished HTTP requests in the metrics and the audit log. */
#pragma once

#include "api/request/request.h"

/* Called when the request has ended, before its memory is freed. */
void api_account_request(const struct api_request *req);

/* Writes a separate audit line for one of several paths that a request changes.
 * `status` is the HTTP status that a request for only this path would get. */
void api_account_item(const struct api_request *req, const char *path,
		      unsigned status);

/* Records `status` for a request that failed after "200 OK" was sent. */
void api_account_as(struct api_request *req, unsigned status);
