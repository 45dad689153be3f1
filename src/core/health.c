/* Implements health.h: decides which facts are faults, and words the reasons.
 */

#include "core/health.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/defs.h"

/* A fault of masters or workers reads "NOUN OBJECT `one`" or "NOUNs OBJECTS
 * `several`". */
static const struct fault_kind {
	const char *name, *fix;
	const char *noun, *one, *several;
} kinds[HEALTH_FAULTS] = {
	[FAULT_NO_LEADER] = { .name = "no_leader",
			      "start a majority of the masters, and check that "
			      "they can reach each other" },
	[FAULT_NO_WORKER] = { .name = "no_worker",
			      "start a worker with `acached --role=worker`" },
	[FAULT_MASTER_UNREACHABLE] = { "master_unreachable",
				       "start it, or remove it with `acached "
				       "admin quorum remove MASTER`",
				       "master", "does not respond",
				       "do not respond" },
	[FAULT_MASTER_DIVERGED] = { "master_diverged",
				    "start it with an empty state directory "
				    "and --join",
				    "master",
				    "has a namespace that differs from the "
				    "majority's",
				    "have namespaces that differ from the "
				    "majority's" },
	[FAULT_MASTER_BEHIND] = { "master_behind",
				  "check its disk and its log, and that the "
				  "leader can connect to its address",
				  "master",
				  "does not receive the leader's journal "
				  "entries, or cannot keep up",
				  "do not receive the leader's journal "
				  "entries, or cannot keep up" },
	[FAULT_MASTER_JOINING] = { "master_joining",
				   "wait; `acached admin quorum` shows the "
				   "progress",
				   "master",
				   "is catching up and cannot vote yet",
				   "are catching up and cannot vote yet" },
	[FAULT_LEADER_UNFIT] = { .name = "leader_unfit",
				 "check its host, and run `acached admin "
				 "doctor`; `acached admin quorum transfer "
				 "MASTER` chooses another leader" },
	[FAULT_JOURNAL_FULL] = { .name = "journal_full",
				 "free space on the disks of the masters' "
				 "state directories" },
	[FAULT_CHECKPOINTS_FAILING] = { .name = "checkpoints_failing",
					"check the leader's log, and free "
					"space on the disk of its state "
					"directory" },
	[FAULT_NAMESPACE_FULL] = { .name = "namespace_full",
				   "raise master.memory-limit on all masters, "
				   "or free or remove files" },
	[FAULT_CREDENTIAL_EXPIRED] = { .name = "credential_expired",
				       "renew it" },
	[FAULT_WORKER_LOST] = { "worker_lost",
				"start it, or remove it with `acached admin "
				"removeWorker ID`",
				"worker", "is lost", "are lost" },
	[FAULT_WORKER_UNREACHABLE] = { "worker_unreachable",
				       "let the firewall admit all hosts to "
				       "its port, or correct its worker.listen "
				       "or worker.advertise",
				       "worker",
				       "is live, but the leader cannot connect "
				       "to it",
				       "are live, but the leader cannot "
				       "connect to them" },
	[FAULT_CACHE_DIR_FAILED] = { "cache_dir_failed",
				     "find the cause with `acached admin logs "
				     "-t worker:ID`, and free or replace the "
				     "disk",
				     "worker",
				     "has a cache directory that is full or "
				     "out of service",
				     "have cache directories that are full or "
				     "out of service" },
	[FAULT_WORKER_CUT_OFF] = { "worker_cut_off",
				   "check the network, the credentials and the "
				   "mounted file systems of its host; other "
				   "workers make its requests meanwhile",
				   "worker", "cannot use a storage",
				   "cannot use a storage" },
	[FAULT_PIN_EVICTED] = { "pin_evicted",
				"run `acached fs pin PATH` again to keep only "
				"a part, pin less with `acached fs unpin "
				"PATH`, remove pinned files, or add cache "
				"space",
				"pin",
				"has lost cached files to writes that had no "
				"other space",
				"have lost cached files to writes that had no "
				"other space" },
	[FAULT_FILES_LOST] = { .name = "files_lost",
			       "start the lost workers with their cache "
			       "directories; if they are gone, run `acached fs "
			       "recover /`" },
	[FAULT_PERSIST_STALLED] = { .name = "persist_stalled",
				    "see the warnings of `acached admin "
				    "report` for the cause" },
	[FAULT_STORAGE_THROTTLED] = { .name = "storage_throttled",
				      "jobs are slower, but do not fail; load "
				      "their data in advance, or raise the "
				      "storage's request limit" },
	[FAULT_STORAGE_FAILING] = { .name = "storage_failing",
				    "run `acached admin doctor` to test the "
				    "storage" },
};

