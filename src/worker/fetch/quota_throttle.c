/* Implements quota_throttle.h.  A *scan* is the reading of a data set that has
 * used up its quota, as in the key `worker.scan-rate`. */

#include "worker/fetch/fetcher.h"

/* How long a data set counts as in use after a sign of a reader.  Clients
 * report their open files every 3 s. */
#define PRESENT_MS 4000

void scans_note_use(struct fetcher *fetcher, uint64_t file)
{
	struct store_file_state st;

	if (!fetcher->o.scan_rate ||
	    store_file_state(fetcher->store, file, &st) || !st.rules.group ||
	    store_quota_is_full(fetcher->store, &st.rules))
		return;
	fetcher->scans.neighbour = st.rules.group;
	fetcher->scans.until_ms = loop_now_ms(fetcher->loop) + PRESENT_MS;
}

bool scans_is_slowed(const struct fetcher *fetcher,
		     const struct store_rules *rules)
{
	return loop_now_ms(fetcher->loop) < fetcher->scans.until_ms &&
	       rules->group != fetcher->scans.neighbour && !rules->pinned &&
	       store_quota_is_full(fetcher->store, rules);
}

uint64_t scans_delay_ms(struct fetcher *fetcher,
			const struct store_rules *rules, uint64_t len)
{
	const uint64_t now_ms = loop_now_ms(fetcher->loop);
	struct scans *s = &fetcher->scans;
	uint64_t delay_ms;

	if (!scans_is_slowed(fetcher, rules))
		return 0;
	s->limiter.rate = fetcher->o.scan_rate;
	s->limiter.max_delay_ms = SCANS_DELAY_MAX_MS;
	delay_ms = rate_limiter_delay_ms(&s->limiter, now_ms);
	rate_limiter_charge(&s->limiter, now_ms, len);
	return delay_ms;
}
