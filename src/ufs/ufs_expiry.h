/*
 * Tells the master that a storage's requests fail because its credentials have
 * expired, and not because they lack a permission or the storage is down
 * (master/metadata/outage.h).
 *
 * The storage's loop writes the state before it ends a request, and any thread
 * may read it.  Each function does nothing if `e` is NULL.
 */
#pragma once

struct ufs_expiry {
	/* The storage says so, or their source has failed to issue new ones.
	 * This stays set until the storage accepts new ones. */
	_Atomic bool expired;
	/* Running totals of the waits of requests for new credentials.  Such a
	 * delay shows no outage. */
	_Atomic unsigned waits_begun, waits_ended;
};

/* Call after each response that shows whether they have expired. */
static inline void ufs_expiry_note(struct ufs_expiry *e, bool expired)
{
	if (e)
		e->expired = expired;
}

static inline void ufs_expiry_begin_wait(struct ufs_expiry *e)
{
	if (e)
		e->waits_begun++;
}

/* Also call it if the request is cancelled. */
static inline void ufs_expiry_end_wait(struct ufs_expiry *e)
{
	if (e)
		e->waits_ended++;
}