const char *health_verdict_name(enum health_verdict verdict)
{
	static const char *const names[HEALTH_VERDICTS] = { "healthy",
							    "degraded",
							    "down" };

	return names[verdict];
}

const char *health_fault_name(enum health_fault fault)
{
	return kinds[fault].name;
}

bool health_worker_is_lost(const struct health_worker *worker)
{
	return !worker->live && !worker->decommissioned && !worker->forgotten;
}

/* ---- texts ---- */

ATTR_PRINTF(2, 3)
static void finding_append(struct health_finding *f, const char *fmt, ...)
{
	const size_t len = strlen(f->text);
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(f->text + len, sizeof(f->text) - len, fmt, ap);
	va_end(ap);
}

/* Counts an object, and returns whether the caller is to append its name. */
static bool finding_count(struct health_finding *f)
{
	if (++f->count > HEALTH_NAMED)
		return false;
	if (f->count > 1)
		finding_append(f, ", ");
	return true;
}

static void finding_add_master(struct health_finding *f,
			       const struct health_master *m)
{
	if (!finding_count(f))
		return;
	finding_append(f, "%016" PRIx64, m->id);
	if (m->address[0])
		finding_append(f, " (%.140s)", m->address);
}

static void finding_add_worker(struct health_finding *f,
			       const struct health_worker *w)
{
	if (!finding_count(f))
		return;
	finding_append(f, "%" PRIu32, w->id);
	if (w->host[0] && w->address[0])
		finding_append(f, " (%.64s, %.80s)", w->host, w->address);
	else if (w->host[0])
		finding_append(f, " (%.64s)", w->host);
}

static void finding_add_mount(struct health_finding *f, const char *prefix,
			      const struct health_mount *m)
{
	if (finding_count(f))
		finding_append(f, "%s%.160s", f->count == 1 ? prefix : "",
			       m->path);
}

/* Turns the list of objects into a sentence. */
static void finding_finish(struct health_finding *f,
			   const struct fault_kind *kind)
{
	char objects[sizeof(f->text)];

	if (!f->fix)
		f->fix = kind->fix;
	if (f->count > HEALTH_NAMED && kind != &kinds[FAULT_FILES_LOST])
		finding_append(f, " and %" PRIu64 " more",
			       f->count - HEALTH_NAMED);
	if (!kind->noun)
		return;
	memcpy(objects, f->text, sizeof(objects));
	f->text[0] = '\0';
	finding_append(f, "%s%s %s %s", kind->noun, f->count > 1 ? "s" : "",
		       objects, f->count > 1 ? kind->several : kind->one);
}

/* Records a fault of the whole cluster. */
static void finding_set(struct health_finding *f, const char *text)
{
	f->count = 1;
	finding_append(f, "%s", text);
}

/* ---- the rules ---- */

/* A master has at most one fault, the most basic one. */
static enum health_fault health_master_fault(const struct health_facts *facts,
					     const struct health_master *m)
{
	const uint64_t scale = facts->timeout_scale ? facts->timeout_scale : 1;

	if (m->silent_ms >= scale * HEALTH_SILENT_MS)
		return FAULT_MASTER_UNREACHABLE;
	if (m->diverged)
		return FAULT_MASTER_DIVERGED;
	if (m->lag_ms >= scale * HEALTH_LAG_MS)
		return FAULT_MASTER_BEHIND;
	return m->votes ? HEALTH_FAULTS : FAULT_MASTER_JOINING;
}

/* Followers that have a leader do not talk to each other, so their silence
 * says nothing. */
static void health_assess_follower(const struct health_facts *facts,
				   struct health_result *out)
{
	struct health_finding *f = &out->faults[FAULT_NO_LEADER];
	const struct health_master *m;

