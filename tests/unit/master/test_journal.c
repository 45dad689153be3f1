#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "lib/old_format.h"
#include "lib/sim.h"
#include "lib/sim_raft.h"
#include "master/journal/arena.h"
#include "master/journal/entry.h"
#include "master/journal/journal.h"
#include "wire/format.h"

#define ARENA ((size_t)64 << 20)

/* A master that has nothing but its journal; the disk outlives it. */
static struct fixture {
	struct sim_disk *disk;
	struct loop *loop;
	struct workpool *pool;
	struct arena arena;
	struct raft_io *io;
	struct journal *journal;
	uint64_t checkpoint_bytes;
	bool ready, broken, closed;
	int code;
	struct err err;
	uint64_t applied;
} f;

static uint64_t wall_ms(void *)
{
	return 1000000 + loop_now_ms(f.loop);
}

static void on_ready(void *, int code, const struct err *err)
{
	f.ready = true;
	f.code = code;
	f.err = *err;
}

static void on_applied(void *, const struct journal_record *,
		       const struct namespace_result *)
{
	f.applied++;
}

static void on_broken(void *, const struct err *err)
{
	f.broken = true;
	f.err = *err;
}

static void start(void)
{
	struct journal_options o = {
		.wall_ms = wall_ms,
		.uuid = "id of a cluster",
		.block_size = 1 << 28,
		.newest_format = !old_format,
		.ready = on_ready,
		.applied = on_applied,
		.broken = on_broken,
	};

	f.ready = f.broken = f.closed = false;
	f.applied = 0;
	f.loop = sim_new();
	assert_int_equal(arena_map(&f.arena, ARENA, NULL), 0);
	assert_int_equal(workpool_new(&f.pool, "ckpt", 0), 0);
	f.io = sim_raft_open(f.disk, f.loop, 1);
	o.loop = f.loop;
	o.pool = f.pool;
	o.io = f.io;
	o.member = 7;
	o.empty = sim_disk_empty(f.disk);
	o.checkpoints = sim_disk_checkpoints(f.disk);
	o.arena = &f.arena;
	o.checkpoint_bytes = f.checkpoint_bytes;
	f.journal = journal_start(&o);
	sim_run(f.loop, 5000);
}

static void on_closed(void *)
{
	f.closed = true;
}

static void stop(void)
{
	journal_close(f.journal, on_closed, NULL);
	sim_run(f.loop, 100);
	assert_true(f.closed);
	sim_raft_free(f.io);
	workpool_close(f.pool);
	arena_unmap(&f.arena);
	sim_free(f.loop);
}

static int setup(void **)
{
	f = (struct fixture){ .disk = sim_disk_new() };
	start();
	return 0;
}

static int teardown(void **)
{
	stop();
	sim_disk_free(f.disk);
	return 0;
}

static void restart(void)
{
	stop();
	start();
	assert_true(f.ready);
	assert_int_equal(f.code, 0);
}

struct command {
	struct journal_req req;
	int calls, code;
	uint64_t id;
};

static void on_done(struct journal_req *req, const struct namespace_result *res)
{
	struct command *c = container_of(req, struct command, req);

	c->calls++;
	c->code = res->code;
	c->id = res->id;
}

