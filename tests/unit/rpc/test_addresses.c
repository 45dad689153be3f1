/* Servers with several addresses, and addresses that lead to the wrong server.
 * Over real TCP, on the loopback interface. */
#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/rpc_pair.h"
#include "rpc/method.h"
#include "rpc/socket.h"
#include "security/credential.h"

static struct fixture {
	struct rpc_pair pair; /* for its loop and key */
	struct server {
		struct rpc_server *rpc;
		char address[300];
		int calls;
	} servers[2];
	struct credential *foreign; /* of another cluster, or NULL */
	struct rpc_client *client;
	struct rpc_pending call;
	int done, code;
} f;

static int setup(void **)
{
	memset(&f, 0, sizeof(f));
	rpc_pair_init(&f.pair, PAIR_TCP);
	return 0;
}

static int teardown(void **)
{
	if (f.client)
		rpc_client_close(f.client);
	for (size_t i = 0; i < ARRAY_SIZE(f.servers); i++)
		if (f.servers[i].rpc)
			rpc_server_close(f.servers[i].rpc);
	rpc_pair_close(&f.pair);
	if (f.foreign)
		credential_free(f.foreign);
	return 0;
}

static void serve_open(void *role, struct rpc_call *call, const void *)
{
	((struct server *)role)->calls++;
	rpc_reply(call, &(struct open_reply){ 0 });
}

/* Listens on the server's `address` if that is set, or else on a free port. */
static struct server *start(int i, enum rpc_role role, uint64_t node,
			    struct credential *credential)
{
	static const rpc_handler handlers[] = { [WORKER_CALL_open] =
							serve_open };
	const struct rpc_identity me = { .role = role,
					 .key = f.pair.key,
					 .credential = credential,
					 .node = node };
	struct server *s = &f.servers[i];
	const struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
		.role = s,
	};

	s->rpc = rpc_server_new(f.pair.server_loop, &service, &me);
	assert_int_equal(
		rpc_server_listen(s->rpc,
				  s->address[0] ? s->address : "127.0.0.1:0",
				  s->address, NULL),
		0);
	return s;
}

static void connect_to(const char *first, const char *second,
		       enum rpc_role role, uint64_t node)
{
	const struct rpc_identity me = { .role = RPC_CLIENT,
					 .key = f.pair.key,
					 .credential = f.pair.credential };
	char list[700];

	snprintf(list, sizeof(list), "%s,%s", first, second);
	if (f.client)
		rpc_client_close(f.client);
	f.client = rpc_client_new(f.pair.client_loop, list, &me);
	rpc_client_expect(f.client, role, node);
}

static void on_done(struct rpc_pending *, int code, const void *)
{
	f.code = code;
	f.done++;
}

static int call(void)
{
	f.done = 0;
	rpc_call(f.client, RPC_WORKER_METHOD(open), &f.call,
		 &(struct open_request){ 0 }, on_done);
	rpc_pair_run(&f.pair, &f.done, 1);
	return f.code;
}

static void is_unavailable(const struct server *wrong, const char *words)
{
	assert_int_equal(call(), -ENXIO);
	assert_false(f.call.answered);
	assert_non_null(strstr(f.call.err.msg, words));
	assert_int_equal(wrong->calls, 0);
}

static void another_worker_gets_no_call(void **)
{
	const struct server *wrong = start(0, RPC_WORKER, 1, f.pair.credential);
	const struct server *right = start(1, RPC_WORKER, 2, f.pair.credential);

	connect_to(wrong->address, "", RPC_WORKER, 2);
	is_unavailable(wrong, "another worker has this address");
	connect_to(wrong->address, right->address, RPC_WORKER, 2);
	call(); /* may reach either, and teaches which is wrong */
	assert_int_equal(call(), 0);
	assert_int_equal(wrong->calls, 0);
}

/* A client opens its further lanes at the same time.  Here and in the next
 * test, the two servers stand for one worker on two networks. */
static void simultaneous_connections_use_the_first_address(void **)
{
	const struct server *first = start(0, RPC_WORKER, 1, f.pair.credential);
	const struct server *second =
		start(1, RPC_WORKER, 1, f.pair.credential);
	struct rpc_client *clients[4];
	struct rpc_pending calls[4] = { 0 };

	for (int i = 0; i < 4; i++) {
		connect_to(first->address, second->address, RPC_WORKER, 1);
		clients[i] = f.client;
		f.client = NULL;
		rpc_call(clients[i], RPC_WORKER_METHOD(open), &calls[i],
			 &(struct open_request){ 0 }, on_done);
	}
	rpc_pair_run(&f.pair, &f.done, 4);
	for (int i = 0; i < 4; i++)
		rpc_client_close(clients[i]);
	assert_int_equal(first->calls, 4);
}

