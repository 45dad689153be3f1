/* Tests write-back with workers that lack calls, as those of older releases do.
 * They are real workers, whose table of handlers has gaps. */

#include "persist_fixture.h"

#include <errno.h>
#include <string.h>

#include "rpc/server.h"
#include "worker/serve.h"

enum { THEIRS = 77 };

static rpc_handler handlers[512];

struct rpc_server *__real_rpc_server_new(struct loop *loop,
					 const struct rpc_service *service,
					 const struct rpc_identity *identity);
struct rpc_server *__wrap_rpc_server_new(struct loop *loop,
					 const struct rpc_service *service,
					 const struct rpc_identity *identity);

static void know_all_calls(void)
{
	assert_true(worker_n_handlers <= ARRAY_SIZE(handlers));
	memcpy(handlers, worker_handlers,
	       worker_n_handlers * sizeof(*handlers));
}

struct rpc_server *__wrap_rpc_server_new(struct loop *loop,
					 const struct rpc_service *service,
					 const struct rpc_identity *identity)
{
	struct rpc_service own = *service;

	if (own.handlers == worker_handlers) {
		know_all_calls();
		own.handlers = handlers;
	}
	return __real_rpc_server_new(loop, &own, identity);
}

static void know_only_plain_writes(void)
{
	handlers[WORKER_CALL_carry_out_if] = NULL;
	handlers[WORKER_CALL_carry_out_links] = NULL;
	handlers[WORKER_CALL_carry_out_staged] = NULL;
	handlers[WORKER_CALL_carry_out_seen] = NULL;
}

static void assert_waits_for_upgrade(const char *path)
{
	run(SOON_MS);
	assert_int_equal(persist_once(path, false, 0).trouble, EPROTO);
	assert_non_null(strstr(f.text, "runs an older release"));
	assert_non_null(strstr(f.text, "upgrade acached on its host"));
	assert_int_not_equal(persistence(path), PERSISTED);
}

static bool is_theirs(const char *path)
{
	struct ufs_stat st;

	return !fake_ufs_stat(f.bucket, path, &st) && st.size == THEIRS;
}

static void a_condition_is_never_ignored(void **)
{
	know_only_plain_writes();
	create_exclusively("lock");
	write_file("lock", 1, 10, BOTH);
	fake_ufs_put(f.bucket, "lock", THEIRS);
	assert_waits_for_upgrade("lock");
	assert_string_equal(bucket_paths(), "lock ");
	assert_true(is_theirs("lock"));

	know_all_calls();
	persist("");
	assert_true(is_theirs("lock"));
	assert_non_null(strstr(bucket_paths(), ".conflict-"));
}

static void files_are_kept_until_the_upgrade(void **)
{
	know_only_plain_writes();
	write_file("a", 1, 10, FIRST);
	write_file("b", 2, 20, FIRST);
	assert_waits_for_upgrade("b");

	worker_crash(0);
	worker_up(0);
	persist("");
	assert_stored("a", 1, 10);
	assert_stored("b", 2, 20);
}

TEST_MAIN(FLAT(a_condition_is_never_ignored),
	  FLAT(files_are_kept_until_the_upgrade))
