/*
 * Serves the `carry_out` call, with which the leading master has this worker
 * execute one persist operation (a change to be written back to the storage).
 *
 * The operation opens its mount's storage, and acquires the fencing lease that
 * it names, and memory if it uploads a file.  Then it runs (operations.c), and
 * the reply reports the result.  The fencing lease keeps a worker that has lost
 * contact with the leader from changing the storage.  It is renewed while any
 * operation exists, so only the first one after an idle period waits for the
 * leader.
 *
 * An operation is cancelled if the lease expires or its fencing token changes,
 * if the leader withdraws the operation or disconnects, and at shutdown.  From
 * then on it makes no change visible in the storage.  Once its storage requests
 * have ended it is reported as failed, and the leader retries it.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/acl_limits.h"
#include "base/amount.h"
#include "base/array.h"
#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/persist/persist_ops.h"
#include "runtime/memory/job_memory.h"
#include "runtime/report/metrics.h"
#include "ufs/ufs_attempts.h"
#include "ufs/ufs_temporary.h"
#include "worker/common/storage_access.h"
#include "worker/persist/execution.h"
#include "worker/write/drafts.h"

enum {
	RENEW_MS = FENCING_LEASE_MS / 8,
	/* Timeout, after which the lease request is retried. */
	ANSWER_MS = FENCING_LEASE_MS / 2,
	PUT_BYTES = 64 << 20, /* of one upload, without extra parts */
	PARTS = 9000,         /* parts per file that every storage allows */
	/* Uploads up to this size do not wait for larger ones. */
	SMALL_BYTES = 1 << 20,
};

static void lease_request(struct executor *executor);
static void grant_memory(struct executor *executor);

/* ---- requests to the storage ---- */

static void op_end(struct storage_call *op, int code, const struct err *err)
{
	list_remove(&op->link);
	op->exec->advanced |= !code;
	op->err = err;
	op->done(op, code);
}

static void on_op_cancelled(struct task *t)
{
	struct storage_call *op = container_of(t, struct storage_call, task);

	op_end(op, -ECANCELED, &op->exec->cancelled);
}

/* Returns false if the operation is cancelled, and the request must not be
 * sent. */
static bool op_begin(struct storage_call *op, bool writes, storage_call_fn done)
{
	struct execution *exec = op->exec;

	op->writes = writes;
	op->done = done;
	list_init(&op->link);
	if (exec->cancelled.code)
		loop_post(exec->executor->loop, &op->task, on_op_cancelled);
	else
		list_push_back(&exec->ops, &op->link);
	return !exec->cancelled.code;
}

static bool may_publish(struct ufs_write *write)
{
	struct execution *exec =
		container_of(write, struct storage_call, write)->exec;

	return loop_clock_us(exec->executor->loop) <
	       atomic_load(&exec->lease_until_us);
}

/* The source of a move and a spilled upload are no loss to the user. */
static void op_count_deleted(const struct storage_call *op)
{
	const uint32_t kind = op->exec->req->kind;
	size_t n = 0;

	if ((kind != PERSIST_OP_DELETE && kind != PERSIST_OP_DELETE_TREE) ||
	    S_ISDIR(op->write.stat.mode) || op->exec->req->to.len)
		return;
	for (size_t i = 0; i < op->write.n_paths; i++)
		n += !ufs_is_spill(op->write.paths[i]);
	metric_add(METRIC_objects_deleted, excess(n, op->n_missing));
}

static void on_written(struct ufs_write *write, int code)
{
	struct storage_call *op =
		container_of(write, struct storage_call, write);

	op->exec->unsure |= write->unsure;
	if (!code && ufs_condition_is_waived(&write->condition))
		execution_warn_unchecked(op->exec);
	if (!code)
		op_count_deleted(op);
	op_end(op, code, &write->err);
}

void storage_call_write(struct storage_call *op, ufs_write_fn fn,
			storage_call_fn done)
{
	op->write.may_publish = may_publish;
	op->write.repeated = op->exec->req->again;
	/* The next `acached run` must recognize a write whose end is lost. */
	op->write.tagged |= op->exec->executor->hints.workers != 0;
	if (op_begin(op, true, done))
		fn(op->exec->ufs, &op->write, on_written);
}

