#include "lib/test.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "lib/tree.h"
#include "master/leftovers/version_log.h"

static struct version_log versions;

static void apply_logged(struct tree *tree, struct journal_record *r, int want)
{
	version_log_applying(&versions, tree->ns, r);
	tree_apply(tree, r, want);
}

#define tree_apply apply_logged
#include "unit/core/writing_fixture.h"

static void apply(struct known *k, enum known_event event, const char *path,
		  const char *value)
{
	known_apply(k, event, 1, (schema_bytes){ path, strlen(path) },
		    (schema_bytes){ value, strlen(value) });
}

static void a_move_carries_the_latest_version(void **)
{
	struct known k = { .keeps_previous = true };
	const struct known_object *o;

	apply(&k, KNOWN_SEEN, "last/model", "1");
	apply(&k, KNOWN_WRITTEN, "last/model", "2");
	apply(&k, KNOWN_MOVED, "last", "old");
	o = known_find(&k, 1, "old/model", &(bool){ false });
	assert_memory_equal(o->seen.bytes, "2", 1);
	known_clear(&k);
}

static void a_replayed_reset_keeps_a_later_verdict(void **)
{
	const struct journal_record reset = { .type = JOURNAL_reset };
	struct version_log log = { .fd = memfd_create("versions", 0) };
	struct version_log next = { .fd = log.fd };
	struct known k = { 0 };

	tree_open(&t, TREE_ARENA);
	version_log_applying(&log, t.ns, &reset);
	assert_int_equal(version_log_foreign(&log, 1, "latest"), 0);
	version_log_load(&next, NULL);
	version_log_applying(&next, t.ns, &reset);
	version_log_load(&next, &k);
	assert_non_null(known_find(&k, 1, "", &(bool){ false }));
	known_clear(&k);
	free(log.frame);
	close(log.fd);
	tree_close(&t);
}

static void a_reused_directory_loads_linearly(void **)
{
	struct known k = { 0 };
	char path[32];

	for (unsigned i = 0; i < 30000; i++) {
		snprintf(path, sizeof(path), "tmp/%u", i);
		apply(&k, KNOWN_WRITTEN, path, "1");
		snprintf(path, sizeof(path), "step-%u", i);
		if (i % 100 == 99)
			apply(&k, KNOWN_MOVED, "tmp", path);
	}
	assert_in_range(k.objects.used, 30000, 61000);
	known_clear(&k);
}

static bool needs_nothing(void *, uint32_t, schema_bytes)
{
	return false;
}

static void import(void *into, enum known_event event, uint32_t mount,
		   schema_bytes path, schema_bytes value)
{
	known_apply(into, event, mount, path, value);
}

static void the_latest_witnesses_survive_a_compaction(void **)
{
	struct known k = { 0 }, compacted = { 0 };
	struct witnesses *w;

	for (const char *name = "abcdefghijjjj"; *name; name++)
		apply(&k, KNOWN_WITNESS, (char[]){ *name, 0 },
		      "0123456789abcdef");
	known_export(&k, &(struct known_export){ needs_nothing, import,
						 &compacted });
	w = &((struct known_mount *)map_get(&compacted.mounts, 1))->witnesses;
	assert_int_equal(w->n, WITNESSES_MAX);
	assert_string_equal(w->at[0].path, "c");
	assert_memory_equal(&w->at[0].tags, "0123456789abcdef", 16);

	w->proven_ns = 5;
	assert_true(witnesses_suspect(w, "older", 4));
	assert_null(witnesses_verdict(w));
	assert_false(witnesses_suspect(w, "as old", 5) ||
		     witnesses_suspect(w, "oldest", 1));
	assert_string_equal(witnesses_verdict(w), "as old");
	known_clear(&k);
	known_clear(&compacted);
}

