#include "lib/test.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "client/internal.h"
#include "client/read/granted.h"
#include "fake.h"
#include "lib/sim.h"

static struct fixture {
	struct fake fake;
	struct client_read read;
	struct client_open open;
	uint8_t buf[FAKE_CONTENT + 100];
	int done, opened, code, buffers;
	ssize_t n;
} f;

static int setup(void **)
{
	memset(&f, 0, sizeof(f));
	fake_init(&f.fake);
	return 0;
}

static int teardown(void **)
{
	fake_close(&f.fake);
	return 0;
}

static void on_read(struct client_read *read, ssize_t n)
{
	assert_ptr_equal(read, &f.read);
	f.n = n;
	f.done++;
}

static void start_read(uint64_t id, uint64_t offset, size_t len)
{
	memset(f.buf, 0xee, sizeof(f.buf));
	f.done = 0;
	f.read = (struct client_read){
		.id = id,
		.length = UINT64_MAX,
		.offset = offset,
		.buf = f.buf,
		.len = len,
	};
	client_read(f.fake.client, &f.read, on_read);
	assert_int_equal(f.done, 0);
}

/* Checks that the read has ended, and compares every byte. */
static void compare_read(uint64_t offset, size_t want)
{
	size_t i;

	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, want);
	assert_memory_equal(f.buf, f.fake.content + offset, want);
	for (i = want; i < sizeof(f.buf); i++)
		assert_int_equal(f.buf[i], 0xee);
}

static void read_and_compare(uint64_t id, uint64_t offset, size_t len,
			     size_t want)
{
	start_read(id, offset, len);
	fake_run(&f.fake, 2000);
	compare_read(offset, want);
}

static void on_open(struct client_open *open, int code)
{
	assert_ptr_equal(open, &f.open);
	f.code = code;
	f.opened++;
}

static int open_id(uint64_t id)
{
	f.opened = 0;
	f.open.id = id;
	client_open(f.fake.client, &f.open, on_open);
	assert_int_equal(f.opened, 0);
	fake_run(&f.fake, 100);
	assert_int_equal(f.opened, 1);
	return f.code;
}

static void bytes_come_from_a_worker(void **)
{
	read_and_compare(5, 10, 100, 100);
	assert_int_equal(f.fake.worker[0].reads, 1);
	read_and_compare(5, 4000, 10, 10);
	assert_int_equal(f.fake.set_asked, 1);
}

static void *get_buffer(struct client_read *)
{
	assert_true(fake_reads(&f.fake) > 0);
	f.buffers++;
	return f.buf;
}

static void a_buffer_is_taken_when_bytes_arrive(void **)
{
	memset(f.buf, 0xee, sizeof(f.buf));
	f.read = (struct client_read){ .id = 5,
				       .length = UINT64_MAX,
				       .offset = 100,
				       .len = 3 * FAKE_BLOCK,
				       .get_buffer = get_buffer };
	client_read(f.fake.client, &f.read, on_read);
	fake_run(&f.fake, 2000);
	compare_read(100, 3 * FAKE_BLOCK);
	assert_int_equal(f.buffers, 1);
}

static void a_long_read_is_cut_at_blocks(void **)
{
	f.fake.n_workers = 3;
	read_and_compare(5, 100, 10 * FAKE_BLOCK - 100, 10 * FAKE_BLOCK - 100);
	assert_int_equal(fake_reads(&f.fake), 10);
	assert_true(f.fake.worker[0].reads > 0);
	assert_true(f.fake.worker[1].reads > 0);
	assert_true(f.fake.worker[2].reads > 0);
}

static void it_is_short_only_at_the_end(void **)
{
	read_and_compare(5, FAKE_CONTENT - 7, 50, 7);
	read_and_compare(5, 0, FAKE_CONTENT + 100, FAKE_CONTENT);
	read_and_compare(5, FAKE_CONTENT, 50, 0);
	read_and_compare(5, 0, 0, 0);
}

