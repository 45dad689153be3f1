/* Invalid manifests with valid checksums are in test_snapshot_diff.py. */

#include "lib/test.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "codec/text.h"
#include "lib/tempdir.h"
#include "manifest/sorter.h"

#define NO_OWNER .uid = UINT32_MAX, .gid = UINT32_MAX

static struct fixture {
	char *dir;
	struct text file, skipped, paths;
	struct manifest_sorter *sorter;
	struct manifest_info info;
	unsigned percent, reads;
	struct manifest *m;
	struct manifest_range need;
	struct err err;
	int rv;
} f;

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make() };
	return 0;
}

static int teardown(void **)
{
	manifest_sorter_free(f.sorter);
	manifest_free(f.m);
	text_close(&f.file);
	text_close(&f.skipped);
	text_close(&f.paths);
	tempdir_remove(f.dir);
	return 0;
}

static int on_write(void *, const void *bytes, size_t len, struct err *)
{
	text_addn(&f.file, bytes, len);
	return 0;
}

static void on_skipped(void *, const char *path, const char *)
{
	text_addf(&f.skipped, "%s ", path);
}

static int on_progress(void *, unsigned percent)
{
	assert_in_range(percent, f.percent, 99);
	f.percent = percent;
	return 0;
}

static void begin(size_t memory)
{
	manifest_sorter_free(f.sorter);
	text_clear(&f.file);
	f.percent = 0;
	f.sorter = manifest_sorter_new(&(struct manifest_sorter_options){
		.directory = f.dir,
		.memory = memory,
		.write = on_write,
		.skipped = on_skipped,
		.progress = on_progress,
	});
}

static void add(struct manifest_entry e)
{
	assert_int_equal(manifest_sorter_add(f.sorter, &e, &f.err), 0);
}

static void add_file(const char *path, uint64_t size)
{
	add((struct manifest_entry){ path, size, .mode = S_IFREG, NO_OWNER });
}

static void reopen(uint64_t size)
{
	manifest_free(f.m);
	f.m = manifest_new(size, 0);
	f.reads = 0;
}

static void finish(void)
{
	assert_int_equal(manifest_sorter_finish(f.sorter, "s3://bucket/images",
						&f.info, &f.err),
			 0);
	reopen(f.file.len);
}

static int supply(const struct manifest_range *r)
{
	f.reads++;
	assert_true(r->offset + r->len <= f.file.len);
	return manifest_supply(f.m, r, f.file.at + r->offset, r->len, &f.err);
}

/* Repeats a call of the reader until it has its bytes, and sets f.rv. */
#define READ(fn, ...)                                         \
	do                                                    \
		f.rv = fn(f.m, __VA_ARGS__, &f.need, &f.err); \
	while (f.rv == MANIFEST_NEED && !(f.rv = supply(&f.need)))

static const struct manifest_entry *find(const char *path)
{
	const struct manifest_entry *e = NULL;

	READ(manifest_find, path, &e);
	return e;
}

static size_t read_all(void)
{
	const struct manifest_entry *e;

	text_clear(&f.paths);
	for (size_t n = 0;; n++) {
		READ(manifest_next, &e);
		if (f.rv || !e)
			return n;
		text_addf(&f.paths, "%.20s%s ", e->path,
			  S_ISDIR(e->mode) ? "/" : "");
	}
}

static size_t count_children(const char *directory)
{
	char after[MANIFEST_PATH_MAX] = "";
	struct manifest_page page;
	size_t n = 0;

	do {
		READ(manifest_list, directory, after, &page);
		for (size_t i = 0; !f.rv && i < page.n; i++, n++) {
			const char *name = manifest_name(&page.entries[i]);

			assert_true(strcmp(after, name) < 0);
			snprintf(after, sizeof(after), "%s", name);
		}
	} while (!f.rv && page.more);
	return n;
}

static void make_sample(void)
{
	begin(1);
	add((struct manifest_entry){ "train/b\n\377", 0, 1, S_IFREG | 04640,
				     1000, 100, 3, .etag = "\0\1\2" });
	add((struct manifest_entry){ "train/a", 5ULL << 32, 1700000000123456789,
				     S_IFREG, NO_OWNER, 4, "\"e1\"",
				     .version_id = "v.1" });
	add((struct manifest_entry){ "latest", 7, 5, S_IFLNK | 0777, 1000, 100,
				     .target = "train/a" });
	add((struct manifest_entry){ "empty/", .mode = S_IFDIR, NO_OWNER });
	add((struct manifest_entry){ "", 4096, 0, S_IFDIR | 02750,
				     .gid = 100 });
	finish();
}

