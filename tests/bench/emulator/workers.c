/* Starts and stops real workers (worker/worker.h) on emulated disks. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "emulator.h"
#include "runtime/secrets/secret.h"
#include "worker/state.h"

enum { UFS_THREADS = 2, LANES = 4 };

struct node {
	struct worker *worker; /* NULL while it is stopped */
	struct store *store;
	struct login *login;
	struct rpc_identity identity;
	uint8_t uuid[16];
	char *dir;
	char host[32];
	char address[300];
	const char *listen[3];
	struct timer free_timer;
};

static struct map nodes; /* number -> struct node */
static struct workpool *ufs_pool;

/* Each node has a loopback address of its own, so that no other socket takes
 * its port during a restart. */
static struct node *node_new(unsigned number)
{
	struct node *n = mem_alloc(sizeof(*n));
	char *dir = node_make_dir(number, "worker");

	n->dir = dir;
	n->store = disk_open(dir);
	n->login = node_login(LOGIN_FOR_WORKER, dir);
	n->identity = (struct rpc_identity){
		.role = RPC_WORKER,
		.key = n->login->key,
		.credential = n->login->credential,
	};
	secret_random(n->uuid, sizeof(n->uuid));
	node_host_name(number, n->host);
	snprintf(n->address, sizeof(n->address), "127.1.%u.%u:0", number / 250,
		 number % 250 + 1);
	n->listen[0] = mem_printf("unix:%s/sock", dir);
	n->listen[1] = n->address;
	list_init(&n->free_timer.link);
	map_put(&nodes, number, n);
	return n;
}

void workers_start(unsigned node)
{
	struct node *known = map_get(&nodes, node);
	struct node *n = known ? known : node_new(node);
	struct worker_options o = {
		.loop = emulator.loop,
		.store = n->store,
		.identity = &n->identity,
		.login = n->login,
		.masters = emulator.masters,
		.listen = n->listen,
		.uuid = n->uuid,
		.host = n->host,
		.open_ufs = storage_open,
		.restart_ms = 120000, /* the default of worker.restart-grace */
		.lanes = LANES,
		.info_dir = n->dir,
		.info_disk = UINT64_C(8) << 30, /* metadata.cache-disk */
	};
	struct err err;

	if (!ufs_pool)
		emulator_check(workpool_new(&ufs_pool, "ufs", UFS_THREADS),
			       NULL);
	o.pool = ufs_pool;
	emulator_check(worker_start(&n->worker, &o, &err), &err);
	snprintf(n->address, sizeof(n->address), "%s",
		 worker_address(n->worker, 1));
}

static void on_free_timer(struct timer *t)
{
	struct node *n = container_of(t, struct node, free_timer);

	worker_free(n->worker);
	n->worker = NULL;
	command_release();
}

/* The store stays open.  It has no threads that could call the worker. */
static void on_stopped(void *owner, bool all)
{
	struct node *n = owner;

	emulator_check(all ? 0 : -EBUSY, NULL);
	loop_timer_start(emulator.loop, &n->free_timer, 1, on_free_timer);
}

void workers_stop(unsigned node)
{
	struct node *n = map_get(&nodes, node);

	command_hold();
	worker_stop(n->worker, on_stopped, n);
}

void workers_kill(unsigned node)
{
	struct node *n = map_get(&nodes, node);

	command_hold();
	worker_stop_for_restart(n->worker, on_stopped, n);
}

/* The next running worker from the cursor `at` on, or NULL. */
static struct node *workers_next(size_t *at)
{
	const struct map_slot *slot;

	while ((slot = map_next(&nodes, at)))
		if (((struct node *)slot->value)->worker)
			return slot->value;
	return NULL;
}

void workers_adopt(void)
{
	struct node *n;
	size_t at = 0;
	char *path;

	while ((n = workers_next(&at))) {
		path = place_list_path(n->worker->env.id);
		command_count(disk_adopt(n->store, path));
		free(path);
	}
}

struct cluster *workers_any_cluster(void)
{
	size_t at = 0;

	return &workers_next(&at)->worker->cluster;
}
