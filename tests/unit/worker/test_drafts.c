/*
 * Tests a worker's drafts (the bytes of files being written): writing,
 * replicating and removing them, running out of space, and reading files that
 * are unpersisted or being moved.
 */

#include "worker_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/metrics.h"
#include "worker/state.h"

#define CALL (512 * KIB) /* bytes of one draft_write */

static const uint32_t first_worker[] = { 1 }, second_worker[] = { 2 };

/* A call on its way; the numbers of its reply. */
struct asking {
	struct rpc_pending pending;
	int calls, code;
	uint64_t numbers[2];
	size_t size;
};

static void on_answer(struct rpc_pending *p, int code, const void *reply)
{
	struct asking *a = container_of(p, struct asking, pending);

	a->calls++;
	a->code = code;
	if (!code)
		memcpy(a->numbers, reply, a->size);
}

static void write_begin(struct asking *a, unsigned node,
			const struct draft_write_request *req)
{
	*a = (struct asking){ .size = offsetof(struct draft_write_reply,
					       spills) };
	rpc_call(f.nodes[node].client, RPC_WORKER_METHOD(draft_write),
		 &a->pending, req, on_answer);
}

static int write_call(unsigned node, const struct draft_write_request *req)
{
	struct asking a;

	write_begin(&a, node, req);
	run(200);
	assert_int_equal(a.calls, 1);
	return a.code;
}

