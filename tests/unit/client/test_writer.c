/*
 * Tests the file writer against a fake master and fake workers, including
 * worker failures, write conflicts between hosts, and kills of the writing
 * process.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/write/writer_memory.h"
#include "fake_drafts.h"
#include "lib/sim.h"

#define MIB (UINT64_C(1) << 20)

/* A writing process, and the content that its own edits should produce. */
struct host {
	struct loop *loop;
	struct client *client;
	struct writer *writer;
	void *memory;
	struct content model;
	struct writer_op op;
	ssize_t result;
	bool done, committed, merged;
};

static struct fake_cluster f;
static struct host a, b;
static uint8_t noise[2 * MIB];
static uint64_t seed;

static uint64_t below(uint64_t n)
{
	seed = seed * UINT64_C(6364136223846793005) + 1442695040888963407;
	return (seed >> 33) % n;
}

static void boot(struct host *h)
{
	static const char *const masters[] = { "unix:/0", NULL };
	const struct client_options o = { .masters = masters,
					  .identity = { .role = RPC_FUSE },
					  .host = "here" };

	h->loop = sim_new_beside(f.loop);
	sim_net_join(f.net, h->loop);
	h->client = client_new(h->loop, &o);
}

static void halt(struct host *h)
{
	client_close(h->client);
	sim_run(f.loop, 100);
	if (h->writer)
		writer_close(h->writer);
	h->writer = NULL;
	sim_run(f.loop, 100);
	sim_net_leave(f.net, h->loop);
	sim_free(h->loop);
}

static void open_file(struct host *h, bool anew)
{
	const struct attr attr = fake_attr(&f);

	h->writer = writer_new(h->client,
			       &(struct writer_options){ .memory = h->memory,
							 .attr = &attr,
							 .plan = &f.plan,
							 .anew = anew });
	h->model.len = 0;
	if (!anew)
		content_edit(&h->model,
			     &(struct edit){ .bytes = { f.content.bytes,
							f.content.len } });
}

static void close_file(struct host *h)
{
	writer_close(h->writer);
	h->writer = NULL;
}

/* Copies the memory first, so the old writer's cleanup does not affect it. */
static void kill_and_resume(struct host *h)
{
	void *left = mem_copy(h->memory, WRITER_MEMORY);

	sim_net_crash(f.net, h->loop);
	halt(h);
	free(h->memory);
	h->memory = left;
	boot(h);
	h->writer = writer_resume(h->client, h->memory);
	assert_non_null(h->writer);
}

static void on_done(struct writer_op *op, ssize_t result)
{
	struct host *h = container_of(op, struct host, op);

	h->done = true;
	h->result = result;
	h->committed = op->committed != NULL;
	h->merged = op->merged;
	if (op->committed) /* they would point into a freed reply */
		assert_int_equal(op->committed->applied.attrs.n, 0);
}

static void start(struct host *h, enum writer_verb verb, uint64_t offset,
		  uint64_t len, void *buf)
{
	h->op = (struct writer_op){ verb, offset, len, buf, .done = on_done };
	h->done = false;
	writer_run(h->writer, &h->op);
}

static ssize_t finish(struct host *h)
{
	for (int ms = 0; !h->done; ms++) {
		assert_true(ms < 200000);
		sim_run(f.loop, 1);
	}
	return h->result;
}

static ssize_t run(struct host *h, enum writer_verb verb, uint64_t offset,
		   uint64_t len, void *buf)
{
	start(h, verb, offset, len, buf);
	return finish(h);
}

static ssize_t commit(struct host *h)
{
	return run(h, WRITER_COMMIT, 0, 0, NULL);
}

static void edit(struct host *h, enum writer_verb verb, uint64_t offset,
		 uint64_t len)
{
	const bool writes = verb == WRITER_WRITE || verb == WRITER_APPEND;
	uint8_t *bytes = noise + below(MIB);
	const struct edit e = { writes                  ? EDIT_WRITE
				: verb == WRITER_RESIZE ? EDIT_RESIZE
							: EDIT_ZERO,
				offset,
				len,
				{ bytes, writes ? len : 0 } };

	assert_int_equal(run(h, verb, offset, len, bytes), writes ? len : 0);
	content_edit(&h->model, &e);
}

static void append(struct host *h, uint64_t len)
{
	uint64_t n;

	for (; len; len -= n) {
		n = len < MIB ? len : MIB;
		edit(h, WRITER_APPEND, h->model.len, n);
	}
}

