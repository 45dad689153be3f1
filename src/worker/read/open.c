/*
 * Serves the `open` call, which returns the length of a file, and its
 * descriptor if the file is fully cached and the client is local.  Also serves
 * `release`, with which clients return descriptors and report their open files.
 *
 * If nothing of the file is cached, the master supplies the length, along with
 * the metadata that the following read needs.  A cached file is answered at
 * once, except that a small one is verified against its checksums first, once
 * per run of the worker.  A disk thread does that, and also opens a file whose
 * inode is not in memory.
 *
 * Failures: an error of the master becomes the reply.  If verification fails,
 * the file is opened without a descriptor.
 */

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "store/verify/on_demand.h"
#include "worker/read/reads.h"

/* What is not longer is compared with its checksums before the answer, if that
 * was not done since the start: that takes less than to send its bytes. */
#define CHECK_MAX (UINT64_C(1) << 20)

/* ---- a file of which nothing is here ---- */

/* A call of open that waits for the file's metadata. */
struct open_call {
	struct reads *reads;
	struct rpc_call *call;
	struct file *file;
	struct file_wait info;
	uint32_t near; /* of the request */
	enum check_hint hint;
};

static void answer_unknown(struct open_call *o, int code, const struct err *err)
{
	const struct block_id first = { .file = o->file->id };
	struct reads *reads = o->reads;
	uint32_t copies[PLAN_REPLICAS_MAX];
	const struct open_reply reply = {
		.length = o->file->length,
		.complete = o->file->length == 0,
		.report_ms = use_report_ms(reads),
		.epoch = reads->cluster->set.live.epoch,
		.copies = { copies, broadcast_recommend_workers(
					    reads->replicas, first, o->call,
					    o->near, copies) },
		.hint = o->hint,
	};

	/* An empty file lacks nothing, which is how clients count it too. */
	metric_add(!code && reply.complete ? METRIC_opens_remote
					   : METRIC_opens_miss,
		   1);
	if (code) {
		rpc_fail_err(o->call, code, err);
	} else {
		if (reply.complete)
			history_note_open(reads->fetcher, o->file->id, true,
					  true);
		rpc_reply(o->call, &reply);
	}
	file_put(o->file);
	free(o);
	env_release(reads->env);
}

static void on_info(struct file_wait *wait, int code, const struct err *err)
{
	answer_unknown(container_of(wait, struct open_call, info), code, err);
}

static void on_open_cancel(void *owner)
{
	struct open_call *o = owner;
	struct err err = { 0 };

	list_remove(&o->info.link);
	answer_unknown(o, err_set(&err, -ECANCELED, "open: cancelled"), &err);
}

/* Nothing of it is here: its length comes from the master, who is asked what
 * the read that follows needs to know too. */
static void open_unknown(struct reads *reads, struct rpc_call *call,
			 const struct open_request *req, enum check_hint hint)
{
	struct open_call *o = mem_alloc(sizeof(*o));

	o->reads = reads;
	o->call = call;
	o->near = req->near;
	o->hint = hint;
	o->file = file_get(reads->fetcher, req->id);
	o->info.done = on_info;
	list_init(&o->info.link);
	env_hold(reads->env);
	if (file_await_info(o->file, &o->info))
		answer_unknown(o, 0, NULL);
	else
		rpc_call_on_cancel(call, on_open_cancel, o);
}

/* ---- a file that is here ---- */

/* With the descriptor, if there is one. */
static void send_reply(struct rpc_call *call, struct open_reply *reply, int fd)
{
	reply->granted = fd >= 0;
	if (fd < 0) {
		rpc_reply(call, reply);
		return;
	}
	rpc_reply_fd(call, reply, fd);
	close(fd);
}

static void answer(struct reads *reads, struct rpc_call *call, uint64_t id,
		   struct open_reply *reply, int fd, bool late)
{
	if (late && fd >= 0 && !reply->replica)
		accounting_note_late_grant(reads->fetcher, id);
	/* The client reports a replica's open to the home, which counts it. */
	if (late || reply->replica) {
		send_reply(call, reply, fd);
		return;
	}
	metric_add(fd >= 0           ? METRIC_opens_local
		   : reply->complete ? METRIC_opens_remote
				     : METRIC_opens_miss,
		   1);
	if (fd >= 0) {
		metric_add(METRIC_granted_open_bytes, reply->length);
		accounting_note_direct_open(reads->fetcher, call, id);
	}
	send_reply(call, reply, fd);
}

