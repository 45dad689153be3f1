#include "lib/test.h"

#include <stdlib.h>

#include "csi/grpc/headers.h"
#include "csi/grpc/private.h"
#include "csi/grpc/session.h"
#include "csi/schema/csi.pb-c.h"
#include "lib/grpc_frames.h"
#include "lib/sim.h"

static struct {
	struct loop *loop;
	struct grpc_server *server;
	struct grpc_session *session;
	/* The calls that the handler has got.  A test clears those that it
	 * answers. */
	struct grpc_call *calls[GRPC_MAX_CALLS];
	const Csi__Pair *request; /* of the last one */
	unsigned served, cancelled;
	unsigned results[GRPC_UNAUTHENTICATED + 1];
	struct frames in, out;
} t;

static void on_cancel(void *)
{
	t.cancelled++;
}

static void hold(void *, struct grpc_call *call, const void *request)
{
	t.calls[t.served++] = call;
	t.request = request;
	grpc_on_cancel(call, on_cancel, NULL);
}

static void on_result(const char *, enum grpc_code code, const char *)
{
	t.results[code]++;
}

static void on_output(void *)
{
}

/* Delivers t.in, and leaves the server's output in t.out. */
static void exchange(void)
{
	const uint8_t *data;
	ssize_t n;

	/* A byte at a time, so that every field is split. */
	for (size_t i = 0; i < t.in.len; i++)
		assert_int_equal(
			grpc_session_receive(t.session, t.in.bytes + i, 1), 0);
	t.in.len = t.out.len = 0;
	sim_run(t.loop, 0);
	while ((n = grpc_session_output(t.session, &data)) > 0)
		frames_put(&t.out, data, (size_t)n);
	sim_run(t.loop, 0);
}

static void reconnect(void)
{
	if (t.session)
		grpc_session_free(t.session);
	t.session = grpc_session_new(t.server, on_output, NULL);
	frames_add_preface(&t.in);
	exchange();
}

static void start_call(unsigned stream, const char *timeout)
{
	frames_add_headers(&t.in, stream, "/s/Hold", timeout);
	frames_add_message(&t.in, stream, "\x0a\x01k\x12\x01v", 6);
	exchange();
}

static struct grpc_call *take_call(unsigned i)
{
	struct grpc_call *call = t.calls[i];

	t.calls[i] = NULL;
	return call;
}

static unsigned first_output_stream(void)
{
	assert_true(t.out.len >= 9);
	return t.out.bytes[8];
}

static int setup(void **)
{
	static const struct grpc_method methods[] = {
		{ "/s/Hold", &csi__pair__descriptor, hold }, { 0 }
	};

	memset(&t, 0, sizeof(t));
	t.loop = sim_new();
	t.server = grpc_server_new(t.loop, on_result);
	grpc_server_add(t.server, methods, NULL);
	reconnect();
	return 0;
}

static int teardown(void **)
{
	grpc_session_free(t.session);
	for (unsigned i = 0; i < t.served; i++)
		if (t.calls[i])
			grpc_reply(t.calls[i], NULL);
	grpc_server_free(t.server); /* asserts that nothing is left */
	sim_free(t.loop);
	return 0;
}

static void calls_are_answered_in_any_order(void **)
{
	start_call(1, NULL);
	start_call(3, NULL);
	assert_int_equal(t.served, 2);
	assert_string_equal(t.request->value, "v");
	assert_true(grpc_remaining_ms(t.calls[0]) == UINT64_MAX);

	grpc_reply(take_call(1), &t.request->base);
	exchange();
	assert_int_equal(first_output_stream(), 3);
	assert_non_null(memmem(t.out.bytes, t.out.len,
			       "\0\0\0\0\x06\x0a\x01k\x12\x01v", 11));
	assert_false(grpc_server_is_idle(t.server));

	grpc_fail(take_call(0), GRPC_NOT_FOUND, "no");
	exchange();
	assert_int_equal(first_output_stream(), 1);
	assert_int_equal(t.results[GRPC_OK], 1);
	assert_int_equal(t.results[GRPC_NOT_FOUND], 1);
	assert_true(grpc_server_is_idle(t.server));
}