static void put(struct host *h, enum writer_verb verb, uint64_t offset,
		const char *text)
{
	assert_int_equal(
		run(h, verb, offset, strlen(text), (void *)(uintptr_t)text),
		strlen(text));
}

static void assert_file_is(const void *bytes, size_t len)
{
	assert_int_equal(f.content.len, len);
	assert_true(!len || memcmp(f.content.bytes, bytes, len) == 0);
}

static void commit_model(struct host *h)
{
	assert_int_equal(commit(h), 0);
	assert_false(writer_is_dirty(h->writer));
	assert_file_is(h->model.bytes, h->model.len);
}

static int setup(void **)
{
	fake_cluster_init(&f, ++seed);
	for (size_t i = 0; !noise[0] && i < sizeof(noise); i++)
		noise[sizeof(noise) - 1 - i] = (uint8_t)(1 + below(255));
	a = (struct host){ .memory = mem_alloc(WRITER_MEMORY) };
	b = (struct host){ .memory = mem_alloc(WRITER_MEMORY) };
	boot(&a);
	boot(&b);
	return 0;
}

static int teardown(void **)
{
	halt(&a);
	halt(&b);
	free(a.memory);
	free(b.memory);
	free(a.model.bytes);
	free(b.model.bytes);
	fake_cluster_close(&f);
	return 0;
}

static void a_short_file_is_one_call_to_one_worker(void **)
{
	f.n_workers = 3;
	open_file(&a, true);
	for (int i = 0; i < 25; i++)
		append(&a, 4000);
	commit_model(&a);
	assert_true(a.committed);
	assert_int_equal(f.worker[0].writes, 1);
	assert_int_equal(f.worker[0].drafts->mark, 1);
	assert_int_equal(f.persists, 0);
	assert_int_equal(fake_open_drafts(&f), 1);
	close_file(&a);
	sim_run(f.loop, 100);
	assert_int_equal(fake_open_drafts(&f), 0);
}

static void sequential_writes_are_sent_in_whole_pages(void **)
{
	const struct fake_draft *d;
	uint64_t before;

	open_file(&a, true);
	append(&a, 1234);
	commit_model(&a);
	d = f.worker[0].drafts;
	before = d->mark;
	for (int i = 0; i < 9; i++)
		append(&a, 1000003);
	commit_model(&a);
	assert_in_range(d->mark - before, 17, 20);
	for (uint64_t i = before + 1; i < d->mark; i++)
		assert_int_equal(d->edits[i].offset % 4096, 0);
}

/* Later writes have reused its place in the writer's memory by then. */
static void a_late_retry_has_its_own_bytes(void **)
{
	unsigned before;

	f.worker[0].repeated = 3;
	open_file(&a, true);
	append(&a, 8 * MIB);
	commit_model(&a);
	before = f.worker[0].writes;
	sim_run(f.loop, 500);
	assert_true(f.worker[0].writes > before);
}

static void an_empty_file_needs_no_worker(void **)
{
	f.n_workers = 0;
	open_file(&a, true);
	commit_model(&a);
	assert_int_equal(f.n_commits, 1);
	commit_model(&a);
	assert_int_equal(f.n_commits, 1);
}

static void without_a_worker_a_commit_fails_and_can_be_made_later(void **)
{
	f.n_workers = 0;
	open_file(&a, true);
	append(&a, 10);
	assert_int_equal(commit(&a), -ETIMEDOUT);
	f.n_workers = 1;
	commit_model(&a);
}

/* The client has a worker set, which is empty. */
static void lose_the_leader_without_a_worker(void)
{
	f.n_workers = 0;
	a.client->cluster.o.leader_wait_ms = 900000;
	open_file(&a, true);
	append(&a, 10);
	start(&a, WRITER_COMMIT, 0, 0, NULL);
	sim_run(f.loop, 1000);
	fake_process_stop(&f.master);
	sim_run(f.loop, 100000);
	assert_false(a.done);
}

static void a_commit_waits_for_a_leader_that_has_a_worker(void **)
{
	lose_the_leader_without_a_worker();
	f.n_workers = 1;
	fake_process_start(&f.master);
	assert_int_equal(finish(&a), 0);
}

static void that_wait_can_be_hurried(void **)
{
	lose_the_leader_without_a_worker();
	writer_hurry(a.writer);
	sim_run(f.loop, 1000);
	assert_true(a.done);
	assert_int_equal(a.result, -ETIMEDOUT);
}

