/*
 * Tests the retries, resumed ranges, redirects and cancellation of an HTTP call
 * to a storage, against a scripted server.
 */
#include "lib/test.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/memory/buffer.h"
#include "ufs/http/http_call.h"
#include "ufs/ufs_attempts.h"

/* A minimal storage driver, whose optional hooks each test may set. */

static struct fixture {
	struct loop *loop;
	struct http_fake *server;
	struct http_storage storage;
	struct http_call call;
	struct ufs_version version;
	struct timer later;
	char url[64], bytes[16];
	int made, adapted, done, rv;
	size_t field_len;
	int fields;
	const struct loop_ops *real_ops;
	uint64_t skipped_ms;
	bool is_unversioned;
	bool make_later, range_in_url, cancel_when_whole, wrong_once;
} f;

static void send_later(struct timer *)
{
	http_call_send(&f.call);
}

static void make(struct http_call *c)
{
	f.made++;
	c->req.url = f.url;
	c->unranged = f.range_in_url;
	http_call_add_conditions(c);
	if (f.make_later)
		loop_timer_start(f.loop, &f.later, 1, send_later);
	else
		http_call_send(c);
}

static void make_following(struct http_call *c)
{
	http_call_add(c, "Authorization", "ours");
	make(c);
}

static void follow(struct http_call *c)
{
	if (!http_call_follow(c))
		http_call_retry(c);
}

static bool adapt(struct http_call *)
{
	return f.adapted++ == 0;
}

static void whole(struct http_call *c)
{
	if (f.cancel_when_whole)
		http_call_cancel(c);
	if (f.wrong_once) {
		f.wrong_once = false;
		err_set(&c->err, -EIO, "wrong");
		http_call_refetch(c);
	} else {
		http_call_end(c, 0);
	}
}

static bool on_data(struct http_call *c, const void *data, size_t len)
{
	size_t at = (size_t)(c->from + c->received);

	assert_true(at + len < sizeof(f.bytes));
	memcpy(f.bytes + at, data, len);
	return true;
}

static void on_done(struct http_call *, int rv)
{
	f.done++;
	f.rv = rv;
	loop_uv_stop(f.loop);
}

static const struct http_call_ops plain = { .make = make };
static const struct http_call_ops able = { .make = make,
					   .adapt = adapt,
					   .whole = whole };
static const struct http_call_ops following = { .make = make_following,
						.on_error = follow };

static void init(const struct http_call_ops *ops)
{
	http_call_close(&f.call);
	http_call_init(&f.call, &f.storage, ops);
}

static int setup(void **)
{
	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){ .loop = loop_uv_new() };
	f.server = http_fake_new(f.loop);
	http_storage_open(&f.storage,
			  &(struct http_config){ .loop = f.loop,
						 .max_in_flight = 1,
						 .connect_timeout_ms = 30000,
						 .stall_s = 30 },
			  "ufs", 3);
	http_call_init(&f.call, &f.storage, &plain);
	list_init(&f.later.link);
	snprintf(f.url, sizeof(f.url), "http://127.0.0.1:%d/file?x=1",
		 http_fake_port(f.server));
	f.version = (struct ufs_version){ .len = 1, .bytes = "v" };
	return 0;
}

static int teardown(void **)
{
	http_call_close(&f.call);
	http_storage_close(&f.storage);
	http_fake_free(f.server);
	loop_uv_free(f.loop);
	return 0;
}

/* Reads the first ten bytes. */
static void start(void)
{
	memset(f.bytes, 0, sizeof(f.bytes));
	f.call.version = f.is_unversioned ? NULL : &f.version;
	f.call.ranged = true;
	f.call.from = 0;
	f.call.to = 9;
	f.call.on_data = on_data;
	f.call.done = on_done;
	f.done = 0;
	http_call_start(&f.call);
	assert_int_equal(f.done, 0);
}

static void run(int rv)
{
	loop_uv_run(f.loop);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.rv, rv);
}

static void answer(const char *raw)
{
	http_fake_answer(f.server, raw, true);
}

#define WHOLE                                                 \
	"HTTP/1.1 206 Partial\r\nContent-Length: 10\r\n"      \
	"Content-Range: bytes 0-9/100\r\nETag: \"v\"\r\n\r\n" \
	"0123456789"
