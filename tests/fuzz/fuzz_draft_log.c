/*
 * Fuzzes the recovery of drafts, behind the checksums (no_checksum.c).  The
 * input is a draft's log.  The store must open, and every draft that it then
 * lists must be readable or reported as damaged.
 */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "lib/sim.h"
#include "runtime/report/log.h"
#include "store/drafts/drafts.h"

#define FOLDER    "drafts-1-01000000000000000000000000000000"
#define DATA_FILE FOLDER "/0000000000000001.0"
#define LOG_FILE  DATA_FILE ".0"

static struct loop *loop;
static struct store *store;
static int result;

static void open_store(void)
{
	static const uint8_t cluster[16] = { 1 };
	const struct store_dir dir = { .path = scratch_dir(),
				       .capacity = 1 << 26,
				       .tier = TIER_SSD };
	const struct store_options o = { .dirs = &dir,
					 .n_dirs = 1,
					 .block_size = 1 << 20,
					 .cluster = cluster,
					 .evictor = "lru",
					 .loop = loop = sim_new(),
					 .draft_memory = 1 << 30 };
	struct err err;

	log_set_level(LOG_LEVEL_NONE);
	if (store_open(&store, &o, &err))
		abort();
}

static void close_store(void)
{
	sim_run(loop, 0);
	store_close(store);
	sim_free(loop);
}

static void on_done(struct store_draft_req *, int code)
{
	result = code;
}

static int run(void (*verb)(struct store *, struct store_draft_req *,
			    store_draft_fn),
	       struct store_draft_req req)
{
	result = 1;
	verb(store, &req, on_done);
	sim_run(loop, 0);
	assert(result <= 0);
	return result;
}

static void try_read(uint64_t draft, uint64_t edit_seq, uint64_t offset)
{
	char buf[64];
	const int rv = run(store_draft_read,
			   (struct store_draft_req){ .draft = draft,
						     .edit_seq = edit_seq,
						     .offset = offset,
						     .buf = buf,
						     .len = sizeof(buf) });

	assert(rv == 0 || rv == -EIO);
}

static void try_draft(uint64_t draft)
{
	struct store_draft_start copy = { .draft = ~draft, .base = draft };
	struct store_draft_state state;
	struct store_edit edits[8];
	struct err err;

	assert(store_draft_state(store, draft, &state));
	try_read(draft, state.edit_seq, 0);
	try_read(draft, state.edit_seq, state.length / 2);
	for (uint64_t back = 0; back < 4; back++)
		store_draft_edits(store, draft, state.edit_seq - back, edits,
				  ARRAY_SIZE(edits));
	store_draft_is_contiguous(store, draft, state.edit_seq);
	copy.base_seq = state.edit_seq;
	copy.length = state.length;
	if (!store_draft_state(store, copy.draft, &state) &&
	    store_draft_begin(store, &copy, &err) >= 0)
		run(store_draft_abandon,
		    (struct store_draft_req){ .draft = copy.draft });
}

/* Returns the number of drafts. */
static size_t try_store(void)
{
	uint64_t *drafts;
	size_t n;

	open_store();
	n = store_list_drafts(store, &drafts);
	for (size_t i = 0; i < n; i++)
		try_draft(drafts[i]);
	free(drafts);
	close_store();
	return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *folder = mem_printf("%s/" FOLDER, scratch_dir());

	mkdir(folder, 0700);
	free(folder);
	scratch_write(DATA_FILE, "sequential", 10);
	scratch_write(LOG_FILE, data, size);
	try_store();
	return 0;
}

static void write_draft(struct store_draft_start start,
			const struct store_edit *edits, size_t n, bool sync)
{
	struct err err;

	if (store_draft_begin(store, &start, &err) ||
	    run(store_draft_write,
		(struct store_draft_req){ start.draft, edits, n, 1,
					  .sync = sync }))
		abort();
}

/* Two drafts that share a log.  The first has a data file. */
void fuzz_seeds(fuzz_seed_fn give)
{
	static const struct store_edit edits[] = {
		{ STORE_WRITE, 0, 10, "sequential" },
		{ STORE_WRITE, 2, 3, "abc" },
		{ STORE_ZERO, 4, 2, NULL },
	};
	char *log = mem_printf("%s/" LOG_FILE, scratch_dir());

	unlink(log);
	open_store();
	write_draft((struct store_draft_start){ .draft = 1, .ino = 5 }, edits,
		    1, false);
	write_draft((struct store_draft_start){ .draft = 2,
						.ino = 5,
						.length = 8,
						.base = 1,
						.base_seq = 1 },
		    edits + 1, 2, true);
	close_store();
	assert(try_store() == 2);
	scratch_give_file(give, "shared", log);
	free(log);
}
