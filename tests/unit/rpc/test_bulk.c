/*
 * Tests the RPC features for many concurrent reads: replies sent from files
 * (offers), batched calls (bundles), parallel connections (lanes) and
 * connections that move to other loops.
 */

#include "lib/test.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/rpc_pair.h"
#include "lib/sim.h"
#include "rpc/bundle.h"
#include "rpc/client_private.h"
#include "rpc/lanes.h"
#include "rpc/serving.h"
#include "runtime/loop/loop_pool.h"
#include "runtime/report/metrics.h"

enum { MIB = 1 << 20, CONTENT = 2 * MIB, CLIENTS = 4 };

/* The id in a read selects the server's behaviour. */
enum {
	SENT = 1,
	DECLINED,
	MISSING,
	HELD,
	SLOW_DISK,
	DEFERRED,
	PARKED,
	KEPT,
	PASSED
};

enum { CALLS_MAX = 4096 }; /* of one connection; see server.c */

struct served {
	struct rpc_offer offer;
	struct rpc_call *call;
	uint64_t id;
	struct loop *deferred_on;
	struct task resume;
};

static struct fixture {
	struct rpc_pair pair;
	pthread_t home;
	int file;
	char content[CONTENT];
	int asked, ended, failed;   /* by clients */
	int offers;                 /* not yet completed */
	uint64_t sessions, callers; /* a bit for each that was seen */
	uint64_t last_offset;
	bool overtaken;
	struct rpc_call *slow;
	struct rpc_call *kept[CALLS_MAX + FRAME_BUNDLE_MAX];
	int n_kept, descriptors, written;
	bool keeps_writes;
	struct served *_Atomic parked;
	atomic_int away, released, held;
	atomic_bool let_go;
} f;

static _Atomic uint64_t skipped_ms; /* on the clocks of all loops */
static atomic_uint detached;        /* connections that have left a loop */

uint64_t __real_uv_now(const void *loop);
uint64_t __wrap_uv_now(const void *loop);
void __real_connection_detach(void *c);
void __wrap_connection_detach(void *c);

uint64_t __wrap_uv_now(const void *loop)
{
	return __real_uv_now(loop) + skipped_ms;
}

void __wrap_connection_detach(void *c)
{
	__real_connection_detach(c);
	detached++;
}

static void on_resume(struct task *t)
{
	rpc_offer_resume(&container_of(t, struct served, resume)->offer);
}

static void resume(struct served *s)
{
	loop_post(s->deferred_on, &s->resume, on_resume);
}

static enum write_opening on_open(struct rpc_offer *offer, struct loop *loop)
{
	struct served *s = container_of(offer, struct served, offer);

	if (!pthread_equal(pthread_self(), f.home)) {
		f.away++;
		f.held += s->id == HELD;
		while (s->id == HELD && !f.let_go)
			usleep(1000);
	}
	if (s->deferred_on) {
		offer->data = f.content + offer->offset;
	} else if (s->id == DEFERRED || s->id == PARKED) {
		s->deferred_on = loop;
		if (s->id == PARKED)
			f.parked = s;
		else
			resume(s);
		return WRITE_DEFERRED;
	}
	offer->fd = f.file;
	return s->id == DECLINED ? WRITE_DECLINED : WRITE_READY;
}

static void on_release(struct rpc_offer *)
{
	f.released++;
}

static void on_offer_done(struct rpc_offer *offer, int code)
{
	struct served *s = container_of(offer, struct served, offer);

	assert_true(pthread_equal(pthread_self(), f.home));
	if (code == -EAGAIN)
		rpc_reply_data(s->call, &(struct read_reply){ 0 },
			       f.content + offer->offset, offer->len, NULL,
			       NULL);
	f.offers--;
	free(s);
}

