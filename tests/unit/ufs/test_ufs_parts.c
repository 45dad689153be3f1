/*
 * Tests how a file is split into parts when its size is unknown at the start of
 * the upload, and how a gate adds parts in flight.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/sim.h"
#include "runtime/memory/buffer.h"
#include "ufs/http/http_feed.h"
#include "ufs/ufs_parts.h"

static struct fixture {
	struct ufs_write write;
	struct ufs_progress progress;
	struct ufs_parts parts;
	uint64_t length;   /* the file's final size */
	uint64_t pulled;   /* end of the data pulled */
	uint64_t sent, n;  /* bytes, parts */
	uint64_t last_len; /* of the previous part */
	bool ended;
	unsigned room, tickets, most_tickets; /* of the gate */
	uint64_t failing;                     /* 1 + the index of a part */
	int code;
	uintptr_t buffer; /* of the latest pull */
} f;

static char byte_at(uint64_t offset)
{
	return (char)(offset % 251);
}

static void pull(struct ufs_write *w, struct ufs_pull *p)
{
	assert_int_equal(p->offset, f.pulled);
	f.buffer = (uintptr_t)p->buf;
	assert_int_equal(f.buffer % 4096, 0);
	f.pulled += p->len;
	if (f.pulled >= f.length) {
		w->stat.size = f.length;
		p->len = p->offset < f.length ? f.length - p->offset : 0;
	}
	for (size_t i = 0; i < p->len; i++)
		((char *)p->buf)[i] = byte_at(p->offset + i);
	p->done(p, 0);
}

static void on_sent(struct task *t)
{
	ufs_part_done(container_of(t, struct ufs_part, task), 0);
}

static void send_part(struct ufs_part *part)
{
	const struct ufs_pull *p = &part->bytes;

	assert_int_equal(part->index, f.n++);
	assert_int_equal(p->offset, f.sent);
	assert_true(p->len > 0);
	for (size_t i = 0; i < p->len; i++)
		assert_int_equal(((char *)p->buf)[i], byte_at(p->offset + i));
	f.sent += p->len;
	if (f.sent == f.length)
		assert_int_equal(f.parts.size, f.length);
	else
		assert_true(p->len >= f.last_len);
	f.last_len = p->len;
	loop_post(f.parts.loop, &part->task, on_sent);
}

static void on_ended(struct ufs_parts *, int code)
{
	assert_int_equal(code, 0);
	f.ended = true;
}

/* Returns the number of parts.  The first part is one byte long. */
static uint64_t put_open(uint64_t length, bool grows)
{
	struct loop *loop = sim_new();

	f = (struct fixture){
		.write = { .stat.size = UFS_SIZE_OPEN,
			   .pull = pull,
			   .progress = &f.progress },
		.parts = { .w = &f.write,
			   .loop = loop,
			   .size = UFS_SIZE_OPEN,
			   .part_size = 1,
			   .grows = grows,
			   .send = send_part,
			   .ended = on_ended },
		.length = length,
	};
	ufs_parts_start(&f.parts);
	sim_run(loop, 1);
	sim_free(loop);
	assert_true(f.ended);
	assert_int_equal(f.sent, length);
	assert_int_equal(f.progress.accepted, length);
	assert_int_equal(ufs_parts_count(&f.parts), f.n);
	return f.n;
}

static void buffers_return_to_the_pool(void **)
{
	void *spares[UFS_PARTS_WIDTH];
	bool is_reused = false;

	put_open(1, false);
	for (size_t i = 0; i < ARRAY_SIZE(spares); i++) {
		spares[i] = buffer_get(BUFFER_PAGED);
		is_reused |= (uintptr_t)spares[i] == f.buffer;
	}
	for (size_t i = 0; i < ARRAY_SIZE(spares); i++)
		buffer_put(spares[i], BUFFER_PAGED);
	assert_true(is_reused || WITH_ASAN);
}

static void the_file_may_end_anywhere(void **)
{
	static const uint64_t lengths[] = { 1,    2,     16,    17,   999,
					    1000, 1001,  1004,  1005, 5000,
					    5001, 37000, 37001, 37082 };

	for (size_t i = 0; i < ARRAY_SIZE(lengths); i++) {
		assert_int_equal(put_open(lengths[i], false), lengths[i]);
		assert_true(put_open(lengths[i], true) <= lengths[i]);
	}
}

static void the_longest_file_has_no_more_parts_than_s3_takes(void **)
{
	const uint64_t in_parts_of_8_mib = UINT64_C(1) << (42 - 23);

	assert_true(put_open(in_parts_of_8_mib, true) <= UFS_OPEN_PARTS);
}

static void *gate_begin(struct ufs_write *w, size_t len, bool extra)
{
	assert_int_equal(len, 1);
	if (extra && f.tickets >= f.room)
		return NULL;
	if (++f.tickets > f.most_tickets)
		f.most_tickets = f.tickets;
	return w;
}

