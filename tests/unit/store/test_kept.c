/*
 * Tests partial pins in the store.  Generated histories of epochs, scans, pins,
 * quotas, saves and restarts are compared with a model of what is kept.
 */

#include "draft_fixture.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/sim.h"
#include "store/disk.h"

#define CAPACITY (12 * MIB)
#define PART     (CAPACITY / 3 * 2)
#define SIZE     (STORE_PAGE + 4 * KIB) /* of a file, which takes two fills */
#define ON_DISK  (SIZE + 512)
#define MARGIN   (4 * SIZE) /* the store's reserve, and rounding */
#define FILES    100        /* in a data set, which exceeds the capacity */

enum { FIRST, SECOND, PARTIALS, WHOLE = PARTIALS, OTHER, SETS };

static struct {
	struct store_rules rules[SETS];
	bool kept[PARTIALS][FILES];
	unsigned n_whole;
	uint64_t random, drafts;
} m;

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t below(uint64_t n)
{
	return next_random(&m.random) % n;
}

/* All files are in one subdirectory, so that each takes the same space. */
static uint64_t id_of(unsigned set, unsigned i)
{
	return (1 + set * FILES + i) * UINT64_C(256);
}

static bool is_kept(uint64_t file)
{
	struct store_file_state st;

	return !store_file_state(f.store, file, &st) && st.rules.kept;
}

static uint64_t kept_total(void)
{
	struct store_totals t;

	store_totals(f.store, &t);
	return t.kept;
}

static void read_file(unsigned set, unsigned i)
{
	const uint64_t id = id_of(set, i);

	f.rules = m.rules[set];
	store_touch(f.store, id);
	if (!is_complete(id) && fill_range(id, SIZE, 0, STORE_PAGE) > 0)
		(void)fill_range(id, SIZE, STORE_PAGE, SIZE - STORE_PAGE);
	sim_run(f.loop, 10);
}

static void read_epoch(unsigned set)
{
	static const unsigned strides[] = { 1, 3, 7, 11, 13 };
	const uint64_t stride = strides[below(5)], first = below(FILES);

	for (unsigned i = 0; i < FILES; i++)
		read_file(set, (unsigned)((first + i * stride) % FILES));
}

static uint64_t modelled_bytes(unsigned set)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < FILES; i++)
		n += m.kept[set][i];
	return n * ON_DISK;
}

static uint64_t index_bytes(void)
{
	char path[4096];
	struct stat st;

	snprintf(path, sizeof(path), "%s/index", f.dir);
	assert_int_equal(stat(path, &st), 0);
	return (uint64_t)st.st_size;
}

/* The space beside the pin that fits, and beside `more` bytes. */
static uint64_t space_left(uint64_t more)
{
	const uint64_t taken =
		m.n_whole * ON_DISK + more + index_bytes() + MARGIN;

	return CAPACITY - least(taken, CAPACITY);
}

/* Checks the limits, and that no more than `may_go` bytes have been released.
 * Then takes over the files that are kept now. */
static void compare(uint64_t may_go)
{
	uint64_t gone = 0, evicted[STORE_EVICTED_PINS];

	for (unsigned set = 0; set < PARTIALS; set++) {
		for (unsigned i = 0; i < FILES; i++) {
			const bool kept = is_kept(id_of(set, i));

			assert_true(!kept || is_complete(id_of(set, i)));
			gone += m.kept[set][i] && !kept ? ON_DISK : 0;
			m.kept[set][i] = kept;
		}
		if (m.rules[set].group)
			assert_in_range(modelled_bytes(set), 0,
					m.rules[set].quota);
	}
	assert_in_range(gone, 0, may_go);
	assert_in_range(kept_total(),
			modelled_bytes(FIRST) + modelled_bytes(SECOND), PART);
	for (unsigned i = 0; i < m.n_whole; i++)
		assert_true(is_complete(id_of(WHOLE, i)));
	assert_int_equal(store_evicted_pins(f.store, evicted), 0);
}

/* The kept bytes for which there is no space beside `more` bytes. */
static uint64_t must_yield(uint64_t more)
{
	return kept_total() - least(kept_total(), space_left(more));
}

static void step_epoch(void)
{
	const unsigned set = (unsigned)below(PARTIALS);
	const uint64_t quota = m.rules[set].group ? m.rules[set].quota : PART;

	read_epoch(set);
	compare(0);
	assert_true(modelled_bytes(set) + 3 * SIZE >= quota ||
		    kept_total() + 3 * SIZE >= least(PART, space_left(0)));
}

static void step_save(void)
{
	const uint64_t size = 1 + below(space_left(MIB));
	const uint64_t may_go = must_yield(size + size / 16);
	struct store_draft_req req = { .draft = ++m.drafts };

	assert_int_equal(draft_put(req.draft, 1, 1, 0, size, false), 0);
	assert_int_equal(draft_do(store_draft_drop, &req), 0);
	compare(may_go);
}

static void step_whole_pin(void)
{
	const unsigned n = (unsigned)below(70);
	uint64_t may_go;

	while (m.n_whole > n)
		store_drop(f.store, id_of(WHOLE, --m.n_whole));
	may_go = must_yield((n - m.n_whole) * ON_DISK);
	while (m.n_whole < n)
		read_file(WHOLE, m.n_whole++);
	compare(may_go);
}

