/*
 * Tests that followers send the directory entries which many clients want.
 * Three real masters run on the simulated network.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/internal.h"
#include "client/leases/leases.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/serve/serve_page.h"
#include "master/state/state.h"
#include "runtime/report/metrics.h"
#include "security/credential.h"

#define URI "fake://bucket"

enum { MASTERS = 3, HOSTS = 12, FILES = 25, PAGE = 10, SESSION = 7 };

enum { HOST_NODE = 4711 }; /* marks the connections of the hosts */

static const uint8_t key[32] = "the key of a simulated cluster";

struct host {
	struct client *client;
	struct cluster_call call;
	bool done;
	int code;
	uint64_t session;
	/* Of its last listing or lookup. */
	size_t n;
	struct attr first;
	uint64_t leased;
	char last[16];
	uint64_t follower; /* that it asked last */
};

static struct fixture {
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum masters;
	struct loop *loop, *host_loop;
	struct host admin, hosts[HOSTS];
	uint64_t dir;
	struct leases *leases;      /* of the last host, or NULL */
	struct principal principal; /* of the hosts */
	uint64_t busy_ms;           /* delays a follower's next page */
} f;

static struct host *const last_host = &f.hosts[HOSTS - 1];

const struct principal *__wrap_rpc_call_principal(const struct rpc_call *call);

const struct principal *__wrap_rpc_call_principal(const struct rpc_call *call)
{
	return rpc_call_peer(call)->node == HOST_NODE ? &f.principal
						      : &principal_admin;
}

void __real_page_wait(struct master *m, struct rpc_call *call,
		      const struct page_request *req, page_turn_fn turn);
void __wrap_page_wait(struct master *m, struct rpc_call *call,
		      const struct page_request *req, page_turn_fn turn);

void __wrap_page_wait(struct master *m, struct rpc_call *call,
		      const struct page_request *req, page_turn_fn turn)
{
	__real_page_wait(m, call, req, turn);
	if (!f.busy_ms)
		return;
	loop_timer_stop(&m->page_turn);
	loop_timer_start(m->o.loop, &m->page_turn, f.busy_ms,
			 m->page_turn.fire);
	f.busy_ms = 0;
}

static struct client *client_on(struct loop *loop, uint64_t node)
{
	const char *const all[] = { sim_address(1), sim_address(2),
				    sim_address(3), NULL };
	const struct client_options o = {
		.masters = all,
		.identity = { .role = RPC_CLIENT, .key = key, .node = node },
	};

	return client_new(loop, &o);
}

static void note_follower(struct host *h)
{
	const struct masters *m = &h->client->cluster.masters;

	for (unsigned i = 0; i < m->n; i++)
		if (h->call.how.target == CLUSTER_FOLLOWER &&
		    h->call.how.follower == m->at[i]->rpc)
			h->follower = m->at[i]->id;
}

static void on_done(struct cluster_call *call, int code, const void *)
{
	struct host *h = container_of(call, struct host, call);

	h->done = true;
	h->code = code;
	note_follower(h);
}

static int await(struct host *h)
{
	for (unsigned ms = 0; !h->done; ms++) {
		assert_true(ms < 40000);
		sim_run(f.loop, 1);
	}
	h->done = false;
	return h->code;
}

static void command(struct client_operation operation)
{
	client_run(f.admin.client, &f.admin.call, operation, on_done);
	assert_int_equal(await(&f.admin), 0);
}

/* The names must come in order, each once. */
static void take_entries(struct host *h, schema_dirent_array entries)
{
	char name[sizeof(h->last)];

	for (const struct dirent *e = entries.at; entries.n--; e++) {
		snprintf(name, sizeof(name), "%.*s", (int)e->name.len,
			 (const char *)e->name.ptr);
		assert_true(strcmp(h->last, name) < 0);
		memcpy(h->last, name, sizeof(name));
		if (h->n++ == 0)
			h->first = e->attr;
	}
}

static void on_page(struct cluster_call *call, int code, const void *reply);

static void ask_page(struct host *h, uint32_t limit)
{
	client_run(h->client, &h->call,
		   client_list(&(struct client_list){ .id = f.dir,
						      .after = h->n != 0,
						      .after_name = h->last,
						      .limit = limit,
						      .session = h->session }),
		   on_page);
}

static void on_page(struct cluster_call *call, int code, const void *reply)
{
	struct host *h = container_of(call, struct host, call);
	const struct list_reply *r = reply;

	if (!code) {
		assert_int_equal(r->id, f.dir);
		assert_int_not_equal(r->rename_position, 0);
		h->leased = r->leased;
		take_entries(h, r->entries);
	}
	if (!code && r->more)
		ask_page(h, PAGE);
	else
		on_done(call, code, reply);
}