/* The driver changes a lenient condition if it finds the target missing. */
static bool op_has_replaced(const struct storage_call *op)
{
	const struct execution *exec = op->exec;

	if (exec->req->kind == PERSIST_OP_ATTRS || S_ISDIR(exec->req->mode) ||
	    exec->is_redundant)
		return false;
	return op->write.condition.kind == UFS_IF_VERSION ||
	       (op->write.condition.kind == UFS_ALWAYS && exec->req->replaces);
}

void storage_call_take_answer(struct storage_call *op)
{
	metric_add(METRIC_objects_replaced, op_has_replaced(op));
	op->exec->version = op->write.version;
	op->exec->was = op->write.was;
	op->exec->has_attrs = op->write.has_attrs;
	if (op->exec->req->kind == PERSIST_OP_PUT)
		op->exec->server_time = op->write.server_time;
}

static void on_queried(struct ufs_req *query, ssize_t result)
{
	if (query->buf && result >= 0 && (size_t)result != query->len)
		result = err_set(&query->err, ERR_CHANGED, "%s: %s",
				 query->path, err_text(ERR_CHANGED));
	op_end(container_of(query, struct storage_call, query),
	       result < 0 ? (int)result : 0, &query->err);
}

static void on_invalid_path(struct task *t)
{
	struct storage_call *op = container_of(t, struct storage_call, task);

	op_end(op, -ENOENT, &op->query.err);
}

static struct ufs *op_query_storage(const struct storage_call *op)
{
	return op->ufs ? op->ufs : op->exec->ufs;
}

/* A path that is invalid for the storage counts as missing.  A request for it
 * might fail forever. */
void storage_call_query(struct storage_call *op,
			void (*fn)(struct ufs *u, struct ufs_req *req,
				   ufs_done_fn done),
			storage_call_fn done)
{
	struct ufs *ufs = op_query_storage(op);

	if (!op_begin(op, false, done))
		return;
	if (op->query.path[0] &&
	    ufs->ops->write->check_path(ufs, op->query.path, NULL)) {
		list_remove(&op->link);
		loop_post(op->exec->executor->loop, &op->task, on_invalid_path);
		return;
	}
	op->query.attempts = UFS_ATTEMPTS_USUAL; /* The leader retries. */
	op->query.acl_limits = true;
	fn(ufs, &op->query, on_queried);
}

/* ---- ending an operation ---- */

/* The leader retries the paths of a failed batch separately. */
static bool execution_is_refused(const struct execution *exec, int code)
{
	return exec->state == EXECUTION_RUNNING && !exec->req->others.n &&
	       (ufs_error_is_final(code) ||
		(code == -EINVAL && ufs_is_temporary(exec->path)));
}

/* A mode without rights would stand for the mount's, also for a private file.
 */
static uint32_t mode_of_theirs(const struct ufs_stat *st)
{
	const bool is_private =
		st->uid == UINT32_MAX && (st->mode & ACL_DENIED);

	return acl_limited_mode(st->mode) |
	       (is_private ? S_IRUSR | S_IWUSR : 0);
}

static void reply_end(struct execution *exec, int code, const struct err *err)
{
	const char *receipt = exec->new_receipt ? exec->new_receipt : "";
	struct carry_out_reply reply = {
		.end = {
			.step = exec->req->step,
			.result = exec->result,
			.version = { exec->version.bytes, exec->version.len },
			.was = { exec->was.bytes, exec->was.len },
			.has_attrs = exec->has_attrs,
			.mode = mode_of_theirs(&exec->theirs),
			.uid = exec->theirs.uid,
			.gid = exec->theirs.gid,
			.length = exec->theirs.size,
			.mtime_ns = exec->theirs.mtime_ns,
			.server_time = exec->server_time,
		},
		.unsure = exec->unsure,
		.copied = exec->copied,
		.staged = !code && exec->phase == PUT_STAGE,
		.receipt = { receipt, strlen(receipt) },
		.kept = { exec->kept, exec->n_kept },
	};
	struct err message;

	if (code == -ECANCELED && exec->cancelled.code)
		err = &exec->cancelled;
	if (execution_is_refused(exec, code))
		reply.end.result = PERSIST_OP_REFUSED;
	if (code) {
		err_set(&message, code, "worker %u: %s",
			exec->executor->env->id,
			err->code ? err->msg : err_text(code));
		reply.trouble = (uint32_t)err_errno(code);
		reply.why = (schema_str){ message.msg, strlen(message.msg) };
	}
	rpc_reply(exec->call, &reply);
}

