/* Implements replica_needs.h. */

#include "master/workers/replica_needs.h"

#include <sys/param.h>
#include <sys/stat.h>

#include "core/namespace/policy/rules.h"
#include "master/workers/replica_surplus.h"
#include "runtime/loop/timeout.h"

#define VERSIONS_MAX 64
#define RESTART_MS   timeout_scaled(3000)

/* The holders of one file, on workers that are live or restarting. */
struct replica_census {
	struct file_holder at[FILE_HOLDERS_MAX]; /* only those in service */
	unsigned n;
	unsigned reachable; /* of them: live, and confirmed by a report */
	bool has_live_replica;
};

static const struct holders *holders_of(const struct need_context *c)
{
	return &c->workers->o.reports->holders;
}

static const struct namespace *tree(const struct need_context *c)
{
	return c->workers->o.tree(c->workers->o.owner);
}

bool replicas_are_expected(const struct workers *w, uint32_t worker)
{
	const struct known_worker *k = workers_get(w, worker);

	return workers_is_restarting(w, worker) ||
	       (k && !k->live && !k->retired &&
		loop_now_ms(w->o.loop) - k->seen_ms < RESTART_MS);
}

static bool find_cached_version(const struct need_context *c, uint32_t slot,
				struct inode_view *v)
{
	uint64_t versions[VERSIONS_MAX];
	const unsigned n = holders_versions(holders_of(c), slot, 0, versions,
					    VERSIONS_MAX);

	for (unsigned i = 0; i < n; i++)
		if (!namespace_get(tree(c), versions[i], v))
			return S_ISREG(v->mode) && v->length &&
			       v->id == v->file_id;
	return false;
}

/* A file of several blocks is spread over workers, so any part of it makes a
 * holder.  Only complete replicas satisfy a policy or a decommission.
 * Otherwise the workers are asked to load their blocks, which costs nothing if
 * they already have them. */
static void take_census(const struct need_context *c, struct replica_need *need,
			struct replica_census *census)
{
	const unsigned n = holders_describe(holders_of(c), need->id, census->at,
					    FILE_HOLDERS_MAX);

	census->n = census->reachable = 0;
	census->has_live_replica = false;
	for (unsigned i = 0; i < n; i++) {
		const struct file_holder holder = census->at[i];
		const struct known_worker *k =
			workers_get(c->workers, holder.worker);
		const bool live = k && k->live;

		if (need->blocks == 1 && !holder.complete)
			continue;
		if (live && k->retired) {
			need->source = k->id;
			continue;
		}
		if (!live && !replicas_are_expected(c->workers, holder.worker))
			continue;
		census->at[census->n++] = holder;
		census->reachable += live && holder.confirmed;
		census->has_live_replica |= live && holder.complete;
		need->replicas += holder.complete;
	}
}

static bool census_has(const struct replica_census *census, uint32_t worker)
{
	for (unsigned i = 0; i < census->n; i++)
		if (census->at[i].worker == worker)
			return true;
	return false;
}

/* Whether the home worker of some block has no part of the file. */
static bool lacks_a_home(const struct need_context *c,
			 struct replica_need *need,
			 const struct replica_census *census)
{
	const struct worker_set set = workers_homes(c->workers);
	struct block_id block = { .file = need->id };
	uint32_t home;

	need->home = placement_home(&set, block);
	if (!census_has(census, need->home))
		return true;
	/* If a single worker has only a part of the file, the rest was never
	 * read. */
	if (!need->replicas && census->n == 1)
		return false;
	for (block.index = 1; block.index < need->blocks; block.index++) {
		home = placement_home(&set, block);
		if (!census_has(census, home) &&
		    !holders_has(holders_of(c), need->id, home))
			return true;
	}
	return false;
}

/* Whether there are more copies of blocks than their homes and a policy need.
 */
static bool has_duplicates(const struct need_context *c,
			   const struct replica_need *need,
			   const struct replica_census *census)
{
	uint64_t blocks = 0;

	for (unsigned i = 0; i < census->n; i++)
		blocks +=
			census->at[i].complete
				? need->blocks
				: MAX(1, held_blocks_of(
						 &c->workers->o.reports->blocks,
						 need->id, census->at[i].worker)
						 .n);
	return blocks > need->blocks * MAX(1, need->min);
}

/* While a holder is restarting, its blocks are assumed to be there. */
static bool may_move(const struct need_context *c,
		     const struct replica_need *need,
		     const struct replica_census *census, uint64_t block_size)
{
	const struct worker_set live = workers_set(c->workers);
	const struct held_file_size size = { need->id, need->length,
					     block_size };

	if (!c->rebalancing || !c->in_service || !census->n)
		return false;
	return !c->is_automatic || need->replicas ||
	       census->reachable < census->n ||
	       held_blocks_bytes(&c->workers->o.reports->blocks, holders_of(c),
				 &live, size) == need->length;
}