static void begin_listing(struct host *h, uint32_t limit)
{
	h->n = 0;
	h->last[0] = '\0';
	ask_page(h, limit);
}

static void all_list(void)
{
	for (unsigned i = 0; i < HOSTS; i++)
		begin_listing(&f.hosts[i], PAGE);
	for (unsigned i = 0; i < HOSTS; i++) {
		assert_int_equal(await(&f.hosts[i]), 0);
		assert_int_equal(f.hosts[i].n, FILES);
	}
}

static uint64_t by_leader(void)
{
	return metric_value(METRIC_entries_by_leader);
}

static uint64_t by_followers(void)
{
	return metric_value(METRIC_entries_by_follower);
}

static struct sim_master *leader(void)
{
	return &f.masters.at[sim_quorum_elect(&f.masters)];
}

static struct sim_master *follower_of(const struct host *h)
{
	for (struct sim_master *m = f.masters.at; m < f.masters.at + MASTERS;
	     m++)
		if (m->master && m->master->o.member == h->follower)
			return m;
	fail();
	return NULL;
}

static void isolate(const struct sim_master *m, bool parted)
{
	for (unsigned i = 0; i < MASTERS; i++)
		if (&f.masters.at[i] != m && f.masters.at[i].loop)
			sim_net_part(f.net, m->loop, f.masters.at[i].loop,
				     parted);
}

static void set_owner(const char *path, uint32_t uid, uint32_t mode)
{
	command(client_set_attr(
		&(struct client_set_attr){ .at = { 1, path },
					   .given = GIVEN_UID | GIVEN_MODE,
					   .uid = uid,
					   .mode = mode }));
}

static uint64_t id_of(const char *path)
{
	struct inode_view v;
	size_t rest;

	assert_int_equal(namespace_find(master_namespace(leader()->master),
					path, strlen(path), &v, &rest),
			 0);
	return v.id;
}

static int setup(void **)
{
	char path[32];

	f = (struct fixture){ .principal = principal_admin };
	f.loop = sim_new();
	f.host_loop = sim_new_beside(f.loop);
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	sim_net_join(f.net, f.host_loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.masters, MASTERS, f.loop, f.net, key);
	f.admin.client = client_on(f.loop, 0);
	for (unsigned i = 0; i < HOSTS; i++)
		f.hosts[i].client = client_on(f.host_loop, HOST_NODE);
	for (unsigned i = 0; i < FILES; i++) {
		snprintf(path, sizeof(path), "team/d/%02u", i);
		command(client_create(
			&(struct client_create){ .at = { 1, path },
						 .mode = S_IFREG | 0644,
						 .parents = true }));
	}
	f.dir = id_of("/team/d");
	return 0;
}

static void on_closed(void *)
{
	f.leases = NULL;
}

static int teardown(void **)
{
	if (f.leases)
		leases_close(f.leases, true, on_closed);
	sim_run(f.loop, 300);
	client_close(f.admin.client);
	for (unsigned i = 0; i < HOSTS; i++)
		client_close(f.hosts[i].client);
	sim_run(f.loop, 100);
	sim_quorum_close(&f.masters);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.host_loop);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.host_loop);
	sim_free(f.loop);
	return 0;
}

static void the_leader_sends_each_page_twice(void **)
{
	const uint64_t before = by_leader();
	unsigned served[MASTERS] = { 0 }, followers = 0;

	all_list();
	assert_int_equal(by_leader() - before, 2 * FILES);
	all_list();
	assert_int_equal(by_leader() - before, 2 * FILES);
	for (unsigned i = 0; i < HOSTS; i++)
		followers += !served[follower_of(&f.hosts[i]) - f.masters.at]++;
	assert_int_equal(followers, MASTERS - 1);
}

static void one_client_is_not_referred(void **)
{
	const uint64_t before = by_followers();

	for (unsigned i = 0; i < 5; i++) {
		begin_listing(last_host, PAGE);
		assert_int_equal(await(last_host), 0);
	}
	assert_int_equal(by_followers(), before);
}

static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	struct host *h = container_of(call, struct host, call);
	const struct lookup_reply *r = reply;

	assert_int_equal(code, 0);
	assert_int_equal(r->attr.id, id_of("/team/d/03"));
	h->n = 0;
	strcpy(h->last, "03");
	take_entries(h, r->next);
	on_done(call, code, reply);
}

static size_t look_up(struct host *h)
{
	client_run(h->client, &h->call, client_lookup(f.dir, "03", 2, 16, 0),
		   on_lookup);
	await(h);
	return h->n;
}

static void the_entries_after_a_lookup_are_referred(void **)
{
	const uint64_t before = by_leader();

	for (unsigned i = 0; i < HOSTS; i++) {
		assert_int_equal(look_up(&f.hosts[i]), 16);
		assert_string_equal(f.hosts[i].last, "19");
	}
	assert_int_equal(by_leader() - before, 2 * 16);
	isolate(follower_of(last_host), true);
	set_owner("team/d/04", 5, 0644);
	assert_int_equal(look_up(last_host), 0);
	isolate(follower_of(last_host), false);
}

