/*
 * Runs a simulated master and real workers over a fake bucket, for the tests of
 * write-back.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "worker/worker.h"

static struct node {
	char *dir;
	char address[32];
	uint8_t uuid[16];
	struct loop *loop; /* NULL: not running */
	struct store *store;
	struct worker *worker;
	struct rpc_client *client;
	uint64_t draft_memory;
	bool stopped, blind;
} nodes[WORKERS_MAX];

static unsigned n_nodes;
static uint64_t last_draft;
static struct attr attr;
static struct persist_reply persisted;

void run(uint64_t ms)
{
	sim_run(f.loop, ms);
}

/* ---- processes ---- */

struct loop *worker_loop(unsigned i)
{
	return nodes[i].loop;
}

struct rpc_client *worker_client(unsigned i)
{
	return nodes[i].client;
}

static uint64_t wall_ms(void)
{
	return UINT64_C(1700000000000);
}

void worker_blind(unsigned i)
{
	nodes[i].blind = true;
}

static int open_bucket(struct ufs **out, const struct ufs_env *env,
		       const char *uri, struct err *err)
{
	unsigned i;

	for (i = 0; i < n_nodes; i++) {
		if (nodes[i].loop != env->loop)
			continue;
		if (nodes[i].blind)
			return err_set(err, -ENODEV, "it is not on this host");
	}
	return fake_ufs_open(out, env, uri, err);
}

void worker_up(unsigned i)
{
	static const char *const masters[] = { SIM_MASTER_TCP, NULL };
	static const struct rpc_identity identity = { .role = RPC_WORKER,
						      .key = key };
	struct node *n = &nodes[i];
	const char *const listen[] = { n->address, NULL };
	const struct store_dir dir = { .path = n->dir, .capacity = 256 << 20 };
	struct store_options so = { .dirs = &dir,
				    .n_dirs = 1,
				    .draft_memory = n->draft_memory,
				    .evictor = "lru" };
	struct worker_options o = {
		.identity = &identity,
		.masters = masters,
		.listen = listen,
		.uuid = n->uuid,
		.host = "host",
		.open_ufs = open_bucket,
		.wall_ms = wall_ms,
	};
	struct err err;

	n->stopped = false;
	o.loop = so.loop = n->loop = sim_new_beside(f.loop);
	sim_net_join(f.net, n->loop);
	assert_int_equal(store_open(&n->store, &so, &err), 0);
	o.store = n->store;
	assert_int_equal(worker_start(&n->worker, &o, &err), 0);
	n->client = rpc_client_new(f.loop, n->address, &f.me);
	run(100);
}

static void on_stopped(void *owner, bool all)
{
	((struct node *)owner)->stopped = all;
}

static void worker_down(struct node *n)
{
	unsigned i;

	rpc_client_close(n->client);
	worker_stop(n->worker, on_stopped, n);
	for (i = 0; i < 20000 && !n->stopped; i++)
		run(1);
	assert_true(n->stopped);
	store_close(n->store);
	run(1);
	worker_free(n->worker);
	sim_net_leave(f.net, n->loop);
	sim_free(n->loop);
	n->loop = NULL;
}

void worker_crash(unsigned i)
{
	sim_net_crash(f.net, nodes[i].loop);
	worker_down(&nodes[i]);
}

void worker_limit_drafts(unsigned i, uint64_t memory)
{
	worker_down(&nodes[i]);
	nodes[i].draft_memory = memory;
	worker_up(i);
}

void master_again(void)
{
	unsigned i;

	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	for (i = 0; i < 5000 && !f.master.ready; i++)
		run(1);
	assert_true(f.master.ready);
}

void add_workers(unsigned n)
{
	for (; n > 0; n--) {
		const unsigned i = n_nodes++;

		assert_in_range(i, 0, WORKERS_MAX - 1);
		nodes[i] = (struct node){ .dir = tempdir_make() };
		nodes[i].uuid[0] = (uint8_t)(i + 1);
		snprintf(nodes[i].address, sizeof(nodes[i].address),
			 "worker%u:1", i);
		worker_up(i);
	}
}

static void begin_cluster(void)
{
	const struct mount_option writable = { .key = str(WRITABLE_OPTION),
					       .value = str("true") };

	n_nodes = 0;
	add_workers(N_WORKERS);
	assert_int_equal(mount_with("/m", URI, &writable, 1), 0);
}

int setup_flat(void **state)
{
	setup(state);
	begin_cluster();
	return 0;
}

int setup_directories(void **state)
{
	setup(state);
	fake_ufs_set_directories(f.bucket);
	begin_cluster();
	return 0;
}