	for (size_t i = 0; i < facts->n_masters; i++) {
		m = &facts->masters[i];
		if (!m->leads)
			continue;
		finding_set(f, "the leader does not answer this host");
		if (m->address[0])
			finding_append(f, " at %.140s", m->address);
		if (facts->error)
			finding_append(f, ": %s", facts->error);
		f->fix = "check the leader's log, and that this host can "
			 "connect to its address";
		return;
	}
	finding_set(f, "no master leads");
	for (size_t i = 0; i < facts->n_masters; i++) {
		m = &facts->masters[i];
		if (health_master_fault(facts, m) == FAULT_MASTER_UNREACHABLE)
			finding_add_master(
				&out->faults[FAULT_MASTER_UNREACHABLE], m);
	}
	/* A removal needs a leader. */
	out->faults[FAULT_MASTER_UNREACHABLE].fix =
		"start it with its state directory";
}

static void health_assess_masters(const struct health_facts *facts,
				  struct health_result *out)
{
	for (size_t i = 0; i < facts->n_masters; i++) {
		const enum health_fault fault =
			health_master_fault(facts, &facts->masters[i]);

		if (fault != HEALTH_FAULTS)
			finding_add_master(&out->faults[fault],
					   &facts->masters[i]);
	}
	for (size_t i = 0; i < facts->n_expired; i++)
		if (finding_count(&out->faults[FAULT_CREDENTIAL_EXPIRED]))
			finding_append(&out->faults[FAULT_CREDENTIAL_EXPIRED],
				       "%s", facts->expired[i]);
	if (facts->leader_unfit)
		finding_set(&out->faults[FAULT_LEADER_UNFIT],
			    facts->leader_unfit);
	if (facts->journal_full)
		finding_set(&out->faults[FAULT_JOURNAL_FULL],
			    "the journal refuses changes because the masters' "
			    "disks are full");
	if (facts->checkpoints_failing)
		finding_set(&out->faults[FAULT_CHECKPOINTS_FAILING],
			    "the leader cannot write checkpoints, so its "
			    "journal keeps growing");
	if (facts->namespace_full)
		finding_set(&out->faults[FAULT_NAMESPACE_FULL],
			    "the namespace has reached its memory limit, and "
			    "no entry can be forgotten");
}

static bool health_worker_has_failed_dir(const struct health_worker *w)
{
	return w->live && !w->decommissioned &&
	       (w->dir_failed || w->no_capacity);
}

/* Appends the directories of the workers that the finished sentence names. */
static void health_name_failed_dirs(const struct health_facts *facts,
				    struct health_finding *f)
{
	const char *separator = ": ";
	unsigned named = 0;

	for (size_t i = 0; i < facts->n_workers && named < HEALTH_NAMED; i++) {
		const struct health_worker *w = &facts->workers[i];

		if (!health_worker_has_failed_dir(w))
			continue;
		named++;
		if (!w->failed_dirs || !w->failed_dirs[0])
			continue;
		finding_append(f, "%s%s", separator, w->failed_dirs);
		if (f->count > 1)
			finding_append(f, " on worker %" PRIu32, w->id);
		separator = "; ";
	}
}

static void health_assess_workers(const struct health_facts *facts,
				  struct health_result *out)
{
	struct health_finding *none = &out->faults[FAULT_NO_WORKER];
	size_t live = 0, in_service = 0, usable = 0;

	for (size_t i = 0; i < facts->n_workers; i++) {
		const struct health_worker *w = &facts->workers[i];

		live += w->live;
		in_service += w->live && !w->decommissioned;
		usable += w->live && !w->decommissioned && !w->no_capacity;
		if (w->live && w->unreachable)
			finding_add_worker(
				&out->faults[FAULT_WORKER_UNREACHABLE], w);
		if (w->live && w->cut_off_from)
			finding_add_worker(&out->faults[FAULT_WORKER_CUT_OFF],
					   w);
		if (health_worker_is_lost(w))
			finding_add_worker(&out->faults[FAULT_WORKER_LOST], w);
		else if (health_worker_has_failed_dir(w))
			finding_add_worker(&out->faults[FAULT_CACHE_DIR_FAILED],
					   w);
	}
	if (!live) {
		finding_set(none, "no worker is live");
	} else if (!in_service) {
		finding_set(none, "all live workers are decommissioned");
		none->fix = "start another worker, or run `acached admin "
			    "recommission ID`";
	} else if (!usable) {
		finding_set(none,
			    "no live worker has a usable cache directory");
		none->fix = "repair a cache disk and restart its worker, or "
			    "start another worker";
	}
}

