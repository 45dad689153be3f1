#include "worker/state.h"

void scans_note_use(struct worker *w, uint64_t file)
{
	struct store_file_state st;

	if (!w->o.scan_rate || store_file_state(w->store, file, &st) ||
	    !st.rules.group || store_quota_is_full(w->store, &st.rules))
		return;
	w->scans.neighbour = st.rules.group;
	w->scans.until_ms = loop_now_ms(w->loop) + THROTTLE_IN_USE_MS;
}

bool scans_is_slowed(const struct worker *w, const struct store_rules *rules)
{
	return loop_now_ms(w->loop) < w->scans.until_ms &&
	       rules->group != w->scans.neighbour && !rules->pinned &&
	       store_quota_is_full(w->store, rules);
}

uint64_t scans_delay_ms(struct worker *w, const struct store_rules *rules,
			uint64_t len)
{
	const uint64_t now_ms = loop_now_ms(w->loop);
	struct scans *s = &w->scans;
	uint64_t delay_ms;

	if (!scans_is_slowed(w, rules))
		return 0;
	s->limiter.rate = w->o.scan_rate;
	s->limiter.max_delay_ms = SCANS_DELAY_MAX_MS;
	delay_ms = rate_limiter_delay_ms(&s->limiter, now_ms);
	rate_limiter_charge(&s->limiter, now_ms, len);
	return delay_ms;
}