static void limits_are_refused_at_once(void **)
{
	f.plan.quota = 100;
	open_file(&a, true);
	assert_int_equal(run(&a, WRITER_WRITE, FILE_BYTES_MAX, 1, noise),
			 -EFBIG);
	assert_int_equal(run(&a, WRITER_RESIZE, UINT64_MAX, 0, NULL), -EFBIG);
	assert_int_equal(run(&a, WRITER_WRITE, 90, 11, noise), -EDQUOT);
	edit(&a, WRITER_WRITE, 90, 10);
	commit_model(&a);
}

static void a_full_worker_loses_no_accepted_data(void **)
{
	open_file(&a, true);
	append(&a, 8 * MIB);
	f.worker[0].refusal = -ENOSPC;
	while (run(&a, WRITER_APPEND, a.model.len, MIB, noise) > 0)
		content_edit(&a.model,
			     &(struct edit){ .offset = a.model.len,
					     .bytes = { noise, MIB } });
	assert_int_equal(a.result, -ENOSPC);
	assert_int_equal(commit(&a), -ENOSPC);
	f.worker[0].refusal = 0;
	commit_model(&a);
}

static void a_short_file_goes_to_another_worker(void **)
{
	f.n_workers = 2;
	fake_process_stop(&f.worker[0]);
	open_file(&a, true);
	append(&a, 2 * MIB);
	commit_model(&a);
	assert_non_null(f.worker[1].drafts);
}

static void a_worker_lost_during_a_write_is_replaced(void **)
{
	f.n_workers = 3;
	f.plan.durable = 2;
	open_file(&a, true);
	append(&a, 6 * MIB);
	fake_process_stop(&f.worker[0]);
	append(&a, 6 * MIB);
	commit_model(&a);
	assert_int_equal(f.sealed_on, 2);
	assert_int_equal(f.worker[1].copies + f.worker[2].copies, 1);
	assert_int_equal(f.persists, 0);
}

static void on_finished(void *owner)
{
	((struct host *)owner)->done = true;
}

static void exit_does_not_wait_for_a_hung_worker(void **)
{
	const uint64_t begin_ms = loop_now_ms(f.loop);

	f.n_workers = f.plan.durable = 2;
	sim_stop(f.worker[1].loop);
	open_file(&a, true);
	append(&a, 10);
	commit_model(&a);
	sim_run(f.loop, 100);
	close_file(&a);
	a.done = false;
	writers_finish(a.client, on_finished, &a);
	finish(&a);
	assert_in_range(loop_now_ms(f.loop) - begin_ms, 1000, 6000);
	assert_int_equal(fake_open_drafts(&f), 0);
	sim_continue(f.worker[1].loop);
}

static void with_too_few_workers_the_storage_is_waited_for(void **)
{
	f.plan.durable = 2;
	open_file(&a, true);
	append(&a, 100);
	commit_model(&a);
	assert_int_equal(f.sealed_on, 1);
	assert_int_equal(f.persists, 1);
}

static void a_storage_error_is_returned_and_the_wait_repeated(void **)
{
	f.plan.type = WRITE_CACHE_THROUGH;
	f.storage_fails = EACCES;
	open_file(&a, true);
	append(&a, 100);
	assert_int_equal(commit(&a), -EACCES);
	assert_true(a.committed);
	assert_non_null(strstr(a.op.err.msg, "no keys"));
	assert_true(writer_is_dirty(a.writer));
	f.storage_fails = 0;
	commit_model(&a);
	assert_int_equal(f.n_commits, 1);
}

static void a_commit_returns_only_errors_valid_for_a_write(void **)
{
	static const int told[][2] = {
		{ ENODATA, EIO }, { ECANCELED, EIO }, { ESTALE, EIO },
		{ ENOENT, EIO },  { ENOSPC, ENOSPC },
	};

	f.plan.type = WRITE_CACHE_THROUGH;
	open_file(&a, true);
	append(&a, 100);
	for (size_t i = 0; i < ARRAY_SIZE(told); i++) {
		f.storage_fails = told[i][0];
		assert_int_equal(commit(&a), -told[i][1]);
	}
}

static void bytes_that_are_lost_are_never_committed(void **)
{
	open_file(&a, true);
	append(&a, 8 * MIB);
	sim_run(f.loop, 100);
	fake_process_forget(&f.worker[0]);
	assert_int_equal(commit(&a), -EIO);
	assert_int_equal(run(&a, WRITER_WRITE, 0, 1, noise), -EIO);
	assert_int_equal(commit(&a), -EIO);
	assert_int_equal(f.n_commits, 0);
}

