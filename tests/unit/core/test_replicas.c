/*
 * Tests how many replicas a popular block gets,
 * including a simulation of a large cluster.
 */

#include "lib/test.h"

#include <stdio.h>
#include <string.h>

#include "core/policy/replicas.h"

/* ---- heat ---- */

static void heat_halves_and_is_gone(void **)
{
	struct replicas_heat h = { 0 };
	unsigned last = 1000, now;
	uint64_t ms;

	replicas_heat_add(&h, 5000, 1000);
	assert_int_equal(replicas_heat_now(&h, 5000), 1000);
	assert_int_equal(replicas_heat_now(&h, 5000 + REPLICAS_HALF_MS), 500);
	assert_int_equal(replicas_heat_now(&h, 5000 + 2 * REPLICAS_HALF_MS),
			 250);
	for (ms = 5000; ms < 5000 + 12 * REPLICAS_HALF_MS; ms += 100) {
		now = replicas_heat_now(&h, ms);
		assert_true(now <= last);
		last = now;
	}
	assert_int_equal(last, 0);
	assert_int_equal(replicas_heat_now(&h, UINT64_MAX), 0);
	assert_int_equal(replicas_heat_now(&h, 0),
			 1000); /* a clock went back */
}

/* All ranks of a job read the same file once, at the same time. */
static void a_finished_burst_adds_no_replica(void **)
{
	struct replicas_block b = { .copies = 1, .live = 100, .waits = 50 };
	struct replicas_heat h = { 0 };
	enum replicas_why why;
	uint64_t ms;

	replicas_heat_add(&h, 0, 200);
	b.before = replicas_heat_now(&h, 0);
	for (ms = 1000; ms < 60000; ms += 1000) {
		b.heat = replicas_heat_now(&h, ms);
		assert_int_equal(replicas_wanted(&b, &why), 1);
	}
}

/* One reader never makes a block hot, however much it reads. */
static void one_reader_adds_no_replica(void **)
{
	struct replicas_block b = { .copies = 1, .live = 100, .waits = 50 };
	struct replicas_heat h = { 0 };
	enum replicas_why why;
	uint64_t ms;

	replicas_heat_add(&h, 0, 1);
	for (ms = 0; ms < 600000; ms += 5) {
		replicas_heat_read(&h, ms, 0x7fff1234);
		if (ms % 3000 == 0) /* it reports the file as open */
			replicas_heat_add(&h, ms, 1);
		b.heat = replicas_heat_now(&h, ms);
		assert_int_equal(replicas_wanted(&b, &why), 1);
	}
	assert_int_equal(why, REPLICAS_ENOUGH);
	for (; ms < 660000; ms += 5) {
		replicas_heat_read(&h, ms, 0x7fff1234);
		replicas_heat_read(&h, ms, 0x7fff5678);
	}
	b.heat = replicas_heat_now(&h, ms);
	assert_int_equal(replicas_wanted(&b, &why), 2);
	assert_int_equal(why, REPLICAS_WAITS);
}

static void policies_limit_the_replicas(void **)
{
	struct replicas_block b = {
		.copies = 1, .live = 8, .max = 3, .heat = 9000, .waits = 100
	};
	enum replicas_why why;

	assert_int_equal(replicas_wanted(&b, &why), 2);
	b.copies = 2;
	assert_int_equal(replicas_wanted(&b, &why), 3);
	assert_int_equal(why, REPLICAS_RULE);
	b.copies = 3;
	assert_int_equal(replicas_wanted(&b, &why), 3);
	assert_int_equal(why, REPLICAS_ENOUGH);
	b.max = 1;
	assert_int_equal(replicas_wanted(&b, &why), 1);
}

/* Simulates 100 workers and 10,000 clients that repeatedly read one block of
 * 256 MiB.  Each client reads from the worker on its host if that has a
 * replica, and otherwise from the less busy of two.  A worker sends 1 GiB/s,
 * which is 256 reads of 4 MiB or one replica per second. */
