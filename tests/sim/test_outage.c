/*
 * Takes the master away for 14 minutes, which is longer than the timers of
 * drafts and spills, while a mountpoint's client has work in progress.
 *
 * No operation may fail, and every acknowledged byte must reach the storage.
 * Each seed runs all scenarios, each in a cluster of its own.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"
#include "lib/sim.h"
#include "sim/seeds.h"
#include "sim/site.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define MIB       (UINT64_C(1) << 20)
#define MINUTE_MS UINT64_C(60000)
#define WAIT_MS   (15 * MINUTE_MS)
#define OUTAGE_MS (14 * MINUTE_MS)
#define CAPACITY  (16 * MIB)
#define LARGE     (24 * MIB) /* the size of a file that has to spill */

static uint8_t content[LARGE]; /* Every file has a prefix of it. */

/* ---- a program that writes a file in the background ---- */

struct job {
	const char *path;
	struct writer *writer;
	struct writer_op op;
	uint64_t length; /* to write up to */
	bool commits, running;
	ssize_t result;
};

static void job_on_done(struct writer_op *op, ssize_t result)
{
	struct job *j = container_of(op, struct job, op);
	const uint64_t at = writer_length(j->writer);

	j->result = result;
	if (result < 0 || op->verb == WRITER_COMMIT ||
	    (at == j->length && !j->commits)) {
		j->running = false;
		return;
	}
	*op = (struct writer_op){
		.verb = at < j->length ? WRITER_WRITE : WRITER_COMMIT,
		.offset = at,
		.len = least(j->length - at, MIB),
		.buf = content + at,
		.done = job_on_done,
	};
	writer_run(j->writer, op);
}

static struct job job_open(struct site *s, const char *path,
			   enum write_type type)
{
	return (struct job){ .path = path,
			     .writer = host_open(s->hosts, path, type) };
}

static void job_write(struct job *j, uint64_t length, bool commits)
{
	assert(!j->running);
	j->length = length;
	j->commits = commits;
	j->running = true;
	j->op.verb = WRITER_WRITE;
	job_on_done(&j->op, 0);
}

static ssize_t job_await(const struct site *s, const struct job *j)
{
	for (unsigned ms = 0; j->running; ms += 10) {
		if (ms > MINUTE_MS)
			fail("the writer of %s hangs", j->path);
		sim_run(s->near, 10);
	}
	return j->result;
}

static void job_expect_success(const struct site *s, const struct job *j)
{
	if (job_await(s, j) < 0)
		fail("cannot write %s: %s", j->path, j->op.err.msg);
}

static void expect_stored(struct site *s, const char *path, uint64_t length)
{
	uint8_t *buf = mem_alloc(length + 1);
	unsigned ms = 0;

	while (fake_ufs_read(s->storage, path, 0, buf, length + 1) !=
		       (ssize_t)length ||
	       memcmp(buf, content, length) != 0) {
		if ((ms += 1000) > 5 * MINUTE_MS)
			fail("the storage lacks the content of %s", path);
		sim_run(s->near, 1000);
	}
	memset(buf, 0, length);
	if (host_load(s->hosts, path, buf, length + 1) != (ssize_t)length ||
	    memcmp(buf, content, length) != 0)
		fail("%s has another content than was written", path);
	free(buf);
}

static void job_close(struct site *s, struct job *j)
{
	job_expect_success(s, j);
	writer_close(j->writer);
	expect_stored(s, j->path, j->length);
}

/* ---- other calls in the background ---- */

struct pending {
	struct cluster_call call;
	struct client_read read;
	bool done;
	ssize_t result;
};

static void pending_on_reply(struct cluster_call *call, int code, const void *)
{
	struct pending *p = container_of(call, struct pending, call);

	p->done = true;
	p->result = code;
}

static void pending_on_read(struct client_read *read, ssize_t n)
{
	struct pending *p = container_of(read, struct pending, read);

	p->done = true;
	p->result = n;
}

/* ---- scenarios ---- */

static void outage_begin(struct site *s)
{
	sim_master_crash(&s->master);
	sim_run(s->near, random_below(2000));
}

static void outage_end(struct site *s)
{
	sim_run(s->near, OUTAGE_MS);
	sim_master_start(&s->master);
}

static void an_open_file_and_a_pending_close(struct site *s)
{
	struct job open = job_open(s, "open", WRITE_ASYNC_THROUGH);
	struct job closed = job_open(s, "closed", WRITE_CACHE_THROUGH);
	struct job first;

	/* This client has not needed the worker set yet. */
	hosts_select_job(s->hosts, 1, 1);
	first = job_open(s, "first", WRITE_ASYNC_THROUGH);
	job_write(&open, 2 * MIB + 1, false);
	job_expect_success(s, &open);
	sim_run(s->near, 1000);
	outage_begin(s);
	job_write(&open, 3 * MIB, false);
	job_write(&closed, MIB + 2, true);
	job_write(&first, 3, true);
	outage_end(s);
	job_expect_success(s, &open);
	job_write(&open, 4 * MIB, true);
	job_close(s, &open);
	job_close(s, &closed);
	job_close(s, &first);
}

