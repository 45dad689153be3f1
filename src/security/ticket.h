/*
 * Tickets: the master's proof to a worker that a client or user may read one
 * version of a file, or write one file.
 *
 * A ticket is a 64-bit AES-CMAC of the right and the id.  Its key is derived
 * from a ticket key, the cluster's id and the whole principal, so a ticket is
 * of no use to any other principal.  0 is never a ticket.
 *
 * A signer belongs to one thread at a time.
 */
#pragma once

#include "security/credential.h"

/* Makes and checks the tickets of one principal. */
struct ticket_signer;

/* `p` must be the principal of the connection, unchanged.  The signer keeps the
 * ticket keys that `c` has now; see credential_generation().  Returns NULL if
 * `c` is NULL or has no ticket key, or if OpenSSL lacks AES-CMAC. */
struct ticket_signer *ticket_signer_new(struct credential *c,
					const uint8_t cluster[16],
					const struct principal *p);
/* Accepts NULL. */
void ticket_signer_free(struct ticket_signer *s);

/* `id` is a version for TICKET_READ, and an ino for TICKET_WRITE.  Returns 0 if
 * `s` is NULL. */
uint64_t ticket_make(struct ticket_signer *s, enum ticket_right right,
		     uint64_t id);

/* Returns 0 unless `ticket` is valid under one of the keys.  Otherwise returns
 * ticket_make(), which differs from `ticket` if that has an older key. */
uint64_t ticket_check(struct ticket_signer *s, enum ticket_right right,
		      uint64_t id, uint64_t ticket) MUST_CHECK;

/* Whether more than one ticket key is accepted.  Accepts NULL. */
bool ticket_keys_are_rotating(const struct ticket_signer *s);
