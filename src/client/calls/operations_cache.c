/* Builds the requests for jobs, and for the workers and their caches.  See
 * operations.h. */

#include "client/calls/operations_private.h"

/* Jobs. */

struct client_operation client_load(const struct client_load *l)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(submit_job),
		.changes = true,
		.request.submit_job = {
			.kind = str_of("load"),
			.path = bytes_of(l->path),
			.recursive = true,
			.paths = l->paths,
			.verify = l->verify,
			.load = l->how,
			.sync = l->sync,
		},
	};
}

struct client_operation client_load_list(const struct client_load *l,
					 struct list_size size)
{
	struct client_operation op = client_load(l);

	op.method = RPC_MASTER_METHOD(submit_list); /* has the same fields */
	op.request.submit_job.list = size;
	return op;
}

struct client_operation client_add_job_paths(uint64_t job, uint32_t part,
					     schema_bytes packed)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(add_job_paths),
		.request.add_job_paths = { job, part, packed },
	};
}

struct client_operation client_load_metadata(const char *path, bool recursive)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(submit_job),
		.changes = true,
		.request.submit_job = {
			.kind = str_of("loadMetadata"),
			.path = bytes_of(path),
			.recursive = recursive,
		},
	};
}

struct client_operation client_copy(struct client_copy *c)
{
	c->words[COPY_JOB_TO] = bytes_of(c->to);
	c->words[COPY_JOB_TYPE] =
		bytes_of(c->type ? write_type_name(c->type) : "inherited");
	c->words[COPY_JOB_IF_EXISTS] =
		bytes_of(c->replace ? COPY_JOB_REPLACE : "keep");
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(submit_job),
		.changes = true,
		.request.submit_job = {
			.kind = str_of(c->move ? MOVE_JOB : COPY_JOB),
			.path = bytes_of(c->from),
			.recursive = true,
			.paths = { c->words, COPY_JOB_WORDS },
		},
	};
}

struct client_operation client_jobs(uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(jobs),
		.request.jobs = { .id = id },
	};
}

struct client_operation client_job_found(uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(job_found),
		.request.job_found = { .id = id },
	};
}

struct client_operation client_cancel_job(uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(cancel_job),
		.changes = true,
		.request.cancel_job = { .id = id },
	};
}

/* Workers and their caches. */

struct client_operation client_workers(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(workers),
		.request.workers = { .epoch = 0 },
	};
}

struct client_operation client_free_cached(const char *path, bool force)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(free),
		.request.free = { .path = bytes_of(path), .force = force },
	};
}

struct client_operation client_explain(uint32_t worker, uint64_t id, bool now)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(explain),
		.worker = worker,
		.now = now,
		.request.explain = { .id = id, .look_up = true },
	};
}

struct client_operation client_stale(uint32_t worker, uint64_t from,
				     const uint64_t *in_use, size_t n)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(stale),
		.worker = worker,
		.now = true,
		.request.stale = { .from = from, .in_use = { in_use, n } },
	};
}

struct client_operation client_worker_report(uint32_t worker)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(worker_report),
		.worker = worker,
		.request.worker_report = { .all = true },
	};
}

struct client_operation client_busiest(uint32_t worker, uint64_t last_ms,
				       uint32_t limit)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(busiest),
		.worker = worker,
		.request.busiest = { .last_ms = last_ms, .limit = limit },
	};
}

struct client_operation client_decommission(uint32_t worker, bool back)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(decommission),
		.changes = true,
		.request.decommission = { .worker = worker, .back = back },
	};
}

struct client_operation client_health(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(report),
		.request.report = { .brief = true },
	};
}

struct client_operation client_remove_worker(uint32_t worker)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(decommission),
		.changes = true,
		.request.decommission = { .worker = worker, .lost = true },
	};
}

struct client_operation client_replication(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(replication),
	};
}

struct client_operation client_rebalance(uint64_t rate)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(replication),
		.request.replication = { .rebalance = true, .rate = rate },
	};
}

struct client_operation client_leader_work(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(leader_work),
	};
}

struct client_operation client_worker_work(uint32_t worker, bool heartbeat)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(worker_work),
		.worker = worker,
		.request.worker_work = { .heartbeat = heartbeat },
	};
}

struct client_operation client_scrub(uint32_t worker, bool start, uint64_t rate)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(scrub),
		.worker = worker,
		.request.scrub = { .start = start, .rate = rate },
	};
}

struct client_operation client_fsck_store(uint32_t worker, uint64_t at)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(fsck_store),
		.worker = worker,
		.request.fsck_store = { .start = at == 0, .at = at },
	};
}

struct client_operation client_holdings(uint32_t worker, uint64_t at)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(holdings),
		.request.holdings = { .worker = worker,
				      .list = true,
				      .at = at },
	};
}

struct client_operation client_compare_holdings(uint32_t worker,
						const uint64_t *ids, size_t n)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(holdings),
		.request.holdings = { .worker = worker, .ids = { ids, n } },
	};
}

/* Statistics. */

struct client_operation client_usage(const struct usage_step *walks, size_t n)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(usage),
		.request.usage = { .walks = { walks, n } },
	};
}

struct client_operation client_activity(uint64_t since_ms)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(activity),
		.request.activity = { .since_ms = since_ms },
	};
}

struct client_operation client_mount_reads(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(activity),
		.request.activity = { .since_ms = UINT64_MAX, .mounts = true },
	};
}
