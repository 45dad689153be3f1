/* The kinds of HTTP requests that the providers of storages bill. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

/* Messages and tables of metrics depend on this order. */
enum billed_kind {
	BILLED_GET,
	BILLED_HEAD,
	BILLED_LIST,
	BILLED_PUT,
	BILLED_POST,
	BILLED_DELETE,
	BILLED_KINDS
};

/* The name in metrics and in JSON. */
static inline const char *billed_kind_name(enum billed_kind kind)
{
	static const char *const names[BILLED_KINDS] = {
		"get", "head", "list", "put", "post", "delete"
	};

	return names[kind];
}

static inline uint64_t billed_total(const uint64_t requests[BILLED_KINDS])
{
	uint64_t sum = 0;

	for (int kind = 0; kind < BILLED_KINDS; kind++)
		sum += requests[kind];
	return sum;
}

/* The requests to one storage that nobody has taken yet.  Any thread. */
struct billing {
	_Atomic uint64_t requests[BILLED_KINDS];
};

static inline uint64_t billing_take(struct billing *b, enum billed_kind kind)
{
	return atomic_exchange(&b->requests[kind], 0);
}