#define WORKERS          100
#define CLIENTS          10000
#define STEP_MS          50
#define READS_PER_SECOND 256 /* reads that a worker serves per second */
#define COPY_MS          2000
#define BLOCK            (UINT64_C(256) << 20)

static struct {
	struct {
		struct replicas_heat heat;
		unsigned queue[2 * CLIENTS], head, n; /* clients that wait */
		/* When its replica is ready; 0: it has none. */
		uint64_t here_ms;
	} workers[WORKERS];
	uint64_t thinks_until[CLIENTS]; /* 0: waiting for a read */
	unsigned random, copies, each, before;
	uint64_t now_ms, answered;

	uint64_t copied;
	unsigned changes, turns; /* turns: reversals of direction */
	int last;
} sim;

static unsigned draw(unsigned below)
{
	sim.random = sim.random * 1664525 + 1013904223;
	return (sim.random >> 8) % below;
}

static bool has_copy(unsigned w)
{
	return sim.workers[w].here_ms && sim.workers[w].here_ms <= sim.now_ms;
}

static unsigned any_copy(void)
{
	unsigned w = draw(WORKERS);

	while (!has_copy(w))
		w = (w + 1) % WORKERS;
	return w;
}

static void client_reads(unsigned client)
{
	unsigned w = client % WORKERS, other;

	if (!has_copy(w)) {
		w = any_copy();
		other = any_copy();
		if (sim.workers[other].n < sim.workers[w].n)
			w = other;
	}
	sim.thinks_until[client] = 0;
	sim.workers[w].queue[(sim.workers[w].head + sim.workers[w].n++) %
			     (2 * CLIENTS)] = client;
	replicas_heat_read(&sim.workers[w].heat, sim.now_ms, client);
}

static void worker_answers(unsigned w, unsigned thinks_ms)
{
	unsigned i, client;

	for (i = 0; i < READS_PER_SECOND * STEP_MS / 1000 && sim.workers[w].n;
	     i++) {
		client = sim.workers[w].queue[sim.workers[w].head];
		sim.workers[w].head = (sim.workers[w].head + 1) % (2 * CLIENTS);
		sim.workers[w].n--;
		sim.thinks_until[client] =
			sim.now_ms + thinks_ms / 2 + draw(thinks_ms) + 1;
		sim.answered++;
	}
}

static unsigned heat_of(unsigned w)
{
	return replicas_heat_now(&sim.workers[w].heat, sim.now_ms);
}

/* The placement order is a permutation of the workers, with the home first. */
static void make_copies(unsigned wanted)
{
	unsigned w, least;

	for (w = 0; sim.copies < wanted; w = (w + 37) % WORKERS) {
		if (sim.workers[w].here_ms)
			continue;
		sim.workers[w].here_ms = sim.now_ms + COPY_MS;
		sim.copies++;
		sim.copied += BLOCK;
	}
	for (; sim.copies > wanted; sim.copies--) {
		for (least = 0, w = 1; w < WORKERS; w++)
			if (sim.workers[w].here_ms &&
			    (!least || heat_of(w) < heat_of(least)))
				least = w;
		sim.workers[least].here_ms = 0;
	}
}

static void home_decides(void)
{
	struct replicas_block b = {
		.copies = sim.copies,
		.live = WORKERS,
		.each = sim.each,
		.before = sim.before,
	};
	enum replicas_why why;
	unsigned i, wanted;
	int turn;

	for (i = 0; i < WORKERS; i++) {
		if (!sim.workers[i].here_ms)
			continue;
		if (!has_copy(i))
			return; /* a replica is being made */
		b.heat += heat_of(i);
		b.waits += sim.workers[i].n;
	}
	wanted = replicas_wanted(&b, &why);
	sim.each = b.each;
	sim.before = b.before;
	if (wanted == sim.copies)
		return;
	turn = wanted > sim.copies ? 1 : -1;
	sim.turns += sim.last && turn != sim.last;
	sim.last = turn;
	sim.changes++;
	make_copies(wanted);
}