/* The room is gone after 100 parts. */
static void gate_end(struct ufs_write *w, void *ticket, bool)
{
	assert_ptr_equal(ticket, w);
	f.tickets--;
	if (f.n >= 100)
		f.room = 0;
	if (f.n >= 200)
		assert_true(f.tickets < UFS_PARTS_WIDTH);
}

static void on_gated_sent(struct task *t)
{
	struct ufs_part *part = container_of(t, struct ufs_part, task);

	ufs_part_done(part, part->index + 1 == f.failing ? -EIO : 0);
}

static void send_gated(struct ufs_part *part)
{
	assert_int_equal(part->index, f.n++);
	assert_int_equal(*(char *)part->bytes.buf, byte_at(part->index));
	loop_post(f.parts.loop, &part->task, on_gated_sent);
}

static void on_gated_ended(struct ufs_parts *, int code)
{
	assert_int_equal(f.tickets, 0);
	f.code = code;
	f.ended = true;
}

static int put_gated(unsigned width, uint64_t failing)
{
	static const struct ufs_part_gate gate = { gate_begin, gate_end };
	struct loop *loop = sim_new();

	f = (struct fixture){
		.write = { .pull = pull, .gate = &gate },
		.parts = { .w = &f.write,
			   .loop = loop,
			   .size = 300,
			   .part_size = 1,
			   .width = width,
			   .send = send_gated,
			   .ended = on_gated_ended },
		.length = 300,
		.room = 40,
		.failing = failing,
	};
	ufs_parts_start(&f.parts);
	sim_run(loop, 1);
	sim_free(loop);
	assert_true(f.ended);
	return f.code;
}

static void a_gate_adds_and_withdraws_parts(void **)
{
	assert_int_equal(put_gated(0, 0), 0);
	assert_int_equal(f.n, 300);
	assert_int_equal(f.most_tickets, 40);
}

static void a_failure_returns_all_tickets(void **)
{
	for (uint64_t failing = 1; failing <= 300; failing += 23)
		assert_int_equal(put_gated(0, failing), -EIO);
}

static void a_gate_cannot_exceed_the_storages_width(void **)
{
	assert_int_equal(put_gated(1, 0), 0);
	assert_int_equal(f.most_tickets, 0);
}

/* The width goes from 64 to 3 and then to 40. */
static void on_copied(struct task *t)
{
	if (++f.sent % 100 == 0) {
		assert_int_equal(f.parts.busy, f.parts.width);
		f.parts.width = f.sent == 100 ? 3 : 40;
	}
	on_sent(t);
}

static void copy_part(struct ufs_part *part)
{
	assert_int_equal(part->index, f.n++);
	loop_post(f.parts.loop, &part->task, on_copied);
}

static void a_copy_follows_its_width(void **)
{
	f = (struct fixture){ .parts = { .w = &f.write,
					 .loop = sim_new(),
					 .size = 399,
					 .part_size = 1,
					 .width = 64,
					 .copy = true,
					 .send = copy_part,
					 .ended = on_ended } };
	ufs_parts_start(&f.parts);
	sim_run(f.parts.loop, 1);
	sim_free(f.parts.loop);
	assert_true(f.ended);
	assert_int_equal(f.sent, 399);
}

static void pull_zeros(struct ufs_write *, struct ufs_pull *p)
{
	memset(p->buf, 0, p->len);
	p->done(p, 0);
}

static void on_fed(struct http_feed *)
{
}

static void a_stream_counts_each_byte_once(void **)
{
	struct ufs_progress progress = { 0 };
	struct ufs_write w = { .stat.size = 100,
			       .pull = pull_zeros,
			       .progress = &progress };
	struct http_feed feed = { &w, sim_new(), .changed = on_fed };
	char buf[100];

	assert_int_equal(http_feed_fill(&feed, 0, buf, 60), 0);
	sim_run(feed.loop, 1);
	assert_int_equal(http_feed_fill(&feed, 0, buf, 60), 60);
	assert_int_equal(progress.accepted, 60);
	assert_int_equal(http_feed_fill(&feed, 0, buf, 100), 100); /* a retry */
	assert_int_equal(progress.accepted, 100);
	http_feed_close(&feed);
	sim_free(feed.loop);
}

TEST_MAIN(TEST(a_copy_follows_its_width), TEST(a_stream_counts_each_byte_once),
	  TEST(a_gate_adds_and_withdraws_parts),
	  TEST(a_failure_returns_all_tickets),
	  TEST(a_gate_cannot_exceed_the_storages_width),
	  TEST(buffers_return_to_the_pool), TEST(the_file_may_end_anywhere),
	  TEST(the_longest_file_has_no_more_parts_than_s3_takes))
