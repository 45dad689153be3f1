/*
 * Implements claims.h.
 *
 * A claim is an open file description lock in an empty file, with one byte for
 * each page.  Its position depends on the key and on the period.  Only locks of
 * the current and the previous period count.
 */

#include "store/pool/claims.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

void claims_open(struct claims *all, int pool)
{
	char name[16];

	for (unsigned i = 0; i < CLAIM_FILES; i++) {
		snprintf(name, sizeof(name), "claims-%u", i);
		all->fds[i] =
			openat(pool, name, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	}
}

void claims_close(struct claims *all)
{
	for (unsigned i = 0; i < CLAIM_FILES; i++)
		if (all->fds[i] >= 0)
			close(all->fds[i]);
}

/* Containers may have monotonic clocks of their own. */
uint64_t claims_period(void)
{
	static_assert(CLAIM_PERIOD_MS == 1000, "a period is a second");
	return (uint64_t)time(NULL);
}

/* Returns whether another process has a conflicting lock. */
static bool claims_fcntl(const struct claims *all, const struct pool_range *r,
			 uint64_t period, int command, short type)
{
	const uint64_t base = (r->key.high + (period << 32)) >> 2;
	struct flock lock = {
		.l_type = type,
		.l_start = (off_t)(base + r->offset / POOL_PAGE),
		.l_len = (off_t)howmany(r->len, POOL_PAGE),
	};

	if (fcntl(all->fds[r->key.low % CLAIM_FILES], command, &lock) < 0)
		return errno == EAGAIN;
	return command == F_OFD_GETLK && lock.l_type != F_UNLCK;
}

bool claims_overlap(const struct claims *all, const struct pool_range *r,
		    uint64_t period)
{
	return claims_fcntl(all, r, period - 1, F_OFD_GETLK, F_WRLCK) ||
	       claims_fcntl(all, r, period, F_OFD_GETLK, F_WRLCK);
}

bool claim_take(const struct claims *all, struct claim *c, uint64_t period)
{
	if (c->period == period)
		return true;
	if (claims_fcntl(all, &c->range, period - 1, F_OFD_GETLK, F_WRLCK) ||
	    claims_fcntl(all, &c->range, period, F_OFD_SETLK, F_WRLCK))
		return false;
	claim_release(all, c);
	c->period = period;
	return true;
}

void claim_release(const struct claims *all, struct claim *c)
{
	if (c->period)
		claims_fcntl(all, &c->range, c->period, F_OFD_SETLK, F_UNLCK);
	c->period = 0;
}
