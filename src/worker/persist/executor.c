/*
 * Answers the call `carry_out`.
 *
 * When all goes well: the step gets its mount, the permit that it names, and
 * memory if it puts a file; it runs (persist_step.c), and the answer is its
 * end. While there are steps the permit is renewed, so only the first after a
 * pause waits for the leader.
 *
 * A step is cancelled when the permit runs out or gets another number, when the
 * leader no longer wants it or is gone, and when the worker stops.  From that
 * moment it publishes nothing.  It is answered when the storage has let go of
 * it, like one that has failed: the leader tries again.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/persist_ops.h"
#include "worker/persist/execution.h"
#include "worker/write/drafts.h"

enum {
	RENEW_MS = FENCING_LEASE_MS / 8,
	ANSWER_MS = FENCING_LEASE_MS / 2, /* then the leader is asked again */
	PUT_BYTES = 64 << 20,             /* that one put takes, as a rule */
	PARTS = 9000,          /* that a file may have in each storage */
	SMALL_BYTES = 1 << 20, /* Such puts do not wait for larger ones. */
};

static void permit_ask(struct executor *executor);
static void grant_memory(struct executor *executor);

/* ---- requests to the storage ---- */

static void op_end(struct carry_op *op, int code, const struct err *err)
{
	list_remove(&op->link);
	op->carry->advanced |= !code;
	op->err = err;
	op->done(op, code);
}

static void on_op_cancelled(struct task *t)
{
	struct carry_op *op = container_of(t, struct carry_op, task);

	op_end(op, -ECANCELED, &op->carry->cancelled);
}

/* False: it is not to be made. */
static bool op_begin(struct carry_op *op, bool writes, carry_op_fn done)
{
	struct carry *c = op->carry;

	op->writes = writes;
	op->done = done;
	list_init(&op->link);
	if (c->cancelled.code)
		loop_post(c->executor->loop, &op->task, on_op_cancelled);
	else
		list_push_back(&c->ops, &op->link);
	return !c->cancelled.code;
}

static bool may_publish(struct ufs_write *write)
{
	struct carry *c = container_of(write, struct carry_op, write)->carry;

	return loop_clock_us(c->executor->loop) <
	       atomic_load(&c->permitted_until_us);
}

static void on_written(struct ufs_write *write, int code)
{
	struct carry_op *op = container_of(write, struct carry_op, write);

	op->carry->unsure |= write->unsure;
	op_end(op, code, &write->err);
}

void carry_write(struct carry_op *op, ufs_write_fn fn, carry_op_fn done)
{
	op->write.may_publish = may_publish;
	if (op_begin(op, true, done))
		fn(op->carry->ufs, &op->write, on_written);
}

static void on_looked(struct ufs_req *look, ssize_t result)
{
	op_end(container_of(look, struct carry_op, look),
	       result < 0 ? (int)result : 0, &look->err);
}

static void on_impossible(struct task *t)
{
	struct carry_op *op = container_of(t, struct carry_op, task);

	op_end(op, -ENOENT, &op->look.err);
}

/* Asked for a path that it cannot have, a storage may fail for ever. */
void carry_look(struct carry_op *op,
		void (*fn)(struct ufs *u, struct ufs_req *req,
			   ufs_done_fn done),
		carry_op_fn done)
{
	struct ufs *ufs = op->carry->ufs;

	if (!op_begin(op, false, done))
		return;
	if (ufs->ops->write->check_path(ufs, op->look.path, NULL)) {
		list_remove(&op->link);
		loop_post(op->carry->executor->loop, &op->task, on_impossible);
		return;
	}
	fn(ufs, &op->look, on_looked);
}

/* ---- the end of a step ---- */

static void reply_end(struct carry *c, int code, const struct err *err)
{
	struct carry_out_reply reply = {
		.end = {
			.step = c->req->step,
			.result = c->result,
			.version = { c->version.bytes, c->version.len },
			.was = { c->was.bytes, c->was.len },
			.has_attrs = c->has_attrs,
			.mode = c->theirs.mode,
			.uid = c->theirs.uid,
			.gid = c->theirs.gid,
			.length = c->theirs.size,
			.mtime_ns = c->theirs.mtime_ns,
		},
		.unsure = c->unsure,
	};
	struct err told;

	if (code == -ECANCELED && c->cancelled.code)
		err = &c->cancelled;
	if (code) {
		err_set(&told, code, "worker %u: %s", c->executor->env->id,
			err->code ? err->msg : err_text(code));
		reply.trouble = (uint32_t)err_errno(code);
		reply.why = (schema_str){ told.msg, strlen(told.msg) };
	}
	rpc_reply(c->call, &reply);
}