/* Returns the reads served per second. */
static unsigned simulate(unsigned seconds, unsigned clients, unsigned thinks_ms)
{
	const uint64_t end_ms = sim.now_ms + seconds * 1000;
	const uint64_t before = sim.answered;
	unsigned i;

	for (; sim.now_ms < end_ms; sim.now_ms += STEP_MS) {
		for (i = 0; i < clients; i++)
			if (sim.thinks_until[i] &&
			    sim.thinks_until[i] <= sim.now_ms)
				client_reads(i);
		for (i = 0; i < WORKERS; i++)
			worker_answers(i, thinks_ms);
		if (sim.now_ms % 1000 == 0)
			home_decides();
	}
	return (unsigned)((sim.answered - before) / seconds);
}

static void sim_begin(void)
{
	unsigned i;

	memset(&sim, 0, sizeof(sim));
	sim.now_ms = 1000;
	sim.random = 7;
	sim.copies = 1;
	sim.workers[0].here_ms = 1;
	for (i = 0; i < CLIENTS; i++)
		sim.thinks_until[i] = sim.now_ms + 1 + draw(1000);
}

static void a_hot_block_soon_has_enough_replicas(void **)
{
	unsigned one, all, seconds, enough = 0;

	sim_begin();
	one = all = simulate(1, CLIENTS, 1000);
	for (seconds = 1; all < 9 * CLIENTS / 10 && seconds < 90; seconds++) {
		all = simulate(1, CLIENTS, 1000);
		if (!enough && sim.copies * READS_PER_SECOND >= CLIENTS)
			enough = seconds;
	}
	printf("%u clients that read 1 block of 256 MiB once a second, %u "
	       "workers:\n%u reads/s with 1 copy; enough copies after %u s; "
	       "%u reads/s after %u s, when the queue of the first copy has "
	       "gone; %u copies, %.1f GiB copied\n",
	       CLIENTS, WORKERS, one, enough, all, seconds, sim.copies,
	       (double)sim.copied / (1 << 30));
	assert_in_range(one, 1, 300);
	assert_in_range(enough, 1, 20);
	assert_in_range(seconds, 1, 60);

	simulate(300, CLIENTS, 1000);
	printf("300 s later: %u copies, %u changes, %u turns\n", sim.copies,
	       sim.changes, sim.turns);
	assert_int_equal(sim.turns, 0);
	assert_in_range(sim.copied, 1, WORKERS * BLOCK);

	simulate(90, 10, 1000); /* the others have gone */
	printf("90 s after all but 10 clients have gone: %u copies\n",
	       sim.copies);
	assert_in_range(sim.copies, 1, 8);
	simulate(60, 0, 1000);
	assert_int_equal(sim.copies, 1);
	assert_int_equal(sim.turns, 1);
}

/* Covers all loads from zero to overload. */
static void a_load_that_stays_the_same_moves_nothing(void **)
{
	unsigned clients, most = 0;

	for (clients = 1; clients <= CLIENTS; clients = clients * 3 / 2 + 1) {
		sim_begin();
		simulate(120, clients, 300);
		sim.changes = 0;
		simulate(120, clients, 300);
		if (sim.changes > most)
			most = sim.changes;
		assert_int_equal(sim.turns, 0);
	}
	printf("1 to %u clients, two minutes after two: %u changes at most, "
	       "none back\n",
	       CLIENTS, most);
	assert_in_range(most, 0, 1);
}

TEST_MAIN(TEST(heat_halves_and_is_gone), TEST(a_finished_burst_adds_no_replica),
	  TEST(one_reader_adds_no_replica), TEST(policies_limit_the_replicas),
	  TEST(a_hot_block_soon_has_enough_replicas),
	  TEST(a_load_that_stays_the_same_moves_nothing))