static void serve_read(void *, struct rpc_call *call, const void *request)
{
	const struct read_request *req = request;
	struct served *s;

	f.sessions |= UINT64_C(1) << rpc_session_number(rpc_call_session(call));
	f.callers |= UINT64_C(1) << rpc_call_caller(call);
	f.overtaken |= req->offset < f.last_offset;
	f.last_offset = req->offset;
	if (req->id == SLOW_DISK) {
		rpc_call_is_bulk(call, 1);
		f.slow = call;
		return;
	}
	if (req->id == KEPT) {
		f.kept[f.n_kept++] = call;
		return;
	}
	if (req->id == PASSED) {
		rpc_reply_fd(call, &(struct read_reply){ 0 }, f.file);
		return;
	}
	if (req->id == MISSING) {
		rpc_fail(call, -ENOENT, "not here");
		return;
	}
	s = mem_alloc(sizeof(*s));
	s->call = call;
	s->id = req->id;
	s->offer = (struct rpc_offer){
		.offset = req->offset,
		.len = req->len,
		.open = on_open,
		.release = on_release,
		.done = on_offer_done,
	};
	f.offers++;
	assert_true(rpc_offer_file(call, &(struct read_reply){ 0 }, &s->offer));
}

static void serve_write(void *, struct rpc_call *call, const void *request)
{
	const struct draft_write_request *req = request;
	const schema_bytes data = req->edits.at[0].bytes;

	assert_int_equal(req->first, ++f.written);
	assert_true(memcmp(data.ptr, f.content + req->first, data.len) == 0);
	if (f.keeps_writes) {
		rpc_call_is_bulk(call, data.len);
		f.kept[f.n_kept++] = call;
		return;
	}
	if (f.written <= 12 || f.written % 6 == 0)
		rpc_call_is_bulk(call, data.len);
	else /* The connection is recalled, often within a frame. */
		skipped_ms += 1000;
	rpc_reply(call, &(struct draft_write_reply){ 0 });
}

struct reading {
	struct rpc_pending pending;
	uint64_t offset;
	char buf[];
};

static void on_read(struct rpc_pending *p, int code, const void *)
{
	struct reading *r = container_of(p, struct reading, pending);

	if (!code) {
		assert_int_equal(p->data_got, p->data_len);
		assert_true(memcmp(r->buf, f.content + r->offset,
				   p->data_len) == 0);
	}
	if (!code && p->fd >= 0)
		f.descriptors += !close(p->fd);
	f.failed += code != 0;
	f.ended++;
	free(r);
}

/* Each read has its own offset, and requests a different lane. */
static struct rpc_pending *ask(struct rpc_client *c, uint64_t id, uint32_t len)
{
	const struct read_request req = { .id = id,
					  .offset = (uint64_t)++f.asked,
					  .len = len };
	struct reading *r = mem_alloc(sizeof(*r) + len);

	r->offset = req.offset;
	r->pending.data = r->buf;
	r->pending.data_len = len;
	r->pending.lane = (uint32_t)f.asked;
	r->pending.bundled = len < MIB;
	rpc_call(c, RPC_WORKER_METHOD(read), &r->pending, &req, on_read);
	return &r->pending;
}

static void ask_many(int n, uint32_t len)
{
	while (n-- > 0)
		ask(f.pair.client, SENT, len);
}

struct writing {
	struct rpc_pending pending;
	msgpack_sbuffer encoded;
};

static void on_written(struct rpc_pending *p, int code, const void *)
{
	struct writing *w = container_of(p, struct writing, pending);

	f.failed += code != 0;
	f.ended++;
	msgpack_sbuffer_destroy(&w->encoded);
	free(w);
}

static struct writing *write_borrowed(int number, size_t len)
{
	const struct rpc_method *method = RPC_WORKER_METHOD(draft_write);
	struct edit e = { .bytes = { f.content + number, len } };
	const struct draft_write_request req = { .first = (uint64_t)number,
						 .edits = { &e, 1 } };
	struct writing *w = mem_alloc(sizeof(*w));
	msgpack_packer packer;
	struct iovec parts[3];

	msgpack_packer_init(&packer, &w->encoded, msgpack_sbuffer_write);
	method->encode_request(&req, &packer);
	parts[0] = (struct iovec){ w->encoded.data, 3 };
	parts[1] = (struct iovec){ w->encoded.data + 3, len };
	parts[2] = (struct iovec){ w->encoded.data + 3 + len,
				   w->encoded.size - 3 - len };
	f.asked++;
	rpc_call_borrowing(f.pair.client, method, &w->pending, parts,
			   on_written);
	return w;
}

