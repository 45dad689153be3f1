/* Applies the throttle for wrong secrets to HTTP requests (attempts.h). */
#include "api/request/attempts.h"

#include "runtime/throttle.h"

#define LOG_MODULE "api"
#include "runtime/log.h"

static struct throttle_attempt attempts_of(const struct api_request *req,
					   const char *account)
{
	return (struct throttle_attempt){ req->head.peer, account,
					  loop_now_ms(req->api->loop) };
}

static int attempts_refuse(struct api_request *req, uint64_t wait_ms)
{
	const unsigned wait_s = (unsigned)((wait_ms + 999) / 1000);

	if (!wait_ms)
		return 0;
	req->throttled = true;
	api_response_header(req, "Retry-After", "%u", wait_s);
	return err_set(&req->err, ERR_THROTTLED,
		       "too many wrong secrets have come from %s; correct the "
		       "credentials there, and try again in %u s",
		       req->head.peer, wait_s);
}

int attempts_check(struct api_request *req, const char *account)
{
	const struct throttle_attempt a = attempts_of(req, account);

	return attempts_refuse(req, throttle_wait_ms(req->api->throttle, &a));
}

int attempts_check_source(struct api_request *req)
{
	const struct throttle_attempt a = attempts_of(req, "");

	return attempts_refuse(req,
			       throttle_source_wait_ms(req->api->throttle, &a));
}

void attempts_note_failure(struct api_request *req, const char *account)
{
	const struct throttle_attempt a = attempts_of(req, account);

	if (throttle_note_failure(req->api->throttle, &a))
		log_warn("throttling wrong secrets", "from=%s service=%s",
			 req->head.peer, req->kind->service->name);
}

void attempts_note_success(struct api_request *req, const char *account)
{
	const struct throttle_attempt a = attempts_of(req, account);

	throttle_note_success(req->api->throttle, &a);
}
