/*
 * reconnect: opens many TLS connections to a master at once, as its clients do
 * after a failover, for the benchmark `tls`.
 *
 *	reconnect MASTER KEY-FILE CONNECTIONS
 *
 * Each connection makes one call.  One more connection is opened beforehand and
 * makes a call every millisecond, on a thread of its own, to show whether the
 * master stalls.  Prints one JSON object, with the longest of those calls.
 */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/resource.h>

#include "base/mem.h"
#include "bench.h"
#include "rpc/client.h"
#include "rpc/method.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "security/credential.h"

#define LOOPS 4 /* so that together they outrun the master */

/* A loop and its calls. */
struct caller {
	struct loop *loop;
	pthread_t thread;
	size_t waiting;
};

struct call {
	struct rpc_pending pending;
	struct caller *caller;
};

static uint8_t key[SECRET_KEY_LEN];
static struct rpc_identity identity = { .role = RPC_CLIENT, .key = key };
static const char *master;
static size_t connections;
static atomic_uint running = LOOPS;

[[noreturn]] static void die(const char *why)
{
	fprintf(stderr, "reconnect: %s\n", why);
	exit(1);
}

static void on_reply(struct rpc_pending *p, int code, const void *)
{
	struct caller *c = container_of(p, struct call, pending)->caller;

	if (code)
		die(p->err.msg);
	if (--c->waiting == 0)
		loop_uv_stop(c->loop);
}

static void ask(struct caller *c, struct rpc_client *client, struct call *call)
{
	call->caller = c;
	c->waiting++;
	rpc_call(client, RPC_MASTER_METHOD(quorum), &call->pending,
		 &(struct quorum_request){ 0 }, on_reply);
}

static void caller_init(struct caller *c)
{
	*c = (struct caller){ .loop = loop_uv_new() };
	transport_real_init(c->loop);
}

static void *connect_all(void *caller)
{
	struct caller *c = caller;

	for (size_t i = 0; i < connections / LOOPS; i++)
		ask(c, rpc_client_new(c->loop, master, &identity),
		    mem_alloc(sizeof(struct call)));
	loop_uv_run(c->loop);
	running--;
	return NULL;
}

/* Returns the nanoseconds that one call takes. */
static uint64_t probe(struct caller *c, struct rpc_client *client)
{
	const uint64_t start_ns = bench_now_ns();
	static struct call call;

	ask(c, client, &call);
	loop_uv_run(c->loop);
	return bench_now_ns() - start_ns;
}

int main(int argc, char **argv)
{
	static struct caller prober, callers[LOOPS];
	uint64_t start_ns, longest_ns = 0, ns;
	static struct rpc_client *client;
	struct rlimit files;
	struct err err;

	if (argc != 4 || (connections = strtoul(argv[3], NULL, 10)) < LOOPS)
		die("see reconnect.c for the arguments");
	master = argv[1];
	if (secret_key_load(key, argv[2], false, &err) ||
	    credential_from_key(&identity.credential, key, NULL, NULL, &err))
		die(err.msg);
	if (!getrlimit(RLIMIT_NOFILE, &files)) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	caller_init(&prober);
	client = rpc_client_new(prober.loop, master, &identity);
	probe(&prober, client);
	start_ns = bench_now_ns();
	for (int i = 0; i < LOOPS; i++) {
		caller_init(&callers[i]);
		if (pthread_create(&callers[i].thread, NULL, connect_all,
				   &callers[i]))
			die("cannot start a thread");
	}
	while (running) {
		ns = probe(&prober, client);
		longest_ns = ns > longest_ns ? ns : longest_ns;
		nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL);
	}
	for (int i = 0; i < LOOPS; i++)
		pthread_join(callers[i].thread, NULL);
	printf("{\"operations\": %zu, \"seconds\": %f, \"longest_ms\": %f}\n",
	       connections / LOOPS * LOOPS,
	       (double)(bench_now_ns() - start_ns) / 1e9,
	       (double)longest_ns / 1e6);
	return 0;
}