/* One edit: the bytes that file `id` has there. */
static void write_part_begin(struct asking *a, unsigned node,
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

static int write_part(unsigned node, struct draft_write_request req,
		      uint64_t id, uint64_t offset, size_t len)
{
	struct asking a;

	write_part_begin(&a, node, req, id, offset, len);
	run(200);
	assert_int_equal(a.calls, 1);
	return a.code;
}

/* Writes file `id` as the draft of that name, and has the master say so.  The
 * storage has it too, as if it was persisted; its reads are counted. */
static void stage(unsigned node, uint64_t id, uint64_t size, bool backwards)
{
	const uint64_t n = (size + CALL - 1) / CALL;
	struct draft_write_request req = { .draft = id, .ino = id };
	uint64_t at;

	put_file(id, size);
	for (req.first = 1; req.first <= n; req.first++) {
		at = (backwards ? n - req.first : req.first - 1) * CALL;
		req.seal = req.first == n;
		assert_int_equal(
			write_part(node, req, id, at,
				   size - at < CALL ? size - at : CALL),
			0);
	}
	f.files[id].staged = (struct staged){
		id, n, { node ? second_worker : first_worker, 1 }
	};
}

static void use(unsigned node, uint64_t draft, bool open)
{
	struct draft_use_request req = { 0 };
	struct draft_use_reply reply;

	*(open ? &req.open : &req.closed) = (schema_u64_array){ &draft, 1 };
	assert_int_equal(call_worker(node, RPC_WORKER_METHOD(draft_use), &req,
				     &reply, sizeof(reply)),
			 0);
}

static void persist(unsigned node, uint64_t id)
{
	const struct staged was = f.files[id].staged;
	struct file_info info;

	use(node, was.draft, false);
	f.files[id].staged = (struct staged){ 0 };
	say_file(&info, id);
	drafts_drop(&f.nodes[node].worker->drafts, was.draft, was.mark, &info);
	run(100);
}

/* Whether the draft has the bytes of file `id`; or a code. */
static ssize_t read_draft(unsigned node, uint64_t draft, uint64_t mark,
			  uint64_t id, uint64_t offset, size_t len)
{
	const struct draft_read_request req = { draft, mark, offset,
						(uint32_t)len };
	struct asking a = { .pending = { .data = mem_alloc(len),
					 .data_len = len } };

	rpc_call(f.nodes[node].client, RPC_WORKER_METHOD(draft_read),
		 &a.pending, &req, on_answer);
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

static ssize_t read_at(unsigned node, uint64_t id, struct err *err)
{
	struct reading r;

	read_begin(&r, node, id, 0, f.files[id].size);
	run(8000);
	read_end(&r);
	if (err)
		*err = r.pending.err;
	return r.code ? r.code : (ssize_t)r.n;
}

static bool has(unsigned node, uint64_t draft)
{
	struct draft_state st;

	return drafts_get(&f.nodes[node].worker->drafts, draft, &st);
}

static struct draft_state state_of(unsigned node, uint64_t draft)
{
	struct draft_state st;

	assert_true(drafts_get(&f.nodes[node].worker->drafts, draft, &st));
	return st;
}

static void restart(unsigned node)
{
	node_stop(node);
	node_start(node);
}

/* ---- writing ---- */

static void the_content_after_each_edit_can_be_read(void **state ATTR_UNUSED)
{
	stage(0, 1, 3 * CALL + 5, false);
	restart(0);
	assert_int_equal(read_draft(0, 1, 4, 1, 0, 4 * MIB), 3 * CALL + 5);
	assert_int_equal(read_draft(0, 1, 2, 1, 7, 4 * MIB), 2 * CALL - 7);
	assert_int_equal(read_draft(0, 1, 5, 1, 0, 1), -ENODATA);
	assert_int_equal(read_draft(0, 2, 1, 1, 0, 1), -ENODATA);
	assert_int_equal(read_draft(0, 1, 4, 1, 0, 5 * MIB), -EINVAL);
	assert_int_equal(state_of(0, 1).sealed, 4);
}

static void edits_are_applied_once_and_without_a_gap(void **state ATTR_UNUSED)
{
	struct draft_write_request req = { .draft = 1, .first = 2 };
	struct asking a[3];

	put_file(1, 300);
	assert_int_equal(write_part(0, req, 1, 100, 100), -ENODATA);
	assert_false(has(0, 1));
	for (req.first = 1; req.first <= 3; req.first++)
		write_part_begin(&a[req.first - 1], 0, req, 1,
				 (req.first - 1) * 100, 100);
	run(100);
	assert_int_equal(a[2].numbers[0], 3);
	assert_int_equal(a[2].numbers[1], 300);
	req.first = 1;
	assert_int_equal(write_part(0, req, 1, 1000, 100), 0);
	req.first = 5;
	assert_int_equal(write_part(0, req, 1, 1000, 100), -ENODATA);
	assert_int_equal(read_draft(0, 1, 3, 1, 0, MIB), 300);
	assert_int_equal(state_of(0, 1).sealed, 0);
}

static void invalid_edits_are_refused(void **state ATTR_UNUSED)
{
	struct edit edit = { EDIT_RESIZE, FILE_BYTES_MAX + 1, 0, { 0 } };
	struct draft_write_request req = { .draft = 1,
					   .first = 1,
					   .edits = { &edit, 1 } };

	assert_int_equal(write_call(0, &req), -EFBIG);
	edit = (struct edit){ EDIT_ZERO, 1, UINT64_MAX, { 0 } };
	assert_int_equal(write_call(0, &req), -EFBIG);
	edit = (struct edit){ .kind = 3 };
	assert_int_equal(write_call(0, &req), -EINVAL);
	edit = (struct edit){ .kind = EDIT_RESIZE, .offset = FILE_BYTES_MAX };
	req.first = 0;
	assert_int_equal(write_call(0, &req), -EINVAL);
	req.first = 1;
	assert_int_equal(write_call(0, &req), 0);
}

static void on_edits(struct rpc_pending *p, int code, const void *reply)
{
	const struct draft_edits_reply *r = reply;

	on_answer(p, code, reply);
	assert_int_equal(code, 0);
	assert_int_equal(r->edits.n, 2);
	assert_int_equal(r->edits.at[0].offset, CALL);
	assert_int_equal(r->edits.at[0].len, CALL);
	assert_int_equal(r->edits.at[1].len, 5);
}

static void edits_are_listed_without_their_bytes(void **state ATTR_UNUSED)
{
	const struct draft_edits_request req = { .draft = 1, .after = 1 };
	struct asking a = { 0 };

	stage(0, 1, 2 * CALL + 5, false);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(draft_edits), &a.pending,
		 &req, on_edits);
	run(100);
	assert_int_equal(a.calls, 1);
}

static void a_draft_is_open_until_it_is_closed_or_silent(void **s ATTR_UNUSED)
{
	stage(0, 1, 10, false);
	stage(0, 2, 10, false);
	stage(0, 3, 10, false);
	drafts_drop(&f.nodes[0].worker->drafts, 1, 1, NULL);
	use(0, 2, false);
	use(0, 3, false);
	use(0, 3, true);
	restart(0);
	assert_true(state_of(0, 1).open && state_of(0, 3).open);
	assert_false(state_of(0, 2).open);
	run(DRAFT_SILENT_MS / 2);
	use(0, 3, true);
	run(DRAFT_SILENT_MS / 2);
	assert_false(state_of(0, 1).open);
	assert_true(state_of(0, 3).open);
}

/* ---- bases and copies ---- */

static void a_draft_begins_as_a_version_in_the_storage(void **s ATTR_UNUSED)
{
	struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 9 * MIB, .first = 1
	};

	put_file(1, 10 * MIB);
	assert_int_equal(read_some(1, MIB, MIB), MIB);
	assert_int_equal(write_part(0, req, 1, 9 * MIB, 100), 0);
	fake_ufs_remove(f.ufs, "dir/file-1");
	restart(0);
	assert_int_equal(read_draft(0, 9, 1, 1, 0, 4 * MIB), 4 * MIB);
	assert_int_equal(read_draft(0, 9, 1, 1, 7 * MIB, 4 * MIB),
			 2 * MIB + 100);
	assert_int_equal(numbers()->bytes, 9 * MIB);
}

