/*
 * Walks a subtree, and sends `drop` calls to the workers that cache its files.
 */

#include "master/workers/drop.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

#define IDS_PER_CALL     1000
#define BLOCKS_PER_CALL  16384
#define SLICE            2000 /* inodes visited per loop iteration */
#define SENT_PER_SLICE   32   /* calls */
#define CALLS_PER_WORKER 4    /* unfinished ones, on average */
#define DROP_MS          60000
#define REPLICAS_MS      10000 /* The worker continues after this time. */
#define REPEATS          2     /* see batch_update_holders() */
#define RETRY_MS         100
#define TRIES            (WORKERS_DEAD_MS / RETRY_MS)

/* The files for one `drop` call to one worker. */
struct drop_batch {
	struct drop_below *d;
	struct list link; /* in `unsent` */
	uint32_t worker;
	struct rpc_pending pending;
	struct timer retry;
	unsigned tries, repeats;
	uint64_t heartbeats; /* of the worker, when the call was sent */
	int code;            /* of the last attempt */
	bool replicas;       /* It is a `drop_replicas` call instead. */
	size_t n;
	uint64_t ids[IDS_PER_CALL];
	/* The lists of single blocks, which point into `blocks`.  Both are NULL
	 * if there are none. */
	struct block_list *lists;
	uint32_t *blocks;
	size_t n_lists, n_blocks;
};

static void on_drop_slice(struct task *task);

static void schedule_slice(struct drop_below *d)
{
	if (d->posted)
		return;
	d->posted = true;
	loop_post(d->loop, &d->task, on_drop_slice);
}

static void end_batch(struct drop_batch *b, int code)
{
	struct drop_below *d = b->d;

	d->unfinished--;
	if (code) {
		d->code = code;
		d->failed_worker = b->worker;
		d->err = b->pending.err;
	}
	free(b->lists);
	free(b->blocks);
	free(b);
	schedule_slice(d);
}

static void on_retry(struct timer *t);
static void call_worker(struct drop_batch *b, struct known_worker *k);

/* A block report that has arrived during the call may be newer than the drop,
 * and list files that were cached again.  Removing those would hide them for
 * good, so the call is repeated instead.  Returns false in that case. */
static bool batch_update_holders(struct drop_batch *b)
{
	struct workers *w = b->d->workers;
	struct known_worker *k = workers_get(w, b->worker);

	if (k->heartbeats == b->heartbeats) {
		for (size_t i = 0; i < b->n; i++)
			holders_remove(&w->o.reports->holders, b->ids[i],
				       b->worker);
	} else if (k->live && b->repeats++ < REPEATS) {
		call_worker(b, k);
		return false;
	}
	return true;
}

static void on_dropped(struct rpc_pending *p, int code, const void *reply)
{
	struct drop_batch *b = container_of(p, struct drop_batch, pending);
	const struct drop_reply *r = reply;
	struct drop_below *d = b->d;

	if (!p->answered) {
		peer_unreached(&workers_get(d->workers, b->worker)->peer, p,
			       code);
		if (d->retry_unreachable && code != -ETIMEDOUT &&
		    ++b->tries < TRIES) {
			b->code = code;
			loop_timer_start(d->loop, &b->retry, RETRY_MS,
					 on_retry);
			return;
		}
	}
	if (!code) {
		d->files += r->files;
		d->bytes += r->bytes;
		if (d->updates_holders && !batch_update_holders(b))
			return;
	}
	end_batch(b, code);
}

static void call_worker(struct drop_batch *b, struct known_worker *k)
{
	struct drop_request req = { .cause = b->d->cause,
				    .epoch = b->d->moved_epoch,
				    .blocks = { b->lists, b->n_lists } };

	*(req.epoch ? &req.moved : &req.ids) =
		(schema_u64_array){ b->ids, b->n };
	b->heartbeats = k->heartbeats;
	b->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(b->d->loop) + DROP_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(drop), &b->pending, &req,
		 on_dropped);
}

