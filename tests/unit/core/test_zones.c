/* Tests namespaces beyond 268 million entries and 32 GiB, by starting there. */

#include "writing_fixture.h"

#include "lib/skip_slots.h"

#define GIB           (UINT64_C(1) << 30)
#define LARGE_ARENA   (2 * GIB)
#define FILES_PER_DIR 1000
#define TWO_BILLION   (UINT32_C(1) << 31)

static int setup_large(void **)
{
	tree_open(&t, LARGE_ARENA);
	mount_at("/m", true, 0);
	return 0;
}

static int teardown_large(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

/* Adds /m/dDIR, with files that have names of 16 characters and an ETag. */
static void add_directory(unsigned dir)
{
	static char names[FILES_PER_DIR][64];
	const char *found[FILES_PER_DIR + 1] = { NULL };
	char name[32];

	snprintf(name, sizeof(name), "d%u/", dir);
	tree_learn(&t, "/m", false, false, 0, name);
	for (unsigned i = 0; i < FILES_PER_DIR; i++) {
		snprintf(names[i], sizeof(names[i]), "image%06u.JPEG=%032x:%u",
			 i, dir * FILES_PER_DIR + i, dir + i);
		found[i] = names[i];
	}
	snprintf(name, sizeof(name), "/m/d%u", dir);
	tree_learn_list(&t, name, true, true, 0, found);
}

static void check_directory(unsigned dir)
{
	char path[64], want[40], buf[VERSION_MAX];
	struct inode_view v;

	for (unsigned i = 0; i < FILES_PER_DIR; i++) {
		snprintf(path, sizeof(path), "/m/d%u/image%06u.JPEG", dir, i);
		snprintf(want, sizeof(want), "%032x", dir * FILES_PER_DIR + i);
		v = get(path);
		assert_int_equal(v.length, dir + i);
		assert_int_equal(version_text(v.version, buf).len, 32);
		assert_memory_equal(version_text(v.version, buf).ptr, want, 32);
	}
}

static uint32_t slot_of(const char *path)
{
	return (uint32_t)get(path).id;
}

/* Each directory straddles the end of a zone. */
static void files_in_every_zone_survive_a_restart(void **)
{
	static const unsigned zones[] = { 1, 2, 4, 5, 32, 62 };

	for (unsigned i = 0; i < ARRAY_SIZE(zones); i++) {
		skip_slots(t.ns, zones[i] * ZONE_SLOTS - FILES_PER_DIR / 2);
		add_directory(i);
	}
	assert_true(slot_of("/m/d4/image000999.JPEG") > TWO_BILLION);
	tree_reopen(&t, LARGE_ARENA);
	for (unsigned i = 0; i < ARRAY_SIZE(zones); i++)
		check_directory(i);
}

static void a_high_slot_takes_no_more_memory(void **)
{
	enum { DIRS = 300 };
	const void *image;
	size_t before;

	skip_slots(t.ns, TWO_BILLION);
	add_directory(0);
	before = namespace_image(t.ns, &image);
	for (unsigned dir = 1; dir <= DIRS; dir++)
		add_directory(dir);
	/* 8 bytes of the 100 are for the worker that caches the file. */
	assert_in_range((namespace_image(t.ns, &image) - before) /
				((size_t)DIRS * FILES_PER_DIR),
			60, 92);
}

/* Untouched extents stand in for the memory of two billion files. */
static void the_image_grows_beyond_32_gib(void **)
{
	const void *image;

	tree_close(&t);
	tree_open(&t, 200 * GIB);
	mount_at("/m", true, 0);
	skip_slots(t.ns, TWO_BILLION - ZONE_SLOTS);
	add_directory(0);
	t.ns->image->zones.n_extents += 160 * GIB / ARENA_EXTENT;
	skip_slots(t.ns, TWO_BILLION);
	for (unsigned dir = 1; dir < 20; dir++)
		add_directory(dir);
	assert_int_equal(namespace_open(&t.ns, t.arena, t.size,
					namespace_image(t.ns, &image), NULL),
			 0);
	assert_true((const char *)get("/m/d19").name.ptr >
		    (const char *)image + 160 * GIB);
	for (unsigned dir = 0; dir < 20; dir++)
		check_directory(dir);
}

/* The old slots stay in zone 0, so the upgrade moves nothing. */
static void a_full_namespace_of_0_2_0_grows_after_the_upgrade(void **)
{
	uint64_t id;

	skip_slots(t.ns, UNZONED_SLOTS_MAX - SEGMENT_SLOTS);
	for (unsigned dir = 0; dir < 4; dir++)
		add_directory(dir);
	id = get("/m/d3/image000007.JPEG").id;
	while (tree_has_space(t.ns, 0, 1))
		skip_slots(t.ns, t.ns->image->n_slots + 1);
	tree_learn(&t, "/m", false, false, -ENOSPC, "one-more");
	assert_int_equal(t.ns->image->zones.n_extents, 0);
	tree_reopen(&t, LARGE_ARENA);
	tree_finalize(&t, FORMAT_NEWEST);
	for (unsigned dir = 4; dir < 12; dir++)
		add_directory(dir);
	tree_reopen(&t, LARGE_ARENA);
	assert_true(slot_of("/m/d11") > UNZONED_SLOTS_MAX);
	assert_int_equal(get("/m/d3/image000007.JPEG").id, id);
	for (unsigned dir = 0; dir < 12; dir++)
		check_directory(dir);
}

static void the_last_slot_and_a_full_zone_refuse_new_files(void **)
{
	struct arena_state *zone;
	uint64_t used;

	skip_slots(t.ns, TWO_BILLION);
	add_directory(0);
	zone = &arena_zone(&t.ns->arena, slot_zone(t.ns, TWO_BILLION))->state;
	used = zone->used;
	zone->used = ARENA_ZONE_BYTES - ARENA_EXTENT;
	tree_learn(&t, "/m", false, false, -ENOSPC, "f");
	zone->used = used;
	tree_learn(&t, "/m", false, false, 0, "f");
	skip_slots(t.ns, SLOTS_MAX - 10);
	tree_learn(&t, "/m", false, false, -ENOSPC, "g");
}

static void a_file_moves_on_to_a_slot_in_another_zone(void **)
{
	uint64_t ino;

	tree_learn(&t, "/m", true, true, 0, "f=v1");
	ino = get("/m/f").ino;
	commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
	tree_finalize(&t, FORMAT_NEWEST);
	skip_slots(t.ns, TWO_BILLION);
	inode_at(t.ns, slot_of("/m/f"))->generation = UINT32_MAX;
	commit_as("/m/f", 2, WRITE_ASYNC_THROUGH, 0);
	assert_int_equal(slot_of("/m/f"), TWO_BILLION);
	assert_int_equal(get("/m/f").ino, ino);
}

static void assert_refused_with(uint32_t *word, uint32_t value)
{
	const uint32_t was = *word;
	struct namespace *ns;
	const void *image;
	const size_t len = namespace_image(t.ns, &image);

	*word = value;
	assert_int_equal(namespace_open(&ns, t.arena, t.size, len, NULL),
			 -EBADMSG);
	*word = was;
}

static void damaged_zones_are_refused(void **)
{
	struct image *im = t.ns->image;
	struct arena_zone *zone;

	skip_slots(t.ns, ZONE_SLOTS);
	add_directory(0);
	zone = arena_zone(&t.ns->arena, 1);
	assert_refused_with(&im->zones.n_extents, im->zones.n_extents + 1);
	assert_refused_with(&im->zones.header[0], 0);
	assert_refused_with(&im->zones.header[1], 0);
	assert_refused_with(&im->zones.header[1], im->zones.n_extents);
	assert_refused_with(&im->zoned_from, 1);
	assert_refused_with(&im->zoned_segments, UINT32_MAX);
	assert_refused_with(&zone->n_extents, UINT32_MAX);
	assert_refused_with(&zone->extent[0], im->zones.n_extents);
	assert_refused_with(slot_segment(t.ns, ZONE_SLOTS), UINT32_MAX);
}

#define TEST_LARGE(name) \
	cmocka_unit_test_setup_teardown(name, setup_large, teardown_large)

TEST_MAIN(TEST_LARGE(files_in_every_zone_survive_a_restart),
	  TEST_LARGE(a_high_slot_takes_no_more_memory),
	  TEST_LARGE(the_image_grows_beyond_32_gib),
	  TEST_OLD_WITH(a_full_namespace_of_0_2_0_grows_after_the_upgrade,
			setup_large, teardown_large),
	  TEST_LARGE(the_last_slot_and_a_full_zone_refuse_new_files),
	  TEST_OLD_WITH(a_file_moves_on_to_a_slot_in_another_zone, setup_large,
			teardown_large),
	  TEST_LARGE(damaged_zones_are_refused))
