/*
 * Implements plans.h: the table of replicated blocks, and its description for
 * reports.
 */

#include "worker/replicas/plans.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/replicas.h"

static uint64_t key_of(struct block_id block)
{
	return block.file + block.index * UINT64_C(0x9e3779b97f4a7c15);
}

struct replica_plan *plan_find(const struct replicas *replicas,
			       struct block_id block)
{
	struct replica_plan *p = map_get(&replicas->by_block, key_of(block));

	return p && p->block.file == block.file && p->block.index == block.index
		       ? p
		       : NULL;
}

void plan_remove(struct replicas *replicas, struct replica_plan *p)
{
	map_remove(&replicas->by_block, key_of(p->block));
	list_remove(&p->link);
	list_remove(&p->info.link);
	file_put(p->file);
	free(p);
}

/* The next decision finds the result in the file. */
static void on_info(struct file_wait *, int, const struct err *)
{
}

void plan_add(struct replicas *replicas, struct block_id block, unsigned uses)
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
	(void)file_await_info(p->file, &p->info);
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

unsigned hot_replicas_list_replicas(struct replicas *replicas,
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
static void describe(const struct replicas *replicas,
		     const struct replica_plan *p, char out[REPLICAS_TEXT],
		     size_t len)
{
	unsigned i;

	len += (size_t)snprintf(out + len, REPLICAS_TEXT - len,
				"%u %s, on worker%s %" PRIu32, p->n + 1,
				p->n ? "copies" : "copy", p->n ? "s" : "",
				replicas->env->id);
	for (i = 0; i < p->n && len + 100 < REPLICAS_TEXT; i++)
		len += (size_t)snprintf(out + len, REPLICAS_TEXT - len,
					", %" PRIu32 "%s", p->at[i].worker,
					p->at[i].here ? "" : " (coming)");
	snprintf(out + len, REPLICAS_TEXT - len, "%s: %s (%u uses)",
		 i < p->n ? " and others" : "", reasons[p->why], p->state.heat);
}

void replicas_explain(const struct replicas *replicas, uint64_t file,
		      enum store_role role, char out[REPLICAS_TEXT])
{
	static const char *const roles[STORE_ROLES] = {
		[STORE_HOT_REPLICA] = "a copy, as many read it",
		[STORE_LOADED_REPLICA] =
			"a copy, loaded while its home worker was restarting",
		[STORE_SPARE_REPLICA] =
			"a spare copy: the first to go when room is needed",
		[STORE_LOCAL_REPLICA] =
			"a local replica in spare space, because "
			"this host reads the file repeatedly",
	};
	const struct replica_plan *p =
		plan_find(replicas, (struct block_id){ .file = file });

	if (p && role != STORE_LOCAL_REPLICA)
		describe(replicas, p, out, 0);
	else
		snprintf(out, REPLICAS_TEXT, "%s",
			 roles[role] ? roles[role] : "");
}

bool hot_replicas_describe_next(const struct replicas *replicas,
				const struct replica_plan **at,
				char out[REPLICAS_TEXT])
{
	const struct list *l = *at ? (*at)->link.next : replicas->plans.next;
	int len;

	for (; l != &replicas->plans; l = l->next) {
		*at = list_entry(l, const struct replica_plan, link);
		if (!(*at)->n)
			continue;
		len = snprintf(out, REPLICAS_TEXT,
			       "file %" PRIu64 ", block %" PRIu32 ": ",
			       (*at)->block.file, (*at)->block.index);
		describe(replicas, *at, out, (size_t)len);
		return true;
	}
	return false;
}
