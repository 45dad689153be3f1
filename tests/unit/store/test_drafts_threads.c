/*
 * Tests concurrent writes, reads and drops of drafts (files being written) that
 * share one log, on real disk threads.  The cache is small, so the drafts evict
 * cached files, including those made from earlier drafts.
 */

#include "draft_fixture.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "runtime/loop/loop_uv.h"
#include "store/drafts/draft_log.h"

enum { WRITERS = 6, DRAFTS = 120, EDITS = 3, LEN = 20000 };

/* The longest base that is certain to be shared, even if each edit is a
 * separate run. */
enum { LONGEST = RUNS_MAX * LEN };

/* The content of every draft is a prefix of these bytes. */
static char bytes[LONGEST + EDITS * LEN];

static struct writer {
	struct store_draft_req req, read;
	struct store_edit edit;
	char got[sizeof(bytes)];
	bool reading;
	bool waiting; /* for its read, before its next write */
} writers[WRITERS];

static unsigned n_drafts, n_busy, n_shared, n_read;

static void write_next(struct writer *w, uint64_t offset);
static void go_on(struct writer *w);

static void on_read(struct store_draft_req *req, int code)
{
	struct writer *w = container_of(req, struct writer, read);

	assert_true(code == -ENODATA ||
		    (!code && memcmp(req->buf, bytes, req->len) == 0));
	w->reading = false;
	n_read += !code;
	n_busy--;
	if (w->waiting)
		go_on(w);
}

/* Bases the new draft on the next writer's, if the store can share its log. */
static void begin_draft(struct writer *w)
{
	const uint64_t base = writers[(w - writers + 1) % WRITERS].req.draft;
	struct store_draft_start start = { .draft = ++n_drafts };
	struct store_draft_state st;

	if (n_drafts % 3 && store_draft_state(f.store, base, &st) &&
	    st.edit_seq < EDITS && st.length <= LONGEST && st.bytes < MIB) {
		start.base = base;
		start.base_seq = st.edit_seq;
		start.length = st.length;
		n_shared++;
	}
	assert_int_equal(store_draft_begin(f.store, &start, NULL), 0);
	w->req =
		(struct store_draft_req){ start.draft, &w->edit, .n_edits = 1 };
	write_next(w, start.length);
}

static void on_dropped(struct store_draft_req *req, int code)
{
	assert_int_equal(code, 0);
	if (n_drafts < DRAFTS)
		begin_draft(container_of(req, struct writer, req));
	else
		n_busy--;
}

static void on_written(struct store_draft_req *req, int code)
{
	struct writer *w = container_of(req, struct writer, req);

	assert_int_equal(code, 0);
	if (!w->reading) {
		w->read = (struct store_draft_req){ .draft = req->draft,
						    .edit_seq = req->edit_seq,
						    .buf = w->got,
						    .len = sizeof(w->got) };
		w->reading = true;
		n_busy++;
		store_draft_read(f.store, &w->read, on_read);
	}
	/* On a busy machine, every read could else come after its drop. */
	w->waiting = n_read == 0;
	if (!w->waiting)
		go_on(w);
}

static void go_on(struct writer *w)
{
	struct store_draft_req *req = &w->req;

	w->waiting = false;
	req->file = req->draft;
	if (req->edit_seq < EDITS)
		write_next(w, req->length);
	else
		store_draft_drop(f.store, req, on_dropped);
}

static void write_next(struct writer *w, uint64_t offset)
{
	w->edit =
		(struct store_edit){ STORE_WRITE, offset, LEN, bytes + offset };
	w->req.sync = ++w->req.first == EDITS;
	store_draft_write(f.store, &w->req, on_written);
}

static void begin_with_threads(void)
{
	workload_use_memory();
	f = (struct fixture){ .capacity = 8 * MIB,
			      .evictor = "lru",
			      .threads = 2,
			      .loop = loop_uv_new(),
			      .parent = tempdir_make() };
	f.dir = mem_printf("%s/cache", f.parent);
	store_start();
}

