/*
 * Tests streamed request and response bodies of the HTTP server over real
 * sockets. One thread is the client, and the main thread runs the server's
 * loop.  Every byte of a body is compared with a known pattern.
 */
#include "lib/test.h"

#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "http/http.h"
#include "raw_client.h"
#include "runtime/loop/loop_uv.h"

enum {
	LARGE = 64 << 20,
	SMALL = 1 << 20,
	MEMORY = 24 << 20,
};

/* The state of one unfinished request to /data/. */
struct transfer {
	struct http_exchange *ex;
	struct timer timer;
	uint64_t at, end, fail_at;
	bool later; /* Sometimes complete `fill` and `take` after a delay. */
	bool never; /* Complete neither until the exchange has ended. */
	bool filling;
	char *room;
	size_t len;
	unsigned turns;
	bool right; /* The upload has matched the pattern so far. */
};

static struct fixture {
	struct loop *loop;
	struct http *http;

	pthread_t thread;
	void (*client)(void);
	struct task client_done;
	bool client_runs;
	struct timer watchdog, stop, tick;
	int stop_at; /* exchanges that are live */

	int live, over, complete;
	uint64_t filled, filled_first; /* bytes: now, and at the first end */
	long resident, peak;           /* bytes of the process */
	char seen[512]; /* the request as a handler received it */
} f;

static long resident_bytes(void)
{
	FILE *statm = fopen("/proc/self/statm", "re");
	long all = 0, resident = 0;

	assert_non_null(statm);
	assert_int_equal(fscanf(statm, "%ld %ld", &all, &resident), 2);
	fclose(statm);
	return resident * sysconf(_SC_PAGESIZE);
}

static void measure(void)
{
	long now = resident_bytes();

	if (now > f.peak)
		f.peak = now;
}

/* ---- The server. ---- */

static void give(struct transfer *t)
{
	size_t n = t->len, done;

	t->filling = false;
	if (t->at + n > t->end)
		n = (size_t)(t->end - t->at);
	if (t->at + n > t->fail_at) {
		http_give(t->ex, -EIO);
		return;
	}
	for (done = 0; done < n; done += RAW_PERIOD)
		memcpy(t->room + done, raw_pattern(t->at + done),
		       n - done < RAW_PERIOD ? n - done : RAW_PERIOD);
	t->at += n;
	f.filled += n;
	http_give(t->ex, (ssize_t)n);
}

static void give_later(struct timer *timer)
{
	give(container_of(timer, struct transfer, timer));
}

static void fill(void *owner, struct http_exchange *, char *room, size_t len)
{
	struct transfer *t = owner;

	assert_true(len <= HTTP_PIECE);
	t->filling = true;
	t->room = room;
	t->len = len;
	if (++t->turns % 16 == 0)
		measure();
	if (t->never)
		return;
	if (t->later && t->turns % 3 == 0)
		loop_timer_start(f.loop, &t->timer, 1, give_later);
	else
		give(t);
}

static void want_more(struct timer *timer)
{
	http_more(container_of(timer, struct transfer, timer)->ex);
}

static size_t take(void *owner, struct http_exchange *ex, const char *data,
		   size_t len)
{
	struct transfer *t = owner;
	size_t n = len;

	if (!len) {
		char *text = mem_printf("%s %llu", t->right ? "right" : "wrong",
					(unsigned long long)t->at);

		http_answer(ex, 200, "text/plain", text, strlen(text));
		return 0;
	}
	if (++t->turns % 64 == 0)
		measure();
	if (t->never)
		return 0;
	if (t->later && t->turns % 64 == 0) {
		n = len / 2;
		loop_timer_start(f.loop, &t->timer, 1, want_more);
	} else if (t->later && t->turns % 64 == 1) {
		n = len / 3;
		http_more(ex);
	}
	t->right = t->right && raw_matches_pattern(t->at, data, n);
	t->at += n;
	return n;
}

/* A handler may still write to its buffer after the exchange has ended. */
static void give_too_late(struct timer *timer)
{
	struct transfer *t = container_of(timer, struct transfer, timer);

	memset(t->room, 'x', t->len);
	http_give(t->ex, (ssize_t)t->len);
	free(t);
	f.live--;
}