static void a_stale_base_leaves_no_draft(void **state ATTR_UNUSED)
{
	struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 9 * MIB, .first = 1
	};
	struct store_totals t;

	put_file(1, 9 * MIB);
	assert_int_equal(read_some(1, 0, 4 * MIB), 4 * MIB);
	fake_ufs_remove(f.ufs, "dir/file-1");
	assert_int_equal(write_part(0, req, 1, 0, 1), -ESTALE);
	req.base = 0;
	req.base_staged = (struct staged){ 5, 1, { first_worker, 1 } };
	assert_int_equal(write_part(0, req, 1, 0, 1), -ESTALE);
	assert_false(has(0, 9));
	run(60000);
	store_totals(f.nodes[0].store, &t);
	assert_true(t.used < MIB);
}

static void a_draft_begins_as_another_wherever_that_is(void **s ATTR_UNUSED)
{
	struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 5 * MIB, .first = 1
	};

	node_start(1);
	stage(1, 1, 6 * MIB, false);
	req.base_staged = f.files[1].staged;
	assert_int_equal(write_part(0, req, 1, 5 * MIB, 7), 0);
	assert_int_equal(write_part(1, req, 1, 5 * MIB, 7), 0);
	persist(1, 1);
	req.draft = 10;
	assert_int_equal(write_part(0, req, 1, 5 * MIB, 7), 0);
	assert_int_equal(read_draft(0, 9, 1, 1, 2 * MIB, 4 * MIB), 3 * MIB + 7);
	assert_int_equal(read_draft(1, 9, 1, 1, 2 * MIB, 4 * MIB), 3 * MIB + 7);
	assert_int_equal(read_draft(0, 10, 1, 1, 0, 4 * MIB), 4 * MIB);
	assert_int_equal(numbers()->reads, 0);
}

static int copy(unsigned node, uint64_t draft, uint64_t mark)
{
	const struct draft_copy_request req = {
		7, { draft, mark, { second_worker, 1 } }
	};
	struct draft_copy_reply reply;

	return call_worker(node, RPC_WORKER_METHOD(draft_copy), &req, &reply,
			   sizeof(reply));
}

