/*
 * Serves the `read` call: a byte range of one version of a file.
 *
 * A cached range is offered to the connection, whose loop gets it from the
 * store (offer.h).  If that is declined, it is read into a buffer here.
 * Otherwise the file's metadata and the set of workers are looked up, and all
 * missing ranges are fetched in parallel (fetch/fetches.c).  The reply is sent
 * from the fetch's buffer before the fetch ends.  Bytes from several places are
 * assembled in a buffer of the call's own.  A caller on this host gets
 * read-ahead from the store's file once it has been written there, which saves
 * a copy.
 *
 * Failures:
 *	the store   damaged or unreadable bytes are fetched again
 *	the master  is unreachable or does not know the file: error reply
 *	a fetch     its error becomes the reply
 *	the epoch   the caller's set of workers is outdated: it is told to
 *	            retry at the current home
 *	the caller  may cancel at any time; fetches continue
 */

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "store/cache/sharing.h"
#include "worker/fetch/sources/duplicates.h"
#include "worker/read/offer.h"
#include "worker/read/reads.h"
#include "worker/readahead/readahead.h"

#define MAX_READ (16u << 20) /* bytes of one call */

/* What calls may ask for together, which bounds the files that they hold open.
 * A call that has had to wait for a fetch or a buffer does not count. */
#define MAX_READING (UINT64_C(512) << 20)

#define MAX_SUMS 32 /* with one answer */
/* NOLINTNEXTLINE(misc-redundant-expression): they are defined apart. */
static_assert(READ_SUM_BYTES == STORE_PAGE,
	      "the store's checksums are sent unchanged");

enum reader_state {
	READER_WAITS,     /* for room, a file, the workers or a fetch */
	READER_IN_STORE,  /* the store is using `store` and `buf` */
	READER_CANCELLED, /* the same, and the call ends when it has done so */
};

enum read_kind {
	/* A program's read: it fetches, reads ahead and counts as use. */
	READ_DEMAND,
	/* Only bytes that are cached or on their way: for another worker's
	 * fetch, a hedged read, or a check after a checksum mismatch. */
	READ_IF_PRESENT,
	/* For a chain broadcast.  Only the home fetches missing bytes. */
	READ_CHAIN,
};

/* The ways to get bytes from the store, cheapest first.  A call that has tried
 * one goes on with the next. */
enum store_method {
	BY_OFFER,   /* See offer.h. */
	BY_COPY,    /* The store copies from the page cache into `buf`. */
	BY_THREAD,  /* A disk thread reads into `buf`. */
	BY_REFETCH, /* The store has bytes that it cannot read now. */
};

/* What the reply is sent from. */
enum read_payload {
	PAYLOAD_BUFFER, /* `buf`, which is taken when it is needed */
	PAYLOAD_FETCH,  /* the buffer of `sending` */
};

/* Who compares stored bytes with their checksums. */
enum read_verifier {
	VERIFIED_HERE,
	VERIFIED_BY_REMOTE_CALLER,
	VERIFIED_BY_LOCAL_CALLER, /* only for read-ahead: prefers_store() */
};

/* One `read` call, until its bytes have been sent. */
struct read_call {
	struct reads *reads;
	struct rpc_call *call;
	uint64_t caller; /* the same for all connections of a client */
	enum rpc_role caller_role;
	uint64_t id, offset, epoch;
	size_t len, done; /* bytes wanted, and those in `buf` */
	uint32_t instead_of, near;
	enum read_kind kind;
	bool is_copy; /* a READ_IF_PRESENT for a duplicate of the file */
	enum read_verifier verifier;
	uint64_t bytes; /* its part of reads.bytes */

	struct read_intent intent;
	struct readahead_read ahead;

	enum reader_state state;
	enum store_method method;
	bool asked_set;    /* It has waited once for the caller's epoch. */
	struct file *file; /* NULL: all was in the store so far */

	enum read_payload payload;
	struct read_buffer buf;
	struct fetch *sending;
	enum read_source source; /* for the reply */
	bool unsettled;          /* likewise */
	enum check_hint hint;    /* likewise */
	struct pool_key key;     /* likewise */
	bool lacks_key;          /* Some of the bytes have none. */

