#include "lib/test.h"

#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/threads/background.h"
#include "ufs/http/http_client.h"

#define OK "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello"

enum { MAX_IN_FLIGHT = 4, FIRST_IN_FLIGHT = 2, STALL_S = 1, MANY = 60 };

static struct fixture {
	struct loop *loop;
	struct http_fake *server;
	struct http_client *client;
	char url[64];
	unsigned pending; /* the loop ends when there are none */
} f;

struct get {
	struct http_req http;
	char body[64];
	size_t len;
	int rv, calls;
	bool refuse, cancel_inside;
	char fields[128]; /* those that only some storages have */
};

static const char *const no_headers[] = { NULL };

/* Lookups of hangs.test and slow.test wait until the test releases them.  Curl
 * makes them on one thread, or on one for each address family. */

static struct held_name {
	atomic_bool asked, released, ended;
} hangs, slow;

typedef int (*getaddrinfo_fn)(const char *node, const char *service,
			      const struct addrinfo *hints,
			      struct addrinfo **res);

__attribute__((visibility("default"))) /* libcurl's calls come here */
int getaddrinfo(const char *node, const char *service,
		const struct addrinfo *hints, struct addrinfo **res)
{
	struct held_name *name;
	getaddrinfo_fn real;

	*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
	if (node && strstr(node, ".test")) {
		name = strcmp(node, "hangs.test") == 0 ? &hangs : &slow;
		name->asked = true;
		/* A test that fails ends, too. */
		for (int i = 0; i < 6000 && !name->released; i++)
			usleep(10000);
		name->ended = true;
		if (name == &hangs)
			return EAI_AGAIN;
		node = "127.0.0.1";
	}
	return real(node, service, hints, res);
}

static bool on_body(struct http_req *r, const void *data, size_t len)
{
	struct get *g = container_of(r, struct get, http);

	assert_true(g->len + len < sizeof(g->body));
	memcpy(g->body + g->len, data, len);
	g->len += len;
	if (g->cancel_inside)
		http_cancel(r);
	return !g->refuse;
}

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct get *g = container_of(r, struct get, http);
	size_t len = strlen(g->fields);

	snprintf(g->fields + len, sizeof(g->fields) - len, "%s=%s;", name,
		 value);
}

static void on_done(struct http_req *r, int rv)
{
	struct get *g = container_of(r, struct get, http);

	g->rv = rv;
	g->calls++;
	if (--f.pending == 0)
		loop_uv_stop(f.loop);
}

static void submit(struct get *g)
{
	g->http.method = g->http.method ? g->http.method : "GET";
	g->http.url = g->http.url ? g->http.url : f.url;
	g->http.headers = no_headers;
	g->http.on_field = on_field;
	g->http.on_body = on_body;
	g->http.done = g->http.done ? g->http.done : on_done;
	f.pending++;
	http_submit(f.client, &g->http);
	assert_int_equal(g->calls, 0);
}

static void get(struct get *g)
{
	submit(g);
	loop_uv_run(f.loop);
	assert_int_equal(g->calls, 1);
}

static int setup_timeouts(unsigned connect_ms, unsigned stall_s)
{
	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){ .loop = loop_uv_new() };
	f.server = http_fake_new(f.loop);
	f.client = http_client_new(&(struct http_config){
		.loop = f.loop,
		.max_in_flight = MAX_IN_FLIGHT,
		.first_in_flight = FIRST_IN_FLIGHT,
		.connect_timeout_ms = connect_ms,
		.stall_s = stall_s,
	});
	snprintf(f.url, sizeof(f.url), "http://127.0.0.1:%d/a//b/../c%%20d?x=",
		 http_fake_port(f.server));
	return 0;
}

static int setup(void **)
{
	return setup_timeouts(60000, 60);
}

static int setup_short(void **)
{
	return setup_timeouts(2000, STALL_S);
}

static int teardown(void **)
{
	if (f.client)
		http_client_free(f.client);
	http_fake_free(f.server);
	loop_uv_free(f.loop);
	return 0;
}

