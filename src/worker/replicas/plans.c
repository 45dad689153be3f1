/*
 * Implements plans.h: the table of replicated blocks, and its description for
 * reports.
 */

#include "worker/replicas/plans.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/hot_replicas.h"

static uint64_t key_of(struct block_id block)
{
	return block.file + block.index * UINT64_C(0x9e3779b97f4a7c15);
}

struct replica_plan *plan_find(const struct hot_replicas *replicas,
			       struct block_id block)
{
	struct replica_plan *p = map_get(&replicas->by_block, key_of(block));

	return p && p->block.file == block.file && p->block.index == block.index
		       ? p
		       : NULL;
}

void plan_remove(struct hot_replicas *replicas, struct replica_plan *p)
{
	map_remove(&replicas->by_block, key_of(p->block));
	list_remove(&p->link);
	list_remove(&p->info.link);
	file_put(p->file);
	free(p);
}

static void on_info(struct file_wait *wait, int code,
		    const struct err *err ATTR_UNUSED)
{
	struct replica_plan *p = container_of(wait, struct replica_plan, info);

	if (!code)
		p->state.max = p->file->max_replicas;
}

void plan_add(struct hot_replicas *replicas, struct block_id block,
	      unsigned uses)
{
	struct replica_plan *p;

	if (map_get(&replicas->by_block, key_of(block)))
		return; /* hash collision with another block */
	p = mem_alloc(sizeof(*p));
	p->block = block;
	p->state.before = uses;
	list_push_back(&replicas->plans, &p->link);
	map_put(&replicas->by_block, key_of(block), p);
	p->file = file_get(replicas->fetcher, block.file);
	p->info.done = on_info;
	list_init(&p->info.link);
	if (file_await_info(p->file, &p->info))
		on_info(&p->info, 0, NULL);
}

void hot_replicas_apply_policy(struct hot_replicas *replicas, uint64_t file,
			       const struct rules *rules)
{
	struct list *l = replicas->plans.next;
	struct file *f = file_find(replicas->fetcher, file);
	struct replica_plan *p;

	if (f)
		f->max_replicas = file_max_replicas(rules);
	for (; f && l != &replicas->plans; l = l->next) {
		p = list_entry(l, struct replica_plan, link);
		if (p->file == f)
			p->state.max = f->max_replicas;
	}
}

struct planned_replica *plan_find_replica(struct replica_plan *p,
					  uint32_t worker)
{
	unsigned i;

	for (i = 0; i < p->n; i++)
		if (p->at[i].worker == worker)
			return &p->at[i];
	return NULL;
}

void plan_remove_replica(struct replica_plan *p, struct planned_replica *at)
{
	p->n_pending -= !at->here;
	*at = p->at[--p->n];
}

unsigned hot_replicas_list_replicas(struct hot_replicas *replicas,
				    struct block_id block,
				    uint32_t out[PLAN_REPLICAS_MAX])
{
	const struct replica_plan *p = plan_find(replicas, block);
	unsigned i, n = 0, turn;

	if (!p || !p->n)
		return 0;
	/* Rotate the list, so that clients that keep only its start use
	 * different replicas. */
	turn = replicas->rotation++ % p->n;
	for (i = 0; i < p->n; i++)
		if (p->at[(i + turn) % p->n].here)
			out[n++] = p->at[(i + turn) % p->n].worker;
	return n;
}

/* ---- descriptions ---- */

/* The texts of this section are the values of "copies" in the JSON of
 * `fs explain` and `admin report`.  Scripts match them, so do not reword them.
 * replicas_text() in show/cluster.h rewords them for people. */
static const char *const reasons[] = {
	[REPLICAS_ENOUGH] = "it is used here only",
	[REPLICAS_RULE] = "a rule says so",
	[REPLICAS_WAITS] = "readers waited for those that there were",
	[REPLICAS_HEAT] = "many read it",
	[REPLICAS_COOLED] = "fewer read it than before",
};

/* Appends to the first `len` bytes of `out`. */
static void describe(const struct hot_replicas *replicas,
		     const struct replica_plan *p, char out[HOT_REPLICAS_TEXT],
		     size_t len)
{
	unsigned i;

	len += (size_t)snprintf(out + len, HOT_REPLICAS_TEXT - len,
				"%u %s, on worker%s %" PRIu32, p->n + 1,
				p->n ? "copies" : "copy", p->n ? "s" : "",
				replicas->env->id);
	for (i = 0; i < p->n && len + 100 < HOT_REPLICAS_TEXT; i++)
		len += (size_t)snprintf(out + len, HOT_REPLICAS_TEXT - len,
					", %" PRIu32 "%s", p->at[i].worker,
					p->at[i].here ? "" : " (coming)");
	snprintf(out + len, HOT_REPLICAS_TEXT - len, "%s: %s (%u uses)",
		 i < p->n ? " and others" : "", reasons[p->why], p->state.heat);
}

void hot_replicas_explain(const struct hot_replicas *replicas, uint64_t file,
			  char out[HOT_REPLICAS_TEXT])
{
	const struct block_id first = { .file = file };
	const struct replica_plan *p = plan_find(replicas, first);
	const uintptr_t kept = (uintptr_t)map_get(&replicas->kept, file);

	out[0] = '\0';
	if (p)
		describe(replicas, p, out, 0);
	else if (kept == REPLICA_IN_USE)
		snprintf(out, HOT_REPLICAS_TEXT, "a copy, as many read it");
	else if (kept == REPLICA_LOADED)
		snprintf(out, HOT_REPLICAS_TEXT,
			 "a copy, loaded while its home worker was restarting");
	else if (kept == REPLICA_RECLAIMABLE)
		snprintf(out, HOT_REPLICAS_TEXT,
			 "a spare copy: the first to go when room is needed");
}

bool hot_replicas_describe_next(const struct hot_replicas *replicas,
				const struct replica_plan **at,
				char out[HOT_REPLICAS_TEXT])
{
	const struct list *l = *at ? (*at)->link.next : replicas->plans.next;
	int len;

	for (; l != &replicas->plans; l = l->next) {
		*at = list_entry(l, const struct replica_plan, link);
		if (!(*at)->n)
			continue;
		len = snprintf(out, HOT_REPLICAS_TEXT,
			       "file %" PRIu64 ", block %" PRIu32 ": ",
			       (*at)->block.file, (*at)->block.index);
		describe(replicas, *at, out, (size_t)len);
		return true;
	}
	return false;
}