static uint32_t zone_of(const struct need_context *c, uint32_t worker)
{
	const struct known_worker *k = workers_get(c->workers, worker);

	return k ? k->domain.zone : 0;
}

/* Counts up to REPLICAS_MAX zones.  A worker without one is its own zone. */
static unsigned zones_add(uint32_t zones[REPLICAS_MAX], unsigned n,
			  uint32_t zone)
{
	for (unsigned i = 0; zone && i < n; i++)
		if (zones[i] == zone)
			return n;
	if (n < REPLICAS_MAX)
		zones[n++] = zone;
	return n;
}

/* Whether the required replicas could be in more zones than they are. */
static bool lacks_a_zone(const struct need_context *c,
			 const struct replica_need *need,
			 const struct replica_census *census)
{
	const struct worker_set set = workers_set(c->workers);
	uint32_t zones[REPLICAS_MAX];
	unsigned have = 0, possible = 0;

	for (unsigned i = 0; i < census->n && have < need->min; i++)
		if (census->at[i].complete)
			have = zones_add(zones, have,
					 zone_of(c, census->at[i].worker));
	for (unsigned i = 0; have < need->min && i < set.n && possible <= have;
	     i++)
		if (set.workers[i].weight)
			possible =
				zones_add(zones, possible, set.workers[i].zone);
	return possible > have;
}

/* Whether some block has more replicas than a policy allows.  Missing replicas
 * come first. */
static bool has_surplus(const struct need_context *c,
			const struct replica_need *need,
			const struct replica_census *census)
{
	struct replica_range range;

	if (!need->max || census->reachable <= need->max)
		return false;
	range = replica_range_of(c->workers, need->id, need->blocks);
	return range.most > need->max && range.fewest >= need->min;
}

struct replica_need replica_need_of(const struct need_context *c, uint32_t slot)
{
	struct replica_need need = { .kind = NEED_NOTHING, .blocks = 1 };
	struct replica_census census;
	struct namespace_totals totals;
	struct inode_view v;
	struct rules rules;

	if (!find_cached_version(c, slot, &v) ||
	    namespace_rules(tree(c), v.id, &rules))
		return need;
	namespace_totals(tree(c), &totals);
	need.id = v.id;
	need.length = v.length;
	need.mount = v.mount;
	if (totals.block_size)
		need.blocks += (v.length - 1) / totals.block_size;
	need.max = rules.max;
	need.min = rules.min < REPLICAS_MAX ? rules.min : REPLICAS_MAX;
	if (need.min > c->in_service)
		need.min = c->in_service;
	take_census(c, &need, &census);
	if (need.source && !census.has_live_replica)
		need.kind = NEED_EVACUATION;
	/* A spread file has no complete replica, however many blocks it has. */
	else if (need.blocks > 1 && has_surplus(c, &need, &census))
		need.kind = NEED_FEWER_REPLICAS;
	else if (need.replicas < need.min || lacks_a_zone(c, &need, &census))
		need.kind = NEED_MORE_REPLICAS;
	else if (may_move(c, &need, &census, totals.block_size) &&
		 lacks_a_home(c, &need, &census))
		need.kind = NEED_MOVE_HOME;
	else if (need.blocks == 1 && has_surplus(c, &need, &census))
		need.kind = NEED_FEWER_REPLICAS;
	else if (need.home && has_duplicates(c, &need, &census))
		need.is_at_home = true;
	if (need.is_at_home)
		need.kind = NEED_MOVE_HOME;
	return need;
}

uint64_t replica_need_bytes_to_move(const struct need_context *c,
				    const struct replica_need *need)
{
	const struct worker_set set = workers_homes(c->workers);
	struct block_id block = { .file = need->id };
	uint64_t n = 0;

	if (need->blocks == 1)
		return need->length;
	for (; block.index < need->blocks; block.index++)
		n += !holders_has(holders_of(c), need->id,
				  placement_home(&set, block));
	return need->length / need->blocks * n;
}

unsigned replica_need_former_homes(const struct need_context *c,
				   const struct replica_need *need,
				   uint32_t out[FILE_HOLDERS_MAX])
{
	const struct worker_set set = workers_set(c->workers);
	uint32_t kept[REPLICAS_MAX];
	unsigned n, n_kept;

	if (need->blocks > 1 && need->min > 1)
		return 0;
	n = workers_holders(c->workers, need->id, out, FILE_HOLDERS_MAX);
	n_kept = need->blocks > 1
			 ? 0
			 : placement_spread(
				   &set, (struct block_id){ .file = need->id },
				   kept, MAX(1, need->min));
	for (unsigned i = n; i-- > 0;) {
		bool stays = workers_get(c->workers, out[i])->retired;

		for (unsigned k = 0; k < n_kept; k++)
			stays |= out[i] == kept[k];
		if (stays)
			out[i] = out[--n];
	}
	return n;
}
