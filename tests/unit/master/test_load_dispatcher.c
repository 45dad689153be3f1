/* Tests how a load's requests are spread over many workers: batches, the limits
 * per worker and per storage, and workers that are slow or lost. */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>

#include "base/amount.h"
#include "master/jobs/kind.h"
#include "master/state/state.h"

#define NODES 50
#define LARGE (LOAD_REQUESTS_PER_FILE * LOAD_REQUEST_BYTES)

/* A worker that counts the requests that it would have in flight. */
static struct node {
	char address[32];
	struct loop *loop;
	struct rpc_server *server;
	struct rpc_client *master;
	struct rpc_pending pending;
	uint32_t id;
	bool holds, silent, refuses;
	struct held_call {
		struct rpc_call *call;
		size_t files;
		bool is_list;
	} held[LOAD_WINDOW];
	unsigned n_held, requests;
	unsigned calls, files;
	unsigned begins; /* the most files of one such call, unless it is 0 */
	unsigned lanes, lists; /* of those calls */
} nodes[NODES];
static unsigned n_nodes;
static struct map preloaded; /* the set of files that were begun */

static void answer(struct rpc_call *call, size_t files)
{
	struct load_result results[LOAD_BATCH] = { 0 };
	uint64_t fetched[LOAD_BATCH];

	for (size_t i = 0; i < files; i++) {
		results[i].complete = true;
		fetched[i] = 1000;
	}
	rpc_reply(call, &(struct load_files_reply){ { results, files },
						    { fetched, files } });
}

static void serve_load_files(void *role, struct rpc_call *call,
			     const void *request)
{
	static const struct load_result refused[LOAD_BATCH];
	const struct load_files_request *req = request;
	struct node *n = role;

	n->calls++;
	for (size_t i = 0; i < req->files.n; i++) {
		const struct load_item *item = &req->files.at[i];

		assert_true(item->check || item->file.path.len);
		/* A worker of release 0.3.0 must not fetch for a preload. */
		assert_true(item->check || !req->preload.n);
		n->files += !item->check || req->preload.n;
		if (n->holds)
			n->requests += item->file.length == LARGE
					       ? req->requests_per_file
					       : 1;
	}
	if (n->refuses)
		rpc_reply(call, &(struct load_files_reply){
					.results = { refused, req->files.n } });
	else if (n->holds)
		n->held[n->n_held++] =
			(struct held_call){ call, req->files.n, false };
	else
		answer(call, req->files.n);
}

static void answer_list(const struct node *n, struct held_call c)
{
	const uint32_t fetched = n->refuses ? 0 : (uint32_t)c.files;

	rpc_reply(c.call, &(struct preload_files_reply){
				  .begun = (uint32_t)c.files,
				  .fetched = fetched,
				  .bytes = fetched * UINT64_C(1000),
				  .refused = (uint32_t)c.files - fetched });
}

static void serve_preload_files(void *role, struct rpc_call *call,
				const void *request)
{
	const struct preload_files_request *req = request;
	const struct worker_set set =
		workers_set(&f.master.master->term->workers);
	struct node *n = role;
	const struct held_call c = { call,
				     n->begins ? least(n->begins, req->files.n)
					       : req->files.n,
				     true };

	assert_in_range(req->files.n, 1, PRELOAD_FILES_MAX);
	assert_true(req->begin_ms > 0);
	for (size_t i = 0; i < c.files; i++) {
		const struct block_id block = { req->files.at[i], 0 };

		assert_int_equal(placement_home(&set, block), n->id);
		assert_null(map_put(&preloaded, block.file, n));
	}
	n->lists++;
	n->files += (unsigned)c.files;
	n->lanes += n->holds ? req->lanes : 0;
	if (n->holds)
		n->held[n->n_held++] = c;
	else
		answer_list(n, c);
}

static void release(struct node *n)
{
	while (n->n_held) {
		const struct held_call c = n->held[--n->n_held];

		if (c.is_list)
			answer_list(n, c);
		else
			answer(c.call, c.files);
	}
	n->requests = n->lanes = 0;
}

static void on_registered(struct rpc_pending *p, int code, const void *reply)
{
	assert_int_equal(code, 0);
	container_of(p, struct node, pending)->id =
		((const struct register_worker_reply *)reply)->id;
	on_any(p, code, reply);
}

