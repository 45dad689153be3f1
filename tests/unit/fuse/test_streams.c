/* Read-ahead in the fuse process, over a double of common/loops.h. */
#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "fuse/read/streams.h"
#include "lib/sim.h"

#define KIB    UINT64_C(1024)
#define MIB    (KIB * KIB)
#define PAGE   STREAM_PAGE
#define MEMORY (96 * MIB)

enum { MARK = 4096 }; /* Only the first word of this many bytes is set. */

static struct fixture {
	struct loop *loop;
	struct read_streams *all;
	uint64_t length;
	bool weights, uncached, unsettled, failing, near;
	struct loops_read *flying[1024];
	unsigned n_flying, calls, striped, cancelled, trips, declined,
		timed_out, unawaited;
	int error; /* while failing; 0: EIO */
	uint64_t bytes, furthest;
	uint64_t dir;
	const char *dir_name;      /* NULL: It has left the name cache. */
	struct read_intent intent; /* of the latest chunk */
} f;

void loops_read(struct loops *, struct loops_read *r)
{
	assert_true(r->read.offset + r->read.len <= f.length);
	f.flying[f.n_flying++] = r;
	f.intent = r->read.intent;
	f.calls++;
	f.unawaited += r->read.unawaited;
	f.striped += r->striped;
	f.bytes += r->read.len;
	f.furthest = most(f.furthest, r->read.offset + r->read.len);
}

void loops_cancel(struct loops_read *)
{
	f.cancelled++;
}

static void answer(unsigned i)
{
	struct loops_read *r = f.flying[i];
	uint64_t *words = r->read.buf = r->read.get_buffer(&r->read);

	for (f.n_flying--; i < f.n_flying; i++)
		f.flying[i] = f.flying[i + 1];
	for (size_t at = 0; at < r->read.len; at += MARK)
		words[at / 8] =
			f.failing ? 0 : r->read.id + r->read.offset + at;
	r->read.cached_to = f.uncached ? 0 : f.length;
	r->read.unsettled = f.unsettled;
	r->done(r,
		f.failing ? -(f.error ? f.error : EIO) : (ssize_t)r->read.len);
}

static void round_trip(void)
{
	f.trips++;
	while (f.n_flying)
		answer(0);
}

static void on_done(struct stream_read *r, enum stream_result result)
{
	uint64_t at = r->offset;

	r->done = NULL;
	if (result == STREAM_TIMED_OUT) {
		f.timed_out++;
		return;
	}
	if (result == STREAM_DECLINED) {
		f.declined++;
		return;
	}
	for (unsigned i = 0; i < r->n_parts; i++)
		for (size_t n = 0; n < r->parts[i].iov_len;
		     n += MARK, at += MARK)
			assert_int_equal(
				((uint64_t *)r->parts[i].iov_base)[n / 8],
				r->id + at);
	assert_int_equal(at, r->offset + r->len);
	stream_read_end(r);
}

static char *copy_name(struct stream_read *, uint64_t *at)
{
	if (!*at) {
		*at = f.dir;
		return mem_str(f.weights ? "m.safetensors" : "shard.tar");
	}
	if (!f.dir_name)
		return NULL;
	*at = 0;
	return mem_str(f.dir_name);
}

static bool is_near(const struct stream_read *)
{
	return f.near;
}

/* r->done is NULL once the read has ended. */
static void begin(struct stream_read *r, uint64_t id, uint64_t at, size_t len)
{
	enum stream_result result;

	*r = (struct stream_read){ .id = id,
				   .length = f.length,
				   .offset = at,
				   .len = len,
				   .paged = f.near,
				   .is_near = is_near,
				   .copy_name = copy_name,
				   .done = on_done };
	result = stream_read_begin(f.all, r);
	if (result != STREAM_PENDING)
		on_done(r, result);
	for (unsigned i = 0; r->done && i < f.n_flying; i++) {
		const struct client_read *c = &f.flying[i]->read;

		if (c->id == id && c->offset < at + len &&
		    at < c->offset + c->len && !f.cancelled)
			assert_false(c->unawaited);
	}
}

