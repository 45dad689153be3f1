/* Starts a simulated quorum of three masters, and journals commands in it. */
#include "quorum_fixture.h"

#include <string.h>

const uint8_t key[32] = "the key of a simulated cluster";

struct fixture f;

struct master *master(unsigned i)
{
	return f.q.at[i].master;
}

unsigned leader(void)
{
	return sim_quorum_leader(&f.q);
}

unsigned wait_for_leader(void)
{
	return sim_quorum_elect(&f.q);
}

void start(unsigned i)
{
	sim_quorum_start(&f.q, i);
}

int change(unsigned i, bool there)
{
	return sim_quorum_change(&f.q, i, there);
}

unsigned voters(unsigned i)
{
	return sim_quorum_voters(&f.q, i);
}

int setup(void **)
{
	f = (struct fixture){ 0 };
	f.loop = sim_new();
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.q, MASTERS, f.loop, f.net, key);
	return 0;
}

int teardown(void **)
{
	sim_quorum_close(&f.q);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

void on_done(struct journal_req *req, const struct namespace_result *res)
{
	struct command *c = container_of(req, struct command, req);

	c->calls++;
	c->code = res->code;
}

int mount_by(unsigned i, const char *path)
{
	struct journal_record r = { .type = JOURNAL_mount };
	struct command c = { 0 };
	unsigned ms;

	r.stamp.client = 5;
	r.stamp.sequence = ++f.sequence;
	r.mount.path = (schema_str){ path, strlen(path) };
	r.mount.uri = (schema_str){ URI, strlen(URI) };
	journal_submit(master(i)->journal, &r, &c.req, on_done);
	for (ms = 0; ms < 1000 && !c.calls; ms++)
		sim_run(f.loop, 1);
	assert_int_equal(c.calls, 1);
	return c.code;
}

int mount_at(const char *path)
{
	return mount_by(leader(), path);
}

uint64_t digest(unsigned i)
{
	return namespace_digest(master_namespace(master(i)));
}

void mount_many(void)
{
	char path[16];
	unsigned i;

	for (i = 0; i < 100; i++) {
		snprintf(path, sizeof(path), "/m%u", i);
		assert_int_equal(mount_at(path), 0);
	}
}

void wait_for_same(unsigned i)
{
	unsigned ms;

	for (ms = 0; ms < CATCH_UP_MS && digest(i) != digest(leader()); ms++)
		sim_run(f.loop, 1);
	assert_int_equal(digest(i), digest(leader()));
}
