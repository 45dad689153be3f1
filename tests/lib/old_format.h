/*
 * Chooses the format in which a test's clusters and namespaces begin
 * (sim_master.h, disk_journal.h and tree.h).
 *
 * That is the newest one, as in a real new cluster.  A test about replaying old
 * records or about an upgrade begins with the oldest format instead, and raises
 * it as far as it needs.  A simulated leader migrates it to FORMAT_SERVED
 * before it serves.
 */
#pragma once

extern bool old_format;

struct old_format_fixture {
	int (*setup)(void **state), (*teardown)(void **state); /* or NULL */
};

int old_format_setup(void **state);
int old_format_teardown(void **state);

/* A cmocka test during which `old_format` is set. */
#define TEST_OLD_WITH(fn, setup, teardown)                 \
	cmocka_unit_test_prestate_setup_teardown(          \
		fn, old_format_setup, old_format_teardown, \
		(&(struct old_format_fixture){ setup, teardown }))
#define TEST_OLD(fn) TEST_OLD_WITH(fn, setup, teardown)
