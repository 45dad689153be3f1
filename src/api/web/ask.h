/* Calls to any process of the cluster that end in time, whoever hangs. */
#pragma once

#include "api/request/api.h"
#include "client/operations.h"
#include "show/json.h"

#define ASK_MS 2000

/* All zero: the master that leads. */
struct whom {
	uint32_t worker;
	const char *address;
};

/* With a code `err` has the sentence, else `reply` is valid during the call. */
typedef void (*ask_fn)(void *arg, int code, const void *reply,
		       const struct err *err);

/* `done` comes once, later, and after ASK_MS at most. */
void ask(struct api *api, struct whom whom, struct client_operation operation,
	 ask_fn done, void *arg);