static void end_with_threads(void)
{
	script_drop_all();
	store_stop();
	loop_uv_free(f.loop);
	free(f.dir);
	tempdir_remove(f.parent);
}

static void drafts_that_share_a_log_do_not_interfere(void **)
{
	unsigned i, n_kept = 0;
	ssize_t n;

	begin_with_threads();
	for (i = 0; i < 8; i++)
		assert_int_equal(fill(1000 + i, MIB), MIB);
	pattern(1, 0, bytes, sizeof(bytes));
	for (n_busy = 0; n_busy < WRITERS; n_busy++)
		begin_draft(&writers[n_busy]);
	while (n_busy)
		loop_uv_run_once(f.loop);
	for (i = 1; i <= DRAFTS; i++) {
		n = read_into(writers->got, i, 0, sizeof(bytes));
		assert_true(n == -ENOENT ||
			    (n > 0 && !memcmp(writers->got, bytes, (size_t)n)));
		n_kept += n > 0;
	}
	print_message("%u drafts shared a log, %u were kept, %u reads\n",
		      n_shared, n_kept, n_read);
	assert_true(n_read > 0);
	end_with_threads();
}

static unsigned count_threads(void)
{
	DIR *tasks = opendir("/proc/self/task");
	unsigned n = 0;

	assert_non_null(tasks);
	while (readdir(tasks))
		n++;
	closedir(tasks);
	return n;
}

static void on_ended(struct store_draft_req *, int code)
{
	assert_int_equal(code, 0);
	n_busy--;
}

/* They fill three batches.  The pool starts a thread for each that it gets. */
static void many_closes_share_few_threads(void **)
{
	static struct store_draft_req closes[70];
	struct store_draft_state st;
	unsigned i, threads;

	begin_with_threads();
	for (i = 1; i <= ARRAY_SIZE(closes); i++)
		assert_int_equal(draft_put(i, 1, i, 0, 100, true), 0);
	threads = count_threads();
	for (n_busy = 0; n_busy < ARRAY_SIZE(closes); n_busy++) {
		closes[n_busy].draft = n_busy + 1;
		store_draft_close(f.store, &closes[n_busy], on_ended);
	}
	while (n_busy)
		loop_uv_run_once(f.loop);
	assert_in_range(count_threads(), 0, threads + 3);
	store_stop();
	store_start();
	for (i = 1; i <= ARRAY_SIZE(closes); i++)
		assert_true(store_draft_state(f.store, i, &st) && st.closed);
	end_with_threads();
}

static void many_small_drops_share_few_threads(void **)
{
	static struct store_draft_req drops[70];
	struct store_draft_state st;
	unsigned i, threads;

	begin_with_threads();
	for (i = 1; i <= ARRAY_SIZE(drops); i++)
		assert_int_equal(draft_put(i, 1, i, 0, 100, true), 0);
	threads = count_threads();
	for (n_busy = 0; n_busy < ARRAY_SIZE(drops); n_busy++) {
		drops[n_busy] = (struct store_draft_req){ .draft = n_busy + 1,
							  .edit_seq = 1,
							  .file = n_busy + 1 };
		store_draft_drop(f.store, &drops[n_busy], on_ended);
	}
	while (n_busy)
		loop_uv_run_once(f.loop);
	assert_in_range(count_threads(), 0, threads + 3);
	store_stop();
	store_start();
	for (i = 1; i <= ARRAY_SIZE(drops); i++) {
		assert_false(store_draft_state(f.store, i, &st));
		assert_int_equal(read_all(i, 100), 100);
	}
	end_with_threads();
}

TEST_MAIN(TEST(drafts_that_share_a_log_do_not_interfere),
	  TEST(many_closes_share_few_threads),
	  TEST(many_small_drops_share_few_threads))