static void wait_for_all(void)
{
	rpc_pair_run(&f.pair, &f.ended, f.asked);
	rpc_pair_run(&f.pair, &f.offers, 0);
}

static void start(uint32_t lanes)
{
	static const rpc_handler handlers[] = {
		[WORKER_CALL_read] = serve_read,
		[WORKER_CALL_draft_write] = serve_write,
	};
	const struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
	};

	f.pair.server_me.lanes = lanes;
	if (f.pair.kind == PAIR_SIM)
		strcpy(f.pair.address, "worker:1");
	rpc_pair_start(&f.pair, &service);
	ask_many(1, 10);
	wait_for_all();
}

static int setup(void **state)
{
	memset(&f, 0, sizeof(f));
	signal(SIGPIPE, SIG_IGN);
	f.home = pthread_self();
	for (int i = 0; i < CONTENT; i++)
		f.content[i] = (char)(i * 7 + i / 251);
	f.file = memfd_create("content", MFD_CLOEXEC);
	assert_int_equal(write(f.file, f.content, CONTENT), CONTENT);
	rpc_pair_init(&f.pair, PAIR_KIND(state));
	return 0;
}

static int teardown(void **)
{
	f.let_go = true;
	rpc_pair_close(&f.pair);
	close(f.file);
	return f.offers || f.ended != f.asked;
}

/* ---- bundles ---- */

static void reads_of_one_loop_iteration_are_one_frame(void **)
{
	const uint64_t before = metric_value(METRIC_rpc_bundles);

	start(1);
	ask(f.pair.client, MISSING, 1000);
	ask(f.pair.client, DECLINED, 1000);
	ask_many(FRAME_BUNDLE_MAX, 1000);
	wait_for_all();
	assert_int_equal(f.failed, 1);
	assert_int_equal(metric_value(METRIC_rpc_bundles) - before, 2);
}

static void a_bundle_keeps_its_place(void **)
{
	start(1);
	ask_many(3, 1000);
	ask_many(1, MIB);
	ask_many(3, 1000);
	rpc_cancel(ask(f.pair.client, SENT, 1000));
	wait_for_all();
	assert_int_equal(f.failed, 1);
	assert_false(f.overtaken);
	ask_many(3, 1000); /* Still unsent when the client is closed. */
}

static int open_bundle(uint8_t n, enum frame_kind kind)
{
	const uint8_t call[] = { 0xc4, 6, 0x95, kind, 1, 2, 0, 0x90 };
	struct envelope calls[FRAME_BUNDLE_MAX];
	uint8_t body[1024] = { 0xdc, 0, n };
	struct envelope e = { .body = body, .body_len = 3 };

	for (; n > 0; n--, e.body_len += sizeof(call))
		memcpy(body + e.body_len, call, sizeof(call));
	return bundle_open(&e, calls);
}

static void a_bundle_has_a_limit_and_only_calls(void **)
{
	assert_int_equal(open_bundle(FRAME_BUNDLE_MAX, FRAME_CALL),
			 FRAME_BUNDLE_MAX);
	assert_int_equal(open_bundle(FRAME_BUNDLE_MAX + 1, FRAME_CALL),
			 ERR_BAD_MESSAGE);
	assert_int_equal(open_bundle(1, FRAME_BUNDLE), ERR_BAD_MESSAGE);
}

/* ---- lanes ---- */

/* Reads 64 MiB, and returns how many connections carried the data. */
static int stream(uint64_t pause_ms)
{
	f.sessions = f.callers = 0;
	for (int i = 0; i < 8; i++) {
		ask_many(8, MIB);
		wait_for_all();
		sim_run(f.pair.client_loop, pause_ms);
	}
	return __builtin_popcountll(f.sessions);
}

static void only_a_fast_link_gets_more_connections(void **)
{
	start(3);
	assert_int_equal(stream(LANES_WINDOW_MS), 1);
	assert_int_equal(stream(1), 3);
	assert_int_equal(__builtin_popcountll(f.callers), 1);
	assert_int_equal(f.failed, 0);
}