#define HALF                                                  \
	"HTTP/1.1 206 Partial\r\nContent-Length: 10\r\n"      \
	"Content-Range: bytes 0-9/100\r\nETag: \"v\"\r\n\r\n" \
	"01234"
#define REST(etag)                                               \
	"HTTP/1.1 206 Partial\r\nContent-Length: 5\r\n"          \
	"Content-Range: bytes 5-9/100\r\nETag: " etag "\r\n\r\n" \
	"56789"

static void an_interrupted_range_is_resumed(void **)
{
	answer(HALF);
	answer(REST("\"v\""));
	start();
	run(0);
	assert_string_equal(f.bytes, "0123456789");
	assert_non_null(strstr(http_fake_head(f.server), "Range: bytes=5-9"));
	assert_non_null(strstr(http_fake_head(f.server), "If-Match: \"v\""));
}

static void a_range_is_not_resumed_with_another_version(void **)
{
	answer(HALF);
	answer(REST("\"w\""));
	start();
	run(ERR_CHANGED);
	assert_int_equal(f.made, 2);
}

static void without_a_version_all_is_fetched_again(void **)
{
	answer(HALF);
	answer(WHOLE);
	start();
	f.call.version = NULL;
	run(0);
	assert_string_equal(f.bytes, "0123456789");
	assert_non_null(strstr(http_fake_head(f.server), "Range: bytes=0-9"));
}

static void an_unranged_body_is_fetched_again(void **)
{
	static const char head[] = "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n"
				   "ETag: \"v\"\r\n\r\n";
	char raw[128];

	snprintf(raw, sizeof(raw), "%s01234", head);
	answer(raw);
	snprintf(raw, sizeof(raw), "%s0123456789", head);
	answer(raw);
	start();
	f.call.ranged = false;
	run(0);
	assert_string_equal(f.bytes, "0123456789");
}

static void statuses_map_to_codes_and_retries(void **)
{
	static const struct {
		const char *answer;
		int rv, made;
	} table[] = {
		{ "HTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n", -ENOENT, 1 },
		{ "HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n", -EACCES, 1 },
		{ "HTTP/1.1 412 No\r\nContent-Length: 0\r\n\r\n", ERR_CHANGED,
		  1 },
		{ "HTTP/1.1 400 No\r\nContent-Length: 0\r\n\r\n", -EIO, 1 },
		{ "HTTP/1.1 501 No\r\nContent-Length: 0\r\n\r\n", -EIO, 1 },
		{ "HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n", 0, 2 },
		{ "HTTP/1.1 429 No\r\nContent-Length: 0\r\n\r\n", 0, 2 },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(table); i++) {
		f.made = 0;
		answer(table[i].answer);
		if (!table[i].rv)
			answer(WHOLE);
		start();
		run(table[i].rv);
		assert_int_equal(f.made, table[i].made);
	}
}

static void a_permanent_error_is_not_retried(void **)
{
	int i;

	for (i = 0; i < 3; i++)
		answer("HTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n");
	start();
	run(-EIO);
	assert_string_equal(f.call.err.msg, "500 (3 attempts)");
}

static void a_driver_may_adapt_its_request(void **)
{
	static const char other[] = "HTTP/1.1 200 OK\r\nContent-Length: 20\r\n"
				    "ETag: \"v\"\r\n\r\n01234567890123456789";

	init(&able);
	answer(other);
	answer(WHOLE);
	start();
	run(0);
	assert_int_equal(f.made, 2);
	answer(other); /* there is no third way to ask */
	start();
	run(-EIO);
}

static void redirect(const char *to)
{
	struct text raw = { 0 };

	text_addf(&raw,
		  "HTTP/1.1 307 There\r\nContent-Length: 0\r\n"
		  "Connection: close\r\nLocation: %s\r\n\r\n",
		  to);
	answer(raw.at);
	text_close(&raw);
}

static void a_storage_may_follow_redirects(void **)
{
	init(&following);
	redirect("there%2F?y=%2B");
	answer(WHOLE);
	start();
	run(0);
	assert_string_equal(f.bytes, "0123456789");
	assert_non_null(
		strstr(http_fake_head(f.server), "GET /there%2F?y=%2B "));
	assert_non_null(strstr(http_fake_head(f.server), "Authorization"));
}

