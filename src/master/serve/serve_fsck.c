/* Answers `acached admin fsck`, which looks at the tree, and at what the master
 * knows of the workers' stores. */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/inspect/fsck.h"
#include "master/serve/serve.h"

#define PAGE 20000 /* ids a reply */

/* The tree. */

struct fsck_op {
	struct master *m;
	struct rpc_call *call;
	struct fsck fsck;
};

static void on_checked(struct fsck *f)
{
	struct fsck_op *op = container_of(f, struct fsck_op, fsck);
	struct fsck_tree_reply reply = { .found = f->found,
					 .bytes = f->bytes,
					 .checkpoints = f->n_checkpoints };
	schema_str findings[FSCK_FINDINGS];
	struct namespace_totals t;
	unsigned i;

	namespace_totals(journal_namespace(op->m->journal), &t);
	reply.inodes = t.inodes;
	reply.mounts = t.mounts;
	for (i = 0; i < f->n_findings; i++)
		findings[i] = str_of(f->findings[i]);
	reply.findings.at = findings;
	reply.findings.n = f->n_findings;
	if (f->damaged_checkpoint)
		journal_checkpoint(op->m->journal);
	rpc_reply(op->call, &reply);
	op->m->fscking = false;
	fsck_clear(f);
	free(op);
}

void serve_fsck_tree(void *role, struct rpc_call *call, const void *request)
{
	const struct fsck_tree_request *req = request;
	const struct term *term = role;
	struct master *m = term->o.owner;
	struct fsck_op *op;
	struct err err;
	int rv;

	if (m->fscking) {
		rpc_fail(call, -EBUSY, "another check is already running");
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->m = m;
	op->call = call;
	op->fsck.loop = m->o.loop;
	op->fsck.pool = m->o.pool;
	op->fsck.tree = journal_namespace(m->journal);
	op->fsck.checkpoints = req->checkpoints ? m->o.checkpoints : NULL;
	rv = fsck_start(&op->fsck, on_checked, &err);
	if (rv) {
		rpc_fail_err(call, rv, &err);
		free(op);
		return;
	}
	m->fscking = true;
}

/* What workers hold. */

struct page {
	uint64_t gone[PAGE], untold[PAGE], ids[PAGE];
};

static void holdings_compare(const struct term *t,
			     const struct holdings_request *req,
			     struct page *page, struct holdings_reply *reply)
{
	struct inode_view v;
	uint64_t id;
	size_t i;

	for (i = 0; i < req->ids.n && i < PAGE; i++) {
		id = req->ids.at[i];
		if (namespace_get(journal_namespace(t->o.journal), id, &v))
			page->gone[reply->gone.n++] = id;
		else if (!holders_has(&t->workers.o.reports->holders, id,
				      req->worker))
			page->untold[reply->untold.n++] = id;
	}
}

/* Files that change their holders may be missed: who asks looks twice. */
static void holdings_list(const struct term *t,
			  const struct holdings_request *req, struct page *page,
			  struct holdings_reply *reply)
{
	reply->next = req->at;
	reply->ids.n =
		holders_files(&t->workers.o.reports->holders, req->worker,
			      &reply->next, page->ids, PAGE);
}

void serve_holdings(void *role, struct rpc_call *call, const void *request)
{
	const struct holdings_request *req = request;
	struct page *page = mem_alloc(sizeof(*page));
	struct holdings_reply reply = { 0 };
	const struct term *t = role;

	reply.gone.at = page->gone;
	reply.untold.at = page->untold;
	reply.ids.at = page->ids;
	holdings_compare(t, req, page, &reply);
	if (req->list)
		holdings_list(t, req, page, &reply);
	rpc_reply(call, &reply);
	free(page);
}
