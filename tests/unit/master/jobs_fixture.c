#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

struct fixture f;

static uint8_t key[32] = "the key of a simulated cluster";

void on_any(struct rpc_pending *, int code, const void *)
{
	f.calls++;
	f.code = code;
}

/* The worker's side. */

static struct load_result load_one(struct fake_worker *w, uint64_t id,
				   const struct file_info *info)
{
	struct load_result r = { .complete = true };

	w->loads++;
	w->with_info += info->id == id && info->path.len;
	if (w->parts > 0) {
		w->parts--;
		r.complete = false;
		r.message = str("did not cache the whole file");
	}
	if (w->failing > 0) {
		w->failing--;
		r.error = (uint32_t)(w->failure ? -w->failure : EIO);
		r.message = str("as told");
	} else if (!w->hold) {
		map_put(&w->has, id, w);
	}
	return r;
}

static void serve_load_files(void *role, struct rpc_call *call,
			     const void *request)
{
	const struct load_files_request *req = request;
	struct load_result results[LOAD_BATCH] = { 0 };
	struct fake_worker *w = role;

	for (size_t i = 0; i < req->files.n; i++) {
		const struct file_info *file = &req->files.at[i].file;

		if (req->files.at[i].check)
			results[i].complete =
				!w->incomplete && map_get(&w->has, file->id);
		else
			results[i] = load_one(w, file->id, file);
	}
	if (req->files.at[0].check ? w->hold_checks : w->hold) {
		w->files_of[w->n_held] = (unsigned)req->files.n;
		w->held[w->n_held++] = call;
		return;
	}
	rpc_reply(call, &(struct load_files_reply){
				.results = { results, req->files.n } });
}

unsigned held_files(const struct fake_worker *w)
{
	unsigned files = 0;

	for (unsigned i = 0; i < w->n_held; i++)
		files += w->files_of[i];
	return files;
}

void answer_held(struct fake_worker *w)
{
	const unsigned n = w->files_of[--w->n_held];
	struct load_result results[LOAD_BATCH];

	for (unsigned i = 0; i < n; i++)
		results[i] = (struct load_result){ .complete = true };
	rpc_reply(w->held[w->n_held],
		  &(struct load_files_reply){ .results = { results, n } });
}

static void serve_drop(void *role, struct rpc_call *call, const void *request)
{
	const struct drop_request *req = request;
	struct drop_reply reply = { 0 };
	struct fake_worker *w = role;
	size_t i;

	for (i = 0; i < req->ids.n; i++)
		if (map_remove(&w->has, req->ids.at[i]))
			reply.files++;
	reply.bytes = reply.files * 10;
	w->drops += req->ids.n;
	if (w->hold_drop)
		w->held_drop = call;
	else
		rpc_reply(call, &reply);
	w->hold_drop = false;
}

static void serve_heed(void *role, struct rpc_call *call, const void *request)
{
	const struct heed_request *req = request;
	const struct heed_reply reply = { req->ids.n };
	struct fake_worker *w = role;
	size_t i;

	if (w->deaf) {
		rpc_fail(call, -EIO, "as told");
		return;
	}
	w->others += req->others;
	assert_int_equal(req->ids.n, req->rules.n);
	for (i = 0; i < req->ids.n; i++) {
		map_remove(&w->pinned, req->ids.at[i]);
		if (req->rules.at[i].pinned)
			map_put(&w->pinned, req->ids.at[i], w);
	}
	w->heeded += req->ids.n;
	rpc_reply(call, &reply);
}

static void serve_explain(void *role, struct rpc_call *call,
			  const void *request)
{
	const struct explain_request *req = request;
	struct fake_worker *w = role;

	w->verified += req->verify;
	if (req->verify && w->damaged > 0) {
		w->damaged--;
		map_remove(&w->has, req->id);
	}
	const struct explain_reply reply = {
		.complete = !w->incomplete && map_get(&w->has, req->id),
	};

	rpc_reply(call, &reply);
}

