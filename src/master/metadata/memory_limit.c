/* Compares the namespace's memory with its limit (memory_limit.h). */

#include "master/metadata/memory_limit.h"

#include <errno.h>
#include <inttypes.h>

#include "base/amount.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/format.h"
#include "runtime/memory/job_memory.h"
#include "runtime/memory/memory_ledger.h"
#include "runtime/report/metrics.h"

enum { EXCESS_WEIGHT = 4, FORGETTING_MS = 30000 };

/* Long enough for a new leader to find a directory idle
 * (master/memory/needed.h). Recalling its leases may take as long again. */
enum { PERIOD_MS = 12000 };
/* Freeing this much in a period counts as progress, whatever the target. */
enum { PROGRESS_BYTES = 16 << 20 };

void memory_limit_init(struct memory_limit *m, struct loop *loop,
		       struct journal *journal, uint64_t bytes,
		       uint64_t ceiling)
{
	const struct namespace *ns = journal_namespace(journal);
	const struct namespace_memory now = namespace_memory(ns);
	const bool is_automatic = ceiling > bytes;

	if (!bytes || bytes > now.most)
		bytes = now.most;
	if (ceiling > now.most)
		ceiling = now.most;
	if (ceiling < bytes || namespace_began_upgraded(ns))
		ceiling = bytes;
	*m = (struct memory_limit){
		.loop = loop,
		.journal = journal,
		.bytes = ceiling,
		.target = is_automatic ? job_memory_cap(JOB_NAMESPACE, bytes)
				       : bytes,
		.last_target = bytes,
		.image_allowed = now.image > ceiling ? now.image : ceiling,
	};
	m->first_target = m->target;
	memory_limit_update(m, false);
}

/* The image outgrows the limit only if its free space is in pieces that are too
 * small.  That growth counts several times, which ends it soon.  An image that
 * was larger before, under another limit, cannot shrink and is not blamed. */
uint64_t memory_limit_used(const struct memory_limit *m)
{
	const struct namespace_memory now =
		namespace_memory(journal_namespace(m->journal));
	const uint64_t excess =
		now.image > m->image_allowed ? now.image - m->image_allowed : 0;

	return now.live + EXCESS_WEIGHT * excess;
}

static bool target_may_rise(const struct memory_limit *m)
{
	return most(m->first_target, m->target) < m->last_target;
}

static uint64_t mark_bytes(const struct memory_limit *m, enum memory_mark mark)
{
	return (mark == MEMORY_NO_LISTINGS && !target_may_rise(m) ? m->bytes
								  : m->target) /
	       100 * mark;
}

bool memory_limit_reached(const struct memory_limit *m, enum memory_mark mark)
{
	return memory_limit_used(m) >= mark_bytes(m, mark);
}

void memory_limit_update(struct memory_limit *m, bool forgotten)
{
	const uint64_t used = memory_limit_used(m);

	if (forgotten || !m->was_high)
		m->relieved_ms = loop_now_ms(m->loop);
	if (forgotten)
		m->forgetting_until_ms = loop_now_ms(m->loop) + FORGETTING_MS;
	if (forgotten)
		m->period.freed += excess(m->last_used, used);
	m->last_used = used;
	m->was_high = used >= m->bytes / 100 * MEMORY_NO_LISTINGS;
	metric_set(METRIC_namespace_bytes, used);
	metric_set(METRIC_namespace_limit_bytes, m->bytes);
}

static bool period_goes_on(const struct memory_limit *m)
{
	return m->period.end_ms &&
	       loop_now_ms(m->loop) <
		       m->period.end_ms + (m->has_recalled ? PERIOD_MS : 0);
}

/* A trickle of forgotten names does not count: listings would crawl for ever.
 */
void memory_limit_review_target(struct memory_limit *m)
{
	const uint64_t now_ms = loop_now_ms(m->loop);
	const uint64_t kept =
		memory_limit_used(m) / MEMORY_ENOUGH_FORGOTTEN * 100;

	if (!target_may_rise(m) ||
	    !memory_limit_reached(m, MEMORY_ENOUGH_FORGOTTEN)) {
		m->period.end_ms = 0;
	} else if (period_goes_on(m)) {
		return;
	} else if (!m->period.end_ms ||
		   m->period.freed >=
			   least(m->first_target / 8, PROGRESS_BYTES)) {
		m->period.end_ms = now_ms + PERIOD_MS;
		m->period.freed = 0;
		m->has_recalled = false;
	} else {
		m->target = least(kept + m->first_target, m->last_target);
		m->period.end_ms = m->forgetting_until_ms = 0;
		memory_ledger_note_overrun();
	}
}

bool memory_limit_is_exhausted(const struct memory_limit *m)
{
	return m->was_high &&
	       loop_now_ms(m->loop) - m->relieved_ms >= MEMORY_PATIENCE_MS;
}

static const char *refusal_cause(const struct memory_limit *m)
{
	if (m->lacks_reports)
		return "cannot forget entries while a worker that may cache "
		       "them is absent: start the worker, run `acached admin "
		       "removeWorker`, or raise master.memory-limit";
	if (m->lacks_census)
		return "cannot forget directories while a mountpoint does not "
		       "report which are in use: upgrade it, check its log, "
		       "or raise master.memory-limit";
	return "its entries are cached, changed or in use, or are directories "
	       "that a gateway or the library has visited: raise "
	       "master.memory-limit, free or remove files, or unmount a "
	       "storage";
}

static int memory_limit_refuse(const struct memory_limit *m, struct err *err)
{
	metric_add(METRIC_namespace_refusals, 1);
	return err_set(err, -ENOSPC,
		       "the master's namespace has reached its memory limit of "
		       "%" PRIu64 " MiB, and %s",
		       m->bytes >> 20, refusal_cause(m));
}

int memory_limit_admit_listing(const struct memory_limit *m, struct err *err)
{
	if (memory_limit_is_exhausted(m))
		return memory_limit_refuse(m, err);
	return memory_limit_used(m) + m->arriving <
			       mark_bytes(m, MEMORY_NO_LISTINGS)
		       ? 0
		       : -EAGAIN;
}

int memory_limit_admit_change(const struct memory_limit *m, struct err *err)
{
	return memory_limit_used(m) >= m->bytes ? memory_limit_refuse(m, err)
						: 0;
}

bool memory_limit_is_forgetting(const struct memory_limit *m)
{
	return loop_now_ms(m->loop) < m->forgetting_until_ms;
}
