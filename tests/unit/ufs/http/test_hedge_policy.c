/* Tests when requests are hedged, against a model of a storage and a clock. */
#include "lib/test.h"

#include "ufs/http/hedge_policy.h"

enum { STEP_MS = 10, TICK_MS = 250, READERS_MAX = 64, SMALL = 20000 };

static struct fixture {
	struct hedge_policy policy;
	uint64_t now_ms;
	struct reader {
		struct hedge_request request;
		uint64_t end_ms; /* 0: it has no request */
		uint64_t hedge_ms, hedge_end_ms;
	} readers[READERS_MAX];

	/* The storage.  A hedge is never in the tail. */
	uint64_t usual_ms, tail_ms;
	unsigned tail_every;
	bool refuses;

	unsigned requests, hedges;
	uint64_t longest_ms;
} f;

static int setup(void **)
{
	f = (struct fixture){ .now_ms = 1000,
			      .usual_ms = 30,
			      .tail_ms = 10000 };
	return 0;
}

static int teardown(void **)
{
	return 0;
}

static void reader_step(struct reader *r)
{
	const bool hedge_wins = r->hedge_ms && f.now_ms >= r->hedge_end_ms;

	if (r->end_ms && f.now_ms < r->end_ms && !hedge_wins)
		return;
	if (r->end_ms) {
		if (f.now_ms - r->request.sent_ms > f.longest_ms)
			f.longest_ms = f.now_ms - r->request.sent_ms;
		if (r->hedge_ms)
			hedge_policy_end_hedge(&f.policy);
		if (hedge_wins)
			r->request.sent_ms = r->hedge_ms;
		hedge_policy_note_success(&f.policy, &r->request, f.now_ms);
	}
	f.requests++;
	*r = (struct reader){
		.request = { HEDGE_READ, SMALL, 0, f.now_ms },
		.end_ms = f.now_ms +
			  (f.tail_every && f.requests % f.tail_every == 0
				   ? f.tail_ms
				   : f.usual_ms),
	};
}

static void tick(unsigned readers)
{
	unsigned lagging = 0;
	struct reader *r;

	if (f.refuses)
		hedge_policy_note_refusal(&f.policy, f.now_ms);
	for (r = f.readers; r < f.readers + readers; r++)
		lagging += hedge_policy_is_lagging(&f.policy, &r->request,
						   f.now_ms);
	for (r = f.readers; r < f.readers + readers; r++) {
		if (r->hedge_ms ||
		    !hedge_policy_begin_hedge(&f.policy, &r->request, f.now_ms,
					      lagging))
			continue;
		assert_true(f.now_ms - r->request.sent_ms >= 1000);
		r->hedge_ms = f.now_ms;
		r->hedge_end_ms = f.now_ms + f.usual_ms;
		f.hedges++;
	}
}

static void run(unsigned readers, unsigned seconds)
{
	for (unsigned ms = 0; ms < 1000 * seconds; ms += STEP_MS) {
		f.now_ms += STEP_MS;
		for (unsigned i = 0; i < readers; i++)
			reader_step(&f.readers[i]);
		if (f.now_ms % TICK_MS == 0)
			tick(readers);
	}
}

static void a_tail_is_cut(void **state)
{
	for (unsigned readers = 1; readers <= READERS_MAX; readers *= 2) {
		for (unsigned usual_ms = 10; usual_ms < 1000; usual_ms *= 4) {
			setup(state);
			f.usual_ms = usual_ms;
			f.tail_every = 500;
			run(readers, 400);
			assert_in_range(f.longest_ms, 1000, 4000);
			assert_in_range(f.hedges, 1, f.requests / 500);
		}
	}
}

static void hedges_are_two_percent_plus_a_few(void **)
{
	f.tail_every = 20;
	run(16, 600);
	assert_in_range(f.hedges, f.requests / 100, f.requests / 50 + 4);
}

static void nothing_is_hedged_while_everything_is_slow(void **state)
{
	for (unsigned readers = 1; readers <= READERS_MAX; readers *= 4) {
		for (unsigned before_s = 0; before_s <= 10; before_s += 10) {
			setup(state);
			run(readers, before_s);
			f.usual_ms = 5000;
			run(readers, 600);
			/* A lone request cannot know that the next is slow. */
			assert_int_equal(f.hedges, readers == 1);
		}
	}
}

static void nothing_is_hedged_while_the_storage_throttles(void **)
{
	f.tail_every = 500;
	f.refuses = true;
	run(16, 60);
	assert_int_equal(f.hedges, 0);
	f.refuses = false;
	run(16, 60);
	assert_true(f.hedges > 0);
}

static void a_stall_is_hedged_after_a_slow_success(void **)
{
	struct hedge_request r = { HEDGE_READ, SMALL, 0, 1000 };

	hedge_policy_note_success(&f.policy, &r, 4000);
	r.sent_ms = 4000;
	assert_false(hedge_policy_begin_hedge(&f.policy, &r, 12000, 1));
	assert_true(hedge_policy_begin_hedge(&f.policy, &r, 13000, 1));
}

static uint64_t limit_ms(enum hedge_kind kind, uint64_t size, uint64_t received)
{
	return hedge_policy_limit_ms(
		&f.policy, &(struct hedge_request){ kind, size, received, 0 });
}

static void a_request_is_compared_with_its_like(void **)
{
	run(1, 10);
	assert_int_equal(limit_ms(HEDGE_READ, SMALL, 0), 1000);
	assert_int_equal(limit_ms(HEDGE_LISTING, 0, 0), 2000);
	assert_int_equal(limit_ms(HEDGE_READ, 4 << 20, 1000), 2000);
	assert_true(limit_ms(HEDGE_READ, 4 << 20, 2 << 20) > 10000);
	assert_true(limit_ms(HEDGE_PART, 8 << 20, 0) == UINT64_MAX);

	hedge_policy_note_success(
		&f.policy, &(struct hedge_request){ HEDGE_PART, 8 << 20, 0, 0 },
		7000);
	assert_int_equal(limit_ms(HEDGE_PART, 8 << 20, 0), 21000);
	assert_int_equal(limit_ms(HEDGE_READ, SMALL, 0), 1000);
}

TEST_MAIN(TEST_WITH(a_tail_is_cut),
	  TEST_WITH(hedges_are_two_percent_plus_a_few),
	  TEST_WITH(nothing_is_hedged_while_everything_is_slow),
	  TEST_WITH(nothing_is_hedged_while_the_storage_throttles),
	  TEST_WITH(a_stall_is_hedged_after_a_slow_success),
	  TEST_WITH(a_request_is_compared_with_its_like))
