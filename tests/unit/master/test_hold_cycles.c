/*
 * Tests that held changes never wait for each other forever.  Each seed makes
 * random changes to a few names, with a slow storage and master restarts.
 */

#include "persist_fixture.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { NAMES = 24, STEPS = 500, SEEDS = 8 };

struct model_file {
	char path[24];
	uint64_t content; /* 0: the file does not exist */
	size_t length;
};

/* Keeps the name now and then, and always its unique prefix. */
static void name_anew(struct model_file *m, unsigned *seed)
{
	if (rand_r(seed) % 4)
		snprintf(strchr(m->path, '-'), 5, "-%u",
			 (unsigned)rand_r(seed) % 1000);
}

static void change_at_random(struct model_file *files, unsigned *seed)
{
	struct model_file *a = &files[rand_r(seed) % NAMES];
	struct model_file *b = &files[rand_r(seed) % NAMES];
	const int what = rand_r(seed) % 5;
	char temporary[24];

	if (!a->content || what < 2) {
		if (!a->content)
			name_anew(a, seed);
		if (!a->content && what)
			create_exclusively(a->path);
		a->content = 1 + (uint64_t)rand_r(seed);
		a->length = 1 + (size_t)rand_r(seed) % 2000;
		snprintf(temporary, sizeof(temporary), "d/t%u", *seed);
		write_file(what ? a->path : temporary, a->content, a->length,
			   FIRST);
		if (!what)
			move(temporary, a->path);
	} else if (what == 2 || a == b) {
		take_away(a->path, REMOVE_FILE);
		a->content = 0;
	} else {
		if (!b->content)
			name_anew(b, seed);
		move(a->path, b->path);
		b->content = a->content;
		b->length = a->length;
		a->content = 0;
	}
}

static void run_seed(unsigned seed)
{
	struct model_file files[NAMES] = { 0 };
	const unsigned number = seed;

	create("d", S_IFDIR | 0755, false);
	create("d/e", S_IFDIR | 0755, false);
	for (unsigned i = 0; i < NAMES; i++)
		snprintf(files[i].path, sizeof(files[i].path), "d/%sf%u-",
			 seed % 2 && i % 3 == 0 ? "e/" : "", i);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = 1, .max_ms = 50 });
	for (unsigned i = 0; i < STEPS; i++) {
		change_at_random(files, &seed);
		if (rand_r(&seed) % 300 == 0) {
			worker_crash(1);
			worker_up(1);
		}
		run((uint64_t)rand_r(&seed) % (20U << number % 4));
		if (rand_r(&seed) % 300 == 0)
			master_again();
	}
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	run(FENCED_MS);
	print_message("# seed %u\n", number);
	persist("");
	for (struct model_file *m = files; m < files + NAMES; m++)
		if (m->content)
			assert_stored(m->path, m->content, m->length);
		else
			assert_false(bucket_has(m->path));
}

static void random_changes_are_all_stored(void **state)
{
	const char *seeds = getenv("PERSIST_SEEDS");

	for (unsigned i = 1; i <= (seeds ? strtoul(seeds, NULL, 10) : SEEDS);
	     i++) {
		run_seed(i);
		teardown_workers(state);
		setup_flat(state);
	}
}

TEST_MAIN(FLAT(random_changes_are_all_stored))