static void a_full_window_gets_more_connections(void **)
{
	struct lanes_meter far = { 0 }, near = { 0 };

	lanes_note_call(&far, 80);
	assert_int_equal(lanes_wanted(&far, 1, MIB, 1, 8), 1);
	assert_int_equal(lanes_wanted(&far, 2, 2 * MIB, 1, 8), 8);
	lanes_note_call(&near, 0);
	lanes_note_call(&near, 80);
	assert_int_equal(lanes_wanted(&near, 1, 3 * MIB, 1, 8), 1);
}

static void slow_storage_is_no_distant_link(void **)
{
	struct rpc_client *c;

	start(8);
	memset(f.content, 0, sizeof(f.content));
	c = rpc_client_new(f.pair.client_loop, f.pair.address,
			   &f.pair.client_me);
	f.sessions = 0;
	for (int round = 0; round < 3; round++) {
		for (int i = 0; i < 4; i++)
			ask(c, KEPT, MIB);
		sim_run(f.pair.client_loop, 200);
		for (; f.n_kept; f.n_kept--)
			rpc_reply_data(f.kept[f.n_kept - 1],
				       &(struct read_reply){ 0 }, f.content,
				       MIB, NULL, NULL);
		wait_for_all();
	}
	rpc_client_close(c);
	rpc_pair_settle(&f.pair);
	assert_int_equal(__builtin_popcountll(f.sessions), 1);
}

static void lanes_close_together_and_reopen(void **)
{
	start(2);
	assert_int_equal(stream(1), 2);
	ask_many(4, MIB);
	ask_many(4, 1000);
	sim_net_cut(f.pair.net, f.pair.client_loop, f.pair.server_loop);
	wait_for_all();
	assert_int_equal(f.failed, 8);
	assert_int_equal(stream(1), 2);
	assert_int_equal(f.failed, 8);
}

static void an_old_server_gets_plain_calls(void **)
{
	const uint64_t before = metric_value(METRIC_rpc_bundles);

	start(0);
	ask_many(10, 1000);
	assert_int_equal(stream(1), 1);
	assert_int_equal(metric_value(METRIC_rpc_bundles), before);
	assert_int_equal(f.failed, 0);
}

/* ---- other loops ---- */

static void spread(unsigned loops)
{
	const struct loop_pool_options o = { .name = "data",
					     .most = loops,
					     .always = true };

	f.pair.pool = loop_pool_new(f.pair.server_loop, &o);
	transport_real_spread(f.pair.server_loop, f.pair.pool);
}

/* Makes `n` concurrent reads, and returns whether another loop served them. */
static bool is_served_away(int n)
{
	const int before = f.away;

	ask_many(n, 1000);
	rpc_pair_run(&f.pair, &f.ended, f.ended + n);
	return f.away > before;
}

static void start_away(void)
{
	spread(2);
	start(1);
	assert_false(is_served_away(1));
	assert_true(is_served_away(2));
	wait_for_all();
	assert_int_equal(f.released, 2);
}

static void connections_stay_if_the_pool_takes_no_job(void **)
{
	spread(0);
	start(1);
	ask_many(20, 1000);
	wait_for_all();
	assert_int_equal(f.away, 0);
}

static void loops_send_every_byte_in_its_place(void **)
{
	struct rpc_pair *p = &f.pair;
	/* TLS copies each byte several times, which sanitizers make slow. */
	const int reads = p->kind == PAIR_TCP ? 200 : 600;
	struct rpc_client *c[CLIENTS];

	spread(CLIENTS - 1);
	start(1);
	for (int i = 0; i < CLIENTS; i++)
		c[i] = rpc_client_new(p->client_loop, p->address,
				      &p->client_me);
	for (int i = 0; i < reads; i++) {
		ask(c[i % CLIENTS], i % 7 ? i % 3 ? SENT : DEFERRED : DECLINED,
		    i % 9 ? 20000 : MIB);
		if (i % 100 == 99)
			rpc_pair_settle(p);
	}
	wait_for_all();
	assert_int_equal(f.failed, 0);
	assert_true(f.away > 0);
	for (int i = 0; i < CLIENTS; i++)
		rpc_client_close(c[i]);
}

