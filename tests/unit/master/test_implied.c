/* Tests how workers treat implied conditions.  The test acts as the leader. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/conditions/seen.h"
#include "core/namespace/persist/persist_ops.h"

enum { LENGTH = 100, CONTENT = 5000, DRAFT = 1000, BATCH = 40 };

static struct carry_out_request req;
static struct carry_out_reply outcome; /* without its pointers */
static char receipt[64], kept[64];
static struct ufs_stat seen[BATCH];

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
		req.permit = ((const struct permit_reply *)reply)->permit;
}

static void on_executed(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (code)
		return;
	outcome = *(const struct carry_out_reply *)reply;
	kept[0] = '\0';
	for (size_t i = 0; i < outcome.kept.n; i++)
		sprintf(kept + strlen(kept), "%u ", outcome.kept.at[i]);
	if (outcome.receipt.len) {
		memcpy(receipt, outcome.receipt.ptr, outcome.receipt.len);
		req.receipt = (schema_bytes){ receipt, outcome.receipt.len };
	}
}

/* Returns the errno. */
static uint32_t attempt(void)
{
	const struct permit_request lease = { .worker = FIRST };

	call_as(RPC_WORKER, SIM_MASTER_TCP, RPC_MASTER_METHOD(permit), &lease,
		on_permit);
	call_as(RPC_MASTER, "worker0:1", RPC_WORKER_METHOD(carry_out_seen),
		&req, on_executed);
	return outcome.trouble;
}

static uint32_t result(void)
{
	assert_int_equal(attempt(), 0);
	return outcome.end.result;
}