static void replicas_at_several_edit_numbers_coexist(void **state ATTR_UNUSED)
{
	const struct draft_write_request req = { .draft = 1, .first = 11 };

	node_start(1);
	stage(1, 1, 10 * CALL, false);
	assert_int_equal(copy(0, 1, 11), -ENODATA);
	assert_int_equal(copy(0, 1, 10), 0);
	assert_int_equal(copy(0, 1, 3), 0);
	node_stop(1);
	assert_int_equal(copy(0, 1, 3), 0);
	assert_int_equal(copy(0, 1, 4), -EHOSTUNREACH);
	assert_int_equal(write_part(0, req, 1, 10 * CALL, 1), 0);
	restart(0);
	assert_int_equal(state_of(0, 1).sealed, 10);
	assert_int_equal(read_draft(0, 1, 3, 1, 0, 4 * MIB), 3 * CALL);
	assert_int_equal(read_draft(0, 1, 11, 1, 2 * MIB, 4 * MIB),
			 3 * MIB + 1);
	assert_int_equal(read_draft(0, 1, 4, 1, 0, 1), -ENODATA);
	persist(0, 1);
	restart(0);
	assert_false(has(0, 1));
}

static void holes_are_not_copied(void **state ATTR_UNUSED)
{
	const uint64_t far = UINT64_C(1) << 40;
	struct draft_write_request req = { .draft = 1 };

	node_start(1);
	put_file(1, 2 * far);
	for (req.first = 1; req.first <= 40; req.first++)
		assert_int_equal(
			write_part(1, req, 1, far / 40 * req.first, 100), 0);
	assert_int_equal(copy(0, 1, 40), 0);
	assert_int_equal(read_draft(0, 1, 40, 1, far / 40 * 33, 100), 100);
	assert_int_equal(read_draft(0, 1, 40, 1, far / 40 * 40, MIB), 100);
}

/* ---- the end ---- */

static void a_persisted_draft_stays_cached(void **state ATTR_UNUSED)
{
	static const uint64_t sizes[] = { 100000, 5 * MIB + 3, 5 * MIB + 3 };
	struct store_file_state st;
	uint64_t id;

	for (id = 1; id <= 3; id++) {
		stage(0, id, sizes[id - 1], id == 3);
		assert_int_equal(read_some(id, 10, 10), 10);
		persist(0, id);
		assert_false(has(0, id));
		assert_int_equal(store_file_state(f.nodes[0].store, id, &st),
				 0);
		assert_true(st.complete && st.verified);
	}
	restart(0);
	for (id = 1; id <= 3; id++) {
		assert_int_equal(read_file(id), sizes[id - 1]);
		assert_true(f.complete[id] > 0);
	}
	assert_int_equal(numbers()->reads, 0);
}

static void a_write_through_draft_is_not_cached(void **state ATTR_UNUSED)
{
	stage(0, 1, MIB, false);
	stage(0, 2, MIB, false);
	run(30000);
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(in_store(1), MIB);
	f.files[1].rules.write_type = WRITE_THROUGH;
	f.files[2].rules.never = true;
	persist(0, 1);
	persist(0, 2);
	assert_int_equal(in_store(1) + in_store(2), 0);
}

static void a_draft_that_is_held_stays(void **state ATTR_UNUSED)
{
	stage(0, 1, 10, false);
	assert_true(drafts_hold(&f.nodes[0].worker->drafts, 1));
	assert_false(drafts_hold(&f.nodes[0].worker->drafts, 2));
	persist(0, 1);
	assert_int_equal(read_draft(0, 1, 1, 1, 0, 10), 10);
	drafts_release(&f.nodes[0].worker->drafts, 1);
	run(10);
	assert_int_equal(read_draft(0, 1, 1, 1, 0, 10), -ENODATA);
	assert_int_equal(in_store(1), 10);
}