/* Users keep manifests and digests for years.  Never change the sample file. */
static void test_format_1_is_unchanged(void **)
{
	const char *top = getenv("top_srcdir");
	char *path = mem_printf("%s/tests/unit/manifest/format-1.manifest",
				top ? top : ".");
	FILE *file = fopen(path, "rbe");
	const struct manifest_entry *e;
	char golden[1024];

	assert_non_null(file);
	make_sample();
	assert_int_equal(fread(golden, 1, sizeof(golden), file), f.file.len);
	assert_memory_equal(golden, f.file.at, f.file.len);
	fclose(file);
	free(path);

	e = find("train/a");
	assert_true(e->size == 5ULL << 32 && e->uid == UINT32_MAX);
	assert_int_equal(e->mtime_ns, 1700000000123456789);
	assert_string_equal(e->version_id, "v.1");
	e = find("train/b\n\377");
	assert_true(e->mode == (S_IFREG | 0640) && e->gid == 100);
	assert_memory_equal(e->etag, "\0\1\2", 3);
	assert_string_equal(find("latest")->target, "train/a");
	assert_true(!find("/train") && !find("train/") && f.rv == -ENOENT);
	assert_true(!count_children("empty") && !f.rv);
	assert_true(!count_children("latest") && f.rv == -ENOTDIR);
	assert_true(!count_children("z") && f.rv == -ENOENT);
}

static void check_digest(unsigned n, int width, size_t memory, unsigned stride,
			 const char *digest)
{
	char path[MANIFEST_PATH_MAX];

	begin(memory);
	for (unsigned i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "%0*d/%0*d/%0*d/%0*u", width, 0,
			 width, 0, width, 0, width, i * stride % n);
		add_file(path, i * stride % n);
	}
	finish();
	assert_string_equal(f.info.digest, digest);
	assert_true(f.percent > 50);
	assert_true(read_all() == n + 4 && !f.rv);
	*strrchr(path, '/') = '\0';
	assert_int_equal(count_children(path), n);
}

/* The digests are those of tests/lib/manifest.py. */
static void test_digest_ignores_order_and_memory(void **)
{
	static const char two_levels[] = "783cd159f4bd27f8be6bae4693a8c426a3985"
					 "d66a9ea0d79a0c1507f78483aea";
	static const char three_levels[] = "d7cf553a0de8a0ad7e27ecc39c6259d0149"
					   "6826152812a556a222e6a480523d5";

	check_digest(5000, 6, 0, 1, two_levels);
	check_digest(5000, 6, 1, 4999, two_levels);
	check_digest(5000, 6, 100000, 1237, two_levels);
	check_digest(3000, 1000, 1 << 20, 1237, three_levels);
	/* Its 95 blocks do not fit into the cache, so each pass reads them. */
	assert_in_range(f.reads, 180, 200);
	assert_int_equal(rmdir(f.dir), 0); /* no temporary file has a name */
	assert_int_equal(mkdir(f.dir, 0700), 0);
}

/* The runs are long enough to release disk space during the merge. */
static void test_long_runs_survive(void **)
{
	char path[1024];

	begin(5 << 20);
	for (unsigned i = 0; i < 6000; i++) {
		snprintf(path, sizeof(path), "%-1000u", i * 1237 % 6000);
		add_file(path, 1);
	}
	finish();
	assert_true(read_all() == 6001 && !f.rv);
}

static void test_listing_skips_subtrees(void **)
{
	char path[32];

	begin(0);
	for (unsigned i = 0; i < 1023 * 16; i++) {
		snprintf(path, sizeof(path), "d%u/f%u", i / 16, i % 16);
		add_file(path, i);
	}
	finish();
	assert_int_equal(count_children(""), 1023);
	assert_int_equal(f.reads, 4); /* header, trailer, root and one leaf */
	assert_int_equal(find("d500/f3")->size, 8003);
	assert_null(find("d500/f33"));
	assert_int_equal(f.reads, 5);
	/* Some begin or end exactly with a block. */
	for (unsigned i = 0; i < 1023; i++) {
		snprintf(path, sizeof(path), "d%u", i);
		assert_int_equal(count_children(path), 16);
	}
}