static void each_mount_has_its_own_last_batch(void **)
{
	struct known k = { 0 }, compacted = { 0 };
	const struct known_object *o;

	apply(&k, KNOWN_WRITTEN, "weights", "1");
	known_apply(&k, KNOWN_SETTLED, 0, bytes(""), bytes(""));
	known_apply(&k, KNOWN_WRITTEN, 2, bytes("log"), bytes("1"));
	known_export(&k, &(struct known_export){ needs_nothing, import,
						 &compacted });
	o = known_find(&compacted, 1, "weights", &(bool){ false });
	assert_true(o && known_is_recent(o));
	apply(&compacted, KNOWN_WRITTEN, "next", "1");
	assert_false(known_is_recent(o));
	known_clear(&k);
	known_clear(&compacted);
}

static const struct known_object *find(const struct known *k, const char *path)
{
	const struct known_object *o =
		known_find(k, get("/m").mount, path, &(bool){ false });

	assert_non_null(o);
	return o;
}

static void one_pending_file_keeps_the_log_bounded(void **state)
{
	char dir[] = "/tmp/versions-XXXXXX", path[256];
	struct known k = { 0 };
	unsigned n = 0;

	version_log_open(&versions, mkdtemp(dir));
	setup(state);
	commit_as("/m/f", 1, WRITE_MUST_CACHE, 0);
	version_log_removing(&versions, get("/m").mount, bytes("f"));
	assert_int_equal(version_log_foreign(&versions, get("/m").mount, "x"),
			 0);
	/* It ends with a compaction. */
	for (uint64_t before = 0; n < 12000 || versions.size > before; n++) {
		before = versions.size;
		assert_in_range(before, 1, 3 << 20);
		snprintf(path, sizeof(path), "/m/d/%0240u", n);
		write_file(path, 1);
		persist_all();
	}
	close(versions.fd);
	free(versions.frame);
	free(versions.path);
	version_log_open(&versions, dir);
	version_log_load(&versions, &k);
	assert_memory_equal(find(&k, "f")->seen.bytes, "1", 1);
	assert_true(find(&k, "f")->is_present && find(&k, "f")->is_removing);
	assert_string_equal(find(&k, "")->foreign, "x");
	for (unsigned i = n - 1000; i < n; i++) {
		snprintf(path, sizeof(path), "d/%0240u", i);
		assert_true(known_is_recent(find(&k, path)));
	}
	known_clear(&k);
	close(versions.fd);
	assert_int_equal(unlink(versions.path) || rmdir(dir), 0);
	free(versions.path);
	teardown(state);
}

static void a_log_in_memory_works_in_slices(void **state)
{
	struct known k = { 0 };
	char path[32];
	size_t before;

	version_log_open_in_memory(&versions, "/nonexistent", &k);
	setup(state);
	commit_as("/m/f", 1, WRITE_MUST_CACHE, 0);
	for (unsigned i = 0; i < 12000; i++) {
		before = k.objects.used;
		snprintf(path, sizeof(path), "/m/d/%u", i);
		write_file(path, 1);
		persist_all();
		assert_in_range(before, 1, MIN(k.objects.used + 256, 6000));
	}
	assert_memory_equal(find(&k, "f")->seen.bytes, "1", 1);
	for (unsigned i = 11000; i < 12000; i++) {
		snprintf(path, sizeof(path), "d/%u", i);
		assert_true(known_is_recent(find(&k, path)));
	}
	before = k.objects.used;
	move("/m/d", "/m/e", 0);
	assert_in_range(k.objects.used, 1, before);
	persist_all();
	assert_true(find(&k, "e/11999")->is_present);
	known_clear(&k);
	version_log_close(&versions);
	teardown(state);
}

TEST_MAIN(TEST(a_log_in_memory_works_in_slices),
	  TEST(a_reused_directory_loads_linearly),
	  TEST(one_pending_file_keeps_the_log_bounded),
	  TEST(the_latest_witnesses_survive_a_compaction),
	  TEST(each_mount_has_its_own_last_batch),
	  TEST(a_move_carries_the_latest_version),
	  TEST(a_replayed_reset_keeps_a_later_verdict))
