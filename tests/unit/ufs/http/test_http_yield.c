/* Counts the healthy connections that silent requests cost (backlog.h). */
#include "lib/test.h"

#include <signal.h>
#include <stdio.h>

#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/http/http_client.h"

enum { CLIENTS = 3, POOL = 16 };

struct request {
	struct http_req http;
	char url[32];
};

static struct fixture {
	struct loop *loop;
	struct http_fake *server, *silent;
	struct http_slots *slots;
	struct http_client *clients[CLIENTS];
	struct request pool[POOL], held[2 * POOL];
	unsigned pending, n_held;
} f;

static void on_time(struct timer *)
{
	loop_uv_stop(f.loop);
}

static void run_for(uint64_t ms)
{
	struct timer t = { 0 };

	list_init(&t.link);
	loop_timer_start(f.loop, &t, ms, on_time);
	loop_uv_run(f.loop);
}

static void on_done(struct http_req *r, int rv)
{
	assert_true(!rv || r->cancelled);
	f.pending--;
}

static void submit(struct request *r, unsigned client, struct http_fake *to,
		   struct http_upload *upload)
{
	static const char *const headers[] = { NULL };

	snprintf(r->url, sizeof(r->url), "http://127.0.0.1:%d/",
		 http_fake_port(to));
	r->http = (struct http_req){ .method = upload ? "PUT" : "GET",
				     .url = r->url,
				     .headers = headers,
				     .upload = upload,
				     .done = on_done };
	f.pending++;
	http_submit(f.clients[client], &r->http);
}

/* Sends a request that is never answered. */
static void hold(unsigned client, struct http_fake *to, struct http_upload *u)
{
	submit(&f.held[f.n_held++], client, to, u);
}

/* Uses POOL connections of the first client at once. */
static void use_pool(void)
{
	for (unsigned i = 0; i < POOL; i++)
		submit(&f.pool[i], 0, f.server, NULL);
	while (http_fake_waiting(f.server) < POOL)
		run_for(1);
	for (unsigned i = 0; i < POOL; i++)
		http_fake_answer(f.server, "HTTP/1.1 204 OK\r\n\r\n", false);
	while (f.pending > f.n_held)
		run_for(1);
}

static void use_pool_for(uint64_t ms)
{
	const uint64_t end_ms = loop_now_ms(f.loop) + ms;

	for (; loop_now_ms(f.loop) < end_ms; run_for(50))
		use_pool();
}

static int setup(void **)
{
	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){ .loop = loop_uv_new() };
	f.server = http_fake_new(f.loop);
	f.silent = http_fake_new(f.loop);
	for (unsigned i = 0; i < CLIENTS; i++)
		f.clients[i] = http_client_new(&(struct http_config){
			.loop = f.loop,
			.slots = &f.slots,
			.max_in_flight = 4 * POOL,
			.connect_timeout_ms = 60000,
			.stall_s = 60,
		});
	use_pool();
	return 0;
}

static int teardown(void **)
{
	for (unsigned i = 0; i < f.n_held; i++)
		http_cancel(&f.held[i].http);
	while (f.pending)
		run_for(1);
	for (unsigned i = 0; i < CLIENTS; i++)
		http_client_free(f.clients[i]);
	run_for(1);
	http_fake_free(f.server);
	http_fake_free(f.silent);
	loop_uv_free(f.loop);
	return 0;
}

static void a_stall_spares_the_pool(void **)
{
	for (unsigned i = 0; i < POOL / 4; i++)
		hold(0, f.server, NULL);
	for (unsigned i = 0; i < POOL; i++)
		hold(1 + i % 2, f.server, NULL);
	run_for(1200);
	assert_in_range(http_fake_closed(f.server), 0, 2);
}

static void a_long_copy_costs_nothing(void **)
{
	static struct http_upload copy = { .copies = 1 << 30 };

	hold(0, f.silent, &copy);
	use_pool_for(1200);
	assert_int_equal(http_fake_closed(f.server), 0);
}

static size_t fill_nothing(struct http_upload *, uint64_t, void *, size_t)
{
	return 0;
}

static void a_paused_upload_keeps_only_its_own(void **)
{
	static struct http_upload paused = { .len = 9, .fill = fill_nothing };

	hold(0, f.server, &paused);
	hold(1, f.silent, NULL);
	use_pool_for(1200);
	for (unsigned i = 0; i < 100 && !http_fake_closed(f.server); i++)
		use_pool_for(50);
	assert_true(http_fake_closed(f.server) > 0);
	run_for(1000);
	assert_true(http_fake_closed(f.server) < http_fake_accepted(f.server));
}

#define YIELD_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

TEST_MAIN(YIELD_TEST(a_stall_spares_the_pool),
	  YIELD_TEST(a_long_copy_costs_nothing),
	  YIELD_TEST(a_paused_upload_keeps_only_its_own))