static void add_node(bool holds)
{
	static const rpc_handler handlers[] = {
		[WORKER_CALL_load_files] = serve_load_files,
		[WORKER_CALL_preload_files] = serve_preload_files,
	};
	struct node *n = &nodes[n_nodes++];
	const struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
		.role = n,
	};
	const uint8_t uuid[16] = { 0, (uint8_t)n_nodes };
	schema_str address;
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { &address, 1 },
		.host = str("elsewhere"),
		.capacity = UINT64_C(1) << 40,
	};

	*n = (struct node){ .holds = holds, .loop = sim_new_beside(f.loop) };
	snprintf(n->address, sizeof(n->address), "node%u:1", n_nodes);
	address = str(n->address);
	sim_net_join(f.net, n->loop);
	n->server = rpc_server_new(n->loop, &service, &f.workers[0].me);
	assert_int_equal(rpc_server_listen(n->server, n->address, NULL, NULL),
			 0);
	n->master = rpc_client_new(n->loop, SIM_MASTER_TCP, &f.workers[0].me);
	begin(&n->pending);
	rpc_call(n->master, RPC_MASTER_METHOD(register_worker), &n->pending,
		 &req, on_registered);
	await();
}

/* Lets one second pass, in which the nodes send a heartbeat. */
static void tick(void)
{
	for (struct node *n = nodes; n < nodes + n_nodes; n++) {
		const struct heartbeat_request req = {
			.worker = n->id,
			.capacity = UINT64_C(1) << 40,
		};

		if (n->silent)
			continue;
		begin(&n->pending);
		rpc_call(n->master, RPC_MASTER_METHOD(heartbeat), &n->pending,
			 &req, on_any);
		await();
	}
	sim_run(f.loop, SECOND_MS);
}

static unsigned requests_in_flight(void)
{
	unsigned sum = 0;

	for (unsigned i = 0; i < n_nodes; i++)
		sum += nodes[i].requests;
	return sum;
}

static void assert_finishes(uint64_t job, unsigned files)
{
	for (unsigned i = 0; i < n_nodes; i++) {
		nodes[i].holds = false;
		release(&nodes[i]);
	}
	for (unsigned i = 0; i < 30 && (look_at(job), f.state[0] == 'r'); i++)
		tick();
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, files);
	assert_int_equal(f.done, files);
}

static int nodes_teardown(void **state)
{
	for (struct node *n = nodes; n < nodes + n_nodes; n++) {
		release(n);
		rpc_client_close(n->master);
		rpc_server_close(n->server);
		sim_run(f.loop, 10);
		sim_net_leave(f.net, n->loop);
		sim_free(n->loop);
	}
	n_nodes = 0;
	map_close(&preloaded);
	map_init(&preloaded);
	return teardown(state);
}

static void put_files(unsigned n, uint64_t size)
{
	char name[32];

	for (unsigned i = 0; i < n; i++) {
		snprintf(name, sizeof(name), "set/%05u", i);
		fake_ufs_put(f.bucket, name, size);
	}
}

static uint64_t start_load(void)
{
	const uint64_t job = submit("load", "/data/set", true);

	tick();
	return job;
}

static void limit_storage(const char *requests)
{
	const struct mount_option option = {
		.key = str("acached.background-requests"),
		.value = str(requests),
	};
	const struct update_mount_request req = {
		.origin = { 9, ++f.sequence },
		.path = str("/data"),
		.options = { &option, 1 },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(update_mount), &f.pending, &req,
		 on_any);
	await();
}

/* Reports misses in scattered files among the first `prime`. */
static void report_misses_of(unsigned prime, unsigned from, unsigned n)
{
	struct read_report reads[FIRST_READS_MAX];
	const struct first_reads_request req = { { reads, n } };
	char path[32];

	for (unsigned i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "/data/set/%05u",
			 (from + i) * 389 % prime);
		reads[i] = (struct read_report){ .id = stat_path(path, false),
						 .bytes = LOAD_REQUEST_BYTES };
	}
	begin(&nodes->pending);
	rpc_call(nodes->master, RPC_MASTER_METHOD(first_reads), &nodes->pending,
		 &req, on_any);
	assert_int_equal(await(), 0);
}

