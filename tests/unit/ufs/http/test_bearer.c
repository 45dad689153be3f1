/*
 * Tests how OAuth access tokens are fetched, shared between calls and renewed.
 */
#include "lib/test.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/http/bearer.h"

#define FIRST  "{\"access_token\":\"first\",\"expires_in\":3600}"
#define SECOND "{\"access_token\":\"second\",\"expires_in\":\"3600\"}"

struct caller {
	struct http_call call;
	struct bearer_use use;
	int rv;
};

static struct fixture {
	struct loop *loop;
	struct http_fake *server, *issuer;
	struct http_storage storage;
	struct bearer *bearer;
	struct caller callers[2];
	char url[64];
	unsigned running, steps;
	bool free_when_done;
} f;

static int make_question(void *, struct bearer_request *q, struct err *)
{
	text_addf(&q->url, "http://me:hush@127.0.0.1:%d/token?key=hush",
		  http_fake_port(f.issuer));
	bearer_add_param(q, "secret", "hush &");
	bearer_add_param(q, "traded", q->previous);
	q->more = q->step + 1 < f.steps;
	q->advice = "check it";
	return 0;
}

static void make(struct http_call *c)
{
	c->req.url = f.url;
	bearer_send(f.bearer, &container_of(c, struct caller, call)->use, c);
}

static void judge(struct http_call *c)
{
	err_set(&c->err, -EACCES, "refused");
	bearer_refused(f.bearer, &container_of(c, struct caller, call)->use, c);
}

static void on_done(struct http_call *c, int rv)
{
	container_of(c, struct caller, call)->rv = rv;
	if (--f.running)
		return;
	if (f.free_when_done) {
		bearer_free(f.bearer);
		f.bearer = NULL;
	}
	loop_uv_stop(f.loop);
}

static int setup(void **)
{
	static const struct http_call_ops ops = { .make = make,
						  .on_error = judge };
	struct http_config http = { .max_in_flight = 2,
				    .connect_timeout_ms = 30000,
				    .stall_s = 30 };
	size_t i;

	signal(SIGPIPE, SIG_IGN);
	http.loop = loop_uv_new();
	f = (struct fixture){ .loop = http.loop };
	f.server = http_fake_new(f.loop);
	f.issuer = http_fake_new(f.loop);
	http_storage_open(&f.storage, &http, "ufs", 3);
	f.bearer = bearer_new(&(struct bearer_config){ .loop = f.loop,
						       .make = make_question });
	for (i = 0; i < ARRAY_SIZE(f.callers); i++) {
		http_call_init(&f.callers[i].call, &f.storage, &ops);
		f.callers[i].call.done = on_done;
	}
	snprintf(f.url, sizeof(f.url), "http://127.0.0.1:%d/",
		 http_fake_port(f.server));
	return 0;
}

static int teardown(void **)
{
	http_call_close(&f.callers[0].call);
	http_call_close(&f.callers[1].call);
	bearer_free(f.bearer);
	http_storage_close(&f.storage);
	http_fake_free(f.server);
	http_fake_free(f.issuer);
	loop_uv_free(f.loop);
	return 0;
}

static void say(struct http_fake *who, int status, const char *body)
{
	char raw[512];

	snprintf(raw, sizeof(raw),
		 "HTTP/1.1 %d X\r\nContent-Length: %zu\r\n\r\n%s", status,
		 strlen(body), body);
	http_fake_answer(who, raw, false);
}

/* Makes `n` concurrent calls and returns the result of the first. */
static int call(unsigned n)
{
	for (f.running = 0; f.running < n; f.running++)
		http_call_start(&f.callers[f.running].call);
	loop_uv_run(f.loop);
	return f.callers[0].rv;
}

static bool got(const struct http_fake *who, const char *text)
{
	return strstr(http_fake_head(who), text) != NULL;
}

static void calls_share_one_token(void **)
{
	int i;

	say(f.issuer, 200, FIRST);
	for (i = 0; i < 3; i++)
		say(f.server, 200, "");
	assert_int_equal(call(2), 0);
	assert_int_equal(call(1), 0);
	assert_int_equal(http_fake_requests(f.issuer), 1);
	assert_true(got(f.issuer, "x-www-form-urlencoded"));
	assert_true(got(f.issuer, "\r\n\r\nsecret=hush%20%26"));
	assert_true(got(f.server, "Authorization: Bearer first\r\n"));
}

static void a_refused_token_is_renewed_once(void **)
{
	say(f.issuer, 200, FIRST);
	say(f.issuer, 200, SECOND);
	say(f.server, 401, "");
	say(f.server, 200, "");
	assert_int_equal(call(1), 0);
	assert_true(got(f.server, "Bearer second"));

	say(f.issuer, 200, FIRST);
	say(f.server, 401, "");
	say(f.server, 401, "");
	assert_int_equal(call(1), -EACCES);
	assert_int_equal(http_fake_requests(f.server), 4);
}

static void a_token_is_renewed_before_it_expires(void **)
{
	const uint64_t limit_ms = loop_now_ms(f.loop) + 60000;

	say(f.issuer, 200, "{\"access_token\":\"first\",\"expires_in\":\"1\"}");
	say(f.issuer, 200, SECOND);
	do {
		assert_true(loop_now_ms(f.loop) < limit_ms);
		say(f.server, 200, "");
		assert_int_equal(call(1), 0);
	} while (!got(f.server, "Bearer second"));
}

static void token_exchange_survives_a_transient_error(void **)
{
	f.steps = 2;
	say(f.issuer, 503, "");
	say(f.issuer, 200, FIRST);
	say(f.issuer, 200, SECOND);
	say(f.server, 200, "");
	assert_int_equal(call(1), 0);
	assert_true(got(f.issuer, "&traded=first"));
	assert_true(got(f.server, "Bearer second"));
}

static void a_refusal_shows_no_secret(void **)
{
	const char *why = f.callers[1].call.err.msg;

	f.free_when_done = true;
	say(f.issuer, 400,
	    "{\"error\":\"invalid_client\",\"error_description\":\"hush\"}");
	assert_int_equal(call(2), -EACCES);
	assert_non_null(strstr(why, "/token: 400 invalid_client; check it"));
	assert_null(strstr(why, "hush"));
}

static void an_invalid_token_is_not_sent(void **)
{
	static const char *const bad[] = {
		"",
		"[1]",
		"{\"access_token\":7}",
		"{\"access_token\":\"a\\r\\nX: y\"}",
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(bad); i++) {
		say(f.issuer, 200, bad[i]);
		assert_int_equal(call(1), -EACCES);
	}
	assert_int_equal(http_fake_requests(f.server), 0);
}

static void a_waiting_call_can_be_cancelled(void **)
{
	f.free_when_done = true;
	f.running = 1;
	http_call_start(&f.callers[0].call);
	bearer_cancel_wait(&f.callers[0].use);
	http_call_cancel(&f.callers[0].call);
	loop_uv_run(f.loop);
	assert_int_equal(f.callers[0].rv, -ECANCELED);
}

TEST_MAIN(TEST_WITH(calls_share_one_token),
	  TEST_WITH(a_refused_token_is_renewed_once),
	  TEST_WITH(a_token_is_renewed_before_it_expires),
	  TEST_WITH(token_exchange_survives_a_transient_error),
	  TEST_WITH(a_refusal_shows_no_secret),
	  TEST_WITH(an_invalid_token_is_not_sent),
	  TEST_WITH(a_waiting_call_can_be_cancelled))