static void read_range(uint64_t id, uint64_t at, uint64_t len, size_t step)
{
	struct stream_read r;

	for (size_t n; len; at += n, len -= n) {
		n = len < step ? len : step;
		begin(&r, id, at, n);
		if (r.done)
			round_trip();
		assert_null(r.done);
	}
}

static int setup(void **)
{
	f = (struct fixture){ .loop = sim_new(), .length = 256 * MIB + MARK };
	f.all = read_streams_new(f.loop, NULL, MEMORY);
	return 0;
}

static int teardown(void **)
{
	round_trip();
	read_streams_free(f.all);
	sim_free(f.loop);
	return 0;
}

static void a_stream_gets_12_mib_per_round_trip(void **)
{
	static const size_t steps[] = { PAGE, MIB, MIB - MARK, 32 * KIB };

	for (unsigned i = 0; i < ARRAY_SIZE(steps); i++) {
		f.bytes = f.trips = f.declined = f.calls = f.striped = 0;
		read_range(1 + i, 0, f.length, steps[i]);
		assert_in_range(f.trips + f.declined, 8, 256 / 12);
		/* Without a precedent, the first page is declined. */
		assert_int_equal(f.bytes, f.length - (i ? 0 : PAGE));
		assert_in_range(f.calls, 257, 270);
		assert_true(f.striped > 240);
	}
}

static void the_window_follows_the_link(void **)
{
	struct stream_read r;

	for (uint64_t at = 0; at < f.length - MIB; at += MIB) {
		begin(&r, 1, at, MIB);
		if (at < 64 * MIB) { /* 1 Gbit/s */
			sim_run(f.loop, 8);
			answer(0);
			assert_true(f.n_flying <= 12);
		} else if (r.done) { /* fast, but distant */
			sim_run(f.loop, 500);
			round_trip();
		}
		assert_null(r.done);
	}
	assert_in_range(f.trips, 1, 192 / 12);
}

static void uncached_bytes_are_requested_in_order(void **)
{
	f.uncached = true;
	read_range(1, 0, 16 * MIB, PAGE);
	assert_int_equal(f.striped, 0);
	assert_in_range(f.bytes, 17 * MIB, 18 * MIB);
}

static void a_near_worker_gets_only_the_prediction(void **)
{
	struct stream_read r;

	f.near = true;
	read_range(1, 0, 8 * MIB, MIB);
	begin(&r, 1, 8 * MIB, MIB);
	assert_int_equal(f.calls, 0);
	assert_true(r.prediction.until >= 40 * MIB);
}

static void the_header_of_a_near_record_starts_no_chunks(void **)
{
	f.near = true;
	for (uint64_t at = 30 * MIB; at; at -= 10 * MIB) {
		read_range(1, at, 4096, 4096);
		read_range(1, at + 4096, MIB, MIB);
	}
	assert_int_equal(f.calls, 0);
}

static void a_backward_reader_gets_read_ahead(void **)
{
	for (uint64_t at = 32 * MIB; at; at -= PAGE / 2)
		read_range(1, at - PAGE / 2, PAGE / 2, PAGE);
	assert_in_range(f.trips + f.declined, 1, 32);
	assert_in_range(f.bytes, 31 * MIB, 32 * MIB);
}

static void shuffled_tensors_are_requested_once(void **)
{
	static const unsigned starts[] = { 1,  9,  11, 13, 21,  43,  65,
					   87, 95, 97, 99, 107, 129, 151 };
	const unsigned n = ARRAY_SIZE(starts) - 1;

	f.length = starts[n] * MIB;
	for (unsigned i = 0, t = 4; i < n; i++, t = (t + 5) % n)
		read_range(1, starts[t] * MIB,
			   (starts[t + 1] - starts[t]) * MIB, PAGE);
	assert_in_range(f.bytes, 140 * MIB, 156 * MIB);
}

static void only_the_worker_goes_far_beyond_a_tensor(void **)
{
	f.weights = true;
	read_range(1, 100 * MIB, 8 * MIB, MIB);
	assert_in_range(f.furthest, 109 * MIB, 112 * MIB);
	assert_int_equal(f.intent.run.until, f.length);
}