/* A call of open that waits for a disk thread. */
struct checker {
	struct reads *reads;
	struct rpc_call *call;
	struct open_reply reply;
	struct store_req store;
	struct store_range open_range;
	bool late, cancelled;
};

static void on_check_cancel(void *owner)
{
	((struct checker *)owner)->cancelled = true;
}

static void on_checked(struct store_req *req, ssize_t n)
{
	struct checker *c = container_of(req, struct checker, store);
	struct reads *reads = c->reads;
	struct store_file_state st = { 0 };
	int fd = -1;

	if (n >= 0)
		store_close_range(&c->open_range);
	else /* it may have been damaged */
		c->reply.complete =
			!store_file_state(reads->store, req->file, &st) &&
			st.complete;
	if (n >= 0 && !c->cancelled && !reads->env->drained)
		fd = grant_take(reads, rpc_call_session(c->call), req->file,
				true);
	answer(reads, c->call, req->file, &c->reply, fd, c->late);
	free(c);
	env_release(reads->env);
}

/* Opens the file on a disk thread, and verifies its first `len` bytes. */
static void check_first(struct reads *reads, struct rpc_call *call, uint64_t id,
			uint64_t len, const struct open_reply *reply, bool late)
{
	struct checker *c = mem_alloc(sizeof(*c));

	c->reads = reads;
	c->call = call;
	c->late = late;
	c->reply = *reply;
	c->reply.copies.n = 0; /* the caller's */
	c->store.loop = reads->loop;
	c->store.file = id;
	c->store.len = len;
	env_hold(reads->env);
	rpc_call_on_cancel(call, on_check_cancel, c);
	store_open_range(reads->store, &c->store, &c->open_range, on_checked);
}

/* `id` is the file's id in the store.  A `late` call is not counted as an open.
 */
static void open_stored(struct reads *reads, struct rpc_call *call, uint64_t id,
			bool grant, const struct store_file_state *st,
			struct open_reply *reply, bool late)
{
	/* The store verifies such a file in the background. */
	const bool scrubbed = !st->verified && st->size > CHECK_MAX;
	int fd = -1;

	if (st->complete && grant && rpc_call_peer(call)->local) {
		const bool is_unread =
			scrubbed && !store_verify_on_demand(reads->store, id);

		/* A late call without any read comes from a client that has the
		 * descriptor of an earlier worker, so no read will follow. */
		fd = grant_take(reads, rpc_call_session(call), id,
				late && is_unread);
	}
	if (fd == -EAGAIN && !scrubbed)
		check_first(reads, call, id, st->verified ? 0 : st->size, reply,
			    late);
	else
		answer(reads, call, id, reply, fd, late);
}

static void open_here(struct reads *reads, struct rpc_call *call,
		      const struct open_request *req,
		      const struct store_file_state *st, enum check_hint hint)
{
	const struct block_id first = { .file = req->id };
	uint32_t copies[PLAN_REPLICAS_MAX];
	struct open_reply reply = {
		.length = st->size,
		.complete = st->complete,
		.report_ms = use_report_ms(reads),
		.epoch = reads->cluster->set.live.epoch,
		.copies = { copies, broadcast_recommend_workers(
					    reads->replicas, first, call,
					    req->near, copies) },
		.hint = hint,
	};

	open_stored(reads, call, req->id, req->grant, st, &reply, false);
}

/* ---- local replicas ---- */

struct replica_open {
	struct local_open open;
	struct reads *reads;
	struct rpc_call *call;
	uint64_t id;
	bool grant;
};

static void on_replica(struct local_open *open, enum local_replica result)
{
	struct replica_open *o = container_of(open, struct replica_open, open);
	struct open_reply reply = {
		.length = open->length,
		.complete = result >= LOCAL_REPLICA_COPYING,
		.replica = result,
		.quiet = o->reads->replicas->quiet,
		.report_ms = use_report_ms(o->reads),
		.epoch = o->reads->cluster->set.live.epoch,
	};
	struct store_file_state st;

	if (result == LOCAL_REPLICA_PRESENT &&
	    !store_file_state(o->reads->store, o->id, &st))
		open_stored(o->reads, o->call, o->id, o->grant, &st, &reply,
			    false);
	else
		rpc_reply(o->call, &reply);
	free(o);
}

