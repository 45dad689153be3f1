/*
 * Throttles wrong secrets at the gateways and the web UI
 * (runtime/secrets/throttle.h). All services and loops of the process share the
 * budgets.
 *
 * `account` is the user name or access key that the request claims.  Other
 * loops may spend its budget while a secret is verified.  So the verdict counts
 * only after attempts_check() for a right secret, and attempts_note_failure()
 * for a wrong one.  Otherwise parallel guesses would all pass.
 */
#pragma once

#include "api/request/request.h"

/* The budgets live as long as the process. */
struct attempts *attempts_new(uint64_t seed);

/* Returns ERR_THROTTLED if the account's `secret` may not be accepted now,
 * which never happens to a strong one.  The service then refuses the request,
 * which already has its Retry-After header.  Pass "" for an unknown account. */
int attempts_check(struct api_request *req, const char *account,
		   const char *secret) MUST_CHECK;

/* The same for a secret that has proved wrong, before that is noted.  It tells
 * a client that tries many accounts to slow down. */
int attempts_check_source(struct api_request *req) MUST_CHECK;

/* Counts the failure, or returns ERR_THROTTLED if the budget is spent. */
int attempts_note_failure(struct api_request *req,
			  const char *account) MUST_CHECK;
void attempts_note_success(struct api_request *req, const char *account);
