/*
 * Tests the store's drafts (the bytes of files being written): their content,
 * their use of disk space and memory, their conversion to cached files, and the
 * detection of damage.
 */

#include "draft_fixture.h"

#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cluster_id.h"
#include "base/mem.h"
#include "lib/sim.h"
#include "runtime/report/log.h"
#include "store/disk.h"

static struct store_draft_state state_of(uint64_t draft)
{
	struct store_draft_state st;

	assert_true(store_draft_state(f.store, draft, &st));
	return st;
}

static uint64_t draft_bytes(void)
{
	struct store_draft_totals t;

	store_draft_totals(f.store, &t);
	return t.bytes;
}

static void drop(uint64_t draft, uint64_t edit_seq, uint64_t file)
{
	struct store_draft_req req = { .draft = draft,
				       .edit_seq = edit_seq,
				       .file = file,
				       .rules = f.rules };

	assert_int_equal(draft_do(store_draft_drop, &req), 0);
}

/* Writes a file sequentially, in edits that are not page-aligned.  Returns the
 * sequence number of the last edit. */
static uint64_t put_all(uint64_t draft, uint64_t file, uint64_t size)
{
	uint64_t edit_seq = 0, at, len;

	for (at = 0; at < size; at += len) {
		len = size - at < 300001 ? size - at : 300001;
		assert_int_equal(draft_put(draft, ++edit_seq, file, at, len,
					   at + len == size),
				 0);
	}
	return edit_seq;
}

static void restart(void)
{
	store_stop();
	store_start();
}

static void random_edits_match_the_model(void **)
{
	enum { STEPS = 120 };
	uint64_t seed;
	unsigned i;

	f.capacity = 1024 * MIB;
	for (seed = 0; seed < workload_share(12); seed++) {
		restart();
		script_make(seed, STEPS, (seed % 6 ? 2 : 11) * MIB + 77);
		for (i = 0; i < STEPS; i++) {
			assert_int_equal(script_step(i), 0);
			if (i % 50 == 49)
				restart();
			if (i % 30 == 29)
				script_check(i + 1, SCRIPT_ACKNOWLEDGED);
		}
		script_drop_all();
		for (i = 1; i < 64; i++)
			store_drop(f.store, i);
		script_free();
	}
}

static void holes_cost_nothing(void **)
{
	const uint64_t tib = UINT64_C(1) << 40;
	const struct store_edit edit = { STORE_RESIZE, tib, 0, NULL };
	char byte = 1;
	struct store_draft_req req = { 1, &edit, 1, 2, .sync = true };

	assert_int_equal(draft_put(1, 1, 1, 0, 10, false), 0);
	assert_int_equal(draft_do(store_draft_write, &req), 0);
	assert_int_equal(draft_put(1, 3, 1, tib / 2, 10, true), 0);
	restart();
	assert_true(disk_usage() < 100 * KIB);
	assert_int_equal(draft_compare(1, 3, 1, tib / 2, 10), 10);
	req = (struct store_draft_req){
		.draft = 1, .edit_seq = 3, .offset = 10, .buf = &byte, .len = 1
	};
	assert_int_equal(draft_do(store_draft_read, &req), 0);
	assert_int_equal(byte, 0);
	assert_int_equal(req.length, tib);
	assert_int_equal(req.hole, tib / 2 - 11);
}

static void earlier_contents_stay_readable_after_many_edits(void **)
{
	enum { CALLS = 2000, EACH = 100, LEN = 64, SIZE = 4 << 20 };
	char *bytes = mem_alloc(SIZE);
	struct store_edit edits[EACH];
	struct store_draft_req req = { 1, edits, EACH, .sync = true };
	uint64_t random = 1, at;
	unsigned i, k;

	pattern(1, 0, bytes, SIZE);
	req.edit_seq = put_all(1, 1, SIZE);
	for (i = 0; i < CALLS; i++) {
		for (k = 0; k < EACH; k++) {
			at = next_random(&random) % (SIZE - LEN);
			edits[k] = (struct store_edit){ STORE_WRITE, at, LEN,
							bytes + at };
		}
		req.first = req.edit_seq + 1;
		assert_int_equal(draft_do(store_draft_write, &req), 0);
	}
	restart();
	assert_int_equal(state_of(1).synced_seq, req.edit_seq);
	assert_int_equal(draft_compare(1, req.edit_seq, 1, 0, SIZE), SIZE);
	assert_int_equal(draft_compare(1, req.edit_seq / 2, 1, MIB, MIB), MIB);
	free(bytes);
}

