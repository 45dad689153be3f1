/*
 * Tests a file that leaves its name during its upload, and returns unchanged.
 * In a storage without tags, that upload looks like the result of the second
 * put, which is abandoned before it has run.
 */

#include "persist_fixture.h"

#include "core/namespace/conditions/conflicts.h"

enum { REQUEST_MS = 20, SWEEP_MS = 8 * REQUEST_MS, LENGTH = 100 };

/* What takes the name while the file is away.  FORBIDDEN: nothing, and the
 * return requires that, as mv does. */
enum visitor { NO_VISITOR, MOVED_FILE, NEW_FILE, FORBIDDEN, VISITORS };
/* What happens to the file after its return. */
enum fate { OVERWRITTEN, REPLACED, REMOVED_AND_WRITTEN, FATES };

struct variant {
	unsigned away_ms, back_ms;
	enum visitor visitor;
	enum fate fate;
	bool fails_over;
};

static void await_write(void)
{
	for (unsigned ms = 0; !bucket()->writing; ms++) {
		assert_true(ms < 10 * SOON_MS);
		run(1);
	}
}

static void leave_and_return(const struct variant *v)
{
	write_file("a", 3, LENGTH, FIRST);
	await_write();
	move("a", "away");
	run(v->away_ms);
	if (v->visitor == MOVED_FILE)
		move("other", "a");
	else if (v->visitor == NEW_FILE)
		write_file("a", 4, LENGTH + 4, FIRST);
	if (v->visitor == FORBIDDEN)
		assert_int_equal(try_move_if("away", "a", 0), 0);
	else
		move("away", "a");
	write_file("sibling", 5, LENGTH + 5, FIRST);
	if (!v->back_ms)
		return;
	run(2 * REQUEST_MS);
	await_write();
	run(v->back_ms - REQUEST_MS);
}

static void write_last_version(enum fate fate)
{
	if (fate == REMOVED_AND_WRITTEN)
		take_away("a", REMOVE_FILE);
	write_file(fate == REPLACED ? "new" : "a", 6, LENGTH + 6, FIRST);
	if (fate == REPLACED)
		move("new", "a");
}

static void run_variant(const struct variant *v)
{
	write_file("a", 1, LENGTH + 1, FIRST);
	write_file("other", 2, LENGTH + 2, FIRST);
	persist("");
	leave_and_return(v);
	write_last_version(v->fate);
	if (v->fails_over)
		master_again();
	persist("");
	if (conflicts_count(master_namespace(f.master.master)))
		fail_msg("a conflict: away %u ms, back %u ms, visitor %d, "
			 "fate %d, failover %d",
			 v->away_ms, v->back_ms, v->visitor, v->fate,
			 v->fails_over);
	assert_int_equal(bucket()->staged, 0);
	assert_stored("a", 6, LENGTH + 6);
	assert_string_equal(bucket_paths(), v->visitor == MOVED_FILE
						    ? "a sibling "
						    : "a other sibling ");
}

static void sweep(bool fails_over)
{
	const struct fake_ufs_faults slow = { .min_ms = REQUEST_MS,
					      .max_ms = REQUEST_MS };
	struct variant v = { .fails_over = fails_over };

	fake_ufs_set(f.bucket, &slow);
	for (v.visitor = 0; v.visitor < VISITORS; v.visitor++)
		for (v.fate = 0; v.fate < FATES; v.fate++)
			for (unsigned ms = 0; ms <= SWEEP_MS;
			     ms += REQUEST_MS) {
				v.away_ms = 0;
				v.back_ms = ms;
				run_variant(&v);
				v.away_ms = ms;
				v.back_ms = 0;
				run_variant(&v);
			}
}

static void a_returning_file_causes_no_conflict(void **)
{
	sweep(false);
}

static void a_file_may_return_before_a_failover(void **)
{
	sweep(true);
}

#define EACH(name) FLAT(name), DIRS(name)

TEST_MAIN(EACH(a_returning_file_causes_no_conflict),
	  EACH(a_file_may_return_before_a_failover))
