/*
 * A randomized test of write-back.  It changes a small tree while storage
 * requests fail or are slow, and while workers and the leader crash, hang or
 * are partitioned.  In the end, both the bucket and the namespace must have
 * exactly the files of a model, and no change may have met a conflict.
 *
 * PERSIST_SEEDS=FROM,TO runs other seeds.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "runtime/report/log.h"

enum { CHANGES = 150, ENTRIES = 2 * CHANGES, PATH = 200 };

static struct entry {
	char path[PATH];
	uint64_t content; /* 0: a directory */
	uint64_t ino;
} model[ENTRIES];
static size_t n_model;

static unsigned seed, dice;
static uint64_t last_content;

static unsigned draw(unsigned n)
{
	return (unsigned)rand_r(&dice) % n;
}

static size_t length_of(uint64_t content)
{
	return 8 + content % 100;
}

/* ---- the model ---- */

static bool is_at_or_below(const char *path, const char *dir)
{
	const size_t n = strlen(dir);

	return !strncmp(path, dir, n) && (!path[n] || path[n] == '/');
}

static struct entry *find(const char *path)
{
	size_t i;

	for (i = 0; i < n_model; i++)
		if (!strcmp(model[i].path, path))
			return &model[i];
	return NULL;
}

static struct entry *add(const char *path)
{
	model[n_model] = (struct entry){ 0 };
	snprintf(model[n_model].path, PATH, "%s", path);
	return &model[n_model++];
}

static void forget(const char *path)
{
	size_t i = n_model;

	while (i--)
		if (is_at_or_below(model[i].path, path))
			model[i] = model[--n_model];
}

static void rename_all(const char *from, const char *to)
{
	char path[PATH];
	size_t i;

	for (i = 0; i < n_model; i++) {
		if (!is_at_or_below(model[i].path, from))
			continue;
		assert_in_range(snprintf(path, PATH, "%s%s", to,
					 model[i].path + strlen(from)),
				1, PATH - 1);
		memcpy(model[i].path, path, PATH);
	}
}

/* Picks one of three names in an existing directory. */
static void any_path(char path[PATH])
{
	const struct entry *e;
	size_t len = 0;

	do {
		len += (size_t)snprintf(path + len, PATH - len, "%s%c",
					len ? "/" : "", 'a' + draw(3));
		e = find(path);
	} while (e && !e->content && len < 5 && draw(4));
}

/* ---- random events ---- */

static void rename_somewhere(const char *from)
{
	const bool is_file = find(from)->content;
	const struct entry *there;
	char to[PATH];

	any_path(to);
	there = find(to);
	if (is_at_or_below(to, from) || is_at_or_below(from, to))
		return;
	if (there && !(is_file && there->content && draw(3))) {
		exchange(from, to);
		rename_all(to, "?");
		rename_all(from, to);
		rename_all("?", from);
		return;
	}
	move(from, to);
	forget(to);
	rename_all(from, to);
}

static void change_something(void)
{
	const unsigned what = draw(10);
	char path[PATH];
	struct entry *e;

	any_path(path);
	e = find(path);
	if (!e && what < 4) {
		create(path, S_IFDIR | 0755, false);
		add(path);
	} else if (!e || (e->content && what < 3)) {
		if (!e) {
			e = add(path);
			e->ino = create(path, S_IFREG | 0644, true);
		}
		e->content = ++last_content;
		commit(e->ino, e->content, length_of(e->content),
		       1 + draw(BOTH), WRITE_ASYNC_THROUGH);
	} else if (what < 7) {
		rename_somewhere(path);
	} else if (what < 9) {
		take_away(path, e->content ? REMOVE_FILE : REMOVE_ALL);
		forget(path);
	} else {
		set_mode(path, draw(2) ? 0700 : 0750);
	}
}

/* Changes stay held for good if the job removes a LOST file, and some that it
 * makes beside one are undone.  test_steps.c and test_recover.c cover that. */
static void await_lost_files(void)
{
	for (unsigned i = 0; strstr(warnings(), "until a worker"); i++) {
		assert_true(i < 20);
		run(SOON_MS);
	}
}