static void the_answers_fields_are_read(void **)
{
	struct get g = { 0 };
	const struct http_answer *a = &g.http.answer;

	http_fake_answer(f.server,
			 "HTTP/1.1 103 Early Hints\r\n"
			 "Link: </a>\r\n\r\n"
			 "HTTP/1.1 206 Partial\r\n"
			 "content-length: 5\r\n"
			 "ETag: \"abc-2\"\r\n"
			 "Content-Range: bytes 10-14/12345678901\r\n"
			 "Last-Modified: Fri, 24 May 2013 00:00:00 GMT\r\n"
			 "Retry-After: 7\r\n"
			 "X-Amz-Bucket-Region:   eu-west-3  \r\n\r\nhello",
			 false);
	get(&g);
	assert_int_equal(g.rv, 0);
	assert_int_equal(a->status, 206);
	assert_int_equal(a->length, 5);
	assert_string_equal(a->etag, "\"abc-2\"");
	assert_int_equal(a->range_from, 10);
	assert_int_equal(a->range_to, 14);
	assert_true(a->range_size == 12345678901);
	assert_int_equal(a->mtime_s, 1369353600);
	assert_int_equal(a->retry_after_s, 7);
	assert_string_equal(g.fields, "X-Amz-Bucket-Region=eu-west-3;");
	assert_memory_equal(g.body, "hello", 5);
}

static void what_was_not_told_is_not_there(void **)
{
	struct get g = { 0 };
	const struct http_answer *a = &g.http.answer;

	http_fake_answer(f.server,
			 "HTTP/1.1 204 No\r\nContent-Range: x\r\n\r\n", false);
	get(&g);
	assert_int_equal(a->status, 204);
	assert_int_equal(a->length, -1);
	assert_int_equal(a->range_from, -1);
	assert_int_equal(a->range_size, -1);
	assert_int_equal(a->retry_after_s, -1);
	assert_string_equal(a->etag, "");
}

static void the_url_goes_out_as_it_is(void **)
{
	struct get g = { 0 };

	http_fake_answer(f.server, OK, false);
	get(&g);
	assert_ptr_equal(strstr(http_fake_head(f.server),
				"GET /a//b/../c%20d?x= HTTP/1.1\r\n"),
			 http_fake_head(f.server));
	assert_non_null(strstr(http_fake_head(f.server), "Host: 127.0.0.1:"));
}

static void head_after_get_and_get_after_head(void **)
{
	struct get get_one = { 0 }, head = { .http.method = "HEAD" },
		   get_two = { 0 };

	http_fake_answer(f.server, OK, false);
	http_fake_answer(f.server,
			 "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", false);
	http_fake_answer(f.server, OK, false);
	get(&get_one);
	get(&head);
	assert_int_equal(strncmp(http_fake_head(f.server), "HEAD ", 5), 0);
	assert_int_equal(head.http.answer.length, 9);
	assert_int_equal(head.len, 0);
	get(&get_two);
	assert_int_equal(strncmp(http_fake_head(f.server), "GET ", 4), 0);
	assert_int_equal(get_two.len, 5);
	assert_int_equal(http_fake_accepted(f.server), 1);
}

static void many_requests_share_a_few_connections(void **)
{
	struct get *g = mem_array(MANY, sizeof(*g));
	int i;

	for (i = 0; i < MANY; i++)
		http_fake_answer(f.server, OK, false);
	for (i = 0; i < MANY; i++)
		submit(&g[i]);
	loop_uv_run(f.loop);
	for (i = 0; i < MANY; i++) {
		assert_int_equal(g[i].calls, 1);
		assert_int_equal(g[i].rv, 0);
		assert_int_equal(g[i].len, 5);
	}
	assert_in_range(http_fake_accepted(f.server), 1, MAX_IN_FLIGHT);
	free(g);
}

static void stop(struct timer *)
{
	loop_uv_stop(f.loop);
}

/* Lets the loop run for a moment. */
static void pass(unsigned ms)
{
	struct timer t;

	loop_timer_start(f.loop, &t, ms, stop);
	loop_uv_run(f.loop);
}

static void wait_for_requests(unsigned n)
{
	int i;

	for (i = 0; i < 2000 && http_fake_waiting(f.server) < n; i++)
		pass(1);
	assert_int_equal(http_fake_waiting(f.server), n);
}

static void no_more_are_in_flight_than_allowed(void **)
{
	struct get g[MAX_IN_FLIGHT + 2] = { 0 };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(g); i++)
		submit(&g[i]);
	wait_for_requests(MAX_IN_FLIGHT);
	pass(20);
	assert_int_equal(http_fake_waiting(f.server), MAX_IN_FLIGHT);
	for (i = 0; i < ARRAY_SIZE(g); i++)
		http_fake_answer(f.server, OK, false);
	loop_uv_run(f.loop);
	for (i = 0; i < ARRAY_SIZE(g); i++)
		assert_int_equal(g[i].rv, 0);
}