static void a_medium_file_takes_one_call(void **)
{
	f.length = 700 * KIB;
	read_range(1, 0, f.length, PAGE);
	assert_int_equal(f.calls + f.declined, 1);
}

static void a_header_gets_none(void **)
{
	read_range(1, 0, PAGE, PAGE);
	read_range(2, 0, PAGE, PAGE / 4);
	assert_true(f.furthest <= PAGE);
}

static void a_short_run_does_not_look_like_a_stream(void **)
{
	for (unsigned id = 1; id <= 3; id++)
		read_range(id, 0, 2 * MIB, PAGE);
	assert_int_equal(f.intent.run.until, 4 * MIB);
	assert_true(f.furthest <= 4 * MIB);
}

static void a_chunk_says_where_the_program_is(void **)
{
	read_range(1, 0, 8 * MIB, MIB);
	assert_true(f.furthest > 8 * MIB);
	assert_int_equal(f.furthest - f.intent.speculative, 8 * MIB);
	assert_int_equal(f.intent.run.span, f.furthest);
	/* The worker may have kept what was lost here. */
	sim_run(f.loop, 12000);
	read_range(1, 8 * MIB, 2 * MIB, MIB);
	assert_true(f.intent.speculative < MIB);
	assert_true(f.intent.run.until >= 40 * MIB);
}

static void the_next_shard_is_read_ahead_at_once(void **)
{
	read_range(1, 0, f.length, PAGE);
	f.furthest = 0;
	read_range(2, 0, PAGE, PAGE);
	assert_true(f.furthest >= 2 * MIB);
	f.furthest = 0;
	for (f.dir = 1; f.dir < 600; f.dir++)
		read_range(2 + f.dir, 0, PAGE, PAGE);
	assert_int_equal(f.furthest, 0);
}

static void numbered_directories_are_read_alike(void **)
{
	f.dir = 1;
	f.dir_name = "day=9";
	read_range(1, 0, f.length, PAGE);
	f.furthest = 0;
	f.dir = 2;
	f.dir_name = "val";
	read_range(2, 0, PAGE, PAGE);
	assert_int_equal(f.furthest, 0);
	f.dir = 3;
	f.dir_name = "day=10";
	read_range(3, 0, PAGE, PAGE);
	assert_true(f.furthest >= 2 * MIB);
}

static void random_reads_get_none(void **)
{
	unsigned seed = 1;

	f.length = 100000 * MIB;
	for (unsigned i = 0; i < 1000; i++)
		read_range(1, (uint64_t)(rand_r(&seed) % 700000) * PAGE, PAGE,
			   PAGE);
	assert_int_equal(f.calls, 0);
}

static void failed_and_unsettled_chunks_serve_nobody(void **)
{
	for (unsigned id = 1; id <= 2; id++) {
		f.calls = f.declined = 0;
		*(id == 1 ? &f.failing : &f.unsettled) = true;
		read_range(id, 0, 32 * PAGE, PAGE);
		assert_int_equal(f.declined, 32);
		assert_in_range(f.calls, 1, 3);
		f.failing = f.unsettled = false;
		sim_run(f.loop, 1000);
		read_range(id, 32 * PAGE, 32 * PAGE, PAGE);
		assert_int_equal(f.declined, 32);
	}
}

static void closed_and_idle_files_lose_their_chunks(void **)
{
	read_range(1, 0, 8 * MIB, PAGE);
	read_streams_forget(f.all, 1);
	assert_true(f.cancelled && f.cancelled == f.n_flying);
	round_trip();
	f.cancelled = 0;
	read_range(2, 0, 8 * MIB, PAGE);
	sim_run(f.loop, 12000);
	assert_true(f.cancelled && f.cancelled == f.n_flying);
}

static void many_streams_share_the_memory(void **)
{
	for (uint64_t at = 0; at < 48 * MIB; at += PAGE) {
		if (at == 40 * MIB)
			f.declined = 0;
		for (unsigned id = 1; id <= 32; id++)
			read_range(id, at, PAGE, PAGE);
	}
	assert_int_equal(f.declined, 0);
	assert_true(f.bytes <= 48 * MIB * 32 + MEMORY);
}

