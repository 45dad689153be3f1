/*
 * Makes the load dispatcher's calls to workers, and interprets their replies.
 *
 * A batch is one `load_files` call.  Verifying uses one `explain` call for each
 * file, since reading the file takes far longer than the call.
 */
#include "master/workers/load_queue.h"

#include <errno.h>
#include <string.h>

#include "core/namespace/policy/rules.h"

#define CHECK_MS 30000

static struct load_dispatcher *dispatcher_of(const struct load_call *call)
{
	return call->queue->stream->dispatcher;
}

static struct known_worker *worker_of(const struct load_queue *q)
{
	return workers_get(q->stream->dispatcher->workers, q->worker_id);
}

static struct file_load *first_file(const struct load_call *call)
{
	return list_entry(call->parts.next, struct load_part, link)->file;
}

int load_describe(struct load_dispatcher *d, const struct file_load *file,
		  unsigned index, bool *needs_storage)
{
	const struct namespace *ns = load_tree(d);
	const struct holders *known = &d->workers->o.reports->holders;
	struct load_item *item = &d->scratch->items[index];
	uint32_t *holders = d->scratch->holders[index];
	struct inode_view v;
	int rv;

	*item = (struct load_item){
		.file = { .id = file->id, .length = file->length },
		.copies = file->copies,
		.check = file->action != LOAD_FETCH,
	};
	*needs_storage = false;
	d->scratch->offsets[index] = file->offset;
	if (!load_fetches(file))
		return 0;
	if (namespace_get(ns, file->id, &v) || v.id != v.file_id)
		return -ESTALE;
	rv = namespace_locate(ns, &v, &item->file, &d->scratch->strings[index]);
	if (!rv)
		rv = namespace_rules(ns, v.id, &item->file.rules);
	if (rv)
		return rv;
	duplicates_find(d->duplicates, &v, &item->file,
			d->scratch->duplicates[index]);
	item->holders.at = holders;
	item->holders.n =
		workers_holders(d->workers, v.id, holders, LOAD_HOLDERS);
	*needs_storage = !item->file.staged.draft;
	for (size_t i = 0; i < item->holders.n; i++)
		if (holders_is_complete(known, v.id, holders[i]))
			*needs_storage = false;
	return 0;
}

/* Replies. */

static void load_call_fail(struct load_call *call, int code, const char *text)
{
	struct known_worker *k = worker_of(call->queue);
	struct part_result results[LOAD_BATCH];

	if (k && !call->pending.answered && !call->queue->calls_cancelled)
		peer_unreached(&k->peer, &call->pending, code);
	for (unsigned i = 0; i < call->n_parts; i++)
		results[i] = (struct part_result){
			.code = code,
			.message = { text, strlen(text) },
		};
	load_call_finish(call, results);
}

static void on_batch_loaded(struct rpc_pending *pending, int code,
			    const void *reply)
{
	struct load_call *call =
		container_of(pending, struct load_call, pending);
	const struct load_files_reply *r = reply;
	struct part_result results[LOAD_BATCH];

	if (code) {
		load_call_fail(call, code, pending->err.msg);
		return;
	}
	if (r->results.n != call->n_parts) {
		load_call_fail(
			call, ERR_BAD_MESSAGE,
			"a worker's reply has the wrong number of files");
		return;
	}
	for (unsigned i = 0; i < call->n_parts; i++) {
		const struct load_result *from = &r->results.at[i];

		results[i] = (struct part_result){
			.code = from->error > INT16_MAX ? -EIO
							: -(int)from->error,
			.message = from->message,
			.complete = from->complete,
			.full = from->full,
			.blocks = from->blocks,
			.fetched = i < r->fetched.n ? (uint32_t)r->fetched.at[i]
						    : 0,
		};
	}
	load_call_finish(call, results);
}

static bool should_have_block(const struct load_call *call,
			      const struct worker_set *set,
			      struct block_id block)
{
	uint32_t order[LOAD_REPLICAS_MAX];
	unsigned n =
		placement_spread(set, block, order, first_file(call)->copies);

	while (n > 0)
		if (order[--n] == call->queue->worker_id)
			return true;
	return false;
}

static struct part_result judge_explanation(const struct load_call *call,
					    const struct explain_reply *r)
{
	const struct file_load *file = first_file(call);
	const struct worker_set set =
		load_stream_targets(call->queue->stream, NULL);
	const uint64_t size = load_block_size(dispatcher_of(call));
	struct part_result result = { .complete = file->n_parts > 1 };
	struct block_id block = { .file = file->id };

	for (uint64_t at = 0; at < file->length; at += size, block.index++) {
		const uint64_t rest = file->length - at;

		if (block.index < r->blocks.n &&
		    r->blocks.at[block.index] >= (rest < size ? rest : size))
			result.blocks++;
		else if (result.complete && !r->complete &&
			 should_have_block(call, &set, block))
			result.complete = false;
	}
	result.complete |= r->complete;
	return result;
}

static void on_explained(struct rpc_pending *pending, int code,
			 const void *reply)
{
	struct load_call *call =
		container_of(pending, struct load_call, pending);
	struct part_result result;

	if (code) {
		load_call_fail(call, code, pending->err.msg);
		return;
	}
	result = judge_explanation(call, reply);
	load_call_finish(call, &result);
}

/* Requests. */

static void send_batch(struct load_call *call, struct rpc_client *client)
{
	struct load_stream *s = call->queue->stream;
	struct load_files_request req = {
		.files = { s->dispatcher->scratch->items, call->n_parts },
		.epoch = call->epoch,
		.job = s->job,
		.bandwidth = s->bandwidth,
		.requests_per_file = call->requests_per_file,
	};

	if (first_file(call)->action == LOAD_PRELOAD)
		req.preload =
			(schema_u64_array){ s->dispatcher->scratch->offsets,
					    call->n_parts };
	load_stream_targets(s, &req.workers);
	rpc_call(client, RPC_WORKER_METHOD(load_files), &call->pending, &req,
		 on_batch_loaded);
}

void load_call_send(struct load_call *call)
{
	const struct workers *w = dispatcher_of(call)->workers;
	const struct file_load *file = first_file(call);
	struct rpc_client *client = peer_rpc(&worker_of(call->queue)->peer);
	const struct explain_request explain = {
		.id = file->id,
		.verify = true,
	};

	call->epoch = w->epoch;
	call->pending.fd = -1;
	if (file->action ==
	    LOAD_CHECK) /* the others take as long as the data */
		call->pending.deadline_ms = loop_now_ms(w->o.loop) + CHECK_MS;
	if (file->action != LOAD_VERIFY)
		send_batch(call, client);
	else
		rpc_call(client, RPC_WORKER_METHOD(explain), &call->pending,
			 &explain, on_explained);
}
