/* Starts and stops the Node service, and describes it to the kubelet. */
#include "csi/node/node.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "csi/node/service.h"
#include "launch/process.h"

#define MOUNT_THREADS 4

static struct node_service node;
static void (*node_on_stopped)(void);

static void node_serve_info(void *service, struct grpc_call *call, const void *)
{
	const struct node_service *s = service;
	Csi__NodeGetInfoResponse info = CSI__NODE_GET_INFO_RESPONSE__INIT;

	info.node_id = (char *)s->driver->node_id;
	grpc_reply(call, &info.base);
}

/* Without VOLUME_MOUNT_GROUP, the kubelet would apply fsGroup by changing every
 * file of the volume. */
static void node_serve_capabilities(void *, struct grpc_call *call,
				    const void *)
{
	static const Csi__NodeRpc__Type types[] = {
		CSI__NODE_RPC__TYPE__GET_VOLUME_STATS,
		CSI__NODE_RPC__TYPE__VOLUME_CONDITION,
		CSI__NODE_RPC__TYPE__SINGLE_NODE_MULTI_WRITER,
		CSI__NODE_RPC__TYPE__VOLUME_MOUNT_GROUP,
	};
	Csi__NodeGetCapabilitiesResponse response =
		CSI__NODE_GET_CAPABILITIES_RESPONSE__INIT;
	Csi__NodeRpc rpcs[ARRAY_SIZE(types)];
	Csi__NodeCapability all[ARRAY_SIZE(types)], *list[ARRAY_SIZE(types)];

	for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
		csi__node_rpc__init(&rpcs[i]);
		csi__node_capability__init(&all[i]);
		rpcs[i].type = types[i];
		all[i].rpc = &rpcs[i];
		list[i] = &all[i];
	}
	response.capabilities = list;
	response.n_capabilities = ARRAY_SIZE(list);
	grpc_reply(call, &response.base);
}

int csi_node_start(const struct csi_driver *d, struct err *err)
{
	static const struct grpc_method methods[] = {
		{ "/csi.v1.Node/NodeGetInfo", NULL, node_serve_info },
		{ "/csi.v1.Node/NodeGetCapabilities", NULL,
		  node_serve_capabilities },
		{ "/csi.v1.Node/NodePublishVolume",
		  &csi__node_publish_volume_request__descriptor,
		  node_serve_publish },
		{ "/csi.v1.Node/NodeUnpublishVolume",
		  &csi__node_unpublish_volume_request__descriptor,
		  node_serve_unpublish },
		{ "/csi.v1.Node/NodeGetVolumeStats",
		  &csi__node_get_volume_stats_request__descriptor,
		  node_serve_stats },
		{ 0 },
	};
	int rv = workpool_new(&node.pool, "mount", MOUNT_THREADS);

	if (rv)
		return err_set(err, rv, "cannot start threads: %s",
			       err_text(rv));
	rv = csi_mountpoints_new(&node.mountpoints, d->loop, CSI_DRIVER,
				 d->env->config, d->env->state_dir, err);
	if (rv)
		return rv;
	node.driver = d;
	node.sweeper = sweeper_new(d->loop, node.pool, node.mountpoints);
	prober_init(&node.prober, d->loop);
	list_init(&node.changes);
	grpc_server_add(d->grpc, methods, &node);
	return 0;
}

int csi_node_check(struct err *err)
{
	return csi_mountpoints_check(node.mountpoints, err);
}

void csi_node_list_volumes(struct volume_metrics *v)
{
	const struct csi_mountpoint *m;
	char *state_dir, *role_dir;

	for (size_t at = 0;
	     (m = csi_mountpoints_next(node.mountpoints, &at));) {
		/* A mountpoint is in its own state directory. */
		state_dir = mem_strn(
			m->point, (size_t)(strrchr(m->point, '/') - m->point));
		role_dir = process_role_dir(state_dir, "fuse", m->point);
		volume_metrics_ask(v, m->key, role_dir);
		free(role_dir);
		free(state_dir);
	}
}

static void node_on_left(void *)
{
	node_on_stopped();
}

void csi_node_stop(void (*done)(void))
{
	node_on_stopped = done;
	csi_mountpoints_leave(node.mountpoints, node_on_left, NULL);
}
