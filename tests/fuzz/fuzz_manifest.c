/*
 * Fuzzes the reader of snapshot manifests.  Every hash is zero here, and the
 * size in the trailer is corrected, so that changed inputs reach the blocks.
 *
 * Each entry that comes out must be safe, and lookups and listings must agree
 * with the iteration.
 */

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "fuzz/fuzz.h"
#include "fuzz/seeds.h"
#include "manifest/format.h"

uint8_t *__wrap_SHA256(const uint8_t *bytes, size_t len, uint8_t *out);

uint8_t *__wrap_SHA256(const uint8_t *bytes, size_t len, uint8_t *out)
{
	(void)((const volatile uint8_t *)bytes)[len - 1];
	return memset(out, 0, MANIFEST_HASH_SIZE);
}

struct input {
	char *bytes;
	size_t size;
	struct manifest *m;
	struct manifest_range need;
	struct err err;
	int rv;
};

/* Whether the call that returned `rv` should be repeated. */
static bool supplied(struct input *in, int rv)
{
	void *range;

	in->rv = rv;
	if (rv != MANIFEST_NEED)
		return false;
	assert(in->need.len && in->need.len <= MANIFEST_RANGE_MAX);
	assert(in->need.offset + in->need.len <= in->size);
	range = mem_copy(in->bytes + in->need.offset, in->need.len);
	in->rv = manifest_supply(in->m, &in->need, range, in->need.len,
				 &in->err);
	free(range);
	return !in->rv;
}

static void check_safe(const struct manifest_entry *e)
{
	char *path = mem_printf("/%s/", e->path);

	assert(!*e->path || !strstr(path, "//"));
	assert(!strstr(path, "/../") && !strstr(path, "/./"));
	assert(S_ISREG(e->mode) || S_ISDIR(e->mode) || S_ISLNK(e->mode));
	assert(!(e->mode & 07000) && !strpbrk(e->version_id, "\r\n "));
	free(path);
}

static size_t count_children(struct input *in, const char *directory)
{
	char after[MANIFEST_PATH_MAX + 1] = "";
	struct manifest_page page = { .more = true };
	size_t n = 0;

	while (page.more) {
		while (supplied(in, manifest_list(in->m, directory, after,
						  &page, &in->need, &in->err)))
			;
		if (in->rv)
			break;
		assert(page.n || !page.more);
		for (size_t i = 0; i < page.n; i++, n++) {
			const char *name = manifest_name(&page.entries[i]);

			check_safe(&page.entries[i]);
			assert(strcmp(after, name) < 0);
			snprintf(after, sizeof(after), "%s", name);
		}
	}
	return n;
}

static int read_all(const void *data, size_t size)
{
	const size_t trailer = sizeof(struct manifest_trailer);
	const uint64_t stored_size = htole64(size);
	struct input in = { .bytes = mem_strn(data, size),
			    .size = size,
			    .m = manifest_new(size, 0) };
	char path[MANIFEST_PATH_MAX + 1] = "";
	const struct manifest_entry *e;
	size_t n = 0, listed = 0;

	if (size >= trailer)
		memcpy(in.bytes + size - trailer, &stored_size,
		       sizeof(stored_size));
	for (;; n++) {
		while (supplied(&in,
				manifest_next(in.m, &e, &in.need, &in.err)))
			;
		if (in.rv || !e)
			break;
		check_safe(e);
		assert(!n || manifest_compare(path, e->path) < 0);
		snprintf(path, sizeof(path), "%s", e->path);
		while (supplied(
			&in, manifest_find(in.m, path, &e, &in.need, &in.err)))
			;
		assert(!in.rv && strcmp(e->path, path) == 0);
		listed += count_children(&in, path);
	}
	assert(in.rv == -EBADMSG || in.rv == -EFBIG || in.rv == -ENOTSUP ||
	       (!in.rv && listed + 1 == n));
	manifest_free(in.m);
	free(in.bytes);
	return in.rv;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	read_all(size ? data : (const void *)"", size);
	return 0;
}

/* The writer would need a million entries for three levels. */
static void give_tree(fuzz_seed_fn give, const char *name, unsigned fanout)
{
	static const char header[] = MANIFEST_MAGIC "\1\0\0\0\6\0\0\0s3://b";
	static const struct manifest_entry entries[] = {
		{ .path = "", .mode = S_IFDIR | 0755 },
		{ .path = "a", .mode = S_IFDIR },
		{ .path = "l", .mode = S_IFLNK, .target = "a/f" },
		{ .path = "a/.d", .mode = S_IFDIR },
		{ .path = "a/e", .mode = S_IFDIR },
		{ .path = "a/f", .mode = S_IFREG, .etag = "e", .etag_len = 1 },
		{ .path = "a/g", .mode = S_IFREG, .version_id = "v" },
		{ .path = "a/.d/h", .mode = S_IFREG, .mtime_ns = UINT64_MAX },
	};
	struct manifest_trailer t = { .files = htole64(3),
				      .directories = htole64(4),
				      .links = htole64(1),
				      .versioned = htole64(1) };
	struct manifest_child blocks[ARRAY_SIZE(entries)] = { 0 };
	struct manifest_encoder c = { 0 };
	struct text out = { 0 };

	text_addn(&out, header, sizeof(header) - 1);
	for (unsigned level = 0, step = 1; step < ARRAY_SIZE(entries);
	     level++, step *= fanout) {
		for (unsigned i = 0; i < ARRAY_SIZE(entries); i += step) {
			const struct manifest_entry e =
				manifest_entry_filled(&entries[i]);
			const unsigned first = i - c.n * step;

			if (level)
				manifest_encode_child(&c, e.path, &blocks[i]);
			else
				manifest_encode_entry(&c, &e);
			if (c.n < fanout)
				continue;
			manifest_encode_block(&c, level);
			blocks[first].offset = out.len - (sizeof(header) - 1);
			blocks[first].len = (uint32_t)c.block.len;
			text_addn(&out, c.block.at, c.block.len);
		}
	}
	t.root_offset = htole64(blocks[0].offset);
	memcpy(t.magic, MANIFEST_END_MAGIC, sizeof(t.magic));
	text_addn(&out, &t, sizeof(t));
	assert(read_all(out.at, out.len) == 0);
	give(name, (const uint8_t *)out.at, out.len);
	manifest_encoder_close(&c);
	text_close(&out);
}

void fuzz_seeds(fuzz_seed_fn give)
{
	give_tree(give, "one-block", 8);
	give_tree(give, "three-levels", 2);
}