static void park_a_read(void)
{
	ask(f.pair.client, PARKED, 1000);
	is_served_away(1); /* It overtakes. */
	assert_non_null(f.parked);
}

static void a_deferred_reply_follows_its_connection(void **)
{
	start_away();
	park_a_read();
	for (int i = 0; is_served_away(1); i++) { /* A lone reader returns. */
		assert_true(i < 2000);
		rpc_pair_settle(&f.pair);
	}
	resume(f.parked);
	wait_for_all();
	assert_true(is_served_away(2));
	assert_int_equal(f.failed, 0);
}

static void a_deferred_reply_outlives_its_connection(void **)
{
	start_away();
	park_a_read();
	rpc_client_close(f.pair.client);
	f.pair.client = NULL;
	rpc_pair_settle(&f.pair);
	resume(f.parked);
	wait_for_all();
}

/* The calls exceed the relay's window, and wait beyond a recall. */
static void a_full_session_is_read_no_further(void **)
{
	struct rpc_pair *p = &f.pair;

	detached = 0;
	start_away();
	for (int i = 0; i < 5 * CALLS_MAX; i++)
		ask(p->client, i < CALLS_MAX ? KEPT : MISSING, 0);
	for (int i = 1; i <= 10; i++)
		write_borrowed(i, 100000);
	rpc_pair_run(p, &f.n_kept, CALLS_MAX);
	skipped_ms += 1000;  /* IDLE_MS of spread.c */
	while (detached < 2) /* to the host, and back */
		rpc_pair_settle(p);
	rpc_pair_settle(p);
	assert_int_equal(f.failed, 0);
	while (f.n_kept)
		rpc_reply_data(f.kept[--f.n_kept], &(struct read_reply){ 0 },
			       NULL, 0, NULL, NULL);
	wait_for_all();
	assert_int_equal(f.failed, 4 * CALLS_MAX);
	assert_false(f.overtaken);
}

static void another_loop_passes_descriptors(void **)
{
	start_away();
	ask(f.pair.client, PASSED, 0);
	wait_for_all();
	assert_int_equal(f.descriptors, 1);
}

static void hold_a_loop(void)
{
	spread(2);
	start(1);
	ask(f.pair.client, HELD, 1000);
	ask_many(1, 1000);
	for (int i = 0; i < 2000 && !f.held; i++)
		rpc_pair_settle(&f.pair);
	assert_int_equal(f.held, 1);
	ask_many(2, 1000);
}

static void loops_work_in_parallel(void **)
{
	struct rpc_pair *p = &f.pair;
	struct rpc_client *other;

	hold_a_loop();
	other = rpc_client_new(p->client_loop, p->address, &p->client_me);
	ask(other, SENT, 1000);
	ask(other, SENT, 1000);
	rpc_pair_run(p, &f.ended, 3);
	assert_int_equal(metric_value(METRIC_senders), 2);
	f.let_go = true;
	wait_for_all();
	assert_int_equal(f.failed, 0);
	rpc_client_close(other);
}

/* By the time the loop continues, file ids may belong to another cluster. */
static void no_offer_is_sent_after_a_close(void **)
{
	hold_a_loop();
	rpc_server_close(f.pair.server);
	f.pair.server = NULL;
	assert_int_equal(f.offers, 2);
	f.let_go = true;
	wait_for_all();
	assert_int_equal(f.failed, 4);
}

/* A worker that stops closes its server right after the last reply. */
static void a_reply_before_a_close_arrives(void **)
{
	start_away();
	ask(f.pair.client, KEPT, 0);
	rpc_pair_run(&f.pair, &f.n_kept, 1);
	rpc_reply(f.kept[0], &(struct read_reply){ 0 });
	rpc_server_close(f.pair.server);
	f.pair.server = NULL;
	wait_for_all();
	assert_int_equal(f.failed, 0);
}

