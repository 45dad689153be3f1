/*
 * Every visit is counted.  The audit log gets those that change something or
 * are refused, or all.  Neither the query nor a field of the request's head is
 * ever in a line: signatures and tokens travel there.
 */
#include "api/visit/account.h"

#include <string.h>

#include "api/visit/users.h"
#include "runtime/audit.h"
#include "runtime/metrics.h"

struct counters {
	const char *face;
	enum metric by_class[4]; /* of the status, from 2xx on */
	enum metric cut, refusals, in, out, us;
};

#define COUNTERS(M, face, help)                             \
	{ #face,                                            \
	  { METRIC_api_2xx_##face, METRIC_api_3xx_##face,   \
	    METRIC_api_4xx_##face, METRIC_api_5xx_##face }, \
	  METRIC_api_none_##face,                           \
	  METRIC_api_refusals_##face,                       \
	  METRIC_api_in_##face,                             \
	  METRIC_api_out_##face,                            \
	  METRIC_api_us_##face },

static const struct counters counters[] = { METRIC_FACES(, COUNTERS, "") };

static bool is_refused(const struct visit *v)
{
	return v->status == 401 || v->status == 403;
}

static void count(const struct counters *c, const struct visit *v, uint64_t us)
{
	const unsigned class = v->status / 100 - 2;

	metric_add(v->complete && class < ARRAY_SIZE(c->by_class)
			   ? c->by_class[class]
			   : c->cut,
		   1);
	if (is_refused(v))
		metric_add(c->refusals, 1);
	if (v->bytes_in)
		metric_add(c->in, v->bytes_in);
	metric_add(c->out, v->bytes_out);
	metric_observe_us(c->us, us);
}

/* A request that fails early has only its method to say so. */
static bool is_change(const struct visit *v)
{
	const char *method = v->head.method;

	return v->changes ||
	       (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0);
}

static void write_line(const struct visit *v, uint64_t us)
{
	const bool failed = v->status >= 400;
	const struct audit_event e = {
		.via = v->kind->face->name,
		.user = v->user ? v->user->name : NULL,
		.claimed = v->claimed,
		.agent = v->agent,
		.from = v->head.peer,
		.operation = v->operation ? v->operation : v->head.method,
		.path = v->path,
		.to = v->to,
		.detail = v->path ? NULL : v->head.path,
		.result = is_refused(v) ? AUDIT_REFUSED
			  : failed      ? AUDIT_FAILED
					: AUDIT_OK,
		.code = failed ? v->err.code : 0,
		.status = v->status,
		.cut = !v->complete,
		.bytes_in = v->bytes_in,
		.bytes_out = v->bytes_out,
		.took_us = us,
	};

	audit_write(v->api->audit, &e);
}

void visit_account(const struct visit *v)
{
	const uint64_t us = loop_clock_us(v->api->loop) - v->began_us;
	const struct audit *audit = v->api->audit;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(counters); i++)
		if (strcmp(counters[i].face, v->kind->face->name) == 0)
			count(&counters[i], v, us);
	if (audit && (audit_takes_all(audit) || is_refused(v) || is_change(v)))
		write_line(v, us);
}

void visit_account_item(const struct visit *v, const char *path,
			unsigned status)
{
	const struct visit item = {
		.api = v->api,
		.head = v->head,
		.user = v->user,
		.operation = v->operation,
		.path = path,
		.kind = v->kind,
		.status = status,
		.complete = true,
	};

	if (v->api->audit)
		write_line(&item, 0);
}

void visit_account_as(struct visit *v, unsigned status)
{
	v->status = status;
}