static void edits_still_in_memory_are_resent(void **)
{
	open_file(&a, true);
	append(&a, MIB);
	sim_run(f.loop, 100);
	fake_process_forget(&f.worker[0]);
	commit_model(&a);
}

static void a_commit_long_after_its_sync_syncs_again(void **)
{
	open_file(&a, true);
	append(&a, 100);
	commit_model(&a);
	append(&a, 100);
	fake_process_stop(&f.master);
	assert_int_equal(commit(&a), -ETIMEDOUT);
	sim_run(f.loop, DRAFT_SILENT_MS);
	fake_process_forget(&f.worker[0]);
	fake_process_start(&f.master);
	assert_int_equal(commit(&a), -EIO);
	assert_int_equal(f.n_commits, 1);
}

static void a_commit_that_the_master_has_forgotten_is_not_made_twice(void **)
{
	open_file(&a, true);
	append(&a, 10);
	f.forgetful = true;
	commit_model(&a); /* the unchanged version shows it was not applied */
	append(&a, 10);
	sim_net_set(f.net, &(struct sim_net_faults){ 3, 3, 0 });
	start(&a, WRITER_COMMIT, 0, 0, NULL);
	while (f.n_commits < 2)
		sim_run(f.loop, 1);
	kill_and_resume(&a);
	assert_int_equal(commit(&a), -EIO);
	f.forgetful = false;
	assert_int_equal(commit(&a), -EIO);
	assert_file_is(a.model.bytes, a.model.len);
}

/* The commit is resent with a base.  If it counted as an append, readers that
 * follow the file would keep their old pages. */
static void a_forgotten_replacement_is_no_append(void **)
{
	open_file(&a, false);
	append(&a, 10);
	commit_model(&a);
	assert_true(f.flags & COMMIT_EXTENDS);
	open_file(&b, true);
	append(&b, 20);
	f.forgetful = true;
	commit_model(&b);
	assert_false(f.flags & COMMIT_EXTENDS);
}

static void appends_of_two_hosts_follow_each_other(void **)
{
	open_file(&a, true);
	put(&a, WRITER_APPEND, 0, "0");
	assert_int_equal(commit(&a), 0);
	open_file(&b, false);
	put(&a, WRITER_APPEND, 1, "aa");
	put(&b, WRITER_APPEND, 1, "bbb");
	sim_run(f.loop, 100);
	assert_int_equal(commit(&a), 0);
	assert_int_equal(commit(&b), 0);
	assert_true(b.merged);
	assert_int_equal(writer_length(b.writer), 6);
	put(&a, WRITER_APPEND, 3, "A");
	assert_int_equal(commit(&a), 0);
	assert_file_is("0aabbbA", 7);
}

static void an_empty_new_file_keeps_another_hosts_commit(void **)
{
	const struct attr attr = fake_attr(&f);

	a.writer = writer_new(a.client,
			      &(struct writer_options){ .attr = &attr,
							.plan = &f.plan,
							.created = true });
	assert_true(writer_is_dirty(a.writer));
	open_file(&b, false);
	put(&b, WRITER_APPEND, 0, "b");
	assert_int_equal(commit(&b), 0);
	assert_int_equal(commit(&a), 0);
	assert_false(writer_is_dirty(a.writer));
	assert_file_is("b", 1);
}

/* The second host starts from a version that no longer exists. */
static void two_hosts_write_different_ranges(void **)
{
	char byte;

	open_file(&a, true);
	put(&a, WRITER_WRITE, 0, "..........");
	assert_int_equal(commit(&a), 0);
	open_file(&b, false);
	put(&a, WRITER_WRITE, 1, "aa");
	assert_int_equal(commit(&a), 0);
	put(&b, WRITER_WRITE, 8, "bbbb");
	put(&b, WRITER_WRITE, 4, "BB");
	assert_int_equal(run(&b, WRITER_ZERO, 5, 1, NULL), 0);
	assert_int_equal(run(&b, WRITER_RESIZE, 9, 0, NULL), 0);
	assert_int_equal(run(&b, WRITER_READ, 0, 1, &byte), -ESTALE);
	assert_int_equal(commit(&b), 0);
	assert_file_is(".aa.B\0..b", 9);
	assert_int_equal(run(&b, WRITER_READ, 1, 1, &byte), 1);
	assert_int_equal(byte, 'a');
}

