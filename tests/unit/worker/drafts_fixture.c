/* Writes, reads and drops drafts (files being written) on simulated workers. */

#include "drafts_fixture.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

const uint32_t first_worker[1] = { 1 }, second_worker[1] = { 2 };

void on_draft_reply(struct rpc_pending *p, int code, const void *reply)
{
	struct draft_test_call *a =
		container_of(p, struct draft_test_call, pending);

	a->calls++;
	a->code = code;
	if (!code)
		memcpy(a->numbers, reply, a->size);
}

static void write_begin(struct draft_test_call *a, unsigned node,
			const struct draft_write_request *req)
{
	*a = (struct draft_test_call){
		.size = offsetof(struct draft_write_reply, spills)
	};
	rpc_call(f.nodes[node].client, RPC_WORKER_METHOD(draft_write),
		 &a->pending, req, on_draft_reply);
}

int write_call(unsigned node, const struct draft_write_request *req)
{
	struct draft_test_call a;

	write_begin(&a, node, req);
	run(200);
	assert_int_equal(a.calls, 1);
	return a.code;
}

void write_part_begin(struct draft_test_call *a, unsigned node,
		      struct draft_write_request req, uint64_t id,
		      uint64_t offset, size_t len)
{
	char *bytes = mem_alloc(len);
	const struct edit edit = { EDIT_WRITE, offset, 0, { bytes, len } };

	fake_ufs_bytes(f.files[id].content, offset, bytes, len);
	req.edits = (schema_edit_array){ &edit, 1 };
	write_begin(a, node, &req);
	free(bytes);
}

int write_part(unsigned node, struct draft_write_request req, uint64_t id,
	       uint64_t offset, size_t len)
{
	struct draft_test_call a;

	write_part_begin(&a, node, req, id, offset, len);
	run(200);
	assert_int_equal(a.calls, 1);
	return a.code;
}

void write_unpersisted(unsigned node, uint64_t id, uint64_t size,
		       bool backwards)
{
	const uint64_t n = (size + WRITE_BYTES - 1) / WRITE_BYTES;
	struct draft_write_request req = { .draft = id, .ino = id };
	uint64_t at;

	put_file(id, size);
	for (req.first = 1; req.first <= n; req.first++) {
		at = (backwards ? n - req.first : req.first - 1) * WRITE_BYTES;
		req.seal = req.first == n;
		assert_int_equal(write_part(node, req, id, at,
					    size - at < WRITE_BYTES
						    ? size - at
						    : WRITE_BYTES),
				 0);
	}
	f.files[id].staged = (struct staged){
		id, n, { node ? second_worker : first_worker, 1 }
	};
}

void report_draft_use(unsigned node, uint64_t draft, bool open)
{
	struct draft_use_request req = { 0 };
	struct draft_use_reply reply;

	*(open ? &req.open : &req.closed) = (schema_u64_array){ &draft, 1 };
	assert_int_equal(call_worker(node, RPC_WORKER_METHOD(draft_use), &req,
				     &reply, sizeof(reply)),
			 0);
}

void persist(unsigned node, uint64_t id)
{
	const struct staged was = f.files[id].staged;
	struct file_info info;

	report_draft_use(node, was.draft, false);
	f.files[id].staged = (struct staged){ 0 };
	say_file(&info, id);
	drafts_drop(&f.nodes[node].worker->drafts, was.draft, was.mark, &info);
	run(100);
}

ssize_t read_draft(unsigned node, uint64_t draft, uint64_t mark, uint64_t id,
		   uint64_t offset, size_t len)
{
	const struct draft_read_request req = { draft, mark, offset,
						(uint32_t)len };
	struct draft_test_call a = { .pending = { .data = mem_alloc(len),
						  .data_len = len } };

	rpc_call(f.nodes[node].client, RPC_WORKER_METHOD(draft_read),
		 &a.pending, &req, on_draft_reply);
	run(200);
	assert_int_equal(a.calls, 1);
	len = a.pending.data_got;
	if (!a.code)
		assert_int_equal(fake_ufs_compare(f.files[id].content, offset,
						  a.pending.data, len),
				 len);
	free(a.pending.data);
	return a.code ? a.code : (ssize_t)len;
}

void node_restart(unsigned node)
{
	node_stop(node);
	node_start(node);
}