static void over(void *owner, struct http_exchange *ex, bool complete)
{
	struct transfer *t = owner;

	assert_ptr_equal(ex, t->ex);
	if (!f.over++)
		f.filled_first = f.filled;
	f.complete += complete;
	loop_timer_stop(&t->timer);
	if (t->filling && t->never) {
		loop_timer_start(f.loop, &t->timer, 20, give_too_late);
		return;
	}
	if (t->filling)
		http_give(ex, -ECANCELED);
	free(t);
	f.live--;
}

static const struct http_stream stream = { take, fill, over };

static uint64_t number(struct http_exchange *ex, const char *name,
		       uint64_t none)
{
	const char *text = http_argument(ex, name);

	return text && *text ? strtoull(text, NULL, 10) : none;
}

/* ?size=N sets the length of the response.  The arguments `later`, `never`,
 * `fail=N`, `nolength` and `status=N` control the handler's behaviour. */
static void serve_data(void *, struct http_exchange *ex)
{
	struct transfer *t = mem_alloc(sizeof(*t));
	uint64_t size = number(ex, "size", LARGE);
	const char *range = http_header(ex, "Range");
	unsigned long long from, to;

	t->ex = ex;
	t->end = size;
	t->fail_at = number(ex, "fail", UINT64_MAX);
	t->later = http_argument(ex, "later") != NULL;
	t->never = http_argument(ex, "never") != NULL;
	t->right = true;
	list_init(&t->timer.link);
	f.live++;
	http_stream(ex, &stream, t);
	if (strcmp(http_request(ex)->method, "PUT") == 0) {
		http_more(ex);
	} else if (range && sscanf(range, "bytes=%llu-%llu", &from, &to) == 2) {
		t->at = from;
		t->end = to + 1;
		http_field(ex, "Content-Range", "bytes %llu-%llu/%llu", from,
			   to, (unsigned long long)size);
		http_answer_stream(ex, 206, NULL, t->end - t->at);
	} else {
		http_field(ex, "ETag", "\"%d\"", 7);
		http_answer_stream(ex, (unsigned)number(ex, "status", 200),
				   "application/octet-stream",
				   http_argument(ex, "nolength")
					   ? HTTP_LENGTH_UNKNOWN
					   : size);
	}
}

static void serve_refusal(void *, struct http_exchange *ex)
{
	http_answer(ex, 403, "text/plain", mem_str("not you"), 7);
}

/* A range of a file with the bytes of the pattern. */
static void serve_file(void *, struct http_exchange *ex)
{
	FILE *file = tmpfile();
	uint64_t at;

	assert_non_null(file);
	for (at = 0; at < 4 * SMALL; at += 4096)
		assert_int_equal(fwrite(raw_pattern(at), 4096, 1, file), 1);
	assert_int_equal(fflush(file), 0);
	http_answer_file(ex, 200, NULL, dup(fileno(file)),
			 number(ex, "from", 0), number(ex, "size", 0));
	fclose(file);
}

static void serve_recording(void *, struct http_exchange *ex)
{
	const struct http_request *r = http_request(ex);
	const char *none = http_argument(ex, "none");
	const char *uploads = http_argument(ex, "uploads");

	snprintf(f.seen, sizeof(f.seen), "%s|%s|%s|%s|%s|%s|%s|%s", r->method,
		 r->path, r->raw_path, r->query, http_argument(ex, "prefix"),
		 uploads ? uploads : "NULL", none ? none : "NULL",
		 http_header(ex, "x-amz-date"));
	assert_null(http_header(ex, "X-Other"));
	assert_false(http_field(ex, "X-Bad", "a\r\nSet-Cookie: b"));
	http_field(ex, "Cache-Control", "max-age=%d", 5);
	http_field(ex, "X-Content-Type-Options", "%s", "");
	http_field(ex, "X-Long", "%0700d", 1);
	http_answer(ex, 204, NULL, NULL, 0);
}

static const struct http_route routes[] = {
	{ "GET, HEAD, PUT /data/", serve_data, NULL },
	{ "PUT /refused", serve_refusal, NULL },
	{ "/file", serve_file, NULL },
	{ "DELETE, POST /see/", serve_recording, NULL },
	{ NULL, NULL, NULL },
};

/* ---- Both together. ---- */

static void on_client_done(struct task *)
{
	f.client_runs = false;
	loop_uv_stop(f.loop);
}

static void *client_main(void *)
{
	f.client();
	loop_post(f.loop, &f.client_done, on_client_done);
	return NULL;
}

static void on_watchdog(struct timer *)
{
	fail_msg("waited too long");
}

