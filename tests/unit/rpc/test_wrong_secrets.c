/* Tests the throttling of wrong keys in a server's handshakes. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "lib/rpc_pair.h"
#include "runtime/secrets/throttle.h"
#include "security/credential.h"

enum { RIGHT = 5, WRONG = 6, CROWD = 100, TRIES = 5000 };

static struct fixture {
	struct rpc_pair pair;
	struct rpc_pending calls[CROWD];
	int done, code;
	unsigned checked; /* attempts that were not told to retry */
} f;

static void serve_leader(void *, struct rpc_call *call, const void *)
{
	rpc_reply(call, &(struct leader_reply){ 0 });
}

static enum credential_psk_kind find_psk(void *, const char *name,
					 uint8_t psk[SECRET_KEY_LEN],
					 struct principal *p, msgpack_zone *,
					 struct err *)
{
	memset(psk, RIGHT, SECRET_KEY_LEN);
	*p = (struct principal){ .role = PRINCIPAL_ENROLLING };
	if (strcmp(name, "strong") == 0)
		return CREDENTIAL_PSK_STRONG;
	return strncmp(name, "unknown", strlen("unknown")) != 0
		       ? CREDENTIAL_PSK_WEAK
		       : CREDENTIAL_PSK_UNKNOWN;
}

static int setup(void **state)
{
	static const rpc_handler handlers[] = { [MASTER_CALL_leader] =
							serve_leader };
	const struct rpc_service service = {
		.name = "master",
		.methods = rpc_master_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
	};

	memset(&f, 0, sizeof(f));
	rpc_pair_init(&f.pair, PAIR_KIND(state));
	credential_accept_psk(f.pair.credential, find_psk, NULL);
	rpc_pair_start(&f.pair, &service);
	return 0;
}

static int teardown(void **)
{
	rpc_pair_close(&f.pair);
	return 0;
}

static void on_done(struct rpc_pending *, int code, const void *)
{
	f.code = code;
	f.checked += code != -EAGAIN;
	f.done++;
}

/* Connects `n` clients at once, and returns the result of the last. */
static int connect_as(const struct rpc_identity *me, int n)
{
	struct rpc_client *clients[CROWD];

	f.done = 0;
	for (int i = 0; i < n; i++) {
		clients[i] =
			rpc_client_new(f.pair.client_loop, f.pair.address, me);
		f.calls[i] = (struct rpc_pending){ .fd = -1 };
		rpc_call(clients[i], RPC_MASTER_METHOD(leader), &f.calls[i],
			 &(struct leader_request){ 0 }, on_done);
	}
	rpc_pair_run(&f.pair, &f.done, n);
	for (int i = 0; i < n; i++)
		rpc_client_close(clients[i]);
	return f.code;
}

static int connect_by_psk(const char *name, uint8_t byte, int n)
{
	struct rpc_identity me = { .role = RPC_CLIENT };
	uint8_t psk[SECRET_KEY_LEN];
	int code;

	memset(psk, byte, sizeof(psk));
	me.credential = credential_from_psk(name, psk);
	code = connect_as(&me, n);
	rpc_pair_settle(&f.pair);
	credential_free(me.credential);
	return code;
}

static uint64_t now_ms(void)
{
	return loop_now_ms(f.pair.client_loop);
}

/* The number of failures that a budget has allowed since `start_ms`. */
static uint64_t allowed_since(uint64_t start_ms)
{
	return THROTTLE_ACCOUNT_BURST + 1 +
	       (now_ms() - start_ms) / THROTTLE_ACCOUNT_INTERVAL_MS;
}

static void parallel_guesses_share_one_budget(void **)
{
	const uint64_t start_ms = now_ms();

	connect_by_psk("ann", WRONG, CROWD);
	assert_in_range(f.checked, THROTTLE_ACCOUNT_BURST,
			allowed_since(start_ms));
	assert_int_equal(connect_by_psk("bob", RIGHT, 1), 0);
	assert_int_equal(connect_as(&f.pair.client_me, 1), 0);
}