static void a_merge_that_loses_its_base_is_no_removal(void **)
{
	open_file(&a, false);
	open_file(&b, false);
	put(&a, WRITER_APPEND, 0, "a");
	put(&b, WRITER_APPEND, 0, "b");
	assert_int_equal(commit(&a), 0);
	sim_net_set(f.net, &(struct sim_net_faults){ 3, 3, 0 });
	start(&b, WRITER_COMMIT, 0, 0, NULL);
	while (!f.worker[0].drafts->next)
		sim_run(f.loop, 1);
	f.worker[0].refusal = -ESTALE;
	assert_int_equal(finish(&b), -ESTALE);
	f.worker[0].refusal = 0;
	assert_int_equal(commit(&b), 0);
	assert_file_is("ab", 2);
}

static void a_merge_survives_rapidly_replaced_versions(void **)
{
	open_file(&a, false);
	open_file(&b, false);
	put(&a, WRITER_APPEND, 0, "a");
	put(&b, WRITER_APPEND, 0, "b");
	assert_int_equal(commit(&a), 0);
	sim_net_set(f.net, &(struct sim_net_faults){ 3, 3, 0 });
	start(&b, WRITER_COMMIT, 0, 0, NULL);
	for (int ms = 0; ms < 500; ms++) {
		f.version++;
		sim_run(f.loop, 1);
	}
	assert_int_equal(finish(&b), 0);
	assert_file_is("ab", 2);
}

static void a_removed_file_is_written_and_read_on(void **)
{
	char text[4] = "";

	open_file(&a, true);
	f.removed = true;
	put(&a, WRITER_WRITE, 0, "abc");
	assert_int_equal(commit(&a), 0);
	assert_false(a.committed);
	assert_int_equal(run(&a, WRITER_READ, 0, 100, text), 3);
	assert_string_equal(text, "abc");
}

static void a_file_that_its_storage_has_replaced_is_not_committed(void **)
{
	open_file(&a, false);
	open_file(&b, true);
	f.replaced = true;
	put(&a, WRITER_APPEND, 0, "abc");
	assert_int_equal(commit(&a), -ESTALE);
	assert_non_null(strstr(a.op.err.msg, "in its storage"));
	assert_int_equal(commit(&b), -ESTALE);
	put(&b, WRITER_WRITE, 0, "abc");
	assert_int_equal(commit(&b), -ESTALE);
}

static void count_done(struct writer_op *op, ssize_t result)
{
	assert_int_equal(result, op->len);
	a.result++;
}

static void writes_that_wait_keep_their_bytes_and_order(void **)
{
	static struct writer_op ops[12];
	static uint8_t buf[MIB];

	open_file(&a, true);
	for (size_t i = 0; i < ARRAY_SIZE(ops); i++) {
		memcpy(buf, noise + i, MIB);
		ops[i] = (struct writer_op){ WRITER_WRITE, i * 1000, MIB, buf,
					     .done = count_done };
		writer_run(a.writer, &ops[i]);
		content_edit(&a.model, &(struct edit){ .offset = i * 1000,
						       .bytes = { buf, MIB } });
	}
	assert_true(a.result < 4);
	commit_model(&a);
}

static void compare_some(struct host *h)
{
	static uint8_t buf[MIB];
	const uint64_t at = below(h->model.len + 1), len = below(MIB) + 1;
	const uint64_t n = len < h->model.len - at ? len : h->model.len - at;

	assert_int_equal(run(h, WRITER_READ, at, len, buf), n);
	assert_true(!n || memcmp(buf, h->model.bytes + at, n) == 0);
}

static void do_something(struct host *h)
{
	const uint64_t len = 1 + below(below(4) ? 5000 : MIB);
	const uint64_t at = below(3 * MIB);

	switch (below(16)) {
	case 0:
		edit(h, WRITER_RESIZE, below(4) ? at : 0, 0);
		break;
	case 1:
		edit(h, WRITER_ZERO, at, len);
		break;
	case 2:
		commit_model(h);
		break;
	case 3:
		compare_some(h);
		break;
	case 4:
		kill_and_resume(h);
		break;
	case 5: /* somewhere in a commit */
		start(h, WRITER_COMMIT, 0, 0, NULL);
		sim_run(f.loop, below(12));
		kill_and_resume(h);
		commit_model(h);
		break;
	case 8:
		assert_int_equal(run(h, WRITER_DRAIN, 0, 0, NULL), 0);
		memset((char *)h->memory + WRITER_HEAD, 0,
		       WRITER_MEMORY - WRITER_HEAD);
		break;
	case 6:
	case 7:
		append(h, len);
		break;
	default:
		edit(h, WRITER_WRITE, at, len);
	}
	assert_int_equal(writer_length(h->writer), h->model.len);
}

