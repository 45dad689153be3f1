/*
 * Runs generated programs (program.h) while uploads are slow or fail, replies
 * are lost, the master restarts, and hosts vanish.  Unless data was lost, the
 * storage must end with exactly the program's files.
 *
 * It also checks after each change of the storage that the program could resume
 * from there (doc/reference/write-path.md).  In some seeds, another job in a
 * sibling directory waits for an upload that never ends.
 *
 * An object store cannot change several objects at once.  It may therefore be
 * inconsistent for as long as quick requests follow each other without a gap.
 * An upload to a key that the same step has changed cannot begin earlier, so it
 * prolongs that time.
 *
 * Each seed then runs another program beside a second writer of the storage.
 * second_writer.c has the checks for that.
 *
 * Without a second writer, a seed fails if there is a conflict, if a staged
 * upload is left, if a file stays LOST after a recovery, or by one of the
 * following checks.
 *
 * `destroyed` fails if the storage lacks a file of every state, or goes back to
 * an older state.
 *
 * `early` fails if a new or renamed directory is incomplete, or a marker
 * precedes its data.
 *
 * `order` fails if new data arrives after a removal, while the storage has no
 * complete state, unless the removal makes way for a rename or is recursive.
 *
 * `overtaken` fails if a key is written or deleted while an upload to it is
 * staged.
 *
 * `invariant` fails if the scheduler's state is inconsistent after any event.
 *
 * `lag` fails if the stored state is outdated by more than 30 s plus twice the
 * longest upload.
 *
 * `recovery` fails if after an automatic recovery by the same or a new leader,
 * the files that the job sees fail one of the first two checks; a series of
 * eight small files may have gaps.
 */

#include "sim/generated.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "lib/sim.h"
#include "sim/program.h"
#include "sim/second_writer.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

enum {
	UPLOAD_MS = 10000, /* A large file takes from half of this to all. */
	GAP_MS = 3000,
	LAG_MS = 2 * (UPLOAD_MS + GAP_MS) + 30000,
	FAULT_MS =
		30000, /* Fencing and retries may delay the storage so long. */
	/* A new leader waits this long for a worker that it has not seen. */
	UNHEARD_MS = 120000,
	TICK_MS = 250,
};

#define NEIGHBOUR "NEIGHBOUR"

enum scenario { SYNCED, CALM, RESTARTS, REPLICATED, LOSS, SCENARIOS };

struct checker {
	struct site site;
	struct program program;
	enum scenario scenario;
	bool has_begun; /* The first round is stored. */

	struct file_set stored;
	bool is_whole;            /* The storage has all files of some state. */
	bool has_removed;         /* It has lost a version since it last was. */
	bool is_disordered;       /* and has gained one after that */
	uint64_t moves;           /* its renames and copies until it last was */
	uint64_t copies, removes; /* when a new copy was last noticed */
	struct file_set touched;  /* by writes since it was last at rest */
	const struct state_file *early;
	uint64_t changed_ms, outdated_ms, lost_ms;
	uint64_t excused_ms; /* Faults or copies explain any delay up to this
				time. */
};

static uint64_t now_ms(const struct checker *c)
{
	return loop_now_ms(c->site.near);
}

static void violation(const struct checker *c, const char *check,
		      const char *text, const char *path)
{
	fail("%s: at %" PRIu64 " ms, %s%s", check, now_ms(c), text, path);
}

/* ---- the storage ---- */

static bool is_contested(const struct checker *c, const char *path)
{
	const struct states *s = &c->program.states;

	for (unsigned i = 0; i < s->n_files && !c->site.has_directories; i++)
		if (set_has(&c->touched, i) &&
		    strcmp(s->files[i].path, path) == 0)
			return true;
	return false;
}

/* A version that is stored under another name is copied, as for a hard link.
 * The storage may be inconsistent for as long as that takes. */
static uint64_t upload_ms(void *owner, const char *path, uint64_t size)
{
	struct checker *c = owner;
	const uint64_t ms = size < LARGE_BYTES
				    ? 0
				    : UPLOAD_MS - random_below(UPLOAD_MS / 2);

	log_info("upload", "ms=%" PRIu64 " path=%s bytes=%" PRIu64, now_ms(c),
		 path, size);
	if (strcmp(path, NEIGHBOUR "/new") == 0)
		return UINT64_C(100) * HANG_MS;
	if ((is_contested(c, path) ||
	     states_has_version(&c->program.states, &c->stored, size)) &&
	    c->excused_ms < now_ms(c) + ms)
		c->excused_ms = now_ms(c) + ms;
	return ms;
}

