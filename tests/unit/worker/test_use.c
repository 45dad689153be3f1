/* Tests which calls a worker counts as use of a file. */

#include "serve_fixture.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "worker/state.h"

static unsigned uses[N_FILES][USE_ONGOING + 1];

void __wrap_use_note(struct reads *reads, const struct use *use);
void __wrap_use_note(struct reads *, const struct use *use)
{
	uses[use->file][use->kind]++;
}

/* Checks the uses since the previous check. */
static void assert_uses(uint64_t id, unsigned opens, unsigned reads,
			unsigned ongoing)
{
	assert_int_equal(uses[id][USE_OPEN], opens);
	assert_int_equal(uses[id][USE_READ], reads);
	assert_int_equal(uses[id][USE_ONGOING], ongoing);
	memset(uses[id], 0, sizeof(uses[id]));
}

static void report(struct release_request req)
{
	struct release_reply reply;

	assert_int_equal(CALL(release, &req, &reply), 0);
	assert_int_equal(reply.report_ms, 3000);
}

static void load(uint64_t id, uint64_t size)
{
	struct load_reply reply;

	put_file(id, size);
	assert_int_equal(CALL(load, &(struct load_request){ .id = id }, &reply),
			 0);
	assert_true(reply.complete);
}

static void opens_misses_and_hits_are_use(void **)
{
	put_file(1, KIB);
	assert_int_equal(open_file(1).report_ms, 3000);
	read_file(1);
	read_file(1);
	assert_uses(1, 1, 2, 0);
}

static void reports_are_use(void **)
{
	const uint64_t ids[] = { 1, 2, 3 };

	report((struct release_request){ .opened = { &ids[0], 1 },
					 .in_use = { &ids[1], 1 },
					 .used = { &ids[2], 1 } });
	assert_uses(1, 1, 0, 0);
	assert_uses(2, 0, 0, 1);
	assert_uses(3, 0, 0, 1);
}

static void loads_scrubs_and_peers_are_not_use(void **)
{
	load(1, KIB);
	store_scrub(f.nodes[0].store, 0);
	if_present = true;
	assert_int_equal(read_file(1), KIB);
	if_present = false;
	assert_uses(1, 0, 0, 0);
}

static void *mapping;

static void map_granted(struct rpc_pending *p, int code, const void *)
{
	assert_int_equal(code, 0);
	mapping = mmap(NULL, MIB, PROT_READ, MAP_SHARED, p->fd, 0);
	assert_ptr_not_equal(mapping, MAP_FAILED);
	close(p->fd);
}

static void a_mapping_is_use_until_it_ends(void **)
{
	const struct open_request req = { .id = 1, .grant = true };
	struct rpc_pending pending = { .fd = -1 };

	load(1, MIB);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(open), &pending, &req,
		 map_granted);
	run(100);
	report((struct release_request){ .ids = { &req.id, 1 } });
	assert_uses(1, 1, 0, 1);
	run(30000);
	assert_uses(1, 0, 0, 10);
	munmap(mapping, MIB);
	run(30000);
	assert_uses(1, 0, 0, 0);
	assert_true(list_empty(&f.nodes[0].worker->reads.mappings.all));
}

TEST_MAIN(TEST_WITH(opens_misses_and_hits_are_use), TEST_WITH(reports_are_use),
	  TEST_WITH(loads_scrubs_and_peers_are_not_use),
	  TEST_WITH(a_mapping_is_use_until_it_ends))
