/*
 * Tells the master that a storage's requests fail because its credentials have
 * expired, and not because they lack a permission or the storage is down
 * (master/metadata/outage.h).
 *
 * The storage's loop writes the state before it ends a request, and any thread
 * may read it.  Each function does nothing if `e` is NULL.
 */
#pragma once

#include <stdbool.h>

enum ufs_credentials {
	CREDENTIALS_CURRENT,
	/* Requests wait for a command, so their delay shows no outage. */
	CREDENTIALS_RENEWING,
	/* The storage says so, or their source refuses to issue new ones. */
	CREDENTIALS_EXPIRED,
};

struct ufs_expiry {
	_Atomic enum ufs_credentials state;
};

/* Call after each response that shows whether they have expired. */
static inline void ufs_expiry_note(struct ufs_expiry *e, bool expired)
{
	if (e)
		e->state = expired ? CREDENTIALS_EXPIRED : CREDENTIALS_CURRENT;
}

/* Expired credentials count as such until the storage accepts new ones. */
static inline void ufs_expiry_note_renewal(struct ufs_expiry *e, bool running)
{
	if (e && e->state != CREDENTIALS_EXPIRED)
		e->state = running ? CREDENTIALS_RENEWING : CREDENTIALS_CURRENT;
}