static void a_deadline_cancels_the_call(void **)
{
	start_call(1, "2S");
	sim_run(t.loop, 1999);
	assert_int_equal(grpc_remaining_ms(t.calls[0]), 1);
	assert_false(grpc_is_cancelled(t.calls[0]));
	sim_run(t.loop, 2);
	exchange();
	assert_int_equal(first_output_stream(), 1);
	assert_int_equal(t.results[GRPC_DEADLINE_EXCEEDED], 1);
	assert_int_equal(t.cancelled, 1);
	assert_true(grpc_is_cancelled(t.calls[0]));
	assert_string_equal(t.request->key, "k");

	grpc_reply(take_call(0), NULL);
	exchange();
	assert_int_equal(t.out.len, 0);
	assert_int_equal(t.results[GRPC_OK], 0);
}

static void a_reset_or_a_disconnect_cancels_calls(void **)
{
	start_call(1, "1H");
	start_call(3, "1H");
	frames_add_reset(&t.in, 1);
	exchange();
	assert_int_equal(t.cancelled, 1);
	assert_true(grpc_is_cancelled(t.calls[0]));
	assert_false(grpc_is_cancelled(t.calls[1]));
	reconnect();
	assert_int_equal(t.cancelled, 2);
	assert_int_equal(t.results[GRPC_CANCELLED], 2);
}

static void a_call_that_is_reset_at_once_is_not_served(void **)
{
	frames_add_headers(&t.in, 1, "/s/Hold", NULL);
	frames_add_message(&t.in, 1, "", 0);
	frames_add_reset(&t.in, 1);
	exchange();
	assert_int_equal(t.served, 0);
	assert_true(grpc_server_is_idle(t.server));
}

static void bad_requests_fail_alone(void **)
{
	static const struct {
		const char *path, *timeout, *data;
		size_t len;
		enum grpc_code code;
	} rows[] = {
		{ "/s/Other", NULL, "\0\0\0\0\0", 5, GRPC_UNIMPLEMENTED },
		{ "/s/Hold", NULL, "\1\0\0\0\0", 5, GRPC_UNIMPLEMENTED },
		{ "/s/Hold", "soon", "\0\0\0\0\0", 5, GRPC_INTERNAL },
		{ "/s/Hold", NULL, "", 0, GRPC_INTERNAL },
		{ "/s/Hold", NULL, "\0\0\0\0\2x", 6, GRPC_INTERNAL },
		{ "/s/Hold", NULL, "\0\0\0\0\0\0\0\0\0\0", 10, GRPC_INTERNAL },
		{ "/s/Hold", NULL, "\0\0\0\0\2\x0a\x09", 7, GRPC_INTERNAL },
		{ "/s/Hold", NULL, "\0\0\x20\0\1", 5, GRPC_RESOURCE_EXHAUSTED },
		/* Unknown fields of each wire type, and a string with a NUL. */
		{ "/s/Hold", NULL,
		  "\0\0\0\0\x17"
		  "\x18\x80\1\x19zzzzzzzz\x1a\1z\x1dzzzz\x12\1\0",
		  28, GRPC_INVALID_ARGUMENT },
	};
	unsigned stream = 1;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++, stream += 2) {
		t.results[rows[i].code] = 0;
		frames_add_headers(&t.in, stream, rows[i].path,
				   rows[i].timeout);
		frames_add(&t.in, H2_DATA, H2_END_STREAM, stream, rows[i].data,
			   rows[i].len);
		exchange();
		assert_int_equal(t.results[rows[i].code], 1);
		assert_true(grpc_server_is_idle(t.server));
	}
	assert_int_equal(t.served, 0);
	start_call(stream, NULL);
	assert_int_equal(t.served, 1);
}