	struct accounted_read accounted;
	struct fetch *awaited; /* NULL unless `fetched` is waiting */
	uint64_t wait_began_us;
	bool is_unforeseen; /* It has started a fetch, and continues no run. */

	/* One for each thing that a reader waits for. */
	struct list link; /* in reads.waiting */
	struct store_req store;
	struct read_offer offer;
	struct file_wait info;
	struct peer_set_wait set;
	struct fetch_wait fetched;
};

/* The steps of a call, in order. */
static void begin_readers(struct reads *reads);
static void reader_step(struct read_call *r);
static bool reader_offer(struct read_call *r, bool is_held);
static void on_read(struct store_req *req, ssize_t n);
static void on_info(struct file_wait *wait, int code, const struct err *err);
static void on_set(struct peer_set_wait *wait, int code, const struct err *err);
static void on_fetched(struct fetch_wait *wait, int code,
		       const struct err *err);
static void reader_answer(struct read_call *r, const char *bytes);
static void reader_fail(struct read_call *r, int code, const struct err *err);
static void reader_end(void *owner);

static void reader_count_wait(struct read_call *r)
{
	if (r->awaited && r->awaited->needs_storage) {
		r->accounted.needed_storage = true;
		r->accounted.wait_us +=
			loop_clock_us(r->reads->loop) - r->wait_began_us;
		if (r->caller_role != RPC_WORKER)
			accounting_note_wait(r->awaited, r->wait_began_us,
					     r->is_unforeseen);
		r->is_unforeseen = false;
	}
	r->awaited = NULL;
}

static void on_cancel(void *owner)
{
	struct read_call *r = owner;

	if (r->state != READER_WAITS) {
		r->state = READER_CANCELLED;
		return;
	}
	list_remove(&r->link);
	list_remove(&r->info.link);
	list_remove(&r->set.link);
	list_remove(&r->fetched.link);
	reader_count_wait(r);
	reader_fail(r, -ECANCELED, NULL);
}

static struct block_id reader_block(const struct read_call *r)
{
	const uint64_t size = r->reads->env->block_size;

	return (struct block_id){
		.file = r->id,
		.index = size ? (uint32_t)(r->offset / size) : 0,
	};
}

static enum read_kind read_kind_of(const struct read_request *req)
{
	if (!req->if_present)
		return READ_DEMAND;
	return req->asker || req->sent ? READ_CHAIN : READ_IF_PRESENT;
}

static enum read_verifier read_verifier_of(const struct rpc_call *call,
					   const struct read_request *req)
{
	if (!req->checks)
		return VERIFIED_HERE;
	return rpc_call_peer(call)->local ? VERIFIED_BY_LOCAL_CALLER
					  : VERIFIED_BY_REMOTE_CALLER;
}

void serve_read(struct reads *reads, struct rpc_call *call,
		const struct read_request *req)
{
	struct read_reply reply = { 0 };
	struct read_call *r;

	if (req->len > MAX_READ || req->offset > INT64_MAX) {
		rpc_fail(call, -EINVAL,
			 "invalid read of %" PRIu32 " bytes at %" PRIu64,
			 req->len, req->offset);
		return;
	}
	if (req->asker) {
		reply.ask = broadcast_join_chain(reads->replicas, req->id,
						 req->offset, req->range,
						 req->asker);
		if (reply.ask) {
			rpc_reply(call, &reply);
			return;
		}
	}
	r = mem_alloc(sizeof(*r));
	if (!req->offset && !req->if_present)
		r->hint = check_hint_note_use(reads, req->id, req->unawaited);
	if (req->opens)
		reads_count_open(reads, req->id);
	r->reads = reads;
	r->call = call;
	r->caller = rpc_call_caller(call);
	r->id = req->id;
	r->offset = req->offset;
	r->len = req->len;
	r->epoch = req->epoch;
	r->kind = read_kind_of(req);
	r->is_copy = r->kind == READ_IF_PRESENT && req->copy_for;
	if (r->is_copy)
		duplicates_note_request(reads->fetcher, r->id, req->copy_for);
	r->verifier = read_verifier_of(call, req);
	r->caller_role = rpc_call_peer(call)->role;
	r->instead_of = req->instead_of;
	r->near = req->near;
	r->fetched.unawaited = req->unawaited;
	r->intent = (struct read_intent){
		.speculative = req->speculative,
		.run = { req->run_span, req->run_until, req->run_ends },
	};
	r->accounted.from_this_host = r->near == reads->env->id;
	if (r->kind == READ_DEMAND)
		readahead_classify(file_find(reads->fetcher, r->id), &r->ahead,
				   r->offset, r->len, r->intent);
	list_init(&r->link);
	list_init(&r->info.link);
	list_init(&r->set.link);
	list_init(&r->fetched.link);
	env_hold(reads->env);
	rpc_call_on_cancel(call, on_cancel, r);
	if (r->kind == READ_DEMAND) {
		use_note(reads, &(struct use){ USE_READ, store_file_id(r->id),
					       r->offset, r->len });
		hot_replicas_note_read(reads->replicas, reader_block(r), call);
	}
	list_push_back(&reads->waiting, &r->link);
	begin_readers(reads);
}

