#include "worker/replicas/plans.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/replicator.h"

static uint64_t key_of(struct block_id block)
{
	return block.file + block.index * UINT64_C(0x9e3779b97f4a7c15);
}

struct planned *planned_find(const struct replicator *replicator,
			     struct block_id block)
{
	struct planned *p = map_get(&replicator->by_block, key_of(block));

	return p && p->block.file == block.file && p->block.index == block.index
		       ? p
		       : NULL;
}

void planned_forget(struct replicator *replicator, struct planned *p)
{
	map_remove(&replicator->by_block, key_of(p->block));
	list_remove(&p->link);
	list_remove(&p->info.link);
	file_put(p->file);
	free(p);
}

static void on_info(struct file_wait *wait, int code,
		    const struct err *err ATTR_UNUSED)
{
	struct planned *p = container_of(wait, struct planned, info);

	if (!code)
		p->state.max = p->file->max_copies;
}

void planned_add(struct replicator *replicator, struct block_id block,
		 unsigned uses)
{
	struct planned *p;

	if (map_get(&replicator->by_block, key_of(block)))
		return; /* another has its place */
	p = mem_alloc(sizeof(*p));
	p->block = block;
	p->state.before = uses;
	list_push_back(&replicator->planned, &p->link);
	map_put(&replicator->by_block, key_of(block), p);
	p->file = file_get(replicator->fetcher, block.file);
	p->info.done = on_info;
	list_init(&p->info.link);
	if (file_ask_info(p->file, &p->info))
		on_info(&p->info, 0, NULL);
}

void copies_ruled(struct replicator *replicator, uint64_t file,
		  const struct rules *rules)
{
	struct list *l = replicator->planned.next;
	struct file *f = file_find(replicator->fetcher, file);
	struct planned *p;

	if (f)
		f->max_copies = file_max_copies(rules);
	for (; f && l != &replicator->planned; l = l->next) {
		p = list_entry(l, struct planned, link);
		if (p->file == f)
			p->state.max = f->max_copies;
	}
}

struct copy_at *copy_find(struct planned *p, uint32_t worker)
{
	unsigned i;

	for (i = 0; i < p->n; i++)
		if (p->at[i].worker == worker)
			return &p->at[i];
	return NULL;
}

void copy_remove(struct planned *p, struct copy_at *at)
{
	p->coming -= !at->here;
	*at = p->at[--p->n];
}

unsigned copies_list(struct replicator *replicator, struct block_id block,
		     uint32_t out[COPIES_MAX])
{
	const struct planned *p = planned_find(replicator, block);
	unsigned i, n = 0, turn;

	if (!p || !p->n)
		return 0;
	/* Who is told of more than he remembers shall not know the same ones as
	 * everybody. */
	turn = replicator->told++ % p->n;
	for (i = 0; i < p->n; i++)
		if (p->at[(i + turn) % p->n].here)
			out[n++] = p->at[(i + turn) % p->n].worker;
	return n;
}

/* ---- in words ---- */

static const char *const reasons[] = {
	[REPLICAS_ENOUGH] = "it is used here only",
	[REPLICAS_RULE] = "a rule says so",
	[REPLICAS_WAITS] = "readers waited for those that there were",
	[REPLICAS_HEAT] = "many read it",
	[REPLICAS_COOLED] = "fewer read it than before",
};

const char *copies_reason(enum replicas_why why)
{
	return reasons[why];
}

/* Behind the first `len` bytes of `out`. */
static void describe(const struct replicator *replicator,
		     const struct planned *p, char out[COPIES_TEXT], size_t len)
{
	unsigned i;

	len += (size_t)snprintf(out + len, COPIES_TEXT - len,
				"%u %s, on worker%s %" PRIu32, p->n + 1,
				p->n ? "copies" : "copy", p->n ? "s" : "",
				replicator->env->id);
	for (i = 0; i < p->n && len + 100 < COPIES_TEXT; i++)
		len += (size_t)snprintf(out + len, COPIES_TEXT - len,
					", %" PRIu32 "%s", p->at[i].worker,
					p->at[i].here ? "" : " (coming)");
	snprintf(out + len, COPIES_TEXT - len, "%s: %s (%u uses)",
		 i < p->n ? " and others" : "", reasons[p->why], p->state.heat);
}

void copies_explain(const struct replicator *replicator, uint64_t file,
		    char out[COPIES_TEXT])
{
	const struct block_id first = { .file = file };
	const struct planned *p = planned_find(replicator, first);
	const uintptr_t kept = (uintptr_t)map_get(&replicator->kept, file);

	out[0] = '\0';
	if (p)
		describe(replicator, p, out, 0);
	else if (kept == COPY_KEPT)
		snprintf(out, COPIES_TEXT, "a copy, as many read it");
	else if (kept == COPY_SPARE)
		snprintf(out, COPIES_TEXT,
			 "a spare copy: the first to go when room is needed");
}

bool copies_next(const struct replicator *replicator, const struct planned **at,
		 char out[COPIES_TEXT])
{
	const struct list *l =
		*at ? (*at)->link.next : replicator->planned.next;
	int len;

	for (; l != &replicator->planned; l = l->next) {
		*at = list_entry(l, const struct planned, link);
		if (!(*at)->n)
			continue;
		len = snprintf(out, COPIES_TEXT,
			       "file %" PRIu64 ", block %" PRIu32 ": ",
			       (*at)->block.file, (*at)->block.index);
		describe(replicator, *at, out, (size_t)len);
		return true;
	}
	return false;
}