/* The server checks the order and the bytes, also of cancelled calls. */
static void other_loops_carry_written_data(void **)
{
	struct writing *w;

	detached = 0;
	spread(2);
	start(1);
	for (int i = 1; i <= 24; i++) {
		w = write_borrowed(i, i % 5 ? MIB / 2 : 100);
		if (i % 3 == 1)
			rpc_cancel(&w->pending);
		if (i % 3 == 2)
			rpc_stop_borrowing(&w->pending);
		if (i % 3)
			memset(w->encoded.data, 0, w->encoded.size);
		if (i % 6 == 0)
			wait_for_all();
	}
	write_borrowed(25, MIB); /* too long */
	wait_for_all();
	assert_int_equal(f.written, 24);
	assert_int_equal(f.failed, 9);
	assert_true(detached >= (f.pair.server_me.clear_payloads ? 1u : 2u));
	ask_many(2, MIB);
	wait_for_all();
	assert_int_equal(f.failed, 9);
	write_borrowed(25, MIB / 2); /* Unsent when the client is closed. */
}

/* ---- slots ---- */

enum { SLOTS = 48, SLOT_CALL = 128 << 10 };

/* The server keeps these calls.  The caller cancels them, and reuses its
 * memory. */
static void write_and_cancel(int n)
{
	struct writing *w;

	f.keeps_writes = true;
	for (int i = 1; i <= n; i++) {
		w = write_borrowed(f.written + i, SLOT_CALL);
		rpc_cancel(&w->pending);
		memset(w->encoded.data, 0, w->encoded.size);
	}
	rpc_pair_run(&f.pair, &f.n_kept, f.n_kept + n);
}

/* Checks and answers the kept calls.  Returns how many were in slots. */
static int answer_writes(void)
{
	int in_slots = 0;

	for (int number = f.written; f.n_kept; number--) {
		struct rpc_call *call = f.kept[--f.n_kept];
		const struct draft_write_request *req = (void *)call->request;
		const void *data = req->edits.at[0].bytes.ptr;

		assert_true(memcmp(data, f.content + number, SLOT_CALL) == 0);
		in_slots += call_slots_contain(call->session->conn.slots, data);
		rpc_reply(call, &(struct draft_write_reply){ 0 });
	}
	return in_slots;
}

static void request_slots(void)
{
	write_borrowed(1, SLOT_CALL);
	wait_for_all();
}

static void a_call_keeps_its_slot_until_it_is_answered(void **)
{
	start(1);
	request_slots();
	write_and_cancel(SLOTS + 2);
	assert_int_equal(answer_writes(), SLOTS);
	write_and_cancel(3);
	for (int i = 0; i < 3; i++) { /* Idle slots are emptied. */
		skipped_ms += 1000;
		rpc_pair_settle(&f.pair);
	}
	write_and_cancel(3);
	rpc_client_close(f.pair.client);
	f.pair.client = NULL;
	rpc_pair_settle(&f.pair);
	assert_int_equal(answer_writes(), 6);
}

static void an_untrusted_client_gets_no_slots(void **)
{
	start(1);
	list_entry(f.pair.server->sessions.next, struct rpc_session, link)
		->conn.trusted = false;
	request_slots();
	write_and_cancel(2);
	assert_int_equal(answer_writes(), 0);
}

static void a_limit_on_file_sizes_leaves_the_socket(void **)
{
	struct rlimit old;

	start(1);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &old), 0);
	assert_int_equal(
		setrlimit(RLIMIT_FSIZE, &(struct rlimit){ MIB, old.rlim_max }),
		0);
	request_slots();
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &old), 0);
	write_and_cancel(2);
	assert_int_equal(answer_writes(), 0);
}

static void a_position_must_name_a_call_in_a_slot(void **)
{
	static const uint8_t header[] = { 0x95, FRAME_CALL, 1, 2, 0, 0x90 };
	static const struct envelope wrong[] = {
		{ .id = 1, .number = 6 },
		{ .id = SLOTS, .number = 6 },
		{ .number = 5 },
		{ .number = MIB + 1 },
		{ .number = 6, .extra = MIB - 5 },
		{ .number = 6, .extra = UINT64_MAX },
	};
	struct call_slots *server, *client;
	struct envelope position, call;
	char *slot;
	int fd;

	server = call_slots_create(&fd);
	client = call_slots_attach(f.pair.client_loop, fd);
	assert_int_equal(ftruncate(fd, 0), -1);
	close(fd);
	assert_null(call_slots_attach(f.pair.client_loop, f.file));
	assert_null(call_slots_take(client, 1, MIB, &position));
	slot = call_slots_take(client, 0, sizeof(header), &position);
	memcpy(slot, header, sizeof(header));
	assert_int_equal(call_slots_find(server, &position, &call), 0);
	assert_true(call_slots_find(NULL, &position, &call) < 0);
	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
		assert_true(call_slots_find(server, &wrong[i], &call) < 0);
	slot[1] = FRAME_SLOT;
	assert_true(call_slots_find(server, &position, &call) < 0);
	call_slots_free(client);
	call_slots_free(server);
}