/* Starts `times` drafts, each based on the previous one.  Returns how many of
 * them needed a copy of their base. */
static unsigned reopen(unsigned times, uint64_t length, size_t len,
		       bool appends)
{
	struct store_draft_start start = { .draft = 1, .base_seq = 1 };
	char *bytes = mem_alloc(length + (times + 1) * len);
	struct store_edit edit = { STORE_WRITE, 0, length, bytes };
	struct store_draft_req req = { 1, &edit, 1, 1, .sync = true };
	unsigned copies = 0;

	pattern(1, 0, bytes, length + (times + 1) * len);
	assert_int_equal(draft_put(1, 1, 1, 0, length, true), 0);
	while (times--) {
		start.base = start.draft++;
		start.length = length;
		req.draft = start.draft;
		edit = (struct store_edit){ STORE_WRITE, 0, length, bytes };
		if (store_draft_begin(f.store, &start, NULL)) {
			assert_int_equal(draft_do(store_draft_fill, &req), 0);
			copies++;
		}
		edit.offset = appends ? length : 0;
		edit.len = len;
		edit.bytes = bytes + edit.offset;
		assert_int_equal(draft_do(store_draft_write, &req), 0);
		length = req.length;
		drop(start.base, 1, 0);
		assert_true(draft_bytes() < 2 * length + 2 * MIB);
	}
	restart();
	assert_int_equal(draft_compare(req.draft, 1, 1, 0, length), length);
	drop(req.draft, 1, 0);
	assert_int_equal(draft_bytes(), 0);
	free(bytes);
	return copies;
}

static void a_local_base_is_not_copied(void **)
{
	assert_int_equal(reopen(1000, 100, 2000, true), 0);
}

static void overwritten_data_does_not_accumulate(void **)
{
	assert_in_range(reopen(200, MIB, 100 * KIB, false), 5, 12);
}

/* ---- conversion to cached files ---- */

static void a_file_written_in_order_is_renamed(void **)
{
	static const uint64_t sizes[] = { 1, 100000, 3 * MIB + 1 };
	struct stat before, after;
	uint64_t file, edit_seq, size;
	int fd;

	for (file = 1; file <= 3; file++) {
		size = sizes[file - 1];
		edit_seq = put_all(9, file, size);
		assert_int_equal(draft_put(9, edit_seq + 1, 8, size, 50, true),
				 0);
		assert_int_equal(stat(draft_path(9, file == 3), &before), 0);
		assert_true(store_draft_is_contiguous(f.store, 9, edit_seq));
		if (file == 3)
			assert_true(fill_range(3, size, MIB, STORE_PAGE) > 0);
		drop(9, edit_seq, file);
		fd = store_grant(f.store, file);
		assert_int_equal(fstat(fd, &after), 0);
		assert_int_equal(after.st_ino, before.st_ino);
		assert_int_equal(after.st_size, size);
		close(fd);
		store_release(f.store, file);
	}
	assert_int_equal(draft_bytes(), 0);
	store_crash();
	store_start();
	for (file = 1; file <= 3; file++)
		assert_int_equal(read_all(file, sizes[file - 1]),
				 sizes[file - 1]);
	assert_null(draft_path(9, false));
}

static void a_draft_is_cached_only_within_its_quota(void **)
{
	f.rules = (struct store_rules){ .group = 1, .quota = 3 * MIB };
	drop(1, put_all(1, 1, 2 * MIB), 1);
	drop(2, put_all(2, 2, 2 * MIB), 2);
	drop(3, put_all(3, 3, 4 * MIB), 3);
	assert_true(!is_complete(1) && is_complete(2) && !is_complete(3));
	assert_true(disk_usage() < 3 * MIB);
}

/* ---- free space ---- */

