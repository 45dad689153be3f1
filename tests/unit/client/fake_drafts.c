/*
 * A fake master and fake workers for the tests of the file writer.  They serve
 * the calls that write, sync, copy and commit drafts; see fake_drafts.h.
 */

#include "fake_drafts.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "lib/test.h"

void content_edit(struct content *c, const struct edit *e)
{
	const uint64_t end = e->offset + e->bytes.len;

	if (e->kind == EDIT_RESIZE || (e->kind == EDIT_WRITE && end > c->len)) {
		c->bytes = mem_resize(c->bytes, end + 1, 1);
		if (end > c->len)
			memset(c->bytes + c->len, 0, end - c->len);
		c->len = end;
	}
	if (e->kind == EDIT_WRITE && e->bytes.len)
		memcpy(c->bytes + e->offset, e->bytes.ptr, e->bytes.len);
	if (e->kind == EDIT_ZERO && e->offset < c->len)
		memset(c->bytes + e->offset, 0,
		       e->len < c->len - e->offset ? e->len
						   : c->len - e->offset);
}

static void content_set(struct content *to, const struct content *from)
{
	to->len = 0;
	content_edit(
		to,
		&(struct edit){ EDIT_WRITE, 0, 0, { from->bytes, from->len } });
}

static struct fake_draft *draft_of(const struct fake_process *p, uint64_t name)
{
	struct fake_draft *d = p->drafts;

	while (d && d->name != name)
		d = d->next;
	return d;
}

/* ---- the master ---- */

struct attr fake_attr(const struct fake_cluster *f)
{
	return (struct attr){ .id = f->version,
			      .ino = FAKE_INO,
			      .length = f->content.len,
			      .persistence = TO_BE_PERSISTED };
}

static void serve_workers(void *role, struct rpc_call *call, const void *)
{
	const struct fake_cluster *f = ((struct fake_process *)role)->cluster;
	struct worker_info infos[FAKE_WORKERS];
	schema_str addresses[FAKE_WORKERS];

	for (unsigned i = 0; i < f->n_workers; i++) {
		addresses[i] = (schema_str){ f->worker[i].address,
					     strlen(f->worker[i].address) };
		infos[i] = (struct worker_info){
			.id = i + 1,
			.addresses = { &addresses[i], 1 },
			.host = { "here", 4 },
			.capacity = 1 << 30,
			.live = true,
		};
	}
	rpc_reply(call, &(struct workers_reply){
				.epoch = 1 + f->n_workers,
				.workers = { infos, f->n_workers },
				.block_size = 1 << 20,
			});
}

static void serve_plan_write(void *role, struct rpc_call *call, const void *)
{
	const struct fake_cluster *f = ((struct fake_process *)role)->cluster;

	if (f->removed || f->replaced)
		rpc_fail_err(call, f->removed ? -ESTALE : ERR_CHANGED, NULL);
	else
		rpc_reply(call,
			  &(struct plan_write_reply){ fake_attr(f), f->plan });
}

/* Every worker that the commit names must have synced the draft. */
static void take_version(struct fake_cluster *f,
			 const struct commit_request *req)
{
	const struct fake_draft *d;

	f->content.len = 0;
	f->sealed_on = (unsigned)req->staged.workers.n;
	for (size_t i = 0; i < req->staged.workers.n; i++) {
		d = draft_of(&f->worker[req->staged.workers.at[i] - 1],
			     req->staged.draft);
		assert_non_null(d);
		assert_false(d->closed);
		assert_int_equal(d->sealed, req->staged.mark);
		assert_int_equal(d->mark, req->staged.mark);
		content_set(&f->content, &d->now);
	}
	assert_int_equal(f->content.len, req->length);
	f->version++;
	f->flags = req->flags;
	assert_true(f->n_commits < FAKE_COMMITS);
	f->commits[f->n_commits].origin = req->origin;
	f->commits[f->n_commits++].attr = fake_attr(f);
}

static void serve_commit(void *role, struct rpc_call *call, const void *request)
{
	struct fake_cluster *f = ((struct fake_process *)role)->cluster;
	const struct commit_request *req = request;
	unsigned i = 0;

	if (f->forgetful && req->base != f->version) {
		rpc_fail_err(call, -ETIME, NULL);
		return;
	}
	while (i < f->n_commits && memcmp(&f->commits[i].origin, &req->origin,
					  sizeof(req->origin)) != 0)
		i++;
	if (i == f->n_commits) {
		if (f->removed || f->replaced ||
		    (req->base && req->base != f->version)) {
			rpc_fail_err(call, f->removed ? -ESTALE : ERR_CHANGED,
				     NULL);
			return;
		}
		take_version(f, req);
	}
	rpc_reply(call, &(struct commit_reply){
				.attr = f->commits[i].attr,
				.applied.attrs = { &f->commits[i].attr, 1 } });
}