/* Each write begins like a long frame, so all but the first are its content. */
static void the_server_sees_a_slow_frame_arrive(void **)
{
	struct conn *client, *server;
	msgpack_packer body;
	unsigned heard;
	struct out *o;

	start_away();
	ask(f.pair.client, KEPT, 0);
	rpc_pair_run(&f.pair, &f.n_kept, 1);
	client = &f.pair.client->first.conn;
	server = &f.kept[0]->session->conn;
	heard = server->heard;
	for (int i = 0; server->heard == heard; i++) {
		assert_true(i < 500);
		conn_note_bulk(server, MIB); /* no recall */
		o = conn_begin(client, FRAME_CALL, 0, 0, &body);
		o->borrowed = MIB / 2;
		conn_finish(client, o);
		rpc_pair_settle(&f.pair);
	}
	rpc_reply(f.kept[0], &(struct read_reply){ 0 });
	wait_for_all();
}

/* The client's ping could be far behind its data.  Here it sends none yet. */
static void bulk_data_counts_as_a_ping(void **)
{
	start(1);
	const uint64_t heard_ms = rpc_client_heard_ms(f.pair.client);

	ask(f.pair.client, SLOW_DISK, MIB);
	sim_run(f.pair.client_loop, 500);
	assert_true(rpc_client_heard_ms(f.pair.client) > heard_ms);
	rpc_fail(f.slow, -EIO, "slow disk");
	wait_for_all();
}

#define SIMULATED(fn) PAIR_TEST(fn, PAIR_SIM, "(simulated)")
#define REAL(fn)      PAIR_TEST(fn, PAIR_UNIX, "(unix)"), ON_TLS(fn)

TEST_MAIN(ON_ALL(reads_of_one_loop_iteration_are_one_frame),
	  ON_ALL(a_bundle_keeps_its_place),
	  SIMULATED(a_bundle_has_a_limit_and_only_calls),
	  SIMULATED(only_a_fast_link_gets_more_connections),
	  SIMULATED(slow_storage_is_no_distant_link),
	  SIMULATED(a_full_window_gets_more_connections),
	  SIMULATED(lanes_close_together_and_reopen),
	  SIMULATED(bulk_data_counts_as_a_ping),
	  SIMULATED(an_old_server_gets_plain_calls),
	  REAL(connections_stay_if_the_pool_takes_no_job),
	  PAIR_TEST(a_deferred_reply_follows_its_connection, PAIR_TCP, "(tcp)"),
	  REAL(a_deferred_reply_outlives_its_connection),
	  PAIR_TEST(a_full_session_is_read_no_further, PAIR_TCP, "(tcp)"),
	  PAIR_TEST(another_loop_passes_descriptors, PAIR_UNIX, "(unix)"),
	  REAL(other_loops_carry_written_data),
	  PAIR_TEST(a_call_keeps_its_slot_until_it_is_answered, PAIR_UNIX,
		    "(unix)"),
	  PAIR_TEST(an_untrusted_client_gets_no_slots, PAIR_UNIX, "(unix)"),
	  PAIR_TEST(a_limit_on_file_sizes_leaves_the_socket, PAIR_UNIX,
		    "(unix)"),
	  SIMULATED(a_position_must_name_a_call_in_a_slot),
	  PAIR_TEST(the_server_sees_a_slow_frame_arrive, PAIR_TCP, "(tcp)"),
	  REAL(loops_send_every_byte_in_its_place),
	  REAL(loops_work_in_parallel), REAL(no_offer_is_sent_after_a_close),
	  REAL(a_reply_before_a_close_arrives))