void carry_end(struct carry *c, int code, const struct err *err)
{
	struct executor *executor = c->executor;

	list_remove(&c->link);
	executor->advanced |= !code;
	if (c->state == CARRY_RUNNING && c->turn.len) {
		executor->budget->held -= c->turn.len;
		shares_done(&executor->memory, &c->turn);
	}
	if (c->holds_draft)
		drafts_let_go(executor->drafts, c->req->staged.draft);
	if (c->mount)
		mount_put(c->mount);
	reply_end(c, code, err);
	free(c->path);
	free(c->to);
	free(c);
	if (list_empty(&executor->carries)) {
		loop_timer_stop(&executor->renewal);
		loop_timer_stop(&executor->expiry);
	}
	grant_memory(executor);
	env_release(executor->env);
}

static void on_carry_dropped(struct task *t)
{
	struct carry *c = container_of(t, struct carry, task);

	carry_end(c, -ECANCELED, &c->cancelled);
}

/* The step ends in a later turn. */
static void carry_cancel(struct carry *c, const char *why)
{
	struct list *l, *next;
	struct carry_op *op;

	if (c->cancelled.code)
		return;
	err_set(&c->cancelled, -ECANCELED, "%s", why);
	atomic_store(&c->permitted_until_us, 0);
	if (c->state == CARRY_WAITING)
		shares_cancel(&c->executor->memory, &c->turn);
	if (c->state == CARRY_WAITING || c->state == CARRY_ASKING)
		loop_post(c->executor->loop, &c->task, on_carry_dropped);
	if (c->telling)
		cluster_cancel(c->telling);
	for (l = c->ops.next; l != &c->ops; l = next) {
		next = l->next;
		op = list_entry(l, struct carry_op, link);
		if (op->writes)
			c->ufs->ops->write->cancel(c->ufs, &op->write);
		else
			c->ufs->ops->cancel(c->ufs, &op->look);
	}
}

/* ---- memory ---- */

static void carry_run(struct carry *c)
{
	c->state = CARRY_RUNNING;
	c->executor->budget->held += c->turn.len;
	carry_step(c);
}

/* Readers do not keep puts from going on, one at a time at least. */
static void grant_memory(struct executor *executor)
{
	struct shares *memory = &executor->memory;
	struct share_wait *turn;

	while ((!memory->bytes ||
		executor->budget->held < executor->budget->max_held) &&
	       (turn = shares_next(memory)))
		carry_run(container_of(turn, struct carry, turn));
}

/* The longest files have parts that are larger than usual. */
static size_t put_bytes(uint64_t length)
{
	if (length / PARTS > PUT_BYTES)
		return length / PARTS;
	return length < PUT_BYTES ? length : PUT_BYTES;
}

static void carry_permitted(struct carry *c)
{
	const struct carry_out_request *req = c->req;
	const uint64_t party = (uint64_t)req->mount << 2 | req->urgent << 1 |
			       (req->length <= SMALL_BYTES);

	atomic_store(&c->permitted_until_us, c->executor->until_us);
	if ((!req->staged.draft && !req->source.id) || !req->length) {
		carry_run(c);
		return;
	}
	c->state = CARRY_WAITING;
	shares_wait(&c->executor->memory, &c->turn, party,
		    put_bytes(req->length));
	grant_memory(c->executor);
}

/* ---- permits ---- */

static void on_renewal(struct timer *t)
{
	struct executor *executor = container_of(t, struct executor, renewal);

	permit_ask(executor);
	grant_memory(executor);
}

static void on_expiry(struct timer *t)
{
	struct executor *p = container_of(t, struct executor, expiry);
	struct carry *c;
	struct list *l;

	for (l = p->carries.next; l != &p->carries; l = l->next) {
		c = list_entry(l, struct carry, link);
		if (c->state == CARRY_WAITING || c->state == CARRY_RUNNING)
			carry_cancel(c,
				     "the leader has not renewed its permit");
	}
}

