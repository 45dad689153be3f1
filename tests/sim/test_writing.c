/*
 * Runs the write simulation (writing.h): injects crashes, partitions and lost
 * disks while clients write, and then checks that no acknowledged data is lost.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "lib/worker_drafts.h"
#include "sim/seeds.h"
#include "sim/writing.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define STEPS    150
#define STEP_MS  600
#define HANG_MS  600000
#define CAPACITY (UINT64_C(128) << 20)

/* ---- calls that the simulation waits for ---- */

struct wait {
	struct cluster_call call;
	struct client_read read;
	void *reply;
	size_t size;
	bool done;
	ssize_t code;
};

static void on_answer(struct cluster_call *call, int code, const void *reply)
{
	struct wait *w = container_of(call, struct wait, call);

	if (!code && w->size)
		memcpy(w->reply, reply, w->size);
	w->done = true;
	w->code = code;
}

static void on_bytes(struct client_read *read, ssize_t n)
{
	struct wait *w = container_of(read, struct wait, read);

	w->done = true;
	w->code = n;
}

static ssize_t await(const struct writing *sim, const struct wait *w)
{
	unsigned ms;

	for (ms = 0; !w->done; ms += 10) {
		if (ms > HANG_MS)
			fail("a call hangs");
		sim_run(sim->near, 10);
	}
	return w->code;
}

static int ask(const struct writing *sim, struct client_operation operation,
	       void *reply, size_t size)
{
	struct wait w = { .reply = reply, .size = size };

	client_run(sim->authors[0].client, &w.call, operation, on_answer);
	return (int)await(sim, &w);
}

/* ---- faults ---- */

static struct loop *some_loop(const struct writing *sim)
{
	const uint64_t i = random_below(1 + N_WORKERS + N_AUTHORS);

	if (i == 0)
		return sim->master.loop;
	return i <= N_WORKERS ? sim->workers[i - 1].loop
			      : sim->authors[i - 1 - N_WORKERS].loop;
}

static void partition_two(struct writing *sim, uint64_t ms)
{
	struct loop *a = some_loop(sim), *b = some_loop(sim);

	if (!a || !b || a == b)
		return;
	if (!ms) {
		sim_net_cut(sim->net, a, b);
		return;
	}
	sim_net_part(sim->net, a, b, true);
	sim_run(sim->near, ms);
	sim_net_part(sim->net, a, b, false);
}

static void restart_master(struct writing *sim)
{
	if (random_once_in(3))
		sim_master_stop(&sim->master);
	else
		sim_master_crash(&sim->master);
	sim_run(sim->near, random_below(8000));
	sim_master_start(&sim->master);
}

static void randomize_faults(struct writing *sim)
{
	const struct sim_net_faults net = {
		.max_ms = (unsigned)random_below(30),
		.cut_per_million = random_once_in(3) ? 2000 : 0,
	};
	const struct fake_ufs_faults storage = {
		.min_ms = 1,
		.max_ms = 1 + (unsigned)random_below(300),
		.fail_per_million = random_once_in(3) ? 100000 : 0,
		.lose_per_million = random_once_in(3) ? 50000 : 0,
	};

	sim_net_set(sim->net, &net);
	fake_ufs_set(sim->storage, &storage);
}

/* Injects one random fault, but never the loss of a disk. */
static void inject_fault(struct writing *sim)
{
	struct sim_worker *w = &sim->workers[random_below(N_WORKERS)];
	const uint64_t what = random_below(100);

	if (what < 3)
		restart_master(sim);
	else if (what < 5 && w->loop)
		sim_worker_stop(w);
	else if (what < 9 && w->loop)
		sim_worker_crash(w);
	else if (what < 24 && !w->loop)
		sim_worker_start(w);
	else if (what >= 96)
		partition_two(sim, 1 + random_below(14000));
	else if (what >= 90)
		partition_two(sim, 0);
	else if (what >= 84)
		randomize_faults(sim);
}

/* A worker permanently loses its replica of all data.  One other replica is
 * left. */
static void disk_is_lost(struct writing *sim)
{
	struct sim_worker *w = &sim->workers[random_below(N_WORKERS)];

	sim_worker_crash(w);
	sim_worker_close(w);
	sim_run(sim->near, random_below(20000));
	sim_worker_init(w);
	sim_worker_start(w);
}

/* Administrative commands, which may run at any time and may fail. */
static void operator_step(const struct writing *sim)
{
	const uint32_t worker = 1 + (uint32_t)random_below(N_WORKERS);

	if (random_once_in(20))
		ask(sim, client_free_cached("/data", true), NULL, 0);
	else if (!sim->calm && random_once_in(30))
		ask(sim, client_decommission(worker, random_once_in(2)), NULL,
		    0);
}