static void drafts_evict_and_are_not_evicted(void **)
{
	uint64_t file, edit_seq;

	f.capacity = 8 * MIB;
	restart();
	for (file = 10; file < 17; file++)
		assert_int_equal(fill(file, MIB), MIB);
	edit_seq = put_all(1, 1, 6 * MIB);
	assert_true(disk_usage() <= f.capacity);
	for (file = 20; file < 40; file++)
		assert_int_equal(fill(file, MIB), MIB);
	assert_true(disk_usage() <= f.capacity);
	f.capacity = 2 * MIB;
	f.block_size = MIB;
	restart();
	store_scrub(f.store, 0);
	sim_run(f.loop, 10000);
	assert_int_equal(draft_compare(1, edit_seq, 1, 0, 6 * MIB), 6 * MIB);
}

static bool write_never_fits(uint64_t draft, size_t n, size_t len)
{
	struct store_edit *edits = mem_array(n, sizeof(*edits));
	struct store_draft_req req = { draft, edits, n, .first = 2 };
	char *bytes = mem_alloc(len);

	while (n--)
		edits[n] = (struct store_edit){ STORE_WRITE, 0, len, bytes };
	assert_int_equal(draft_do(store_draft_write, &req), -ENOSPC);
	assert_int_equal(state_of(draft).edit_seq, 1);
	free(bytes);
	free(edits);
	return req.never_fits;
}

static void enospc_reports_whether_waiting_can_help(void **)
{
	f.capacity = 8 * MIB;
	restart();
	put_all(1, 1, 5 * MIB);
	put_all(2, 2, 10);
	assert_false(write_never_fits(2, 1, 4 * MIB));
	assert_true(write_never_fits(2, 1, 8 * MIB));
	drop(1, 0, 0);
	f.rules.pinned = true;
	assert_int_equal(fill(3, 5 * MIB), 5 * MIB);
	assert_true(write_never_fits(2, 1, 4 * MIB));
}

static int write_with_pins(uint64_t draft, uint64_t number, size_t len)
{
	char *bytes = mem_alloc(len);
	const struct store_edit edit = { STORE_WRITE, 0, len, bytes };
	struct store_draft_req req = { draft, &edit, 1, .first = number,
				       .evicts_pins = true };
	const int rv = draft_do(store_draft_write, &req);

	free(bytes);
	return rv;
}

static void pinned_files_go_last_and_newest_first(void **)
{
	uint64_t files[STORE_EVICTED_PINS];

	f.capacity = 8 * MIB + MIB / 2;
	restart();
	assert_int_equal(fill(1, MIB), MIB);
	f.rules.pinned = true;
	for (uint64_t file = 2; file <= 8; file++)
		assert_int_equal(fill(file, MIB), MIB);
	assert_int_equal(read_all(2, MIB), MIB);
	restart();
	store_set_eviction(f.store, 8, STORE_EVICTS_NEVER);
	put_all(1, 1, 10);
	assert_int_equal(write_with_pins(1, 2, MIB), 0);
	assert_false(is_complete(1));
	assert_int_equal(store_evicted_pins(f.store, files), 0);
	assert_int_equal(write_with_pins(1, 3, 2 * MIB), 0);
	for (uint64_t file = 2; file <= 8; file++)
		assert_int_equal(is_complete(file), file != 6 && file != 7);
	assert_int_equal(store_evicted_pins(f.store, files), 1);
	assert_int_equal(files[0], 6);
	/* Nothing goes for a write that fails anyway. */
	assert_int_equal(write_with_pins(1, 4, 5 * MIB), -ENOSPC);
	assert_true(is_complete(5));
	store_drop(f.store, 2);
	store_drop(f.store, 3);
	assert_int_equal(store_evicted_pins(f.store, files), 0);
}

static void start_with(const struct store_dir *dirs, unsigned n,
		       uint64_t memory)
{
	const struct store_options o = { .dirs = dirs,
					 .n_dirs = n,
					 .evictor = "lru",
					 .loop = f.loop,
					 .draft_memory = memory };

	store_stop();
	assert_int_equal(store_open(&f.store, &o, NULL), 0);
}

static void the_tables_respect_their_memory_limit(void **)
{
	const struct store_dir dir = { .path = f.dir, .capacity = f.capacity };
	uint64_t i;

	start_with(&dir, 1, 100 * KIB);
	for (i = 1; i < 800; i++)
		assert_int_equal(draft_put(1, i, 1, i, 1, false), 0);
	put_all(2, 2, 10);
	assert_false(write_never_fits(2, 500, 1));
	assert_true(write_never_fits(2, 1100, 1));
}