static void a_throttled_client_is_told_to_retry(void **)
{
	int code = -EACCES;

	for (int i = 0; i < TRIES && code == -EACCES; i++)
		code = connect_by_psk("ann", WRONG, 1);
	assert_int_equal(code, -EAGAIN);
	assert_non_null(strstr(f.calls[0].err.msg, "too many wrong secrets"));
	while (code == -EAGAIN)
		code = connect_by_psk("ann", RIGHT, 1);
	assert_int_equal(code, 0);
}

static void unknown_names_do_not_lock_out_a_known_one(void **)
{
	char name[32];
	int i = 0;

	assert_int_equal(connect_by_psk("bob", RIGHT, 1), 0);
	do {
		assert_true(i < TRIES);
		snprintf(name, sizeof(name), "unknown%d", i++);
	} while (connect_by_psk(name, WRONG, 10) == -EACCES);
	assert_int_equal(f.code, -EAGAIN);
	assert_int_equal(connect_by_psk("bob", RIGHT, 1), 0);
	assert_int_equal(connect_by_psk("ann", RIGHT, 1), 0);
}

static void a_strong_key_is_never_locked_out(void **)
{
	assert_int_equal(connect_by_psk("strong", WRONG, CROWD), -EACCES);
	assert_int_equal(connect_by_psk("strong", RIGHT, 1), 0);
}

static void right_keys_are_never_throttled(void **)
{
	assert_int_equal(connect_by_psk("ann", RIGHT, CROWD), 0);
	assert_int_equal(f.checked, CROWD);
}

/* A client with another cluster's key would refuse the server and leave.  This
 * one trusts the server, so it waits for the verdict on its own certificate. */
static int connect_with_foreign_certificate(void)
{
	static const uint8_t key[SECRET_KEY_LEN] = "of another cluster";
	const struct principal p = { .role = PRINCIPAL_CLIENT,
				     .name = { "host", 4 },
				     .token = 1 };
	struct rpc_identity me = { .role = RPC_CLIENT,
				   .credential = credential_new() };
	struct enroll_reply reply = { .now_ms = (uint64_t)time(NULL) * 1000,
				      .trust.version = 1 };
	uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN];
	msgpack_zone *zone = msgpack_zone_new(1024);
	struct credential *foreign;
	int code;

	assert_int_equal(credential_from_key(&foreign, key, NULL, NULL, NULL),
			 0);
	credential_public_key(me.credential, public_key);
	credential_describe_trust(f.pair.credential, zone, &reply.trust);
	assert_int_equal(credential_issue(foreign, &p,
					  (schema_bytes){ public_key,
							  sizeof(public_key) },
					  3600000, zone, &reply.chain, NULL),
			 0);
	assert_int_equal(credential_install(me.credential, &reply, NULL), 0);
	code = connect_as(&me, 1);
	rpc_pair_settle(&f.pair);
	credential_free(me.credential);
	credential_free(foreign);
	msgpack_zone_free(zone);
	return code;
}

static void wrong_cluster_keys_are_refused_slowly(void **)
{
	const uint64_t start_ms = now_ms(), tries = THROTTLE_ACCOUNT_BURST + 2;

	for (uint64_t i = 0; i < tries; i++)
		assert_int_equal(connect_with_foreign_certificate(), -EACCES);
	assert_true(tries <= allowed_since(start_ms));
	assert_int_equal(connect_as(&f.pair.client_me, 1), 0);
}

#define TLS(fn) PAIR_TEST(fn, PAIR_TCP, "(tcp)")
TEST_MAIN(TLS(parallel_guesses_share_one_budget),
	  TLS(a_throttled_client_is_told_to_retry),
	  TLS(unknown_names_do_not_lock_out_a_known_one),
	  TLS(a_strong_key_is_never_locked_out),
	  TLS(right_keys_are_never_throttled),
	  TLS(wrong_cluster_keys_are_refused_slowly))