static void an_unreachable_follower_delays_one_page(void **)
{
	uint64_t referrals;

	all_list();
	all_list();
	sim_net_part(f.net, f.host_loop, follower_of(last_host)->loop, true);
	referrals = metric_value(METRIC_referrals);
	begin_listing(last_host, PAGE);
	for (unsigned ms = 0; !last_host->done; ms++) {
		assert_true(ms < 3000);
		sim_run(f.loop, 1);
	}
	assert_int_equal(await(last_host), 0);
	assert_int_equal(last_host->n, FILES);
	assert_int_equal(metric_value(METRIC_referrals), referrals + 1);

	sim_run(f.loop, 2000);
	begin_listing(last_host, PAGE);
	sim_run(f.loop, 100);
	client_cancel(&last_host->call);
	assert_int_equal(await(last_host), -ECANCELED);
}

/* Returning to the leader would only move the queue there. */
static void a_busy_follower_is_waited_for(void **)
{
	uint64_t before;

	all_list();
	all_list();
	before = by_leader();
	f.busy_ms = 6000;
	all_list();
	assert_int_equal(by_leader(), before);
	f.busy_ms = 16000;
	all_list();
	assert_true(by_leader() > before);
	sim_run(f.loop, 2000);
}

static void on_direct(struct cluster_call *call, int code, const void *reply)
{
	struct host *h = container_of(call, struct host, call);

	h->n = 0;
	h->last[0] = '\0';
	if (!code)
		take_entries(h, ((const struct page_reply *)reply)->entries);
	on_done(call, code, reply);
}

/* Asks the last host's follower without a referral. */
static int ask_directly(uint64_t dir)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_FOLLOWER,
		.follower = masters_member(&last_host->client->cluster.masters,
					   last_host->follower),
		.once = true,
		.answer_ms = 1000,
	};

	sim_run(f.loop, 100);
	cluster_send(&last_host->client->cluster, &last_host->call, &how,
		     RPC_MASTER_METHOD(page),
		     &(struct page_request){ .id = dir }, on_direct);
	return await(last_host);
}

static void a_follower_without_a_leader_refuses(void **)
{
	struct sim_master *follower;

	all_list();
	all_list();
	follower = follower_of(last_host);
	assert_int_equal(ask_directly(f.dir), 0);
	isolate(follower, true);
	sim_run(f.loop, 4000); /* messages arrive when their connection ends */
	assert_int_equal(ask_directly(f.dir), -EAGAIN);
	isolate(follower, false);
	sim_run(f.loop, 5000);
	all_list();

	follower = follower_of(last_host);
	assert_int_equal(sim_quorum_change(&f.masters,
					   (unsigned)(follower - f.masters.at),
					   false),
			 0);
	sim_run(f.loop, 1000);
	assert_int_equal(ask_directly(f.dir), -EAGAIN);
	all_list();
}

static void a_follower_refuses_an_incomplete_directory(void **)
{
	all_list();
	all_list();
	fake_ufs_put(f.bucket, "sub/a", 1);
	fake_ufs_put(f.bucket, "sub/b", 1);
	command(client_mount(
		&(struct client_mount){ .path = "/data", .uri = URI }));
	command(client_stat("/data/sub/a", false));
	assert_int_equal(ask_directly(id_of("/data/sub")), -ESTALE);
	command(client_list(&(struct client_list){ .path = "/data/sub" }));
	assert_int_equal(ask_directly(id_of("/data/sub")), 0);
	assert_int_equal(last_host->n, 2);
}

static void a_follower_checks_access_and_gives_tickets(void **)
{
	static const schema_bytes scope = { "/team/d", 7 };
	struct credential *credential;
	uint64_t before;

	command(client_create(&(struct client_create){
		.at = { 1, "other" }, .mode = S_IFDIR | 0755 }));
	set_owner("team/d", 0, 0755);
	assert_int_equal(
		credential_from_key(&credential, key, NULL, NULL, NULL), 0);
	for (unsigned i = 0; i < MASTERS; i++)
		f.masters.at[i].master->identity.credential = credential;
	f.principal = (struct principal){ .role = PRINCIPAL_CLIENT,
					  .paths = { &scope, 1 },
					  .has_uid = true,
					  .uid = 5 };
	before = by_leader();
	all_list();
	assert_int_equal(by_leader() - before, 2 * FILES);
	assert_int_not_equal(f.hosts[0].first.ticket, 0);
	for (unsigned i = 0; i < HOSTS; i++)
		assert_int_equal(f.hosts[i].first.ticket,
				 f.hosts[0].first.ticket);

	all_list();
	assert_int_equal(ask_directly(id_of("/other")), -ESTALE);
	assert_int_equal(ask_directly(id_of("/team")), -ESTALE);
	set_owner("team/d/00", 0, 0600);
	assert_int_equal(ask_directly(f.dir), 0);
	assert_int_equal(last_host->first.ticket, 0);
	f.principal.token = 99;
	assert_int_equal(ask_directly(f.dir), -EACCES);
	f.principal.token = 0;
	set_owner("team/d", 0, 0711);
	assert_int_equal(ask_directly(f.dir), -EACCES);
	for (unsigned i = 0; i < MASTERS; i++)
		f.masters.at[i].master->identity.credential = NULL;
	credential_free(credential);
}