static void test_clashes_and_unusable_names(void **)
{
	static const char *const files[] = { "a/hidden/x", "a.b/c/d", "a",
					     "a!",         "ab/c",    "ab/c",
					     "e//f",       "../g",    "/h",
					     "i/" };

	begin(1);
	add((struct manifest_entry){ "a", .mode = S_IFDIR });
	add((struct manifest_entry){ "a!", 7, 1, .mode = S_IFREG });
	add((struct manifest_entry){ "j/fifo", .mode = S_IFIFO });
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		add_file(files[i], 1);
	finish();
	read_all();
	assert_int_equal(f.rv, 0);
	assert_string_equal(f.paths.at,
			    "/ a a! a.b/ ab/ e/ i/ j/ a.b/c/ a.b/c/d ab/c ");
	assert_string_equal(f.skipped.at, "j/fifo e//f ../g /h i/ a/hidden/x ");
	assert_int_equal(find("a!")->size, 7);

	begin(1); /* An empty file does not hide a directory. */
	add((struct manifest_entry){ "c", .mode = S_IFDIR });
	for (const char *name = "aabcd"; *name; name++)
		add_file((char[]){ *name, 0 }, 0);
	add_file("a/x/y", 0);
	finish();
	read_all();
	assert_string_equal(f.paths.at, "/ a/ b c/ d a/x/ a/x/y ");

	begin(1);
	finish();
	assert_true(read_all() == 1 && !f.rv);
}

static void test_full_disk_names_the_fix(void **)
{
	const struct manifest_entry e = { "a", .mode = S_IFREG };
	struct rlimit old;

	begin(1);
	signal(SIGXFSZ, SIG_IGN);
	getrlimit(RLIMIT_FSIZE, &old);
	setrlimit(RLIMIT_FSIZE, &(struct rlimit){ 10000, old.rlim_max });
	for (unsigned i = 0; i < 10000 && !f.rv; i++)
		f.rv = manifest_sorter_add(f.sorter, &e, &f.err);
	setrlimit(RLIMIT_FSIZE, &old);
	assert_int_equal(f.rv, -EFBIG);
	assert_true(strstr(f.err.msg, f.dir) && strstr(f.err.msg, "TMPDIR"));
}

static void test_every_cut_and_edit_is_refused(void **)
{
	make_sample();
	for (size_t i = 0; i < f.file.len; i++) {
		reopen(i);
		assert_true(!read_all() && f.rv == -EBADMSG);
		assert_non_null(strstr(f.err.msg, i ? "truncated" : "empty"));

		reopen(f.file.len);
		f.file.at[i] ^= 1;
		assert_true(!read_all() && f.rv < 0);
		f.file.at[i] ^= 1; /* the same reader recovers */
		assert_true(read_all() == 6 && !f.rv);
	}
	text_addf(&f.file, "%5000s", "");
	reopen((256ULL << 30) + 1);
	assert_true(!read_all() && f.rv == -EFBIG);
}

static void test_ranges_may_arrive_twice(void **)
{
	const struct manifest_entry *e;
	struct manifest_range needs[3];

	make_sample();
	for (size_t n = 0; n < ARRAY_SIZE(needs); n++) {
		assert_int_equal(manifest_find(f.m, "", &e, &needs[n], NULL),
				 MANIFEST_NEED);
		assert_int_equal(supply(&needs[n]), 0);
		for (size_t i = 0; i <= n; i++)
			assert_int_equal(supply(&needs[i]), 0);
	}
	assert_int_equal(manifest_find(f.m, "train", &e, needs, NULL), 0);
}

TEST_MAIN(TEST_WITH(test_format_1_is_unchanged),
	  TEST_WITH(test_digest_ignores_order_and_memory),
	  TEST_WITH(test_long_runs_survive),
	  TEST_WITH(test_listing_skips_subtrees),
	  TEST_WITH(test_clashes_and_unusable_names),
	  TEST_WITH(test_full_disk_names_the_fix),
	  TEST_WITH(test_every_cut_and_edit_is_refused),
	  TEST_WITH(test_ranges_may_arrive_twice))
