/* Tests how workers stage and publish puts.  The test acts as the leader. */

#include "persist_fixture.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/persist_ops.h"

enum { LENGTH = 100, CONTENT = 5, DRAFT = 1000 };

static struct carry_out_request put;
static struct carry_out_reply outcome; /* without its pointers */
static char receipt[64];

static void call_as(enum rpc_role role, const char *address,
		    const struct rpc_method *method, const void *request,
		    rpc_done_fn done)
{
	const struct rpc_identity me = { .role = role, .key = key };
	struct rpc_client *c = rpc_client_new(f.loop, address, &me);

	begin();
	rpc_call(c, method, &f.pending, request, done);
	assert_int_equal(await(), 0);
	rpc_client_close(c);
}

static void on_permit(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		put.permit = ((const struct permit_reply *)reply)->permit;
}

static void on_executed(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (code)
		return;
	outcome = *(const struct carry_out_reply *)reply;
	if (outcome.receipt.len) {
		assert_true(outcome.receipt.len <= sizeof(receipt));
		memcpy(receipt, outcome.receipt.ptr, outcome.receipt.len);
		put.receipt = (schema_bytes){ receipt, outcome.receipt.len };
	}
}

/* Returns the errno. */
static uint32_t execute_on(unsigned worker)
{
	const struct permit_request lease = { .worker = worker };

	call_as(RPC_WORKER, SIM_MASTER_TCP, RPC_MASTER_METHOD(permit), &lease,
		on_permit);
	call_as(RPC_MASTER, worker == FIRST ? "worker0:1" : "worker1:1",
		RPC_WORKER_METHOD(carry_out), &put, on_executed);
	return outcome.trouble;
}

static void on_draft_written(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

/* Stages "d/a" from a draft that only the first worker has. */
static void stage_file(enum stage_mode mode)
{
	static const uint32_t holder = FIRST;
	char buf[LENGTH];
	const struct edit edit = { .kind = EDIT_WRITE,
				   .len = LENGTH,
				   .bytes = { buf, LENGTH } };
	const struct draft_write_request write = {
		.draft = DRAFT,
		.ino = create("open", S_IFREG | 0644, true),
		.first = 1,
		.edits = { &edit, 1 },
		.seal = true,
	};

	fake_ufs_bytes(CONTENT, 0, buf, LENGTH);
	call_as(f.me.role, "worker0:1", RPC_WORKER_METHOD(draft_write), &write,
		on_draft_written);
	put = (struct carry_out_request){
		.tag = 7,
		.kind = PERSIST_OP_PUT,
		.mount = 1,
		.path = bytes("d/a"),
		.mode = S_IFREG | 0644,
		.length = LENGTH,
		.staged = { DRAFT, 1, { &holder, 1 } },
		.stage = mode,
		.links = true,
	};
	assert_int_equal(execute_on(FIRST), 0);
	assert_true(outcome.staged);
	assert_string_equal(bucket_paths(), "");
	assert_int_equal(bucket()->staged, mode == STAGE_ALWAYS);
}

static void a_small_file_is_not_staged_for_free(void **)
{
	stage_file(STAGE_IF_FREE);
	assert_int_equal(put.receipt.len, 0);
	assert_int_equal(bucket()->puts, 0);
}

static void another_worker_publishes_despite_failures(void **)
{
	const struct fake_ufs_faults down = { .fail_per_million = 1000000 };
	uint64_t version, size;

	stage_file(STAGE_ALWAYS);
	worker_crash(0);
	put.again = true;
	fake_ufs_set(f.bucket, &down);
	assert_int_equal(execute_on(SECOND), EIO);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	fake_ufs_lose(f.bucket, 1);
	assert_int_equal(execute_on(SECOND), ETIMEDOUT);
	version = fake_ufs_content(f.bucket, "d/a", &size);
	assert_int_equal(execute_on(SECOND), 0);
	assert_true(!outcome.staged && outcome.end.version.len);
	assert_int_equal(fake_ufs_content(f.bucket, "d/a", &size), version);
	assert_stored("d/a", CONTENT, LENGTH);
	assert_int_equal(bucket()->staged, 0);
	put.give_up = true;
	assert_int_equal(execute_on(SECOND), 0);
	assert_true(outcome.end.version.len);
}

static void a_conflict_aborts_the_upload(void **)
{
	stage_file(STAGE_ALWAYS);
	fake_ufs_put(f.bucket, "d/a", 3);
	put.condition.kind = REQUIRES_ABSENT;
	assert_int_equal(execute_on(SECOND), 0);
	assert_int_equal(outcome.end.result, PERSIST_OP_CONFLICT);
	assert_int_equal(bucket()->staged, 0);
}

static void a_refusal_aborts_the_upload(void **)
{
	stage_file(STAGE_ALWAYS);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .locked = "d/a" });
	assert_int_equal(execute_on(SECOND), EPERM);
	assert_int_equal(outcome.end.result, PERSIST_OP_REFUSED);
	assert_int_equal(bucket()->staged, 0);
}

static void giving_up_needs_no_receipt(void **)
{
	stage_file(STAGE_ALWAYS);
	put.receipt.len = 0;
	put.give_up = true;
	assert_int_equal(execute_on(SECOND), 0);
	assert_int_equal(outcome.end.result, PERSIST_OP_ABANDONED);
	assert_false(outcome.staged || outcome.end.version.len);
	assert_int_equal(bucket()->staged, 0);
}

static void an_expired_upload_is_stale(void **)
{
	stage_file(STAGE_ALWAYS);
	fake_ufs_expire_staged(f.bucket);
	assert_int_equal(execute_on(SECOND), ESTALE);
}

static void a_damaged_receipt_is_stale(void **)
{
	stage_file(STAGE_ALWAYS);
	receipt[0] ^= 1;
	while (put.receipt.len) {
		assert_int_equal(execute_on(SECOND), ESTALE);
		put.receipt.len--;
	}
	assert_int_equal(bucket()->publishes + bucket()->staged, 0);
}

TEST_MAIN(FLAT(a_small_file_is_not_staged_for_free),
	  FLAT(another_worker_publishes_despite_failures),
	  DIRS(another_worker_publishes_despite_failures),
	  FLAT(a_conflict_aborts_the_upload), FLAT(a_refusal_aborts_the_upload),
	  DIRS(giving_up_needs_no_receipt), FLAT(an_expired_upload_is_stale),
	  FLAT(a_damaged_receipt_is_stale))
