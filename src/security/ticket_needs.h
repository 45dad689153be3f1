/*
 * The tickets that each call to a worker needs.  Clients fill the request's
 * field `tickets` in this order, and workers check it in the same order.
 */
#pragma once

#include "wire/messages.h"

/* Any request that has the field `tickets`. */
union ticketed_request {
	struct open_request open;
	struct read_request read;
	struct fetch_ahead_request fetch_ahead;
	struct explain_request explain;
	struct release_request release;
	struct stale_request stale;
	struct draft_write_request draft_write;
	struct draft_copy_request draft_copy;
};

enum { TICKET_GROUPS = 4 };

/* Points into the request. */
struct ticket_needs {
	size_t n;
	const schema_u64_array *shown; /* the field `tickets` */
	struct ticket_group {
		schema_u64_array ids;
		enum ticket_right right;
		bool held; /* the ids are those of open files */
	} groups[TICKET_GROUPS];
};

/* `call` is an enum worker_call.  Returns false if its request has no field
 * `tickets`. */
bool ticket_needs_of(unsigned call, const void *request,
		     struct ticket_needs *out) MUST_CHECK;

/* Returns need number `i`, with the ticket that the request shows for it. */
struct ticket ticket_needs_get(const struct ticket_needs *needs, size_t i);
