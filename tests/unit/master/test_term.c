/* Tests a master that loses and regains leadership within one process. */

#include "jobs_fixture.h"

#include <errno.h>

#include "master/state/state.h"

#define END_MS 5000

static struct term_options options;

static void on_ended(void *owner)
{
	*(bool *)owner = true;
}

/* Ends the term as if another master had become the leader.  Returns when none
 * of the term's work is in flight. */
static void end_term(uint64_t drain_ms)
{
	struct master *m = f.master.master;
	struct term *t = m->term;
	bool ended = false;
	unsigned i;

	options = t->o;
	m->term = NULL;
	term_end(t, drain_ms, on_ended, &ended);
	assert_false(ended);
	if (!drain_ms)
		rpc_server_disconnect(m->server);
	for (i = 0; i < END_MS && !(ended && term_idle(t)); i++)
		sim_run(f.loop, 1);
	assert_true(ended);
	assert_true(term_idle(t));
	term_free(t);
	sim_run(f.loop, 1); /* clients see that their connections are gone */
}

static void begin_term(void)
{
	f.master.master->term = term_begin(&options);
}

static void a_job_resumes_in_the_next_term(void **)
{
	struct fake_worker *w = &f.workers[0];
	uint64_t job;

	worker_register(0);
	worker_register(1);
	wait_for(submit("load", "/data/0", false));
	assert_string_equal(f.state, "done");
	w->hold = true;
	job = submit("load", "/data", false);
	sim_run(f.loop, SECOND_MS);
	assert_in_range(w->n_held, 1, FILES - 1);

	end_term(0);
	w->hold = false;
	while (w->n_held)
		rpc_fail(w->held[--w->n_held], -EIO, "nobody hears it");
	begin_term();
	assert_int_equal(heartbeat(0, NULL, 0), 0);
	assert_true(w->register_again);
	worker_register(0);
	worker_register(1);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, FILES);
	assert_int_equal(f.done, FILES);
	assert_int_equal(w->has.used + f.workers[1].has.used, FILES);
}

static void begin_stat(const char *path)
{
	const struct stat_request req = { .path = bytes(path),
					  .refresh = true };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &f.pending, &req, on_any);
}

static void work_in_flight_is_drained(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 500, .max_ms = 500 };

	fake_ufs_set(f.bucket, &slow);
	begin_stat("/data/0/0/f");
	sim_run(f.loop, 100);
	end_term(END_MS);
	assert_int_equal(f.calls, 1);
	assert_int_equal(f.code, 0);
	begin_term();
	stat_path("/data/0/3/f", false);
}

/* Another master may have been the leader meanwhile, and have journaled newer
 * metadata. */
static void a_storage_reply_to_an_old_term_is_ignored(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 500, .max_ms = 500 };
	struct namespace *tree = master_namespace(f.master.master);
	uint64_t before;

	stat_path("/data/0/0/f", false);
	fake_ufs_set(f.bucket, &slow);
	submit("loadMetadata", "/data", true);
	begin_stat("/data/1/1/f");
	sim_run(f.loop, 100);
	before = namespace_digest(tree);
	end_term(0);
	assert_int_equal(f.calls, 1);
	assert_int_not_equal(f.code, 0);
	assert_int_equal(namespace_digest(tree), before);
	begin_term();
	stat_path("/data/1/1/f", false);
	assert_int_not_equal(namespace_digest(tree), before);
}

TEST_MAIN(TEST_WITH(a_job_resumes_in_the_next_term),
	  TEST_WITH(work_in_flight_is_drained),
	  TEST_WITH(a_storage_reply_to_an_old_term_is_ignored))