static bool is_storable(const struct checker *c, const struct state_file *f)
{
	return !f->is_link || c->site.has_directories;
}

static bool is_stored(const struct checker *c, const char *path, uint64_t size)
{
	uint64_t found;

	return fake_ufs_content(c->site.storage, path, &found) && found == size;
}

/* Whether a file has gone, and no other has taken its name.  A symbolic link
 * that the storage cannot hold may have done so unseen. */
static bool has_lost_name(const struct checker *c,
			  const struct file_set *stored)
{
	const struct states *s = &c->program.states;

	for (unsigned i = 0; i < s->n_files; i++) {
		bool is_lost = set_has(&c->stored, i) && !set_has(stored, i);

		for (unsigned k = 0; is_lost && k < s->n_files; k++)
			if (set_has(stored, k) || !is_storable(c, &s->files[k]))
				is_lost = strcmp(s->files[k].path,
						 s->files[i].path) != 0;
		if (is_lost)
			return true;
	}
	return false;
}

/* Within one inconsistent period, removals must come after all new data, unless
 * they make way for a rename in the storage, or remove a tree with one call. */
static void check_order(struct checker *c, const struct file_set *stored)
{
	const struct fake_ufs_numbers *n = fake_ufs_numbers(c->site.storage);
	const struct states *s = &c->program.states;
	const bool gains = states_has_other_version(s, stored, &c->stored);

	c->is_disordered |= gains && c->has_removed;
	c->has_removed |= has_lost_name(c, stored) &&
			  states_has_other_version(s, &c->stored, stored);
	if (n->copies != c->copies)
		c->removes = n->removes;
	c->copies = n->copies;
	if (!c->is_whole)
		return;
	if (c->is_disordered && n->renames + n->copies == c->moves &&
	    !c->program.has_removed_tree)
		violation(c, "order", "data has arrived after a removal", "");
	c->has_removed = c->is_disordered = false;
	/* A rename by copying has yet to delete its sources. */
	if (!n->writing && (!n->copies || n->removes != c->removes))
		c->moves = n->renames + n->copies;
}

static void examine_storage(struct checker *c)
{
	struct states *s = &c->program.states;
	struct file_set stored = { 0 }, has = { 0 };

	for (unsigned i = 0; i < s->n_files; i++) {
		const struct state_file *f = &s->files[i];

		set_put(&stored, i, is_stored(c, f->path, f->size));
		set_put(&has, i, set_has(&stored, i) || !is_storable(c, f));
	}
	c->is_whole = states_advance(s, &has);
	c->early = states_find_early(s, &stored, &has);
	if (c->is_whole || c->outdated_ms == UINT64_MAX)
		c->outdated_ms =
			c->is_whole ? states_outdated_ms(s, &has) : now_ms(c);
	check_order(c, &stored);
	if (memcmp(&stored, &c->stored, sizeof(stored)) != 0)
		c->changed_ms = now_ms(c);
	c->stored = stored;
}

static void on_changed(void *owner, const char *path)
{
	struct checker *c = owner;
	uint64_t size = 0;

	fake_ufs_content(c->site.storage, path, &size);
	log_info("storage", "ms=%" PRIu64 " path=%s bytes=%" PRIu64, now_ms(c),
		 path, size);
	trace(now_ms(c));
	for (unsigned i = 0; size && i < c->program.states.n_files; i++)
		if (strcmp(c->program.states.files[i].path, path) == 0)
			set_put(&c->touched, i, true);
	examine_storage(c);
}

static bool is_overdue(const struct checker *c, uint64_t since_ms,
		       uint64_t limit_ms)
{
	if (since_ms < c->excused_ms)
		since_ms = c->excused_ms;
	return now_ms(c) > since_ms && now_ms(c) - since_ms > limit_ms;
}

static void run_checked(struct checker *c, uint64_t ms)
{
	for (uint64_t tick; ms; ms -= tick) {
		tick = ms < TICK_MS ? ms : TICK_MS;
		sim_run(c->site.near, tick);
		if (c->site.master.broken)
			fail("the master is broken: %s",
			     c->site.master.err.msg);
		if (!c->is_whole && is_overdue(c, c->changed_ms, GAP_MS))
			violation(c, "destroyed", "no state is whole", "");
		if (c->early && is_overdue(c, c->changed_ms, GAP_MS))
			violation(c, "early", "the storage has ",
				  c->early->path);
		if (c->is_whole && is_overdue(c, c->changed_ms, GAP_MS))
			c->touched = (struct file_set){ 0 };
		if (fake_ufs_numbers(c->site.storage)->overtaken)
			violation(c, "overtaken",
				  "a key has changed during its upload", "");
		if (is_overdue(c, c->outdated_ms, LAG_MS))
			violation(c, "lag", "the stored state is too old", "");
	}
}

