#include "csi/identity.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

enum { MAX_NAME_LENGTH = 63 };

static void csi_get_plugin_info(void *owner, struct grpc_call *call,
				const void *)
{
	const struct csi_driver *d = owner;
	Csi__GetPluginInfoResponse r = CSI__GET_PLUGIN_INFO_RESPONSE__INIT;

	r.name = (char *)d->name;
	r.vendor_version = (char *)PACKAGE_VERSION;
	grpc_reply(call, &r.base);
}

static void csi_get_plugin_capabilities(void *, struct grpc_call *call,
					const void *)
{
	Csi__GetPluginCapabilitiesResponse r =
		CSI__GET_PLUGIN_CAPABILITIES_RESPONSE__INIT;
	Csi__PluginService service = CSI__PLUGIN_SERVICE__INIT;
	Csi__PluginExpansion expansion = CSI__PLUGIN_EXPANSION__INIT;
	Csi__PluginCapability controller = CSI__PLUGIN_CAPABILITY__INIT;
	Csi__PluginCapability online = CSI__PLUGIN_CAPABILITY__INIT;
	Csi__PluginCapability *all[] = { &controller, &online };

	service.type = CSI__PLUGIN_SERVICE__TYPE__CONTROLLER_SERVICE;
	controller.service = &service;
	expansion.type = CSI__PLUGIN_EXPANSION__TYPE__ONLINE;
	online.volume_expansion = &expansion;
	r.capabilities = all;
	r.n_capabilities = ARRAY_SIZE(all);
	grpc_reply(call, &r.base);
}

/* The answer does not depend on the cluster, because restarting the driver
 * would not bring a cluster back. */
static void csi_probe(void *, struct grpc_call *call, const void *)
{
	Csi__ProbeResponse r = CSI__PROBE_RESPONSE__INIT;
	Csi__BoolValue ready = CSI__BOOL_VALUE__INIT;

	ready.value = true;
	r.ready = &ready;
	grpc_reply(call, &r.base);
}

/* A DNS name.  The configuration has already limited the characters. */
static bool csi_name_is_valid(const char *name)
{
	const size_t len = strlen(name);

	return len > 0 && len <= MAX_NAME_LENGTH &&
	       isalnum((unsigned char)name[0]) &&
	       isalnum((unsigned char)name[len - 1]) && !strchr(name, '_') &&
	       !strstr(name, "..") && !strstr(name, ".-") &&
	       !strstr(name, "-.");
}

int csi_identity_start(struct csi_driver *d, struct err *err)
{
	static const struct grpc_method methods[] = {
		{ "/csi.v1.Identity/GetPluginInfo", NULL, csi_get_plugin_info },
		{ "/csi.v1.Identity/GetPluginCapabilities", NULL,
		  csi_get_plugin_capabilities },
		{ "/csi.v1.Identity/Probe", NULL, csi_probe },
		{ 0 },
	};

	if (!csi_name_is_valid(d->name))
		return err_set(err, -EINVAL,
			       "csi.driver-name \"%s\" is not valid in "
			       "Kubernetes; use a DNS name of at most %d "
			       "characters",
			       d->name, MAX_NAME_LENGTH);
	grpc_server_add(d->grpc, methods, d);
	return 0;
}
