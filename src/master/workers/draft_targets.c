/* Implements draft_targets.h. */

#include "master/workers/draft_targets.h"

struct target_search {
	const struct workers *workers;
	const struct draft_target *target;
};

static bool is_among(uint32_t worker, schema_u32_array ids)
{
	while (ids.n > 0)
		if (ids.at[--ids.n] == worker)
			return true;
	return false;
}

bool draft_target_is_in_service(const struct known_worker *k)
{
	return k && k->live && workers_weight(k) && !k->evacuating;
}

static unsigned target_cost(const void *context,
			    const struct placement_worker *worker)
{
	const struct target_search *s = context;
	const struct draft_target *t = s->target;
	const struct known_worker *k = workers_get(s->workers, worker->id),
				  *holder;
	unsigned cost = t->preferred.n && !is_among(k->id, t->preferred);

	if (is_among(k->id, t->holders) || (k->evacuating && t->holders.n))
		return COST_EXCLUDED;
	for (size_t i = 0; i < t->holders.n; i++) {
		holder = workers_get(s->workers, t->holders.at[i]);
		if (draft_target_is_in_service(holder))
			cost += placement_overlap(holder->domain, k->domain);
	}
	if (k->evacuating || (k->heartbeats && k->draft_free < t->length))
		cost += COST_UNHEALTHY;
	if (t->optional && cost >= COST_SAME_HOST)
		return COST_EXCLUDED;
	if (is_among(k->id, t->failed) ||
	    loop_now_ms(s->workers->o.loop) < k->peer.avoided_until_ms)
		cost += COST_UNHEALTHY;
	return cost;
}

uint32_t draft_target_choose(const struct workers *w,
			     const struct draft_target *t)
{
	const struct worker_set set = workers_set(w);
	const struct placement_worker *best = placement_cheapest(
		&set, t->key, target_cost, &(struct target_search){ w, t });

	return best ? best->id : 0;
}
