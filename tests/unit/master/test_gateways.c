/*
 * Tests how WebHDFS gateways register with the master, and to which gateway a
 * client is redirected.
 */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>

#include "master/workers/gateways.h"

#define SOCKET "unix:/state/worker/sock" /* the same on every host */
#define FAR    "192.0.2.99"              /* a client on none of the hosts */
#define BLOCK  ((uint64_t)256 << 20)

/* The host "hostN" at 192.0.2.N, with a worker and possibly a gateway. */
static struct node {
	char host[8], ip[16];
	uint32_t worker;
	const char *address; /* of its gateway */
	struct rpc_client *gateway;
	struct rpc_pending pending;
	bool renews;
	unsigned answers;
} nodes[4];

static char chosen[64];
static struct block_host rows[BLOCK_HOSTS_BLOCKS * BLOCK_HOSTS_EACH];
static size_t n_rows;
static char first_host[16], first_ip[16];

static void on_registered(struct rpc_pending *p, int code, const void *reply)
{
	assert_int_equal(code, 0);
	f.id = ((const struct register_worker_reply *)reply)->id;
	on_any(p, code, reply);
}

static void worker_at(int i, const char *address)
{
	struct node *n = &nodes[i];
	const schema_str addresses[] = { str(SOCKET), str(address) };
	uint8_t uuid[16] = { (uint8_t)i };
	struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { addresses, 2 },
		.capacity = 1 << 30,
	};

	snprintf(n->host, sizeof(n->host), "host%c", '0' + i);
	snprintf(n->ip, sizeof(n->ip), "192.0.2.%c", '0' + i);
	req.host = str(n->host);
	begin(&f.pending);
	rpc_call(f.workers[0].master, RPC_MASTER_METHOD(register_worker),
		 &f.pending, &req, on_registered);
	await();
	n->worker = (uint32_t)f.id;
}

static void announce(struct node *n);

static void on_announced(struct rpc_pending *p, int code, const void *)
{
	struct node *n = container_of(p, struct node, pending);

	n->answers++;
	if (!code && n->renews)
		announce(n);
}

static void announce(struct node *n)
{
	const schema_str ip = str(n->ip);
	const struct announce_face_request req = {
		.address = str(n->address),
		.host = str(n->host),
		.socket = str(SOCKET),
		.ips = { &ip, 1 },
		.worker = n->worker,
	};

	n->pending = (struct rpc_pending){ .fd = -1 };
	rpc_call(n->gateway, RPC_MASTER_METHOD(announce_face), &n->pending,
		 &req, on_announced);
}

static void gateway_at(int i, const char *address)
{
	struct node *n = &nodes[i];

	n->address = address;
	n->renews = true;
	n->gateway = rpc_client_new(f.loop, SIM_MASTER_TCP, &f.workers[0].me);
	announce(n);
	sim_run(f.loop, 50);
}

static void gateway_dies(int i)
{
	if (nodes[i].gateway)
		rpc_client_close(nodes[i].gateway);
	nodes[i].gateway = NULL;
	sim_run(f.loop, 50);
}

static void three_nodes(void)
{
	worker_at(1, "192.0.2.1:7");
	worker_at(2, "192.0.2.2:7");
	worker_at(3, "192.0.2.3:7");
	gateway_at(1, "192.0.2.1:9");
	gateway_at(2, "192.0.2.2:9");
	gateway_at(3, "192.0.2.3:9");
}

static void on_chosen(struct rpc_pending *p, int code, const void *reply)
{
	const struct choose_face_reply *r = reply;

	assert_int_equal(code, 0);
	snprintf(chosen, sizeof(chosen), "%.*s", (int)r->address.len,
		 r->address.ptr);
	on_any(p, code, reply);
}

/* `asked` is the node that the client contacted; 0 is a gateway without a
 * worker. */
static const char *choose(int asked, const char *client, uint64_t id,
			  uint64_t offset)
{
	const struct choose_face_request req = {
		.id = id,
		.offset = offset,
		.client = str(client),
		.host = str(nodes[asked].host),
		.worker = nodes[asked].worker,
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(choose_face), &f.pending, &req,
		 on_chosen);
	await();
	return chosen;
}

static void on_hosts(struct rpc_pending *p, int code, const void *reply)
{
	const struct block_hosts_reply *r = reply;

	for (n_rows = 0; !code && n_rows < r->hosts.n; n_rows++)
		rows[n_rows] = r->hosts.at[n_rows];
	if (n_rows) {
		snprintf(first_host, sizeof(first_host), "%.*s",
			 (int)rows[0].host.len, rows[0].host.ptr);
		snprintf(first_ip, sizeof(first_ip), "%.*s",
			 (int)rows[0].ip.len, rows[0].ip.ptr);
	}
	on_any(p, code, reply);
}