int teardown_workers(void **state)
{
	unsigned i;

	fake_ufs_hold(f.bucket, false);
	for (i = 0; i < n_nodes; i++) {
		if (nodes[i].loop)
			worker_down(&nodes[i]);
		tempdir_remove(nodes[i].dir);
	}
	writer_number = 0;
	return teardown(state);
}

/* ---- changes ---- */

/* The result stays valid during the next two calls. */
static struct path_at at(const char *path)
{
	static char paths[3][256];
	static unsigned next;
	char *whole = paths[next++ % 3];

	snprintf(whole, sizeof(paths[0]), "/m/%s", path);
	return (struct path_at){ NAMESPACE_ROOT, bytes(whole) };
}

uint64_t writer_number;

static struct origin origin(void)
{
	return (struct origin){ 9 + writer_number, ++f.sequence };
}

static void on_any(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static void call_ok(struct rpc_client *client, const struct rpc_method *method,
		    const void *request, rpc_done_fn done)
{
	begin();
	rpc_call(client, method, &f.pending, request, done);
	if (await())
		fail_msg("%s: %s", method->name, f.text);
}

static void on_created(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		attr = ((const struct create_reply *)reply)->attr;
}

uint64_t create(const char *path, uint32_t mode, bool writing)
{
	const struct create_request req = {
		.origin = origin(),
		.at = at(path),
		.mode = mode,
		.target = bytes(S_ISLNK(mode) ? "target" : ""),
		.writing = writing,
	};

	call_ok(f.client, RPC_MASTER_METHOD(create), &req, on_created);
	return attr.ino ? attr.ino : attr.id;
}

void create_exclusively(const char *path)
{
	const struct create_request req = { .origin = origin(),
					    .at = at(path),
					    .mode = S_IFREG | 0644,
					    .writing = true,
					    .exclusive = true };

	call_ok(f.client, RPC_MASTER_METHOD(create), &req, on_created);
}

/* Writes `last_draft` on a worker, and returns its sequence number. */
static uint64_t write_draft(unsigned worker, uint64_t ino, const char *buf,
			    size_t length)
{
	enum { PIECE = 900 << 10 };
	struct edit edit = { .kind = EDIT_WRITE };
	struct draft_write_request write = { .draft = last_draft,
					     .ino = ino,
					     .edits = { &edit, 1 } };

	for (; !write.seal; edit.offset += edit.len) {
		write.first++;
		write.seal = length - edit.offset <= PIECE;
		edit.len = write.seal ? length - edit.offset : PIECE;
		edit.bytes = (schema_bytes){ buf + edit.offset, edit.len };
		call_ok(nodes[worker].client, RPC_WORKER_METHOD(draft_write),
			&write, on_any);
	}
	return write.first;
}

uint32_t next_commit_flags;

void commit(uint64_t ino, uint64_t content, size_t length, unsigned workers,
	    enum write_type type)
{
	char *buf = mem_alloc(length + 1);
	const uint64_t draft = ++last_draft;
	uint32_t ids[WORKERS_MAX];
	struct commit_request req = {
		.origin = origin(),
		.ino = ino,
		.staged = { draft, 1, { ids, 0 } },
		.length = length,
		.type = type,
		.flags = next_commit_flags,
	};
	unsigned i;

	next_commit_flags = 0;
	fake_ufs_bytes(content, 0, buf, length);
	for (i = 0; i < n_nodes; i++) {
		if (!(workers & 1u << i))
			continue;
		req.staged.mark = write_draft(i, ino, buf, length);
		ids[req.staged.workers.n++] = i + 1;
	}
	free(buf);
	call_ok(f.client, RPC_MASTER_METHOD(commit), &req, on_any);
}

static void on_attr(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		attr = ((const struct stat_reply *)reply)->attr;
}

static int stat_attr(const char *path)
{
	const struct stat_request req = { .path = at(path).path };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &f.pending, &req, on_attr);
	return await();
}

uint64_t write_file(const char *path, uint64_t content, size_t length,
		    unsigned workers)
{
	uint64_t ino;

	if (stat_attr(path))
		ino = create(path, S_IFREG | 0644, true);
	else
		ino = attr.ino ? attr.ino : attr.id;
	commit(ino, content, length, workers, WRITE_ASYNC_THROUGH);
	return ino;
}

int try_write(uint64_t ino)
{
	const struct edit edit = { .kind = EDIT_WRITE,
				   .len = 1,
				   .bytes = { "x", 1 } };
	const struct draft_write_request req = {
		.draft = ++last_draft,
		.ino = ino,
		.first = 1,
		.edits = { &edit, 1 },
		.seal = true,
	};

	begin();
	rpc_call(nodes[0].client, RPC_WORKER_METHOD(draft_write), &f.pending,
		 &req, on_any);
	return await();
}