static void another_clusters_drafts_are_set_aside(void **state ATTR_UNUSED)
{
	stage(0, 1, 10, false);
	f.cluster[0] = 2;
	f.register_again = true;
	run(3000);
	assert_false(has(0, 1));
	f.cluster[0] = 1;
	restart(0);
	assert_int_equal(read_draft(0, 1, 1, 1, 0, 10), 10);
}

/* ---- room ---- */

/* Drafts 1 to 3 leave less room than one call takes. */
static void fill_with_drafts(void)
{
	f.capacity = 6 * MIB + 400 * KIB;
	restart(0);
	assert_false(drafts_are_low_on_space(&f.nodes[0].worker->drafts));
	stage(0, 1, 2 * MIB, false);
	stage(0, 2, 2 * MIB, false);
	stage(0, 3, 2 * MIB, false);
	assert_true(drafts_are_low_on_space(&f.nodes[0].worker->drafts));
	put_file(4, MIB);
}

static void a_writer_waits_until_persisting_makes_room(void **s ATTR_UNUSED)
{
	const struct draft_write_request req = { .draft = 4, .first = 1 };
	struct asking a;

	fill_with_drafts();
	write_part_begin(&a, 0, req, 4, 0, CALL);
	run(15000);
	assert_int_equal(a.calls, 0);
	persist(0, 1);
	run(500);
	assert_int_equal(a.calls, 1);
	assert_int_equal(a.code, 0);
	assert_int_equal(in_store(1), 0);
}

static void on_away(void *owner, bool away)
{
	*(bool *)owner |= away;
}

static void writes_that_wait_hold_up_no_other_call(void **state ATTR_UNUSED)
{
	enum { FEW = 12, MANY = 140 };
	struct draft_write_request req = { .draft = 4 };
	struct asking *a = mem_array(MANY, sizeof(*a));
	static bool away;

	fill_with_drafts();
	rpc_client_watch(f.nodes[0].client, 1000, on_away, &away);
	for (req.first = 1; req.first <= FEW; req.first++)
		write_part_begin(&a[req.first - 1], 0, req, 4, 0, CALL);
	assert_int_equal(read_file(2), 2 * MIB);
	/* More than the worker takes in: it is still seen to be there. */
	for (; req.first <= MANY; req.first++)
		write_part_begin(&a[req.first - 1], 0, req, 4, 0, CALL);
	run(25000);
	assert_false(away);
	assert_int_equal(a[0].code, -ENOSPC);
	assert_int_equal(a[MANY - 1].code, -ENODATA);
	free(a);
}

static void on_uploaded(struct draft_range_read *read ATTR_UNUSED, int code)
{
	assert_int_equal(code, 0);
}

static void a_writer_is_refused_when_persisting_stands(void **s ATTR_UNUSED)
{
	const struct draft_write_request req = { .draft = 4, .first = 1 };
	char byte;
	struct draft_range_read read = { .buf = &byte,
					 .len = 1,
					 .done = on_uploaded };
	struct asking a;
	unsigned i;

	fill_with_drafts();
	read.from = f.files[1].staged;
	write_part_begin(&a, 0, req, 4, 0, CALL);
	for (i = 0; i < 10; i++) {
		assert_int_equal(a.calls, i > 8);
		read.offset = i < 6 ? i : 0;
		drafts_read_for_upload(&f.nodes[0].worker->drafts, &read);
		run(i < 6 ? 10000 : 4000);
	}
	assert_int_equal(a.code, -ENOSPC);
	assert_non_null(
		strstr(a.pending.err.msg, "persisting has freed no space"));
	write_part_begin(&a, 0, req, 4, 0, CALL);
	run(3000);
	assert_int_equal(a.code, -ENOSPC);
	assert_int_equal(read_file(2), 2 * MIB);
	write_part_begin(&a, 0, req, 4, 0, CALL);
	run(100);
	node_stop(0);
	assert_int_equal(a.calls, 1);
}