static void an_unknown_field_may_have_any_bytes(void **)
{
	frames_add_headers(&t.in, 1, "/s/Hold", NULL);
	frames_add_message(&t.in, 1, "\x1a\3\x12\1\0\x12\0", 7);
	exchange();
	assert_int_equal(t.served, 1);
}

static void streams_are_limited(void **)
{
	for (unsigned i = 0; i < GRPC_MAX_STREAMS + 1; i++)
		start_call(2 * i + 1, NULL);
	assert_int_equal(t.served, GRPC_MAX_STREAMS);
	assert_int_equal(t.out.bytes[3], H2_RST_STREAM);
}

static void cancelled_calls_count_until_answered(void **)
{
	for (unsigned i = 0; i < GRPC_MAX_CALLS + 1; i++) {
		start_call(1, NULL);
		reconnect();
	}
	assert_int_equal(t.served, GRPC_MAX_CALLS);
	assert_int_equal(t.results[GRPC_RESOURCE_EXHAUSTED], 1);
}

static void the_memory_of_requests_is_limited(void **)
{
	const unsigned fit = GRPC_MAX_TOTAL_BYTES / GRPC_MAX_REQUEST_BYTES;

	for (unsigned i = 0; i <= fit; i++) {
		assert_int_equal(t.results[GRPC_RESOURCE_EXHAUSTED], 0);
		frames_add_headers(&t.in, 2 * i + 1, "/s/Hold", NULL);
		frames_add(&t.in, H2_DATA, 0, 2 * i + 1, "\0\0\x20\0\0", 5);
		exchange();
	}
	assert_int_equal(t.results[GRPC_RESOURCE_EXHAUSTED], 1);
}

static void draining_refuses_only_new_calls(void **)
{
	start_call(1, NULL);
	grpc_server_drain(t.server);
	start_call(3, NULL);
	assert_int_equal(t.results[GRPC_UNAVAILABLE], 1);
	grpc_reply(take_call(0), NULL);
	exchange();
	assert_int_equal(t.results[GRPC_OK], 1);
	assert_true(grpc_server_is_idle(t.server));
}

static uint64_t timeout_ms(const char *text)
{
	uint64_t ms;

	return grpc_parse_timeout((const uint8_t *)text, strlen(text), &ms)
		       ? ms
		       : UINT64_MAX;
}

static void headers_have_grpcs_formats(void **)
{
	char *message = grpc_encode_message(" 5% of\n\xc3\xa4 ");

	assert_string_equal(message, "%205%25 of%0A%C3%A4%20");
	free(message);
	assert_int_equal(timeout_ms("99999999H"), 99999999ull * 3600000);
	assert_int_equal(timeout_ms("2M"), 120000);
	assert_int_equal(timeout_ms("7m"), 7);
	assert_int_equal(timeout_ms("1001u"), 2);
	assert_int_equal(timeout_ms("1n"), 1);
	assert_true(timeout_ms("123456789S") == UINT64_MAX);
	assert_true(timeout_ms("S") == UINT64_MAX);
	assert_true(timeout_ms("-1S") == UINT64_MAX);
	assert_true(timeout_ms("1s") == UINT64_MAX);
}

TEST_MAIN(TEST_WITH(calls_are_answered_in_any_order),
	  TEST_WITH(a_deadline_cancels_the_call),
	  TEST_WITH(a_reset_or_a_disconnect_cancels_calls),
	  TEST_WITH(a_call_that_is_reset_at_once_is_not_served),
	  TEST_WITH(bad_requests_fail_alone),
	  TEST_WITH(an_unknown_field_may_have_any_bytes),
	  TEST_WITH(streams_are_limited),
	  TEST_WITH(cancelled_calls_count_until_answered),
	  TEST_WITH(the_memory_of_requests_is_limited),
	  TEST_WITH(draining_refuses_only_new_calls),
	  TEST(headers_have_grpcs_formats))