static void what_lies_beyond_a_known_length_is_not_asked_for(void **)
{
	f.read = (struct client_read){
		.id = 5, .length = 100, .offset = 100, .buf = f.buf, .len = 10
	};
	client_read(f.fake.client, &f.read, on_read);
	fake_run(&f.fake, 0);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 0);
	assert_int_equal(fake_reads(&f.fake), 0);
}

static void a_changed_file_says_so(void **)
{
	start_read(FAKE_GONE, 0, 10);
	fake_run(&f.fake, 100);
	assert_int_equal(f.n, ERR_CHANGED);
	assert_string_equal(f.read.err.msg, "changed meanwhile");
	assert_int_equal(fake_reads(&f.fake), 1);
}

static void a_new_epoch_is_learned(void **)
{
	read_and_compare(5, 0, 10, 10);
	f.fake.epoch = 2;
	read_and_compare(5, 10, 10, 10);
	assert_int_equal(f.fake.set_asked, 2);
	assert_int_equal(fake_reads(&f.fake), 3);
}

static void who_refuses_an_old_epoch_tells_the_new_set(void **)
{
	read_and_compare(5, 0, 10, 10);
	fake_stop(&f.fake.master[0]);
	fake_stop(&f.fake.master[1]);
	f.fake.epoch = 2;
	f.fake.n_workers = 3;
	f.fake.workers_know = true;
	read_and_compare(5, 0, 10 * FAKE_BLOCK, 10 * FAKE_BLOCK);
	assert_true(f.fake.worker[1].reads > 0);
	assert_true(f.fake.worker[2].reads > 0);
	assert_int_equal(f.fake.set_asked, 1);
}

static unsigned ranked; /* blocks */

uint32_t __real_placement_home(const struct worker_set *set,
			       struct block_id block);
uint32_t __wrap_placement_home(const struct worker_set *set,
			       struct block_id block);

uint32_t __wrap_placement_home(const struct worker_set *set,
			       struct block_id block)
{
	ranked++;
	return __real_placement_home(set, block);
}

/* Says it of a file of 100,000 blocks. */
static void say_in_use(void)
{
	const struct client_file file = { 5, UINT64_C(100000) * FAKE_BLOCK };

	ranked = 0;
	client_in_use(f.fake.client, &file, 1);
	fake_run(&f.fake, 100);
	assert_in_range(ranked, 0, 100);
}

static void short_opens_are_reported_to_all_homes_once(void **)
{
	const struct fake_node *w = f.fake.worker;

	f.fake.n_workers = 3;
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(open_id(5), 0);
	fake_run(&f.fake, 3 * CLIENT_IN_USE_MS);
	assert_true(w[0].used == 1 && w[1].used == 1 && w[2].used == 1);
}

static void reads_from_a_grant_are_reported_once(void **)
{
	assert_int_equal(open_id(FAKE_GRANTED), 0);
	read_and_compare(FAKE_GRANTED, 0, 10, 10);
	read_and_compare(FAKE_GRANTED, 10, 10, 10);
	fake_run(&f.fake, 3 * CLIENT_IN_USE_MS);
	assert_int_equal(fake_reads(&f.fake), 0);
	assert_int_equal(f.fake.worker[0].used, 1);
}

static void the_shortest_report_interval_applies(void **)
{
	f.fake.n_workers = 3;
	read_and_compare(5, 0, 10 * FAKE_BLOCK, 10 * FAKE_BLOCK);
	f.fake.worker[1].report_ms = 250;
	say_in_use();
	assert_int_equal(client_in_use_ms(f.fake.client), 250);
	f.fake.worker[1].report_ms = 0; /* as from release 0.3.0 */
	say_in_use();
	assert_int_equal(client_in_use_ms(f.fake.client), CLIENT_IN_USE_MS);
}

