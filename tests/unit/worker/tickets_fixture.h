/*
 * Makes the clients of worker_fixture.h restricted, and gives the workers
 * ticket keys.  Link the program with -Wl,--wrap=rpc_call_principal.
 */
#pragma once

#include "drafts_fixture.h"

#include "security/ticket.h"

/* Two clients that differ only in their uid. */
extern const struct principal alice, bob;

/* Reconnects the fixture's clients as this principal. */
void act_as(const struct principal *p);
/* Sets the ticket keys, each named by one letter.  The first one signs. */
void set_ticket_keys(const char *letters);
uint64_t ticket_for(const struct principal *p, enum ticket_right right,
		    uint64_t id);
/* Gives a worker that was just started the ticket keys. */
void node_trust(unsigned node);

/* One worker with the key "a", whose caller is alice. */
int tickets_setup(void **state);
int tickets_teardown(void **state);
