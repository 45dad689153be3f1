/*
 * Visits without HTTP, in the place of api/request/request.c: the test is their
 * face and their connection.
 */
#pragma once

#include "api/request/users.h"

struct fake_request {
	struct api_request base;
	void **owned;
	size_t n_owned;
	uint64_t length; /* that the answer has announced */
	ssize_t given;   /* by the last api_response_filled() */
};

void fake_request_init(struct fake_request *f, struct api *api,
		       const struct user *user);
/* Nothing may hold it any more. */
void fake_request_close(struct fake_request *f);