static void a_write_that_can_never_fit_fails_at_once(void **state ATTR_UNUSED)
{
	const struct draft_write_request req = { .draft = 1, .first = 13 };

	f.capacity = 6 * MIB + 400 * KIB;
	restart(0);
	stage(0, 1, 6 * MIB, false);
	assert_int_equal(write_part(0, req, 1, 6 * MIB, CALL), -ENOSPC);
	assert_int_equal(read_file(1), 6 * MIB);
}

static void a_base_that_cannot_fit_is_not_read(void **state ATTR_UNUSED)
{
	const struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 65 * MIB, .first = 1
	};

	put_file(1, 65 * MIB);
	assert_int_equal(write_part(0, req, 1, 0, 1), -ENOSPC);
	assert_int_equal(numbers()->reads, 0);
}

static void on_first_edits(struct rpc_pending *p, int code, const void *reply)
{
	on_answer(p, code, reply);
	assert_int_equal(code, 0);
	assert_true(((const struct draft_edits_reply *)reply)->edits.n > 0);
}

static void a_draft_moves_to_a_larger_directory(void **state ATTR_UNUSED)
{
	struct draft_edits_request req = { .draft = 1 };
	struct asking a = { 0 };

	f.capacity = 3 * MIB;
	f.hdd_capacity = 64 * MIB;
	restart(0);
	stage(0, 1, 10 * MIB, false);
	restart(0);
	assert_int_equal(read_draft(0, 1, 2, 1, 0, 4 * MIB), MIB);
	for (; req.after < 20; req.after++) {
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(draft_edits),
			 &a.pending, &req, on_first_edits);
		run(100);
	}
	assert_int_equal(a.calls, 20);
	run(1000);
	assert_int_equal(metric_value(METRIC_drafts), 1);
	assert_in_range(metric_value(METRIC_draft_bytes), 12 * MIB, 13 * MIB);
	persist(0, 1);
	assert_int_equal(read_file(1), 10 * MIB);
	assert_int_equal(numbers()->reads, 0);
	run(1000);
	assert_int_equal(metric_value(METRIC_draft_bytes), 0);
}

/* ---- reading ---- */

static void an_unpersisted_file_is_read_at_every_worker(
	void **state ATTR_UNUSED)
{
	const struct load_request load = { .id = 2 };
	struct load_reply loaded;

	stage(0, 2, 5 * MIB, true);
	assert_int_equal(open_file(2).length, 5 * MIB);
	assert_int_equal(read_some(2, 0, 10), 10);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &load, &loaded,
				     sizeof(loaded)),
			 0);
	assert_int_equal(in_store(2), 5 * MIB);
	node_start(1);
	node_start(2);
	stage(1, 1, 9 * MIB, false);
	for (unsigned node = 0; node < 3; node++)
		assert_int_equal(read_at(node, 1, NULL), 9 * MIB);
	assert_int_equal(numbers()->reads, 0);
}

static void a_draft_is_copied_for_readers_only_if_it_stays(void **s ATTR_UNUSED)
{
	stage(0, 1, MIB, false);
	stage(0, 2, MIB, false);
	f.files[2].rules.write_type = WRITE_MUST_CACHE;
	assert_int_equal(read_file(1) + read_file(2), 2 * MIB);
	assert_int_equal(in_store(1), 0);
	assert_int_equal(in_store(2), MIB);
	run(30000);
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(in_store(1), MIB);
}

static void a_missing_draft_causes_a_new_lookup(void **state ATTR_UNUSED)
{
	node_start(1);
	stage(1, 1, MIB, false);
	stage(1, 2, MIB, false);
	open_file(1);
	open_file(2);
	persist(1, 1);
	assert_int_equal(read_at(0, 1, NULL), MIB);
	assert_int_equal(numbers()->reads, 0);
	f.files[2].rules.never = true;
	persist(1, 2);
	assert_int_equal(read_at(0, 2, NULL), MIB);
	assert_int_equal(numbers()->reads, 1);
}

