/*
 * A replacement for api/request/request.c that needs no HTTP server.  The test
 * acts as both the gateway and the client's connection.
 */
#pragma once

#include "api/request/users.h"

struct fake_request {
	struct api_request base;
	void **owned;
	size_t n_owned;
	uint64_t length; /* Content-Length of the response */
	ssize_t given;   /* argument of the last api_response_filled() */
};

void fake_request_init(struct fake_request *f, struct api *api,
		       const struct user *user);
/* Asserts that no references to the request are left. */
void fake_request_close(struct fake_request *f);