static void report_upload(const struct execution *exec, uint64_t accepted)
{
	struct upload_report *r = &exec->executor->report;

	ARRAY_PUSH(&r->uploads, exec->req->step);
	ARRAY_PUSH(&r->accepted, accepted);
	ARRAY_PUSH(&r->in_flight, exec->progress.in_flight);
}

static void report_clear(struct upload_report *r)
{
	free(r->uploads.at);
	free(r->accepted.at);
	free(r->in_flight.at);
	*r = (struct upload_report){ 0 };
}

void execution_end(struct execution *exec, int code, const struct err *err)
{
	struct executor *executor = exec->executor;

	list_remove(&exec->link);
	executor->advanced |= !code;
	/* After a failure or staging, the leader still has the operation. */
	if (exec->req->kind == PERSIST_OP_PUT &&
	    (code || exec->phase == PUT_STAGE))
		report_upload(exec, code ? 0 : exec->progress.accepted);
	storage_use_end(&exec->storage, code);
	if (exec->state == EXECUTION_RUNNING && exec->share.len) {
		executor->budget->held -= exec->share.len;
		shares_done(&executor->memory, &exec->share);
	}
	if (exec->holds_draft)
		drafts_release(executor->drafts, exec->req->staged.draft);
	if (exec->mount)
		mount_put(exec->mount);
	reply_end(exec, code, err);
	free(exec->path);
	free(exec->to);
	free(exec->stage_dir);
	free(exec->receipt);
	free(exec->new_receipt);
	free(exec->kept);
	free(exec);
	if (list_empty(&executor->executions)) {
		loop_timer_stop(&executor->renewal);
		loop_timer_stop(&executor->expiry);
	}
	grant_memory(executor);
	env_release(executor->env);
}

static void on_execution_cancelled(struct task *t)
{
	struct execution *exec = container_of(t, struct execution, task);

	execution_end(exec, -ECANCELED, &exec->cancelled);
}

/* The operation ends in a later loop iteration. */
static void execution_cancel(struct execution *exec, const char *why)
{
	struct list *l, *next;
	struct storage_call *op;

	if (exec->cancelled.code)
		return;
	err_set(&exec->cancelled, -ECANCELED, "%s", why);
	atomic_store(&exec->lease_until_us, 0);
	if (exec->state == EXECUTION_AWAITING_MEMORY)
		shares_cancel(&exec->executor->memory, &exec->share);
	if (exec->state == EXECUTION_AWAITING_MEMORY ||
	    exec->state == EXECUTION_AWAITING_LEASE)
		loop_post(exec->executor->loop, &exec->task,
			  on_execution_cancelled);
	if (exec->reporting)
		cluster_cancel(exec->reporting);
	for (l = exec->ops.next; l != &exec->ops; l = next) {
		next = l->next;
		op = list_entry(l, struct storage_call, link);
		if (op->writes)
			exec->ufs->ops->write->cancel(exec->ufs, &op->write);
		else
			op_query_storage(op)->ops->cancel(op_query_storage(op),
							  &op->query);
	}
	rename_copy_admit(exec->executor);
}

/* ---- memory ---- */

static void execution_run(struct execution *exec)
{
	exec->state = EXECUTION_RUNNING;
	exec->executor->budget->held += exec->share.len;
	execute_operation(exec);
}

/* One upload may always run, even if readers have taken all the memory. */
static void grant_memory(struct executor *executor)
{
	struct shares *memory = &executor->memory;
	struct share_wait *share;

	while ((!memory->bytes ||
		executor->budget->held < executor->budget->max_held) &&
	       (share = shares_next(memory)))
		execution_run(container_of(share, struct execution, share));
}

