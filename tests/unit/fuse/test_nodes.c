#include "lib/test.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/nodes/nodes.h"
#include "lib/sim.h"

enum { INO = 5 };

static int memory;
static struct loop *loop;
static struct open_files open;
static struct nodes t;

static int setup(void **state ATTR_UNUSED)
{
	memory = memfd_create("nodes", MFD_CLOEXEC);
	loop = sim_new();
	open_files_init(&open, loop, NULL, memory, 0);
	return nodes_init(&t, &open, memory);
}

static int teardown(void **state ATTR_UNUSED)
{
	nodes_close(&t);
	open_files_close(&open);
	sim_free(loop);
	close(memory);
	return 0;
}

/* Of the file `ino`; it is 100 bytes longer than the one before. */
static struct attr version(uint64_t ino, uint64_t number)
{
	return (struct attr){ .id = number << 32 | ino,
			      .ino = ino,
			      .length = 100 * number,
			      .mode = S_IFREG | 0644,
			      .mtime_ns = 1000 + number };
}

static struct node *meet(uint64_t number)
{
	const struct attr a = version(INO, number);

	return nodes_meet(&t, &a);
}

/* The file's first version is opened, and committed as the second. */
static struct node *written(uint64_t ino)
{
	const struct attr first = version(ino, 0), second = version(ino, 1);
	struct node *n = nodes_add(&t, first.id, &first);

	assert_non_null(n);
	nodes_bind(&t, n, true);
	nodes_move(&t, n, second.id, second.length);
	nodes_learn(&t, n, &second);
	return n;
}

static uint64_t open_node(const struct node *n)
{
	return open_files_add(&open, &(struct attr){ .id = n->s.id },
			      (struct backing){ 0 }, 0);
}

static void a_late_answer_takes_no_node_back(void **state ATTR_UNUSED)
{
	struct node *n = written(INO);

	assert_ptr_equal(meet(1), n);
	assert_ptr_equal(meet(0), n);
	assert_int_equal(node_attr(n).length, 100);
	assert_int_equal(node_attr(n).mtime_ns, 1001);
	assert_false(n->s.pages_old);
}

static void an_idle_node_takes_the_version_of_another_host(
	void **state ATTR_UNUSED)
{
	struct node *n = written(INO);

	assert_ptr_equal(meet(2), n);
	assert_true(n->s.pages_old);
	assert_int_equal(node_attr(n).length, 200);
	assert_ptr_equal(nodes_of_version(&t, version(INO, 2).id), n);
	assert_null(nodes_of_version(&t, version(INO, 1).id));
}

static void readers_keep_their_node_and_version(void **state ATTR_UNUSED)
{
	struct node *n = written(INO);

	open_node(n);
	assert_null(meet(2));
	assert_null(nodes_of_file(&t, INO));
	/* The id of the first version is that node's. */
	assert_ptr_equal(meet(0), n);
	assert_int_equal(node_attr(n).length, 100);
}

static void a_node_with_a_writer_stays_the_one_of_its_file(
	void **state ATTR_UNUSED)
{
	struct node *n = written(INO);

	open_node(n);
	n->s.memory = 1;
	n->s.edited = true;
	n->s.size = 7;
	assert_ptr_equal(meet(1), n);
	assert_ptr_equal(meet(2), n);
	assert_int_equal(n->s.version, version(INO, 1).id);
	assert_int_equal(node_attr(n).length, 7);
}

static void the_next_process_finds_what_was_saved(void **state ATTR_UNUSED)
{
	const struct attr a = version(6, 0);
	const uint64_t alias = nodes_add(&t, 0, &a)->s.id;

	written(INO)->s.size = 1; /* and is not saved */
	nodes_close(&t);
	assert_int_equal(nodes_init(&t, &open, memory), 0);
	assert_int_equal(node_attr(nodes_of_file(&t, INO)).length, 100);
	assert_int_equal(nodes_get(&t, alias)->s.version, a.id);
	assert_null(nodes_of_file(&t, 6));
	assert_int_not_equal(nodes_add(&t, 0, &a)->s.id, alias);
}

static void only_nodes_that_nobody_uses_make_room(void **state ATTR_UNUSED)
{
	uint64_t ino;

	open_node(written(2));
	written(3)->s.memory = 1;
	for (ino = 4; ino <= NODES_MAX + 2; ino++)
		written(ino);
	assert_non_null(nodes_of_file(&t, 2));
	assert_non_null(nodes_of_file(&t, 3));
	assert_null(nodes_of_file(&t, 4));
	assert_null(nodes_get(&t, 4));
	assert_non_null(nodes_of_file(&t, 5));
}

TEST_MAIN(TEST_WITH(a_late_answer_takes_no_node_back),
	  TEST_WITH(an_idle_node_takes_the_version_of_another_host),
	  TEST_WITH(readers_keep_their_node_and_version),
	  TEST_WITH(a_node_with_a_writer_stays_the_one_of_its_file),
	  TEST_WITH(the_next_process_finds_what_was_saved),
	  TEST_WITH(only_nodes_that_nobody_uses_make_room))