static void all_workers_are_soon_told_of_a_long_file(void **)
{
	const struct fake_node *w = f.fake.worker;

	f.fake.n_workers = 3;
	read_and_compare(5, 0, 10 * FAKE_BLOCK, 10 * FAKE_BLOCK);
	say_in_use();
	assert_true(w[0].in_use == 1 && w[1].in_use == 1 && w[2].in_use == 1);
	/* Also while one is away. */
	fake_stop(&f.fake.worker[2]);
	start_read(5, 0, 10 * FAKE_BLOCK);
	fake_run(&f.fake, 10000);
	assert_int_equal(f.n, 10 * FAKE_BLOCK);
	say_in_use();
	assert_true(w[0].in_use == 2 && w[1].in_use == 2 && w[2].in_use == 1);
}

static void open_files_are_placed_once(void **)
{
	static struct client_file files[5000];

	f.fake.n_workers = 3;
	read_and_compare(5, 0, 10, 10);
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		files[i] = (struct client_file){ 100 + i, 2 * FAKE_BLOCK };
	ranked = 0;
	for (int i = 0; i < 6; i++) {
		client_in_use(f.fake.client, files, ARRAY_SIZE(files));
		fake_run(&f.fake, CLIENT_IN_USE_MS);
	}
	assert_int_equal(ranked, 2 * ARRAY_SIZE(files));
	assert_true(f.fake.worker[0].in_use > 6 * 2000);
}

static void a_worker_that_restarts_is_waited_for(void **)
{
	read_and_compare(5, 0, 10, 10);
	fake_stop(&f.fake.worker[0]);
	start_read(5, 4, 10);
	fake_run(&f.fake, 3000);
	assert_int_equal(f.done, 0);
	fake_start(&f.fake.worker[0]);
	fake_run(&f.fake, 1000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 10);
	assert_memory_equal(f.buf, f.fake.content + 4, 10);
}

/* What is known of the workers is enough for that. */
static void it_comes_back_while_no_master_is_there(void **)
{
	read_and_compare(5, 0, 10, 10);
	fake_stop(&f.fake.master[0]);
	fake_stop(&f.fake.master[1]);
	fake_stop(&f.fake.worker[0]);
	start_read(5, 4, 10);
	fake_run(&f.fake, 3000);
	fake_start(&f.fake.worker[0]);
	fake_run(&f.fake, 1000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 10);
}

static void a_worker_that_stays_away_ends_the_wait(void **)
{
	read_and_compare(5, 0, 10, 10);
	fake_stop(&f.fake.worker[0]);
	start_read(5, 4, 10);
	fake_run(&f.fake, 29000);
	assert_int_equal(f.done, 0);
	fake_run(&f.fake, 1100);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, -ETIMEDOUT);
	assert_non_null(strstr(f.read.err.msg,
			       "waited 30000 ms for a worker: unix:/w0"));
}

/* Such a worker holds each read for a while, and then turns it away. */
static void a_worker_without_a_master_ends_the_wait(void **)
{
	struct fake_node *w = &f.fake.worker[0];

	read_and_compare(5, 0, 10, 10);
	w->hold = true;
	start_read(5, 4, 10);
	fake_run(&f.fake, 4000);
	for (int i = 0; i < 9 && !f.done; i++) {
		rpc_fail(w->held, -ESHUTDOWN, "cannot reach any master");
		w->held = NULL;
		fake_run(&f.fake, 4000);
	}
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, -ETIMEDOUT);
	assert_non_null(strstr(f.read.err.msg, "cannot reach any master"));
}

/* Others would fetch what it has. */
static void a_home_that_is_back_in_a_second_is_waited_for(void **)
{
	unsigned i, home = 3;

	f.fake.n_workers = 3;
	f.fake.n_copies = 1;
	read_and_compare(5, 0, 10, 10);
	for (i = 0; i < 3; i++)
		if (f.fake.worker[i].reads)
			home = i;
	sim_net_cut(f.fake.net, f.fake.loop, f.fake.worker[home].loop);
	read_and_compare(5, 4, 10, 10);
	fake_stop(&f.fake.worker[home]);
	start_read(5, 8, 10);
	fake_run(&f.fake, 500);
	fake_start(&f.fake.worker[home]);
	fake_run(&f.fake, 1000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.fake.worker[home].reads, fake_reads(&f.fake));
	f.fake.epoch = 2;
	read_and_compare(5, 12, 10, 10);
	assert_int_equal(f.fake.worker[home].reads, fake_reads(&f.fake));
}