static void wait_until_sent(const struct get *g)
{
	for (int i = 0; i < 5000 && !g->http.handle; i++)
		pass(1);
	assert_non_null(g->http.handle);
}

/* A request like `first` is sent before earlier ones like `later`. */
static void assert_overtakes(struct get first, struct get later)
{
	struct get load[MAX_IN_FLIGHT + 2], reader = first;

	for (size_t i = 0; i < ARRAY_SIZE(load); i++) {
		load[i] = later;
		submit(&load[i]);
	}
	wait_for_requests(MAX_IN_FLIGHT);
	submit(&reader);
	http_fake_answer(f.server, OK, false);
	wait_until_sent(&reader);
	assert_null(load[MAX_IN_FLIGHT].http.handle);
	for (size_t i = 0; i < ARRAY_SIZE(load); i++)
		http_fake_answer(f.server, OK, false);
	loop_uv_run(f.loop);
	assert_int_equal(reader.rv, 0);
}

static void background_requests_wait_behind_others(void **)
{
	assert_overtakes((struct get){ 0 },
			 (struct get){ .http.background = true });
}

static void read_ahead_waits_behind_awaited_reads(void **)
{
	static const _Atomic bool yes = true, no = false;

	assert_overtakes((struct get){ .http.awaited = &yes },
			 (struct get){ .http.awaited = &no });
}

/* Refusals lower the limit to one request, which the server then holds. */
static void stall_the_only_slot(struct get *stalled)
{
	http_client_free(f.client);
	f.client = http_client_new(&(struct http_config){
		.loop = f.loop,
		.min_in_flight = 1,
		.max_in_flight = MAX_IN_FLIGHT,
		.connect_timeout_ms = 60000,
		.stall_s = 60,
	});
	for (unsigned limit = MAX_IN_FLIGHT; limit > 1; limit /= 2) {
		pass(2);
		http_fake_answer(f.server,
				 "HTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n",
				 false);
		get(&(struct get){ 0 });
	}
	submit(stalled);
	wait_for_requests(1);
}

static void a_stalled_guess_holds_up_no_reader(void **)
{
	static const _Atomic bool yes = true, no = false;
	_Atomic bool is_read = false;
	struct get stalled = { .http.awaited = &no }, unread = stalled;
	struct get guess = { .http.awaited = &is_read };
	struct get first = { .http.awaited = &yes }, second = first;

	stall_the_only_slot(&stalled);
	submit(&unread);
	submit(&guess);
	submit(&first);
	submit(&second);
	assert_non_null(first.http.handle);
	assert_null(second.http.handle);
	http_cancel(&first.http);
	wait_until_sent(&second);
	http_cancel(&second.http);
	pass(5);
	assert_null(guess.http.handle);
	is_read = true;
	wait_until_sent(&guess);
	assert_null(unread.http.handle);
	http_cancel(&unread.http);
	http_cancel(&stalled.http);
	http_cancel(&guess.http);
	loop_uv_run(f.loop);
}

/* Its retries would otherwise use up its attempts while the server is full. */
static void a_refused_reader_waits_for_a_slot(void **)
{
	static const _Atomic bool yes = true;
	struct get busy = { 0 }, reader = { .http.awaited = &yes };
	struct get retry = reader;

	stall_the_only_slot(&busy);
	reader.http.url = "http://127.0.0.1:1/";
	submit(&reader);
	for (int i = 0; i < 5000 && !reader.calls; i++)
		pass(1);
	assert_true(reader.calls && reader.http.retry);
	submit(&retry);
	assert_null(retry.http.handle);
	http_fake_answer(f.server, OK, false);
	http_fake_answer(f.server, OK, false);
	loop_uv_run(f.loop);
	assert_int_equal(retry.rv, 0);
}

static void readers_keep_to_a_lowered_limit(void **)
{
	static const _Atomic bool yes = true;
	struct get stalled = { .http.awaited = &yes }, reader = stalled;

	stall_the_only_slot(&stalled);
	submit(&reader);
	assert_null(reader.http.handle);
	http_cancel(&reader.http);
	http_cancel(&stalled.http);
	loop_uv_run(f.loop);
}

static void on_done_before_others(struct http_req *r, int rv)
{
	assert_true(f.pending > BACKGROUND_OVERTAKEN_MAX / 2);
	on_done(r, rv);
}

