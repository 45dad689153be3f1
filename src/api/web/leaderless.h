/*
 * Finds out what is wrong when the leader does not answer the web UI.
 *
 * The process's own client holds back all calls during an election, so each
 * master is asked directly.  Runs on the event loop thread.
 */
#pragma once

#include <jansson.h>

#include "api/request/api.h"

/* `health` is as in show/health.h, and valid during the call.  `has_leader`
 * tells whether some master knows a leader by now. */
typedef void (*leaderless_fn)(void *arg, json_t *health, bool has_leader);

/* Asks the configured masters and those in `known`, a result of masters_json()
 * or NULL.  `error` is the leader's failure, and must stay valid until `done`,
 * which runs after this function returns. */
void leaderless_ask(struct api *api, const json_t *known, const char *error,
		    leaderless_fn done, void *arg);