static int descriptors(void)
{
	DIR *dir = opendir("/proc/self/fd");
	int n = 0;

	assert_non_null(dir);
	while (readdir(dir))
		n++;
	closedir(dir);
	return n;
}

static void on_tick(struct timer *)
{
	loop_uv_stop(f.loop);
}

/* loop_uv_run_once() would wait for an event even after it has run a timer. */
static void run_briefly(void)
{
	loop_timer_start(f.loop, &f.tick, 1, on_tick);
	loop_uv_run(f.loop);
	loop_timer_stop(&f.tick);
}

/* Runs until the client has finished and all its connections are closed. */
static void run(void (*client)(void))
{
	const int before = descriptors();

	f.client = client;
	f.client_runs = true;
	f.resident = f.peak = resident_bytes();
	loop_timer_start(f.loop, &f.watchdog, 120000, on_watchdog);
	assert_int_equal(pthread_create(&f.thread, NULL, client_main, NULL), 0);
	while (f.client_runs)
		loop_uv_run(f.loop);
	assert_int_equal(pthread_join(f.thread, NULL), 0);
	loop_timer_stop(&f.watchdog);
	loop_timer_start(f.loop, &f.watchdog, 10000, on_watchdog);
	while (f.live || descriptors() > before)
		run_briefly();
	loop_timer_stop(&f.watchdog);
}

static int setup(void **)
{
	int rv;

	signal(SIGPIPE, SIG_IGN);
	memset(&f, 0, sizeof(f));
	list_init(&f.watchdog.link);
	list_init(&f.stop.link);
	f.loop = loop_uv_new();
	rv = http_start_for(1000, &f.http, f.loop, "127.0.0.1:0", routes, NULL);
	if (!rv)
		raw_init(http_address(f.http));
	return rv;
}

static int teardown(void **)
{
	loop_timer_stop(&f.stop);
	if (f.http)
		http_stop(f.http);
	loop_uv_free(f.loop);
	return f.live;
}

static struct raw_reply reply[4];

static void was_whole(const struct raw_reply *r, int status, uint64_t len)
{
	assert_int_equal(r->status, status);
	assert_true(r->right);
	assert_int_equal(r->len, len);
	assert_true(r->whole);
}

/* ---- Answers. ---- */

static void get_large(void)
{
	reply[0] = raw_get("GET /data/a?size=67108864&later HTTP/1.1\r\n"
			   "Host: a\r\n\r\n",
			   0);
	reply[1] =
		raw_get("GET /data/a?size=67108864&later&nolength HTTP/1.1\r\n"
			"Host: a\r\n\r\n",
			0);
	reply[2] = raw_get("GET /data/a?size=1048576&nolength HTTP/1.0\r\n\r\n",
			   0);
	reply[3] = raw_get("GET /data/a?size=0 HTTP/1.1\r\nHost: a\r\n\r\n", 0);
}

static void a_large_answer_needs_little_memory(void **)
{
	run(get_large);
	was_whole(&reply[0], 200, LARGE);
	assert_non_null(strstr(reply[0].head, "Content-Length: 67108864\r\n"));
	assert_non_null(strstr(reply[0].head, "ETag: \"7\"\r\n"));
	was_whole(&reply[1], 200, LARGE);
	was_whole(&reply[2], 200, SMALL);
	was_whole(&reply[3], 200, 0);
	assert_int_equal(f.complete, 4);
	assert_true(f.peak - f.resident < MEMORY);
}

static void get_ranges(void)
{
	FILE *c = raw_request("GET /data/a HTTP/1.1\r\nHost: a\r\n"
			      "Range: bytes=1000-1000999\r\n\r\n"
			      "GET /data/a HTTP/1.1\r\nHost: a\r\n"
			      "Range: bytes=67108863-67108863\r\n\r\n"
			      "HEAD /data/a HTTP/1.1\r\nHost: a\r\n\r\n"
			      "GET /file?from=4096&size=3000000 HTTP/1.1\r\n"
			      "Host: a\r\n\r\n");

	reply[0] = raw_read_reply(c, 1000, true);
	reply[1] = raw_read_reply(c, LARGE - 1, true);
	reply[2] = raw_read_reply(c, 0, false);
	reply[3] = raw_read_reply(c, 4096, true);
	fclose(c);
}

