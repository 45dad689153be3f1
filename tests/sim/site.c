/* Starts, disturbs and stops the cluster of a write-back simulation (site.h).
 */

#include "sim/site.h"

#include <string.h>

#include "lib/sim.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define CAPACITY       (UINT64_C(512) << 20)
#define RECOVER_OPTION "acached.recover"

void site_restart_master(struct site *s)
{
	log_info("fault", "restart=master");
	if (random_once_in(3))
		sim_master_stop(&s->master);
	else
		sim_master_crash(&s->master);
	sim_run(s->near, random_below(3000));
	sim_master_start(&s->master);
}

static void site_add_host(struct site *s, struct host *h)
{
	h->worker = (struct sim_worker){
		.number = ++s->last_host,
		.net = s->net,
		.near = s->near,
		.key = s->key,
		.capacity = s->capacity ? s->capacity : CAPACITY,
		.evictor = "retain",
		.spills = s->capacity != 0,
	};
	h->leader_wait_ms = s->leader_wait_ms;
	host_start(h);
}

void site_replace_host(struct site *s)
{
	struct host *h = &s->hosts[random_below(s->n_hosts)];

	log_info("fault", "vanish=%s", h->worker.host);
	host_vanish(h);
	if (random_once_in(3)) {
		site_restart_master(s);
		if (s->recovers)
			sim_run(s->near, RESTART_GRACE_MS);
	}
	sim_run(s->near, DETECTION_MS);
	site_add_host(s, h);
}

void site_start(struct site *s, uint64_t seed)
{
	const char *writers = s->one_writer ? "one" : "many";
	const struct mount_option options[] = {
		{ .key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		  .value = { "true", 4 } },
		{ .key = { WRITERS_OPTION, strlen(WRITERS_OPTION) },
		  .value = { writers, strlen(writers) } },
		{ .key = { RECOVER_OPTION, strlen(RECOVER_OPTION) },
		  .value = { "auto", 4 } },
	};
	const struct client_mount mount = {
		.path = "/data",
		.uri = URI,
		.options = { options, s->recovers ? 3 : 2 },
	};
	const struct fake_ufs_faults latency = { .min_ms = 1, .max_ms = 50 };

	s->has_directories |= random_once_in(3);
	log_info("site", "directories=%d", s->has_directories);
	memset(s->key, 7, sizeof(s->key));
	s->near = sim_new();
	s->net = sim_net_new(seed);
	s->storage = fake_ufs_new(URI, seed);
	fake_ufs_set(s->storage, &latency);
	fake_ufs_observe(s->storage, s->observer);
	if (s->has_directories)
		fake_ufs_set_directories(s->storage);
	s->master = (struct sim_master){
		.net = s->net,
		.near = s->near,
		.key = s->key,
		.block_size = BLOCK,
		.durable = s->replicas,
		.checkpoint_bytes = random_once_in(2) ? 16384 : 0,
	};
	sim_master_init(&s->master);
	sim_master_start(&s->master);
	for (unsigned i = 0; i < s->n_hosts; i++)
		site_add_host(s, &s->hosts[i]);
	if (host_call(s->hosts, client_mount(&mount), NULL, 0))
		fail("not mounted");
}

void site_stop(struct site *s)
{
	sim_run(s->near, 5000);
	namespace_check(master_namespace(s->master.master));
	for (unsigned i = 0; i < s->n_hosts; i++)
		host_vanish(&s->hosts[i]);
	sim_master_stop(&s->master);
	sim_master_close(&s->master);
	fake_ufs_free(s->storage);
	sim_net_free(s->net);
	sim_free(s->near);
}