static void redirects_drop_credentials_and_retries_restart(void **)
{
	struct http_fake *other = http_fake_new(f.loop);
	char url[64];

	init(&following);
	snprintf(url, sizeof(url), "http://127.0.0.1:%d/there",
		 http_fake_port(other));
	redirect(url);
	http_fake_answer(other, HALF, true);
	answer(REST("\"v\""));
	start();
	run(0);
	assert_string_equal(f.bytes, "0123456789");
	assert_null(strstr(http_fake_head(other), "Authorization"));
	assert_non_null(strstr(http_fake_head(f.server), "Authorization"));
	http_fake_free(other);
}

static void bad_redirects_end_the_call(void **)
{
	int i;

	init(&following);
	for (i = 0; i < 11; i++)
		redirect("/file");
	start();
	run(-EIO);
	assert_non_null(strstr(f.call.err.msg, "too many times"));
	redirect("other://127.0.0.1/");
	start();
	run(-EIO);
	assert_non_null(strstr(f.call.err.msg, "not http://"));
}

static void keep_length(struct http_req *, const char *, const char *value)
{
	f.field_len = strlen(value);
}

static void make_propfind(struct http_call *c)
{
	c->req.on_field = keep_length;
	if (!f.made) {
		c->req.method = "PROPFIND";
		c->req.body = "<a/>";
		c->req.body_len = 4;
	}
	make(c);
}

static void other_methods_and_long_fields_pass(void **)
{
	static const struct http_call_ops ops = { .make = make_propfind };
	char raw[6000];

	init(&ops);
	snprintf(
		raw, sizeof(raw),
		"HTTP/1.1 500 No\r\nContent-Length: 0\r\nLong: %05000d\r\n\r\n",
		0);
	answer(raw);
	answer(WHOLE);
	start();
	run(0);
	assert_int_equal(f.field_len, 5000);
	assert_non_null(strstr(http_fake_all(f.server), "PROPFIND /file"));
	assert_non_null(strstr(http_fake_all(f.server), "<a/>"));
	assert_non_null(strstr(http_fake_head(f.server), "GET /file"));
	assert_null(strstr(http_fake_head(f.server), "<a/>"));
}

static void behind_the_end_is_nothing_if_a_head_says_so(void **)
{
	static const char refused[] = "HTTP/1.1 416 No\r\n"
				      "Content-Length: 0\r\n\r\n";
	static const struct {
		const char *answer;
		int rv;
	} table[] = {
		{ "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n"
		  "ETag: \"v\"\r\n\r\n",
		  0 },
		{ "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n"
		  "ETag: \"v\"\r\n\r\n",
		  -EIO },
		{ "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n"
		  "ETag: \"w\"\r\n\r\n",
		  ERR_CHANGED },
		{ "HTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n", -ENOENT },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(table); i++) {
		answer(refused);
		answer(table[i].answer);
		f.call.head = false;
		start();
		run(table[i].rv);
		assert_int_equal(strncmp(http_fake_head(f.server), "HEAD ", 5),
				 0);
		assert_null(strstr(http_fake_head(f.server), "Range:"));
	}
}

static void wrong_bytes_are_all_fetched_again(void **)
{
	init(&able);
	f.wrong_once = true;
	answer(HALF);
	answer(REST("\"v\""));
	answer(WHOLE);
	start();
	run(0);
	assert_int_equal(f.made, 3);
	assert_non_null(strstr(http_fake_head(f.server), "Range: bytes=0-9"));
}

static void a_request_may_be_made_later(void **)
{
	f.make_later = true;
	answer(WHOLE);
	start();
	run(0);
}

static void a_range_may_be_in_the_url(void **)
{
	f.range_in_url = true;
	answer("HTTP/1.1 200 OK\r\nContent-Length: 10\r\nETag: \"v\"\r\n\r\n"
	       "01234");
	answer("HTTP/1.1 200 OK\r\nContent-Length: 5\r\nETag: \"v\"\r\n\r\n"
	       "56789");
	start();
	run(0);
	assert_string_equal(f.bytes, "0123456789");
	assert_null(strstr(http_fake_head(f.server), "Range:"));
	answer("HTTP/1.1 200 OK\r\nContent-Length: 9\r\nETag: \"v\"\r\n\r\n"
	       "012345678");
	start();
	run(-EIO);
	assert_string_equal(f.call.err.msg,
			    "the response has 9 bytes, expected 10");
}

