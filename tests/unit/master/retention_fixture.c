/* A simulated cluster with real worker stores, and helpers that write, read and
 * persist files in it, for the tests of master/retention. */
#include "retention_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"

#define PART (256 * KIB)

struct fixture f;

static const uint8_t key[32] = "the key of a simulated cluster";

void fail(const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	vprint_error(fmt, ap);
	va_end(ap);
	abort();
}

void run(uint64_t ms)
{
	sim_run(f.loop, ms);
}

struct revalidation_request {
	struct rpc_pending pending;
	void *reply;
	size_t size;
	int code;
	bool done;
};

static void on_answer(struct rpc_pending *p, int code, const void *reply)
{
	struct revalidation_request *a =
		container_of(p, struct revalidation_request, pending);

	if (!code && a->size)
		memcpy(a->reply, reply, a->size);
	a->code = code;
	a->done = true;
}

static int ask_with(struct revalidation_request *a, unsigned worker,
		    const struct rpc_method *method, const void *request)
{
	unsigned i;

	a->pending.fd = -1;
	rpc_call(f.to[worker], method, &a->pending, request, on_answer);
	for (i = 0; i < 120000 && !a->done; i++)
		run(1);
	assert_true(a->done);
	return a->code;
}

int ask(unsigned worker, const struct rpc_method *method, const void *request,
	void *reply, size_t size)
{
	struct revalidation_request a = { .reply = reply, .size = size };

	return ask_with(&a, worker, method, request);
}

struct origin next_origin(void)
{
	return (struct origin){ 9, ++f.sequence };
}

static schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

struct path_at at_path(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, bytes(path) };
}

/* ---- writing ---- */

void draft_again(struct written *w)
{
	struct edit edit = { .kind = EDIT_WRITE };
	struct draft_write_request req = {
		.draft = w->draft,
		.ino = w->ino,
		.edits = { &edit, 1 },
	};
	uint8_t *buf = mem_alloc(PART);
	unsigned i;

	w->content = 1000 + ++f.sequence;
	for (; edit.offset < w->length; edit.offset += PART) {
		req.seal = w->length - edit.offset <= PART;
		edit.len = req.seal ? w->length - edit.offset : PART;
		edit.bytes = (schema_bytes){ buf, edit.len };
		fake_ufs_bytes(w->content, edit.offset, buf, edit.len);
		req.first = ++w->mark;
		for (i = 1; i <= N_WORKERS; i++)
			if (w->on & ON(i))
				assert_int_equal(
					ask(i, RPC_WORKER_METHOD(draft_write),
					    &req, NULL, 0),
					0);
	}
	free(buf);
}

struct written draft_file(const char *path, uint64_t length, unsigned on)
{
	const struct create_request req = {
		.origin = next_origin(),
		.at = at_path(path),
		.mode = S_IFREG | 0644,
		.parents = true,
		.writing = true,
	};
	struct written w = { .draft = ++f.drafts, .length = length, .on = on };
	struct create_reply made;
	const int rv =
		ask(0, RPC_MASTER_METHOD(create), &req, &made, sizeof(made));

	if (rv == -EEXIST)
		made.attr = stat_of(path).attr;
	else
		assert_int_equal(rv, 0);
	snprintf(w.path, sizeof(w.path), "%s", path);
	w.ino = made.attr.ino ? made.attr.ino : made.attr.id;
	draft_again(&w);
	return w;
}

void commit(struct written *w, enum write_type type)
{
	uint32_t workers[N_WORKERS];
	struct commit_request req = {
		.origin = next_origin(),
		.ino = w->ino,
		.staged = { w->draft, w->mark, { workers, 0 } },
		.length = w->length,
		.type = type,
	};
	struct commit_reply reply;
	unsigned i;

	for (i = 1; i <= N_WORKERS; i++)
		if (w->on & ON(i))
			workers[req.staged.workers.n++] = i;
	assert_int_equal(
		ask(0, RPC_MASTER_METHOD(commit), &req, &reply, sizeof(reply)),
		0);
	w->id = reply.attr.id;
}

void close_draft(const struct written *w)
{
	const struct draft_use_request req = { .closed = { &w->draft, 1 } };
	unsigned i;

	for (i = 1; i <= N_WORKERS; i++)
		if (w->on & ON(i))
			assert_int_equal(ask(i, RPC_WORKER_METHOD(draft_use),
					     &req, NULL, 0),
					 0);
}

struct written write_file(const char *path, uint64_t length, unsigned on,
			  enum write_type type)
{
	struct written w = draft_file(path, length, on);

	commit(&w, type);
	close_draft(&w);
	return w;
}

struct written put_object(const char *name, uint64_t length)
{
	struct written w = {
		.length = length,
		.content = fake_ufs_put(f.bucket, name, length),
	};

	snprintf(w.path, sizeof(w.path), "/data/%s", name);
	w.ino = w.id = stat_of(w.path).attr.id;
	return w;
}

void remove_path(const char *path, enum remove_what what)
{
	const struct remove_request req = {
		.origin = next_origin(),
		.at = at_path(path),
		.what = what,
	};

	assert_int_equal(ask(0, RPC_MASTER_METHOD(remove), &req, NULL, 0), 0);
}

