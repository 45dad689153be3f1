/* Applies the throttle for wrong secrets to HTTP requests (attempts.h). */
#include "api/request/attempts.h"

#include "runtime/secrets/throttle.h"

#define LOG_MODULE "api"
#include "runtime/report/log.h"

struct attempts {
	struct mutex lock;
	struct throttle *throttle;
};

struct attempts *attempts_new(uint64_t seed)
{
	struct attempts *all = mem_alloc(sizeof(*all));

	mutex_init(&all->lock);
	all->throttle = throttle_new(seed);
	return all;
}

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
	if (!req->throttled)
		api_response_header(req, "Retry-After", "%u", wait_s);
	req->throttled = true;
	return err_set(&req->err, ERR_THROTTLED,
		       "too many wrong secrets have come from %s; correct the "
		       "credentials there, and try again in %u s",
		       req->head.peer, wait_s);
}

int attempts_check(struct api_request *req, const char *account,
		   const char *secret)
{
	const struct throttle_attempt a = attempts_of(req, account);
	struct attempts *all = req->api->attempts;
	uint64_t wait_ms;

	if (throttle_secret_is_strong(secret))
		return 0;
	mutex_lock(&all->lock);
	wait_ms = throttle_wait_ms(all->throttle, &a);
	mutex_unlock(&all->lock);
	return attempts_refuse(req, wait_ms);
}

int attempts_check_source(struct api_request *req)
{
	const struct throttle_attempt a = attempts_of(req, "");
	struct attempts *all = req->api->attempts;
	uint64_t wait_ms;

	mutex_lock(&all->lock);
	wait_ms = throttle_source_wait_ms(all->throttle, &a);
	mutex_unlock(&all->lock);
	return attempts_refuse(req, wait_ms);
}

int attempts_note_failure(struct api_request *req, const char *account)
{
	const struct throttle_attempt a = attempts_of(req, account);
	struct attempts *all = req->api->attempts;
	uint64_t wait_ms;
	bool begins;

	mutex_lock(&all->lock);
	wait_ms = throttle_wait_ms(all->throttle, &a);
	begins = !wait_ms && throttle_note_failure(all->throttle, &a);
	mutex_unlock(&all->lock);
	if (begins)
		log_warn("throttling wrong secrets", "from=%s service=%s",
			 req->head.peer, req->kind->service->name);
	return attempts_refuse(req, wait_ms);
}

void attempts_note_success(struct api_request *req, const char *account)
{
	const struct throttle_attempt a = attempts_of(req, account);
	struct attempts *all = req->api->attempts;

	mutex_lock(&all->lock);
	throttle_note_success(all->throttle, &a);
	mutex_unlock(&all->lock);
}
