/*
 * Decides whether there is memory for another fetch, and frees memory by
 * discarding uncached ranges.  common/budget.h gives the limits.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>

struct fetch;
struct fetcher;

/* Whether there is memory for another fetch, and disks keep up or hang. */
bool budget_admits_fetch(const struct fetcher *fetcher);
/* Forgets kept ranges until there is memory for another fetch, if it can. */
void budget_make_room(struct fetcher *fetcher);
/* Whether disks hang with all the memory that fills may have; those that
 * somebody has `ordered`, by a pin or a load, may have twice as much. */
bool budget_disks_hang(const struct fetcher *fetcher, bool ordered);

/* Whether an answer may be sent from the buffer of `fetch`, which then stays
 * until budget_sent(). */
bool budget_send(struct fetch *fetch);
void budget_sent(struct fetch *fetch);