/* Pipelined on one connection, so each body must end at the right byte. */
static void ranges_and_heads_come_from_a_handler(void **)
{
	run(get_ranges);
	was_whole(&reply[0], 206, 1000000);
	assert_non_null(strstr(reply[0].head, "Content-Range: bytes "
					      "1000-1000999/67108864\r\n"));
	was_whole(&reply[1], 206, 1);
	assert_int_equal(reply[2].status, 200);
	assert_non_null(strstr(reply[2].head, "Content-Length: 67108864\r\n"));
	was_whole(&reply[3], 200, 3000000);
	assert_int_equal(f.filled, 1000001);
	assert_int_equal(f.complete, 3);
}

static void get_heads(void)
{
	static const char *const requests[] = {
		"HEAD /data/a?nolength HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET /data/a?nolength&status=304 HTTP/1.1\r\nHost: a\r\n\r\n",
		"HEAD /data/a?nolength HTTP/1.0\r\n\r\n",
	};
	unsigned i;

	for (i = 0; i < ARRAY_SIZE(requests); i++) {
		FILE *c = raw_request(requests[i]);

		reply[i] = raw_read_reply(c, 0, false);
		reply[i].whole = fgetc(c) == EOF;
		fclose(c);
	}
}

/* The client would read any further bytes as the next response. */
static void a_bodiless_response_has_no_final_chunk(void **)
{
	int i;

	run(get_heads);
	for (i = 0; i < 3; i++) {
		assert_int_equal(reply[i].status, i == 1 ? 304 : 200);
		assert_null(strstr(reply[i].head, "Content-Length"));
		assert_true(reply[i].whole);
	}
	assert_int_equal(f.filled, 0);
	assert_int_equal(f.complete, 3);
}

static void get_failing(void)
{
	reply[0] = raw_get(
		"GET /data/a?fail=1000000 HTTP/1.1\r\nHost: a\r\n\r\n", 0);
	reply[1] =
		raw_get("GET /data/a?fail=1000000&nolength&later HTTP/1.1\r\n"
			"Host: a\r\n\r\n",
			0);
	reply[2] = raw_get("GET /data/a?fail=1000000&nolength HTTP/1.0\r\n\r\n",
			   0);
}

static void a_failed_stream_never_looks_complete(void **)
{
	int i;

	run(get_failing);
	for (i = 0; i < 3; i++) {
		assert_true(reply[i].right);
		assert_false(reply[i].whole);
	}
	assert_int_equal(f.over, 3);
	assert_int_equal(f.complete, 0);
}

/* One reads a little and waits until the other has read all. */
static void get_slowly(void)
{
	FILE *slow = raw_request("GET /data/a HTTP/1.1\r\nHost: a\r\n\r\n");
	char line[256];

	if (!fgets(line, sizeof(line), slow))
		abort();
	reply[0] = raw_get(
		"GET /data/a?size=1048576 HTTP/1.1\r\nHost: a\r\n\r\n", 0);
	while (fgets(line, sizeof(line), slow) && strcmp(line, "\r\n") != 0)
		;
	reply[1] = (struct raw_reply){ .status = 200, .right = true };
	reply[1].whole = raw_read_body(slow, &reply[1], 0, LARGE);
	fclose(slow);
}

static void a_slow_client_does_not_block_others(void **)
{
	run(get_slowly);
	was_whole(&reply[0], 200, SMALL);
	was_whole(&reply[1], 200, LARGE);
	/* The slow client got only as much as the sockets can buffer. */
	assert_true(f.filled_first < LARGE / 2);
}

static void get_many(void)
{
	static FILE *c[400];
	unsigned i;

	reply[0] = (struct raw_reply){ .right = true };
	for (i = 0; i < ARRAY_SIZE(c); i++)
		c[i] = raw_request("GET /data/a?size=300000&later HTTP/1.1\r\n"
				   "Host: a\r\n\r\n");
	for (i = 0; i < ARRAY_SIZE(c); i++) {
		struct raw_reply r = raw_read_reply(c[i], 0, true);

		reply[0].len += r.len;
		reply[0].right &= r.right && r.whole;
		fclose(c[i]);
	}
}

static void hundreds_are_served_at_once(void **)
{
	run(get_many);
	assert_true(reply[0].right);
	assert_int_equal(reply[0].len, 400 * 300000);
	assert_int_equal(f.complete, 400);
}

/* ---- Uploads. ---- */

static void send_body(FILE *c, uint64_t len)
{
	uint64_t at, n;

	for (at = 0; at < len; at += n) {
		n = len - at < RAW_PERIOD ? len - at : RAW_PERIOD;
		raw_send(c, raw_pattern(at), n);
	}
}