/* Very large files need larger parts than usual. */
static size_t put_bytes(uint64_t length)
{
	const uint64_t usual = job_memory_cap(JOB_UPLOAD, PUT_BYTES);

	if (length / PARTS > usual)
		return length / PARTS;
	return length < usual ? length : usual;
}

static void execution_lease_acquired(struct execution *exec)
{
	const struct carry_out_request *req = exec->req;
	const uint64_t party = (uint64_t)req->mount << 2 | req->urgent << 1 |
			       (req->length <= SMALL_BYTES);

	atomic_store(&exec->lease_until_us, exec->executor->until_us);
	if ((!req->staged.draft && !req->source.id) || !req->length ||
	    exec->phase == PUT_PUBLISH) {
		execution_run(exec);
		return;
	}
	exec->state = EXECUTION_AWAITING_MEMORY;
	shares_wait(&exec->executor->memory, &exec->share, party,
		    put_bytes(req->length));
	grant_memory(exec->executor);
}

/* One part of an upload in flight. */
struct part_ticket {
	struct storage_flight flight;
	struct share_wait share; /* `len` is 0 unless the part is an extra */
};

static struct storage_window *upload_window(const struct execution *exec)
{
	return &mount_traffic(exec->executor->mounts, exec->req->mount)
			->uploads;
}

/* An extra part leaves a quarter of the budget to fetches and other uploads. */
static bool part_take_memory(struct execution *exec, struct share_wait *share,
			     size_t len)
{
	struct executor *executor = exec->executor;
	struct budget *budget = executor->budget;

	if (budget->held + len > budget->max_held / 4 * 3)
		return false;
	if (!shares_begin(&executor->extra_parts, share, exec->req->mount,
			  len)) {
		shares_cancel(&executor->extra_parts, share);
		return false;
	}
	budget->held += len;
	return true;
}

static void *on_part_begin(struct ufs_write *write, size_t len, bool extra)
{
	struct execution *exec =
		container_of(write, struct storage_call, write)->exec;
	struct storage_window *window = upload_window(exec);
	struct part_ticket *t;

	if (extra && !storage_window_has_room(window))
		return NULL;
	t = mem_alloc(sizeof(*t));
	if (extra && !part_take_memory(exec, &t->share, len)) {
		free(t);
		return NULL;
	}
	storage_window_begin(window, &t->flight, len,
			     loop_clock_us(exec->executor->loop));
	return t;
}

static void on_part_end(struct ufs_write *write, void *ticket, bool sent)
{
	struct execution *exec =
		container_of(write, struct storage_call, write)->exec;
	struct executor *executor = exec->executor;
	struct part_ticket *t = ticket;

	storage_window_end(upload_window(exec), &t->flight, sent,
			   loop_clock_us(executor->loop));
	if (t->share.len) {
		executor->budget->held -= t->share.len;
		shares_done(&executor->extra_parts, &t->share);
		grant_memory(executor);
	}
	free(t);
}

const struct ufs_part_gate execution_part_gate = { on_part_begin, on_part_end };

/* ---- the fencing lease ---- */

static void on_renewal(struct timer *t)
{
	struct executor *executor = container_of(t, struct executor, renewal);

	lease_request(executor);
	grant_memory(executor);
}

static void on_expiry(struct timer *t)
{
	struct executor *p = container_of(t, struct executor, expiry);
	struct execution *exec;
	struct list *l;

	for (l = p->executions.next; l != &p->executions; l = l->next) {
		exec = list_entry(l, struct execution, link);
		if (exec->state == EXECUTION_AWAITING_MEMORY ||
		    exec->state == EXECUTION_RUNNING)
			execution_cancel(exec,
					 "the leader did not renew the fencing "
					 "lease in time");
	}
}

static uint64_t lease_left_ms(const struct executor *executor)
{
	const uint64_t now_us = loop_clock_us(executor->loop);
	const uint64_t until_us = executor->until_us;

	return until_us > now_us ? (until_us - now_us) / 1000 : 0;
}