/* A reader may be waiting for the bytes that a load has asked for. */
static void a_background_request_is_not_starved(void **)
{
	enum { READERS = MAX_IN_FLIGHT + 2 * BACKGROUND_OVERTAKEN_MAX };
	static struct get readers[READERS];
	struct get load = { .http.background = true,
			    .http.done = on_done_before_others };
	size_t i;

	for (i = 0; i < READERS; i++) {
		if (i == MAX_IN_FLIGHT)
			submit(&load);
		submit(&readers[i]);
	}
	for (i = 0; i <= READERS; i++) {
		while (!http_fake_waiting(f.server))
			pass(1);
		http_fake_answer(f.server, OK, false);
	}
	loop_uv_run(f.loop);
	assert_int_equal(load.rv, 0);
}

static void a_name_is_resolved_by_few_requests(void **)
{
	struct get g[MAX_IN_FLIGHT + 1] = { 0 };
	size_t i;

	snprintf(f.url, sizeof(f.url), "http://localhost:%d/",
		 http_fake_port(f.server));
	for (i = 0; i < ARRAY_SIZE(g); i++)
		submit(&g[i]);
	wait_for_requests(FIRST_IN_FLIGHT);
	pass(20);
	assert_int_equal(http_fake_waiting(f.server), FIRST_IN_FLIGHT);
	http_fake_answer(f.server, OK, false);
	wait_for_requests(MAX_IN_FLIGHT); /* now that it is known */
	for (i = 0; i < ARRAY_SIZE(g); i++)
		http_fake_answer(f.server, OK, false);
	loop_uv_run(f.loop);
	for (i = 0; i < ARRAY_SIZE(g); i++)
		assert_int_equal(g[i].rv, 0);
}

static void broken_connections_may_be_tried_again(void **)
{
	static const char *const answers[] = {
		"", "HTTP/1.1 200 OK\r\nContent-Le",
		"HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nshort",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhel"
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(answers); i++) {
		struct get g = { 0 };

		http_fake_answer(f.server, answers[i], true);
		get(&g);
		assert_int_equal(g.rv, -ECONNRESET);
		assert_true(g.http.retry);
		assert_true(g.http.error[0]);
	}
}

static void a_refused_connection_may_be_tried_again(void **)
{
	struct get g = { 0 };

	snprintf(f.url, sizeof(f.url), "http://127.0.0.1:1/");
	get(&g);
	assert_int_equal(g.rv, -ECONNREFUSED);
	assert_true(g.http.retry);
}

static void silence_is_a_timeout(void **)
{
	struct get g = { 0 };

	get(&g); /* no answer is queued */
	assert_int_equal(g.rv, -ETIMEDOUT);
	assert_true(g.http.retry);
}

static void silence_on_a_reused_connection_is_a_timeout(void **)
{
	struct get answered = { 0 }, g = { 0 };

	http_fake_answer(f.server, OK, false);
	get(&answered);
	get(&g);
	assert_int_equal(g.rv, -ETIMEDOUT);
	assert_string_equal(g.http.error, "no data received for 1 seconds");
	assert_int_equal(http_fake_accepted(f.server), 1);
}

/* The name gives curl's own timeout 30 s more, so ours must end the request. */
static void silence_in_a_tls_handshake_is_a_timeout(void **)
{
	struct get g = { 0 };

	snprintf(f.url, sizeof(f.url), "https://localhost:%d/",
		 http_fake_port(f.server));
	get(&g);
	assert_int_equal(g.rv, -ETIMEDOUT);
	assert_string_equal(g.http.error, "connection timed out after 1000 ms");
}

static unsigned tenths; /* of a second, in which the loop has run */

static void count_tenth(struct timer *t)
{
	tenths++;
	loop_timer_start(f.loop, t, 100, count_tenth);
}

/* Whatever came before, and however fast. */
static void silence_in_a_body_is_a_timeout(void **)
{
	uint64_t before = loop_now_ms(f.loop);
	struct get g = { 0 };
	struct timer t;

	http_fake_answer(f.server,
			 "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n"
			 "0123456789012345678901234567890",
			 false);
	loop_timer_start(f.loop, &t, 100, count_tenth);
	get(&g);
	loop_timer_stop(&t);
	assert_int_equal(g.rv, -ETIMEDOUT);
	assert_true(g.http.retry);
	assert_string_equal(g.http.error, "no data received for 1 seconds");
	assert_true(loop_now_ms(f.loop) - before >= 1000);
	assert_in_range(tenths, 0, 30);
}