static void readers_retry_while_the_draft_is_unreachable(
	void **state ATTR_UNUSED)
{
	struct err err;

	node_start(1);
	stage(1, 1, MIB, false);
	node_stop(1);
	f.epoch++;
	assert_int_equal(read_at(0, 1, &err), -ESHUTDOWN);
	assert_non_null(
		strstr(err.msg, "dir/file-1: the file is not persisted yet"));
	node_start(1);
	assert_int_equal(read_at(0, 1, NULL), MIB);

	put_file(2, 10);
	f.files[2].staged = (struct staged){ 2, 1, { second_worker, 1 } };
	assert_int_equal(read_at(0, 2, &err), -EIO);
	assert_non_null(strstr(err.msg, "lost before it was persisted"));
	assert_int_equal(numbers()->reads, 0);
}

/* The worker knows file 1 at "old", where another is; its bytes are at its
 * usual path. */
static void rename_behind_the_worker(void)
{
	put_file(1, MIB);
	fake_ufs_put(f.ufs, "old", MIB);
	f.files[1].path = "old";
	open_file(1);
}

static void a_renamed_file_is_found_at_its_new_path(void **state ATTR_UNUSED)
{
	rename_behind_the_worker();
	f.files[1].path = NULL;
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(f.suspected[1], 0);
}

static void a_file_that_is_being_moved_is_not_stale(void **state ATTR_UNUSED)
{
	rename_behind_the_worker();
	f.files[1].changing = true;
	assert_int_equal(read_file(1), -ESHUTDOWN);
	fake_ufs_put(f.ufs, "replaced", MIB);
	f.files[1].next_path = "replaced";
	assert_int_equal(read_file(1), -ESHUTDOWN);
	f.files[1].next_path = "dir/file-1";
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(f.suspected[1], 0);
}

TEST_MAIN(TEST_WITH(the_content_after_each_edit_can_be_read),
	  TEST_WITH(edits_are_applied_once_and_without_a_gap),
	  TEST_WITH(invalid_edits_are_refused),
	  TEST_WITH(edits_are_listed_without_their_bytes),
	  TEST_WITH(a_draft_is_open_until_it_is_closed_or_silent),
	  TEST_WITH(a_draft_begins_as_a_version_in_the_storage),
	  TEST_WITH(a_stale_base_leaves_no_draft),
	  TEST_WITH(a_draft_begins_as_another_wherever_that_is),
	  TEST_WITH(replicas_at_several_edit_numbers_coexist),
	  TEST_WITH(holes_are_not_copied),
	  TEST_WITH(a_persisted_draft_stays_cached),
	  TEST_WITH(a_write_through_draft_is_not_cached),
	  TEST_WITH(a_draft_that_is_held_stays),
	  TEST_WITH(another_clusters_drafts_are_set_aside),
	  TEST_WITH(a_writer_waits_until_persisting_makes_room),
	  TEST_WITH(writes_that_wait_hold_up_no_other_call),
	  TEST_WITH(a_writer_is_refused_when_persisting_stands),
	  TEST_WITH(a_write_that_can_never_fit_fails_at_once),
	  TEST_WITH(a_base_that_cannot_fit_is_not_read),
	  TEST_WITH(a_draft_moves_to_a_larger_directory),
	  TEST_WITH(an_unpersisted_file_is_read_at_every_worker),
	  TEST_WITH(a_draft_is_copied_for_readers_only_if_it_stays),
	  TEST_WITH(a_missing_draft_causes_a_new_lookup),
	  TEST_WITH(readers_retry_while_the_draft_is_unreachable),
	  TEST_WITH(a_renamed_file_is_found_at_its_new_path),
	  TEST_WITH(a_file_that_is_being_moved_is_not_stale))