/* Starts the lease's timers, unless they are running. */
static void lease_start_timers(struct executor *executor)
{
	const uint64_t left_ms = lease_left_ms(executor);

	if (list_empty(&executor->executions) || executor->env->stopping)
		return;
	if (list_empty(&executor->renewal.link) && !executor->asking)
		loop_timer_start(executor->loop, &executor->renewal, RENEW_MS,
				 on_renewal);
	if (list_empty(&executor->expiry.link) && left_ms)
		loop_timer_start(executor->loop, &executor->expiry, left_ms,
				 on_expiry);
}

static bool is_unwanted(const struct execution *exec,
			const struct permit_reply *r)
{
	size_t i;

	for (i = 0; i < r->unwanted.n; i++)
		if (r->unwanted.at[i] == exec->req->step)
			return true;
	return false;
}

/* Applies a lease reply to one operation.  Returns whether the operation needs
 * a newer reply, because this one was requested before the operation
 * arrived. */
static bool apply_lease_reply(struct execution *exec,
			      const struct permit_reply *r)
{
	const struct executor *p = exec->executor;
	const bool good =
		r->permit == exec->req->permit && lease_left_ms(exec->executor);

	if (exec->cancelled.code || exec->state == EXECUTION_OPENING_MOUNT)
		return false;
	if (!good && exec->state == EXECUTION_AWAITING_LEASE &&
	    exec->asks == p->asks)
		return true;
	if (!good)
		execution_cancel(exec, "the leader revoked the fencing lease");
	else if (is_unwanted(exec, r) && !exec->req->give_up)
		execution_cancel(exec,
				 "the leader no longer needs the operation");
	else if (exec->state == EXECUTION_AWAITING_LEASE)
		execution_lease_acquired(exec);
	else
		atomic_store(&exec->lease_until_us, p->until_us);
	return false;
}

static void on_lease_reply(struct cluster_call *call, int code,
			   const void *reply)
{
	struct executor *executor = container_of(call, struct executor, ask);
	const struct permit_reply *r = reply;
	bool again = false;
	struct execution *exec;
	struct list *l;

	executor->asking = false;
	if (!code) {
		executor->permit = r->permit;
		executor->until_us =
			executor->asked_us + FENCING_LEASE_MS * UINT64_C(1000);
		loop_timer_stop(&executor->expiry);
	}
	for (l = executor->executions.next; l != &executor->executions;
	     l = l->next) {
		exec = list_entry(l, struct execution, link);
		if (!code)
			again |= apply_lease_reply(exec, r);
		else if (exec->state == EXECUTION_AWAITING_LEASE)
			execution_cancel(exec, call->err.msg);
	}
	if (again)
		lease_request(executor);
	lease_start_timers(executor);
}

static bool take_progress(struct execution *exec)
{
	bool advanced = exec->advanced;
	struct storage_call *op;
	struct list *l;

	exec->advanced = false;
	for (l = exec->ops.next; l != &exec->ops; l = l->next) {
		op = list_entry(l, struct storage_call, link);
		advanced |= op->write.advanced;
		op->write.advanced = false;
	}
	if (advanced)
		storage_use_progress(&exec->storage);
	return advanced;
}

/* Lists the operations that have advanced since the last renewal; the caller
 * frees the array.  One that waits for memory counts as advancing while others
 * do. */
static uint64_t *list_advanced(struct executor *p, size_t *n)
{
	uint64_t *ids;
	struct execution *exec;
	struct list *l;
	size_t all = 0;

	for (l = p->executions.next; l != &p->executions; l = l->next)
		all++;
	ids = mem_array(all + 1, sizeof(*ids));
	*n = 0;
	for (l = p->executions.next; l != &p->executions; l = l->next) {
		exec = list_entry(l, struct execution, link);
		if (exec->state != EXECUTION_AWAITING_MEMORY &&
		    take_progress(exec))
			ids[(*n)++] = exec->req->step;
	}
	p->advanced |= *n > 0;
	for (l = p->executions.next; p->advanced && l != &p->executions;
	     l = l->next) {
		exec = list_entry(l, struct execution, link);
		if (exec->state == EXECUTION_AWAITING_MEMORY)
			ids[(*n)++] = exec->req->step;
	}
	p->advanced = false;
	return ids;
}

