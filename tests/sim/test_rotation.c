/*
 * Runs the checkpoint simulation (rotation.h).  The seed selects a scenario and
 * a layout, so that 35 consecutive seeds cover all combinations.
 */

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "sim/rotation.h"
#include "sim/seeds.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define N_JOBS 2
/* The upload of a shard takes at most this long. */
#define UPLOAD_MS 8000

struct rotation {
	struct site site;
	struct trainer jobs[N_JOBS];
	const char *scenario;

	uint64_t min_upload_ms;
	const char *stuck; /* Uploads of shards below it never end; or NULL. */
	uint64_t outage_end_ms; /* No upload of a shard ends before. */
	bool pauses;            /* Jobs may pause in the middle of a save. */
	bool restarts;          /* Processes may restart then. */
	unsigned kill_in; /* The job dies after so many calls; 0: never. */
};

/* ---- the storage ---- */

static uint64_t upload_ms(void *owner, const char *path, uint64_t)
{
	const struct rotation *sim = owner;

	if (strstr(path, "open.log") ||
	    (sim->stuck && strstr(path, sim->stuck) && strstr(path, "shard")))
		return UINT64_C(100) * HANG_MS;
	if (!strstr(path, "shard"))
		return random_once_in(8) ? random_below(UPLOAD_MS / 4) : 0;
	if (loop_now_ms(sim->site.near) < sim->outage_end_ms)
		return sim->outage_end_ms - loop_now_ms(sim->site.near);
	return sim->min_upload_ms +
	       random_below(UPLOAD_MS - sim->min_upload_ms);
}

static void on_changed(void *owner, const char *path)
{
	struct rotation *sim = owner;
	struct ufs_stat st;

	log_info("storage", "ms=%" PRIu64 " %s=%s", loop_now_ms(sim->site.near),
		 fake_ufs_stat(sim->site.storage, path, &st) ? "lacks" : "has",
		 path);
	trace(loop_now_ms(sim->site.near));
	for (unsigned i = 0; i < N_JOBS; i++)
		trainer_check(&sim->jobs[i], path);
}

/* Waits for the job's last checkpoint, and with `tidy` for its removals. */
static void await_stored(struct rotation *sim, const struct trainer *t,
			 bool tidy)
{
	for (unsigned ms = 0;
	     t->stored != t->step || (tidy && trainer_has_garbage(t));
	     ms += 500) {
		if (ms > HANG_MS && t->stored == t->step)
			fail("%s: %s: removed steps stay in the storage",
			     sim->scenario, t->root);
		if (ms > HANG_MS)
			fail("%s: %s: the storage stays at step %u of %u",
			     sim->scenario, t->root, t->stored, t->step);
		sim_run(sim->site.near, 500);
	}
	trainer_check_bytes(t);
}

static void await_all_stored(struct rotation *sim, bool tidy)
{
	for (unsigned i = 0; i < N_JOBS; i++)
		await_stored(sim, &sim->jobs[i], tidy);
}

/* ---- faults ---- */

static void restart_worker(struct rotation *sim)
{
	struct sim_worker *w = &sim->site.hosts[random_below(N_WORKERS)].worker;

	log_info("fault", "restart=%s", w->host);
	sim_worker_crash(w);
	sim_run(sim->site.near, random_below(1000));
	sim_worker_start(w);
	sim_run(sim->site.near, 1000);
}

static bool proceed(void *owner)
{
	struct rotation *sim = owner;

	if (sim->site.master.broken)
		fail("the master is broken: %s", sim->site.master.err.msg);
	if (sim->pauses && random_once_in(10))
		sim_run(sim->site.near, random_below(2 * UPLOAD_MS));
	if (sim->restarts && random_once_in(15))
		site_restart_master(&sim->site);
	if (sim->restarts && random_once_in(40))
		restart_worker(sim);
	return !sim->kill_in || --sim->kill_in;
}

/* ---- scenarios; each begins with a stored checkpoint of every job ---- */

static void save_all(struct rotation *sim, uint64_t times)
{
	while (times--) {
		for (unsigned i = 0; i < N_JOBS; i++)
			trainer_save(&sim->jobs[i]);
		sim_run(sim->site.near, random_below(2 * UPLOAD_MS));
	}
}

static void run_calm(struct rotation *sim)
{
	sim->pauses = true;
	save_all(sim, 6);
	await_all_stored(sim, true);
}

static void run_restarts(struct rotation *sim)
{
	const struct fake_ufs_faults faults = {
		.min_ms = 1,
		.max_ms = 200,
		.fail_per_million = random_once_in(2) ? 50000 : 0,
	};

	fake_ufs_set(sim->site.storage, &faults);
	sim->restarts = true;
	run_calm(sim);
}

/* The job removes each checkpoint before its upload can have ended. */
static void run_outpaced(struct rotation *sim)
{
	struct trainer *t = &sim->jobs[0];
	const uint64_t interval_ms = 1000 + random_below(1500);

	sim->min_upload_ms = UPLOAD_MS - 1000;
	for (unsigned advances = 0; advances < 3; advances++) {
		const uint64_t end_ms =
			loop_now_ms(sim->site.near) + 20 * UPLOAD_MS;
		const unsigned stored = t->stored;

		while (t->stored == stored) {
			if (loop_now_ms(sim->site.near) > end_ms)
				fail("outpaced: the storage stays at step %u "
				     "of %u",
				     stored, t->step);
			trainer_save(t);
			sim_run(sim->site.near, interval_ms);
		}
	}
	await_stored(sim, t, true);
}

