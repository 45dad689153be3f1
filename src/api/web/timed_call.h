/*
 * Calls a master, a worker or a local process with a timeout, so that a hung
 * process cannot block a page of the web UI.
 */
#pragma once

#include "api/request/api.h"
#include "client/operations.h"
#include "runtime/loop/timeout.h"
#include "show/json.h"

#define CALL_TIMEOUT_MS timeout_scaled(2000)

/* The process to call.  All zero selects the leader. */
struct call_target {
	uint32_t worker;
	const char *address;
};

/* On failure `err` holds the message.  On success `reply` is valid only during
 * the callback. */
typedef void (*timed_call_fn)(void *arg, int code, const void *reply,
			      const struct err *err);

/* `done` runs once, after this function returns and within CALL_TIMEOUT_MS. */
void timed_call(struct api *api, struct call_target target,
		struct client_operation operation, timed_call_fn done,
		void *arg);
