/*
 * Tests the HTTP server's timeouts and request size limits.  Uses real sockets
 * in one thread, and a fake clock that the test advances.
 */
#include "lib/test.h"

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "http/internal.h"
#include "runtime/loop/loop_uv.h"

enum { CONNECTIONS = 16, WAIT_S = 60 };

#define GET(path)      "GET " path " HTTP/1.1\r\nHost: a\r\n\r\n"
#define PUT(path, how) "PUT " path " HTTP/1.1\r\nHost: a\r\n" how "\r\n\r\n"

static struct fixture {
	struct loop *loop;
	struct http *http;
	uint64_t now_ms;
	struct timer tick;
	time_t began;
	int fds[8 * CONNECTIONS];
	unsigned n_fds;

	struct http_exchange *held;
	size_t taken;
	int served, over;
} f;

uint64_t __wrap_loop_now_ms(const struct loop *l);
uint64_t __wrap_loop_now_ms(const struct loop *)
{
	return f.now_ms;
}

/* ---- The server. ---- */

static size_t on_take(void *, struct http_exchange *ex, const char *,
		      size_t len)
{
	f.taken += len;
	if (!len)
		http_answer(ex, 200, NULL, NULL, 0);
	return len;
}

static void on_fill(void *, struct http_exchange *ex, char *room, size_t len)
{
	memset(room, 'x', len);
	http_give(ex, (ssize_t)len);
}

static void on_over(void *, struct http_exchange *, bool)
{
	f.over++;
}

static void serve(void *, struct http_exchange *ex)
{
	static const struct http_stream stream = { on_take, on_fill, on_over };
	const char *path = http_request(ex)->path;

	f.served++;
	http_stream(ex, &stream, NULL);
	if (strcmp(path, "/held") == 0)
		f.held = ex;
	else if (strcmp(path, "/take") == 0)
		http_more(ex);
	else if (strcmp(path, "/long") == 0)
		http_answer_stream(ex, 200, NULL, UINT64_C(1) << 40);
	else
		http_answer(ex, 200, NULL, NULL, 0);
}

/* ---- Its clients. ---- */

/* The timer may fire before the loop blocks, so it must be restarted. */
static void on_tick(struct timer *t)
{
	loop_timer_start(f.loop, t, 1, on_tick);
}

static void run_loop_once(void)
{
	assert_true(time(NULL) < f.began + WAIT_S);
	loop_timer_start(f.loop, &f.tick, 1, on_tick);
	loop_uv_run_once(f.loop);
	loop_timer_stop(&f.tick);
}

#define UNTIL(condition)     \
	while (!(condition)) \
	run_loop_once()

/* Advances the clock and makes the server check its connections. */
static void pass(uint64_t ms)
{
	f.now_ms += ms;
	if (f.http->check_scheduled) {
		loop_timer_stop(&f.http->check_timer);
		f.http->check_timer.fire(&f.http->check_timer);
	}
	run_loop_once();
}

static void send_text(int fd, const char *text)
{
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
}

static int dial(const char *text)
{
	struct sockaddr_in sa = { .sin_family = AF_INET };
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	sa.sin_port =
		htons((uint16_t)atoi(strrchr(http_address(f.http), ':') + 1));
	sa.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(connect(fd, (struct sockaddr *)&sa, sizeof(sa)), 0);
	send_text(fd, text);
	assert_true(f.n_fds < ARRAY_SIZE(f.fds));
	return f.fds[f.n_fds++] = fd;
}

static bool has(int fd, short events)
{
	struct pollfd p = { .fd = fd, .events = events };

	return poll(&p, 1, 0) > 0;
}

static bool is_cut(int fd)
{
	return has(fd, POLLRDHUP);
}

/* Reads a response that has no body, and returns its status. */
static int read_status(int fd)
{
	char got[1024] = "";

	UNTIL(has(fd, POLLIN));
	assert_true(read(fd, got, sizeof(got) - 1) > 0);
	return atoi(got + strlen("HTTP/1.1 "));
}

static int setup(void **)
{
	static const struct http_route routes[] = {
		{ "GET, PUT /", serve, NULL }, { 0 }
	};

	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){ .loop = loop_uv_new(), .began = time(NULL) };
	return http_start_for(CONNECTIONS, &f.http, f.loop, "127.0.0.1:0",
			      routes, NULL);
}

static int teardown(void **)
{
	while (f.n_fds)
		close(f.fds[--f.n_fds]);
	http_stop(f.http);
	loop_uv_free(f.loop);
	return f.served - f.over;
}

static void idle_connections_time_out(void **)
{
	const int idle_new = dial(""), idle_keep_alive = dial(GET("/"));

	assert_int_equal(read_status(idle_keep_alive), 200);
	UNTIL(f.http->idle_new.n == 1 && f.http->idle_keep_alive.n == 1);
	pass(HTTP_HEAD_MS);
	assert_false(is_cut(idle_new) || is_cut(idle_keep_alive));
	pass(1);
	UNTIL(is_cut(idle_new) && is_cut(idle_keep_alive));
}

static void a_head_that_trickles_is_ended(void **)
{
	const int fd = dial("GET / HTTP/1.1\r\n");

	UNTIL(!list_empty(&f.http->exchanges));
	for (int i = 0; i < 10; i++) {
		send_text(fd, "A: b\r\n");
		pass(HTTP_HEAD_MS / 10);
	}
	assert_false(is_cut(fd));
	pass(1);
	UNTIL(is_cut(fd) && list_empty(&f.http->exchanges));
	assert_int_equal(f.served, 0);
}