static void answer_half_and_hold_up(struct timer *)
{
	const struct timespec ms1200 = { 1, 200000000 };

	http_fake_answer(f.server,
			 "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhello",
			 false);
	nanosleep(&ms1200, NULL);
}

/* The loop runs again, reads what has come, and then looks for silence. */
static void what_comes_while_the_loop_is_late_is_no_silence(void **)
{
	struct get g = { 0 };
	struct timer t;
	uint64_t came;

	submit(&g);
	wait_for_requests(1);
	f.pending++; /* its end would stop pass() */
	loop_timer_start(f.loop, &t, 0, answer_half_and_hold_up);
	while (!g.len)
		pass(0);
	came = loop_now_ms(f.loop);
	pass(1);
	f.pending--;
	assert_int_equal(g.calls, 0);
	loop_uv_run(f.loop);
	assert_int_equal(g.rv, -ETIMEDOUT); /* nothing more came */
	assert_true(loop_now_ms(f.loop) - came >= STALL_S * 1000 - 1);
}

static void a_body_that_is_refused_ends_the_request(void **)
{
	struct get g = { .refuse = true };

	http_fake_answer(f.server, OK, false);
	get(&g);
	assert_int_equal(g.rv, -EPROTO);
	assert_false(g.http.retry);
}

static void cancelling_in_the_body_ends_the_request(void **)
{
	struct get g = { .cancel_inside = true };

	http_fake_answer(f.server, OK, false);
	get(&g);
	assert_int_equal(g.rv, -ECANCELED);
	assert_false(g.http.retry);
}

static void requests_are_cancelled_in_flight_and_in_line(void **)
{
	struct get g[MAX_IN_FLIGHT + 1] = { 0 };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(g); i++)
		submit(&g[i]);
	wait_for_requests(MAX_IN_FLIGHT);
	for (i = 0; i < ARRAY_SIZE(g); i++) {
		http_cancel(&g[i].http);
		http_cancel(&g[i].http); /* changes nothing */
		assert_int_equal(g[i].calls, 0);
	}
	loop_uv_run(f.loop);
	for (i = 0; i < ARRAY_SIZE(g); i++) {
		assert_int_equal(g[i].calls, 1);
		assert_int_equal(g[i].rv, -ECANCELED);
	}
}

static void a_resolver_that_hangs_holds_up_nobody(void **)
{
	struct get g = { 0 };

	snprintf(f.url, sizeof(f.url), "http://hangs.test:1/");
	submit(&g);
	while (!hangs.asked)
		pass(1);
	http_cancel(&g.http);
	loop_uv_run(f.loop);
	assert_int_equal(g.rv, -ECANCELED);
	http_client_free(f.client);
	f.client = NULL;
	assert_false(hangs.ended);
	hangs.released = true;
	while (!hangs.ended)
		pass(1);
}

/* As when the first name server is dead and the second one answers. */
static void looking_up_a_name_is_no_silence(void **)
{
	const uint64_t start = loop_now_ms(f.loop);
	struct get g = { 0 };

	snprintf(f.url, sizeof(f.url), "http://slow.test:%d/",
		 http_fake_port(f.server));
	http_fake_answer(f.server, OK, false);
	submit(&g);
	while (!slow.asked)
		pass(1);
	/* longer than it may take to connect, and than it may be silent */
	f.pending++; /* its end would stop pass() */
	while (loop_now_ms(f.loop) < start + 2700)
		pass(100);
	f.pending--;
	slow.released = true;
	assert_int_equal(g.calls, 0);
	loop_uv_run(f.loop);
	assert_int_equal(g.rv, 0);
	assert_true(slow.ended);
}