static void drafts_use_memory_only_without_a_disk(void **)
{
	char *fast = mem_printf("%s/fast", f.parent);
	const struct store_dir dirs[] = {
		{ .path = fast, .capacity = 64 * MIB, .tier = TIER_MEMORY },
		{ .path = f.dir, .capacity = MIB, .tier = TIER_HDD },
	};

	start_with(dirs, 2, 0);
	put_all(1, 1, 10);
	assert_non_null(draft_path(1, false));
	assert_int_equal(draft_put(2, 1, 2, 0, 2 * MIB, true), -ENOSPC);
	start_with(dirs, 1, 0);
	assert_int_equal(draft_put(2, 1, 2, 0, 2 * MIB, true), 0);
	free(fast);
}

static void drafts_are_hidden_from_another_cluster(void **)
{
	static const uint8_t other[16] = "another cluster";
	const uint8_t *ours = f.cluster;

	put_all(1, 1, 10);
	assert_true(store_bind(f.store, other));
	assert_int_equal(draft_compare(1, 1, 1, 0, 10), -ENODATA);
	put_all(1, 2, 20);
	f.cluster = NULL;
	restart();
	assert_int_equal(draft_compare(1, 1, 2, 0, 99), 20);
	assert_true(store_bind(f.store, ours));
	assert_int_equal(draft_compare(1, 1, 1, 0, 99), 10);
}

/* Binds the store to a cluster that was restored from its present one. */
static void restore_cluster(uint8_t random)
{
	uint8_t id[CLUSTER_ID_LEN] = { random };

	cluster_id_derive(id, store_cluster(f.store));
	assert_true(cluster_id_is_restored_from(id, store_cluster(f.store)));
	assert_false(cluster_id_is_restored_from(store_cluster(f.store), id));
	assert_true(store_bind(f.store, id));
	f.cluster = NULL;
}

static void inherited_drafts_stay_unless_fully_persisted(void **)
{
	enum { PERSISTED = 1, EDITED, UNKNOWN };
	const uint8_t *original = f.cluster;

	for (uint64_t draft = PERSISTED; draft <= UNKNOWN; draft++)
		put_all(draft, draft, 10);
	assert_int_equal(draft_put(EDITED, 2, EDITED, 10, 10, true), 0);
	restore_cluster(1);
	restore_cluster(2);
	restart();
	assert_true(state_of(EDITED).closed);
	assert_int_equal(draft_put(EDITED, 3, EDITED, 20, 10, true), -EIO);
	assert_int_equal(draft_compare(EDITED, 1, EDITED, 0, 99), 10);

	drop(PERSISTED, 1, 7);
	drop(EDITED, 1, 8);
	drop(UNKNOWN, 0, 0);
	assert_int_equal(store_present(f.store, 7, 0, 99), 10);
	assert_int_equal(draft_compare(UNKNOWN, 1, UNKNOWN, 0, 99), -ENODATA);
	assert_int_equal(draft_bytes(), 0);

	assert_true(store_bind(f.store, original));
	assert_int_equal(draft_compare(PERSISTED, 1, 1, 0, 99), -ENODATA);
	assert_int_equal(draft_compare(EDITED, 2, EDITED, 0, 99), 20);
	assert_int_equal(draft_compare(UNKNOWN, 1, UNKNOWN, 0, 99), 10);
}

/* ---- damage ---- */

static void corrupt_data_is_neither_served_nor_cached(void **)
{
	const uint64_t edit_seq = put_all(1, 1, MIB);

	flip_bit(draft_path(1, true), 200000);
	restart();
	assert_int_equal(draft_compare(1, edit_seq, 1, 0, 100), 100);
	assert_false(state_of(1).damaged);
	assert_int_equal(draft_compare(1, edit_seq, 1, 140000, 1), -EIO);
	assert_true(state_of(1).damaged);
	assert_int_equal(draft_compare(1, edit_seq, 1, MIB / 2, 100), 100);
	assert_int_equal(draft_put(1, edit_seq + 1, 1, MIB, 1, true), -EIO);
	drop(1, edit_seq, 1);
	assert_false(is_complete(1));
}