static void report_misses(unsigned from, unsigned n)
{
	report_misses_of(1009, from, n);
	sim_run(f.loop, 100);
}

static unsigned files_of_all(void)
{
	unsigned sum = 0;

	for (unsigned i = 0; i < n_nodes; i++)
		sum += nodes[i].files;
	return sum;
}

static void a_preload_follows_the_reads(void **)
{
	put_files(1009, 1000);
	add_node(true);
	limit_storage("4");
	wait_for(submit("loadMetadata", "/data/set", true));
	report_misses(0, 63);
	assert_int_equal(nodes->files, 0);
	report_misses(63, 1);
	assert_int_equal(requests_in_flight(), 4);

	for (unsigned i = 0; i < 3; i++)
		tick();
	nodes->holds = false;
	release(nodes);
	tick();
	assert_int_equal(nodes->files, 32); /* Those were queued. */

	nodes->holds = true;
	report_misses(64, 1);
	assert_int_equal(requests_in_flight(), 4);
}

static void a_full_worker_does_not_end_a_preload(void **)
{
	put_files(1009, 1000);
	add_node(true);
	add_node(false);
	nodes[1].refuses = true;
	wait_for(submit("loadMetadata", "/data/set", true));
	report_misses(0, 64);
	nodes->holds = false;
	release(nodes);
	tick();
	assert_int_equal(nodes[0].files + nodes[1].files, 1009);
}

/* Each report pays for only nine files, which have as many homes. */
static void a_preload_calls_a_worker_for_many_files(void **)
{
	const unsigned files = 10007;
	unsigned calls = 0;

	put_files(files, 1000);
	while (n_nodes < NODES)
		add_node(false);
	wait_for(submit("loadMetadata", "/data/set", true));
	for (unsigned read = 0; read < files / 9 + 1; read++) {
		report_misses_of(files, read, 1);
		sim_run(f.loop, 2);
		assert_in_range(files_of_all(), 0, 9 * (read + 1));
	}
	tick();
	for (unsigned i = 0; i < n_nodes; i++)
		calls += nodes[i].calls + nodes[i].lists;
	assert_int_equal(files_of_all(), files);
	assert_in_range(calls, NODES, files / 5);
}

static void a_preload_keeps_few_files_in_flight(void **)
{
	put_files(5003, 1000);
	add_node(true);
	wait_for(submit("loadMetadata", "/data/set", true));
	for (unsigned read = 0; read < 600; read += 10) {
		report_misses_of(5003, read, 10);
		sim_run(f.loop, 20);
	}
	assert_in_range(nodes->lanes, 256 - 63, 256);
}

static void unbegun_files_wait_for_further_reads(void **)
{
	unsigned begun;

	put_files(1009, 1000);
	add_node(true);
	nodes->begins = 10;
	wait_for(submit("loadMetadata", "/data/set", true));
	report_misses(0, 120);
	begun = nodes->files;
	assert_in_range(begun, 10, 40);
	for (unsigned i = 0; i < 3; i++)
		tick();
	nodes->holds = false;
	release(nodes);
	tick();
	assert_int_equal(nodes->files, begun);

	report_misses(120, 1);
	tick();
	assert_int_equal(nodes->files, 1009);
}

static void a_new_limit_takes_back_the_lists(void **)
{
	put_files(1009, 1000);
	add_node(true);
	wait_for(submit("loadMetadata", "/data/set", true));
	report_misses(0, 64);
	assert_int_equal(nodes->lanes, 256);
	limit_storage("4");
	report_misses(64, 1);
	assert_int_equal(requests_in_flight(), 4);
	nodes->holds = false;
	release(nodes);
	tick();
	assert_int_equal(nodes->files, 9 * 65); /* The lists stay charged. */
}

static void a_few_large_files_do_not_slow_a_list(void **)
{
	char name[32];

	put_files(1009, 1000);
	for (unsigned i = 0; i < 1009; i += 40) {
		snprintf(name, sizeof(name), "set/%05u", i);
		fake_ufs_put(f.bucket, name, LOAD_REQUEST_BYTES);
	}
	add_node(true);
	wait_for(submit("loadMetadata", "/data/set", true));
	report_misses(0, 120);
	assert_int_equal(nodes->lanes, 256);
}