/* Of file 5, among three workers that are known. */
static struct fake_node *find_home(void)
{
	unsigned i;

	f.fake.n_workers = 3;
	f.fake.n_copies = 1;
	read_and_compare(5, 0, 10, 10);
	for (i = 0; i < 3; i++)
		if (f.fake.worker[i].reads)
			return &f.fake.worker[i];
	fail();
	return NULL;
}

static void part(struct fake_node *n, bool parted)
{
	sim_net_part(f.fake.net, f.fake.loop, n->loop, parted);
}

static void without_the_home_the_next_one_serves(void **)
{
	struct fake_node *home = find_home();
	unsigned i;

	fake_stop(home);
	read_and_compare(5, 4, 10, 10);
	assert_int_equal(home->reads, 1);
	for (i = 0; i < 3; i++)
		if (f.fake.worker[i].reads && &f.fake.worker[i] != home)
			assert_int_equal(f.fake.worker[i].instead_of, home->id);
	/* From now on at once. */
	start_read(5, 8, 10);
	fake_run(&f.fake, 10);
	assert_int_equal(f.done, 1);
	/* Until it is back. */
	fake_start(home);
	fake_run(&f.fake, 1000);
	read_and_compare(5, 12, 10, 10);
	assert_int_equal(home->reads, 2);
	assert_int_equal(home->instead_of, 0);
}

static void a_home_that_says_nothing_costs_a_second_once(void **)
{
	struct fake_node *home = find_home();
	int i;

	part(home, true);
	start_read(5, 4, 10);
	fake_run(&f.fake, 850);
	assert_int_equal(f.done, 0);
	fake_run(&f.fake, 450);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 10);
	assert_memory_equal(f.buf, f.fake.content + 4, 10);
	for (i = 0; i < 10; i++) {
		fake_run(&f.fake, 3000);
		start_read(5, 8, 10);
		fake_run(&f.fake, 10);
		assert_int_equal(f.done, 1);
	}
	part(home, false);
	fake_run(&f.fake, 1000);
	i = home->reads;
	read_and_compare(5, 12, 10, 10);
	assert_int_equal(home->reads, i + 1);
}

/* It fetches, perhaps, and another would do so again. */
static void a_home_that_takes_its_time_is_waited_for(void **)
{
	struct fake_node *home = find_home();

	home->hold = true;
	start_read(5, 4, 10);
	fake_run(&f.fake, 25000);
	assert_int_equal(f.done, 0);
	assert_int_equal(home->reads, fake_reads(&f.fake));
	client_read_cancel(&f.read);
	fake_run(&f.fake, 100);
	assert_int_equal(f.done, 1);
}

static void one_that_is_alone_and_says_nothing_is_waited_for(void **)
{
	read_and_compare(5, 0, 10, 10);
	part(&f.fake.worker[0], true);
	start_read(5, 4, 10);
	fake_run(&f.fake, 8000);
	assert_int_equal(f.done, 0);
	part(&f.fake.worker[0], false);
	fake_run(&f.fake, 1000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 10);
}

static void an_open_waits_for_a_silent_home_no_longer(void **)
{
	struct fake_node *home = find_home();

	part(home, true);
	f.opened = 0;
	f.open.id = 5;
	client_open(f.fake.client, &f.open, on_open);
	fake_run(&f.fake, 1300);
	assert_int_equal(f.opened, 1);
	assert_int_equal(f.code, 0);
	assert_int_equal(open_id(5), 0); /* of the next one, at once */
}