static void send_chunks(FILE *c, uint64_t len)
{
	char line[32];
	uint64_t at, n;

	for (at = 0; at < len; at += n) {
		n = at % 7 ? 50021 : 13;
		n = len - at < n ? len - at : n;
		snprintf(line, sizeof(line), "%llx\r\n", (unsigned long long)n);
		raw_send_text(c, line);
		raw_send(c, raw_pattern(at), n);
		raw_send_text(c, "\r\n");
	}
	raw_send_text(c, "0\r\n\r\n");
}

/* All on one connection. */
static void put_large(void)
{
	FILE *c = raw_request("PUT /data/a?later HTTP/1.1\r\nHost: a\r\n"
			      "Content-Length: 67108864\r\n\r\n");

	send_body(c, LARGE);
	reply[0] = raw_read_reply(c, 0, true);
	raw_send_text(c, "PUT /data/a?later HTTP/1.1\r\nHost: a\r\n"
			 "Transfer-Encoding: chunked\r\n\r\n");
	send_chunks(c, LARGE);
	reply[1] = raw_read_reply(c, 0, true);
	raw_send_text(c, "PUT /data/a HTTP/1.1\r\nHost: a\r\n"
			 "Content-Length: 0\r\n\r\n");
	reply[2] = raw_read_reply(c, 0, true);
	fclose(c);
}

static void a_large_upload_needs_little_memory(void **)
{
	run(put_large);
	assert_string_equal(reply[0].start, "right 67108864");
	assert_string_equal(reply[1].start, "right 67108864");
	assert_string_equal(reply[2].start, "right 0");
	assert_int_equal(f.complete, 3);
	assert_true(f.peak - f.resident < MEMORY);
}

static void put_with_expect(void)
{
	FILE *c = raw_request("PUT /refused HTTP/1.1\r\nHost: a\r\n"
			      "Expect: 100-continue\r\n"
			      "Content-Length: 67108864\r\n\r\n");

	reply[0] = raw_read_reply(c, 0, true);
	fclose(c);
	c = raw_request(
		"PUT /data/a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\n"
		"Content-Length: 1048576\r\n\r\n");
	reply[1] = raw_read_reply(c, 0, false);
	send_body(c, SMALL);
	reply[2] = raw_read_reply(c, 0, true);
	fclose(c);
	/* Without Expect, the client gets the response after its body. */
	c = raw_request("PUT /refused HTTP/1.1\r\nHost: a\r\n"
			"Content-Length: 1048576\r\n\r\n");
	send_body(c, SMALL);
	reply[3] = raw_read_reply(c, 0, true);
	fclose(c);
}

static void expect_continue_is_answered_before_the_body(void **)
{
	run(put_with_expect);
	assert_int_equal(reply[0].status, 403);
	assert_string_equal(reply[0].start, "not you");
	assert_int_equal(reply[1].status, 100);
	assert_string_equal(reply[2].start, "right 1048576");
	assert_int_equal(reply[3].status, 403);
	assert_string_equal(reply[3].start, "not you");
}

/* ---- Disconnects and shutdown. ---- */

/* Disconnects during a download, a stalled download, an upload and a stalled
 * upload. */
static void disconnect_early(void)
{
	static const char *const requests[] = {
		"GET /data/a HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET /data/a?never HTTP/1.1\r\nHost: a\r\n\r\n",
		"PUT /data/a HTTP/1.1\r\nHost: a\r\n"
		"Content-Length: 1000\r\n\r\nabc",
		"PUT /data/a?never HTTP/1.1\r\nHost: a\r\n"
		"Content-Length: 1000\r\n\r\nabc",
	};
	char line[16];
	unsigned i;

	for (i = 0; i < ARRAY_SIZE(requests); i++) {
		FILE *c = raw_request(requests[i]);

		if (i < 2 && !fgets(line, sizeof(line), c))
			abort();
		fclose(c);
	}
}

static void a_disconnect_is_reported_once(void **)
{
	run(disconnect_early);
	assert_int_equal(f.over, 4);
	assert_int_equal(f.complete, 0);
}

static void stop(struct timer *t)
{
	if (f.live < 5) {
		loop_timer_start(f.loop, t, 10, stop);
		return;
	}
	http_stop(f.http);
	f.http = NULL;
	assert_int_equal(f.over, 5);
}

