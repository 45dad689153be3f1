/*
 * Records finished HTTP requests in the metrics and the audit log.
 *
 * The metrics count every request.  The audit log gets requests that change
 * something or are refused, or all requests if it is configured so.  Query
 * strings and headers are never logged: they carry signatures and tokens.
 */
#include "api/request/accounting.h"

#include <string.h>

#include "api/request/users.h"
#include "runtime/report/audit.h"
#include "runtime/report/metrics.h"

struct counters {
	const char *service;
	enum metric by_class[4]; /* by status: 2xx, 3xx, 4xx, 5xx */
	enum metric cut, refusals, in, out, us;
};

#define COUNTERS(M, service, help)                                \
	{ #service,                                               \
	  { METRIC_api_2xx_##service, METRIC_api_3xx_##service,   \
	    METRIC_api_4xx_##service, METRIC_api_5xx_##service }, \
	  METRIC_api_none_##service,                              \
	  METRIC_api_refusals_##service,                          \
	  METRIC_api_in_##service,                                \
	  METRIC_api_out_##service,                               \
	  METRIC_api_us_##service },

static const struct counters counters[] = { METRIC_GATEWAYS(, COUNTERS, "") };

static bool is_refused(const struct api_request *req)
{
	return req->status == 401 || req->status == 403 || req->throttled;
}

static void count(const struct counters *c, const struct api_request *req,
		  uint64_t us)
{
	const unsigned class = req->status / 100 - 2;

	metric_add(req->complete && class < ARRAY_SIZE(c->by_class)
			   ? c->by_class[class]
			   : c->cut,
		   1);
	if (is_refused(req))
		metric_add(c->refusals, 1);
	if (req->bytes_in)
		metric_add(c->in, req->bytes_in);
	metric_add(c->out, req->bytes_out);
	metric_observe_us(c->us, us);
}

/* An early failure has not set `changes`, so the method counts too. */
static bool is_change(const struct api_request *req)
{
	const char *method = req->head.method;

	return req->changes ||
	       (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0);
}

static void write_line(const struct api_request *req, uint64_t us)
{
	const bool failed = req->status >= 400;
	const struct audit_event e = {
		.via = req->kind->service->name,
		.user = req->user ? req->user->name : NULL,
		.claimed = req->claimed,
		.agent = req->agent,
		.from = req->head.peer,
		.operation = req->operation ? req->operation : req->head.method,
		.path = req->path,
		.to = req->to,
		.detail = req->path ? NULL : req->head.path,
		.result = is_refused(req) ? AUDIT_REFUSED
			  : failed        ? AUDIT_FAILED
					  : AUDIT_OK,
		.code = req->throttled ? ERR_THROTTLED
			: failed       ? req->err.code
				       : 0,
		.status = req->status,
		.cut = !req->complete,
		.bytes_in = req->bytes_in,
		.bytes_out = req->bytes_out,
		.took_us = us,
	};

	audit_write(req->api->audit, &e);
}

void api_account_request(const struct api_request *req)
{
	const uint64_t us = loop_clock_us(req->api->loop) - req->began_us;
	const struct audit *audit = req->api->audit;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(counters); i++)
		if (strcmp(counters[i].service, req->kind->service->name) == 0)
			count(&counters[i], req, us);
	if (audit &&
	    (audit_takes_all(audit) || is_refused(req) || is_change(req)))
		write_line(req, us);
}

void api_account_item(const struct api_request *req, const char *path,
		      unsigned status)
{
	const struct api_request item = {
		.api = req->api,
		.head = req->head,
		.user = req->user,
		.operation = req->operation,
		.path = path,
		.kind = req->kind,
		.status = status,
		.complete = true,
	};

	if (req->api->audit)
		write_line(&item, 0);
}

void api_account_as(struct api_request *req, unsigned status)
{
	req->status = status;
}