static void serve_draft_write(void *role, struct rpc_call *call,
			      const void *request)
{
	const struct draft_write_request *req = request;
	const struct draft_write_reply reply = { .mark = 1,
						 .length = req->base_length };
	struct fake_worker *w = role;

	assert_true(req->base && req->seal);
	if (w->failing > 0) {
		w->failing--;
		rpc_fail(call, w->failure ? w->failure : -EIO, "as told");
	} else if (w->hold) {
		w->held[w->n_held++] = call;
	} else {
		w->drafts++;
		rpc_reply(call, &reply);
	}
}

static void serve_draft_use(void *role, struct rpc_call *call,
			    const void *request)
{
	const struct draft_use_request *req = request;
	const struct draft_use_reply reply = { .taken = true };
	struct fake_worker *w = role;

	w->kept_open += req->open.n;
	w->closed += req->closed.n;
	rpc_reply(call, &reply);
}

static const rpc_handler handlers[] = {
	[WORKER_CALL_draft_write] = serve_draft_write,
	[WORKER_CALL_draft_use] = serve_draft_use,
	[WORKER_CALL_load_files] = serve_load_files,
	[WORKER_CALL_drop] = serve_drop,
	[WORKER_CALL_explain] = serve_explain,
	[WORKER_CALL_heed] = serve_heed,
};

static void worker_open(struct fake_worker *w, int n)
{
	struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
		.role = w,
	};
	struct err err;

	w->loop = sim_new_beside(f.loop);
	sim_net_join(f.net, w->loop);
	map_init(&w->has);
	map_init(&w->pinned);
	w->me = (struct rpc_identity){ .role = RPC_WORKER, .key = key };
	snprintf(w->address, sizeof(w->address), "worker%d:1", n);
	w->server = rpc_server_new(w->loop, &service, &w->me);
	assert_int_equal(rpc_server_listen(w->server, w->address, NULL, &err),
			 0);
	w->master = rpc_client_new(w->loop, SIM_MASTER_TCP, &w->me);
}

static void worker_close(struct fake_worker *w)
{
	rpc_client_close(w->master);
	rpc_server_close(w->server);
	sim_run(f.loop, 10);
	sim_net_leave(f.net, w->loop);
	sim_free(w->loop);
	map_close(&w->has);
	map_close(&w->pinned);
}

void begin(struct rpc_pending *p)
{
	*p = (struct rpc_pending){ .fd = -1 };
	f.calls = 0;
	f.code = 1;
}

int await(void)
{
	int i;

	for (i = 0; i < 60000 && !f.calls; i++)
		sim_run(f.loop, 1);
	assert_int_equal(f.calls, 1);
	return f.code;
}

static void on_register(struct rpc_pending *p, int code, const void *reply)
{
	const struct register_worker_reply *r = reply;

	if (!code) {
		f.id = r->id;
		f.epoch = r->epoch;
	}
	on_any(p, code, reply);
}

int register_as(struct rpc_client *client, const char *address, int number)
{
	const schema_str addresses[] = { { address, strlen(address) } };
	uint8_t uuid[16] = { (uint8_t)(number + 1) };
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { addresses, 1 },
		.host = { "elsewhere", 9 },
		.capacity = 1 << 30,
	};

	begin(&f.pending);
	rpc_call(client, RPC_MASTER_METHOD(register_worker), &f.pending, &req,
		 on_register);
	return await();
}

void worker_register(int n)
{
	struct fake_worker *w = &f.workers[n];

	assert_int_equal(register_as(w->master, w->address, n), 0);
	w->id = (uint32_t)f.id;
}

static void on_heartbeat(struct rpc_pending *p, int code, const void *reply)
{
	const struct heartbeat_reply *r = reply;
	struct fake_worker *w = container_of(p, struct fake_worker, pending);

	if (!code)
		w->register_again = r->register_again;
	on_any(p, code, reply);
}