static void a_call_ends_once_when_it_is_cancelled(void **)
{
	start(); /* no response is queued */
	http_call_cancel(&f.call);
	http_call_cancel(&f.call);
	run(-ECANCELED);

	init(&able);
	f.cancel_when_whole = true;
	answer(WHOLE);
	start();
	run(-ECANCELED);

	init(&plain);
	answer("HTTP/1.1 503 No\r\nRetry-After: 30\r\nContent-Length: 0\r\n"
	       "\r\n");
	start();
	while (f.call.sent)
		loop_uv_run_once(f.loop);
	http_call_cancel(&f.call);
	run(-ECANCELED);
}

/* ---- waiting ---- */

#define FAILURE(status)    \
	"HTTP/1.1 " status \
	" No\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"

static uint64_t skipping_now_ms(const struct loop *l)
{
	return f.real_ops->now_ms(l) + f.skipped_ms;
}

static uint64_t skipping_clock_us(const struct loop *l)
{
	return f.real_ops->clock_us(l) + 1000 * f.skipped_ms;
}

static void skipping_wake_at(struct loop *l, uint64_t at_ms)
{
	f.real_ops->wake_at(l, at_ms > f.skipped_ms ? at_ms - f.skipped_ms : 0);
}

/* Moves the loop's clock forward.  The sockets stay real. */
static void skip_ms(uint64_t ms)
{
	static struct loop_ops ops;

	if (!f.real_ops) {
		f.real_ops = f.loop->ops;
		ops = (struct loop_ops){ skipping_now_ms, skipping_clock_us,
					 f.real_ops->wake, skipping_wake_at };
		f.loop->ops = &ops;
	}
	f.skipped_ms += ms;
	mutex_lock(&f.loop->mutex);
	ops.wake(f.loop);
	mutex_unlock(&f.loop->mutex);
}

/* Fails every attempt, and returns the seconds until the call gives up.  The
 * storage seems to serve another request during each attempt. */
static uint64_t seconds_until_failure(const char *failure,
				      bool others_are_refused)
{
	uint64_t began_ms;

	answer(WHOLE);
	start();
	run(0);
	began_ms = loop_now_ms(f.loop);
	f.made = 0;
	start();
	while (!f.done) {
		f.call.refusals->served = 0;
		if (others_are_refused)
			f.storage.throttles_until_ms = UINT64_MAX;
		if (http_fake_waiting(f.server))
			answer(failure);
		if (!f.call.sent)
			skip_ms(100);
		loop_uv_run_once(f.loop);
	}
	assert_int_equal(f.rv, -EIO);
	return (loop_now_ms(f.loop) - began_ms) / 1000;
}

static void throttling_is_excused_for_ten_minutes(void **)
{
	assert_in_range(seconds_until_failure(FAILURE("503"), true), 600, 640);
	f.storage.retry_ms = 120000;
	assert_in_range(seconds_until_failure(FAILURE("503"), true), 600, 640);
}

static void one_refused_key_is_not_throttling(void **)
{
	seconds_until_failure(FAILURE("503"), false);
	assert_int_equal(f.made, HTTP_SUSPECT_REFUSALS + f.storage.attempts);
	f.storage.retry_ms = 120000;
	assert_in_range(seconds_until_failure(FAILURE("503"), false), 120, 160);
}

static void a_request_that_is_refused_and_then_served_shows_throttling(void **)
{
	answer(FAILURE("500"));
	answer(WHOLE);
	start();
	run(0);
	assert_int_equal(f.storage.throttles_until_ms, 0);
	answer(FAILURE("503"));
	answer(WHOLE);
	start();
	run(0);
	assert_true(f.storage.throttles_until_ms > loop_now_ms(f.loop));
}

static void make_delete(struct http_call *c)
{
	c->req.method = "DELETE";
	make(c);
}

