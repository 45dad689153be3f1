/* Tests how a client gets and keeps tickets, against a real worker. */

#include "tickets_fixture.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/write/writer.h"
#include "runtime/report/metrics.h"

#define SIZE      (10 * KIB)
#define FORBIDDEN 60 /* the id of a file that alice sees but may not read */

static const char *const masters[] = { "master:1", NULL };

static struct {
	struct client *client;
	unsigned batches;
	bool gone; /* the leader no longer has any of the files */
} t;

static void serve_tickets(void *, struct rpc_call *call, const void *request)
{
	const struct tickets_request *req = request;
	const size_t n = req->tickets.n;
	struct ticket *all = mem_copy(req->tickets.at, n * sizeof(*all));

	t.batches++;
	for (size_t i = 0; i < n; i++) {
		all[i].denied = all[i].id == FORBIDDEN;
		if (!t.gone && !all[i].denied)
			all[i].mac =
				ticket_for(&alice, all[i].right, all[i].id);
	}
	rpc_reply(call, &(struct tickets_reply){ { all, n } });
	free(all);
}

static void start_client(void)
{
	const struct client_options o = { .masters = masters,
					  .identity = f.identity,
					  .host = "host" };

	t.client = client_new(f.loop, &o);
	client_knows_workers(t.client);
	run(100);
}

static int client_setup(void **state)
{
	tickets_setup(state);
	f.tickets = serve_tickets;
	t.batches = 0;
	t.gone = false;
	start_client();
	return 0;
}

static int client_teardown(void **state)
{
	client_close(t.client);
	return tickets_teardown(state);
}

struct test_read {
	struct client_read read;
	ssize_t n; /* 0: in flight */
	char buf[SIZE];
};

static void on_read(struct client_read *read, ssize_t n)
{
	container_of(read, struct test_read, read)->n = n;
	if (n > 0)
		assert_int_equal(fake_ufs_compare(f.files[read->id].content, 0,
						  read->buf, (size_t)n),
				 n);
}

static void start_read(struct client *c, struct test_read *r, uint64_t id)
{
	r->n = 0;
	r->read = (struct client_read){
		.id = id, .length = SIZE, .buf = r->buf, .len = SIZE
	};
	client_read(c, &r->read, on_read);
}

static ssize_t read_through(struct client *c, uint64_t id)
{
	static struct test_read r;

	start_read(c, &r, id);
	run(1000);
	return r.n;
}

/* As after a lookup. */
static void open_with_ticket(uint64_t id)
{
	put_file(id, SIZE);
	client_keep_ticket(t.client, id, ticket_for(&alice, TICKET_READ, id));
	assert_int_equal(read_through(t.client, id), SIZE);
}

static void missing_tickets_come_in_batches(void **)
{
	static struct test_read reads[50];

	for (int round = 0; round < 2; round++) {
		for (unsigned i = 0; i < ARRAY_SIZE(reads); i++) {
			if (!round)
				put_file(i + 1, SIZE);
			start_read(t.client, &reads[i], i + 1);
		}
		run(1000);
		for (unsigned i = 0; i < ARRAY_SIZE(reads); i++)
			assert_int_equal(reads[i].n, SIZE);
		assert_in_range(t.batches, !round, round ? 0 : 3);
		t.batches = 0;
	}
}

static void read_ahead_gives_way_until_it_is_awaited(void **)
{
	static struct test_read reads[8];

	node_stop(0);
	f.max_fetching = 1; /* one fetch at a time */
	node_start(0);
	node_trust(0);
	client_close(t.client);
	start_client();
	fake_ufs_set(f.ufs, &(struct fake_ufs_faults){ .min_ms = 1000,
						       .max_ms = 1000 });
	for (unsigned i = 0; i < ARRAY_SIZE(reads); i++) {
		put_file(i + 1, SIZE);
		reads[i].read = (struct client_read){ .id = i + 1,
						      .length = SIZE,
						      .buf = reads[i].buf,
						      .len = SIZE,
						      .unawaited = i != 7 };
		client_read(t.client, &reads[i].read, on_read);
		run(50);
	}
	reads[5].read.unawaited = false;
	run(3100);
	for (unsigned i = 0; i < ARRAY_SIZE(reads); i++)
		assert_int_equal(reads[i].n,
				 i == 0 || i == 5 || i == 7 ? SIZE : 0);
	run(6000);
	for (unsigned i = 0; i < ARRAY_SIZE(reads); i++)
		assert_int_equal(reads[i].n, SIZE);
}

static void the_leaders_refusal_is_the_error(void **)
{
	put_file(1, SIZE);
	put_file(FORBIDDEN, SIZE);
	assert_int_equal(read_through(t.client, FORBIDDEN), -EACCES);
	t.gone = true;
	assert_int_equal(read_through(t.client, 1), -ESTALE);
}

static void a_read_waits_for_a_leader_only_for_a_ticket(void **)
{
	static struct test_read waits, cancelled, too_long;

	open_with_ticket(1);
	put_file(2, SIZE);
	master_end();
	start_read(t.client, &too_long, 2);
	assert_int_equal(read_through(t.client, 1), SIZE);
	run(40000);
	assert_int_equal(too_long.n, -ETIMEDOUT);

	start_read(t.client, &waits, 2);
	start_read(t.client, &cancelled, 2);
	run(3000);
	client_read_cancel(&cancelled.read);
	master_begin();
	run(3000);
	assert_int_equal(waits.n, SIZE);
	assert_int_equal(cancelled.n, -ECANCELED);
}