static void a_cut_in_mid_read_is_repaired(void **)
{
	const struct sim_net_faults faults = { 1, 20, 100000 };
	int i;

	sim_net_set(f.fake.net, &faults);
	for (i = 0; i < 100; i++) {
		start_read(5, (uint64_t)i * 300, 5000);
		/* The backoff grows with each cut in a row. */
		for (int s = 0; s < 30 && !f.done; s += 2)
			fake_run(&f.fake, 2000);
		compare_read((uint64_t)i * 300, 5000);
	}
	assert_true(fake_reads(&f.fake) > 100 * 2);
}

static void a_read_can_be_cancelled(void **)
{
	f.fake.worker[0].hold = true;
	start_read(5, 0, 10);
	fake_run(&f.fake, 100);
	client_read_cancel(&f.read);
	assert_int_equal(f.done, 0);
	fake_run(&f.fake, 20);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, -ECANCELED);
	assert_int_equal(f.fake.worker[0].cancelled, 1);
}

static void a_granted_file_is_read_without_the_worker(void **)
{
	assert_int_equal(open_id(FAKE_GRANTED), 0);
	assert_int_equal(f.open.length, FAKE_CONTENT);
	read_and_compare(FAKE_GRANTED, 5000, 20000, 20000);
	read_and_compare(FAKE_GRANTED, FAKE_CONTENT - 7, 50, 7);
	assert_int_equal(fake_reads(&f.fake), 0);
	assert_int_equal(open_id(FAKE_GRANTED), 0);
	assert_int_equal(f.fake.worker[0].opens, 1);
}

static void opens_without_the_worker_are_told_later(void **)
{
	const struct fake_node *w = &f.fake.worker[0];

	assert_false(client_grant_open(f.fake.client, FAKE_GRANTED));
	assert_int_equal(open_id(FAKE_GRANTED), 0);
	fake_run(&f.fake, 3000);
	assert_int_equal(w->opened_again, 0);
	assert_int_equal(open_id(FAKE_GRANTED), 0);
	assert_true(client_grant_open(f.fake.client, FAKE_GRANTED));
	assert_true(client_grant_open(f.fake.client, FAKE_GRANTED));
	fake_run(&f.fake, 1100);
	assert_int_equal(w->opened_again, 1);
	assert_true(client_grant_open(f.fake.client, FAKE_GRANTED));
	fake_run(&f.fake, 5000);
	assert_int_equal(w->opened_again, 2);
	assert_int_equal(w->released, 0);
	assert_int_equal(w->opens, 1);
}

/* The bytes that its file has lost are not an end of it. */
static void a_granted_file_that_is_cut_is_read_from_the_worker(void **)
{
	open_id(FAKE_GRANTED);
	assert_int_equal(ftruncate(f.fake.file, 5000), 0);
	f.read = (struct client_read){
		.id = FAKE_GRANTED,
		.length = FAKE_CONTENT,
		.offset = 4000,
		.buf = f.buf,
		.len = 20000,
	};
	client_read(f.fake.client, &f.read, on_read);
	fake_run(&f.fake, 2000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 20000);
	assert_memory_equal(f.buf, f.fake.content + 4000, 20000);
	assert_true(fake_reads(&f.fake) > 0);
}

static void an_open_without_a_grant_is_still_told(void **)
{
	assert_int_equal(open_id(5), 0);
	assert_int_equal(f.fake.worker[0].opens, 1);
	assert_null(client_grant_get(f.fake.client, 5));
	assert_int_equal(open_id(FAKE_GONE), -ESTALE);
}

static void an_open_does_not_fail_for_want_of_a_worker(void **)
{
	fake_stop(&f.fake.worker[0]);
	assert_int_equal(open_id(5), 0);
	f.fake.n_workers = 0;
	fake_run(&f.fake, 100);
	assert_int_equal(open_id(5), 0);
}

