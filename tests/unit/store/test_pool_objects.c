/* Tests the pool's table of the latest keys. */

#include "store_fixture.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/pool/pool.h"
#include "store/pool/pool_objects.h"

enum { OBJECTS = 3000 }; /* more than the first table holds */

static struct pool_key key_of(unsigned object, unsigned version)
{
	char name[16];

	snprintf(name, sizeof(name), "%u", object);
	return pool_key_make(name, &version, sizeof(version), 1);
}

static void add(int pool, unsigned object, unsigned version)
{
	assert_int_equal(pool_add(pool, key_of(object, version), pool, "file"),
			 0);
}

static void the_table_grows_and_reuses_its_slots(void **)
{
	const int pool = open(f.parent, O_RDONLY | O_DIRECTORY);
	struct stat st;

	assert_int_equal(mknodat(pool, "file", S_IFREG | 0600, 0), 0);
	for (unsigned i = 0; i < 4 * OBJECTS; i++) {
		assert_false(pool_objects_has(pool, key_of(i, 0)));
		add(pool, i, 1);
		if (i < OBJECTS)
			continue;
		assert_true(pool_objects_has(pool, key_of(i - OBJECTS, 0)));
		pool_remove(pool, key_of(i - OBJECTS, 1));
	}
	assert_int_equal(fstatat(pool, POOL_OBJECTS, &st, 0), 0);
	assert_in_range(st.st_size, 1, 64 * OBJECTS);

	add(pool, 0, 1);
	add(pool, 0, 2);
	pool_remove(pool, key_of(0, 1));
	assert_true(pool_objects_has(pool, key_of(0, 0)));
	pool_remove(pool, key_of(0, 2));
	assert_false(pool_objects_has(pool, key_of(0, 0)));
	close(pool);
}

TEST_MAIN(cmocka_unit_test_setup_teardown(the_table_grows_and_reuses_its_slots,
					  setup, teardown))