/* A follower lags in each round, and a master is restarted in some. */
static void no_fault_shows_a_page_from_before_a_change(void **)
{
	const uint64_t before = by_followers();
	struct sim_master *victim;
	unsigned seed = 1;

	for (uint32_t round = 1; round <= 30; round++) {
		all_list();
		victim = &f.masters.at[(unsigned)rand_r(&seed) % MASTERS];
		isolate(victim, true);
		sim_run(f.loop, round % 2 ? 0 : (unsigned)rand_r(&seed) % 1500);
		set_owner("team/d/00", round, 0644);
		if (round % 3 == 0)
			isolate(victim, false);
		all_list();
		for (unsigned i = 0; i < HOSTS; i++)
			assert_int_equal(f.hosts[i].first.uid, round);
		isolate(victim, false);
		if (round % 5 == 0) {
			sim_master_crash(victim);
			all_list();
			sim_quorum_start(&f.masters,
					 (unsigned)(victim - f.masters.at));
		}
		sim_run(f.loop, 3000);
	}
	assert_true(by_followers() - before > 30 * HOSTS * FILES / 2);
}

static bool on_changed(void *, uint64_t)
{
	return true;
}

static void on_relisted(void *, uint64_t)
{
}

static void start_leases(void)
{
	f.leases = leases_new(f.host_loop, &(struct leases_options){
						   .client = last_host->client,
						   .session = SESSION,
						   .changed = on_changed,
						   .relisted = on_relisted });
	sim_run(f.loop, 100);
}

static void expect_invalidation(void)
{
	struct lease_stamp stamp;

	assert_int_equal(await(last_host), 0);
	stamp = leases_stamp(f.leases, f.dir, last_host->leased, true);
	assert_true(leases_is_valid(f.leases, last_host->first.id, stamp));
	set_owner("team/d/00", 5, 0644);
	assert_false(leases_is_valid(f.leases, last_host->first.id, stamp));
}

static void a_referral_has_a_lease(void **)
{
	uint64_t before;

	start_leases();
	all_list();
	before = by_leader();
	last_host->session = SESSION;
	begin_listing(last_host, FILES);
	expect_invalidation();
	assert_int_equal(by_leader(), before);
}

static void on_transferred(struct journal_transfer *, int)
{
}

/* The client reports its leases before it has the page, and so the lease. */
static void a_page_that_outlasts_its_leader_gets_a_new_lease(void **)
{
	struct sim_master *follower, *third = f.masters.at;
	struct journal_transfer transfer = { 0 };

	start_leases();
	all_list();
	all_list();
	follower = follower_of(last_host);
	while (third == follower || third == leader())
		third++;
	last_host->session = SESSION;
	sim_net_part_way(f.net, follower->loop, f.host_loop, true);
	begin_listing(last_host, FILES);
	sim_run(f.loop, 20);
	transfer.id = third->master->o.member;
	transfer.done = on_transferred;
	assert_int_equal(journal_transfer_leadership(leader()->master->journal,
						     &transfer),
			 0);
	sim_run(f.loop, 1500);
	assert_ptr_equal(leader(), third);
	assert_false(last_host->done);
	sim_net_part_way(f.net, follower->loop, f.host_loop, false);
	expect_invalidation();
}

TEST_MAIN(TEST_WITH(the_leader_sends_each_page_twice),
	  TEST_WITH(one_client_is_not_referred),
	  TEST_WITH(the_entries_after_a_lookup_are_referred),
	  TEST_WITH(an_unreachable_follower_delays_one_page),
	  TEST_WITH(a_busy_follower_is_waited_for),
	  TEST_WITH(a_follower_without_a_leader_refuses),
	  TEST_WITH(a_follower_refuses_an_incomplete_directory),
	  TEST_WITH(a_follower_checks_access_and_gives_tickets),
	  TEST_WITH(no_fault_shows_a_page_from_before_a_change),
	  TEST_WITH(a_referral_has_a_lease),
	  TEST_WITH(a_page_that_outlasts_its_leader_gets_a_new_lease))