/* Starts waiting calls in order, up to MAX_READING. */
static void begin_readers(struct reads *reads)
{
	struct read_call *r;

	if (reads->starting) /* A caller up the stack is doing it. */
		return;
	reads->starting = true;
	while (!list_empty(&reads->waiting)) {
		r = list_entry(reads->waiting.next, struct read_call, link);
		if (reads->bytes && reads->bytes + r->len > MAX_READING)
			break;
		list_remove(&r->link);
		r->bytes = r->len;
		reads->bytes += r->bytes;
		reader_step(r);
	}
	reads->starting = false;
}

/* Lets other calls start while this one waits.  This may free `r`. */
static void reader_stand_aside(struct read_call *r)
{
	r->reads->bytes -= r->bytes;
	r->bytes = 0;
	begin_readers(r->reads);
}

/* ---- the call's own buffer ---- */

/* What may delay a call while it has a buffer. */
enum party {
	PARTY_CALLER = 1, /* All bytes are here, but may not be taken. */
	PARTY_MOUNT,      /* Some bytes have to be fetched. */
	PARTY_PEER_MOUNT, /* The same, and another worker's fetch waits for us.
			   */
};

/* Sessions are counted from 1, so the shift loses nothing of them. */
static uint64_t party_key(enum party party, uint64_t which)
{
	return which << 2 | party;
}

static bool is_stored(const struct read_call *r)
{
	struct store_file_state st;

	return store_present(r->reads->store, r->id, r->offset, r->len) ==
		       r->len ||
	       (store_file_state(r->reads->store, r->id, &st) == 0 &&
		st.complete);
}

static void on_buffer(struct read_buffer *b)
{
	reader_step(container_of(b, struct read_call, buf));
}

/* Returns false if the call has to wait for the buffer. */
static bool reader_take_buffer(struct read_call *r, bool all_here)
{
	enum party party = PARTY_CALLER;
	const struct file *f;
	uint64_t which;

	if (all_here) {
		which = r->caller;
	} else {
		f = file_find(r->reads->fetcher, r->id);
		party = r->kind != READ_DEMAND ? PARTY_PEER_MOUNT : PARTY_MOUNT;
		which = f && f->has_info ? f->mount : 0;
	}
	r->buf.granted = on_buffer;
	if (read_buffer_take(r->reads->budget, &r->buf, party_key(party, which),
			     r->len))
		return true;
	reader_stand_aside(r);
	return false;
}

/* ---- the key under which another worker may share the bytes ---- */

static bool reader_wants_key(const struct read_call *r)
{
	return r->reads->env->pool && r->kind != READ_DEMAND && !r->lacks_key;
}

static void reader_note_key(struct read_call *r, struct pool_key key)
{
	r->key = key;
	r->lacks_key = !pool_key_is_set(key);
}

/* ---- from the store ---- */

static void prepare_store_request(struct read_call *r)
{
	r->store = (struct store_req){
		.loop = r->reads->loop,
		.file = r->id,
		.offset = r->offset + r->done,
		.len = r->len - r->done,
	};
}

