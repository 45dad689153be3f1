/* Tests the permission checks for an existing file that CREATE opens. */

#include "lib/test.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/common/open_access.h"

enum { ANN = 4001, BOB = 4002, TEAM = 4100 };

static const uint32_t team = TEAM;
static const struct caller hidden = { .who = { .uid = BOB, .gid = BOB } };
static const struct caller member = { { BOB, BOB, &team, 1, { 0 } },
				      0,
				      true,
				      true };

static enum verdict opens(const struct caller *c, uint32_t mode, int flags)
{
	const struct attr file = { .mode = mode, .uid = ANN, .gid = TEAM };

	return caller_may_open(c, &file, (schema_bytes){ 0 }, flags);
}

static void groups_and_capabilities_count(void **)
{
	struct caller c = member;

	assert_int_equal(opens(&c, 0660, O_RDWR), VERDICT_ALLOWED);
	assert_int_equal(opens(&c, 0606, O_RDWR), VERDICT_DENIED);
	assert_int_equal(opens(&c, 0640, O_RDONLY | O_TRUNC), VERDICT_DENIED);
	c.capabilities = 1 << CAP_DAC_READ_SEARCH;
	assert_int_equal(opens(&c, 0600, O_RDONLY), VERDICT_ALLOWED);
	assert_int_equal(opens(&c, 0600, O_RDWR), VERDICT_DENIED);
	c.capabilities = 1 << CAP_DAC_OVERRIDE;
	assert_int_equal(opens(&c, 0600, O_RDWR), VERDICT_ALLOWED);
}

static void unknown_groups_are_not_guessed(void **)
{
	assert_int_equal(opens(&hidden, 0666, O_RDWR), VERDICT_ALLOWED);
	assert_int_equal(opens(&hidden, 0660, O_RDWR), VERDICT_UNKNOWN);
	assert_int_equal(opens(&hidden, 0606, O_RDWR), VERDICT_UNKNOWN);
}

static void a_thread_counts_only_with_the_ids_of_the_request(void **)
{
	struct caller c;

	caller_init(&c, getpid(), geteuid(), getegid());
	assert_true(c.groups_known && c.capabilities_known);
	assert_int_equal(c.who.n_groups, getgroups(0, NULL));
	caller_close(&c);
	caller_init(&c, getpid(), geteuid() + 1, getegid());
	assert_false(c.groups_known || c.capabilities_known || c.capabilities);
	caller_close(&c);
}

static enum verdict reuses(uint32_t dir_mode, uint32_t owner, int level)
{
	return caller_may_reuse(&member, &(struct attr){ .uid = owner },
				&(struct attr){ .mode = dir_mode }, level);
}

static void files_in_sticky_directories_are_protected(void **)
{
	assert_int_equal(reuses(01777, ANN, 0), VERDICT_ALLOWED);
	assert_int_equal(reuses(01777, ANN, 1), VERDICT_DENIED);
	assert_int_equal(reuses(01777, ANN, -1), VERDICT_UNKNOWN);
	assert_int_equal(reuses(01770, ANN, 1), VERDICT_ALLOWED);
	assert_int_equal(reuses(01770, ANN, 2), VERDICT_DENIED);
	assert_int_equal(reuses(00777, ANN, 2), VERDICT_ALLOWED);
	assert_int_equal(reuses(01777, BOB, 2), VERDICT_ALLOWED);
	assert_int_equal(reuses(01777, 0, 2), VERDICT_ALLOWED);
}

TEST_MAIN(TEST(groups_and_capabilities_count),
	  TEST(unknown_groups_are_not_guessed),
	  TEST(a_thread_counts_only_with_the_ids_of_the_request),
	  TEST(files_in_sticky_directories_are_protected))