static void open_replica(struct reads *reads, struct rpc_call *call,
			 const struct open_request *req)
{
	struct replica_open *o = mem_alloc(sizeof(*o));

	o->reads = reads;
	o->call = call;
	o->id = store_replica_id(req->id);
	o->grant = req->grant;
	o->open.done = on_replica;
	local_replicas_open(reads->replicas, &o->open, req->id);
}

/* For somebody who has it open: the descriptor, if it can be had by now. */
static void grant_late(struct reads *reads, struct rpc_call *call, uint64_t id,
		       struct store_file_state st)
{
	struct open_reply reply = { 0 };

	if (!st.complete && reads->replicas->local_enabled &&
	    !store_file_state(reads->store, store_replica_id(id), &st)) {
		id = store_replica_id(id);
		reply.replica = LOCAL_REPLICA_PRESENT;
	}
	open_stored(reads, call, id, true, &st, &reply, true);
}

static void note_open(struct reads *reads, uint64_t id,
		      const struct store_file_state *st)
{
	use_note(reads, &(struct use){ .kind = USE_OPEN, .file = id });
	history_note_open(reads->fetcher, id, st->complete, st->present > 0);
	accounting_note_open(reads->fetcher, id);
}

void reads_count_open(struct reads *reads, uint64_t id)
{
	struct store_file_state st = { 0 };
	bool complete;

	if (in_use_is_stale(reads->fetcher, id))
		return;
	complete = !store_file_state(reads->store, id, &st) && st.complete;
	note_open(reads, id, &st);
	metric_add(complete ? METRIC_opens_remote : METRIC_opens_miss, 1);
}

void serve_open(struct reads *reads, struct rpc_call *call,
		const struct open_request *req)
{
	struct store_file_state st = { 0 };
	int rv = store_file_state(reads->store, req->id, &st);

	/* It is for who had it open before; the kernel looks the name up again
	 * and finds the new one. */
	if (in_use_is_stale(reads->fetcher, req->id)) {
		rpc_fail(call, -ESTALE, "open: %s", err_text(-ESTALE));
		return;
	}
	if (req->again) {
		grant_late(reads, call, req->id, st);
		return;
	}
	if (req->replica && !st.complete) {
		open_replica(reads, call, req);
		return;
	}

	const enum check_hint hint = check_hint_note_use(reads, req->id, false);

	note_open(reads, req->id, &st);
	if (rv == 0) {
		open_here(reads, call, req, &st, hint);
		return;
	}
	open_unknown(reads, call, req, hint);
}

/* ---- release ---- */

static void note_reported(struct reads *reads, enum use_kind kind,
			  schema_u64_array files)
{
	for (size_t i = 0; i < files.n; i++)
		use_note(reads,
			 &(struct use){ .kind = kind, .file = files.at[i] });
}

void serve_release(struct reads *reads, struct rpc_call *call,
		   const struct release_request *req,
		   schema_ticket_array tickets)
{
	struct release_reply reply = {
		.tickets = tickets,
		.report_ms = use_report_ms(reads),
		.epoch = reads->cluster->set.live.epoch,
	};
	struct store_file_state st;
	size_t i;

	if (req->replicas) {
		local_replicas_note_opens(reads->replicas, req->opened);
		reply.quiet = reads->replicas->quiet;
		rpc_reply(call, &reply);
		return;
	}
	for (i = 0; i < req->ids.n; i++)
		reply.released += grant_release(reads, rpc_call_session(call),
						req->ids.at[i]);
	metric_add(METRIC_opens_told, req->opened.n);
	for (i = 0; i < req->opened.n; i++) {
		accounting_note_direct_open(reads->fetcher, call,
					    req->opened.at[i]);
		if (store_file_state(reads->store, req->opened.at[i], &st) == 0)
			metric_add(METRIC_granted_open_bytes, st.size);
	}
	for (i = 0; i < req->in_use.n; i++) {
		in_use_renew(reads->fetcher, req->in_use.at[i]);
		hot_replicas_note_open(reads->replicas, req->in_use.at[i]);
	}
	note_reported(reads, USE_OPEN, req->opened);
	note_reported(reads, USE_ONGOING, req->in_use);
	note_reported(reads, USE_ONGOING, req->used);
	rpc_reply(call, &reply);
}