static void abandoned_chunks_give_way(void **)
{
	for (unsigned id = 1; id <= 32; id++)
		read_range(id, 0, 8 * MIB, PAGE);
	read_range(99, 0, 128 * MIB, PAGE);
	f.trips = f.declined = 0;
	read_range(99, 128 * MIB, 128 * MIB, PAGE);
	assert_in_range(f.trips + f.declined, 1, 10);
}

static void any_order_of_events_gives_the_right_bytes(void **)
{
	struct stream_read reads[12] = { 0 }, *r;
	unsigned seed = 1, who, event;
	uint64_t at, len;

	for (unsigned i = 0; i < 40000; i++) {
		who = (unsigned)rand_r(&seed) % ARRAY_SIZE(reads);
		event = (unsigned)rand_r(&seed) % 200;
		r = &reads[who];
		len = (uint64_t)(1 + rand_r(&seed) % (who % 2 ? 256 : 32)) *
		      MARK;
		at = who < 3 ? r->offset - len : r->offset + r->len;
		if (event < 4 || at > f.length - len)
			at = (uint64_t)(rand_r(&seed) % 60000) * MARK;
		f.failing = event == 4;
		if (event == 5)
			read_streams_forget(f.all, 1 + who % 3);
		if (event < 12)
			sim_run(f.loop, 500);
		if (event > 190 && r->done)
			stream_read_end(r);
		if (event > 190 || !r->done)
			begin(r, 1 + who % 3, at, len);
		else
			answer((unsigned)rand_r(&seed) % f.n_flying);
	}
	round_trip();
	assert_true(f.calls > 1000);
}

static void a_reader_waits_for_one_timeout_only(void **)
{
	uint64_t at = 8 * MIB;

	read_range(1, 0, at, PAGE);
	f.failing = true;
	f.error = ETIMEDOUT;
	for (f.declined = 0; !f.timed_out; at += PAGE) {
		read_range(1, at, PAGE, PAGE);
		assert_int_equal(f.declined, 0);
	}
}

/* begin() checks that no read waits for such a chunk. */
static void uncached_chunks_begin_unawaited(void **)
{
	f.uncached = true;
	read_range(1, 0, 32 * MIB, PAGE);
	assert_int_equal(f.cancelled, 0);
	assert_in_range(f.unawaited, f.calls - 2, f.calls - 1);
}

TEST_MAIN(TEST_WITH(a_stream_gets_12_mib_per_round_trip),
	  TEST_WITH(uncached_chunks_begin_unawaited),
	  TEST_WITH(the_window_follows_the_link),
	  TEST_WITH(uncached_bytes_are_requested_in_order),
	  TEST_WITH(a_backward_reader_gets_read_ahead),
	  TEST_WITH(shuffled_tensors_are_requested_once),
	  TEST_WITH(a_medium_file_takes_one_call),
	  TEST_WITH(a_header_gets_none),
	  TEST_WITH(a_short_run_does_not_look_like_a_stream),
	  TEST_WITH(the_next_shard_is_read_ahead_at_once),
	  TEST_WITH(a_chunk_says_where_the_program_is),
	  TEST_WITH(only_the_worker_goes_far_beyond_a_tensor),
	  TEST_WITH(a_near_worker_gets_only_the_prediction),
	  TEST_WITH(the_header_of_a_near_record_starts_no_chunks),
	  TEST_WITH(random_reads_get_none),
	  TEST_WITH(numbered_directories_are_read_alike),
	  TEST_WITH(a_reader_waits_for_one_timeout_only),
	  TEST_WITH(failed_and_unsettled_chunks_serve_nobody),
	  TEST_WITH(closed_and_idle_files_lose_their_chunks),
	  TEST_WITH(many_streams_share_the_memory),
	  TEST_WITH(abandoned_chunks_give_way),
	  TEST_WITH(any_order_of_events_gives_the_right_bytes))
