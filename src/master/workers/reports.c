/*
 * Applies the workers' block reports to the table of which worker caches which
 * file.
 *
 * Also tracks orphans (reported files that are not in the namespace) and missed
 * TTLs.  A TTL is missed if it expires while a worker is unreachable, so that
 * the worker still has to drop the files.
 */

#include "master/workers/reports.h"

#include <stdlib.h>

#include "base/mem.h"
#include "runtime/metrics.h"

#define FORGET_MS   (UINT64_C(3600) * 1000)
#define ORPHANS_MIN 64
#define SILENT_MS   8000 /* a worker reports to each master within 4 s */
#define MISSED_MAX  4096 /* missed TTLs that are remembered */
/* The leader handles them within this time after the worker returns. */
#define MISSED_MS 60000

void reports_init(struct reports *r)
{
	*r = (struct reports){ 0 };
	holders_init(&r->holders);
}

void reports_close(struct reports *r)
{
	holders_close(&r->holders);
	held_blocks_close(&r->blocks);
	activity_close(&r->activity);
	free(r->at);
	free(r->orphans);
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
	size_t i;

	for (i = 0; i < r->n; i++)
		if (r->at[i].worker == worker)
			return &r->at[i];
	return NULL;
}

static struct reporter *get_reporter(struct reports *r, uint32_t worker)
{
	struct reporter *w = find_reporter(r, worker);

	if (w)
		return w;
	r->at = mem_resize(r->at, r->n + 1, sizeof(*r->at));
	w = &r->at[r->n++];
	*w = (struct reporter){ .worker = worker };
	return w;
}

void reports_forget(struct reports *r, uint32_t worker)
{
	struct reporter *w = find_reporter(r, worker);

	if (!w)
		return;
	holders_remove_worker(&r->holders, worker);
	held_blocks_remove_worker(&r->blocks, worker);
	*w = r->at[--r->n];
	update_metric(r);
}

void reports_expire(struct reports *r, uint64_t now_ms)
{
	size_t i;

	holders_sweep(&r->holders);
	update_metric(r);
	for (i = 0; i < r->n; i++)
		if (now_ms - r->at[i].seen_ms >= FORGET_MS) {
			reports_forget(r, r->at[i].worker);
			return;
		}
}

uint64_t reports_last_number(struct reports *r, uint32_t worker, uint64_t life)
{
	const struct reporter *w = find_reporter(r, worker);

	if (w && w->heard && life && w->life == life)
		return w->heard;
	reports_forget(r, worker);
	return 0;
}

/* ---- orphans ---- */

static bool is_orphan(const struct reports *r, const struct namespace *ns,
		      uint64_t file)
{
	struct inode_view v;
	uint32_t holder;

	return holders_get(&r->holders, file, &holder, 1) &&
	       namespace_get(ns, file, &v);
}

/* Records an orphan.  Most resolve themselves, because the leader has the
 * worker drop the file or the namespace catches up.  Those are purged when the
 * array is full. */
static void add_orphan(struct reports *r, const struct namespace *ns,
		       uint64_t file)
{
	size_t i, kept = 0;

	if (r->n_orphans == r->capacity) {
		for (i = 0; i < r->n_orphans; i++)
			if (is_orphan(r, ns, r->orphans[i]))
				r->orphans[kept++] = r->orphans[i];
		r->n_orphans = kept;
		r->n_deferred = 0;
		r->capacity = 2 * (kept > ORPHANS_MIN ? kept : ORPHANS_MIN);
		r->orphans = mem_resize(r->orphans, r->capacity,
					sizeof(*r->orphans));
	}
	r->orphans[r->n_orphans++] = file;
}

void reports_stale(struct reports *r, const struct namespace *ns,
		   const uint64_t *files, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++)
		if (is_orphan(r, ns, files[i]))
			add_orphan(r, ns, files[i]);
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
	size_t i;

	for (i = 0; i < r->n; i++)
		if (now_ms - r->at[i].seen_ms >= SILENT_MS)
			reports_ttl_missed(r,
					   (struct missed_ttl){ r->at[i].worker,
								root, 0 });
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
		if (is_orphan(r, ns, files->at[i]))
			add_orphan(r, ns, files->at[i]);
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
		reports_forget(r, req->worker);
	else if (!is_in_sequence(find_reporter(r, req->worker), req))
		return false;
	add_files(r, ns, req->worker, &req->added, holders_add);
	add_files(r, ns, req->worker, &req->complete, holders_complete);
	for (i = 0; i < req->removed.n; i++)
		holders_remove(&r->holders, req->removed.at[i], req->worker);
	held_blocks_apply(&r->blocks, &r->holders, req);
	w = get_reporter(r, req->worker);
	w->life = req->life;
	w->heard = req->number;
	w->seen_ms = now_ms;
	age_missed(r, req->worker, now_ms);
	update_metric(r);
	return true;
}
