/* Implements draft_pages.h. */
#include "store/drafts/draft_pages.h"

#include "base/time_ns.h"
#include "runtime/memory/memory.h"

#define SAMPLE_BYTES (UINT64_C(32) << 20)
/* A disk is slow if writers wait for it 0.5 s per GB, which is more than new
 * pages cost them.  Otherwise it is fast if it has taken 200 MB/s. */
#define SLOW_WAIT_NS  (SAMPLE_BYTES / 2)
#define FAST_TOTAL_NS (5 * SAMPLE_BYTES)

static void pages_sample_disk(struct draft_pages *p,
			      const struct written_range *r)
{
	if (!p->began_ns) {
		p->began_ns = r->now_ns;
		return;
	}
	p->bytes += r->bytes;
	p->waited_ns += r->waited_ns;
	if (p->waited_ns >= SLOW_WAIT_NS)
		p->disk_is_fast = false;
	else if (p->bytes < SAMPLE_BYTES)
		return;
	else if (r->now_ns <= p->began_ns + FAST_TOTAL_NS)
		p->disk_is_fast = true;
	p->began_ns = r->now_ns;
	p->bytes = p->waited_ns = 0;
}

/* Kept pages reduce the unused memory, so they take at most half of it. */
static enum pages_verdict pages_check_memory(struct draft_pages *p,
					     const struct written_range *r)
{
	p->unused_age_bytes += r->bytes;
	if (p->unused_age_bytes >= SAMPLE_BYTES ||
	    r->now_ns >= p->unused_ns + TIME_NS_S) {
		p->unused = memory_unused("");
		p->unused_ns = r->now_ns;
		p->unused_age_bytes = 0;
	}
	if (!p->unused)
		return PAGES_DROP_ALL;
	return r->draft_bytes + SAMPLE_BYTES <= p->unused ? PAGES_KEEP
							  : PAGES_DROP;
}

enum pages_verdict draft_pages_decide(struct draft_pages *p,
				      const struct written_range *r)
{
	enum pages_verdict verdict;

	mutex_lock(&p->mutex);
	pages_sample_disk(p, r);
	verdict = pages_check_memory(p, r);
	if (verdict == PAGES_KEEP && p->disk_is_fast)
		verdict = PAGES_DROP;
	mutex_unlock(&p->mutex);
	return verdict;
}
