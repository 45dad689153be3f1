#include "csi/controller/controller.h"

static void csi_controller_get_capabilities(void *owner ATTR_UNUSED,
					    struct grpc_call *call,
					    const void *request ATTR_UNUSED)
{
	grpc_reply(call, NULL);
}

int csi_controller_start(const struct csi_driver *d,
			 struct err *err ATTR_UNUSED)
{
	static const struct grpc_method methods[] = {
		{ "/csi.v1.Controller/ControllerGetCapabilities", NULL,
		  csi_controller_get_capabilities },
		{ 0 },
	};

	grpc_server_add(d->grpc, methods, (void *)d);
	return 0;
}