static void serve_persist(void *role, struct rpc_call *call, const void *)
{
	struct fake_cluster *f = ((struct fake_process *)role)->cluster;

	f->persists++;
	rpc_reply(call, &(struct persist_reply){ .done = !f->storage_fails,
						 .trouble = f->storage_fails,
						 .why = { "no keys", 7 } });
}

static const rpc_handler master_handlers[] = {
	[MASTER_CALL_workers] = serve_workers,
	[MASTER_CALL_plan_write] = serve_plan_write,
	[MASTER_CALL_commit] = serve_commit,
	[MASTER_CALL_persist] = serve_persist,
};

/* ---- workers ---- */

static struct fake_draft *draft_new(struct fake_process *p, uint64_t name)
{
	struct fake_draft *d = mem_alloc(sizeof(*d));

	d->name = name;
	d->next = p->drafts;
	return p->drafts = d;
}

static void add_edit(struct fake_draft *d, const struct edit *e)
{
	const size_t n = d->mark++ - d->base_mark;

	content_edit(&d->now, e);
	d->edits = mem_resize(d->edits, n + 1, sizeof(*e));
	d->edits[n] =
		(struct edit){ e->kind,
			       e->offset,
			       e->kind == EDIT_WRITE ? e->bytes.len : e->len,
			       { NULL, 0 } };
}

static void on_write_cancelled(void *call)
{
	rpc_fail_err(call, -ECANCELED, NULL);
}

static void serve_draft_write(void *role, struct rpc_call *call,
			      const void *request)
{
	const struct draft_write_request *req = request;
	struct fake_process *p = role;
	struct fake_draft *d = draft_of(p, req->draft);
	int rv = p->refusal;

	p->writes++;
	if (p->holds_writes) {
		size_t bytes = 0;

		for (size_t i = 0; i < req->edits.n; i++)
			bytes += req->edits.at[i].bytes.len;
		rpc_call_is_bulk(call, bytes); /* so that it answers pings */
		rpc_call_on_cancel(call, on_write_cancelled, call);
		return;
	}
	if (!rv && req->first > (d ? d->mark : 0) + 1)
		rv = -ENODATA;
	if (!rv && !d && req->base && req->base != p->cluster->version)
		rv = -ESTALE;
	if (rv) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	if (!d) {
		d = draft_new(p, req->draft);
		if (req->base)
			content_set(&d->now, &p->cluster->content);
		assert_int_equal(d->now.len, req->base_length);
	}
	for (size_t i = 0; i < req->edits.n; i++)
		if (req->first + i > d->mark)
			add_edit(d, &req->edits.at[i]);
	if (req->first == p->repeated) {
		const struct edit *e = req->edits.at;

		assert_true(!memcmp(d->now.bytes + e->offset, e->bytes.ptr,
				    e->bytes.len));
		rpc_fail_err(call, -ESHUTDOWN, NULL);
		return;
	}
	if (req->seal)
		d->sealed = d->mark;
	rpc_reply(call, &(struct draft_write_reply){ .mark = d->mark,
						     .length = d->now.len,
						     .stopping = p->stopping });
}

static void serve_draft_read(void *role, struct rpc_call *call,
			     const void *request)
{
	const struct draft_read_request *req = request;
	const struct fake_draft *d = draft_of(role, req->draft);
	uint64_t len;
	void *copy;

	if (!d || d->mark != req->mark) {
		rpc_fail_err(call, -ENODATA, NULL);
		return;
	}
	len = req->offset < d->now.len ? d->now.len - req->offset : 0;
	len = len < req->len ? len : req->len;
	copy = len ? mem_copy(d->now.bytes + req->offset, len) : NULL;
	rpc_reply_data(call, &(struct draft_read_reply){ .length = d->now.len },
		       copy, len, free, copy);
}

/* Returns three edits per page. */
static void serve_draft_edits(void *role, struct rpc_call *call,
			      const void *request)
{
	const struct draft_edits_request *req = request;
	const struct fake_draft *d = draft_of(role, req->draft);
	const size_t n = d->mark - req->after;

	assert_true(req->after >= d->base_mark);
	rpc_reply(call, &(struct draft_edits_reply){
				{ d->edits + (req->after - d->base_mark),
				  n < 3 ? n : 3 } });
}

static void serve_draft_use(void *role, struct rpc_call *call,
			    const void *request)
{
	const struct draft_use_request *req = request;
	const struct fake_process *p = role;
	struct fake_draft *d;

	for (size_t i = 0; i < req->closed.n; i++)
		if ((d = draft_of(role, req->closed.at[i])))
			d->closed = true;
	rpc_reply(call, &(struct draft_use_reply){ .taken = true,
						   .stopping = p->stopping });
}

static void on_copy_cancelled(void *owner)
{
	struct fake_process *p = owner;
	struct rpc_call *call = p->held_copy;

	p->held_copy = NULL;
	rpc_fail_err(call, -ECANCELED, NULL);
}

