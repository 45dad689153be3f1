/*
 * Fuzzes the index of a worker's cache directory, behind the checksums
 * (no_checksum.c).  The input is the index file, or the file `recency` beside
 * the index of the seed.  The store must open, unless it is another cluster's
 * or a newer release's, and must be able to read and drop what it lists.
 */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "lib/sim.h"
#include "runtime/report/log.h"
#include "store/store.h"
#include "store/tiers/medium.h"

/* The files of the seed.  Each has its first page cached. */
static const struct {
	uint64_t id, size;
	struct store_rules rules;
} files[] = {
	{ 1, 100, { .pinned = true } },
	{ 2, 3 * STORE_PAGE, { .group = 7, .quota = 1 << 30 } },
};

static struct loop *loop;
static struct store *store;
static char page[STORE_PAGE];

/* Enough to admit a file of any size, unless the store would refuse that. */
static uint64_t capacity(void)
{
	const int fd = open(scratch_dir(), O_RDONLY | O_CLOEXEC);
	const bool in_memory = medium_is_memory(fd);

	close(fd);
	return UINT64_C(1) << (in_memory ? 26 : 50);
}

static bool open_store(void)
{
	static const uint8_t cluster[16] = { 1 };
	const struct store_dir dir = { .path = scratch_dir(),
				       .capacity = capacity(),
				       .tier = TIER_SSD };
	const struct store_options o = { .dirs = &dir,
					 .n_dirs = 1,
					 .block_size = 1 << 20,
					 .cluster = cluster,
					 .evictor = "retain",
					 .loop = loop = sim_new(),
					 .draft_memory = 1 << 30 };
	struct err err;
	int rv;

	log_set_level(LOG_LEVEL_NONE);
	rv = store_open(&store, &o, &err);
	assert(rv == 0 || rv == -EEXIST || rv == -EPROTONOSUPPORT);
	if (rv)
		sim_free(loop);
	return rv == 0;
}

static void close_store(void)
{
	sim_run(loop, 0);
	store_close(store);
	sim_free(loop);
}

static void on_done(struct store_req *req, ssize_t result)
{
	assert(result <= (ssize_t)req->len);
}

/* Reads or fills the first page of a file. */
static void run(void (*verb)(struct store *, struct store_req *, store_done_fn),
		uint64_t id, uint64_t size, struct store_rules rules)
{
	struct store_req req = { .loop = loop,
				 .file = id,
				 .file_size = size,
				 .buf = page,
				 .len = size < STORE_PAGE ? size : STORE_PAGE,
				 .place = { { (uint32_t)id } },
				 .rules = rules };

	verb(store, &req, on_done);
	sim_run(loop, 0);
}

static void on_file(void *owner, uint64_t file, enum store_change)
{
	*(uint64_t *)owner = file;
}

static void try_file(uint64_t id)
{
	struct store_file_state state;
	uint32_t blocks[4];

	if (store_file_state(store, id, &state))
		return;
	assert(state.present <= state.size);
	store_whole_blocks(store, id, blocks, ARRAY_SIZE(blocks));
	store_touch(store, id);
	run(store_read, id, state.size, state.rules);
	store_drop(store, id);
}

/* Whether a record has a valid size of more than 64 GiB.  The table for such a
 * file is mostly untouched memory, but a sanitizer counts all of it. */
static bool has_large_file(const uint8_t *data, size_t size)
{
	static const uint32_t magic = 0x1ac4ed5e;
	enum { SIZE_AT = 32 };
	uint64_t length;

	for (size_t at = 0; at + SIZE_AT + sizeof(length) <= size; at++) {
		memcpy(&length, data + at + SIZE_AT, sizeof(length));
		if (memcmp(data + at, &magic, sizeof(magic)) == 0 &&
		    length >> 36 && length <= STORE_FILE_MAX)
			return true;
	}
	return false;
}

static void fill_seed_files(void)
{
	scratch_write("index", "", 0);
	open_store();
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		run(store_fill, files[i].id, files[i].size, files[i].rules);
}

static void write_input(const uint8_t *data, size_t size)
{
	const bool is_recency = size >= 8 && memcmp(data + 4, "rec1", 4) == 0;

	if (is_recency) {
		fill_seed_files();
		close_store();
	} else {
		scratch_write("index", data, size);
	}
	scratch_write("recency", data, is_recency ? size : 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint64_t last = 0;

	if (has_large_file(data, size))
		return 0;
	write_input(data, size);
	if (!open_store())
		return 0;
	store_list_files(store, on_file, &last);
	try_file(last);
	run(store_fill, 3, 1, files[1].rules);
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		try_file(files[i].id);
	close_store();
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	char *index = mem_printf("%s/index", scratch_dir());
	char *recency = mem_printf("%s/recency", scratch_dir());

	fill_seed_files();
	/* A storage may report any size, which the index must never get. */
	run(store_fill, 3, UINT64_C(1) << 60, files[0].rules);
	assert(!store_present(store, 3, 0, 1));
	close_store();
	open_store();
	assert(store_present(store, 1, 0, STORE_PAGE) == files[0].size);
	assert(store_present(store, 2, 0, STORE_PAGE) == STORE_PAGE);
	close_store();
	scratch_give_file(give, "two-files", index);
	fill_seed_files();
	close_store();
	scratch_give_file(give, "recency", recency);
	free(recency);
	free(index);
}
