/* The cache of the Hub's answers, and the RateLimit header. */
#include <stdio.h>

#include "lib/sim.h"
#include "lib/test.h"
#include "ufs/hub/hub_cache.h"
#include "ufs/hub/hub_parse.h"

static unsigned woken;

static void on_wake(struct task *)
{
	woken++;
}

static void least_recently_used_values_are_dropped(void **)
{
	static char page[HUB_CACHE_BYTES / 16];
	struct text value = { 0 };
	char key[16];

	for (int i = 0; i < 16; i++) {
		snprintf(key, sizeof(key), "%d", i);
		hub_cache_put(key, page, sizeof(page));
		assert_int_equal(hub_cache_get(NULL, "0", &value),
				 HUB_CACHE_HIT);
	}
	assert_int_equal(hub_cache_get(NULL, "1", &value), HUB_CACHE_MISS);
	assert_int_equal(hub_cache_get(NULL, "2", &value), HUB_CACHE_HIT);
	text_close(&value);
}

static void a_claim_passes_on_unless_it_fails(void **)
{
	struct hub_cache_user a = { .loop = sim_new(), .wake = on_wake };
	struct hub_cache_user b = a, c = a;

	assert_int_equal(hub_cache_get(&a, "k", NULL), HUB_CACHE_MISS);
	assert_int_equal(hub_cache_get(&b, "k", NULL), HUB_CACHE_WAIT);
	hub_cache_release(&a, false);
	hub_cache_interrupt(&b);
	sim_run(a.loop, 1);
	assert_int_equal(woken, 1);
	assert_int_equal(hub_cache_get(&b, "k", NULL), HUB_CACHE_MISS);
	assert_int_equal(hub_cache_get(&a, "k", NULL), HUB_CACHE_WAIT);
	assert_int_equal(hub_cache_get(&c, "k", NULL), HUB_CACHE_WAIT);
	hub_cache_release(&b, true);
	sim_run(a.loop, 1);
	assert_int_equal(woken, 3);
	assert_int_equal(hub_cache_get(&a, "k", NULL), HUB_CACHE_MISS);
	assert_int_equal(hub_cache_get(&c, "k", NULL), HUB_CACHE_MISS);
	sim_free(a.loop);
}

static void only_exhausted_limits_are_awaited(void **)
{
	assert_int_equal(hub_rate_limit_parse("\"api\";r=0;t=55"), 55);
	assert_int_equal(hub_rate_limit_parse("a;r=9;t=99, b; r=0; t=7"), 7);
	assert_int_equal(hub_rate_limit_parse("a;r=0"), -1);
}

TEST_MAIN(TEST(least_recently_used_values_are_dropped),
	  TEST(a_claim_passes_on_unless_it_fails),
	  TEST(only_exhausted_limits_are_awaited))