static uint64_t permit_left_ms(const struct executor *executor)
{
	const uint64_t now_us = loop_clock_us(executor->loop);
	const uint64_t until_us = executor->until_us;

	return until_us > now_us ? (until_us - now_us) / 1000 : 0;
}

/* Starts the timers that do not run. */
static void permit_watch(struct executor *executor)
{
	const uint64_t left_ms = permit_left_ms(executor);

	if (list_empty(&executor->carries) || executor->env->stopping)
		return;
	if (list_empty(&executor->renewal.link) && !executor->asking)
		loop_timer_start(executor->loop, &executor->renewal, RENEW_MS,
				 on_renewal);
	if (list_empty(&executor->expiry.link) && left_ms)
		loop_timer_start(executor->loop, &executor->expiry, left_ms,
				 on_expiry);
}

static bool is_unwanted(const struct carry *c, const struct permit_reply *r)
{
	size_t i;

	for (i = 0; i < r->unwanted.n; i++)
		if (r->unwanted.at[i] == c->req->step)
			return true;
	return false;
}

/* Returns whether the step needs a later answer: this one was asked for before
 * it came. */
static bool heed_permit(struct carry *c, const struct permit_reply *r)
{
	const struct executor *p = c->executor;
	const bool good =
		r->permit == c->req->permit && permit_left_ms(c->executor);

	if (c->cancelled.code || c->state == CARRY_MOUNTING)
		return false;
	if (!good && c->state == CARRY_ASKING && c->asks == p->asks)
		return true;
	if (!good)
		carry_cancel(c, "the leader has taken its permit back");
	else if (is_unwanted(c, r) && !c->req->give_up)
		carry_cancel(c, "it is of no use any more");
	else if (c->state == CARRY_ASKING)
		carry_permitted(c);
	else
		atomic_store(&c->permitted_until_us, p->until_us);
	return false;
}

static void on_permit(struct cluster_call *call, int code, const void *reply)
{
	struct executor *executor = container_of(call, struct executor, ask);
	const struct permit_reply *r = reply;
	bool again = false;
	struct carry *c;
	struct list *l;

	executor->asking = false;
	if (!code) {
		executor->permit = r->permit;
		executor->until_us =
			executor->asked_us + FENCING_LEASE_MS * UINT64_C(1000);
		loop_timer_stop(&executor->expiry);
	}
	for (l = executor->carries.next; l != &executor->carries; l = l->next) {
		c = list_entry(l, struct carry, link);
		if (!code)
			again |= heed_permit(c, r);
		else if (c->state == CARRY_ASKING)
			carry_cancel(c, call->err.msg);
	}
	if (again)
		permit_ask(executor);
	permit_watch(executor);
}

static bool take_progress(struct carry *c)
{
	bool advanced = c->advanced;
	struct carry_op *op;
	struct list *l;

	c->advanced = false;
	for (l = c->ops.next; l != &c->ops; l = l->next) {
		op = list_entry(l, struct carry_op, link);
		advanced |= op->write.advanced;
		op->write.advanced = false;
	}
	return advanced;
}

/* The steps that have advanced since the last time, for the caller to free.  A
 * step that waits for memory advances with those that have it. */
static uint64_t *list_advanced(struct executor *p, size_t *n)
{
	uint64_t *steps;
	struct carry *c;
	struct list *l;
	size_t all = 0;

	for (l = p->carries.next; l != &p->carries; l = l->next)
		all++;
	steps = mem_array(all + 1, sizeof(*steps));
	*n = 0;
	for (l = p->carries.next; l != &p->carries; l = l->next) {
		c = list_entry(l, struct carry, link);
		if (c->state != CARRY_WAITING && take_progress(c))
			steps[(*n)++] = c->req->step;
	}
	p->advanced |= *n > 0;
	for (l = p->carries.next; p->advanced && l != &p->carries;
	     l = l->next) {
		c = list_entry(l, struct carry, link);
		if (c->state == CARRY_WAITING)
			steps[(*n)++] = c->req->step;
	}
	p->advanced = false;
	return steps;
}