static void closing_ends_the_wait_for_a_ticket(void **)
{
	static struct test_read asked, queued;

	master_end();
	start_read(t.client, &asked, 1);
	run(100);
	start_read(t.client, &queued, 2);
	run(100);
	client_close(t.client);
	master_begin();
	start_client();
	assert_int_equal(asked.n, -ECANCELED);
	assert_int_equal(queued.n, -ECANCELED);
}

static void a_retired_key_costs_one_call(void **)
{
	open_with_ticket(1);
	set_ticket_keys("b");
	assert_int_equal(read_through(t.client, 1), SIZE);
	assert_int_equal(read_through(t.client, 1), SIZE);
	assert_int_equal(t.batches, 1);
}

static void a_removed_open_file_survives_a_rotation(void **)
{
	open_with_ticket(1);
	t.gone = true;
	set_ticket_keys("ba");
	client_in_use(t.client, &(struct client_file){ 1, SIZE }, 1);
	run(100);
	set_ticket_keys("b");
	assert_int_equal(read_through(t.client, 1), SIZE);
	assert_int_equal(t.batches, 0);
}

static void an_open_file_gets_its_ticket_unasked(void **)
{
	put_file(1, SIZE);
	client_in_use(t.client, &(struct client_file){ 1, SIZE }, 1);
	run(100);
	t.gone = true;
	assert_int_equal(read_through(t.client, 1), SIZE);
}

static void twins_and_successors_have_the_tickets(void **)
{
	static uint64_t memory[1024];
	struct client *twin;

	client_store_tickets(t.client, memory, sizeof(memory));
	twin = client_twin(t.client, f.loop, masters);
	open_with_ticket(1);
	t.gone = true;
	assert_int_equal(read_through(twin, 1), SIZE);
	client_close(twin);
	client_close(t.client);
	start_client();
	client_store_tickets(t.client, memory, sizeof(memory));
	assert_int_equal(read_through(t.client, 1), SIZE);
}

/* ---- writing ---- */

struct test_op {
	struct writer_op op;
	ssize_t result;
};

static void on_op(struct writer_op *op, ssize_t result)
{
	container_of(op, struct test_op, op)->result = result;
}

static void start_op(struct writer *w, struct test_op *o, enum writer_verb verb,
		     uint64_t offset, void *buf, size_t len)
{
	*o = (struct test_op){ { verb, offset, len, buf, .done = on_op }, -1 };
	writer_run(w, &o->op);
}

/* Appends to the first SIZE bytes of file 1 what follows them there. */
static void append_and_compare(struct writer *w, void (*meanwhile)(void))
{
	static char bytes[3 * MIB], back[sizeof(bytes)];
	struct test_op writes[2], read;

	fake_ufs_bytes(f.files[1].content, 0, bytes, sizeof(bytes));
	for (size_t i = 0, at = SIZE; i < 2; i++, at += MIB)
		start_op(w, &writes[i], WRITER_APPEND, at, bytes + at, MIB);
	start_op(w, &read, WRITER_READ, 0, back, sizeof(back));
	if (meanwhile)
		meanwhile();
	run(5000);
	assert_int_equal(read.result, SIZE + 2 * MIB);
	assert_memory_equal(back, bytes, SIZE + 2 * MIB);
	writer_close(w);
}

static struct writer *open_writer(void)
{
	const struct attr attr = { .id = 1, .length = SIZE };
	const struct write_plan plan = { .type = WRITE_ASYNC_THROUGH };

	return writer_new(t.client, &(struct writer_options){ .attr = &attr,
							      .plan = &plan });
}

static void stay_without_leader(void)
{
	const uint64_t before = metric_value(METRIC_tickets_refused);

	run(5000);
	assert_in_range(metric_value(METRIC_tickets_refused) - before, 1, 10);
	master_begin();
}

static void a_writer_fetches_its_tickets(void **)
{
	put_file(1, SIZE);
	append_and_compare(open_writer(), NULL);
}

/* Only the first call needs the base's ticket, so the others overtake it. */
static void a_writer_does_not_spin_without_a_leader(void **)
{
	struct writer *w = open_writer();

	open_with_ticket(2);
	put_file(1, SIZE);
	run(DRAFT_OPEN_MS + 100); /* its report fetches the write ticket */
	master_end();
	append_and_compare(w, stay_without_leader);
}

static void a_removed_files_writer_survives_a_rotation(void **)
{
	struct writer *w = open_writer();

	open_with_ticket(1);
	run(DRAFT_OPEN_MS + 100);
	t.gone = true;
	set_ticket_keys("ba");
	client_in_use(t.client, &(struct client_file){ 1, SIZE }, 1);
	run(DRAFT_OPEN_MS + 100);
	set_ticket_keys("b");
	append_and_compare(w, NULL);
}

#define CLIENT_TEST(name) \
	cmocka_unit_test_setup_teardown(name, client_setup, client_teardown)

TEST_MAIN(CLIENT_TEST(missing_tickets_come_in_batches),
	  CLIENT_TEST(read_ahead_gives_way_until_it_is_awaited),
	  CLIENT_TEST(the_leaders_refusal_is_the_error),
	  CLIENT_TEST(a_read_waits_for_a_leader_only_for_a_ticket),
	  CLIENT_TEST(closing_ends_the_wait_for_a_ticket),
	  CLIENT_TEST(a_retired_key_costs_one_call),
	  CLIENT_TEST(a_removed_open_file_survives_a_rotation),
	  CLIENT_TEST(an_open_file_gets_its_ticket_unasked),
	  CLIENT_TEST(twins_and_successors_have_the_tickets),
	  CLIENT_TEST(a_writer_fetches_its_tickets),
	  CLIENT_TEST(a_writer_does_not_spin_without_a_leader),
	  CLIENT_TEST(a_removed_files_writer_survives_a_rotation))