void hard_link(const char *from, const char *to)
{
	const struct link_request req = { .origin = origin(),
					  .from = at(from),
					  .to = at(to) };

	call_ok(f.client, RPC_MASTER_METHOD(link), &req, on_any);
}

int try_move(const char *from, const char *to, bool exchanges)
{
	const struct rename_request req = { .origin = origin(),
					    .from = at(from),
					    .to = at(to),
					    .exchange = exchanges };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req, on_any);
	return await();
}

int try_move_if(const char *from, const char *to, uint64_t only)
{
	const struct rename_request req = { .origin = origin(),
					    .from = at(from),
					    .to = at(to),
					    .keep = !only,
					    .only = only };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req, on_any);
	return await();
}

void move(const char *from, const char *to)
{
	assert_int_equal(try_move(from, to, false), 0);
}

void exchange(const char *one, const char *other)
{
	assert_int_equal(try_move(one, other, true), 0);
}

void take_away(const char *path, enum remove_what what)
{
	const struct remove_request req = { .origin = origin(),
					    .at = at(path),
					    .what = what };

	call_ok(f.client, RPC_MASTER_METHOD(remove), &req, on_any);
}

void set_mode(const char *path, uint32_t mode)
{
	const struct set_attr_request req = { .origin = origin(),
					      .at = at(path),
					      .given = GIVEN_MODE,
					      .mode = mode };

	call_ok(f.client, RPC_MASTER_METHOD(set_attr), &req, on_any);
}

/* ---- inspection ---- */

static void on_persisted(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (code)
		return;
	persisted = *(const struct persist_reply *)reply;
	snprintf(f.text, sizeof(f.text), "%.*s", (int)persisted.why.len,
		 persisted.why.len ? persisted.why.ptr : "");
}

struct persist_reply persist_once(const char *path, bool all, uint64_t since)
{
	const struct persist_request req = { at(path), all, since, false };

	call_ok(f.client, RPC_MASTER_METHOD(persist), &req, on_persisted);
	return persisted;
}

uint64_t persist(const char *path)
{
	const uint64_t began_ms = loop_now_ms(f.loop);
	struct persist_reply r = { 0 };

	while (!r.done && loop_now_ms(f.loop) < began_ms + 60000)
		r = persist_once(path, false, r.since);
	if (!r.done)
		fail_msg("%s is not persisted: %s", path, f.text);
	return loop_now_ms(f.loop) - began_ms;
}

int try_persist(const char *path, bool all)
{
	struct persist_request req = { .at = at(path), .all = all };

	for (unsigned i = 0; i < 60; i++, req.since = persisted.since) {
		begin();
		rpc_call(f.client, RPC_MASTER_METHOD(persist), &f.pending, &req,
			 on_persisted);
		if (await() || persisted.done)
			return f.code;
	}
	return -ETIMEDOUT;
}

enum persistence persistence(const char *path)
{
	assert_int_equal(stat_attr(path), 0);
	return attr.persistence;
}

uint64_t id_of(const char *path)
{
	assert_int_equal(stat_attr(path), 0);
	return attr.id;
}

static void on_report(struct rpc_pending *p, int code, const void *reply)
{
	const struct report_reply *r = reply;
	size_t i, len = 0;

	end(p, code);
	f.text[0] = 0;
	for (i = 0; !code && i < r->warnings.n; i++)
		len += (size_t)snprintf(f.text + len, sizeof(f.text) - len,
					"%.*s\n", (int)r->warnings.at[i].len,
					r->warnings.at[i].ptr);
}

const char *warnings(void)
{
	const struct report_request req = { 0 };

	call_ok(f.client, RPC_MASTER_METHOD(report), &req, on_report);
	return f.text;
}

const struct fake_ufs_numbers *bucket(void)
{
	return fake_ufs_numbers(f.bucket);
}

bool bucket_has(const char *path)
{
	struct ufs_stat st;

	return fake_ufs_stat(f.bucket, path, &st) == 0;
}

const char *bucket_paths(void)
{
	static char all[1024];
	const char *path;
	size_t i, len = 0;

	all[0] = 0;
	for (i = 0; len < sizeof(all) && (path = fake_ufs_path(f.bucket, i));
	     i++)
		len += (size_t)snprintf(all + len, sizeof(all) - len, "%s ",
					path);
	return all;
}

void assert_stored(const char *path, uint64_t content, size_t length)
{
	char *buf = mem_alloc(length + 1);

	assert_int_equal(fake_ufs_read(f.bucket, path, 0, buf, length + 1),
			 length);
	assert_int_equal(fake_ufs_compare(content, 0, buf, length), length);
	free(buf);
}
