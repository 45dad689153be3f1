/*
 * Implements throttle.h with two set-associative tables of hashes.
 *
 * A budget is a leaky bucket, stored as the time at which it will be empty
 * again.  Successes have their own table, so failures cannot displace them.
 */
#include "runtime/secrets/throttle.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { SETS = 2048, WAYS = 4, REPORT_MS = 60000, IPV6_PREFIX_BYTES = 8 };

/* Within a set, the slot with the earliest time is reused first. */
struct throttle_slot {
	uint64_t key; /* 0: unused */
	uint64_t time_ms;
};

struct throttle_table {
	struct throttle_slot sets[SETS][WAYS];
};

struct throttle {
	uint64_t seed;
	uint64_t next_report_ms;
	struct throttle_table failures;  /* when each bucket will be empty */
	struct throttle_table successes; /* when each account last succeeded */
};

/* Or else a source could displace its own bucket by trying many accounts. */
static_assert((THROTTLE_PENALTY * THROTTLE_ACCOUNT_INTERVAL_MS) <
		      (THROTTLE_SOURCE_BURST - 1) * THROTTLE_SOURCE_INTERVAL_MS,
	      "a spent source must outlast a penalty");

struct throttle_budget {
	uint64_t burst, interval_ms;
};

static const struct throttle_budget account_budget = {
	THROTTLE_ACCOUNT_BURST, THROTTLE_ACCOUNT_INTERVAL_MS
};
static const struct throttle_budget source_budget = {
	THROTTLE_SOURCE_BURST, THROTTLE_SOURCE_INTERVAL_MS
};

bool throttle_secret_is_strong(const char *secret)
{
	return strlen(secret) >= THROTTLE_STRONG_LEN;
}

struct throttle *throttle_new(uint64_t seed)
{
	struct throttle *t = mem_alloc(sizeof(*t));

	t->seed = seed;
	return t;
}

void throttle_free(struct throttle *t)
{
	free(t);
}

/* ---- keys ---- */

/* Never returns 0. */
static uint64_t throttle_hash(uint64_t hash, const void *bytes, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		hash ^= ((const uint8_t *)bytes)[i];
		hash *= UINT64_C(0x9e3779b97f4a7c15);
		hash ^= hash >> 29;
	}
	return hash ? hash : 1;
}

static uint64_t throttle_source_key(const struct throttle *t,
				    const char *address)
{
	const char *start = address + (address[0] == '[');
	const bool one_colon = strchr(start, ':') == strrchr(start, ':');
	const size_t len = strcspn(start, one_colon ? ":" : "]%");
	char host[INET6_ADDRSTRLEN] = "";
	struct in6_addr v6;
	struct in_addr v4;

	if (len < sizeof(host))
		memcpy(host, start, len);
	if (inet_pton(AF_INET, host, &v4) == 1)
		return throttle_hash(t->seed, &v4, sizeof(v4));
	if (inet_pton(AF_INET6, host, &v6) != 1)
		return throttle_hash(~t->seed, address, strlen(address));
	if (IN6_IS_ADDR_V4MAPPED(&v6))
		return throttle_hash(t->seed, v6.s6_addr + 12, sizeof(v4));
	return throttle_hash(t->seed, &v6, IPV6_PREFIX_BYTES);
}

/* The NUL is included, so the key of "" differs from that of its source. */
static uint64_t throttle_account_key(const struct throttle *t, uint64_t source,
				     const char *account)
{
	return throttle_hash(source + t->seed, account, strlen(account) + 1);
}

/* ---- tables ---- */

static const struct throttle_slot *throttle_find(
	const struct throttle_table *table, uint64_t key)
{
	const struct throttle_slot *set = table->sets[key % SETS];

	for (size_t i = 0; i < WAYS; i++)
		if (set[i].key == key)
			return &set[i];
	return NULL;
}

static struct throttle_slot *throttle_insert(struct throttle_table *table,
					     uint64_t key)
{
	struct throttle_slot *set = table->sets[key % SETS], *earliest = set;

	for (size_t i = 0; i < WAYS; i++) {
		if (set[i].key == key)
			return &set[i];
		if (set[i].time_ms < earliest->time_ms)
			earliest = &set[i];
	}
	*earliest = (struct throttle_slot){ .key = key };
	return earliest;
}

/* ---- budgets ---- */

static uint64_t throttle_budget_wait_ms(const struct throttle *t, uint64_t key,
					const struct throttle_budget *b,
					uint64_t now_ms)
{
	const struct throttle_slot *slot = throttle_find(&t->failures, key);
	const uint64_t limit_ms = now_ms + (b->burst - 1) * b->interval_ms;

	return slot && slot->time_ms > limit_ms ? slot->time_ms - limit_ms : 0;
}

/* A bucket never overflows, so nobody waits longer than one interval after the
 * last failure. */
static void throttle_charge(struct throttle *t, uint64_t key,
			    const struct throttle_budget *b, uint64_t now_ms)
{
	struct throttle_slot *slot = throttle_insert(&t->failures, key);
	const uint64_t full_ms = now_ms + b->burst * b->interval_ms;

	if (slot->time_ms < now_ms)
		slot->time_ms = now_ms;
	slot->time_ms += b->interval_ms;
	if (slot->time_ms > full_ms)
		slot->time_ms = full_ms;
}

uint64_t throttle_source_wait_ms(const struct throttle *t,
				 const struct throttle_attempt *a)
{
	return throttle_budget_wait_ms(t, throttle_source_key(t, a->address),
				       &source_budget, a->now_ms);
}

uint64_t throttle_wait_ms(const struct throttle *t,
			  const struct throttle_attempt *a)
{
	const uint64_t source = throttle_source_key(t, a->address);
	const uint64_t account = throttle_account_key(t, source, a->account);
	const uint64_t wait_ms =
		throttle_budget_wait_ms(t, account, &account_budget, a->now_ms);
	const struct throttle_slot *failed =
		throttle_find(&t->failures, account);

	if (wait_ms || !failed || failed->time_ms <= a->now_ms ||
	    throttle_find(&t->successes, account))
		return wait_ms;
	return throttle_budget_wait_ms(t, source, &source_budget, a->now_ms);
}

bool throttle_note_failure(struct throttle *t, const struct throttle_attempt *a)
{
	const uint64_t source = throttle_source_key(t, a->address);
	const uint64_t account = throttle_account_key(t, source, a->account);
	const bool penalty = throttle_source_wait_ms(t, a) &&
			     !throttle_find(&t->successes, account);

	throttle_charge(t, source, &source_budget, a->now_ms);
	for (int i = 0; i < (penalty ? THROTTLE_PENALTY : 1); i++)
		throttle_charge(t, account, &account_budget, a->now_ms);
	if (a->now_ms < t->next_report_ms || !throttle_wait_ms(t, a))
		return false;
	t->next_report_ms = a->now_ms + REPORT_MS;
	return true;
}

void throttle_note_success(struct throttle *t, const struct throttle_attempt *a)
{
	const uint64_t source = throttle_source_key(t, a->address);
	const uint64_t account = throttle_account_key(t, source, a->account);

	throttle_insert(&t->successes, account)->time_ms = a->now_ms + 1;
}