/* Whether there is more to do at once. */
static bool read_stored(struct read_call *r)
{
	struct store *s = r->reads->store;
	ssize_t n;

	prepare_store_request(r);
	if (reader_wants_key(r))
		reader_note_key(r, store_file_key(s, r->id));
	if (reader_offer(r, false))
		return false;
	if (!r->buf.at && !reader_take_buffer(r, is_stored(r)))
		return false;
	r->store.buf = r->buf.at + r->done;
	n = r->method == BY_THREAD ? -EAGAIN : store_try_read(s, &r->store);
	if (n == -EAGAIN) {
		r->state = READER_IN_STORE;
		store_read(s, &r->store, on_read);
		return false;
	}
	if (n > 0)
		r->done += (size_t)n;
	return true;
}

static void on_read(struct store_req *req, ssize_t n)
{
	struct read_call *r = container_of(req, struct read_call, store);

	if (r->state == READER_CANCELLED) {
		reader_fail(r, -ECANCELED, NULL);
		return;
	}
	r->state = READER_WAITS;
	/* Damaged bytes are fetched again. */
	if (n > 0)
		r->done += (size_t)n;
	else if (n != -ENOENT)
		r->method = BY_REFETCH;
	reader_step(r);
}

/* ---- from fetches ---- */

/* Whether we may fetch for this call; else it waits or has failed. */
static bool may_fetch(struct read_call *r)
{
	const uint64_t ours = r->reads->cluster->set.live.epoch;
	struct err err;

	if (r->kind == READ_IF_PRESENT ||
	    (r->kind == READ_CHAIN &&
	     !env_is_home(r->reads->env, reader_block(r), 0))) {
		reader_fail(r, -ENOENT, NULL);
		return false;
	}
	if (file_failure(r->file, &err)) {
		reader_fail(r, err.code, &err);
		return false;
	}
	if (!r->asked_set) {
		r->asked_set = true;
		r->set.done = on_set;
		if (!env_wait_for_epoch(r->reads->env, &r->set, r->epoch))
			return false;
	}
	if (r->epoch && r->epoch < ours) {
		err_set(&err, ERR_WRONG_EPOCH,
			"the set of workers has changed: its epoch is %" PRIu64
			", not %" PRIu64,
			ours, r->epoch);
		reader_fail(r, err.code, &err);
		return false;
	}
	return true;
}

static void note_source(struct read_call *r, const struct fetch *fetch)
{
	if (reader_wants_key(r))
		reader_note_key(r, pool_source_key(fetch));
	r->unsettled |= fetch->unsettled;
	r->accounted.needed_storage |= fetch->needs_storage && !fetch->complete;
	if (fetch->source > r->source)
		r->source = fetch->source;
}

/* Takes or awaits the bytes of a fetch.  Returns whether to go on at once. */
static bool read_fetch(struct read_call *r, struct fetch *fetch)
{
	const uint64_t at = r->offset + r->done, all = r->offset + r->len;
	const uint64_t end = all < fetch->end ? all : fetch->end;
	const char *bytes;

	/* The bytes may yet fail a check, or wait for the caller's fetches. */
	if (r->is_copy && !fetch->complete) {
		reader_fail(r, -ENOENT, NULL);
		return false;
	}
	if (fetch->offset + fetch->got < end) {
		r->fetched.done = on_fetched;
		r->awaited = fetch;
		r->wait_began_us = loop_clock_us(r->reads->loop);
		fetch_wait(fetch, &r->fetched, end);
		reader_stand_aside(r);
		return false;
	}
	/* The peer would cache it. */
	if (r->kind == READ_IF_PRESENT && fetch->unsettled) {
		reader_fail(r, -ENOENT, NULL);
		return false;
	}
	bytes = fetch->buf + (at - fetch->offset);
	if (!r->is_copy)
		fetch->use.read_ms = loop_now_ms(r->reads->loop);
	note_source(r, fetch);
	if (r->done == 0 && end == all && fetch_send_begin(fetch)) {
		if (!r->is_copy)
			fetch_note_delivery(fetch, end - at);
		r->payload = PAYLOAD_FETCH;
		r->sending = fetch;
		reader_answer(r, bytes);
		return false;
	}
	if (!r->buf.at && !reader_take_buffer(r, end == all))
		return false;
	memcpy(r->buf.at + r->done, bytes, end - at);
	if (!r->is_copy)
		fetch_note_delivery(fetch, end - at);
	r->done += end - at;
	return true;
}