static void on_retry(struct timer *t)
{
	struct drop_batch *b = container_of(t, struct drop_batch, retry);
	struct known_worker *k = workers_get(b->d->workers, b->worker);

	if (k->live)
		call_worker(b, k);
	else
		end_batch(b, b->code);
}

/* A worker that fails checks its replicas by itself later. */
static void on_replicas_dropped(struct rpc_pending *p, int, const void *)
{
	end_batch(container_of(p, struct drop_batch, pending), 0);
}

static void call_for_replicas(struct drop_batch *b, struct known_worker *k)
{
	const struct drop_below *d = b->d;
	const struct drop_replicas_request req = {
		.ids = { d->dropped,
			 d->n_dropped <= IDS_PER_CALL ? d->n_dropped : 0 },
		.first_slot = d->first_slot,
		.last_slot = d->last_slot,
	};

	b->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(d->loop) + REPLICAS_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(drop_replicas),
		 &b->pending, &req, on_replicas_dropped);
}

static void send_batch(struct drop_batch *b)
{
	struct known_worker *k = workers_get(b->d->workers, b->worker);

	if (!k->live && !b->replicas && b->d->left) {
		b->d->left->absent_files += b->n;
		map_put(&b->d->left->absent_workers, b->worker, b->d);
	}
	if (!k->live)
		end_batch(b, 0);
	else if (b->replicas)
		call_for_replicas(b, k);
	else
		call_worker(b, k);
}

static void queue_batch(struct drop_batch *b)
{
	b->d->unfinished++;
	list_push_back(&b->d->unsent, &b->link);
}

static struct drop_batch *filling_batch(struct drop_below *d, uint32_t worker)
{
	struct drop_batch *b = map_get(&d->filling, worker);

	if (!b) {
		b = mem_alloc(sizeof(*b));
		b->d = d;
		b->worker = worker;
		list_init(&b->retry.link);
		map_put(&d->filling, worker, b);
	}
	return b;
}

static void add_to_batch(struct drop_below *d, uint32_t worker, uint64_t id)
{
	struct drop_batch *b = filling_batch(d, worker);

	b->ids[b->n++] = id;
	if (b->n == IDS_PER_CALL)
		queue_batch(map_remove(&d->filling, worker));
}

void drop_choice_add_block(struct drop_choice *c, uint32_t worker,
			   uint32_t block)
{
	struct drop_batch *b = filling_batch(c->d, worker);

	if (!b->lists) {
		b->lists = mem_array(IDS_PER_CALL, sizeof(*b->lists));
		b->blocks = mem_array(BLOCKS_PER_CALL, sizeof(*b->blocks));
	}
	if (!b->n_lists || b->lists[b->n_lists - 1].id != c->file)
		b->lists[b->n_lists++] = (struct block_list){
			.id = c->file, .blocks.at = b->blocks + b->n_blocks
		};
	b->lists[b->n_lists - 1].blocks.n++;
	b->blocks[b->n_blocks++] = block;
	if (b->n_lists == IDS_PER_CALL || b->n_blocks == BLOCKS_PER_CALL)
		queue_batch(map_remove(&c->d->filling, worker));
}

static void note_dropped(struct drop_below *d, uint64_t file)
{
	const uint32_t slot = (uint32_t)file;

	if (!d->dropped) {
		d->dropped = mem_array(IDS_PER_CALL, sizeof(*d->dropped));
		d->first_slot = slot;
	}
	if (d->n_dropped < IDS_PER_CALL)
		d->dropped[d->n_dropped] = file;
	d->n_dropped++;
	if (slot < d->first_slot)
		d->first_slot = slot;
	if (slot > d->last_slot)
		d->last_slot = slot;
}

/* A worker that has just restarted may not have confirmed its files yet, so
 * unconfirmed holders count too. */