/* A listener whose queue is full takes no connection. */
static void an_address_that_is_dead_is_a_timeout(void **)
{
	struct sockaddr_in a = { .sin_family = AF_INET,
				 .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof(a);
	int fd = socket(AF_INET, SOCK_STREAM, 0), full[4];
	const uint64_t start = loop_now_ms(f.loop);
	struct get g = { 0 };
	size_t i;

	assert_int_equal(bind(fd, (struct sockaddr *)&a, sizeof(a)), 0);
	assert_int_equal(listen(fd, 0), 0);
	getsockname(fd, (struct sockaddr *)&a, &len);
	for (i = 0; i < ARRAY_SIZE(full); i++) {
		full[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
		connect(full[i], (struct sockaddr *)&a, sizeof(a));
	}
	snprintf(f.url, sizeof(f.url), "http://localhost:%d/",
		 ntohs(a.sin_port));
	get(&g);
	assert_int_equal(g.rv, -ETIMEDOUT);
	assert_true(g.http.retry);
	assert_in_range(loop_now_ms(f.loop) - start, 900, 10000);
	for (i = 0; i < ARRAY_SIZE(full); i++)
		close(full[i]);
	close(fd);
}

static struct get second;

static void on_first_done(struct http_req *r, int rv)
{
	submit(&second);
	on_done(r, rv);
}

static void a_request_may_be_made_in_the_callback(void **)
{
	struct get first = { .http.done = on_first_done };

	second = (struct get){ 0 };
	http_fake_answer(f.server, OK, false);
	http_fake_answer(f.server, OK, false);
	submit(&first);
	loop_uv_run(f.loop);
	assert_int_equal(second.calls, 1);
	assert_int_equal(second.len, 5);
	assert_int_equal(http_fake_accepted(f.server), 1);
}

static void on_last_done(struct http_req *r, int rv)
{
	http_client_free(f.client);
	f.client = NULL;
	on_done(r, rv);
}

static void the_client_may_end_in_the_last_callback(void **)
{
	struct get g = { .http.done = on_last_done };

	http_fake_answer(f.server, OK, false);
	get(&g);
	g = (struct get){ .http.done = on_last_done };
	assert_null(f.client);
}

static void the_client_may_end_after_a_cancellation(void **)
{
	struct get g = { .http.done = on_last_done };

	submit(&g);
	wait_for_requests(1);
	http_cancel(&g.http);
	loop_uv_run(f.loop);
	assert_int_equal(g.rv, -ECANCELED);
	assert_null(f.client);
}

static void proxies_of_the_environment_are_not_used(void **)
{
	struct get g = { 0 };

	setenv("http_proxy", "http://127.0.0.1:1", 1);
	setenv("ALL_PROXY", "http://127.0.0.1:1", 1);
	http_fake_answer(f.server, OK, false);
	get(&g);
	unsetenv("http_proxy");
	unsetenv("ALL_PROXY");
	assert_int_equal(g.rv, 0);
}

#define TEST_TIMEOUT(fn) \
	cmocka_unit_test_setup_teardown(fn, setup_short, teardown)

TEST_MAIN(TEST_WITH(the_answers_fields_are_read),
	  TEST_WITH(what_was_not_told_is_not_there),
	  TEST_WITH(the_url_goes_out_as_it_is),
	  TEST_WITH(head_after_get_and_get_after_head),
	  TEST_WITH(many_requests_share_a_few_connections),
	  TEST_WITH(no_more_are_in_flight_than_allowed),
	  TEST_WITH(background_requests_wait_behind_others),
	  TEST_WITH(read_ahead_waits_behind_awaited_reads),
	  TEST_WITH(a_stalled_guess_holds_up_no_reader),
	  TEST_WITH(a_refused_reader_waits_for_a_slot),
	  TEST_WITH(readers_keep_to_a_lowered_limit),
	  TEST_WITH(a_background_request_is_not_starved),
	  TEST_WITH(a_name_is_resolved_by_few_requests),
	  TEST_WITH(broken_connections_may_be_tried_again),
	  TEST_WITH(a_refused_connection_may_be_tried_again),
	  TEST_TIMEOUT(silence_is_a_timeout),
	  TEST_TIMEOUT(silence_on_a_reused_connection_is_a_timeout),
	  TEST_TIMEOUT(silence_in_a_tls_handshake_is_a_timeout),
	  TEST_TIMEOUT(silence_in_a_body_is_a_timeout),
	  TEST_TIMEOUT(what_comes_while_the_loop_is_late_is_no_silence),
	  TEST_WITH(a_body_that_is_refused_ends_the_request),
	  TEST_WITH(cancelling_in_the_body_ends_the_request),
	  TEST_WITH(requests_are_cancelled_in_flight_and_in_line),
	  TEST_WITH(a_resolver_that_hangs_holds_up_nobody),
	  TEST_TIMEOUT(looking_up_a_name_is_no_silence),
	  TEST_TIMEOUT(an_address_that_is_dead_is_a_timeout),
	  TEST_WITH(a_request_may_be_made_in_the_callback),
	  TEST_WITH(the_client_may_end_in_the_last_callback),
	  TEST_WITH(the_client_may_end_after_a_cancellation),
	  TEST_WITH(proxies_of_the_environment_are_not_used))