/* The caller frees the array. */
static uint64_t *list_copied(struct executor *p, size_t *n)
{
	uint64_t *ids = NULL;

	for (struct list *l = p->executions.next; l != &p->executions;
	     l = l->next) {
		const struct execution *exec =
			list_entry(l, struct execution, link);

		if (exec->copied) {
			ids = mem_resize(ids, *n + 1, sizeof(*ids));
			ids[(*n)++] = exec->req->step;
		}
	}
	return ids;
}

/* Runs before each attempt.  The lease counts from when the successful attempt
 * was sent. */
static void prepare_lease_request(struct cluster_call *call)
{
	struct executor *executor = container_of(call, struct executor, ask);
	struct upload_report *r = &executor->report;
	struct permit_request req = { .worker = executor->env->id,
				      .reports_progress = true };
	uint64_t *advanced = list_advanced(executor, &req.advanced.n);
	uint64_t *copied = list_copied(executor, &req.copied.n);

	req.advanced.at = advanced;
	req.copied.at = copied;
	FOR_EACH (struct execution, exec, &executor->executions, link)
		if (exec->progress.accepted || exec->progress.in_flight)
			report_upload(exec, exec->progress.accepted);
	req.uploads = (schema_u64_array){ r->uploads.at, r->uploads.n };
	req.accepted = (schema_u64_array){ r->accepted.at, r->accepted.n };
	req.in_flight = (schema_u64_array){ r->in_flight.at, r->in_flight.n };
	executor->asks++;
	executor->asked_us = loop_clock_us(executor->loop);
	cluster_encode(call, &req);
	free(advanced);
	free(copied);
	report_clear(r);
}

static void lease_request(struct executor *executor)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_MASTER,
		.answer_ms = ANSWER_MS,
		.prepare = prepare_lease_request
	};

	if (executor->asking || executor->env->stopping)
		return;
	executor->asking = true;
	loop_timer_stop(&executor->renewal);
	cluster_send(executor->cluster, &executor->ask, &how,
		     RPC_MASTER_METHOD(permit), NULL, on_lease_reply);
}

/* ---- the call ---- */

static void on_mount(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err)
{
	struct execution *exec =
		container_of(wait, struct execution, mount_wait);
	struct executor *executor = exec->executor;
	struct err refusal;

	exec->mount = m;
	if (!m || exec->cancelled.code) {
		execution_end(exec, m ? -ECANCELED : code,
			      m ? &exec->cancelled : err);
		return;
	}
	exec->ufs = exec->req->links ? ufs_links_wrap(&exec->links, m->ufs)
				     : m->ufs;
	if (!exec->ufs->ops->write) {
		code = err_set(&refusal, -EROFS,
			       "%s:// storage does not support writes",
			       exec->ufs->ops->scheme);
		execution_end(exec, code, &refusal);
		return;
	}
	if (staging_is_skipped(exec)) {
		execution_end(exec, 0, NULL);
		return;
	}
	if (exec->req->permit == executor->permit &&
	    lease_left_ms(executor) > FENCING_LEASE_MS / 2) {
		lease_start_timers(executor);
		execution_lease_acquired(exec);
		return;
	}
	exec->state = EXECUTION_AWAITING_LEASE;
	exec->asks = executor->asks;
	lease_request(executor);
}

static void on_caller_gone(void *owner)
{
	execution_cancel(owner,
			 "the leader cancelled the operation or disconnected");
}

static void on_cut_off(struct storage_use *use)
{
	struct execution *exec = container_of(use, struct execution, storage);

	for (struct list *l = exec->ops.next; l != &exec->ops; l = l->next)
		list_entry(l, struct storage_call, link)->write.skip_cleanup =
			true;
	execution_cancel(
		exec, "this worker cannot reach the storage, but others can");
}

static char *path_copy(schema_bytes path)
{
	return mem_strn(path.len ? path.ptr : "", path.len);
}