/* Returns whether the store's file is the cheaper source for bytes that `fetch`
 * also has.  A Unix socket takes a file's pages without copying them.  That is
 * a gain only if the caller verifies them, so that the worker need not read
 * them.  Checksums cover whole pages. */
static bool prefers_store(const struct read_call *r, const struct fetch *fetch)
{
	return fetch->state == FETCH_ENDED &&
	       r->verifier == VERIFIED_BY_LOCAL_CALLER &&
	       r->method == BY_OFFER && r->offset % STORE_PAGE == 0 &&
	       r->len % STORE_PAGE == 0 && r->len / STORE_PAGE <= MAX_SUMS &&
	       r->offset + r->len <= fetch->end;
}

/* After a checksum mismatch the caller sends a READ_IF_PRESENT, so that
 * the store finds the damage.  The fetch's buffer would hide it. */
static bool verifies_store(const struct read_call *r, const struct fetch *fetch)
{
	return fetch->state == FETCH_ENDED && rpc_call_peer(r->call)->local &&
	       r->kind == READ_IF_PRESENT && r->method != BY_REFETCH &&
	       store_present(r->reads->store, r->id, r->offset + r->done, 1);
}

/* Serves bytes that read-ahead holds in memory.  Returns whether there is more
 * to do at once. */
static bool read_held(struct read_call *r, struct fetch *fetch)
{
	bool offered;

	if (verifies_store(r, fetch)) {
		note_source(r, fetch);
		return read_stored(r);
	}
	if (!prefers_store(r, fetch))
		return read_fetch(r, fetch);
	note_source(r, fetch);
	prepare_store_request(r);
	/* This may end the stream and free the fetch. */
	offered = reader_offer(r, true);
	r->method = BY_COPY;
	return !offered;
}

/*
 * The caller's next reads do not come here if we only stand in for the home.
 * With an older set of workers than the caller's, we would fetch blocks that
 * have another home by now.  Only a miss has waited for the newer set.
 */
static void reader_look_ahead(struct read_call *r, bool served)
{
	if (!r->ahead.advice.run || r->instead_of)
		return;
	if (r->epoch > r->reads->cluster->set.live.epoch && !r->asked_set)
		env_note_epoch(r->reads->env, r->epoch);
	else
		readahead_continue(file_find(r->reads->fetcher, r->id),
				   &r->ahead, served);
}

/* Starts the fetches that the call lacks.  Returns false if the call has to
 * wait for that, or has failed. */
static bool reader_fetch(struct read_call *r)
{
	const uint64_t at = r->offset + r->done;
	const bool is_advised = r->ahead.advice.run && r->method != BY_REFETCH;
	const struct fetch_options o = { .instead_of = r->instead_of,
					 .awaited = r->kind == READ_DEMAND &&
						    !r->fetched.unawaited };
	uint64_t end = r->offset + r->len;

	if (is_advised ? readahead_first_missing(r->file, at, end) >= end
		       : fetch_find(r->file, at) != NULL)
		return true;
	if (!may_fetch(r))
		return false;
	if (r->kind == READ_DEMAND &&
	    env_is_home(r->reads->env, reader_block(r), 0))
		first_reads_note_miss(r->reads->loads, r->file, r->offset,
				      r->len, r->intent.speculative);
	if (r->kind == READ_CHAIN && r->method != BY_REFETCH)
		end = (at / FETCH_UNIT + 1) * FETCH_UNIT;
	r->is_unforeseen = !r->fetched.unawaited &&
			   !(is_advised && r->ahead.advice.continues);
	if (is_advised)
		readahead_fetch(r->file, &r->ahead, at, o);
	else
		fetch_missing(r->file, at, end, o, r->method == BY_REFETCH);
	return true;
}