static void choose_holders(struct drop_below *d, struct drop_choice *out)
{
	struct file_holder all[FILE_HOLDERS_MAX];
	const unsigned n = holders_describe(&d->workers->o.reports->holders,
					    out->file, all, FILE_HOLDERS_MAX);
	const struct known_worker *k;
	bool absent = false;

	for (unsigned i = 0; i < n; i++) {
		k = workers_get(d->workers, all[i].worker);
		if (k && k->live) {
			out->workers[out->n++] = k->id;
		} else if (d->left && !(k && k->removed)) {
			map_put(&d->left->absent_workers, all[i].worker, d);
			absent = true;
		}
	}
	if (absent)
		d->left->absent_files++;
}

/* Of a file with several names, only the primary entry has the draft. */
static void count_unpersisted(struct drop_left *left,
			      const struct namespace *ns,
			      const struct inode_view *v)
{
	struct inode_view primary;

	if (v->file_id != v->id && !namespace_get(ns, v->file_id, &primary))
		v = &primary;
	if (!v->staged.draft)
		return;
	left->unpersisted_files++;
	left->unpersisted_bytes += v->length;
}

static bool choose_below(struct drop_below *d, struct drop_choice *out)
{
	const struct workers_options *o = &d->workers->o;
	struct inode_view v;

	if (!subtree_next(&d->walk, o->tree(o->owner), &v))
		return false;
	out->file = v.file_id;
	choose_holders(d, out);
	if (d->left)
		count_unpersisted(d->left, o->tree(o->owner), &v);
	if (out->n && d->should_drop && !d->should_drop(d, &v))
		out->n = 0;
	if (out->n && !d->only)
		note_dropped(d, v.file_id);
	return true;
}

static void end_walk(struct drop_below *d)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&d->filling, &at)))
		queue_batch(slot->value);
	map_close(&d->filling);
	subtree_end(&d->walk);
	d->walked = true;
}

static bool may_walk(const struct drop_below *d)
{
	return !d->walked &&
	       d->unfinished <= CALLS_PER_WORKER * d->workers->n_live;
}

/* All primary copies have been dropped.  Local replicas follow. */
static void end_primaries(struct drop_below *d)
{
	struct workers *w = d->workers;
	struct drop_batch *b;

	w->revocations += !d->moved_epoch;
	d->replicas_told = true;
	for (size_t i = 0; d->n_dropped && i < w->n; i++) {
		if (!w->at[i]->live || !w->at[i]->has_local_replicas)
			continue;
		b = mem_alloc(sizeof(*b));
		b->d = d;
		b->worker = w->at[i]->id;
		b->replicas = true;
		queue_batch(b);
	}
}

static void on_drop_slice(struct task *task)
{
	struct drop_below *d = container_of(task, struct drop_below, task);
	struct drop_choice choice;
	struct list *link;

	d->posted = false;
	choice.d = d;
	for (choice.cost = 0; choice.cost < SLICE && may_walk(d);
	     choice.cost++) {
		choice.n = 0;
		if (!(d->choose ? d->choose : choose_below)(d, &choice))
			end_walk(d);
		for (unsigned k = 0; k < choice.n; k++)
			if (!d->only || d->only == choice.workers[k])
				add_to_batch(d, choice.workers[k], choice.file);
	}
	if (d->walked && !d->unfinished && !d->replicas_told)
		end_primaries(d);
	for (unsigned i = 0;
	     i < SENT_PER_SLICE && (link = list_pop_front(&d->unsent)); i++)
		send_batch(list_entry(link, struct drop_batch, link));
	if (may_walk(d) || !list_empty(&d->unsent)) {
		schedule_slice(d);
	} else if (d->replicas_told && !d->unfinished && !d->posted) {
		/* Each holder of a file has counted it. */
		if (d->n_dropped && d->files > d->n_dropped)
			d->files = d->n_dropped;
		free(d->dropped);
		d->done(d);
	}
}

void drop_below_start(struct drop_below *d, uint64_t root)
{
	list_init(&d->unsent);
	subtree_start(&d->walk, root);
	schedule_slice(d);
}
