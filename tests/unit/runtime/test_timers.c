/* Tests the timer wheel: firing order, stopping, and cost with many timers. */

#include "lib/test.h"

#include <string.h>
#include <time.h>

#include "runtime/loop/timers.h"

#define N 200000

struct numbered {
	struct timer timer;
	unsigned started; /* position in the order of starts */
};

static struct timers wheel;
static struct numbered many[N];

static int setup(void **)
{
	timers_init(&wheel);
	return 0;
}

static int teardown(void **)
{
	return 0;
}

static void add(unsigned i, uint64_t at_ms)
{
	many[i].started = i;
	many[i].timer.at_ms = at_ms;
	timers_add(&wheel, &many[i].timer);
}

static struct numbered *pop(struct list *due)
{
	struct list *link = list_pop_front(due);

	return link ? list_entry(link, struct numbered, timer.link) : NULL;
}

static uint32_t random_of(uint32_t *seed)
{
	*seed = *seed * 1664525 + 1013904223;
	return *seed >> 8;
}

/* Starts timers with delays of all sizes and many equal deadlines, while the
 * clock advances. */
static void timers_fire_in_order(void **)
{
	uint64_t now = 0, last_ms = 0, next_ms;
	unsigned i = 0, fired = 0, last = 0;
	const struct numbered *n;
	struct list due;
	uint32_t seed = 1;

	while (fired < 20000) {
		for (; i < 20000 && random_of(&seed) % 16; i++)
			add(i, now + (random_of(&seed) &
				      ((1U << random_of(&seed) % 18) - 1)));
		next_ms = timers_next_ms(&wheel);
		now += random_of(&seed) % 100;
		timers_take_due(&wheel, now, &due);
		assert_true(list_empty(&due) == (next_ms > now));
		for (; (n = pop(&due)); fired++) {
			assert_in_range(n->timer.at_ms, last_ms, now);
			if (n->timer.at_ms == last_ms && fired)
				assert_true(n->started > last);
			last_ms = n->timer.at_ms;
			last = n->started;
		}
		assert_true(timers_next_ms(&wheel) > now);
	}
	assert_true(timers_next_ms(&wheel) == UINT64_MAX);
}

static void a_stopped_one_does_not_fire(void **)
{
	struct list due;

	add(0, 5000);
	add(1, 5001);
	add(2, UINT64_MAX);
	list_remove(&many[0].timer.link);
	assert_in_range(timers_next_ms(&wheel), 1, 5001);
	timers_take_due(&wheel, 5000, &due);
	assert_true(list_empty(&due));
	assert_true(timers_next_ms(&wheel) == 5001);
	timers_take_due(&wheel, 1000000, &due);
	assert_ptr_equal(pop(&due), &many[1]);
	assert_null(pop(&due));
	list_remove(&many[2].timer.link);
	assert_true(timers_next_ms(&wheel) == UINT64_MAX);
}

/* Many immediate timers among many later ones, like a job's calls among other
 * calls' deadlines.  With a sorted list this would take minutes. */
static void cost_does_not_grow_with_the_number_of_timers(void **)
{
	const clock_t start = clock();
	unsigned i, fired = 0;
	struct list due;

	for (i = 0; i < N; i++)
		add(i, i % 2 ? 1000000 + i : i / 2);
	for (i = 0; i < N / 2; i++)
		for (timers_take_due(&wheel, i, &due); pop(&due); fired++)
			;
	assert_int_equal(fired, N / 2);
	assert_true(clock() - start < CLOCKS_PER_SEC);
}

TEST_MAIN(TEST_WITH(timers_fire_in_order),
	  TEST_WITH(a_stopped_one_does_not_fire),
	  TEST_WITH(cost_does_not_grow_with_the_number_of_timers))