/* Returns a path at which the storage differs from the program, or NULL. */
static const char *find_difference(const struct checker *c)
{
	const struct program *p = &c->program;
	size_t expected = 0;
	const char *path;

	for (unsigned i = 0; i < p->states.n_files; i++) {
		const struct state_file *f = &p->states.files[i];

		if (set_has(&c->stored, i) !=
		    (set_has(&p->now.files, i) && is_storable(c, f)))
			return f->path;
		expected += set_has(&c->stored, i);
	}
	if (p->log_bytes &&
	    !is_stored(c, text_of("%s" LOG_NAME, p->root.s).s, p->log_bytes))
		return LOG_NAME;
	for (size_t i = 0; (path = fake_ufs_path(c->site.storage, i)); i++)
		if (path[strlen(path) - 1] != '/' && !strstr(path, LOG_NAME) &&
		    !strstr(path, NEIGHBOUR) && !expected--)
			return "a file that the program never had";
	return NULL;
}

/* Whether the storage could not tell the state from the current one. */
static bool looks_current(const struct checker *c, const struct state *state)
{
	const struct states *s = &c->program.states;

	for (unsigned i = 0; i < s->n_files; i++)
		if (is_storable(c, &s->files[i]) &&
		    set_has(&state->files, i) !=
			    set_has(&s->at[s->n - 1].files, i))
			return false;
	return true;
}

static void await_stored(struct checker *c)
{
	struct states *s = &c->program.states;

	for (unsigned ms = 0; find_difference(c); ms += TICK_MS) {
		if (ms > HANG_MS)
			fail("the storage stays wrong: %s", find_difference(c));
		run_checked(c, TICK_MS);
	}
	/* If the job has undone a change, the storage may not have made it yet.
	 */
	while (!looks_current(c, &s->at[s->reached]))
		s->reached++;
}

static void check_bytes(const struct checker *c)
{
	const struct states *s = &c->program.states;
	void *bytes = mem_alloc(2 * LARGE_BYTES);

	for (unsigned i = 0; i < s->n_files; i++) {
		const struct state_file *f = &s->files[i];

		if (set_has(&c->stored, i) && !f->is_link &&
		    (fake_ufs_read(c->site.storage, f->path, 0, bytes,
				   f->size) < 0 ||
		     fake_ufs_compare(f->size, 0, bytes, f->size) != f->size))
			fail("%s has wrong bytes", f->path);
	}
	free(bytes);
}

/* ---- faults ---- */

/* Lets some time pass.  Half of all faults then hit a step that is publishing.
 */
static void await_fault(struct checker *c)
{
	const uint64_t changed_ms = c->changed_ms;

	if (random_once_in(2)) {
		run_checked(c, random_below(UPLOAD_MS));
		return;
	}
	for (unsigned ms = 0; ms < 2 * UPLOAD_MS && c->changed_ms == changed_ms;
	     ms += 10)
		run_checked(c, 10);
}

static void start_neighbour(struct checker *c)
{
	struct host *h = c->site.hosts;
	char byte = 0;

	hosts_select_job(h, 1, 1);
	host_save(h, NEIGHBOUR "/old", &byte, 1);
	run_checked(c, 2 * GAP_MS);
	host_save(h, NEIGHBOUR "/new", &byte, 1);
	host_remove(h, NEIGHBOUR "/old", REMOVE_FILE);
	hosts_select_job(h, 1, 0);
}

static void on_pause(void *owner, uint64_t ms)
{
	struct checker *c = owner;

	examine_storage(c);
	if (c->scenario == SYNCED)
		await_stored(c);
	if (c->scenario == RESTARTS && c->has_begun && random_once_in(20)) {
		if (random_once_in(2))
			await_fault(c);
		if (random_once_in(2))
			site_restart_master(&c->site);
		else if (random_once_in(3))
			fake_ufs_lose(c->site.storage, 1);
		else
			fake_ufs_fail(c->site.storage,
				      (unsigned)random_below(3), 3, -EIO);
		c->excused_ms = now_ms(c) + FAULT_MS;
	}
	run_checked(c, ms);
}

