/*
 * Applies the workers' block reports to the table of which worker caches which
 * file.
 *
 * Also tracks orphans (reported files that are not in the namespace) and missed
 * TTLs.  A TTL is missed if it expires while a worker is unreachable, so that
 * the worker still has to drop the files.
 *
 * The masters keep a lost worker's reports for an hour.  When it returns, it
 * reports only the difference, and is told to drop files that have become
 * stale.  A master that has just started gets a full report from each worker,
 * 20,000 files at a time.
 */

#include "master/workers/reports.h"

#include <stdlib.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"

#define FORGET_MS (UINT64_C(3600) * 1000)
#define EXPIRE_MS 1000 /* between checks for silent workers */
#define SWEEP_MS  10
/* A worker reports to each master within 4 s. */
#define SILENT_MS  timeout_scaled(8000)
#define MISSED_MAX 4096 /* missed TTLs that are remembered */
/* The leader handles them within this time after the worker returns. */
#define MISSED_MS 60000

/* A worker that has reported. */
struct reporter {
	uint64_t life, heard; /* id of its process; number of its last report */
	uint64_t seen_ms;     /* loop time */
	bool in_full_report;  /* its earlier entries are unconfirmed */
	bool has_reported_all; /* at some time */
};

void reports_init(struct reports *r)
{
	*r = (struct reports){ 0 };
	holders_init(&r->holders);
}

void reports_close(struct reports *r)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&r->reporters, &at)))
		free(slot->value);
	map_close(&r->reporters);
	holders_close(&r->holders);
	held_blocks_close(&r->blocks);
	activity_close(&r->activity);
	slot_set_clear(&r->orphans);
	slot_set_clear(&r->deferred);
	free(r->missed);
}

static void update_metric(const struct reports *r)
{
	metric_set(METRIC_held_files, holders_files_held(&r->holders));
}

void reports_clear(struct reports *r)
{
	reports_close(r);
	reports_init(r);
	update_metric(r);
}

static struct reporter *find_reporter(const struct reports *r, uint32_t worker)
{
	return map_get(&r->reporters, worker);
}

static struct reporter *get_reporter(struct reports *r, uint32_t worker)
{
	struct reporter *w = find_reporter(r, worker);

	if (!w) {
		w = mem_alloc(sizeof(*w));
		map_put(&r->reporters, worker, w);
	}
	return w;
}

bool reports_lack(const struct reports *r, uint32_t worker, uint64_t now_ms)
{
	const struct reporter *w = find_reporter(r, worker);

	if (w)
		return !w->has_reported_all;
	return !r->began_ms || now_ms - r->began_ms < FORGET_MS;
}

bool reports_have_all(const struct reports *r, uint32_t worker)
{
	const struct reporter *w = find_reporter(r, worker);

	return w && w->has_reported_all;
}

void reports_forget(struct reports *r, uint32_t worker)
{
	struct reporter *w = map_remove(&r->reporters, worker);

	if (!w)
		return;
	holders_remove_worker(&r->holders, worker);
	held_blocks_remove_worker(&r->blocks, worker);
	free(w);
	update_metric(r);
}

void reports_expire(struct reports *r, uint64_t now_ms)
{
	const struct map_slot *slot;
	const struct reporter *w;
	size_t at = 0;

	if (!r->began_ms)
		r->began_ms = now_ms;
	if (now_ms < r->sweep_ms)
		return;
	r->sweep_ms = now_ms + SWEEP_MS;
	holders_sweep(&r->holders);
	update_metric(r);
	if (now_ms < r->expire_ms)
		return;
	r->expire_ms = now_ms + EXPIRE_MS;
	while ((slot = map_next(&r->reporters, &at))) {
		w = slot->value;
		if (now_ms - w->seen_ms >= FORGET_MS) {
			reports_forget(r, (uint32_t)slot->key);
			return;
		}
	}
}

static void begin_full_report(struct reports *r, uint32_t worker)
{
	struct reporter *w = find_reporter(r, worker);

	if (!w)
		return;
	*w = (struct reporter){ .seen_ms = w->seen_ms,
				.in_full_report = true,
				.has_reported_all = w->has_reported_all };
	holders_begin_report(&r->holders, worker);
	held_blocks_remove_worker(&r->blocks, worker);
}

uint64_t reports_last_number(struct reports *r, uint32_t worker, uint64_t life)
{
	const struct reporter *w = find_reporter(r, worker);

	if (w && w->heard && life && w->life == life)
		return w->heard;
	begin_full_report(r, worker);
	return 0;
}

/* ---- orphans ---- */

static bool is_gone(const struct namespace *ns, uint64_t file)
{
	struct inode_view v;

	return namespace_get(ns, file, &v) != 0;
}

void reports_stale(struct reports *r, const struct namespace *ns,
		   const uint64_t *files, size_t n)
{
	uint32_t holder;

	for (size_t i = 0; i < n; i++)
		if (holders_get(&r->holders, files[i], &holder, 1) &&
		    is_gone(ns, files[i]))
			slot_set_add(&r->orphans, (uint32_t)files[i]);
}

