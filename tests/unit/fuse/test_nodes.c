/* Tests the table of written nodes: binding, states, eviction and restarts. */
#include "lib/test.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/namespace/tree/tree.h"
#include "fuse/nodes/nodes.h"
#include "lib/sim.h"

enum { INO = 5 };

static int memory;
static struct loop *loop;
static struct open_files open;
static struct nodes t;

static int setup(void **)
{
	memory = memfd_create("nodes", MFD_CLOEXEC);
	loop = sim_new();
	open_files_init(&open, loop, NULL, memory, 0);
	return nodes_init(&t, &open, memory);
}

static int teardown(void **)
{
	nodes_close(&t);
	open_files_close(&open);
	sim_free(loop);
	close(memory);
	return 0;
}

/* A version of the file `ino`, 100 bytes longer than the previous version. */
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

	return nodes_resolve(&t, &a);
}

/* The file's first version is opened, and committed as the second. */
static struct node *written(uint64_t ino)
{
	const struct attr first = version(ino, 0), second = version(ino, 1);
	struct node *n = nodes_add(&t, first.id, &first);

	assert_non_null(n);
	nodes_bind(&t, n, true);
	nodes_move(&t, n, second.id, second.length);
	nodes_update(&t, n, &second);
	return n;
}

static uint64_t open_node(const struct node *n)
{
	return open_files_add(&open, &(struct attr){ .id = n->s.id },
			      (struct backing){ 0 }, 0);
}

static void a_late_reply_does_not_revert_a_node(void **)
{
	struct node *n = written(INO);

	assert_ptr_equal(meet(1), n);
	assert_ptr_equal(meet(0), n);
	assert_int_equal(node_attr(n).length, 100);
	assert_int_equal(node_attr(n).mtime_ns, 1001);
	assert_false(node_has_outdated_pages(n));
}

static void an_idle_node_takes_the_version_of_another_host(void **)
{
	struct node *n = written(INO);

	assert_ptr_equal(meet(2), n);
	assert_true(node_has_outdated_pages(n));
	assert_int_equal(node_attr(n).length, 200);
	assert_ptr_equal(nodes_of_version(&t, version(INO, 2).id), n);
	assert_null(nodes_of_version(&t, version(INO, 1).id));
}

static void readers_keep_their_node_and_version(void **)
{
	struct node *n = written(INO);

	open_node(n);
	assert_null(meet(2));
	assert_null(nodes_of_file(&t, INO));
	/* The id of the first version is that node's. */
	assert_ptr_equal(meet(0), n);
	assert_int_equal(node_attr(n).length, 100);
}

static void a_node_with_a_writer_stays_bound(void **)
{
	struct node *n = written(INO);

	open_node(n);
	n->s.memory = 1;
	node_set_content(n, NODE_DIRTY);
	n->s.size = 7;
	assert_ptr_equal(meet(1), n);
	assert_ptr_equal(meet(2), n);
	assert_int_equal(n->s.version, version(INO, 1).id);
	assert_int_equal(node_attr(n).length, 7);
}

static void the_next_process_finds_what_was_saved(void **)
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

static void no_file_has_the_id_of_an_alias(void **)
{
	const struct attr a = version(6, 0);

	assert_true((uint32_t)nodes_add(&t, 0, &a)->s.id >= SLOTS_MAX);
}

static struct node *after_restart(uint64_t id)
{
	nodes_close(&t);
	assert_int_equal(nodes_init(&t, &open, memory), 0);
	return nodes_get(&t, id);
}

static void states_survive_a_restart_except_invalidations(void **)
{
	struct node *n = written(INO);

	n->s.memory = 1;
	node_set_content(n, NODE_DIRTY);
	node_set_base(n, NODE_BASE_TRUNCATING);
	node_pages_event(n, PAGES_CONTENT_REPLACED);
	node_pages_event(n, PAGES_INVALIDATION_QUEUED);
	assert_int_equal(n->pages, NODE_PAGES_OUTDATED_INVALIDATING);
	nodes_save(&t, n);
	n = after_restart(INO);
	assert_int_equal(n->binding, NODE_BOUND);
	assert_int_equal(n->presence, NODE_LINKED);
	assert_int_equal(n->content, NODE_DIRTY);
	assert_int_equal(n->base, NODE_BASE_TRUNCATING);
	assert_int_equal(n->pages, NODE_PAGES_OUTDATED);

	node_set_base(n, NODE_BASE_EMPTY);
	node_mark_removed(n);
	node_pages_event(n, PAGES_DROPPED);
	nodes_save(&t, n);
	n = after_restart(INO);
	assert_int_equal(n->presence, NODE_REMOVED);
	assert_int_equal(n->base, NODE_BASE_EMPTY);
	assert_int_equal(n->pages, NODE_PAGES_VALID);
}

/* Release 0.2.0 stores six booleans from byte 96 of struct node_state on. */
static void the_flags_of_release_0_2_0_keep_their_meaning(void **)
{
	enum { BOUND, REMOVED, EDITED, ANEW, UNOPENED, PAGES_OLD, FLAGS };
	struct node n = { 0 };
	uint8_t *stored = (uint8_t *)&n.s + 96, old[FLAGS];

	for (unsigned bits = 0; bits < 1 << FLAGS; bits++) {
		for (unsigned i = 0; i < FLAGS; i++)
			stored[i] = old[i] = bits >> i & 1;
		node_decode_flags(&n);
		assert_int_equal(node_is_bound(&n), old[BOUND]);
		assert_int_equal(node_is_removed(&n), old[REMOVED]);
		assert_int_equal(node_is_dirty(&n), old[EDITED]);
		assert_int_equal(node_was_emptied(&n), old[ANEW]);
		assert_int_equal(node_has_outdated_pages(&n), old[PAGES_OLD]);
		old[UNOPENED] &= old[ANEW]; /* needs a truncation to discard */
		assert_int_equal(n.base == NODE_BASE_TRUNCATING, old[UNOPENED]);
		node_encode_flags(&n);
		assert_memory_equal(stored, old, FLAGS);
	}
}

static void only_unused_nodes_are_evicted(void **)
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

TEST_MAIN(TEST_WITH(a_late_reply_does_not_revert_a_node),
	  TEST_WITH(an_idle_node_takes_the_version_of_another_host),
	  TEST_WITH(readers_keep_their_node_and_version),
	  TEST_WITH(a_node_with_a_writer_stays_bound),
	  TEST_WITH(the_next_process_finds_what_was_saved),
	  TEST_WITH(no_file_has_the_id_of_an_alias),
	  TEST_WITH(states_survive_a_restart_except_invalidations),
	  TEST(the_flags_of_release_0_2_0_keep_their_meaning),
	  TEST_WITH(only_unused_nodes_are_evicted))
