/*
 * Answers the calls that change entries which exist in the cache only.
 *
 * Each is one command of the journal, and the answer is what became of it.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/serve/state.h"

struct entry_op {
	struct term *term;
	struct rpc_call *call;
	struct journal_req journal;
	/* Answers with what has the id. */
	void (*reply)(struct entry_op *op, uint64_t id);
};

static void on_changed(struct journal_req *journal,
		       const struct namespace_result *res)
{
	struct entry_op *op = container_of(journal, struct entry_op, journal);

	if (res->code == -EROFS)
		rpc_fail(op->call, res->code,
			 "a storage has it, and acached does not write there");
	else if (res->code == -EBUSY)
		rpc_fail(op->call, res->code,
			 "it is the top, or something is mounted below it");
	else if (res->code == -EOPNOTSUPP)
		rpc_fail(op->call, res->code,
			 "a master of this cluster is too old for it: update "
			 "all of them first");
	else if (res->code)
		rpc_fail(op->call, res->code, "%s", err_text(res->code));
	else
		op->reply(op, res->id);
	free(op);
}

static void change(struct term *t, struct rpc_call *call,
		   const struct origin *origin, struct journal_record *r,
		   void (*reply)(struct entry_op *op, uint64_t id))
{
	struct entry_op *op = mem_alloc(sizeof(*op));

	op->term = t;
	op->call = call;
	op->reply = reply;
	r->stamp.client = origin->client;
	r->stamp.sequence = origin->sequence;
	sessions_hold_answer(&t->sessions, call);
	journal_submit(t->o.journal, r, &op->journal, on_changed);
}

/* What is there now: by the time of a retry it may be another's, or gone. */
static struct attr attr_now(const struct entry_op *op, uint64_t id,
			    char version[VERSION_MAX])
{
	struct inode_view v;

	if (namespace_get(journal_namespace(op->term->o.journal), id, &v))
		return (struct attr){ .id = id };
	return attr_of(&v, version);
}

static void reply_create(struct entry_op *op, uint64_t id)
{
	char version[VERSION_MAX];
	const struct create_reply reply = { .attr = attr_now(op, id, version) };

	rpc_reply(op->call, &reply);
}

void serve_create(void *role, struct rpc_call *call, const void *request)
{
	const struct create_request *req = request;
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { req->at, req->mode, req->uid, req->gid,
			    req->parents },
	};

	change(role, call, &req->origin, &r, reply_create);
}

static void reply_rename(struct entry_op *op, uint64_t id)
{
	const struct rename_reply reply = { .id = id };

	rpc_reply(op->call, &reply);
}

void serve_rename(void *role, struct rpc_call *call, const void *request)
{
	const struct rename_request *req = request;
	struct journal_record r = {
		.type = JOURNAL_rename,
		.rename = { req->from, req->to, req->into, req->keep },
	};

	change(role, call, &req->origin, &r, reply_rename);
}

static void reply_remove(struct entry_op *op, uint64_t id)
{
	const struct remove_reply reply = { .id = id };

	rpc_reply(op->call, &reply);
}

void serve_remove(void *role, struct rpc_call *call, const void *request)
{
	const struct remove_request *req = request;
	struct journal_record r = {
		.type = JOURNAL_remove,
		.remove = { req->at, req->what },
	};

	change(role, call, &req->origin, &r, reply_remove);
}

static void reply_set_attr(struct entry_op *op, uint64_t id)
{
	char version[VERSION_MAX];
	const struct set_attr_reply reply = { .attr = attr_now(op, id,
							       version) };

	rpc_reply(op->call, &reply);
}

void serve_set_attr(void *role, struct rpc_call *call, const void *request)
{
	const struct set_attr_request *req = request;
	struct journal_record r = {
		.type = JOURNAL_set_attr,
		.set_attr = { req->at, req->given, req->mode, req->uid,
			      req->gid, req->mtime_ns },
	};

	change(role, call, &req->origin, &r, reply_set_attr);
}

void serve_plan_write(void *role ATTR_UNUSED, struct rpc_call *call,
		      const void *request ATTR_UNUSED)
{
	rpc_fail(call, -ENOSYS, "this master does not write");
}

void serve_commit(void *role ATTR_UNUSED, struct rpc_call *call,
		  const void *request ATTR_UNUSED)
{
	rpc_fail(call, -ENOSYS, "this master does not write");
}

void serve_set_xattr(void *role ATTR_UNUSED, struct rpc_call *call,
		     const void *request ATTR_UNUSED)
{
	rpc_fail(call, -ENOSYS, "this master does not write");
}

void serve_xattrs(void *role ATTR_UNUSED, struct rpc_call *call,
		  const void *request ATTR_UNUSED)
{
	rpc_fail(call, -ENOSYS, "this master does not write");
}