void rename_path(const char *from, const char *to)
{
	const struct rename_request req = {
		.origin = next_origin(),
		.from = at_path(from),
		.to = at_path(to),
	};

	assert_int_equal(ask(0, RPC_MASTER_METHOD(rename), &req, NULL, 0), 0);
}

void persist(const char *path)
{
	struct persist_request req = { .at = at_path(path), .all = true };
	struct persist_reply reply = { 0 };
	unsigned i;

	for (i = 0; i < 60 && !reply.done; i++) {
		assert_int_equal(ask(0, RPC_MASTER_METHOD(persist), &req,
				     &reply, sizeof(reply)),
				 0);
		req.since = reply.since;
	}
	assert_true(reply.done);
}

/* ---- looking ---- */

struct stat_reply stat_of(const char *path)
{
	const struct stat_request req = { .path = bytes(path) };
	struct stat_reply reply;

	assert_int_equal(
		ask(0, RPC_MASTER_METHOD(stat), &req, &reply, sizeof(reply)),
		0);
	return reply;
}

unsigned staged_on(const struct written *w)
{
	struct inode_view v;
	unsigned on = 0;
	size_t i;

	assert_int_equal(namespace_get_ino(master_namespace(f.master.master),
					   w->ino, &v),
			 0);
	for (i = 0; i < v.staged.workers.n; i++)
		on |= ON(v.staged.workers.at[i]);
	return on;
}

unsigned drafted_on(const struct written *w)
{
	unsigned on = 0, i;

	for (i = 1; i <= N_WORKERS; i++)
		if (f.workers[i].loop &&
		    worker_has_draft(f.workers[i].worker, w->draft))
			on |= ON(i);
	return on;
}

int read_by(unsigned worker, const struct written *w)
{
	struct read_request req = { .id = w->id };
	uint8_t *buf = mem_alloc(PART);
	struct revalidation_request a;
	int rv = 0;

	for (; !rv && req.offset < w->length; req.offset += PART) {
		req.len = (uint32_t)(w->length - req.offset < PART
					     ? w->length - req.offset
					     : PART);
		a = (struct revalidation_request){
			.pending = { .data = buf, .data_len = req.len },
		};
		rv = ask_with(&a, worker, RPC_WORKER_METHOD(read), &req);
		if (!rv)
			assert_int_equal(fake_ufs_compare(w->content,
							  req.offset, buf,
							  a.pending.data_got),
					 req.len);
	}
	free(buf);
	return rv;
}

bool bucket_has(const char *name, const struct written *w)
{
	uint8_t *buf = mem_alloc(w->length + 1);
	const bool has =
		fake_ufs_read(f.bucket, name, 0, buf, w->length + 1) ==
			(ssize_t)w->length &&
		fake_ufs_compare(w->content, 0, buf, w->length) == w->length;

	free(buf);
	return has;
}

/* ---- the cluster ---- */

void wipe_worker(unsigned worker)
{
	struct sim_worker *w = &f.workers[worker];

	if (w->loop)
		sim_worker_crash(w);
	sim_worker_close(w);
	sim_worker_init(w);
	sim_worker_start(w);
}

void restart_master(void)
{
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	run(5000);
}

static void mount_bucket(void)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	const struct mount_request req = {
		.origin = next_origin(),
		.path = { "/data", 5 },
		.uri = { URI, strlen(URI) },
		.options = { &writable, 1 },
	};

	assert_int_equal(ask(0, RPC_MASTER_METHOD(mount), &req, NULL, 0), 0);
}

void cluster_begin(unsigned durable, uint64_t capacity)
{
	struct sim_worker *w;
	unsigned i;

	f = (struct fixture){ .loop = sim_new(), .net = sim_net_new(1) };
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	f.master = (struct sim_master){
		.net = f.net,
		.near = f.loop,
		.key = key,
		.block_size = BLOCK,
		.durable = durable,
	};
	sim_master_init(&f.master);
	sim_master_start(&f.master);
	run(2000);
	f.me = (struct rpc_identity){ .role = RPC_CLIENT, .key = key };
	f.to[0] = rpc_client_new(f.loop, SIM_MASTER_TCP, &f.me);
	for (i = 1; i <= N_WORKERS; i++) {
		w = &f.workers[i];
		*w = (struct sim_worker){
			.number = i,
			.net = f.net,
			.near = f.loop,
			.key = key,
			.capacity = capacity,
			.evictor = "retain",
		};
		sim_worker_init(w);
		sim_worker_start(w);
		f.to[i] = rpc_client_new(f.loop, w->addresses[1], &f.me);
		run(200);
	}
	mount_bucket();
	run(5000);
}

int teardown(void **)
{
	unsigned i;

	fake_ufs_hold(f.bucket, false);
	for (i = 0; i <= N_WORKERS; i++)
		rpc_client_close(f.to[i]);
	run(100);
	for (i = 1; i <= N_WORKERS; i++) {
		if (f.workers[i].loop)
			sim_worker_stop(&f.workers[i]);
		sim_worker_close(&f.workers[i]);
	}
	sim_master_stop(&f.master);
	sim_master_close(&f.master);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}
