/* Applies a whole worker set or a delta to a process's peers, and derives the
 * sets by which it places blocks. */

#include <stdlib.h>

#include "base/mem.h"
#include "cluster/set.h"
#include "cluster/worker_table.h"

static bool delta_fits(const struct peer_set *s,
		       const struct workers_reply *reply)
{
	uint64_t digest = s->digest;
	const struct peer *p;

	for (size_t i = 0; i < reply->workers.n; i++) {
		p = peer_set_get(s, reply->workers.at[i].id);
		digest += worker_entry_hash(&reply->workers.at[i]) -
			  (p ? p->hash : 0);
	}
	return s->live.workers && digest == reply->digest;
}

static void forget_states(struct peer_set *s)
{
	struct peer *p;

	for (struct list *at = s->peers.next; at != &s->peers; at = at->next) {
		p = list_entry(at, struct peer, link);
		p->live = p->restarting = false;
		p->hash = 0;
	}
	s->digest = 0;
}

static void learn_peer(struct peer_set *s, const struct worker_info *info)
{
	struct peer *p = peer_set_get(s, info->id);

	if (!p) {
		p = mem_alloc(sizeof(*p));
		peer_init(p, s->env, info->id);
		list_push_back(&s->peers, &p->link);
		map_put(&s->by_id, p->id, p);
	}
	s->digest -= p->hash;
	p->hash = worker_entry_hash(info);
	s->digest += p->hash;
	p->live = info->live;
	p->restarting = info->restarting;
	p->pool = info->pool;
	p->weight = info->capacity;
	p->domain.host = placement_label(info->host.ptr, info->host.len);
	p->domain.zone = placement_label(info->zone.ptr, info->zone.len);
	peer_set_addresses(p, info->host, &info->addresses, info->node);
}

/* Finds the worker on this host, and stops probing those that have left. */
static void review_peers(struct peer_set *s)
{
	struct peer *p;

	s->near = s->n_far = 0;
	for (struct list *at = s->peers.next; at != &s->peers; at = at->next) {
		p = list_entry(at, struct peer, link);
		if (p->live && peer_has_socket(p))
			s->near = p->id;
		else if (p->live)
			s->n_far++;
		if (!p->live && p->away)
			peer_forget(p);
	}
}

/* `without` is a worker to leave out, or 0. */
static struct worker_set make_set(const struct peer_set *s, bool restarting_too,
				  uint32_t without)
{
	struct placement_worker *workers =
		mem_array(s->by_id.used + 1, sizeof(*workers));
	struct worker_set set = { .workers = workers };
	const struct peer *p;

	for (const struct list *at = s->peers.next; at != &s->peers;
	     at = at->next) {
		p = list_entry(at, const struct peer, link);
		if ((p->live || (restarting_too && p->restarting)) &&
		    p->id != without)
			workers[set.n++] = (struct placement_worker){
				p->id, p->domain.zone, p->weight
			};
	}
	return set;
}

static bool same_workers(const struct worker_set *a, const struct worker_set *b)
{
	if (!a->workers || a->n != b->n)
		return false;
	for (unsigned i = 0; i < a->n; i++)
		if (a->workers[i].id != b->workers[i].id ||
		    a->workers[i].zone != b->workers[i].zone ||
		    a->workers[i].weight != b->workers[i].weight)
			return false;
	return true;
}

static void free_set(struct worker_set *set)
{
	free((void *)(uintptr_t)set->workers);
	set->workers = NULL;
	set->n = 0;
}

static void update_live(struct peer_set *s, uint32_t self)
{
	struct worker_set fresh = make_set(s, false, 0);

	if (same_workers(&s->live, &fresh)) {
		free_set(&fresh);
		return;
	}
	free_set(&s->before);
	s->before = s->live.workers ? s->live : make_set(s, false, self);
	s->live = fresh;
	s->live_version++;
	s->changed_ms = loop_now_ms(s->env->loop);
}

static void update_homes(struct peer_set *s)
{
	struct worker_set fresh = make_set(s, true, 0);

	s->homes_version += !same_workers(&s->homes, &fresh);
	free_set(&s->homes);
	s->homes = fresh;
}

bool peer_set_learn(struct peer_set *s, const struct workers_reply *reply,
		    uint32_t self)
{
	if (reply->delta && !delta_fits(s, reply))
		return false;
	if (!reply->delta)
		forget_states(s);
	for (size_t i = 0; i < reply->workers.n; i++)
		if (reply->workers.at[i].id)
			learn_peer(s, &reply->workers.at[i]);
	if (!reply->delta || reply->workers.n) {
		review_peers(s);
		update_live(s, self);
		update_homes(s);
	}
	s->live.epoch = s->homes.epoch = reply->epoch;
	if (reply->block_size)
		s->block_size = reply->block_size;
	return true;
}

void peer_set_forget(struct peer_set *s)
{
	peer_set_disconnect(s);
	free_set(&s->live);
	free_set(&s->homes);
	free_set(&s->before);
	s->live_version++;
}
