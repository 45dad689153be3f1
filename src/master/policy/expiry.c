/* Finds expired TTLs, has the workers drop the cached data, and journals the
 * expiry (expiry.h). */
#include "master/policy/expiry.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define SCAN_MS       1000  /* each scan covers a quarter of the policies */
#define RETRY_MS      10000 /* after a failure of a worker or of the journal */
#define OVERDUE_MS    60000 /* Such a TTL is not postponed any more. */
#define REPORT_GAP_MS 10000 /* allowed between two parts of a block report */

static const struct namespace *tree(const struct expiry *e)
{
	return journal_namespace(e->journal);
}

static void on_scan(struct timer *timer);

static void schedule_scan(struct expiry *e, uint64_t ms)
{
	e->busy = false;
	if (!e->stopped)
		loop_timer_start(e->loop, &e->scan, ms, on_scan);
}

/* Workers whose files are not all known drop theirs later. */
static void note_absent_workers(struct expiry *e, uint64_t root)
{
	const struct workers *w = e->workers;

	for (size_t i = 0; root && i < w->n; i++)
		if (!w->at[i]->live || w->at[i]->reporting)
			reports_ttl_missed(
				w->o.reports,
				(struct missed_ttl){ w->at[i]->id, root, 0 });
}

static void on_expired(struct journal_req *req,
		       const struct namespace_result *res)
{
	struct expiry *e = container_of(req, struct expiry, req);

	if (!res->code && !e->stopped)
		note_absent_workers(e, res->id);
	/* -ENOENT: the TTL was changed meanwhile. */
	schedule_scan(e, res->code && res->code != -ENOENT ? RETRY_MS : 0);
}

static void on_dropped(struct drop_below *d)
{
	struct expiry *e = container_of(d, struct expiry, drop);
	struct journal_record r = {
		.type = JOURNAL_expire,
		.expire = { { e->ttl.path, strlen(e->ttl.path) },
			    e->ttl.ttl_end_ms },
	};

	if (e->stopped) {
		e->busy = false;
		return;
	}
	if (d->code) {
		log_warn("cannot expire a TTL", "path=\"%s\" error=\"%s\"",
			 e->ttl.path, d->err.msg);
		schedule_scan(e, RETRY_MS);
		return;
	}
	log_info("TTL expired", "path=\"%s\" files=%" PRIu64 " bytes=%" PRIu64,
		 e->ttl.path, d->files, d->bytes);
	journal_submit(e->journal, &r, &e->req, on_expired);
}

/* A file is exempt if a more specific path has a TTL or pins it. */
static bool file_expires(struct drop_below *d, const struct inode_view *v)
{
	const struct expiry *e = container_of(d, struct expiry, drop);
	uint64_t by[RULE_KINDS];
	struct rules rules;

	if (namespace_ruled_by(tree(e), v->id, by) ||
	    namespace_rules(tree(e), v->id, &rules))
		return false;
	return by[RULE_TTL] == e->root &&
	       ((!rules.pinned && !rules.partial) ||
		by[RULE_PIN] == e->ruled_by[RULE_PIN]);
}

/* For a missed expiry: the TTL, and any pin on the same path, are already gone.
 */
static bool file_has_expired(struct drop_below *d, const struct inode_view *v)
{
	const struct expiry *e = container_of(d, struct expiry, drop);
	uint64_t by[RULE_KINDS];
	struct rules rules;

	return !namespace_ruled_by(tree(e), v->id, by) &&
	       !namespace_rules(tree(e), v->id, &rules) && !rules.pinned &&
	       !rules.partial && by[RULE_TTL] == e->ruled_by[RULE_TTL];
}

static void on_missed_dropped(struct drop_below *d)
{
	struct expiry *e = container_of(d, struct expiry, drop);

	if (d->code)
		reports_ttl_missed(e->workers->o.reports,
				   (struct missed_ttl){ d->only, e->root, 0 });
	schedule_scan(e, d->code ? RETRY_MS : 0);
}

/* If a worker that missed an expiry has returned, has it drop the data and
 * returns true. */
static bool drop_missed(struct expiry *e)
{
	struct reports *r = e->workers->o.reports;
	const struct known_worker *k;
	size_t i;

	for (i = r->n_missed; i-- > 0;) {
		k = workers_get(e->workers, r->missed[i].worker);
		if (!k || !k->live || k->reporting)
			continue;
		e->root = r->missed[i].root;
		r->missed[i] = r->missed[--r->n_missed];
		if (namespace_ruled_by(tree(e), e->root, e->ruled_by))
			continue;
		e->busy = true;
		e->drop = (struct drop_below){
			.loop = e->loop,
			.workers = e->workers,
			.only = k->id,
			.cause = DROP_TTL,
			.should_drop = file_has_expired,
			.done = on_missed_dropped,
		};
		drop_below_start(&e->drop, e->root);
		return true;
	}
	return false;
}

/* Scans the next part of the policies for a TTL that expired at least
 * `ago_ms` ago. */
static bool find_expired(struct expiry *e, uint64_t ago_ms)
{
	const struct workers_options *o = &e->workers->o;
	const uint64_t now_ms = o->wall_ms(o->owner);

	while (namespace_next_ruled(tree(e), &e->at, &e->ttl))
		if (e->ttl.ttl_end_ms && e->ttl.ttl_end_ms + ago_ms <= now_ms)
			return true;
	return false;
}

static void on_scan(struct timer *timer)
{
	struct expiry *e = container_of(timer, struct expiry, scan);
	const uint64_t now_ms = loop_now_ms(e->loop);
	const bool postponed = now_ms < e->not_before_ms;
	struct inode_view v;
	size_t rest;

	if (postponed && now_ms < e->began_ms + OVERDUE_MS) {
		schedule_scan(e, SCAN_MS);
		return;
	}
	if (!find_expired(e, postponed ? OVERDUE_MS : 0)) {
		if (!drop_missed(e))
			schedule_scan(e, SCAN_MS);
		return;
	}
	e->busy = true;
	e->root = 0;
	if (namespace_find(tree(e), e->ttl.path, strlen(e->ttl.path), &v,
			   &rest) == 0 &&
	    namespace_ruled_by(tree(e), v.id, e->ruled_by) == 0)
		e->root = v.id;
	if (postponed)
		note_absent_workers(e, e->root);
	e->drop = (struct drop_below){
		.loop = e->loop,
		.workers = e->workers,
		.cause = DROP_TTL,
		.should_drop = file_expires,
		.done = on_dropped,
	};
	drop_below_start(&e->drop, e->root);
}

void expiry_init(struct expiry *e, struct loop *loop, struct journal *journal,
		 struct workers *workers)
{
	*e = (struct expiry){
		.loop = loop,
		.journal = journal,
		.workers = workers,
		.began_ms = loop_now_ms(loop),
	};
	list_init(&e->scan.link);
	expiry_postpone(e);
	schedule_scan(e, SCAN_MS);
}

void expiry_postpone(struct expiry *e)
{
	e->not_before_ms = loop_now_ms(e->loop) + REPORT_GAP_MS;
}

void expiry_stop(struct expiry *e)
{
	e->stopped = true;
	loop_timer_stop(&e->scan);
}

bool expiry_idle(const struct expiry *e)
{
	return !e->busy;
}