static void a_refused_body_that_trickles_is_ended(void **)
{
	const int fd = dial(PUT("/", "Content-Length: 1000"));

	UNTIL(f.served);
	for (int i = 0; i < 10; i++) {
		send_text(fd, "x");
		pass(HTTP_HEAD_MS / 10);
	}
	assert_false(is_cut(fd));
	pass(1);
	UNTIL(is_cut(fd) && f.over);
}

static void body_goes_on_and_stops(int fd, const char *byte, uint64_t limit_ms)
{
	for (size_t i = 1; i <= 3; i++) {
		send_text(fd, byte);
		UNTIL(f.taken == i);
		pass(0);
		pass(limit_ms);
		assert_false(is_cut(fd));
	}
	pass(1);
	UNTIL(is_cut(fd) && f.over);
}

static void a_body_may_be_slow_but_not_stop(void **)
{
	body_goes_on_and_stops(dial(PUT("/take", "Content-Length: 9")), "x",
			       HTTP_BODY_MS);
}

static void a_body_without_a_length_may_pause_long(void **)
{
	body_goes_on_and_stops(dial(PUT("/take", "Transfer-Encoding: chunked")),
			       "1\r\nx\r\n", HTTP_OPEN_BODY_MS);
}

static void a_client_that_stops_reading_times_out(void **)
{
	static char sink[1 << 20];
	const int fd = dial(GET("/long"));
	ssize_t got, n;

	for (int i = 0; i < 3; i++) {
		/* It is more than the sockets hold. */
		for (got = 0; got < 32 << 20; got += n) {
			UNTIL(has(fd, POLLIN));
			n = read(fd, sink, sizeof(sink));
			assert_true(n > 0);
		}
		pass(HTTP_ANSWER_MS);
	}
	assert_int_equal(f.over, 0);
	while (!f.over)
		pass(HTTP_ANSWER_MS / 10);
	while (read(fd, sink, sizeof(sink)) > 0)
		;
	assert_int_equal(errno, ECONNRESET);
}

static void a_handler_may_take_any_time(void **)
{
	const int fd = dial(GET("/held"));

	UNTIL(f.held);
	for (int i = 0; i < 3; i++)
		pass(HTTP_OPEN_BODY_MS);
	http_answer(f.held, 200, NULL, NULL, 0);
	assert_int_equal(read_status(fd), 200);
}

static void idle_floods_do_not_displace_keep_alive(void **)
{
	const int idle_keep_alive = dial(GET("/"));

	assert_int_equal(read_status(idle_keep_alive), 200);
	for (int i = 0; i < 5 * CONNECTIONS; i++)
		dial("");
	assert_int_equal(read_status(dial(GET("/"))), 200);
	send_text(idle_keep_alive, GET("/"));
	assert_int_equal(read_status(idle_keep_alive), 200);
}

/* Returns how many bytes the client sent before it was disconnected. */
static size_t send_endlessly(const char *first, const char *again)
{
	const size_t len = strlen(again), many = 4096 / len * len;
	const int fd = dial(first);
	char block[4096];
	size_t said = 0;
	ssize_t n;

	for (size_t at = 0; at < many; at += len)
		memcpy(block + at, again, len);
	while (!is_cut(fd)) {
		n = send(fd, block + said % len, many - said % len,
			 MSG_DONTWAIT);
		said += n > 0 ? (size_t)n : 0;
		if (n <= 0 || said < 1 << 16)
			pass(0);
	}
	return said;
}

/* The clock does not advance.  The bounds allow for the sockets' buffers. */
static void endless_requests_are_refused_early(void **)
{
	static const char *const heads[][2] = {
		{ "", "G" },
		{ "GET /", "a" },
		{ "GET /?", "a=b&" },
		{ "GET / HTTP/1.1\r\nA: ", "b" },
		{ "GET / HTTP/1.1\r\n", "A: b\r\n" },
		{ "GET / HTTP/1.1\r\nA: b\r\n", " c\r\n" },
		{ "", "\r\n" },
	};
	static const char *const bodies[][2] = {
		{ PUT("/", "Transfer-Encoding: chunked"), "8\r\n12345678\r\n" },
		{ PUT("/", "Content-Length: 1000000000000"), "x" },
		{ PUT("/take", "Transfer-Encoding: chunked"), "0" },
		{ PUT("/take", "Transfer-Encoding: chunked") "1;", "x" },
		{ PUT("/take", "Transfer-Encoding: chunked") "0\r\n",
		  "A: b\r\n" },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(heads); i++)
		assert_in_range(send_endlessly(heads[i][0], heads[i][1]), 1,
				16 << 20);
	assert_int_equal(f.served, 0);
	for (i = 0; i < ARRAY_SIZE(bodies); i++)
		assert_in_range(send_endlessly(bodies[i][0], bodies[i][1]), 1,
				64 << 20);
	assert_int_equal(read_status(dial(GET("/"))), 200);
}

TEST_MAIN(TEST_WITH(idle_connections_time_out),
	  TEST_WITH(a_head_that_trickles_is_ended),
	  TEST_WITH(a_refused_body_that_trickles_is_ended),
	  TEST_WITH(a_body_may_be_slow_but_not_stop),
	  TEST_WITH(a_body_without_a_length_may_pause_long),
	  TEST_WITH(a_client_that_stops_reading_times_out),
	  TEST_WITH(a_handler_may_take_any_time),
	  TEST_WITH(idle_floods_do_not_displace_keep_alive),
	  TEST_WITH(endless_requests_are_refused_early))