static void an_idle_grant_is_let_go_when_asked(void **)
{
	open_id(FAKE_GRANTED);
	fake_let_go(&f.fake.worker[0]);
	fake_run(&f.fake, 50);
	assert_int_equal(f.fake.worker[0].released, 1);
	assert_null(client_grant_get(f.fake.client, FAKE_GRANTED));
	fake_let_go(&f.fake.worker[0]); /* of what we do not hold */
	fake_run(&f.fake, 50);
	assert_int_equal(f.fake.worker[0].released, 2);
}

static void a_grant_in_use_is_let_go_after_use(void **)
{
	struct client_grant *g;
	char byte;

	open_id(FAKE_GRANTED);
	g = client_grant_get(f.fake.client, FAKE_GRANTED);
	assert_non_null(g);
	fake_let_go(&f.fake.worker[0]);
	fake_run(&f.fake, 1000);
	assert_int_equal(f.fake.worker[0].released, 0);
	assert_null(client_grant_get(f.fake.client, FAKE_GRANTED));
	assert_int_equal(client_grant_read(g, &byte, 1, 9, FAKE_CONTENT), 1);
	assert_int_equal((uint8_t)byte, f.fake.content[9]);
	client_grant_put(g);
	fake_run(&f.fake, 200);
	assert_int_equal(f.fake.worker[0].released, 1);
}

static void a_lost_worker_takes_its_grants_along(void **)
{
	struct client_grant *g;
	char byte;

	open_id(FAKE_GRANTED);
	g = client_grant_get(f.fake.client, FAKE_GRANTED);
	fake_stop(&f.fake.worker[0]);
	fake_run(&f.fake, 100);
	assert_null(client_grant_get(f.fake.client, FAKE_GRANTED));
	assert_int_equal(client_grant_read(g, &byte, 1, 9, FAKE_CONTENT), 1);
	assert_int_equal((uint8_t)byte, f.fake.content[9]);
	client_grant_put(g);
	fake_start(&f.fake.worker[0]);
	open_id(FAKE_GRANTED);
	assert_int_equal(f.fake.worker[0].opens, 2);
}

/* The other address is local too, so that it needs no key, but no better. */
static void a_second_address_serves_until_the_first_does(void **)
{
	struct fake_node *n = &f.fake.worker[0];

	fake_stop(n);
	n->second = "unix:/w0b";
	n->first_is_away = true;
	fake_start(n);
	start_read(5, 0, 10);
	fake_run(&f.fake, 15000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 10);
	fake_stop(n);
	n->first_is_away = false;
	fake_start(n);
	read_and_compare(5, 0, 10, 10);
	fake_run(&f.fake, 31000);
	fake_stop(n);
	n->second = NULL;
	fake_start(n); /* at the first one only */
	start_read(5, 0, 10);
	fake_run(&f.fake, 3000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, 10);
}

enum { MANY = 30 };

/* The next one is there before the last ones have heard of the same refusal. */
static void on_one_of_many(struct client_open *open, int code)
{
	assert_int_equal(code, 0);
	f.opened--;
	if (f.done)
		return;
	f.opened++;
	client_open(f.fake.client, open, on_one_of_many);
}

/* Nobody has cancelled what waits for an address when that is given up. */
static void an_open_goes_well_while_the_address_changes(void **)
{
	struct fake_node *n = &f.fake.worker[0];
	struct client_open opens[MANY] = { 0 };

	fake_stop(n);
	n->second = "unix:/w0b";
	n->first_is_away = true;
	fake_start(n);
	start_read(5, 0, 10);
	for (f.opened = 0; f.opened < MANY; f.opened++) {
		opens[f.opened].id = 5;
		client_open(f.fake.client, &opens[f.opened], on_one_of_many);
	}
	fake_run(&f.fake, 15000);
	assert_int_equal(f.n, 10);
	assert_int_equal(f.opened, 0);
}

static void closing_cancels_reads(void **)
{
	f.fake.worker[0].hold = true;
	start_read(5, 0, 10);
	fake_run(&f.fake, 100);
	client_close(f.fake.client);
	f.fake.client = NULL;
	fake_run(&f.fake, 0);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.n, -ECANCELED);
}

