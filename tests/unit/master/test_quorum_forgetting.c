/* Masters with different memory limits keep the same tree, while leaders forget
 * entries and crash. */
#include "quorum_fixture.h"

#include <stdio.h>
#include <string.h>

enum { FILES = 1000, DIRS_A_TERM = 50 };

static struct {
	struct loader_wait wait;
	bool done;
} listing;

static void on_listed(struct loader_wait *, int code, const struct err *)
{
	assert_int_equal(code, 0);
	listing.done = true;
}

/* Lists as for a gateway, and returns the number of entries. */
static uint32_t list_by(unsigned i, const char *path)
{
	const struct namespace *ns = journal_namespace(master(i)->journal);
	struct inode_view v;
	size_t rest;

	assert_int_equal(namespace_find(ns, path, strlen(path), &v, &rest), 0);
	listing.done = false;
	last_use_set(&master(i)->term->loader.use, v.id, USE_BEYOND_CENSUS);
	last_use_set(&master(i)->term->loader.use, v.id, USE_SUBDIRS_BY_ID);
	loader_list(&master(i)->term->loader, v.id, false, &listing.wait,
		    on_listed);
	for (int ms = 0; !listing.done; ms += 10) {
		assert_true(ms < 60000);
		sim_run(f.loop, 10);
	}
	return namespace_count_children(ns, v.id);
}

static void the_trees_stay_identical(void **)
{
	char path[256];
	unsigned i;

	for (int n = 0; n < MASTERS * DIRS_A_TERM * FILES; n++) {
		snprintf(path, sizeof(path), "%03d/%0100d", n / FILES,
			 n % FILES);
		fake_ufs_put(f.bucket, path, 1);
	}
	for (i = 0; i < MASTERS; i++) {
		sim_master_stop(&f.q.at[i]);
		f.q.at[i].memory_limit = (7 << 20) + (i << 19);
		f.q.at[i].checkpoint_bytes = 8 << 20;
		start(i);
		sim_run(f.loop, ELECT_MS);
	}
	i = wait_for_leader();
	assert_int_equal(mount_at("/m"), 0);
	list_by(i, "/m");
	for (int term = 0; term < MASTERS; term++) {
		for (int n = 0; n < DIRS_A_TERM; n++) {
			snprintf(path, sizeof(path), "/m/%03d",
				 term * DIRS_A_TERM + n);
			assert_int_equal(list_by(i, path), FILES);
		}
		assert_int_not_equal(master(i)->term->forgetter.forgotten, 0);
		sim_master_crash(&f.q.at[i]);
		wait_for_leader();
		start(i);
		i = wait_for_leader();
	}
	sim_run(f.loop, 2 * NEEDED_WARM_UP_MS);
	for (i = 0; i < MASTERS; i++) {
		wait_for_same(i);
		namespace_check(journal_namespace(master(i)->journal));
	}
}

TEST_MAIN(TEST_WITH(the_trees_stay_identical))