static schema_str str(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

static void mount_as(struct command *c, const char *path, uint64_t client,
		     uint64_t sequence)
{
	struct journal_record r = { .type = JOURNAL_mount };

	*c = (struct command){ 0 };
	r.stamp.client = client;
	r.stamp.sequence = sequence;
	r.mount.path = str(path);
	r.mount.uri = str("file:///data");
	journal_submit(f.journal, &r, &c->req, on_done);
}

static void mount(struct command *c, const char *path)
{
	mount_as(c, path, 0, 0);
}

static uint64_t digest(void)
{
	return namespace_digest(journal_namespace(f.journal));
}

static void a_new_cluster_has_its_uuid_and_block_size(void **)
{
	struct namespace_totals t;

	assert_true(f.ready);
	assert_int_equal(f.code, 0);
	namespace_totals(journal_namespace(f.journal), &t);
	assert_memory_equal(t.uuid, "id of a cluster", 16);
	assert_int_equal(t.block_size, 1 << 28);
}

static void a_command_calls_back_once_when_it_is_committed(void **)
{
	struct command c;

	sim_disk_delay(f.disk, 10);
	mount(&c, "/a");
	assert_int_equal(c.calls, 0);
	sim_run(f.loop, 9);
	assert_int_equal(c.calls, 0);
	sim_run(f.loop, 100);
	assert_int_equal(c.calls, 1);
	assert_int_equal(c.code, 0);
	assert_int_not_equal(c.id, 0);
}

static void what_arrives_while_one_entry_is_in_flight_shares_the_next(void **)
{
	struct journal_numbers before, after;
	struct command c[20];
	char path[8];
	int i;

	sim_disk_delay(f.disk, 10);
	journal_numbers(f.journal, &before);
	mount(&c[0], "/first");
	sim_run(f.loop, 5);
	for (i = 1; i < 20; i++) {
		snprintf(path, sizeof(path), "/%d", i);
		mount(&c[i], path);
	}
	sim_run(f.loop, 200);
	for (i = 0; i < 20; i++) {
		assert_int_equal(c[i].calls, 1);
		assert_int_equal(c[i].code, 0);
	}
	journal_numbers(f.journal, &after);
	assert_int_equal(after.entries - before.entries, 2);
	assert_int_equal(after.records - before.records, 20);
}

/* A client that asks again soon after each answer. */
struct client {
	struct journal_req req;
	struct timer think;
	uint64_t think_ms;
	int answers;
};

static void on_answer(struct journal_req *req,
		      const struct namespace_result *res);

static void ask(struct timer *t)
{
	struct client *c = container_of(t, struct client, think);
	struct journal_record r = { .type = JOURNAL_unmount };

	r.unmount.path = str("/nothing");
	journal_submit(f.journal, &r, &c->req, on_answer);
}

static void on_answer(struct journal_req *req, const struct namespace_result *)
{
	struct client *c = container_of(req, struct client, req);

	c->answers++;
	loop_timer_start(f.loop, &c->think, c->think_ms, ask);
}

static void clients_that_ask_again_soon_share_one_entry(void **)
{
	struct client all[8] = { 0 };
	int i;

	sim_disk_delay(f.disk, 10);
	for (i = 0; i < 8; i++) {
		all[i].think_ms = 1 + (uint64_t)i % 3;
		loop_timer_start(f.loop, &all[i].think, 1, ask);
	}
	sim_run(f.loop, 2000);
	for (i = 0; i < 8; i++) {
		/* Each takes 13 ms; if the first began an entry, the others
		 * would wait for two. */
		assert_in_range(all[i].answers, 145, 155);
		loop_timer_stop(&all[i].think);
	}
}

static void each_command_of_a_group_has_its_own_result(void **)
{
	struct command good, bad, also;

	mount(&good, "/a");
	mount(&bad, "not absolute");
	mount(&also, "/b");
	sim_run(f.loop, 100);
	assert_int_equal(good.code, 0);
	assert_int_not_equal(bad.code, 0);
	assert_int_equal(also.code, 0);
	assert_int_not_equal(good.id, also.id);
}

static void a_restart_gives_the_same_tree(void **)
{
	struct command c;
	uint64_t before;

	mount(&c, "/a");
	sim_run(f.loop, 100);
	before = digest();
	restart();
	assert_int_equal(digest(), before);
}

static void a_retry_after_a_restart_is_applied_once(void **)
{
	struct command first, again;
	struct namespace_totals t;

	mount_as(&first, "/a", 5, 1);
	sim_run(f.loop, 100);
	restart();
	mount_as(&again, "/a", 5, 1);
	sim_run(f.loop, 100);
	assert_int_equal(again.code, first.code);
	assert_int_equal(again.id, first.id);
	namespace_totals(journal_namespace(f.journal), &t);
	assert_int_equal(t.mounts, 1);
}

static void checkpoints_bound_the_log(void **)
{
	struct journal_numbers n;
	struct command c[200];
	uint64_t before;
	char path[16];
	int i;

	stop();
	f.checkpoint_bytes = 2000;
	start();
	for (i = 0; i < 200; i++) {
		snprintf(path, sizeof(path), "/%d", i);
		mount(&c[i], path);
		sim_run(f.loop, 100);
		assert_int_equal(c[i].code, 0);
	}
	journal_numbers(f.journal, &n);
	assert_true(n.checkpoints > 3);
	assert_true(n.bytes < 4000);
	assert_true(sim_disk_entries(f.disk) < 60);
	before = digest();
	restart();
	assert_int_equal(digest(), before);
	assert_true(f.applied < 60); /* the rest came by the image */
}

/* Bypasses the log. */
static void grow_namespace(size_t bytes)
{
	static char uri[4000] = "file:///";
	struct namespace *ns = journal_namespace(f.journal);
	struct journal_record r = { .type = JOURNAL_mount };
	struct namespace_result res;
	const void *image;
	char path[16];

	memset(uri + strlen(uri), 'x', sizeof(uri) - 1 - strlen(uri));
	for (int i = 0; namespace_image(ns, &image) < bytes; i++) {
		snprintf(path, sizeof(path), "/%d", i);
		r.mount.path = str(path);
		r.mount.uri = str(uri);
		namespace_apply(ns, &r, &res);
		assert_int_equal(res.code, 0);
	}
}

static void a_large_namespace_is_checkpointed_less_often(void **)
{
	static char path[4000] = "no mount: the record is refused";
	struct journal_numbers n;
	struct command c;

	stop();
	f.checkpoint_bytes = 2000;
	start();
	grow_namespace(8 << 20);
	for (size_t i = strlen(path); i + 1 < sizeof(path); i++)
		path[i] = (char)('!' + (i * i * 2654435761U >> 13) % 90);
	do {
		mount(&c, path);
		sim_run(f.loop, 100);
		journal_numbers(f.journal, &n);
		assert_int_equal(n.checkpoints, 0);
	} while (n.bytes < (1 << 20) - 2 * sizeof(path));
	for (int i = 0; i < 10; i++) {
		mount(&c, path);
		sim_run(f.loop, 100);
	}
	journal_numbers(f.journal, &n);
	assert_int_equal(n.checkpoints, 1);
}

static void a_failed_checkpoint_keeps_the_log_and_is_tried_again(void **)
{
	struct journal_numbers n;
	struct command c;
	uint64_t before;

	sim_disk_fail_checkpoints(f.disk, 1);
	journal_checkpoint(f.journal);
	sim_run(f.loop, 500);
	journal_numbers(f.journal, &n);
	assert_int_equal(n.checkpoint_failures, 1);
	assert_int_equal(n.checkpoints, 0);
	mount(&c, "/a");
	sim_run(f.loop, 2000);
	journal_checkpoint(f.journal);
	sim_run(f.loop, 500);
	journal_numbers(f.journal, &n);
	assert_int_equal(n.checkpoints, 1);
	before = digest();
	restart();
	assert_int_equal(digest(), before);
}

static void an_entry_that_cannot_be_written_stops_the_master(void **)
{
	struct command c, next;
	uint64_t before = digest();

	sim_disk_fail_appends(f.disk, 1);
	mount(&c, "/a");
	sim_run(f.loop, 100);
	assert_true(f.broken);
	assert_non_null(strstr(f.err.msg, "cannot write an entry"));
	assert_int_equal(c.calls, 1);
	assert_int_equal(c.code, -ESHUTDOWN);
	mount(&next, "/b");
	sim_run(f.loop, 100);
	assert_int_equal(next.code, -ESHUTDOWN);
	restart();
	assert_int_equal(digest(), before);
	mount(&c, "/a");
	sim_run(f.loop, 100);
	assert_int_equal(c.code, 0);
}

static void a_start_that_cannot_write_is_tried_again(void **)
{
	stop();
	sim_disk_fail_appends(f.disk, 1); /* raft's barrier */
	start();
	assert_true(f.broken);
	assert_false(f.ready);
	restart();
}

static void closing_fails_what_is_not_committed(void **)
{
	struct command flying, waiting;

	sim_disk_delay(f.disk, 1000);
	mount(&flying, "/a");
	sim_run(f.loop, 1);
	mount(&waiting, "/b");
	stop();
	assert_int_equal(flying.calls, 1);
	assert_int_equal(flying.code, -ESHUTDOWN);
	assert_int_equal(waiting.calls, 1);
	assert_int_equal(waiting.code, -ESHUTDOWN);
	sim_disk_delay(f.disk, 0);
	start();
}

static void an_unknown_record_stops_the_master(void **)
{
	const struct journal_record r = { .type = JOURNAL_unmount,
					  .unmount.path = { "/", 1 } };
	struct namespace_totals t;
	struct entry e;
	uint8_t *bytes;
	size_t len;

	namespace_totals(journal_namespace(f.journal), &t);
	entry_init(&e);
	entry_add(&e, &r);
	e.payload.data[5] = 0x7e;
	len = entry_size(&e);
	bytes = mem_alloc(len);
	stop();
	entry_write(&e, t.uuid, sim_disk_next(f.disk), bytes);
	sim_disk_append(f.disk, bytes, len);
	start();
	assert_true(f.broken);
	assert_false(f.ready);
	assert_non_null(strstr(f.err.msg, "a newer release"));
	entry_close(&e);
	free(bytes);
}

static void an_entry_of_another_cluster_stops_the_master(void **)
{
	const struct journal_record r = { .type = JOURNAL_unmount,
					  .unmount.path = { "/", 1 } };
	uint8_t bytes[128];
	struct entry e;
	size_t len;

	entry_init(&e);
	entry_add(&e, &r);
	len = entry_size(&e);
	stop();
	entry_write(&e, (const uint8_t *)"some other one's",
		    sim_disk_next(f.disk), bytes);
	sim_disk_append(f.disk, bytes, len);
	start();
	assert_true(f.broken);
	assert_non_null(strstr(f.err.msg, "another cluster"));
	entry_close(&e);
}

/* A good entry, written for a later place or with this bit flipped, stops the
 * master, and it says so. */
static void is_refused(uint64_t shift, size_t flipped, const char *sentence)
{
	const struct journal_record r = { .type = JOURNAL_unmount,
					  .unmount.path = { "/", 1 } };
	struct namespace_totals t;
	uint8_t bytes[128];
	struct entry e;

	namespace_totals(journal_namespace(f.journal), &t);
	entry_init(&e);
	entry_add(&e, &r);
	stop();
	entry_write(&e, t.uuid, sim_disk_next(f.disk) + shift, bytes);
	bytes[flipped / 8] ^= (uint8_t)(1 << flipped % 8);
	sim_disk_append(f.disk, bytes, entry_size(&e));
	start();
	assert_true(f.broken);
	assert_false(f.ready);
	assert_non_null(strstr(f.err.msg, sentence));
	entry_close(&e);
}

static void an_entry_in_anothers_place_stops_the_master(void **)
{
	is_refused(7, 127 * 8, "entries are missing");
}

static void a_damaged_entry_stops_the_master(void **)
{
	is_refused(0, ENTRY_HEADER * 8 + 50, "wrong checksum");
}

struct save {
	struct journal_save save;
	int calls, code;
	uint64_t index;
};

static void on_saved(struct journal_save *save, int code, uint64_t index)
{
	struct save *s = container_of(save, struct save, save);

	s->calls++;
	s->code = code;
	s->index = index;
}

static void who_wants_a_checkpoint_gets_one_of_the_tree_as_it_is(void **)
{
	struct save first = { 0 }, same = { 0 }, next = { 0 };
	struct journal_numbers n;
	struct command c;

	mount(&c, "/a");
	sim_run(f.loop, 100);
	journal_save(f.journal, &first.save, on_saved);
	sim_run(f.loop, 1000); /* nothing else happens */
	assert_int_equal(first.calls, 1);
	assert_int_equal(first.code, 0);
	journal_numbers(f.journal, &n);
	assert_in_range(first.index, n.index, UINT64_MAX);

	/* Nothing has changed: it is still good, after a restart too. */
	restart();
	journal_save(f.journal, &same.save, on_saved);
	assert_int_equal(same.calls, 1);
	assert_int_equal(same.index, first.index);

	/* While it is read, the next one has to wait. */
	journal_keep_checkpoint(f.journal, 5000);
	mount(&c, "/b");
	sim_run(f.loop, 100);
	journal_save(f.journal, &next.save, on_saved);
	sim_run(f.loop, 4000);
	assert_int_equal(next.calls, 0);
	sim_run(f.loop, 2000);
	assert_int_equal(next.calls, 1);
	assert_in_range(next.index, first.index + 1, UINT64_MAX);
}

static void who_wants_a_checkpoint_that_fails_is_told(void **)
{
	struct save s = { 0 }, late = { 0 };

	sim_disk_fail_checkpoints(f.disk, 1);
	journal_save(f.journal, &s.save, on_saved);
	sim_run(f.loop, 100);
	assert_int_equal(s.calls, 1);
	assert_true(s.code < 0);
	journal_keep_checkpoint(f.journal, 5000);
	journal_save(f.journal, &late.save, on_saved);
	restart();
	assert_int_equal(late.calls, 1);
	assert_int_equal(late.code, -ESHUTDOWN);
}

static void recent_entries_can_be_read_again(void **)
{
	struct journal_record record;
	struct entry_reader reader;
	msgpack_zone *zone = msgpack_zone_new(1024);
	uint64_t index = 0;
	struct command c;
	const void *buf;
	size_t len;

	mount(&c, "/a");
	sim_run(f.loop, 100);
	buf = journal_recent(f.journal, 0, &index, &len);
	assert_non_null(buf);
	assert_int_equal(entry_open(&reader, buf, len, NULL), 0);
	assert_int_equal(entry_next(&reader, &record, zone, NULL), 1);
	assert_int_equal(record.type, format_last_step(FORMAT_NEWEST)->record);
	assert_int_equal(entry_next(&reader, &record, zone, NULL), 1);
	assert_int_equal(record.type, JOURNAL_cluster);
	buf = journal_recent(f.journal, index, &index, &len);
	assert_non_null(buf);
	assert_int_equal(entry_open(&reader, buf, len, NULL), 0);
	assert_int_equal(entry_next(&reader, &record, zone, NULL), 1);
	assert_int_equal(record.type, JOURNAL_mount);
	assert_null(journal_recent(f.journal, index, &index, &len));
	msgpack_zone_free(zone);
}

TEST_MAIN(TEST_WITH(a_new_cluster_has_its_uuid_and_block_size),
	  TEST_WITH(a_command_calls_back_once_when_it_is_committed),
	  TEST_WITH(what_arrives_while_one_entry_is_in_flight_shares_the_next),
	  TEST_WITH(clients_that_ask_again_soon_share_one_entry),
	  TEST_WITH(each_command_of_a_group_has_its_own_result),
	  TEST_WITH(a_restart_gives_the_same_tree),
	  TEST_WITH(a_retry_after_a_restart_is_applied_once),
	  TEST_WITH(checkpoints_bound_the_log),
	  TEST_WITH(a_large_namespace_is_checkpointed_less_often),
	  TEST_WITH(a_failed_checkpoint_keeps_the_log_and_is_tried_again),
	  TEST_WITH(an_entry_that_cannot_be_written_stops_the_master),
	  TEST_WITH(a_start_that_cannot_write_is_tried_again),
	  TEST_WITH(closing_fails_what_is_not_committed),
	  TEST_WITH(an_unknown_record_stops_the_master),
	  TEST_WITH(an_entry_of_another_cluster_stops_the_master),
	  TEST_WITH(an_entry_in_anothers_place_stops_the_master),
	  TEST_WITH(a_damaged_entry_stops_the_master),
	  TEST_WITH(who_wants_a_checkpoint_gets_one_of_the_tree_as_it_is),
	  TEST_WITH(who_wants_a_checkpoint_that_fails_is_told),
	  TEST_WITH(recent_entries_can_be_read_again))