static void on_draft_written(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static schema_bytes version_of(const char *path, struct ufs_stat *st)
{
	assert_int_equal(fake_ufs_stat(f.bucket, path, st), 0);
	return (schema_bytes){ st->version.bytes, st->version.len };
}

static struct persist_op_condition as_it_is(const char *path,
					    struct ufs_stat *st)
{
	return (struct persist_op_condition){ .kind = REQUIRES_VERSION,
					      .version = version_of(path, st),
					      .implied = true };
}

static const struct persist_op_condition free_name = { .kind = REQUIRES_ABSENT,
						       .implied = true };

/* Prepares a put of "a" that requires a free name. */
static void prepare_put(uint64_t content, size_t length)
{
	static const uint32_t holder = FIRST;
	char *buf = mem_alloc(length);
	const struct edit edit = { .kind = EDIT_WRITE,
				   .len = length,
				   .bytes = { buf, length } };
	const struct draft_write_request write = {
		.draft = DRAFT,
		.ino = create("open", S_IFREG | 0644, true),
		.first = 1,
		.edits = { &edit, 1 },
		.seal = true,
	};

	fake_ufs_bytes(content, 0, buf, length);
	call_as(f.me.role, "worker0:1", RPC_WORKER_METHOD(draft_write), &write,
		on_draft_written);
	free(buf);
	req = (struct carry_out_request){
		.tag = 7,
		.kind = PERSIST_OP_PUT,
		.mount = 1,
		.path = bytes("a"),
		.mode = S_IFREG | 0644,
		.length = length,
		.mtime_ns = 12345,
		.staged = { DRAFT, 1, { &holder, 1 } },
		.condition = free_name,
	};
}

/* Prepares a move of the new object "s" to "a".  Returns its content. */
static uint64_t prepare_move(void)
{
	const uint64_t content = fake_ufs_put(f.bucket, "s", LENGTH);

	req = (struct carry_out_request){
		.tag = 8,
		.kind = PERSIST_OP_MOVE,
		.mount = 1,
		.path = bytes("s"),
		.to = bytes("a"),
		.mode = S_IFREG | 0644,
		.length = LENGTH,
		.source.version = version_of("s", &seen[1]),
		.condition = free_name,
	};
	req.mtime_ns = seen[1].mtime_ns;
	return content;
}

static void a_vanished_target_is_no_conflict(void **)
{
	prepare_put(CONTENT, LENGTH);
	fake_ufs_put(f.bucket, "a", 3);
	req.condition = as_it_is("a", &seen[0]);
	fake_ufs_remove(f.bucket, "a");
	req.condition.implied = false;
	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	req.condition.implied = true;
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_stored("a", CONTENT, LENGTH);
	assert_int_equal(bucket()->puts, 2);
}

static void bytes_are_compared_if_sizes_are_equal(void **)
{
	prepare_put(CONTENT, LENGTH);
	fake_ufs_put(f.bucket, "a", LENGTH + 1);
	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	assert_int_equal(outcome.end.length, LENGTH + 1);
	assert_int_equal(bucket()->reads, 0);
	fake_ufs_put(f.bucket, "a", LENGTH);
	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	assert_int_equal(bucket()->reads, 1);
}

static void equal_bytes_abort_the_staged_upload(void **)
{
	const uint64_t content = fake_ufs_put(f.bucket, "a", LENGTH);
	uint64_t size;

	prepare_put(content, LENGTH);
	req.stage = STAGE_ALWAYS;
	assert_int_equal(attempt(), 0);
	assert_int_equal(bucket()->staged, 1);
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_true(outcome.end.version.len);
	assert_int_equal(fake_ufs_content(f.bucket, "a", &size), content);
	assert_int_equal(bucket()->staged, 0);
}

static void a_move_onto_equal_bytes_frees_its_source(void **)
{
	struct carry_out_request move;

	fake_ufs_put(f.bucket, "a", LENGTH);
	const uint64_t content = prepare_move();

	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	move = req;
	prepare_put(content, LENGTH);
	req.condition.kind = REQUIRES_NOTHING;
	assert_int_equal(result(), PERSIST_OP_DONE);
	req = move;
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_true(outcome.end.version.len && outcome.end.was.len);
	assert_string_equal(bucket_paths(), "a ");
}

static void our_unknown_version_is_replaced(void **)
{
	prepare_put(CONTENT, LENGTH);
	assert_int_equal(result(), PERSIST_OP_DONE);
	const uint64_t content = prepare_move();

	req.condition.unsure = true;
	req.condition.length = LENGTH;
	req.condition.tag = req.condition.mtime_ns = 6;
	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	req.condition.tag = 7;
	req.condition.mtime_ns = 12345;
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_stored("a", content, LENGTH);
}

static void a_repeated_move_finds_its_own_copy(void **)
{
	prepare_move();
	assert_int_equal(result(), PERSIST_OP_DONE);
	req.again = true;
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_true(outcome.end.version.len);
	fake_ufs_put(f.bucket, "a", LENGTH);
	req.mtime_ns++;
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_int_equal(outcome.end.version.len, 0);
}

static void a_changed_source_is_moved_as_it_is(void **)
{
	uint64_t content = 0;

	prepare_move();
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .undeletable = "s" });
	for (int i = 0; i < 3; i++) {
		assert_int_equal(attempt(), EACCES);
		content = fake_ufs_put(f.bucket, "s", LENGTH);
		req.again = true;
	}
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_stored("a", content, LENGTH);
	assert_int_equal(result(), PERSIST_OP_DONE);
	assert_true(outcome.end.version.len);
	assert_int_equal(outcome.end.was.len, 0);
}

/* The file is as long as the link's target. */
static void a_link_replaces_only_a_seen_file(void **)
{
	fake_ufs_put(f.bucket, "a", 1);
	req = (struct carry_out_request){ .tag = 9,
					  .kind = PERSIST_OP_PUT,
					  .mount = 1,
					  .path = bytes("a"),
					  .mode = S_IFLNK | 0777,
					  .length = 1,
					  .target = bytes("t"),
					  .condition = free_name };
	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	req.condition = as_it_is("a", seen);
	assert_int_not_equal(result(), PERSIST_OP_CONFLICT);
	assert_true(fake_ufs_stat(f.bucket, "a", seen + 1) ||
		    S_ISLNK(seen[1].mode));
	req.again = true; /* The reply was lost. */
	assert_int_not_equal(result(), PERSIST_OP_CONFLICT);
}