static void only_reads_wait_for_the_retry_time(void **)
{
	static const struct http_call_ops deleting = { .make = make_delete };

	f.storage.retry_ms = 120000;
	assert_in_range(seconds_until_failure(FAILURE("500"), true), 120, 160);
	assert_in_range(seconds_until_failure("", false), 120, 160);
	seconds_until_failure(FAILURE("400"), false);
	assert_int_equal(f.made, 1);

	f.call.max_attempts = UFS_ATTEMPTS_USUAL;
	seconds_until_failure(FAILURE("500"), false);
	assert_int_equal(f.made, f.storage.attempts);
	init(&deleting);
	seconds_until_failure(FAILURE("500"), false);
	assert_int_equal(f.made, f.storage.attempts);
}

static void bytes_that_come_again_do_not_extend_the_retry_time(void **)
{
	f.storage.retry_ms = 120000;
	f.is_unversioned = true;
	assert_in_range(seconds_until_failure(HALF, false), 120, 160);
}

/* ---- hedging ---- */

static void hedging(const struct http_call_ops *ops)
{
	http_storage_close(&f.storage);
	http_storage_open(&f.storage,
			  &(struct http_config){ .loop = f.loop,
						 .max_in_flight = 2,
						 .connect_timeout_ms = 300000,
						 .stall_s = 300,
						 .hedges = true },
			  "ufs", 3);
	init(ops);
}

/* The first request gets `part` and then nothing.  Returns when its hedge waits
 * for an answer. */
static void stall_until_hedged(const char *part)
{
	const unsigned before = http_fake_requests(f.server);
	const char *body = strstr(part, "\r\n\r\n");

	http_fake_answer(f.server, part, false);
	start();
	while (http_fake_requests(f.server) == before ||
	       (part[0] && !f.call.req.answer.status) ||
	       (body && f.call.race.first.received < strlen(body + 4)))
		loop_uv_run_once(f.loop);
	while (!f.call.race.hedged) {
		skip_ms(100);
		loop_uv_run_once(f.loop);
	}
	while (!http_fake_waiting(f.server))
		loop_uv_run_once(f.loop);
	assert_int_equal(http_fake_requests(f.server), before + 2);
}

static void assert_hedge_loses(const char *raw)
{
	answer(raw);
	do
		loop_uv_run_once(f.loop);
	while (f.storage.hedger.policy.running);
	assert_false(f.call.race.is_decided);
	http_call_cancel(&f.call);
	run(-ECANCELED);
}

static void count_field(struct http_req *, const char *name, const char *)
{
	f.fields += strcmp(name, "Own") == 0;
}

#define PLAIN(body) \
	"HTTP/1.1 200 OK\r\nOwn: 1\r\nContent-Length: 10\r\n\r\n" body

static void a_hedge_replaces_or_continues_a_response(void **)
{
	static const char *const parts[] = { "",
					     "HTTP/1.1 200 OK\r\nOwn: 1\r\n",
					     PLAIN(""), PLAIN("01234") };

	f.is_unversioned = true;
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		hedging(&plain);
		f.call.req.on_field = count_field;
		f.fields = f.made = 0;
		stall_until_hedged(parts[i]);
		answer(PLAIN("0123456789"));
		run(0);
		assert_string_equal(f.bytes, "0123456789");
		assert_int_equal(f.fields, 1);
		assert_int_equal(f.made, 1);
	}
}

static void a_hedge_never_continues_other_bytes(void **)
{
	hedging(&plain);
	stall_until_hedged(HALF);
	assert_hedge_loses("HTTP/1.1 206 Partial\r\nContent-Length: 10\r\n"
			   "Content-Range: bytes 0-9/100\r\nETag: \"w\"\r\n\r\n"
			   "01234fghij");
	f.is_unversioned = true;
	stall_until_hedged(PLAIN("01234"));
	assert_hedge_loses(PLAIN("abcdefghij"));
	assert_string_equal(f.bytes, "01234");
}

/* The driver for Google does this. */
static int replace_etag(struct http_call *c)
{
	strcpy(c->req.answer.etag, "7");
	return 0;
}

#define GENERATION(n, body)                                       \
	"HTTP/1.1 200 OK\r\nGeneration: " n "\r\nETag: \"e\"\r\n" \
	"Content-Length: 10\r\n\r\n" body