/* After a recovery by any leader, a restarted job must find one of the states.
 * A loss can tear a step that must upload while it is published (risks.md). */
static void check_recovery(struct checker *c)
{
	struct states *s = &c->program.states;
	const struct state_file *early;
	struct file_set has = { 0 };

	if (random_once_in(2)) {
		sim_run(c->site.near, random_below(FAULT_MS / 2));
		site_restart_master(&c->site);
		sim_run(c->site.near, UNHEARD_MS);
	}
	sim_run(c->site.near, FAULT_MS);
	for (unsigned i = 0; i < s->n_files; i++) {
		const struct text path = text_of("/data/%s", s->files[i].path);
		struct stat_reply st = { 0 };

		set_put(&has, i,
			!host_call(c->site.hosts, client_stat(path.s, false),
				   &st, sizeof(st)) &&
				st.attr.length == s->files[i].size);
		if (st.attr.persistence == LOST)
			fail("%s stays LOST", path.s);
	}
	if (contested_ms >= c->lost_ms && !c->site.has_directories)
		return;
	if (!c->is_whole)
		violation(c, "destroyed", "a loss has left no state whole", "");
	if (!states_advance(s, &has))
		violation(c, "recovery", "the job finds no whole state", "");
	early = states_find_left_early(s, &has, LARGE_BYTES);
	if (early)
		violation(c, "recovery", "the job finds ", early->path);
}

/* ---- a seed ---- */

static void run_rounds(struct checker *c)
{
	static const uint64_t intervals_ms[] = { 0, 1000, 2500, 15000 };
	const uint64_t interval_ms =
		intervals_ms[random_below(ARRAY_SIZE(intervals_ms))];

	program_run_round(&c->program);
	await_stored(c);
	c->has_begun = true;
	for (uint64_t n = 1 + random_below(c->scenario == SYNCED ? 3 : 24); n;
	     n--) {
		run_checked(c, interval_ms);
		program_run_round(&c->program);
	}
	program_end(&c->program);
}

static void programs_run(uint64_t seed)
{
	struct checker *c = mem_alloc(sizeof(*c));
	unsigned min_hosts;
	bool has_neighbour;

	random_seed(seed);
	c->scenario = (enum scenario)(seed % SCENARIOS);
	min_hosts = c->scenario == REPLICATED ? 2 : 1;
	c->site = (struct site){
		.n_hosts = min_hosts +
			   (unsigned)random_below(HOSTS_MAX + 1 - min_hosts),
		.replicas = min_hosts,
		.one_writer = seed / SCENARIOS % 2,
		.recovers = c->scenario == LOSS,
		.observer = { c, upload_ms, on_changed },
	};
	c->is_whole = true;
	c->outdated_ms = UINT64_MAX;
	c->program.site = &c->site;
	c->program.pause = on_pause;
	c->program.owner = c;
	c->program.has_slow_calls =
		c->scenario == SYNCED || c->scenario == RESTARTS;
	program_generate(&c->program);
	site_start(&c->site, seed);
	/* A hidden directory counts as part of its parent. */
	has_neighbour =
		!strchr("._", *c->program.root.s) && !c->site.one_writer;
	if (has_neighbour)
		start_neighbour(c);
	run_rounds(c);
	if (c->scenario == REPLICATED || c->scenario == LOSS) {
		await_fault(c);
		c->lost_ms = now_ms(c);
		site_replace_host(&c->site);
		c->excused_ms = now_ms(c) + FAULT_MS;
	}
	if (c->scenario == LOSS)
		check_recovery(c);
	else
		await_stored(c);
	check_bytes(c);
	if (conflicts_count(master_namespace(c->site.master.master)))
		fail("a lone writer has a conflict");
	if (has_neighbour && !is_stored(c, NEIGHBOUR "/old", 1))
		fail("the other job has lost its file");
	for (unsigned ms = 0; fake_ufs_numbers(c->site.storage)->staged;
	     ms += TICK_MS) {
		if (ms > HANG_MS)
			fail("a staged upload is never aborted");
		sim_run(c->site.near, TICK_MS);
	}
	site_stop(&c->site);
	states_close(&c->program.states);
	free(c);
}

void generated_run(uint64_t seed)
{
	programs_run(seed);
	second_writer_run(seed);
}