static void step_quota(void)
{
	const unsigned set = (unsigned)below(PARTIALS);
	const uint64_t quota = below(3) ? MIB + below(PART) : 0;
	const uint64_t had = modelled_bytes(set);

	m.rules[set].group = quota ? set + 1 : 0;
	m.rules[set].quota = quota;
	for (unsigned i = 0; i < FILES; i++)
		store_set_rules(f.store, id_of(set, i), &m.rules[set]);
	sim_run(f.loop, 0);
	compare(quota && had + SIZE > quota ? had : 0);
}

static void step_scan(void)
{
	read_epoch(OTHER);
	compare(0);
}

static void step_restart(void)
{
	store_stop();
	store_start();
	compare(0);
}

static void begin(const char *evictor)
{
	memset(&m, 0, sizeof(m));
	m.rules[FIRST].partial = m.rules[SECOND].partial = true;
	m.rules[WHOLE].pinned = true;
	store_stop();
	f.capacity = CAPACITY;
	f.evictor = evictor;
	store_start();
	for (unsigned i = 0; i < SETS * FILES; i++)
		store_drop(f.store, id_of(0, i));
	sim_run(f.loop, 0);
}

static void histories_match_the_model(void **)
{
	static void (*const steps[])(void) = { step_epoch,     step_epoch,
					       step_epoch,     step_save,
					       step_whole_pin, step_quota,
					       step_scan,      step_restart };

	for (unsigned seed = 1; seed <= workload_share(6); seed++) {
		begin(seed % 2 ? "retain" : "lru");
		m.random = seed;
		for (unsigned i = 0; i < 20; i++)
			steps[below(ARRAY_SIZE(steps))]();
	}
}

static void the_same_files_are_kept_after_a_crash(void **)
{
	begin("lru");
	step_epoch();
	store_crash();
	store_start();
	compare(0);
	step_scan();
}

static void a_pin_that_has_outgrown_the_cache_can_become_partial(void **)
{
	begin("lru");
	m.rules[FIRST] = m.rules[WHOLE];
	read_epoch(FIRST);
	m.rules[FIRST] = m.rules[SECOND];
	for (unsigned i = 0; i < FILES; i++)
		store_set_rules(f.store, id_of(FIRST, i), &m.rules[FIRST]);
	assert_in_range(kept_total(), PART - 3 * SIZE, PART);
	compare(0);
	step_scan();
	for (unsigned i = 0; i < FILES; i++)
		store_set_rules(f.store, id_of(FIRST, i), &m.rules[OTHER]);
	assert_int_equal(kept_total(), 0);
}

static void a_huge_file_keeps_a_part_and_yields_its_tail(void **)
{
	const uint64_t size = 2 * CAPACITY;

	begin("lru");
	f.rules = m.rules[FIRST];
	for (uint64_t at = 0; at < size; at += STORE_PAGE)
		(void)fill_range(1, size, at, STORE_PAGE);
	read_epoch(OTHER);
	assert_in_range(store_present(f.store, 1, 0, size), PART - 3 * SIZE,
			PART);
	assert_int_equal(draft_put(1, 1, 2, 0, 6 * MIB, false), 0);
	assert_in_range(store_present(f.store, 1, 0, size), 3 * MIB, 6 * MIB);
	assert_true(is_kept(1));
}

static void a_huge_file_that_is_pinned_later_keeps_its_head(void **)
{
	const uint64_t size = 2 * CAPACITY;

	begin("lru");
	f.rules = m.rules[OTHER];
	for (uint64_t at = 0; at < CAPACITY - MIB; at += STORE_PAGE)
		assert_int_equal(fill_range(1, size, at, STORE_PAGE),
				 STORE_PAGE);
	store_set_rules(f.store, 1, &m.rules[FIRST]);
	read_epoch(OTHER);
	assert_in_range(store_present(f.store, 1, 0, size), PART - 2 * MIB,
			PART);
}

static void only_the_home_and_the_named_tiers_keep(void **)
{
	struct store_file_state st;

	begin("lru");
	read_file(FIRST, 0);
	assert_int_equal(store_file_state(f.store, id_of(FIRST, 0), &st), 0);
	assert_true(st.rules.kept);
	store_set_role(f.store, id_of(FIRST, 0), STORE_FORMER_PRIMARY);
	read_file(FIRST, 0);
	m.rules[SECOND].tiers = (uint8_t)(0xe & ~(1 << st.tier));
	read_file(SECOND, 0);
	assert_true(is_complete(id_of(SECOND, 0)));
	assert_int_equal(kept_total(), 0);
}

static void a_third_of_the_inodes_is_not_kept(void **)
{
	unsigned kept = 0;

	begin("lru");
	f.store->dirs->entry_limit = 90;
	f.rules = m.rules[FIRST];
	for (unsigned i = 0; i < 70; i++) {
		assert_int_equal(fill(id_of(FIRST, i), KIB), KIB);
		store_touch(f.store, id_of(FIRST, i));
		kept += is_kept(id_of(FIRST, i));
	}
	assert_int_equal(kept, 60);
	store_drop(f.store, id_of(FIRST, 0));
	store_touch(f.store, id_of(FIRST, 69));
	assert_true(is_kept(id_of(FIRST, 69)));
}

TEST_MAIN(TEST_WITH(histories_match_the_model),
	  TEST_WITH(a_third_of_the_inodes_is_not_kept),
	  TEST_WITH(the_same_files_are_kept_after_a_crash),
	  TEST_WITH(a_pin_that_has_outgrown_the_cache_can_become_partial),
	  TEST_WITH(a_huge_file_keeps_a_part_and_yields_its_tail),
	  TEST_WITH(a_huge_file_that_is_pinned_later_keeps_its_head),
	  TEST_WITH(only_the_home_and_the_named_tiers_keep))