static void a_hedge_continues_a_version_that_is_no_etag(void **)
{
	static const struct http_call_ops ops = { .make = make,
						  .check = replace_etag };

	for (int unversioned = 0; unversioned < 2; unversioned++) {
		f.is_unversioned = unversioned;
		hedging(&ops);
		f.call.req.on_field = count_field;
		f.call.version_field = "generation";
		stall_until_hedged(GENERATION("7", "01234"));
		assert_hedge_loses(GENERATION("8", "01234fghij"));
		stall_until_hedged(GENERATION("7", "01234"));
		answer(GENERATION("7", "0123456789"));
		run(0);
		assert_string_equal(f.bytes, "0123456789");
		assert_string_equal(f.call.req.answer.etag, "7");
	}
}

static void a_listing_comes_whole_from_the_winner(void **)
{
	hedging(&plain);
	f.is_unversioned = f.call.listing = true;
	stall_until_hedged(PLAIN("01234"));
	answer(PLAIN("abcdefghij"));
	run(0);
	assert_string_equal(f.bytes, "abcdefghij");
}

static void a_hedge_that_fails_does_not_win(void **)
{
	static const char *const failures[] = { FAILURE("500"), FAILURE("503"),
						FAILURE("403"), FAILURE("404"),
						HALF };

	for (size_t i = 0; i < ARRAY_SIZE(failures); i++) {
		hedging(&plain);
		stall_until_hedged("");
		assert_hedge_loses(failures[i]);
	}
}

static void a_hedge_needs_memory_for_buffers(void **)
{
	const size_t all = 64 << 20;

	hedging(&plain);
	stall_until_hedged("");
	answer(WHOLE);
	run(0);
	assert_true(buffer_reserve(all));
	stall_until_hedged("");
	assert_hedge_loses(WHOLE);
	buffer_unreserve(all);
}

static void the_response_to_a_hedge_is_checked(void **)
{
	hedging(&plain);
	stall_until_hedged("");
	answer(PLAIN("abcdefghij"));
	run(ERR_CHANGED);
	assert_string_equal(f.bytes, "");
}

static void a_hedge_may_be_redirected_or_cancelled(void **)
{
	hedging(&following);
	stall_until_hedged("");
	redirect("/there");
	answer(WHOLE);
	run(0);
	assert_non_null(strstr(http_fake_head(f.server), "GET /there "));
	stall_until_hedged("");
	http_call_cancel(&f.call);
	run(-ECANCELED);
}

TEST_MAIN(TEST_WITH(an_interrupted_range_is_resumed),
	  TEST_WITH(a_range_is_not_resumed_with_another_version),
	  TEST_WITH(without_a_version_all_is_fetched_again),
	  TEST_WITH(an_unranged_body_is_fetched_again),
	  TEST_WITH(statuses_map_to_codes_and_retries),
	  TEST_WITH(throttling_is_excused_for_ten_minutes),
	  TEST_WITH(one_refused_key_is_not_throttling),
	  TEST_WITH(a_request_that_is_refused_and_then_served_shows_throttling),
	  TEST_WITH(only_reads_wait_for_the_retry_time),
	  TEST_WITH(bytes_that_come_again_do_not_extend_the_retry_time),
	  TEST_WITH(a_hedge_replaces_or_continues_a_response),
	  TEST_WITH(a_hedge_never_continues_other_bytes),
	  TEST_WITH(a_hedge_continues_a_version_that_is_no_etag),
	  TEST_WITH(a_listing_comes_whole_from_the_winner),
	  TEST_WITH(a_hedge_that_fails_does_not_win),
	  TEST_WITH(a_hedge_needs_memory_for_buffers),
	  TEST_WITH(the_response_to_a_hedge_is_checked),
	  TEST_WITH(a_hedge_may_be_redirected_or_cancelled),
	  TEST_WITH(a_permanent_error_is_not_retried),
	  TEST_WITH(a_driver_may_adapt_its_request),
	  TEST_WITH(a_storage_may_follow_redirects),
	  TEST_WITH(redirects_drop_credentials_and_retries_restart),
	  TEST_WITH(bad_redirects_end_the_call),
	  TEST_WITH(other_methods_and_long_fields_pass),
	  TEST_WITH(behind_the_end_is_nothing_if_a_head_says_so),
	  TEST_WITH(wrong_bytes_are_all_fetched_again),
	  TEST_WITH(a_request_may_be_made_later),
	  TEST_WITH(a_range_may_be_in_the_url),
	  TEST_WITH(a_call_ends_once_when_it_is_cancelled))