static int hosts_of(uint64_t id, uint32_t first, uint32_t n)
{
	const struct block_hosts_request req = { id, first, n };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(block_hosts), &f.pending, &req,
		 on_hosts);
	return await();
}

static int home_of(uint64_t id, uint32_t block)
{
	struct placement_worker live[3];
	const struct worker_set set = { 1, live, 3 };
	uint32_t home;
	int i;

	for (i = 0; i < 3; i++)
		live[i] = (struct placement_worker){ nodes[i + 1].worker, 0,
						     1 << 30 };
	home = placement_home(&set, (struct block_id){ id, block });
	for (i = 1; nodes[i].worker != home; i++)
		;
	return i;
}

static void holds(int i, uint64_t id, bool whole)
{
	const struct heartbeat_request req = {
		.worker = nodes[i].worker,
		.capacity = 1 << 30,
		.added = { &id, id && !whole },
		.complete = { &id, whole },
	};

	begin(&f.pending);
	rpc_call(f.workers[0].master, RPC_MASTER_METHOD(heartbeat), &f.pending,
		 &req, on_any);
	assert_int_equal(await(), 0);
}

static uint64_t file_of(uint64_t length)
{
	fake_ufs_put(f.bucket, "big", length);
	return stat_path("/data/big", true);
}

static int teardown_nodes(void **state)
{
	int i;

	for (i = 1; i <= 3; i++)
		gateway_dies(i);
	memset(nodes, 0, sizeof(nodes));
	return teardown(state);
}

static void readers_go_to_the_home_of_the_block(void **)
{
	const uint64_t id = file_of(20 * BLOCK + 1);
	uint32_t block;

	three_nodes();
	assert_int_equal(hosts_of(id, 0, 100), 0);
	assert_int_equal(n_rows, 21);
	for (block = 0; block < 21; block++) {
		const int home = home_of(id, block);

		assert_int_equal(rows[block].block, block);
		assert_int_equal(rows[block].worker, nodes[home].worker);
		assert_string_equal(choose(0, FAR, id, block * BLOCK),
				    nodes[home].address);
		assert_string_equal(choose(home, FAR, id, block * BLOCK), "");
	}
}

static void workers_with_the_whole_file_are_listed_too(void **)
{
	const uint64_t id = file_of(2 * BLOCK);
	int home, other;

	three_nodes();
	home = home_of(id, 0);
	other = home % 3 + 1;
	holds(other, id, false);
	hosts_of(id, 0, 1);
	assert_int_equal(n_rows, 1);
	assert_string_equal(choose(0, nodes[other].ip, id, 1),
			    nodes[home].address);
	holds(other, id, true);
	hosts_of(id, 0, 1);
	assert_int_equal(n_rows, 2);
	assert_int_equal(rows[1].worker, nodes[other].worker);
	assert_string_equal(choose(0, nodes[other].ip, id, 1),
			    nodes[other].address);
	assert_string_equal(choose(0, FAR, id, 0), nodes[home].address);
}

static void a_client_that_may_seek_to_any_block_stays_on_its_host(void **)
{
	uint64_t id = file_of(BLOCK + 1);
	int other;

	three_nodes();
	other = home_of(id, 0) % 3 + 1;
	assert_string_equal(choose(0, nodes[other].ip, id, 0),
			    nodes[other].address);
	id = file_of(BLOCK);
	other = home_of(id, 0) % 3 + 1;
	assert_string_equal(choose(0, nodes[other].ip, id, 0),
			    nodes[home_of(id, 0)].address);
}

static void a_reply_has_a_page_of_blocks(void **)
{
	const uint64_t id = file_of(1000 * BLOCK);

	three_nodes();
	hosts_of(id, 7, UINT32_MAX);
	assert_int_equal(n_rows, BLOCK_HOSTS_BLOCKS);
	assert_int_equal(rows[0].block, 7);
	hosts_of(id, UINT32_MAX, UINT32_MAX);
	assert_int_equal(n_rows, 0);
	file_of(5);
	assert_int_equal(hosts_of(id, 0, 1), -ESTALE);
}

static void writers_stay_on_their_host_or_take_turns(void **)
{
	three_nodes();
	assert_string_equal(choose(0, FAR, 0, 0), "192.0.2.1:9");
	assert_string_equal(choose(0, FAR, 0, 0), "192.0.2.2:9");
	assert_string_equal(choose(0, FAR, 0, 0), "192.0.2.3:9");
	assert_string_equal(choose(1, "192.0.2.3", 0, 0), "192.0.2.3:9");
	assert_string_equal(choose(1, "::ffff:192.0.2.3", 0, 0), "192.0.2.3:9");
	assert_string_equal(choose(3, "127.0.0.1", 0, 0), "");
}

