/*
 * Answers the leader's census of held directories (wire/leases.h).  Private to
 * leases.c.
 *
 * The search runs on a disk thread, for at most a twentieth of the time.  If it
 * fails there is no answer, and the leader keeps all visited directories.
 */
#pragma once

#include "client/client.h"

struct census_taker;

struct census_taker *census_taker_new(struct client *c);
void census_taker_free(struct census_taker *t); /* also during a search */

/* Call with `census` of each reply. */
void census_taker_ask(struct census_taker *t, uint64_t number);
/* Adds the answer, if there is one.  It is valid until the next call above. */
void census_taker_answer(struct census_taker *t, struct renew_request *req);