static void a_flipped_bit_in_a_log_is_detected(void **)
{
	struct store_draft_state known;
	unsigned refused = 0;
	char *path;
	struct stat st;
	ssize_t n;
	off_t at;

	for (at = 1; at <= 3; at++)
		assert_int_equal(draft_put(1, (uint64_t)at, 1,
					   (uint64_t)at * 10 - 10, 10, true),
				 0);
	path = mem_str(draft_path(1, false));
	assert_int_equal(stat(path, &st), 0);
	log_set_level(LOG_LEVEL_ERROR);
	for (at = 0; at < st.st_size; at += 13) {
		flip_bit(path, (uint64_t)at);
		restart();
		n = draft_compare(1, 3, 1, 0, 99);
		refused += n < 0;
		assert_true(n == 30 || !store_draft_state(f.store, 1, &known) ||
			    known.damaged);
		flip_bit(path, (uint64_t)at);
	}
	restart();
	assert_int_equal(draft_compare(1, 3, 1, 0, 99), 30);
	assert_true(refused > 30);
	free(path);
}

static void edits_after_a_torn_edit_never_reappear(void **)
{
	struct stat st;

	assert_int_equal(draft_put(1, 1, 1, 0, 10, true), 0);
	assert_int_equal(draft_put(1, 2, 2, 0, 10, false), 0);
	assert_int_equal(stat(draft_path(1, false), &st), 0);
	assert_int_equal(draft_put(1, 3, 2, 0, 10, false), 0);
	flip_bit(draft_path(1, false), (uint64_t)st.st_size - 1);
	restart();
	assert_int_equal(state_of(1).edit_seq, 1);
	assert_false(state_of(1).damaged);
	assert_int_equal(draft_put(1, 2, 1, 10, 10, false), 0);
	restart();
	assert_int_equal(state_of(1).edit_seq, 2);
	assert_int_equal(draft_compare(1, 2, 1, 0, 99), 20);
}

/* ---- joined drafts ---- */

enum { JOINED = 100, PARTS = 3 };

/* Drafts 1 to 3.  Pieces of the second cross the boundaries of regions, and the
 * third is stored in its log. */
static const uint64_t part_sizes[PARTS] = { MIB + 777, 2 * MIB, 5000 };

/* Links the first `n` of the parts, which are written first. */
static void join(unsigned n)
{
	struct store_draft_start start = {
		.draft = JOINED, .ino = JOINED, .edit_seq = 1, .base = 1
	};
	struct store_draft_req req = { .draft = JOINED };
	uint64_t seqs[PARTS];

	for (unsigned i = 0; i < PARTS; i++) {
		seqs[i] = put_all(i + 1, i + 1, part_sizes[i]);
		start.length += part_sizes[i];
	}
	start.base_seq = seqs[0];
	store_draft_begin_join(f.store, &start);
	for (unsigned i = 0; i < n; i++) {
		req.part = i + 1;
		req.part_seq = seqs[i];
		req.sync = i + 1 == PARTS;
		assert_int_equal(draft_do(store_draft_link, &req), 0);
	}
}

/* The caller frees the expected content. */
static char *joined_content(size_t *len)
{
	char *all = mem_alloc(4 * MIB);

	*len = 0;
	for (unsigned i = 0; i < PARTS; *len += part_sizes[i++])
		pattern(i + 1, 0, all + *len, part_sizes[i]);
	return all;
}

static void assert_joined(uint64_t edit_seq, const char *want, size_t len)
{
	struct store_draft_req req = { .draft = JOINED,
				       .edit_seq = edit_seq,
				       .buf = mem_alloc(len) };

	for (req.offset = 0; req.offset < len; req.offset += MIB / 2 + 1) {
		req.len = len;
		assert_int_equal(draft_do(store_draft_read, &req), 0);
		assert_int_equal(req.len, len - req.offset);
		assert_true(memcmp(req.buf, want + req.offset, req.len) == 0);
	}
	free(req.buf);
}

static size_t count_draft_files(void)
{
	char *all = mem_printf("%s/drafts-*/*", f.dir);
	glob_t found = { 0 };
	size_t n;

	glob(all, 0, NULL, &found);
	n = found.gl_pathc;
	globfree(&found);
	free(all);
	return n;
}

