/*
 * Tests that a walk over the unpersisted entries misses none, even though it
 * spans several loop iterations.
 */

#include "persist_fixture.h"

#include <stdio.h>
#include <sys/stat.h>

#include "master/persist/ops/backlog_walk.h"

static void note_visit(void *missed, const struct backlog_view *b,
		       const struct inode_view *)
{
	if (*(uint64_t *)missed == b->ino)
		*(uint64_t *)missed = 0;
}

/* An entry is also queued like this when its upload is abandoned, or when it
 * has changed since its upload was scheduled. */
static void a_walk_finds_entries_queued_meanwhile(void **)
{
	const struct namespace *ns = master_namespace(f.master.master);
	struct backlog_walk walk = { 0 };
	uint64_t missed = 0;
	char path[32];
	unsigned i;

	create("d", S_IFDIR | 0755, false);
	persist("d");
	for (i = 0; i < WALK_SLICE + 100; i++) {
		snprintf(path, sizeof(path), "d/%u", i);
		create(path, S_IFREG | 0644, false);
		fake_ufs_hold(f.bucket, true);
	}
	run(10000);
	assert_false(backlog_walk(&walk, ns, note_visit, &missed));
	missed = create("d/late", S_IFREG | 0644, false);
	assert_true(backlog_walk(&walk, ns, note_visit, &missed));
	assert_int_equal(missed, 0);
}

TEST_MAIN(FLAT(a_walk_finds_entries_queued_meanwhile))