static void any_edits_survive_kills_and_cuts(void **)
{
	sim_net_set(f.net, &(struct sim_net_faults){ 1, 3, 20000 });
	f.n_workers = 3;
	for (unsigned round = 0; round < 12; round++) {
		f.plan.durable = 1 + round % 2;
		open_file(&a, !below(3));
		for (int i = 0; i < 60; i++)
			do_something(&a);
		commit_model(&a);
		close_file(&a);
	}
}

static void appends_of_hosts_that_are_killed_come_once_each(void **)
{
	struct host *const hosts[] = { &a, &b }, *h;
	unsigned seen[2] = { 0, 0 };
	uint8_t line[2];

	open_file(&a, false);
	open_file(&b, false);
	for (unsigned i = 0; i < 200; i++) {
		h = hosts[line[0] = (uint8_t)below(2)];
		line[1] = (uint8_t)seen[line[0]]++;
		assert_int_equal(run(h, WRITER_APPEND, writer_length(h->writer),
				     2, line),
				 2);
		start(h, WRITER_COMMIT, 0, 0, NULL);
		sim_run(f.loop, below(25));
		kill_and_resume(h);
		assert_int_equal(commit(h), 0);
		assert_int_equal(f.content.len, 2 * i + 2);
		assert_memory_equal(f.content.bytes + 2 * (size_t)i, line, 2);
	}
}

/* ---- a worker that is stopping ---- */

/* An idle writer learns of it from its next keep-alive. */
static void begin_to_stop(struct fake_process *p)
{
	p->stopping = f.unsynced_copies = true;
	sim_run(f.loop, DRAFT_OPEN_MS + 1000);
}

static void stop_for_good(struct fake_process *p)
{
	begin_to_stop(p);
	for (const struct fake_draft *d = p->drafts; d; d = d->next)
		assert_true(d->closed);
	fake_process_stop(p);
	fake_process_forget(p);
}

static void write_range(struct host *h, uint64_t offset, uint64_t mib)
{
	for (uint64_t i = 0; i < mib; i++)
		edit(h, WRITER_WRITE, offset + i * MIB, MIB);
}

static void drafts_leave_a_stopping_worker(void **)
{
	f.n_workers = 3;
	open_file(&a, true);
	append(&a, MIB);
	stop_for_good(&f.worker[0]);
	assert_int_equal(f.worker[1].copies, 0);
	append(&a, 8 * MIB);
	stop_for_good(&f.worker[1]);
	assert_int_equal(f.worker[2].copies, 1);
	append(&a, 10);
	commit_model(&a);
}

static void the_last_worker_keeps_its_drafts(void **)
{
	open_file(&a, true);
	append(&a, 8 * MIB);
	begin_to_stop(&f.worker[0]);
	append(&a, MIB);
	commit_model(&a);
}

static void a_replica_moves_to_a_worker_that_has_just_joined(void **)
{
	f.n_workers = f.plan.durable = 2;
	open_file(&a, true);
	append(&a, 10);
	commit_model(&a);
	f.n_workers = 3;
	f.worker[0].stopping = true;
	for (int i = 0; i < 5; i++) {
		append(&a, 10);
		commit_model(&a);
		assert_int_equal(f.sealed_on, 2);
	}
	stop_for_good(&f.worker[0]);
}

/* No worker could read the base of a new draft. */
static void a_removed_file_moves_with_its_content(void **)
{
	char text[4] = "";

	f.n_workers = 2;
	open_file(&a, true);
	put(&a, WRITER_WRITE, 0, "ab");
	assert_int_equal(commit(&a), 0);
	f.removed = true;
	f.version++;
	put(&a, WRITER_WRITE, 2, "c");
	stop_for_good(&f.worker[0]);
	assert_int_equal(run(&a, WRITER_READ, 0, 100, text), 3);
	assert_string_equal(text, "abc");
}

static void commit_with_other_host(void)
{
	open_file(&b, false);
	put(&b, WRITER_WRITE, 1, "b");
	assert_int_equal(commit(&b), 0);
	a.model.bytes[1] = 'b';
	commit_model(&a);
	assert_true(a.merged);
}