static void break_something(void)
{
	const unsigned worker = draw(N_WORKERS);

	switch (draw(4)) {
	case 0:
		worker_crash(worker);
		run(draw(15000));
		worker_up(worker);
		break;
	case 1:
		master_again();
		break;
	case 2:
		sim_stop(worker_loop(worker));
		run(draw(25000));
		sim_continue(worker_loop(worker));
		break;
	default:
		sim_net_part(f.net, worker_loop(worker), f.master.loop, true);
		change_something();
		run(draw(25000));
		sim_net_part(f.net, worker_loop(worker), f.master.loop, false);
	}
	await_lost_files();
}

/* ---- final checks ---- */

static void check_bucket(void)
{
	const struct entry *e;
	char path[PATH];
	const char *name;
	size_t i, len;

	for (i = 0; (name = fake_ufs_path(f.bucket, i)); i++) {
		len = strlen(name);
		snprintf(path, PATH, "%.*s",
			 (int)(len - (name[len - 1] == '/')), name);
		if (!find(path))
			fail_msg("seed %u: %s is left", seed, name);
	}
	for (e = model; e < model + n_model; e++) {
		if (e->content && !bucket_has(e->path))
			fail_msg("seed %u: %s is missing", seed, e->path);
		if (e->content)
			assert_stored(e->path, e->content,
				      length_of(e->content));
	}
}

/* Lists a directory from the storage again, and returns its number of
 * entries. */
static size_t count_listed(const char *dir)
{
	char path[PATH + 3];

	snprintf(path, sizeof(path), "/m/%.*s", PATH - 1, dir);
	if (list_after(path, 0, 0, true))
		fail_msg("seed %u: %s: %s", seed, path, f.text);
	return f.n;
}

static void check_namespace(void)
{
	size_t i, n = count_listed("");

	for (i = 0; i < n_model; i++)
		if (!model[i].content)
			n += count_listed(model[i].path);
	if (n != n_model)
		fail_msg("seed %u: %zu entries, not %zu", seed, n, n_model);
}

/* A leader's warnings end with its term, but the log stays. */
static void check_log(void)
{
	char *lines = log_last_lines(0);
	const bool is_clean =
		!strstr(lines, "another writer") && !strstr(lines, "conflict");

	free(lines);
	if (!is_clean)
		fail_msg("seed %u: a conflict or a dropped removal", seed);
}

static void run_seed(void)
{
	const struct fake_ufs_faults faults = { .max_ms = 1 + draw(1500),
						.page = 2,
						.fail_per_million = 20000,
						.lose_per_million = 10000 };
	unsigned i;

	assert_int_equal(list("/m"), 0);
	fake_ufs_set(f.bucket, &faults);
	for (i = 0; i < CHANGES; i++) {
		change_something();
		if (draw(3) == 0)
			run(draw(4000));
		if (draw(10) == 0)
			persist_once("", false, 0);
		if (draw(25) == 0)
			break_something();
		check_log();
	}
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	persist("");
	check_bucket();
	run(30000);
	check_bucket();
	check_namespace();
	check_log();
	if (strstr(warnings(), "another writer"))
		fail_msg("seed %u: %s", seed, f.text);
}

static void run_seeds(void **state, unsigned first, unsigned last)
{
	for (seed = first; seed <= last; seed++) {
		dice = seed;
		n_model = 0;
		(seed % 2 ? setup_flat : setup_directories)(state);
		print_message("# seed %u\n", seed);
		run_seed();
		teardown_workers(state);
	}
}

static void the_bucket_converges_to_the_namespace(void **state)
{
	/* These have found faults. */
	static const unsigned more[] = { 27, 37, 43, 125, 404, 506, 556, 1018 };
	const char *given = getenv("PERSIST_SEEDS");
	unsigned first = 1, last = 8;
	char *comma;

	if (given) {
		first = (unsigned)strtoul(given, &comma, 10);
		last = *comma ? (unsigned)strtoul(comma + 1, NULL, 10) : first;
	}
	run_seeds(state, first, last);
	for (size_t i = 0; !given && i < ARRAY_SIZE(more); i++)
		run_seeds(state, more[i], more[i]);
}

TEST_MAIN(TEST(the_bucket_converges_to_the_namespace))