static bool is_path_below(schema_bytes path)
{
	const char *name;
	size_t at = 0, len;

	for (; (name = path_component(path.ptr, path.len, &at, &len));
	     at += len)
		if (!path_name_ok(name, len))
			return false;
	return path.len && *(const char *)path.ptr != '/';
}

/* Validates a request.  The only valid operations on the root directory set its
 * attributes. */
static bool is_valid_operation(const struct carry_out_request *req)
{
	size_t i;

	for (i = 0; i < req->others.n; i++)
		if (!is_path_below(req->others.at[i]))
			return false;
	if ((req->kind == PERSIST_OP_MOVE || req->to.len) &&
	    !is_path_below(req->to))
		return false;
	if (req->stage > STAGE_ALWAYS ||
	    (req->stage_dir.len && !is_path_below(req->stage_dir)))
		return false;
	if (!req->path.len)
		return req->kind == PERSIST_OP_ATTRS ||
		       (req->kind == PERSIST_OP_PUT && S_ISDIR(req->mode));
	return req->kind <= PERSIST_OP_SET_ASIDE && req->others.n < 1000 &&
	       is_path_below(req->path);
}

void serve_carry_out(struct executor *executor, struct rpc_call *call,
		     const struct carry_out_request *req)
{
	const struct rpc_peer *peer = rpc_call_peer(call);
	struct execution *exec;

	if (!peer->has_key || peer->role != RPC_MASTER) {
		rpc_fail(call, -EACCES,
			 "only a master may send persist operations");
		return;
	}
	if (!is_valid_operation(req) || !execution_conditions_are_valid(req)) {
		rpc_fail(call, -EINVAL,
			 "the persist operation is invalid, or this worker "
			 "does not support it");
		return;
	}
	exec = mem_alloc(sizeof(*exec));
	exec->executor = executor;
	exec->call = call;
	exec->req = req;
	exec->path = path_copy(req->path);
	exec->to = path_copy(req->to);
	execution_set_condition(exec);
	staging_init(exec);
	exec->holds_draft = req->staged.draft &&
			    drafts_hold(executor->drafts, req->staged.draft);
	exec->mount_wait.done = on_mount;
	list_init(&exec->ops);
	list_push_back(&executor->executions, &exec->link);
	env_hold(executor->env);
	rpc_call_on_cancel(call, on_caller_gone, exec);
	if (executor->env->stopping || executor->refuses)
		execution_cancel(exec, "the worker is shutting down");
	exec->storage.rerouted = on_cut_off;
	storage_use_begin(executor->mounts, &exec->storage, req->mount);
	if (exec->storage.relay)
		on_cut_off(&exec->storage);
	if (exec->cancelled.code)
		execution_end(exec, -ECANCELED, &exec->cancelled);
	else
		mount_get_verified(executor->mounts, &exec->mount_wait,
				   req->mount);
}

void executor_init(struct executor *executor, struct worker_env *env,
		   const struct executor_options *o)
{
	executor->env = env;
	executor->loop = env->loop;
	executor->cluster = env->cluster;
	executor->budget = o->budget;
	executor->mounts = o->mounts;
	executor->drafts = o->drafts;
	if (o->state_dir)
		run_hints_read(o->state_dir, &executor->hints);
	list_init(&executor->executions);
	list_init(&executor->waiting_streams);
	list_init(&executor->renewal.link);
	list_init(&executor->expiry.link);
	shares_open(&executor->memory, executor->budget->max_held / 2);
	shares_open(&executor->extra_parts, executor->budget->max_held / 2);
}

void executor_refuse(struct executor *executor, bool refuses)
{
	executor->refuses = refuses;
}

bool executor_is_idle(const struct executor *executor)
{
	return list_empty(&executor->executions);
}

void executor_stop(struct executor *executor)
{
	struct list *l;

	loop_timer_stop(&executor->renewal);
	loop_timer_stop(&executor->expiry);
	for (l = executor->executions.next; l != &executor->executions;
	     l = l->next)
		execution_cancel(list_entry(l, struct execution, link),
				 "the worker is shutting down");
}

void executor_close(struct executor *executor)
{
	report_clear(&executor->report);
	shares_close(&executor->memory);
	shares_close(&executor->extra_parts);
}
