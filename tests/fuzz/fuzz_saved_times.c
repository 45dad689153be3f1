/* Fuzzes a master's file of server times, behind its checksum. */

#include <assert.h>
#include <stdlib.h>

#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "master/journal/saved_times.h"

/* Returns the number of times that the file has. */
static size_t try_file(const uint8_t *data, size_t size)
{
	struct saved_times s = { 0 };
	size_t n;

	saved_times_read(&s, scratch_write("server-times", data, size));
	n = s.by_id.used;
	assert(n <= size / (2 * sizeof(uint64_t)));
	saved_times_close(&s);
	return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	try_file(data, size);
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	static const struct {
		struct times_position position;
		uint64_t pairs[3][2];
	} file = { { "cluster", 7 }, { { 2, 1700000000 }, { 3, 1 } } };

	if (try_file((const uint8_t *)&file, sizeof(file)) != 2)
		abort();
	give("two times", (const uint8_t *)&file, sizeof(file));
}