int heartbeat(int n, const uint64_t *added, size_t n_added)
{
	struct fake_worker *w = &f.workers[n];
	const struct heartbeat_request req = {
		.worker = w->id,
		.capacity = 1 << 30,
		.added = { added, n_added },
	};

	begin(&w->pending);
	rpc_call(w->master, RPC_MASTER_METHOD(heartbeat), &w->pending, &req,
		 on_heartbeat);
	return await();
}

/* The client's side. */

schema_str str(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

static void mount(void)
{
	const struct mount_request req = {
		.origin = { 9, ++f.sequence },
		.path = str("/data"),
		.uri = str(URI),
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(mount), &f.pending, &req, on_any);
	assert_int_equal(await(), 0);
}

static void on_stat(struct rpc_pending *p, int code, const void *reply)
{
	const struct stat_reply *r = reply;

	if (!code) {
		f.id = r->attr.id;
		f.files = r->holders.n;
	}
	on_any(p, code, reply);
}

uint64_t stat_path(const char *path, bool refresh)
{
	const struct stat_request req = { .path = bytes(path),
					  .refresh = refresh };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &f.pending, &req, on_stat);
	assert_int_equal(await(), 0);
	return f.id;
}

/* Jobs. */

void on_submit(struct rpc_pending *p, int code, const void *reply)
{
	if (!code)
		f.id = ((const struct submit_job_reply *)reply)->id;
	on_any(p, code, reply);
}

uint64_t submit(const char *kind, const char *path, bool recursive)
{
	const struct submit_job_request req = {
		.origin = { 9, ++f.sequence },
		.kind = str(kind),
		.path = bytes(path),
		.recursive = recursive,
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(submit_job), &f.pending, &req,
		 on_submit);
	assert_int_equal(await(), 0);
	return f.id;
}

static void on_jobs(struct rpc_pending *p, int code, const void *reply)
{
	const struct jobs_reply *r = reply;
	const struct job_info *j;

	if (!code) {
		assert_int_equal(r->jobs.n, 1);
		j = &r->jobs.at[0];
		snprintf(f.state, sizeof(f.state), "%.*s", (int)j->state.len,
			 j->state.ptr);
		snprintf(f.error, sizeof(f.error), "%.*s", (int)j->error.len,
			 j->error.ptr);
		f.files = j->files;
		f.done = j->files_done;
		f.failed = j->failed;
		f.bytes = j->bytes_done;
	}
	on_any(p, code, reply);
}

void look_at(uint64_t job)
{
	const struct jobs_request req = { job };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(jobs), &f.pending, &req, on_jobs);
	assert_int_equal(await(), 0);
}

void wait_for(uint64_t job)
{
	int i;

	for (i = 0; i < 100; i++) {
		look_at(job);
		if (strcmp(f.state, "running") != 0)
			return;
		heartbeat(0, NULL, 0);
		heartbeat(1, NULL, 0);
		sim_run(f.loop, SECOND_MS);
	}
	fail_msg("the job still runs");
}

int setup(void **)
{
	char name[32];
	int i;

	f = (struct fixture){ 0 };
	f.loop = sim_new();
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	for (i = 0; i < FILES; i++) {
		snprintf(name, sizeof(name), "%d/%d/f", i % 3, i);
		fake_ufs_put(f.bucket, name, 10);
	}
	f.master.net = f.net;
	f.master.near = f.loop;
	f.master.key = key;
	sim_master_init(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	f.me = (struct rpc_identity){ .role = RPC_CLIENT, .key = key };
	f.client = rpc_client_new(f.loop, SIM_MASTER_TCP, &f.me);
	for (i = 0; i < WORKERS; i++)
		worker_open(&f.workers[i], i);
	mount();
	return 0;
}

int teardown(void **)
{
	int i;

	rpc_client_close(f.client);
	sim_run(f.loop, 100);
	sim_master_stop(&f.master);
	sim_master_close(&f.master);
	for (i = 0; i < WORKERS; i++)
		worker_close(&f.workers[i]);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}
