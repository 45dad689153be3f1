/* Decides whether the workers of a draft are gone (loss.h). */

#include "master/persist/ops/loss.h"

/* How long a leader expects a worker of which it knows nothing, as after a
 * restart of the whole cluster.  This is the default worker.restart-grace. */
#define UNHEARD_MS 120000

bool draft_is_lost(const struct persister *p, const struct staged *staged)
{
	const struct known_worker *k;
	size_t i;

	for (i = 0; i < staged->workers.n; i++) {
		k = workers_get(p->o.workers, staged->workers.at[i]);
		if (k && k->live)
			return false;
	}
	return staged->draft != 0;
}

static uint64_t worker_gone_ms(const struct persister *p, uint32_t id)
{
	const struct worker_entry *e =
		worker_table_get(&p->o.workers->table, id);
	const uint64_t due_ms = p->recoveries.began_ms + UNHEARD_MS;

	if (e)
		return e->info.live || e->info.restarting ? LOSS_UNKNOWN
							  : e->changed_ms;
	if (persister_now_ms(p) >= due_ms)
		return due_ms;
	return namespace_worker_retired(persister_tree(p), id) &&
			       persister_now_ms(p) >=
				       p->recoveries.began_ms + WORKERS_DEAD_MS
		       ? p->recoveries.began_ms
		       : LOSS_UNKNOWN;
}

uint64_t loss_known_ms(const struct persister *p, const struct staged *staged)
{
	uint64_t known_ms = 0;

	if (!draft_is_lost(p, staged))
		return LOSS_UNKNOWN;
	if (!staged->workers.n) /* they have returned without it */
		return p->recoveries.healthy_ms;
	for (size_t i = 0; i < staged->workers.n; i++) {
		const uint64_t ms = worker_gone_ms(p, staged->workers.at[i]);

		if (known_ms < ms)
			known_ms = ms;
	}
	return known_ms;
}

bool persister_knows_loss(const struct persister *p,
			  const struct staged *staged)
{
	return loss_known_ms(p, staged) != LOSS_UNKNOWN;
}