static void a_lost_worker_does_not_end_a_preload(void **)
{
	unsigned before;

	put_files(5003, 1000);
	add_node(false);
	add_node(true);
	wait_for(submit("loadMetadata", "/data/set", true));
	report_misses_of(5003, 0, 200);
	tick();
	assert_true(nodes[1].lanes > 0);
	nodes[1].silent = true;
	while (f.master.master->term->workers.n_live > 1)
		tick();
	before = nodes->files;
	report_misses_of(5003, 200, 100);
	tick();
	assert_int_equal(nodes->files, before + 9 * 100);
}

static void requests_grow_with_the_workers(void **)
{
	unsigned with_two;
	uint64_t job;

	put_files(5000, LARGE);
	while (n_nodes < 2)
		add_node(true);
	job = start_load();
	with_two = requests_in_flight();
	assert_int_equal(with_two, 2 * LOAD_WINDOW);
	assert_finishes(job, 5000);
	nodes[0].holds = nodes[1].holds = true;
	while (n_nodes < 20)
		add_node(true);
	job = start_load();
	assert_in_range(requests_in_flight(), 8 * with_two, 20 * LOAD_WINDOW);
	assert_finishes(job, 5000);
}

static void small_files_fill_the_window_too(void **)
{
	uint64_t job;

	put_files(2 * LOAD_WINDOW, 10);
	add_node(true);
	job = start_load();
	assert_int_equal(nodes[0].requests, LOAD_WINDOW);
	assert_finishes(job, 2 * LOAD_WINDOW);
}

static void a_call_carries_many_files(void **)
{
	unsigned calls = 0, files = 0;

	/* One loop iteration submits less than a batch for each worker. */
	put_files(6000, 10);
	while (n_nodes < NODES)
		add_node(false);
	assert_finishes(start_load(), 6000);
	for (unsigned i = 0; i < n_nodes; i++) {
		calls += nodes[i].calls;
		files += nodes[i].files;
	}
	assert_int_equal(files, 6000);
	/* Each file is loaded, and then checked. */
	assert_in_range(calls, 1, 2 * 6000 / (LOAD_BATCH * 3 / 4));
}

static struct running_job *running(void)
{
	return list_entry(f.master.master->term->jobs.running.next,
			  struct running_job, link);
}

static struct sampler {
	struct task task;
	uint64_t (*count)(void);
	uint64_t samples, last, most_added;
} sampler;

/* Runs once in each of the leader's loop iterations, until 4,000 is reached. */
static void sample(struct task *t)
{
	const uint64_t n = sampler.count();

	if (n - sampler.last > sampler.most_added)
		sampler.most_added = n - sampler.last;
	sampler.last = n;
	if (n < 4000 && ++sampler.samples < 100)
		loop_post(f.master.loop, t, sample);
}

static void continue_and_sample(uint64_t (*count)(void))
{
	sampler = (struct sampler){ .count = count };
	sim_continue(f.master.loop);
	loop_post(f.master.loop, &sampler.task, sample);
	sim_run(f.loop, 10);
	assert_int_equal(sampler.last, 4000);
	assert_in_range(sampler.most_added, 1, 1024 + LOAD_BATCH);
}

static uint64_t files_done(void)
{
	return running()->files_done;
}

static uint64_t files_submitted(void)
{
	const struct list *streams = &running()->jobs->o.dispatcher->streams;

	if (list_empty(streams))
		return 0;
	return list_entry(streams->next, struct load_stream, link)->n_files;
}

static void retries_and_replies_take_turns(void **)
{
	uint64_t job;

	put_files(4000, 10);
	while (n_nodes < 5)
		add_node(true);
	job = start_load();
	assert_int_equal(requests_in_flight(), 4000);
	for (struct node *n = nodes; n < nodes + n_nodes; n++)
		while (n->n_held)
			rpc_fail(n->held[--n->n_held].call, -EIO, "as told");
	sim_run(f.loop, 10);
	sim_stop(f.master.loop);
	sim_run(f.loop, SECOND_MS);
	continue_and_sample(files_submitted);

	sim_stop(f.master.loop);
	for (unsigned i = 0; i < n_nodes; i++)
		release(&nodes[i]);
	sim_run(f.loop, 10);
	continue_and_sample(files_done);
	assert_finishes(job, 4000);
}