static void serve_draft_copy(void *role, struct rpc_call *call,
			     const void *request)
{
	const struct staged *from =
		&((const struct draft_copy_request *)request)->from;
	struct fake_process *p = role;
	const struct fake_draft *source = draft_of(
		&p->cluster->worker[from->workers.at[0] - 1], from->draft);
	struct fake_draft *d;

	p->copies++;
	if (p->holds_copies) {
		assert_null(p->held_copy);
		p->held_copy = call;
		rpc_call_on_cancel(call, on_copy_cancelled, p);
		return;
	}
	if (source->mark != from->mark) { /* The writer has given up. */
		rpc_fail_err(call, -ENODATA, NULL);
		return;
	}
	assert_true(p->cluster->unsynced_copies ||
		    source->sealed == from->mark);
	d = draft_new(p, from->draft);
	content_set(&d->now, &source->now);
	d->base_mark = d->mark = d->sealed = from->mark;
	rpc_reply(call, &(struct draft_copy_reply){ d->now.len });
}

static void serve_read(void *role, struct rpc_call *call, const void *request)
{
	const struct fake_cluster *f = ((struct fake_process *)role)->cluster;
	const struct read_request *req = request;
	void *copy;

	assert_int_equal(req->id, f->version);
	assert_true(req->offset + req->len <= f->content.len);
	copy = mem_copy(f->content.bytes + req->offset, req->len);
	rpc_reply_data(call, &(struct read_reply){ 0 }, copy, req->len, free,
		       copy);
}

static const rpc_handler worker_handlers[] = {
	[WORKER_CALL_read] = serve_read,
	[WORKER_CALL_draft_write] = serve_draft_write,
	[WORKER_CALL_draft_read] = serve_draft_read,
	[WORKER_CALL_draft_edits] = serve_draft_edits,
	[WORKER_CALL_draft_use] = serve_draft_use,
	[WORKER_CALL_draft_copy] = serve_draft_copy,
};

/* ---- the cluster ---- */

void fake_process_start(struct fake_process *p)
{
	const struct rpc_service master = {
		.name = "master",
		.methods = rpc_master_methods,
		.handlers = master_handlers,
		.n_methods = ARRAY_SIZE(master_handlers),
		.role = p,
	};
	const struct rpc_service worker = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = worker_handlers,
		.n_methods = ARRAY_SIZE(worker_handlers),
		.role = p,
	};
	const struct rpc_identity me = { .role = p->id ? RPC_WORKER
						       : RPC_MASTER };

	p->server = rpc_server_new(p->loop, p->id ? &worker : &master, &me);
	assert_int_equal(rpc_server_listen(p->server, p->address, NULL, NULL),
			 0);
}

void fake_process_stop(struct fake_process *p)
{
	if (p->server)
		rpc_server_close(p->server);
	p->server = NULL;
	if (p->held_copy) /* A closed server cancels no call. */
		on_copy_cancelled(p);
}

void fake_process_forget(struct fake_process *p)
{
	struct fake_draft *d;

	while ((d = p->drafts)) {
		p->drafts = d->next;
		free(d->now.bytes);
		free(d->edits);
		free(d);
	}
}

unsigned fake_open_drafts(const struct fake_cluster *f)
{
	unsigned n = 0;

	for (unsigned i = 0; i < FAKE_WORKERS; i++)
		for (struct fake_draft *d = f->worker[i].drafts; d; d = d->next)
			n += !d->closed;
	return n;
}

static void process_init(struct fake_cluster *f, struct fake_process *p,
			 uint32_t id)
{
	p->cluster = f;
	p->id = id;
	snprintf(p->address, sizeof(p->address), "unix:/%u", id % 10);
	p->loop = sim_new_beside(f->loop);
	sim_net_join(f->net, p->loop);
	fake_process_start(p);
}

static void process_close(struct fake_process *p)
{
	fake_process_stop(p);
	sim_run(p->loop, 100);
	sim_net_leave(p->cluster->net, p->loop);
	sim_free(p->loop);
	fake_process_forget(p);
}

void fake_cluster_init(struct fake_cluster *f, uint64_t seed)
{
	memset(f, 0, sizeof(*f));
	f->loop = sim_new();
	f->net = sim_net_new(seed);
	f->n_workers = 1;
	f->plan = (struct write_plan){ .type = WRITE_ASYNC_THROUGH,
				       .durable = 1 };
	f->version = 1000;
	process_init(f, &f->master, 0);
	for (uint32_t i = 0; i < FAKE_WORKERS; i++)
		process_init(f, &f->worker[i], i + 1);
}

void fake_cluster_close(struct fake_cluster *f)
{
	process_close(&f->master);
	for (unsigned i = 0; i < FAKE_WORKERS; i++)
		process_close(&f->worker[i]);
	sim_net_free(f->net);
	sim_free(f->loop);
	free(f->content.bytes);
}
