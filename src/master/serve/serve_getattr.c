/* Serves `getattr`.  On request, it first settles the time of a directory, or
 * compares a file with the storage (wire/version_check.h). */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/metadata/settle_time.h"
#include "master/serve/serve.h"
#include "wire/version_check.h"

struct getattr_op {
	struct term *term;
	struct rpc_call *call;
	const struct getattr_request *req;
};

/* Returns false if the call has been failed or deferred. */
static bool getattr_find(const struct getattr_op *op, struct inode_view *v)
{
	const int rv = namespace_get(journal_namespace(op->term->o.journal),
				     op->req->id, v);

	if (rv)
		rpc_fail_err(op->call, rv, NULL);
	return !rv && !serve_is_deferred(op->term,
					 S_ISDIR(v->mode) ? v->id : v->parent,
					 &op->req->session, serve_getattr,
					 op->call, op->req);
}

static void reply_getattr(const struct getattr_op *op,
			  const struct inode_view *v, uint32_t cleared_flags)
{
	char version[VERSION_MAX];
	struct getattr_reply reply = {
		.attr = attr_of(op->term, v, version),
		.leased = sessions_lease_entry(&op->term->sessions,
					       op->req->session, v),
		.parent = v->parent,
	};

	reply.attr.flags &= ~cleared_flags;
	rpc_reply(op->call, &reply);
}

/* A directory that the storage refuses to list keeps the time that it has. */
static void on_time_settled(void *owner, int code)
{
	struct getattr_op *op = owner;
	struct inode_view v;

	if (code == -ESHUTDOWN) {
		rpc_fail_err(op->call, code, NULL);
	} else if (getattr_find(op, &v)) {
		if (code == -EACCES || code == -EPERM || code == -EOPNOTSUPP ||
		    code == -ENOENT)
			v.flags &= ~(uint32_t)ATTR_TIME_PENDING;
		reply_getattr(op, &v, 0);
	}
	free(op);
}

static void on_version_compared(void *owner, bool, int code, const struct err *)
{
	struct getattr_op *op = owner;
	struct inode_view v;

	if (code == -ESHUTDOWN)
		rpc_fail_err(op->call, code, NULL);
	else if (getattr_find(op, &v))
		reply_getattr(op, &v, 0);
	free(op);
}

static bool getattr_must_compare(const struct getattr_op *op,
				 const struct inode_view *v)
{
	const struct term *t = op->term;
	uint32_t holder, cached;

	if (!(op->req->settle & (ATTR_REPLACEABLE | SETTLE_REFUSED)) ||
	    !S_ISREG(v->mode) || v->persistence != PERSISTED ||
	    !freshness_is_replaceable(&t->loader, v->mount))
		return false;
	if ((op->req->settle & SETTLE_AHEAD) &&
	    freshness_mount_is_directory(journal_namespace(t->o.journal),
					 v->mount))
		return true;
	workers_having(&t->workers, v, &holder, 1, &cached);
	return (op->req->settle & SETTLE_REFUSED) ||
	       (cached != CACHED_ALL && cached_bytes_of(t, v) < v->length);
}

void serve_getattr(void *role, struct rpc_call *call, const void *request)
{
	const struct getattr_op op = { role, call, request };
	struct inode_view v;

	if (!getattr_find(&op, &v))
		return;
	if (v.flags & op.req->settle & ATTR_TIME_PENDING)
		settle_time(&op.term->loader, v.id, on_time_settled,
			    mem_copy(&op, sizeof(op)));
	else if (getattr_must_compare(&op, &v))
		suspect_compare(op.term, &v, on_version_compared,
				mem_copy(&op, sizeof(op)));
	else
		reply_getattr(&op, &v, op.req->settle & ATTR_REPLACEABLE);
}
