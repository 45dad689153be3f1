/*
 * Limits how fast a network source can try wrong secrets.
 *
 * A source is an IPv4 address or an IPv6 /64 prefix.  An account is whatever
 * name the secret is claimed to belong to.  There are two budgets of failures:
 *
 * - One for each account at a source.  A job that keeps sending a wrong secret
 *   exhausts only this one, so the other users of its host are not affected.
 * - One for the source, which slows a client that tries many accounts.  While
 * it is spent, each account gets one failure and then a long pause.  So a right
 *   secret still passes behind a proxy.  There is no such pause for accounts
 *   that have authenticated from that source before.
 *
 * The size is fixed.  When a table is full, the entries with the fewest recent
 * failures are forgotten.  No I/O, clock or lock: the caller passes the time.
 */
#pragma once

#include <stdint.h>

/* A budget allows a burst of failures, and then one for each interval. */
enum {
	THROTTLE_ACCOUNT_BURST = 20,
	THROTTLE_ACCOUNT_INTERVAL_MS = 1000,
	THROTTLE_SOURCE_BURST = 60,
	THROTTLE_SOURCE_INTERVAL_MS = 200,
	/* What a failure costs its account if the source's budget is spent. */
	THROTTLE_PENALTY = 10,
};

/* A secret of this length is taken to be random.  Even in hexadecimal it has
 * 128 bits, which cannot be guessed at any rate. */
enum { THROTTLE_STRONG_LEN = 32 };

/* Callers check a strong secret whatever the budgets say, so wrong secrets
 * cannot lock it out. */
bool throttle_secret_is_strong(const char *secret);

struct throttle;

/* `seed` must be unpredictable, so that clients cannot aim at table slots. */
struct throttle *throttle_new(uint64_t seed);
void throttle_free(struct throttle *t); /* `t` may be NULL */

struct throttle_attempt {
	/* HOST, HOST:PORT or [HOST]:PORT, with a numeric host.  Any other text
	 * is a source of its own. */
	const char *address;
	const char *account;
	uint64_t now_ms; /* monotonic */
};

/* Returns 0 if a weak secret may be checked.  Otherwise the caller refuses the
 * attempt without checking it, or else a right guess would still stand out. */
uint64_t throttle_wait_ms(const struct throttle *t,
			  const struct throttle_attempt *a);

/* Returns 0 unless the source's budget is spent. */
uint64_t throttle_source_wait_ms(const struct throttle *t,
				 const struct throttle_attempt *a);

/* Record the result of a check.  A success does not refill a budget.
 * throttle_note_failure() returns true if the source has just become throttled,
 * at most once a minute for all sources together, so that the caller can log
 * it. */
bool throttle_note_failure(struct throttle *t,
			   const struct throttle_attempt *a);
void throttle_note_success(struct throttle *t,
			   const struct throttle_attempt *a);