static void only_an_expected_link_is_replaced(void **)
{
	char version[LINK_VERSION_SIZE];

	fake_ufs_link(f.bucket, "a", "t");
	prepare_put(CONTENT, LENGTH);
	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	req.condition.version = seen_symlink_version(bytes("u"), version);
	assert_int_equal(result(), PERSIST_OP_CONFLICT);
	req.condition.version = seen_symlink_version(bytes("t"), version);
	assert_int_equal(result(), PERSIST_OP_DONE);
}

/* Deletes d/0 to d/39, of which 3 and 5 have changed, and 7 has vanished. */
static void delete_batch(void)
{
	static char names[BATCH][8];
	struct persist_op_condition conditions[BATCH];
	schema_bytes paths[BATCH];

	for (int i = 0; i < BATCH; i++) {
		snprintf(names[i], sizeof(names[i]), "d/%d", i);
		paths[i] = bytes(names[i]);
		fake_ufs_put(f.bucket, names[i], LENGTH);
		conditions[i] = as_it_is(names[i], &seen[i]);
	}
	fake_ufs_put(f.bucket, "d/3", LENGTH);
	conditions[5] = conditions[7] = free_name;
	fake_ufs_remove(f.bucket, "d/7");
	conditions[9] = (struct persist_op_condition){ 0 };
	req = (struct carry_out_request){
		.kind = PERSIST_OP_DELETE,
		.mount = 1,
		.mode = S_IFREG,
		.path = paths[0],
		.condition = conditions[0],
		.others = { paths + 1, BATCH - 1 },
		.other_conditions = { conditions + 1, BATCH - 1 },
	};
	assert_int_equal(attempt(), 0);
	assert_string_equal(kept, "3 5 ");
	assert_true(bucket_has("d/3") && bucket_has("d/5"));
	assert_false(bucket_has("d/0") || bucket_has("d/9"));
	assert_int_equal(bucket()->removes, 1);
}

static void a_batch_keeps_changed_files(void **)
{
	const uint64_t stats = bucket()->stats;

	delete_batch();
	assert_int_equal(bucket()->stats - stats, BATCH - 1);
}

static void a_listing_checks_a_batch(void **)
{
	const struct fake_ufs_numbers before = *bucket();

	fake_ufs_set_recursive(f.bucket);
	delete_batch();
	assert_int_equal(bucket()->lists - before.lists, 1);
	assert_int_equal(bucket()->stats - before.stats, 2);
}

static void a_long_listing_is_given_up(void **)
{
	const uint64_t lists = bucket()->lists;
	char name[16];

	fake_ufs_set_recursive(f.bucket);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .page = 2 });
	for (int i = 0; i < 100; i++) {
		snprintf(name, sizeof(name), "d/-%d", i);
		fake_ufs_put(f.bucket, name, 1);
	}
	delete_batch();
	assert_int_equal(bucket()->lists - lists, 2);
}

#define EACH(name) FLAT(name), DIRS(name)

TEST_MAIN(EACH(a_vanished_target_is_no_conflict),
	  EACH(bytes_are_compared_if_sizes_are_equal),
	  EACH(equal_bytes_abort_the_staged_upload),
	  EACH(a_move_onto_equal_bytes_frees_its_source),
	  EACH(our_unknown_version_is_replaced),
	  EACH(a_repeated_move_finds_its_own_copy),
	  FLAT(a_changed_source_is_moved_as_it_is),
	  EACH(a_link_replaces_only_a_seen_file),
	  DIRS(only_an_expected_link_is_replaced),
	  EACH(a_batch_keeps_changed_files), FLAT(a_listing_checks_a_batch),
	  FLAT(a_long_listing_is_given_up))