/* Returns a socket that refuses connections, and reserves its port. */
static int refuse_at(char *address)
{
	const int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
	union ip_address ip = { .v4 = { .sin_family = AF_INET } };

	ip.v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	assert_int_equal(bind(fd, &ip.any, sizeof(ip.v4)), 0);
	ip = socket_local_ip(fd);
	socket_format_ip(&ip, address, SOCKET_IP_LEN);
	return fd;
}

static void an_address_that_has_refused_stays_first(void **)
{
	const struct server *first = &f.servers[0];
	const int fd = refuse_at(f.servers[0].address);
	const struct server *second =
		start(1, RPC_WORKER, 1, f.pair.credential);

	connect_to(first->address, second->address, RPC_WORKER, 1);
	assert_int_equal(call(), 0);
	start(0, RPC_WORKER, 1, f.pair.credential);
	close(fd);
	connect_to(first->address, second->address, RPC_WORKER, 1);
	assert_int_equal(call(), 0);
	assert_int_equal(first->calls, 1);
}

static void masters_and_workers_are_not_mistaken(void **)
{
	const struct server *master =
		start(0, RPC_MASTER, 1, f.pair.credential);
	const struct server *worker =
		start(1, RPC_WORKER, 1, f.pair.credential);

	connect_to(master->address, "", RPC_WORKER, 0);
	is_unavailable(master, "a master has this address, not a worker");
	connect_to(worker->address, "", RPC_MASTER, 0);
	is_unavailable(worker, "a worker has this address, not a master");
}

/* A wrong key ends a call for good, but another cluster's worker must not. */
static void a_foreign_worker_is_only_unavailable(void **)
{
	static const uint8_t other_key[32] = { 0xee };
	const struct server *s;

	assert_int_equal(
		credential_from_key(&f.foreign, other_key, NULL, NULL, NULL),
		0);
	s = start(0, RPC_WORKER, 1, f.foreign);
	connect_to(s->address, "", RPC_WORKER, 2);
	is_unavailable(s, "another worker has this address");
	connect_to(s->address, "", RPC_WORKER, 1);
	is_unavailable(s, "the cluster keys do not match");
}

static void an_advertised_host_gets_the_listen_port(void **)
{
	const char *const configured[] = { "nat", "[fd00::1]:5", NULL };
	const struct server *s = start(0, RPC_WORKER, 1, f.pair.credential);
	char list[RPC_ADDRESSES_LEN], expected[400];

	rpc_server_addresses(s->rpc, NULL, list);
	assert_string_equal(list, s->address);
	rpc_server_addresses(s->rpc, configured, list);
	snprintf(expected, sizeof(expected), "nat%s,[fd00::1]:5",
		 strrchr(s->address, ':'));
	assert_string_equal(list, expected);
}

static void on_answer(struct resolver_wait *)
{
	f.done++;
}

/* There are more names than threads.  They are literals, which need no DNS. */
static void a_resolver_is_freed_during_lookups(void **)
{
	struct resolver *r = resolver_new(f.pair.client_loop);
	struct resolver_wait waits[80];
	char name[32];

	for (int i = 0; i < 80; i++) {
		if (i == 40)
			rpc_pair_run(&f.pair, &f.done, 40);
		snprintf(name, sizeof(name), "127.0.0.%d", i);
		waits[i].answered = on_answer;
		list_init(&waits[i].link);
		assert_true(resolver_lookup(r, name, &waits[i])->pending);
	}
	assert_int_equal(resolver_lookup(r, "127.0.0.1", NULL)->n, 1);
	for (int i = 40; i < 80; i++)
		list_remove(&waits[i].link);
	resolver_free(r);
	rpc_pair_settle(&f.pair);
	assert_int_equal(f.done, 40);
}

TEST_MAIN(TEST_WITH(a_resolver_is_freed_during_lookups),
	  TEST_WITH(another_worker_gets_no_call),
	  TEST_WITH(simultaneous_connections_use_the_first_address),
	  TEST_WITH(an_address_that_has_refused_stays_first),
	  TEST_WITH(masters_and_workers_are_not_mistaken),
	  TEST_WITH(a_foreign_worker_is_only_unavailable),
	  TEST_WITH(an_advertised_host_gets_the_listen_port))