static void finding_add_throttled(struct health_finding *f,
				  const struct health_mount *m)
{
	finding_add_mount(f, "requests have been throttled by the storage of ",
			  m);
	if (f->count <= HEALTH_NAMED)
		finding_append(f, " for %" PRIu64 " s", m->throttled_ms / 1000);
}

static void health_assess_data(const struct health_facts *facts,
			       struct health_result *out)
{
	static const char stall[] =
		"written data is not being persisted to its storage";
	struct health_finding *stalled = &out->faults[FAULT_PERSIST_STALLED];
	struct health_finding *lost = &out->faults[FAULT_FILES_LOST];

	for (size_t i = 0; i < facts->n_evicted_pins; i++)
		if (finding_count(&out->faults[FAULT_PIN_EVICTED]))
			finding_append(&out->faults[FAULT_PIN_EVICTED],
				       "%.160s", facts->evicted_pins[i]);
	lost->count = facts->lost_files;
	if (lost->count)
		finding_append(
			lost,
			"%" PRIu64
			" unpersisted %s LOST: no live worker has the data",
			lost->count,
			lost->count == 1 ? "file is" : "files are");
	if (facts->persist_stalled)
		finding_append(stalled, "%s", stall);
	for (size_t i = 0; i < facts->n_mounts; i++) {
		const struct health_mount *m = &facts->mounts[i];

		if (facts->persist_stalled && m->persist_stalled)
			finding_add_mount(stalled, " below ", m);
		if (m->throttled_ms)
			finding_add_throttled(
				&out->faults[FAULT_STORAGE_THROTTLED], m);
		if (m->storage_failing)
			finding_add_mount(&out->faults[FAULT_STORAGE_FAILING],
					  "requests fail at the storage of ",
					  m);
	}
	if (facts->persist_stalled && !stalled->count)
		stalled->count = 1;
}

/* Ends each reason about a storage with the error of its first object. */
static void health_add_causes(const struct health_facts *facts,
			      struct health_result *out)
{
	for (size_t i = 0; i < facts->n_workers; i++) {
		const struct health_worker *w = &facts->workers[i];

		if (!w->live || !w->cut_off_from)
			continue;
		finding_append(&out->faults[FAULT_WORKER_CUT_OFF],
			       ": %.160s: %s", w->cut_off_from,
			       w->cut_off_cause);
		break;
	}
	for (size_t i = 0; i < facts->n_mounts; i++) {
		if (!facts->mounts[i].cause)
			continue;
		finding_append(&out->faults[FAULT_STORAGE_FAILING], ": %s",
			       facts->mounts[i].cause);
		break;
	}
}

void health_assess(const struct health_facts *facts, struct health_result *out)
{
	struct health_finding *no_leader = &out->faults[FAULT_NO_LEADER];

	memset(out, 0, sizeof(*out));
	switch (facts->source) {
	case HEALTH_FROM_NOBODY:
		finding_set(no_leader, "no master answers");
		if (facts->error)
			finding_append(no_leader, ": %s", facts->error);
		no_leader->fix = "start the masters, or check that this host "
				 "can connect to them";
		break;
	case HEALTH_FROM_FOLLOWER:
		health_assess_follower(facts, out);
		break;
	case HEALTH_FROM_LEADER:
		health_assess_masters(facts, out);
		health_assess_workers(facts, out);
		health_assess_data(facts, out);
		break;
	}
	for (unsigned i = 0; i < HEALTH_FAULTS; i++) {
		if (!out->faults[i].count)
			continue;
		finding_finish(&out->faults[i], &kinds[i]);
		out->verdict = HEALTH_DEGRADED;
	}
	health_add_causes(facts, out);
	if (out->faults[FAULT_CACHE_DIR_FAILED].count)
		health_name_failed_dirs(facts,
					&out->faults[FAULT_CACHE_DIR_FAILED]);
	if (no_leader->count || out->faults[FAULT_NO_WORKER].count)
		out->verdict = HEALTH_DOWN;
}
