/*
 * Throttles wrong secrets at the gateways and the web UI (runtime/throttle.h).
 * All services of the process share the budgets.
 *
 * `account` is the user name or access key that the request claims.  Call
 * attempts_check(), verify the secret and record the result without returning
 * to the event loop in between.  Otherwise parallel guesses would all pass.
 */
#pragma once

#include "api/request/request.h"

/* Returns ERR_THROTTLED if the secret must not be verified now.  The service
 * then refuses the request, which already has its Retry-After header. */
int attempts_check(struct api_request *req, const char *account) MUST_CHECK;

/* The same for a secret that has proved wrong, before that is noted.  It tells
 * a client that tries many accounts to slow down. */
int attempts_check_source(struct api_request *req) MUST_CHECK;

void attempts_note_failure(struct api_request *req, const char *account);
void attempts_note_success(struct api_request *req, const char *account);