static void be_stopped(void)
{
	static const char *const requests[] = {
		"GET /data/a?size=99999999999 HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET /data/a?size=99999999999&nolength HTTP/1.0\r\n\r\n",
		"GET /data/a?never HTTP/1.1\r\nHost: a\r\n\r\n",
		"PUT /data/a HTTP/1.1\r\nHost: a\r\n"
		"Content-Length: 1000\r\n\r\nabc",
		"PUT /data/a?never HTTP/1.1\r\nHost: a\r\n"
		"Content-Length: 1000\r\n\r\nabc",
	};
	FILE *c[ARRAY_SIZE(requests)];
	unsigned i;

	reply[0] = (struct raw_reply){ .right = true };
	for (i = 0; i < ARRAY_SIZE(c); i++)
		c[i] = raw_request(requests[i]);
	for (i = 0; i < ARRAY_SIZE(c); i++) {
		struct raw_reply r = raw_read_reply(c[i], 0, true);

		reply[0].right &= r.right;
		reply[0].whole |= r.whole;
		fclose(c[i]);
	}
}

static void a_stop_ends_all_streams(void **)
{
	loop_timer_start(f.loop, &f.stop, 10, stop);
	run(be_stopped);
	assert_null(f.http);
	assert_true(reply[0].right);
	assert_false(reply[0].whole);
	assert_int_equal(f.complete, 0);
}

/* ---- Requests. ---- */

static void send_unusual_requests(void)
{
	reply[0] =
		raw_get("DELETE /see/a%20b%2Fc+d?prefix=x%26+y&uploads HTTP/1.1"
			"\r\nHost: a\r\nX-Amz-Date: now\r\n\r\n",
			0);
	reply[1] = raw_get("PUT /see/a HTTP/1.1\r\nHost: a\r\n\r\n", 0);
	reply[2] = raw_get("DELETE /see HTTP/1.1\r\nHost: a\r\n\r\n", 0);
	reply[3] = raw_get("PUT /data/a%00b HTTP/1.1\r\nHost: a\r\n\r\n", 0);
}

static void a_handler_sees_the_request(void **)
{
	run(send_unusual_requests);
	assert_string_equal(f.seen, "DELETE|/see/a b/c+d|/see/a%20b%2Fc+d|"
				    "prefix=x%26+y&uploads|x& y||NULL|now");
	assert_int_equal(reply[0].status, 204);
	assert_non_null(strstr(reply[0].head, "Cache-Control: max-age=5\r\n"));
	assert_null(strstr(reply[0].head, "no-store"));
	assert_null(strstr(reply[0].head, "Set-Cookie"));
	assert_null(strstr(reply[0].head, "X-Content-Type-Options"));
	assert_non_null(strstr(reply[0].head, "0001\r\n"));
	assert_int_equal(reply[1].status, 405);
	assert_non_null(strstr(reply[1].head, "Allow: DELETE, POST\r\n"));
	assert_int_equal(reply[2].status, 405);
	assert_non_null(strstr(reply[2].head, "Allow: GET, HEAD\r\n"));
	assert_int_equal(reply[3].status, 400);
	assert_int_equal(f.over, 0);
}

static void smuggle(void)
{
	reply[0] = raw_get(
		"PUT /data/a HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n"
		"Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		0);
	reply[1] = raw_get("PUT /data/a HTTP/1.1\r\nHost: a\r\n"
			   "Transfer-Encoding: chunked\r\n\r\n3\r\nabcd\r\n",
			   0);
}

/* The second request turns out to be malformed only within its body. */
static void a_malformed_upload_is_refused(void **)
{
	run(smuggle);
	assert_int_equal(reply[0].status, 400);
	assert_int_equal(reply[1].status, 400);
	assert_int_equal(f.over, 1);
	assert_int_equal(f.complete, 0);
}

TEST_MAIN(TEST_WITH(a_large_answer_needs_little_memory),
	  TEST_WITH(ranges_and_heads_come_from_a_handler),
	  TEST_WITH(a_bodiless_response_has_no_final_chunk),
	  TEST_WITH(a_failed_stream_never_looks_complete),
	  TEST_WITH(a_slow_client_does_not_block_others),
	  TEST_WITH(hundreds_are_served_at_once),
	  TEST_WITH(a_large_upload_needs_little_memory),
	  TEST_WITH(expect_continue_is_answered_before_the_body),
	  TEST_WITH(a_disconnect_is_reported_once),
	  TEST_WITH(a_stop_ends_all_streams),
	  TEST_WITH(a_handler_sees_the_request),
	  TEST_WITH(a_malformed_upload_is_refused))
