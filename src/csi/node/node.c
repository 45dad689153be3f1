#include "csi/node/node.h"

static void csi_node_get_info(void *owner, struct grpc_call *call,
			      const void *request ATTR_UNUSED)
{
	const struct csi_driver *d = owner;
	Csi__NodeGetInfoResponse info = CSI__NODE_GET_INFO_RESPONSE__INIT;

	info.node_id = (char *)d->node_id;
	grpc_reply(call, &info.base);
}

int csi_node_start(const struct csi_driver *d, struct err *err ATTR_UNUSED)
{
	static const struct grpc_method methods[] = {
		{ "/csi.v1.Node/NodeGetInfo", NULL, csi_node_get_info },
		{ 0 },
	};

	grpc_server_add(d->grpc, methods, (void *)d);
	return 0;
}

int csi_node_check(struct err *err ATTR_UNUSED)
{
	return 0;
}

void csi_node_stop(void (*done)(void))
{
	done();
}