/* Neither another job, nor a must_cache file, nor an open log blocks a job. */
static void run_unrelated(struct rotation *sim)
{
	struct trainer *t = &sim->jobs[0];
	struct host *h = &sim->site.hosts[1];
	struct writer *scratch = host_open(h, text_of("%s/scratch", t->root).s,
					   WRITE_MUST_CACHE);
	struct writer *log = host_open(h, text_of("%s/open.log", t->root).s,
				       WRITE_ASYNC_THROUGH);
	char line[] = "a line\n";

	host_append(h, scratch, line, strlen(line), false);
	writer_close(scratch);
	sim->stuck = sim->jobs[1].root;
	for (unsigned i = 0; i < 3; i++) {
		host_append(h, log, line, strlen(line), true);
		trainer_save(&sim->jobs[1]);
		trainer_save(t);
	}
	await_stored(sim, t, true);
	writer_close(log);
}

/* A host vanishes during or after a save.  The jobs start again once that is
 * known, and their new checkpoints are stored without any command. */
static void run_losses(struct rotation *sim)
{
	const bool replicated = sim->site.master.durable != 1;
	const bool resumes = replicated || sim->site.recovers;

	for (unsigned losses = 0; losses < 2; losses++) {
		save_all(sim, random_below(3));
		trainer_save(&sim->jobs[1]);
		sim->kill_in = 1 + (unsigned)random_below(12);
		trainer_save(&sim->jobs[0]);
		sim->kill_in = 0;
		sim_run(sim->site.near, random_below(UPLOAD_MS));
		site_replace_host(&sim->site);
		for (unsigned i = 0; resumes && i < N_JOBS; i++)
			trainer_resume(&sim->jobs[i]);
		if (replicated)
			await_stored(sim, &sim->jobs[1], true);
		save_all(sim, 1 + random_below(2));
		if (random_once_in(3))
			site_restart_master(&sim->site);
		await_all_stored(sim, resumes);
	}
}

/* Hosts vanish one by one while uploads hang.  Versions that the jobs have
 * removed get no new replicas, so their pending uploads lose their data. */
static void run_replicated(struct rotation *sim)
{
	run_losses(sim);
	sim->outage_end_ms = loop_now_ms(sim->site.near) + 10 * DETECTION_MS;
	save_all(sim, 2 + random_below(3));
	for (unsigned losses = 0; losses < 5; losses++) {
		site_replace_host(&sim->site);
		save_all(sim, random_once_in(4));
	}
	await_all_stored(sim, true);
}

static const struct scenario {
	const char *name;
	void (*run)(struct rotation *sim);
	unsigned replicas;
	bool recovers;
} scenarios[] = {
	{ "calm", run_calm, 1, false },
	{ "restarts", run_restarts, 1, false },
	{ "outpaced", run_outpaced, 1, false },
	{ "unrelated", run_unrelated, 1, false },
	{ "losses", run_losses, 1, false },
	{ "replicated", run_replicated, DURABLE_AUTO, false },
	{ "recovered", run_losses, 1, true },
};

/* ---- a seed ---- */

static void rotation_run(uint64_t seed)
{
	static const char *const roots[][N_JOBS] = {
		{ "one", "two" },
		{ "runs/one", "runs/two" },
		{ "one/out", "two/out" },
	};
	const struct scenario *s = &scenarios[seed % ARRAY_SIZE(scenarios)];
	struct rotation *sim = mem_alloc(sizeof(*sim));
	const char *const *root;

	random_seed(seed);
	root = roots[random_below(ARRAY_SIZE(roots))];
	sim->scenario = s->name;
	log_info("scenario", "name=%s", s->name);
	sim->site = (struct site){
		.n_hosts = N_WORKERS,
		.replicas = s->replicas,
		.recovers = s->recovers,
		.observer = { sim, upload_ms, on_changed },
	};
	site_start(&sim->site, seed);
	for (unsigned i = 0; i < N_JOBS; i++) {
		sim->jobs[i] = (struct trainer){
			.number = i,
			.root = root[i],
			.hosts = sim->site.hosts,
			.storage = sim->site.storage,
			.proceed = proceed,
			.owner = sim,
			.varies = seed % 3 == 0,
		};
		trainer_init(&sim->jobs[i], (enum layout)(seed % N_LAYOUTS));
	}
	save_all(sim, 1);
	await_all_stored(sim, true);
	s->run(sim);
	site_stop(&sim->site);
	free(sim);
}

int main(int argc, char **argv)
{
	static const uint64_t rare[] = { 436, 769, 944 };

	return seeds_main(argc, argv, rotation_run, 4) ||
	       (argc == 1 &&
		seeds_any_fails(rotation_run, rare, ARRAY_SIZE(rare)));
}
