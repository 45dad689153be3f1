/* Tests the bounded table of a client's tickets. */

#include "lib/test.h"

#include "cluster/ticket_table.h"

enum { OPEN = 5000, LISTED = 500000, NOW = 100 };

static void add(struct ticket_table *t, uint64_t id, uint32_t keep_until_s)
{
	ticket_table_add(t, &(struct ticket){ id, TICKET_READ, ~id, false },
			 keep_until_s);
}

static void a_ticket_is_found_by_id_and_right(void **)
{
	struct ticket_table *t = ticket_table_new();

	ticket_table_add(t, &(struct ticket){ 1, TICKET_READ, 0, false }, NOW);
	assert_true(ticket_table_is_unused(t));
	ticket_table_add(t, &(struct ticket){ 1, TICKET_READ, 7, false }, NOW);
	assert_int_equal(ticket_table_get(t, TICKET_WRITE, 1, NOW), 0);
	ticket_table_add(t, &(struct ticket){ 1, TICKET_WRITE, 8, false }, NOW);
	ticket_table_add(t, &(struct ticket){ 1, TICKET_READ, 9, false }, NOW);
	assert_int_equal(ticket_table_get(t, TICKET_READ, 1, NOW), 9);
	assert_int_equal(ticket_table_get(t, TICKET_WRITE, 1, NOW), 8);
	assert_int_equal(ticket_table_get(t, TICKET_READ, 2, NOW), 0);
	ticket_table_put(t);
}

static void a_listing_does_not_evict_open_files(void **)
{
	struct ticket_table *t = ticket_table_new();
	uint64_t id, kept = 0;

	for (id = 1; id <= OPEN; id++) {
		add(t, id << 32 | 7, NOW);
		assert_true(ticket_table_get(t, TICKET_READ, id << 32 | 7,
					     NOW + 30));
		add(t, id << 32 | 7, NOW); /* listed again */
	}
	for (id = 1; id <= LISTED; id++)
		add(t, id, NOW + (uint32_t)(id / 50000));
	for (id = 1; id <= OPEN; id++)
		assert_int_equal(
			ticket_table_get(t, TICKET_READ, id << 32 | 7, 0),
			~(id << 32 | 7));
	for (id = 1; id <= LISTED; id++)
		kept += ticket_table_get(t, TICKET_READ, id, 0) == ~id;
	assert_int_equal(kept, 65536 - OPEN);
	ticket_table_put(t);
}

TEST_MAIN(cmocka_unit_test(a_ticket_is_found_by_id_and_right),
	  cmocka_unit_test(a_listing_does_not_evict_open_files))