unsigned reports_take_orphans(struct reports *r, const struct namespace *ns,
			      uint64_t *out, unsigned max)
{
	unsigned n = 0, versions;
	uint32_t slot;

	if (!slot_set_take(&r->orphans, &slot))
		return 0;
	versions = holders_versions(&r->holders, slot, 0, out, max);
	if (versions == max) /* there may be more */
		slot_set_add(&r->deferred, slot);
	for (unsigned i = 0; i < versions; i++)
		if (is_gone(ns, out[i]))
			out[n++] = out[i];
	return n;
}

bool reports_resume_deferred(struct reports *r)
{
	if (r->orphans.n)
		return !r->deferred.n;
	slot_set_clear(&r->orphans);
	r->orphans = r->deferred;
	r->deferred = (struct slot_set){ 0 };
	return true;
}

/* ---- TTLs that workers have missed ---- */

void reports_ttl_missed(struct reports *r, struct missed_ttl missed)
{
	size_t i;

	for (i = 0; i < r->n_missed; i++)
		if (r->missed[i].worker == missed.worker &&
		    r->missed[i].root == missed.root)
			break;
	if (i == MISSED_MAX)
		i = missed.root % MISSED_MAX;
	else if (i == r->n_missed)
		r->missed =
			mem_resize(r->missed, ++r->n_missed, sizeof(missed));
	r->missed[i] = missed;
}

void reports_ttl_ended(struct reports *r, uint64_t root, uint64_t now_ms)
{
	const struct map_slot *slot;
	const struct reporter *w;
	size_t at = 0;

	while ((slot = map_next(&r->reporters, &at))) {
		w = slot->value;
		if (now_ms - w->seen_ms >= SILENT_MS)
			reports_ttl_missed(
				r, (struct missed_ttl){ (uint32_t)slot->key,
							root, 0 });
	}
}

/* A follower is not notified when the files have been dropped.  So the records
 * expire some time after their worker has returned. */
static void age_missed(struct reports *r, uint32_t worker, uint64_t now_ms)
{
	size_t i;

	for (i = r->n_missed; i-- > 0;) {
		if (r->missed[i].worker != worker)
			continue;
		if (!r->missed[i].back_ms)
			r->missed[i].back_ms = now_ms;
		else if (now_ms - r->missed[i].back_ms >= MISSED_MS)
			r->missed[i] = r->missed[--r->n_missed];
	}
}

/* ---- reports ---- */

static void add_files(struct reports *r, const struct namespace *ns,
		      uint32_t worker, const schema_u64_array *files,
		      void (*add)(struct holders *h, uint64_t file,
				  uint32_t worker))
{
	size_t i;

	for (i = 0; i < files->n; i++) {
		add(&r->holders, files->at[i], worker);
		if (is_gone(ns, files->at[i]))
			slot_set_add(&r->orphans, (uint32_t)files->at[i]);
	}
}

void reports_not_dropped(struct reports *r, const struct namespace *ns,
			 uint32_t worker, const uint64_t *files, size_t n)
{
	const schema_u64_array held = { files, n };

	if (find_reporter(r, worker)) /* otherwise it will send a full report */
		add_files(r, ns, worker, &held, holders_add);
}

/* Whether no report is missing before this one.  A resent report has the same
 * number, and may contain additional changes. */
static bool is_in_sequence(const struct reporter *w,
			   const struct holds_request *req)
{
	static const struct reporter unknown;

	if (!w)
		w = &unknown;
	return w->life == req->life &&
	       (req->number == w->heard ||
		(w->heard && req->number == w->heard + 1));
}

bool reports_apply(struct reports *r, const struct namespace *ns,
		   const struct holds_request *req, uint64_t now_ms)
{
	struct reporter *w;
	size_t i;

	if (!req->worker) /* no worker has this id */
		return false;
	if (req->full)
		begin_full_report(r, req->worker);
	else if (!is_in_sequence(find_reporter(r, req->worker), req))
		return false;
	add_files(r, ns, req->worker, &req->added, holders_add);
	add_files(r, ns, req->worker, &req->complete, holders_complete);
	for (i = 0; i < req->removed.n; i++)
		holders_remove(&r->holders, req->removed.at[i], req->worker);
	held_blocks_apply(&r->blocks, &r->holders, req);
	w = get_reporter(r, req->worker);
	if (req->added.n + req->complete.n < REPORT_MANY_FILES) {
		if (w->in_full_report)
			holders_end_report(&r->holders, req->worker);
		w->in_full_report = false;
		w->has_reported_all = true;
	}
	w->life = req->life;
	w->heard = req->number;
	w->seen_ms = now_ms;
	age_missed(r, req->worker, now_ms);
	update_metric(r);
	return true;
}
