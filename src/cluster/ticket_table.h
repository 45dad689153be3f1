/*
 * A client's tickets (security/ticket.h), in a table of bounded size.
 *
 * Each ticket has a time until which it should be kept.  When there is no room,
 * a ticket with an early time is evicted, so a large listing does not displace
 * the tickets of open files.  Times are in seconds, by the loop's clock.
 *
 * The table takes no memory for its entries until it gets the first ticket.
 * All functions are thread-safe.
 */
#pragma once

#include "wire/messages.h"

#define TICKET_ENTRY_BYTES 24

struct ticket_table;

struct ticket_table *ticket_table_new(void);
struct ticket_table *ticket_table_share(struct ticket_table *t);
/* Drops the reference from ticket_table_new() or ticket_table_share(). */
void ticket_table_put(struct ticket_table *t);

/* Replaces the entries with those in `memory`, and keeps them there from now
 * on.  `memory` is zeroed, or was left by a process that may have been killed
 * at any time.  It must outlive the table. */
void ticket_table_use_memory(struct ticket_table *t, void *memory, size_t len);

/* Whether it has never had a ticket.  Costs one atomic load. */
bool ticket_table_is_unused(struct ticket_table *t);

/* Adds or replaces a ticket, unless its `mac` is 0. */
void ticket_table_add(struct ticket_table *t, const struct ticket *ticket,
		      uint32_t keep_until_s);
/* Returns the ticket, or 0.  Keeps it at least until the given time. */
uint64_t ticket_table_get(struct ticket_table *t, enum ticket_right right,
			  uint64_t id, uint32_t keep_until_s);