static void a_wildcard_becomes_the_workers_address(void **)
{
	worker_at(1, "host1:7");
	gateway_at(1, "0.0.0.0:9");
	assert_string_equal(choose(0, FAR, 0, 0), "host1:9");
	hosts_of(file_of(5), 0, 1);
	assert_string_equal(first_host, "host1");
	assert_string_equal(first_ip, "192.0.2.1");
	worker_at(1, "[2001:db8::1]:7");
	assert_string_equal(choose(0, FAR, 0, 0), "");
	gateway_dies(1);
	gateway_at(1, "[::]:9");
	assert_string_equal(choose(0, FAR, 0, 0), "[2001:db8::1]:9");
}

static void a_loopback_address_stays_on_its_host(void **)
{
	worker_at(1, "192.0.2.1:7");
	worker_at(2, "127.0.0.1:7");
	gateway_at(1, "127.0.0.1:9");
	gateway_at(2, "0.0.0.0:8");
	assert_string_equal(choose(0, FAR, 0, 0), "");
	assert_string_equal(choose(0, "192.0.2.1", 0, 0), "");
	assert_string_equal(choose(0, "127.0.0.1", 0, 0), "");
	strcpy(nodes[0].host, "host1");
	assert_string_equal(choose(0, "127.0.0.1", 0, 0), "127.0.0.1:9");
	assert_string_equal(choose(0, FAR, 0, 0), "");
	strcpy(nodes[0].host, "host2");
	assert_string_equal(choose(0, "::1", 0, 0), "127.0.0.1:8");
}

static void a_gateway_is_removed_when_its_connection_closes(void **)
{
	const uint64_t id = file_of(5);
	int home;

	three_nodes();
	home = home_of(id, 0);
	gateway_dies(home);
	assert_string_not_equal(choose(0, FAR, id, 0), nodes[home].address);
	assert_string_not_equal(chosen, "");
	gateway_dies(home % 3 + 1);
	gateway_dies((home + 1) % 3 + 1);
	assert_string_equal(choose(0, FAR, id, 0), "");
}

static void a_silent_gateway_or_worker_is_forgotten(void **)
{
	int i;

	three_nodes();
	nodes[1].renews = false;
	sim_run(f.loop, GATEWAY_HOLD_MS + GATEWAYS_GRACE_MS);
	assert_string_not_equal(choose(0, "192.0.2.1", 0, 0), "192.0.2.1:9");
	nodes[2].renews = false;
	for (i = 0; i < 12; i++) {
		holds(3, 0, false);
		sim_run(f.loop, SECOND_MS);
	}
	assert_in_range(nodes[3].answers, 14, 16);
	assert_string_equal(choose(0, "192.0.2.2", 0, 0), "192.0.2.3:9");
}

static void a_restarted_gateway_replaces_the_old_one(void **)
{
	worker_at(1, "192.0.2.1:7");
	gateway_at(1, "192.0.2.1:9");
	nodes[1].renews = false;
	nodes[2] = nodes[1];
	gateway_at(2, "192.0.2.1:8");
	gateway_dies(1);
	assert_string_equal(choose(0, FAR, 0, 0), "192.0.2.1:8");
}

static void a_master_that_stops_holds_no_announcement(void **)
{
	three_nodes();
	sim_master_stop(&f.master);
	sim_run(f.loop, 50);
	assert_int_equal(nodes[1].answers, 1);
	sim_master_start(&f.master);
	sim_run(f.loop, SECOND_MS);
}

#define TEST_NODES(name) \
	cmocka_unit_test_setup_teardown(name, setup, teardown_nodes)

TEST_MAIN(TEST_NODES(readers_go_to_the_home_of_the_block),
	  TEST_NODES(workers_with_the_whole_file_are_listed_too),
	  TEST_NODES(a_client_that_may_seek_to_any_block_stays_on_its_host),
	  TEST_NODES(a_reply_has_a_page_of_blocks),
	  TEST_NODES(writers_stay_on_their_host_or_take_turns),
	  TEST_NODES(a_wildcard_becomes_the_workers_address),
	  TEST_NODES(a_loopback_address_stays_on_its_host),
	  TEST_NODES(a_gateway_is_removed_when_its_connection_closes),
	  TEST_NODES(a_silent_gateway_or_worker_is_forgotten),
	  TEST_NODES(a_restarted_gateway_replaces_the_old_one),
	  TEST_NODES(a_master_that_stops_holds_no_announcement))