/* Gets bytes that the store lacks.  Returns whether to go on at once. */
static bool read_missing(struct read_call *r)
{
	struct file *f = r->file;
	struct fetch *fetch;

	/* The local replica has been evicted, or was found to be damaged. */
	if (store_is_replica(r->id)) {
		r->id = store_file_id(r->id);
		if (r->method == BY_REFETCH)
			r->method = BY_COPY;
		return true;
	}
	/* An unknown file has no fetch in flight. */
	if (!f && r->kind == READ_IF_PRESENT && !r->done &&
	    !file_is_known(r->reads->fetcher, r->id)) {
		reader_fail(r, -ENOENT, NULL);
		return false;
	}
	if (!f) {
		f = r->file = file_get(r->reads->fetcher, r->id);
		r->info.done = on_info;
		if (!file_await_info(f, &r->info))
			return false;
	}
	/* The file may end before what was asked for. */
	if (r->offset >= f->length)
		r->len = 0;
	else if (r->len > f->length - r->offset)
		r->len = (size_t)(f->length - r->offset);
	if (r->done >= r->len)
		return true;
	fetch = fetch_find(f, r->offset + r->done);
	/* Two workers that ask each other would deadlock. */
	if (fetch && r->kind == READ_IF_PRESENT &&
	    fetch_waits_for_peer(fetch)) {
		reader_fail(r, -ENOENT, NULL);
		return false;
	}
	if (r->kind == READ_DEMAND)
		readahead_classify(f, &r->ahead, r->offset, r->len, r->intent);
	if (!reader_fetch(r))
		return false;
	reader_look_ahead(r, false);
	fetch = fetch_find(f, r->offset + r->done);
	/* None: it has come to the store meanwhile. */
	return !fetch || read_fetch(r, fetch);
}

static void on_info(struct file_wait *wait, int code, const struct err *err)
{
	struct read_call *r = container_of(wait, struct read_call, info);

	if (code)
		reader_fail(r, code, err);
	else
		reader_step(r);
}

static void on_set(struct peer_set_wait *wait, int, const struct err *)
{
	reader_step(container_of(wait, struct read_call, set));
}

static void on_fetched(struct fetch_wait *wait, int code, const struct err *err)
{
	struct read_call *r = container_of(wait, struct read_call, fetched);

	reader_count_wait(r);
	if (code)
		reader_fail(r, code, err);
	else
		reader_step(r);
}

/* ---- the answer ---- */

/* Goes on until the call is answered, or has to wait. */
static void reader_step(struct read_call *r)
{
	struct fetch *held;
	bool more = true;

	assert(r->state == READER_WAITS);
	while (more) {
		if (r->done >= r->len) {
			reader_answer(r, r->buf.at);
			return;
		}
		held = fetch_find_held(r->reads->fetcher, r->id,
				       r->offset + r->done);
		if (held)
			more = read_held(r, held);
		else if (r->method != BY_REFETCH &&
			 store_present(r->reads->store, r->id,
				       r->offset + r->done, 1) > 0)
			more = read_stored(r);
		else
			more = read_missing(r);
	}
}

static void count_answer(struct read_call *r)
{
	static const enum metric counts[][2] = {
		[SOURCE_LOCAL] = { METRIC_reads_local, METRIC_bytes_local },
		[SOURCE_PEER] = { METRIC_reads_peer, METRIC_bytes_peer },
		[SOURCE_UFS] = { METRIC_reads_ufs, METRIC_bytes_ufs },
	};

	metric_add(counts[r->source][0], 1);
	metric_add(counts[r->source][1], r->len);
	accounting_note_served(r->call, r->len);
	r->accounted.bytes = r->len;
}

static bool is_rest_cached(const struct read_call *r)
{
	const uint64_t block = r->reads->env->block_size;
	struct store_file_state st;
	uint64_t rest;

	if (!block || store_file_state(r->reads->store, r->id, &st))
		return false;
	if (st.complete)
		return true;
	rest = store_present(r->reads->store, r->id, r->offset, block);
	return rest >= block - r->offset % block || r->offset + rest == st.size;
}

/* Builds the reply, and continues the read-ahead. */
static struct read_reply begin_answer(struct read_call *r,
				      uint32_t copies[PLAN_REPLICAS_MAX])
{
	const struct read_reply reply = {
		.source = r->source,
		.copies = { copies, r->kind != READ_DEMAND
					    ? 0
					    : broadcast_recommend_workers(
						      r->reads->replicas,
						      reader_block(r), r->call,
						      r->near, copies) },
		.waits = r->reads->replicas->reads,
		.unsettled = r->unsettled,
		.rest_cached = is_rest_cached(r),
		.opened = true,
		.epoch = r->reads->cluster->set.live.epoch,
		.key_high = r->key.high,
		.key_low = r->key.low,
		.hint = r->hint ? r->hint
				: check_hint_from_pool(r->reads, r->id),
	};

	reader_look_ahead(r, true);
	if (r->kind == READ_DEMAND)
		first_reads_note_read(r->reads->loads, r->id, r->offset, r->len,
				      r->intent.speculative);
	return reply;
}

