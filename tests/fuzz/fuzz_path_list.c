/*
 * Fuzzes the decoder of one part of a list of paths.  The paths of a valid part
 * must survive being encoded again.
 */

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "fuzz/fuzz.h"
#include "fuzz/seeds.h"
#include "wire/path_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static uint8_t packed[PATH_LIST_PART_BYTES];
	const schema_bytes part = { data, size };
	struct path_list_cursor in = { 0 }, out = { 0 }, back = { 0 };
	int left = path_list_count(part);

	assert(left > 0 || left == -EINVAL);
	for (; left > 0; left--) {
		assert(path_list_next(&in, part) == 1);
		assert(in.len >= 1 && in.len <= PATH_LIST_PATH_BYTES);
		if (!path_list_put(&out, packed,
				   (schema_bytes){ in.path, in.len }))
			return 0; /* the encoder leaves a few bytes unused */
		assert(path_list_next(&back,
				      (schema_bytes){ packed, out.at }) == 1);
		assert(back.len == in.len &&
		       memcmp(back.path, in.path, in.len) == 0);
	}
	assert(left < 0 || in.at == size);
	return 0;
}

static void give_paths(fuzz_seed_fn give, const char *name, size_t longest)
{
	static uint8_t packed[PATH_LIST_PART_BYTES];
	struct path_list_cursor c = { 0 };
	char path[PATH_LIST_PATH_BYTES];

	memset(path, '/', sizeof(path));
	for (size_t len = longest; len > 0; len /= 2) {
		path[len - 1] = 'a';
		assert(path_list_put(&c, packed, (schema_bytes){ path, len }));
	}
	give(name, packed, c.at);
}

void fuzz_seeds(fuzz_seed_fn give)
{
	give_paths(give, "short", 20);
	give_paths(give, "longest", PATH_LIST_PATH_BYTES);
}