/* It has dropped its copy of a version that is no more in under-storage. */
static void what_a_copy_lacks_is_read_at_home(void **)
{
	struct peer_set *set = &f.fake.client->cluster.set;
	const struct block_id block = { .file = 5 };
	schema_u32_array copies;
	uint32_t home, other;
	unsigned i;

	f.fake.n_workers = 3;
	read_and_compare(5, 0, 10, 10);
	home = placement_home(&set->live, block);
	other = f.fake.worker[0].id == home ? f.fake.worker[1].id
					    : f.fake.worker[0].id;
	copies = (schema_u32_array){ &other, 1 };
	for (i = 0; i < 3; i++)
		f.fake.worker[i].lacks = f.fake.worker[i].id == other;
	peer_set_get(set, home)->live = false; /* so the copy is asked */
	peer_set_record_hints(set, block, home, &copies, 0, true);
	read_and_compare(5, 0, 10, 10);
	assert_int_equal(fake_reads(&f.fake), 3);
	read_and_compare(5, 0, 10, 10); /* not asked again */
	assert_int_equal(fake_reads(&f.fake), 4);
}

TEST_MAIN(TEST_WITH(what_a_copy_lacks_is_read_at_home),
	  TEST_WITH(bytes_come_from_a_worker),
	  TEST_WITH(a_buffer_is_taken_when_bytes_arrive),
	  TEST_WITH(a_long_read_is_cut_at_blocks),
	  TEST_WITH(it_is_short_only_at_the_end),
	  TEST_WITH(what_lies_beyond_a_known_length_is_not_asked_for),
	  TEST_WITH(a_changed_file_says_so), TEST_WITH(a_new_epoch_is_learned),
	  TEST_WITH(who_refuses_an_old_epoch_tells_the_new_set),
	  TEST_WITH(a_worker_that_restarts_is_waited_for),
	  TEST_WITH(it_comes_back_while_no_master_is_there),
	  TEST_WITH(a_worker_that_stays_away_ends_the_wait),
	  TEST_WITH(a_worker_without_a_master_ends_the_wait),
	  TEST_WITH(all_workers_are_soon_told_of_a_long_file),
	  TEST_WITH(open_files_are_placed_once),
	  TEST_WITH(a_home_that_is_back_in_a_second_is_waited_for),
	  TEST_WITH(without_the_home_the_next_one_serves),
	  TEST_WITH(a_home_that_says_nothing_costs_a_second_once),
	  TEST_WITH(a_home_that_takes_its_time_is_waited_for),
	  TEST_WITH(one_that_is_alone_and_says_nothing_is_waited_for),
	  TEST_WITH(an_open_waits_for_a_silent_home_no_longer),
	  TEST_WITH(a_cut_in_mid_read_is_repaired),
	  TEST_WITH(a_read_can_be_cancelled),
	  TEST_WITH(a_granted_file_is_read_without_the_worker),
	  TEST_WITH(opens_without_the_worker_are_told_later),
	  TEST_WITH(a_granted_file_that_is_cut_is_read_from_the_worker),
	  TEST_WITH(an_open_without_a_grant_is_still_told),
	  TEST_WITH(an_open_does_not_fail_for_want_of_a_worker),
	  TEST_WITH(an_idle_grant_is_let_go_when_asked),
	  TEST_WITH(short_opens_are_reported_to_all_homes_once),
	  TEST_WITH(reads_from_a_grant_are_reported_once),
	  TEST_WITH(the_shortest_report_interval_applies),
	  TEST_WITH(a_grant_in_use_is_let_go_after_use),
	  TEST_WITH(a_lost_worker_takes_its_grants_along),
	  TEST_WITH(a_second_address_serves_until_the_first_does),
	  TEST_WITH(an_open_goes_well_while_the_address_changes),
	  TEST_WITH(closing_cancels_reads))
