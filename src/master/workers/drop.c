/*
 * Walks a subtree, and sends `drop` calls to the workers that cache its files.
 */

#include "master/workers/drop.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

#define HOLDERS_MAX  64
#define IDS_PER_CALL 1000
#define SLICE        2000 /* inodes visited per loop iteration */
#define DROP_MS      60000
#define RETRY_MS     100
#define TRIES        (WORKERS_DEAD_MS / RETRY_MS)

/* The files for one `drop` call to one worker. */
struct drop_batch {
	struct drop_below *d;
	struct drop_batch *next;
	uint32_t worker;
	struct rpc_pending pending;
	struct timer retry;
	unsigned tries;
	int code; /* of the last attempt */
	size_t n;
	uint64_t ids[IDS_PER_CALL];
};

static void end_if_done(struct drop_below *d)
{
	if (d->unanswered || !d->all_sent)
		return;
	subtree_end(&d->walk);
	d->done(d);
}

static void end_batch(struct drop_batch *b, int code)
{
	struct drop_below *d = b->d;

	d->unanswered--;
	if (code) {
		d->code = code;
		d->err = b->pending.err;
	}
	free(b);
	end_if_done(d);
}

static void on_retry(struct timer *t);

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
	}
	end_batch(b, code);
}

static void call_worker(struct drop_batch *b, struct known_worker *k)
{
	const struct drop_request req = { .ids = { b->ids, b->n } };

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

static void send_batch(struct drop_batch *b)
{
	struct drop_below *d = b->d;
	struct known_worker *k = workers_get(d->workers, b->worker);

	if (!k || !k->live) {
		free(b);
		return;
	}
	d->unanswered++;
	list_init(&b->retry.link);
	call_worker(b, k);
}

static void add_to_batch(struct drop_below *d, uint32_t worker, uint64_t id)
{
	struct drop_batch **at = &d->filling, *b;

	while (*at && (*at)->worker != worker)
		at = &(*at)->next;
	b = *at;
	if (!b) {
		*at = b = mem_alloc(sizeof(*b));
		b->d = d;
		b->worker = worker;
	}
	b->ids[b->n++] = id;
	if (b->n == IDS_PER_CALL) {
		*at = b->next;
		send_batch(b);
	}
}

static void on_drop_slice(struct task *task)
{
	struct drop_below *d = container_of(task, struct drop_below, task);
	const struct workers_options *o = &d->workers->o;
	uint32_t holders[HOLDERS_MAX];
	struct drop_batch *b;
	struct inode_view v;
	unsigned i, k, n;

	for (i = 0; i < SLICE; i++) {
		if (!subtree_next(&d->walk, o->tree(o->owner), &v))
			break;
		n = workers_holders(d->workers, v.file_id, holders,
				    HOLDERS_MAX);
		if (n && d->should_drop && !d->should_drop(d, &v))
			continue;
		for (k = 0; k < n; k++)
			if (!d->only || d->only == holders[k])
				add_to_batch(d, holders[k], v.file_id);
	}
	if (i == SLICE) {
		loop_post(d->loop, &d->task, on_drop_slice);
		return;
	}
	while ((b = d->filling)) {
		d->filling = b->next;
		send_batch(b);
	}
	d->all_sent = true;
	end_if_done(d);
}

void drop_below_start(struct drop_below *d, uint64_t root)
{
	subtree_start(&d->walk, root);
	loop_post(d->loop, &d->task, on_drop_slice);
}