static void a_rename_and_a_first_read(struct site *s)
{
	static uint8_t buf[1000];
	struct pending rename = { 0 };
	struct pending cold = { .read = { .buf = buf, .len = sizeof(buf) } };
	struct stat_reply st = { 0 };

	fake_ufs_put(s->storage, "cold", sizeof(buf));
	if (host_call(s->hosts, client_stat("/data/cold", false), &st,
		      sizeof(st)))
		fail("the object is not found");
	cold.read.id = st.attr.id;
	cold.read.length = st.attr.length;
	host_save(s->hosts, "old", content, 100);
	outage_begin(s);
	client_read(s->hosts->client, &cold.read, pending_on_read);
	client_run(s->hosts->client, &rename.call,
		   client_rename((struct client_at){ 1, "/data/old" },
				 (struct client_at){ 1, "/data/new" },
				 CLIENT_RENAME_OVER),
		   pending_on_reply);
	outage_end(s);
	sim_run(s->near, 15000);
	if (!rename.done || rename.result)
		fail("the rename did not succeed: %s", rename.call.err.msg);
	if (!cold.done || cold.result != sizeof(buf))
		fail("the read did not succeed: %s", cold.read.err.msg);
	expect_stored(s, "new", 100);
}

/* The outage begins after this many bytes. */
static void spill_from(struct site *s, uint64_t before)
{
	struct job j = job_open(s, "large", WRITE_CACHE_THROUGH);

	job_write(&j, before, false);
	job_expect_success(s, &j);
	sim_run(s->near, 5000);
	outage_begin(s);
	job_write(&j, LARGE, true);
	outage_end(s);
	job_close(s, &j);
}

static void a_spill_begins(struct site *s)
{
	spill_from(s, MIB);
}

static void a_spill_ends(struct site *s)
{
	spill_from(s, LARGE - MIB);
}

/* Nothing is persisted without a master, so no space becomes free. */
static void the_cache_fills_up(struct site *s)
{
	struct job j = job_open(s, "second", WRITE_ASYNC_THROUGH);

	host_save(s->hosts, "first", content, CAPACITY / 2);
	outage_begin(s);
	job_write(&j, CAPACITY / 2 + MIB, true);
	outage_end(s);
	job_close(s, &j);
	expect_stored(s, "first", CAPACITY / 2);
}

static void cut_off(struct site *s, struct loop *from, bool cut)
{
	sim_net_part(s->net, s->hosts->loop, from, cut);
	/* A connection that stays would deliver its bytes in the end. */
	if (cut)
		sim_net_cut(s->net, s->hosts->loop, from);
}

/* The worker drops the draft of a writer that it does not hear from.  The
 * commit that was waiting meanwhile must not be acknowledged. */
static void only_the_writer_is_cut_off(struct site *s)
{
	struct job j = job_open(s, "late", WRITE_ASYNC_THROUGH);

	job_write(&j, 8 * MIB, false);
	job_expect_success(s, &j);
	cut_off(s, s->master.loop, true);
	job_write(&j, 8 * MIB, true);
	sim_run(s->near, 5000);
	cut_off(s, s->hosts->worker.loop, true);
	sim_run(s->near, OUTAGE_MS);
	cut_off(s, s->master.loop, false);
	cut_off(s, s->hosts->worker.loop, false);
	if (job_await(s, &j) < 0)
		writer_close(j.writer);
	else
		job_close(s, &j);
}

/* The data stays, and the next commit succeeds. */
static void a_longer_outage_fails_the_close(struct site *s)
{
	struct job j = job_open(s, "file", WRITE_ASYNC_THROUGH);

	job_write(&j, 8 * MIB, false);
	job_expect_success(s, &j);
	outage_begin(s);
	job_write(&j, 8 * MIB, true);
	sim_run(s->near, WAIT_MS - 5000);
	if (!j.running)
		fail("the close has ended early: %s", j.op.err.msg);
	sim_run(s->near, 10000);
	if (j.running || j.result != -ETIMEDOUT)
		fail("the close has not timed out");
	sim_master_start(&s->master);
	sim_run(s->near, 10000);
	job_write(&j, 8 * MIB, true);
	job_close(s, &j);
}

#define SCENARIO(run) { #run, run }

static const struct {
	const char *name;
	void (*run)(struct site *s);
} scenarios[] = {
	SCENARIO(an_open_file_and_a_pending_close),
	SCENARIO(a_rename_and_a_first_read),
	SCENARIO(a_spill_begins),
	SCENARIO(a_spill_ends),
	SCENARIO(the_cache_fills_up),
	SCENARIO(only_the_writer_is_cut_off),
	SCENARIO(a_longer_outage_fails_the_close),
};

static void outage_run(uint64_t seed)
{
	random_seed(seed);
	for (size_t i = 0; i < sizeof(content); i++)
		content[i] = (uint8_t)(i % 251 + i / 4096);
	for (size_t i = 0; i < ARRAY_SIZE(scenarios); i++) {
		struct site s = {
			.n_hosts = 1,
			.replicas = 1,
			.capacity = CAPACITY,
			.leader_wait_ms = WAIT_MS,
			.has_directories = seed % 2,
		};

		log_info("scenario", "name=%s", scenarios[i].name);
		site_start(&s, seed);
		scenarios[i].run(&s);
		trace(loop_now_ms(s.near));
		site_stop(&s);
	}
}

int main(int argc, char **argv)
{
	return seeds_main(argc, argv, outage_run, 40);
}