static void faults_stop(struct writing *sim)
{
	unsigned i;

	sim_net_set(sim->net, &(struct sim_net_faults){ 1, 1, 0 });
	fake_ufs_set(sim->storage, &(struct fake_ufs_faults){ 0 });
	for (i = 0; i < N_WORKERS; i++)
		if (!sim->workers[i].loop)
			sim_worker_start(&sim->workers[i]);
}

/* ---- final checks ---- */

static bool is_same(struct content a, struct content b)
{
	if (!a.bytes || !b.bytes)
		return !a.bytes && !b.bytes;
	return a.length == b.length && memcmp(a.bytes, b.bytes, a.length) == 0;
}

static struct content read_name(const struct writing *sim, const struct name *n,
				uint8_t *buf)
{
	struct wait w = { .read = { .buf = buf, .len = FILE_MAX } };
	struct stat_reply st;
	const int rv = ask(sim, client_stat(n->path, false), &st, sizeof(st));

	if (rv == -ENOENT)
		return (struct content){ 0 };
	if (rv)
		fail("in the end: stat of %s: code %d", n->path, rv);
	w.read.id = st.attr.id;
	w.read.length = st.attr.length;
	client_read(sim->authors[0].client, &w.read, on_bytes);
	if (await(sim, &w) < 0)
		fail("in the end: %s: %s", n->path, w.read.err.msg);
	return (struct content){ buf, (uint64_t)w.code };
}

static void check_names(const struct writing *sim, bool persisted)
{
	uint8_t *buf = mem_alloc(FILE_MAX), *stored = mem_alloc(FILE_MAX);
	const struct name *n;
	struct content has;
	ssize_t len;
	unsigned i;

	for (i = 0; i < sim->n_names; i++) {
		n = sim->names[i];
		has = read_name(sim, n, buf);
		if (!is_same(has, n->is) &&
		    !(n->changing && is_same(has, n->next)))
			fail("%s does not have the acknowledged content",
			     n->path);
		len = fake_ufs_read(sim->storage, n->path + strlen("/data/"), 0,
				    stored, FILE_MAX);
		if (persisted &&
		    !is_same(has, (struct content){ len < 0 ? NULL : stored,
						    (uint64_t)len }))
			fail("%s differs in the storage", n->path);
	}
	free(buf);
	free(stored);
}

struct progress {
	bool done, behind_removed;
	uint64_t since, entries;
};

static void on_progress(struct cluster_call *call, int code, const void *reply)
{
	static const char held[] = "held behind a removed file";
	const struct persist_reply *r = reply;
	struct progress p = { 0 };

	if (!code)
		p = (struct progress){
			.done = r->done,
			.behind_removed =
				r->why.len && memmem(r->why.ptr, r->why.len,
						     held, strlen(held)),
			.since = r->since,
			.entries = r->entries,
		};
	on_answer(call, code, &p);
}

/* Changes stay held behind a file that was removed while it was LOST, even if
 * its worker returns.  A recovery would undo them.  So the files get their
 * names again and the removals are released, and all must still reach the
 * storage. */
static void repeat_held_changes(const struct writing *sim)
{
	const struct client_at aside = { 1, "/data/aside" };
	struct client_operation release =
		client_persist((struct client_at){ 1, "/data" }, true, 0);

	if (sim->calm)
		fail("a file was lost without a fault");
	for (unsigned i = 0; i < sim->n_names; i++) {
		const struct client_at name = { 1, sim->names[i]->path };

		if (!ask(sim, client_rename(name, aside, CLIENT_RENAME_OVER),
			 NULL, 0) &&
		    ask(sim, client_rename(aside, name, CLIENT_RENAME_OVER),
			NULL, 0))
			fail("%s does not get its name back", name.path);
	}
	release.request.persist.release = true;
	ask(sim, release, NULL, 0);
}

static void persist_path(const struct writing *sim, const char *path)
{
	const struct client_at all = { 1, path };
	struct progress p = { 0 };
	bool repeated = false;

	for (unsigned i = 0; !p.done; i++) {
		struct wait w = { .reply = &p, .size = sizeof(p) };

		if (p.behind_removed && !repeated) {
			repeat_held_changes(sim);
			repeated = true;
			p.since = 0;
		}
		client_run(sim->authors[0].client, &w.call,
			   client_persist(all, true, p.since), on_progress);
		if (await(sim, &w) || i > HANG_MS / 1000)
			fail("%" PRIu64 " entries are not persisted",
			     p.entries);
	}
}

/* A file whose writer failed before its first commit is empty, and is persisted
 * only by a call that names it. */