/* On the loop that sends. */
static enum write_opening on_offer_open(struct rpc_offer *offer,
					struct loop *loop)
{
	struct read_call *r = container_of(offer, struct read_call, offer.rpc);
	const enum write_opening opening = read_offer_open(&r->offer, loop);

	if (opening == WRITE_READY)
		count_answer(r);
	return opening;
}

static void on_offer_done(struct rpc_offer *offer, int code)
{
	struct read_call *r = container_of(offer, struct read_call, offer.rpc);

	read_offer_close(&r->offer, code);
	if (code != -EAGAIN) {
		reader_end(r);
	} else if (r->offer.result < 0) {
		on_read(&r->store, r->offer.result);
	} else if (r->state == READER_CANCELLED) {
		reader_fail(r, -ECANCELED, NULL);
	} else {
		r->state = READER_WAITS;
		r->method = BY_THREAD;
		reader_step(r);
	}
}

/* Whether the bytes of `store` were offered.  `is_held` says that a fetch has
 * them too.  Short replies on a Unix socket are not offered, because several of
 * them then share a system call. */
static bool reader_offer(struct read_call *r, bool is_held)
{
	const bool is_short = r->len < OFFER_FILE_MIN;
	uint32_t copies[PLAN_REPLICAS_MAX], sums[MAX_SUMS];
	struct read_reply reply;

	if (r->method != BY_OFFER || r->done ||
	    (is_short && rpc_call_peer(r->call)->local) ||
	    store_present(r->reads->store, r->id, r->offset, r->len) < r->len)
		return false;
	r->method = BY_COPY;
	r->offer = (struct read_offer){
		.rpc = { .offset = r->offset,
			 .len = r->len,
			 .open = on_offer_open,
			 .release = read_offer_release,
			 .done = on_offer_done },
		.store = r->reads->store,
		.req = r->store,
		.budget = r->reads->budget,
		.buf = is_held ? NULL : &r->buf,
		.party = party_key(PARTY_CALLER, r->caller),
	};
	reply = begin_answer(r, copies);
	reply.sums.at = sums;
	if (is_held || (r->verifier == VERIFIED_BY_REMOTE_CALLER && !is_short))
		reply.sums.n =
			store_sums(r->reads->store, &r->store, sums, MAX_SUMS);
	r->offer.req.sums_sent = reply.sums.n > 0;
	if (!rpc_offer_file(r->call, &reply, &r->offer.rpc))
		return false;
	r->state = READER_IN_STORE;
	return true;
}

static void reader_answer(struct read_call *r, const char *bytes)
{
	uint32_t copies[PLAN_REPLICAS_MAX];
	const struct read_reply reply = begin_answer(r, copies);

	count_answer(r);
	rpc_reply_data(r->call, &reply, bytes, r->len, reader_end, r);
}

static void reader_fail(struct read_call *r, int code, const struct err *err)
{
	struct err room;

	if (err && err->msg[0])
		rpc_fail_err(r->call, code,
			     fetch_error_for(r->call, code, err, &room));
	else
		rpc_fail(r->call, code, "read: %s", err_text(code));
	reader_end(r);
}

/* The bytes have left, or none will be sent. */
static void reader_end(void *owner)
{
	struct read_call *r = owner;
	struct reads *reads = r->reads;

	reads->bytes -= r->bytes;
	if (r->kind == READ_DEMAND)
		hot_replicas_note_read_end(reads->replicas);
	/* The home counts the opens of local replicas. */
	if (r->caller_role != RPC_WORKER && !store_is_replica(r->id))
		accounting_note_read(reads->fetcher, r->id, &r->accounted);
	if (r->is_copy && r->accounted.bytes)
		store_note_copied(reads->store, r->id, r->accounted.bytes);
	if (r->payload == PAYLOAD_FETCH)
		fetch_send_end(r->sending);
	if (r->file)
		file_put(r->file);
	read_buffer_close(reads->budget, &r->buf);
	free(r);
	begin_readers(reads);
	env_release(reads->env);
}
