/*
 * Serves the calls about persisting (write-back to the storage): those of
 * clients that wait for it, and those of the workers that execute it.  See
 * wire/persist.h and master/persist/persister.h.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/serve/serve.h"

#define PATH_BYTES 8192

/* ---- persist ---- */

struct persist_handler {
	struct term *term;
	struct rpc_call *call;
	struct resolve resolve;
	struct persist_wait wait;
	char *path;      /* absolute; NULL if the call names an ino */
	bool is_missing; /* The wait is for the path's nearest parent. */
};

static void persist_handler_free(struct persist_handler *op)
{
	free(op->path);
	free(op);
}

/* If the caller is the writer of a file in conflict, fails the call, frees `op`
 * and returns true.  The reply is held until the writer's mountpoint has
 * received the resulting name changes. */
static bool fail_by_conflict(struct persist_handler *op, uint64_t ino)
{
	const int code =
		op->wait.by_writer
			? conflicts_error(
				  journal_namespace(op->term->o.journal), ino)
			: 0;

	if (!code)
		return false;
	sessions_hold_answer(&op->term->sessions, op->call);
	rpc_fail(op->call, code,
		 "another writer has %s the file in the storage",
		 code == -EEXIST ? "created" : "changed");
	persist_handler_free(op);
	return true;
}

static void reply_with_uploads(struct persist_handler *op,
			       struct persist_reply reply)
{
	if (!reply.done)
		upload_progress_fill(&op->term->upload_progress,
				     journal_namespace(op->term->o.journal),
				     op->wait.ino, &reply);
	rpc_reply(op->call, &reply);
}

static void on_waited(struct persist_wait *wait,
		      const struct persist_reply *reply)
{
	struct persist_handler *op =
		container_of(wait, struct persist_handler, wait);
	struct err err;

	if (reply && fail_by_conflict(op, wait->ino))
		return;
	if (reply && reply->done && persister_wait_refusal(wait, &err))
		rpc_fail_err(op->call, err.code, &err);
	else if (reply && reply->done && op->is_missing)
		rpc_fail(op->call, -ENOENT, "%s", err_text(-ENOENT));
	else if (reply)
		reply_with_uploads(op, *reply);
	else
		rpc_fail(op->call, ERR_NOT_LEADER, "%s",
			 err_text(ERR_NOT_LEADER));
	persist_handler_free(op);
}

/* `v` is valid only if `code` is 0. */
static void wait_at(struct persist_handler *op, int code,
		    const struct inode_view *v)
{
	if (code) {
		rpc_fail(op->call, code, "%s", err_text(code));
		persist_handler_free(op);
		return;
	}
	op->wait.ino = v->ino;
	persister_wait(&op->term->persister, &op->wait);
}

/* Without `all`, a missing path fails only once the storage lacks it too.  Only
 * a wait for its nearest parent covers a pending removal or rename. */
static void wait_for_missing(struct persist_handler *op)
{
	const struct namespace *ns = journal_namespace(op->term->o.journal);
	struct inode_view dir = { 0 };
	const char *name;
	size_t len = strlen(op->path), at;

	if (!op->wait.all && !op->wait.release &&
	    namespace_find(ns, op->path, len, &dir, &at) == -ENOENT &&
	    (name = path_component(op->path, len, &at, &len)))
		op->is_missing = persist_ops_hide_name(
			ns, dir.id, (schema_bytes){ name, len });
	wait_at(op, op->is_missing ? 0 : -ENOENT, &dir);
}

static void on_resolved(struct resolve *r, int code, const struct err *err)
{
	struct persist_handler *op =
		container_of(r, struct persist_handler, resolve);

	if (!code) {
		wait_at(op, 0, &r->at);
	} else if (code == -ENOENT) {
		wait_for_missing(op);
	} else {
		rpc_fail_err(op->call, code, err);
		persist_handler_free(op);
	}
}

static void wait_below(struct persist_handler *op, uint64_t dir,
		       schema_bytes rest)
{
	struct term *t = op->term;
	char path[2 * PATH_BYTES];
	struct inode_view v;
	ssize_t len = namespace_path(journal_namespace(t->o.journal), dir, path,
				     PATH_BYTES);
	int rv;

	if (len < 0 || rest.len >= PATH_BYTES) {
		wait_at(op, -ENAMETOOLONG, NULL);
		return;
	}
	path[len++] = '/';
	memcpy(path + len, rest.ptr, rest.len);
	len += (ssize_t)rest.len;
	op->path = mem_strn(path, (size_t)len);
	rv = resolve_known(&t->loader, path, (size_t)len, &v);
	if (rv == -EAGAIN)
		resolve_start(&op->resolve, &t->loader, path, (size_t)len,
			      false, on_resolved);
	else if (rv == -ENOENT)
		wait_for_missing(op);
	else
		wait_at(op, rv, &v);
}

void serve_persist(void *role, struct rpc_call *call, const void *request)
{
	const struct persist_request *req = request;
	struct persist_handler *op = mem_alloc(sizeof(*op));
	struct term *t = role;
	struct inode_view v;
	const int rv = namespace_get_ino(journal_namespace(t->o.journal),
					 req->at.dir, &v);

	op->term = t;
	op->call = call;
	op->wait.all = req->all;
	op->wait.release = req->release;
	op->wait.since = req->since;
	op->wait.done = on_waited;
	op->wait.by_writer = !req->all && !req->at.path.len;
	if (fail_by_conflict(op, req->at.dir))
		return;
	if (!rv && req->at.path.len)
		wait_below(op, v.id, req->at.path);
	else
		wait_at(op, rv, &v);
}

void serve_unstored(void *role, struct rpc_call *call, const void *request)
{
	const struct unstored_request *req = request;
	struct term *t = role;

	persister_unstored(&t->persister, call, req);
}

void serve_recover(void *role, struct rpc_call *call, const void *request)
{
	const struct recover_request *req = request;
	struct term *t = role;

	if (wait_for_workers(t, call, request, serve_recover))
		return;
	if (req->confirm)
		sessions_hold_answer(&t->sessions, call);
	persister_recover(&t->persister, call, req);
}

/* ---- workers ---- */

static bool is_worker(struct rpc_call *call)
{
	const struct rpc_peer *peer = rpc_call_peer(call);

	if (peer->role == RPC_WORKER)
		return true;
	rpc_fail(call, -EACCES, "only workers may write to storages");
	return false;
}

void serve_permit(void *role, struct rpc_call *call, const void *request)
{
	const struct permit_request *req = request;
	struct permit_reply reply;
	struct term *t = role;
	uint64_t *unwanted;

	if (!is_worker(call))
		return;
	upload_progress_note(&t->upload_progress,
			     journal_namespace(t->o.journal), req);
	unwanted = persister_renew_lease(&t->persister, req, &reply);
	rpc_reply(call, &reply);
	free(unwanted);
}

void serve_flush_worker(void *role, struct rpc_call *call, const void *request)
{
	const struct flush_worker_request *req = request;
	struct term *t = role;
	struct known_worker *k = workers_get(&t->workers, req->worker);

	if (!is_worker(call))
		return;
	if (req->evacuate && k && !k->evacuating) {
		k->evacuating = true;
		durable_schedule_scan(&t->retention.durable, 0);
	}
	persister_flush(&t->persister, call, req);
}

void serve_moved(void *role, struct rpc_call *call, const void *request)
{
	struct term *t = role;

	if (is_worker(call))
		persister_moved(&t->persister, call, request);
}