static void a_moved_draft_can_be_merged(void **)
{
	f.n_workers = 2;
	open_file(&a, false);
	write_range(&a, 100, 8);
	edit(&a, WRITER_WRITE, 50, 60);
	stop_for_good(&f.worker[0]);
	edit(&a, WRITER_WRITE, 10, 10);
	edit(&a, WRITER_RESIZE, 7 * MIB, 0);
	commit_with_other_host();
}

static void scattered_edits_move_after_their_commit(void **)
{
	f.n_workers = 2;
	open_file(&a, false);
	write_range(&a, 100, 4);
	write_range(&a, 5 * MIB, 4);
	begin_to_stop(&f.worker[0]);
	commit_with_other_host();
	stop_for_good(&f.worker[0]);
}

static void a_slow_copy_delays_a_writer_once(void **)
{
	uint64_t begin_ms;

	f.n_workers = 2;
	open_file(&a, true);
	append(&a, 8 * MIB);
	f.worker[1].holds_copies = true;
	begin_to_stop(&f.worker[0]);
	begin_ms = loop_now_ms(f.loop);
	for (int i = 0; i < 3; i++) {
		append(&a, MIB);
		commit_model(&a);
	}
	assert_in_range(loop_now_ms(f.loop) - begin_ms, 5000, 6000);
	assert_int_equal(f.worker[1].writes, 0);
}

static void a_failed_move_is_tried_again(void **)
{
	f.n_workers = 2;
	open_file(&a, true);
	append(&a, 8 * MIB);
	f.worker[1].holds_copies = true;
	begin_to_stop(&f.worker[0]);
	fake_process_stop(&f.worker[1]);
	sim_run(f.loop, 5000);
	f.worker[1].holds_copies = false;
	fake_process_start(&f.worker[1]);
	sim_run(f.loop, DRAFT_OPEN_MS);
	stop_for_good(&f.worker[0]);
	commit_model(&a);
}

static void any_edits_survive_moves_kills_and_cuts(void **)
{
	sim_net_set(f.net, &(struct sim_net_faults){ 1, 3, 20000 });
	f.n_workers = 3;
	f.unsynced_copies = true;
	for (unsigned round = 0; round < 12; round++) {
		f.plan.durable = 1 + round % 2;
		open_file(&a, !below(3));
		for (int i = 0; i < 60; i++) {
			f.worker[below(3)].stopping = !below(3);
			do_something(&a);
		}
		commit_model(&a);
		close_file(&a);
	}
	assert_true(f.worker[1].copies);
}

/* Opens the file under `auto`, with two workers that count as different hosts.
 */
static void open_with_optional_replica(void)
{
	f.n_workers = f.plan.wanted = 2;
	cluster_refresh(&a.client->cluster);
	sim_run(f.loop, 100);
	peer_set_get(&a.client->cluster.set, 2)->domain.host++;
	open_file(&a, true);
	append(&a, 8 * MIB);
	commit_model(&a);
	assert_int_equal(f.sealed_on, 2);
}

static void writes_one_replica_within(uint64_t ms)
{
	const uint64_t begin_ms = loop_now_ms(f.loop);

	for (int i = 0; i < 3; i++) {
		append(&a, 5 * MIB);
		commit_model(&a);
		assert_int_equal(f.sealed_on, 1);
	}
	assert_in_range(loop_now_ms(f.loop) - begin_ms, 0, ms);
	assert_int_equal(f.persists, 0);
}

static void a_replica_on_a_hung_disk_is_given_up(void **)
{
	open_with_optional_replica();
	f.worker[1].holds_writes = true;
	writes_one_replica_within(32000);
}

static void on_slow_disk_done(struct timer *)
{
	f.worker[1].holds_writes = false;
	sim_net_cut(f.net, a.client->loop, f.worker[1].loop); /* to resend */
}

static void a_replica_on_a_slow_disk_is_awaited(void **)
{
	struct timer slow;

	open_with_optional_replica();
	f.worker[1].holds_writes = true;
	list_init(&slow.link);
	loop_timer_start(f.loop, &slow, 25000, on_slow_disk_done);
	append(&a, MIB);
	commit_model(&a);
	loop_timer_stop(&slow);
	assert_int_equal(f.sealed_on, 2);
}

static void a_hung_disk_delays_a_large_file_no_longer(void **)
{
	open_with_optional_replica();
	const uint64_t begin_ms = loop_now_ms(f.loop);

	f.worker[1].holds_writes = true;
	append(&a, 8 * MIB);
	assert_in_range(loop_now_ms(f.loop) - begin_ms, 30000, 30500);
}