static void a_joined_draft_outlives_its_parts(void **)
{
	size_t len;
	char *want = joined_content(&len);

	join(PARTS);
	for (uint64_t part = 1; part <= PARTS; part++) {
		drop(part, state_of(part).edit_seq, part);
		/* Eviction could punch holes into the shared file. */
		assert_false(is_complete(part));
	}
	assert_joined(1, want, len);
	store_crash();
	store_start();
	assert_joined(1, want, len);
	assert_int_equal(state_of(JOINED).synced_seq, 1);
	assert_in_range(draft_bytes(), len, len + 64 * KIB);
	assert_false(store_draft_is_contiguous(f.store, JOINED, 1));
	drop(JOINED, 1, 0);
	assert_int_equal(count_draft_files(), 0);
	assert_int_equal(draft_bytes(), 0);
	free(want);
}

static void a_joined_draft_can_be_modified(void **)
{
	const uint64_t at = 3 * MIB - 200 * KIB; /* up to a region's end */
	size_t len;
	char *want = joined_content(&len);

	join(PARTS);
	assert_int_equal(draft_put(JOINED, 2, 9, at, 200 * KIB, true), 0);
	assert_joined(1, want, len);
	pattern(9, at, want + at, 200 * KIB);
	assert_joined(2, want, len);
	restart();
	assert_joined(2, want, len);
	free(want);
}

static void an_unfinished_join_leaves_nothing(void **)
{
	struct store_draft_req req = { .draft = JOINED,
				       .part = 4,
				       .part_seq = 1 };
	struct store_draft_state st;

	join(PARTS - 1);
	assert_int_equal(draft_put(4, 1, 4, 0, 10, false), 0); /* not synced */
	assert_int_equal(draft_do(store_draft_link, &req), -EXDEV);
	store_crash();
	store_start();
	assert_false(store_draft_state(f.store, JOINED, &st));
	assert_int_equal(draft_compare(2, state_of(2).edit_seq, 2, 0, 2 * MIB),
			 2 * MIB);
	for (uint64_t part = 1; part <= 4; part++)
		drop(part, 0, 0);
	assert_int_equal(count_draft_files(), 0);
}

static void nothing_is_joined_on_a_failed_disk(void **)
{
	struct store_draft_req req = { .draft = JOINED,
				       .part = PARTS,
				       .sync = true };

	join(PARTS - 1);
	req.part_seq = state_of(PARTS).edit_seq;
	dir_lost(f.store->dirs, &(struct err){ .code = -EIO, .msg = "failed" });
	assert_int_equal(draft_do(store_draft_link, &req), -EXDEV);
}

TEST_MAIN(TEST_WITH(random_edits_match_the_model),
	  TEST_WITH(a_joined_draft_outlives_its_parts),
	  TEST_WITH(a_joined_draft_can_be_modified),
	  TEST_WITH(an_unfinished_join_leaves_nothing),
	  TEST_WITH(nothing_is_joined_on_a_failed_disk),
	  TEST_WITH(holes_cost_nothing),
	  TEST_WITH(earlier_contents_stay_readable_after_many_edits),
	  TEST_WITH(a_local_base_is_not_copied),
	  TEST_WITH(overwritten_data_does_not_accumulate),
	  TEST_WITH(a_file_written_in_order_is_renamed),
	  TEST_WITH(a_draft_is_cached_only_within_its_quota),
	  TEST_WITH(drafts_evict_and_are_not_evicted),
	  TEST_WITH(enospc_reports_whether_waiting_can_help),
	  TEST_WITH(pinned_files_go_last_and_newest_first),
	  TEST_WITH(the_tables_respect_their_memory_limit),
	  TEST_WITH(drafts_use_memory_only_without_a_disk),
	  TEST_WITH(drafts_are_hidden_from_another_cluster),
	  TEST_WITH(inherited_drafts_stay_unless_fully_persisted),
	  TEST_WITH(corrupt_data_is_neither_served_nor_cached),
	  TEST_WITH(edits_after_a_torn_edit_never_reappear),
	  TEST_WITH(a_flipped_bit_in_a_log_is_detected))