static void persist_all(const struct writing *sim)
{
	struct stat_reply st;

	persist_path(sim, "/data");
	for (unsigned i = 0; i < sim->n_names; i++) {
		const struct name *n = sim->names[i];

		if (n->changing &&
		    !ask(sim, client_stat(n->path, false), &st, sizeof(st)) &&
		    !st.attr.length)
			persist_path(sim, n->path);
	}
}

static void check_end(struct writing *sim)
{
	size_t n;
	unsigned i, ms = 0;

	sim->stopping = true;
	for (i = 0; i < N_AUTHORS; i++)
		for (; sim->authors[i].changes || sim->authors[i].reads;
		     ms += 100) {
			if (ms > HANG_MS)
				fail("author %u hangs", i + 1);
			sim_run(sim->near, 100);
		}
	sim_run(sim->near, 40000);
	check_names(sim, false);
	persist_all(sim);
	/* Without faults, the writers have reported all drafts as closed. */
	sim_run(sim->near, sim->calm ? 1000 : DRAFT_SILENT_MS + 30000);
	for (i = 0; i < N_WORKERS; i++) {
		n = worker_count_drafts(sim->workers[i].worker);
		if (n)
			fail("worker %u still has %zu drafts", i + 1, n);
	}
	check_names(sim, true);
	namespace_check(master_namespace(sim->master.master));
}

/* ---- a seed ---- */

static void start(struct writing *sim, uint64_t seed, unsigned durable)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	const struct client_mount mount = {
		.path = "/data",
		.uri = URI,
		.options = { &writable, 1 },
	};
	unsigned i;

	sim->near = sim_new();
	sim->net = sim_net_new(seed);
	sim->storage = fake_ufs_new(URI, seed);
	if (random_once_in(2))
		fake_ufs_set_directories(sim->storage);
	sim->master = (struct sim_master){
		.net = sim->net,
		.near = sim->near,
		.key = sim->key,
		.block_size = BLOCK,
		.durable = durable,
		.checkpoint_bytes = random_once_in(2) ? 4096 : 0,
	};
	sim_master_init(&sim->master);
	sim_master_start(&sim->master);
	for (i = 0; i < N_WORKERS; i++) {
		sim->workers[i] = (struct sim_worker){
			.number = i + 1,
			.net = sim->net,
			.near = sim->near,
			.key = sim->key,
			.capacity = CAPACITY,
			.evictor = "retain",
		};
		sim_worker_init(&sim->workers[i]);
		sim_worker_start(&sim->workers[i]);
	}
	for (i = 0; i < N_AUTHORS; i++) {
		sim->authors[i] =
			(struct author){ .sim = sim, .number = i + 1 };
		author_start(&sim->authors[i]);
	}
	sim_run(sim->near, 5000);
	if (ask(sim, client_mount(&mount), NULL, 0))
		fail("not mounted");
}

static void stop(struct writing *sim)
{
	unsigned i;

	for (i = 0; i < N_AUTHORS; i++)
		author_close(&sim->authors[i]);
	for (i = 0; i < N_WORKERS; i++) {
		sim_worker_stop(&sim->workers[i]);
		sim_worker_close(&sim->workers[i]);
	}
	sim_master_stop(&sim->master);
	sim_master_close(&sim->master);
	for (i = 0; i < sim->n_names; i++) {
		free(sim->names[i]->is.bytes);
		free(sim->names[i]->next.bytes);
		free(sim->names[i]);
	}
	fake_ufs_free(sim->storage);
	sim_net_free(sim->net);
	sim_free(sim->near);
}

static void writing_run(uint64_t seed)
{
	struct writing *sim = mem_alloc(sizeof(*sim));
	const bool loses_disks = seed % 4 == 1;
	const unsigned two = seed % 3 ? DURABLE_AUTO : 2;
	unsigned i;

	random_seed(seed);
	memset(sim->key, 7, sizeof(sim->key));
	sim->calm = seed % 4 == 0;
	start(sim, seed, loses_disks || random_once_in(2) ? two : 1);
	for (i = 0; i < N_AUTHORS; i++)
		author_go(&sim->authors[i]);
	for (i = 1; i <= STEPS; i++) {
		sim_run(sim->near, random_below(2 * STEP_MS));
		if (sim->master.broken)
			fail("the master is broken: %s", sim->master.err.msg);
		if (loses_disks && i % 50 == 0)
			disk_is_lost(sim);
		if (!loses_disks && !sim->calm)
			inject_fault(sim);
		if (!loses_disks)
			operator_step(sim);
	}
	faults_stop(sim);
	check_end(sim);
	trace(sim->commits);
	log_info("simulated",
		 "commits=%" PRIu64 " failures=%" PRIu64
		 " reads_of_replaced=%" PRIu64,
		 sim->commits, sim->failures, sim->old_reads);
	stop(sim);
	free(sim);
}

int main(int argc, char **argv)
{
	return seeds_main(argc, argv, writing_run, 10);
}