/* A permit counts from the attempt that is answered. */
static void prepare_ask(struct cluster_call *call)
{
	struct executor *executor = container_of(call, struct executor, ask);
	struct permit_request req = { .worker = executor->env->id,
				      .reports_progress = true };
	uint64_t *advanced = list_advanced(executor, &req.advanced.n);

	req.advanced.at = advanced;
	executor->asks++;
	executor->asked_us = loop_clock_us(executor->loop);
	cluster_encode(call, &req);
	free(advanced);
}

static void permit_ask(struct executor *executor)
{
	const struct cluster_how how = { .target = CLUSTER_MASTER,
					 .answer_ms = ANSWER_MS,
					 .prepare = prepare_ask };

	if (executor->asking || executor->env->stopping)
		return;
	executor->asking = true;
	loop_timer_stop(&executor->renewal);
	cluster_ask(executor->cluster, &executor->ask, &how,
		    RPC_MASTER_METHOD(permit), NULL, on_permit);
}

/* ---- the call ---- */

static void on_mount(struct mount_wait *wait, struct mount *m, int code,
		     const struct err *err)
{
	struct carry *c = container_of(wait, struct carry, mount_wait);
	struct executor *executor = c->executor;
	struct err refusal;

	c->mount = m;
	if (!m || c->cancelled.code) {
		carry_end(c, m ? -ECANCELED : code, m ? &c->cancelled : err);
		return;
	}
	c->ufs = m->ufs;
	if (!c->ufs->ops->write) {
		code = err_set(&refusal, -EROFS, "%s:// takes no writes",
			       c->ufs->ops->scheme);
		carry_end(c, code, &refusal);
		return;
	}
	if (c->req->permit == executor->permit &&
	    permit_left_ms(executor) > FENCING_LEASE_MS / 2) {
		permit_watch(executor);
		carry_permitted(c);
		return;
	}
	c->state = CARRY_ASKING;
	c->asks = executor->asks;
	permit_ask(executor);
}

static void on_caller_gone(void *owner)
{
	carry_cancel(owner, "the leader waits for it no longer");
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

/* Only its attributes are a step of the root. */
static bool is_step(const struct carry_out_request *req)
{
	size_t i;

	for (i = 0; i < req->others.n; i++)
		if (!is_path_below(req->others.at[i]))
			return false;
	if ((req->kind == PERSIST_OP_MOVE || req->to.len) &&
	    !is_path_below(req->to))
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
	struct carry *c;

	if (!peer->has_key || peer->role != RPC_MASTER) {
		rpc_fail(call, -EACCES, "only masters have storages changed");
		return;
	}
	if (!is_step(req) || !carry_condition_ok(&req->condition)) {
		rpc_fail(call, -EINVAL, "this worker knows no such step");
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->executor = executor;
	c->call = call;
	c->req = req;
	c->path = path_copy(req->path);
	c->to = path_copy(req->to);
	carry_take_condition(c);
	c->holds_draft = req->staged.draft &&
			 drafts_hold(executor->drafts, req->staged.draft);
	c->mount_wait.done = on_mount;
	list_init(&c->ops);
	list_push_back(&executor->carries, &c->link);
	env_hold(executor->env);
	rpc_call_on_cancel(call, on_caller_gone, c);
	if (executor->env->stopping)
		carry_cancel(c, "it stops");
	mount_get(executor->mounts, &c->mount_wait, req->mount);
}

void persisting_open(struct executor *executor, struct worker_env *env,
		     const struct executor_options *o)
{
	executor->env = env;
	executor->loop = env->loop;
	executor->cluster = env->cluster;
	executor->budget = o->budget;
	executor->mounts = o->mounts;
	executor->drafts = o->drafts;
	list_init(&executor->carries);
	list_init(&executor->renewal.link);
	list_init(&executor->expiry.link);
	shares_open(&executor->memory, executor->budget->max_held / 2);
}

void persisting_stop(struct executor *executor)
{
	struct list *l;

	loop_timer_stop(&executor->renewal);
	loop_timer_stop(&executor->expiry);
	for (l = executor->carries.next; l != &executor->carries; l = l->next)
		carry_cancel(list_entry(l, struct carry, link), "it stops");
}

void persisting_close(struct executor *executor)
{
	shares_close(&executor->memory);
}