static void a_replica_on_a_full_disk_is_given_up(void **)
{
	open_with_optional_replica();
	f.worker[1].refusal = -ENOSPC;
	writes_one_replica_within(500);
}

static void a_writer_reads_past_a_hung_worker(void **)
{
	char got[3];

	open_with_optional_replica();
	put(&a, WRITER_WRITE, 0, "new");
	assert_int_equal(run(&a, WRITER_DRAIN, 0, 0, NULL), 0);
	sim_stop(f.worker[0].loop);
	assert_int_equal(run(&a, WRITER_READ, 0, 3, got), 3);
	assert_memory_equal(got, "new", 3);
	sim_continue(f.worker[0].loop);
}

static void the_only_replica_leaves_a_failing_disk(void **)
{
	f.n_workers = 2;
	f.unsynced_copies = true;
	open_file(&a, true);
	append(&a, 8 * MIB);
	f.worker[0].refusal = -EIO;
	writes_one_replica_within(500);
	assert_int_equal(f.worker[1].copies, 1);
}

TEST_MAIN(TEST_WITH(a_short_file_is_one_call_to_one_worker),
	  TEST_WITH(sequential_writes_are_sent_in_whole_pages),
	  TEST_WITH(an_empty_file_needs_no_worker),
	  TEST_WITH(without_a_worker_a_commit_fails_and_can_be_made_later),
	  TEST_WITH(a_commit_waits_for_a_leader_that_has_a_worker),
	  TEST_WITH(that_wait_can_be_hurried),
	  TEST_WITH(limits_are_refused_at_once),
	  TEST_WITH(a_full_worker_loses_no_accepted_data),
	  TEST_WITH(a_short_file_goes_to_another_worker),
	  TEST_WITH(a_worker_lost_during_a_write_is_replaced),
	  TEST_WITH(exit_does_not_wait_for_a_hung_worker),
	  TEST_WITH(with_too_few_workers_the_storage_is_waited_for),
	  TEST_WITH(a_storage_error_is_returned_and_the_wait_repeated),
	  TEST_WITH(a_commit_returns_only_errors_valid_for_a_write),
	  TEST_WITH(bytes_that_are_lost_are_never_committed),
	  TEST_WITH(edits_still_in_memory_are_resent),
	  TEST_WITH(a_commit_long_after_its_sync_syncs_again),
	  TEST_WITH(a_commit_that_the_master_has_forgotten_is_not_made_twice),
	  TEST_WITH(a_forgotten_replacement_is_no_append),
	  TEST_WITH(appends_of_two_hosts_follow_each_other),
	  TEST_WITH(an_empty_new_file_keeps_another_hosts_commit),
	  TEST_WITH(two_hosts_write_different_ranges),
	  TEST_WITH(a_merge_that_loses_its_base_is_no_removal),
	  TEST_WITH(a_merge_survives_rapidly_replaced_versions),
	  TEST_WITH(a_removed_file_is_written_and_read_on),
	  TEST_WITH(a_file_that_its_storage_has_replaced_is_not_committed),
	  TEST_WITH(writes_that_wait_keep_their_bytes_and_order),
	  TEST_WITH(any_edits_survive_kills_and_cuts),
	  TEST_WITH(appends_of_hosts_that_are_killed_come_once_each),
	  TEST_WITH(drafts_leave_a_stopping_worker),
	  TEST_WITH(the_last_worker_keeps_its_drafts),
	  TEST_WITH(a_replica_moves_to_a_worker_that_has_just_joined),
	  TEST_WITH(a_removed_file_moves_with_its_content),
	  TEST_WITH(a_moved_draft_can_be_merged),
	  TEST_WITH(scattered_edits_move_after_their_commit),
	  TEST_WITH(a_slow_copy_delays_a_writer_once),
	  TEST_WITH(a_failed_move_is_tried_again),
	  TEST_WITH(any_edits_survive_moves_kills_and_cuts),
	  TEST_WITH(a_replica_on_a_hung_disk_is_given_up),
	  TEST_WITH(a_replica_on_a_slow_disk_is_awaited),
	  TEST_WITH(a_hung_disk_delays_a_large_file_no_longer),
	  TEST_WITH(a_replica_on_a_full_disk_is_given_up),
	  TEST_WITH(a_late_retry_has_its_own_bytes),
	  TEST_WITH(a_writer_reads_past_a_hung_worker),
	  TEST_WITH(the_only_replica_leaves_a_failing_disk))