static void a_stuck_worker_delays_only_its_files(void **)
{
	uint64_t job;

	put_files(3000, LARGE);
	add_node(true);
	add_node(false);
	job = start_load();
	look_at(job);
	assert_int_equal(nodes[0].requests, LOAD_WINDOW);
	assert_int_equal(f.done, nodes[1].files);
	assert_in_range(f.done, 1400, 1600);

	/* When it is lost, the other gets its queue too. */
	nodes[0].silent = true;
	for (unsigned i = 0; i < WORKERS_DEAD_MS / SECOND_MS + 3; i++)
		tick();
	assert_int_equal(nodes[1].files, 3000);
	assert_finishes(job, 3000);
}

static void a_new_worker_gets_its_share_of_the_queues(void **)
{
	const unsigned sent = LOAD_WINDOW / LOAD_REQUESTS_PER_FILE;
	uint64_t job;

	put_files(2 * sent, LARGE);
	add_node(true);
	job = start_load();
	add_node(false);
	assert_finishes(job, 2 * sent);
	assert_int_equal(nodes[0].files + nodes[1].files, 2 * sent);
	assert_in_range(nodes[1].files, sent / 3, sent * 2 / 3);
}

static void jobs_share_a_worker(void **)
{
	uint64_t first, second;

	put_files(1000, LARGE);
	add_node(true);
	first = start_load();
	second = start_load();
	release(&nodes[0]);
	tick();
	assert_int_equal(nodes[0].requests, LOAD_WINDOW);
	release(&nodes[0]);
	tick();
	look_at(second);
	assert_int_equal(f.done, LOAD_WINDOW / LOAD_REQUESTS_PER_FILE);
	assert_finishes(first, 1000);
	assert_finishes(second, 1000);
}

static void assert_limited_to(const char *text, unsigned limit)
{
	limit_storage(text);
	assert_int_equal(f.code, 0);
	for (unsigned round = 0; round < 3; round++) {
		for (unsigned i = 0; i < n_nodes; i++)
			release(&nodes[i]);
		tick();
		assert_int_equal(requests_in_flight(), limit);
	}
}

static void a_storage_limits_the_whole_cluster(void **)
{
	uint64_t first, second;

	limit_storage("0");
	assert_int_equal(f.code, -EINVAL);
	limit_storage("1");
	put_files(600, LARGE);
	while (n_nodes < 5)
		add_node(true);
	first = start_load();
	second = start_load();
	assert_limited_to("1", 1);
	assert_limited_to("7", 7);
	assert_limited_to("100", 100);

	/* A stuck worker keeps only its own share. */
	for (unsigned i = 1; i < n_nodes; i++) {
		nodes[i].holds = false;
		release(&nodes[i]);
	}
	tick();
	look_at(second);
	assert_in_range(f.done, 450, 550);
	assert_finishes(first, 600);
	assert_finishes(second, 600);
}

#define TEST_NODES(test) \
	cmocka_unit_test_setup_teardown(test, setup, nodes_teardown)

TEST_MAIN(TEST_NODES(requests_grow_with_the_workers),
	  TEST_NODES(small_files_fill_the_window_too),
	  TEST_NODES(a_call_carries_many_files),
	  TEST_NODES(retries_and_replies_take_turns),
	  TEST_NODES(a_stuck_worker_delays_only_its_files),
	  TEST_NODES(a_new_worker_gets_its_share_of_the_queues),
	  TEST_NODES(a_preload_follows_the_reads),
	  TEST_NODES(a_full_worker_does_not_end_a_preload),
	  TEST_NODES(a_preload_calls_a_worker_for_many_files),
	  TEST_NODES(a_preload_keeps_few_files_in_flight),
	  TEST_NODES(unbegun_files_wait_for_further_reads),
	  TEST_NODES(a_new_limit_takes_back_the_lists),
	  TEST_NODES(a_few_large_files_do_not_slow_a_list),
	  TEST_NODES(a_lost_worker_does_not_end_a_preload),
	  TEST_NODES(jobs_share_a_worker),
	  TEST_NODES(a_storage_limits_the_whole_cluster))
