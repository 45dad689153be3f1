/* Registers the Controller service, and serves its short methods. */
#include "csi/controller/controller.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"
#include "csi/common/volume.h"
#include "csi/controller/capacity.h"
#include "csi/controller/job.h"
#include "csi/controller/methods.h"

#define NO_SUCH_VOLUME "there is no such provisioned volume: check its ID"

static void controller_get_capabilities(void *, struct grpc_call *call,
					const void *)
{
	static const Csi__ControllerRpc__Type types[] = {
		CSI__CONTROLLER_RPC__TYPE__CREATE_DELETE_VOLUME,
		CSI__CONTROLLER_RPC__TYPE__EXPAND_VOLUME,
		CSI__CONTROLLER_RPC__TYPE__SINGLE_NODE_MULTI_WRITER,
	};
	Csi__ControllerGetCapabilitiesResponse response =
		CSI__CONTROLLER_GET_CAPABILITIES_RESPONSE__INIT;
	Csi__ControllerCapability all[ARRAY_SIZE(types)],
		*list[ARRAY_SIZE(types)];
	Csi__ControllerRpc rpcs[ARRAY_SIZE(types)];

	for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
		csi__controller_rpc__init(&rpcs[i]);
		csi__controller_capability__init(&all[i]);
		rpcs[i].type = types[i];
		all[i].rpc = &rpcs[i];
		list[i] = &all[i];
	}
	response.capabilities = list;
	response.n_capabilities = ARRAY_SIZE(types);
	grpc_reply(call, &response.base);
}

/* For a call on an existing volume.  Returns NULL if it has failed the call. */
static struct controller_job *controller_job_for(struct grpc_call *call,
						 const void *request,
						 const char *id)
{
	struct controller_job *j;

	if (!volume_id_is_valid(id)) {
		grpc_fail(call, GRPC_NOT_FOUND, "volume %s: " NO_SUCH_VOLUME,
			  id);
		return NULL;
	}
	j = mem_alloc(sizeof(*j));
	j->call = call;
	j->request = request;
	snprintf(j->id, sizeof(j->id), "%s", id);
	return j;
}

/* ---- ValidateVolumeCapabilities ---- */

static void validate_on_found(struct controller_job *j)
{
	const Csi__ValidateVolumeCapabilitiesRequest *r = j->request;
	Csi__ValidateVolumeCapabilitiesResponse response =
		CSI__VALIDATE_VOLUME_CAPABILITIES_RESPONSE__INIT;
	Csi__Confirmed confirmed = CSI__CONFIRMED__INIT;
	struct csi_volume volume;
	struct err err = { 0 };
	int rv = 0;

	if (j->volume.presence != VOLUME_PROVISIONED) {
		controller_job_fail(j, GRPC_NOT_FOUND, NO_SUCH_VOLUME);
		return;
	}
	for (size_t i = 0; !rv && i < r->n_volume_capabilities; i++) {
		rv = csi_volume_parse(&volume, r->volume_context,
				      r->n_volume_context,
				      r->volume_capabilities[i], &err);
		csi_volume_close(&volume);
	}
	confirmed.volume_context = r->volume_context;
	confirmed.n_volume_context = r->n_volume_context;
	confirmed.volume_capabilities = r->volume_capabilities;
	confirmed.n_volume_capabilities = r->n_volume_capabilities;
	response.confirmed = rv ? NULL : &confirmed;
	response.message = err.msg;
	controller_job_reply(j, &response.base);
}

static void controller_validate(void *driver, struct grpc_call *call,
				const void *request)
{
	const Csi__ValidateVolumeCapabilitiesRequest *r = request;
	struct controller_job *j;

	if (!*r->volume_id || !r->n_volume_capabilities)
		grpc_fail(call, GRPC_INVALID_ARGUMENT,
			  "the request needs a volume ID and a volume "
			  "capability");
	else if ((j = controller_job_for(call, r, r->volume_id)))
		controller_job_start(j, driver, r->secrets, r->n_secrets,
				     validate_on_found);
}

/* ---- ControllerExpandVolume ---- */

static void expand_reply(struct controller_job *j)
{
	Csi__ControllerExpandVolumeResponse response =
		CSI__CONTROLLER_EXPAND_VOLUME_RESPONSE__INIT;

	response.capacity_bytes = (int64_t)j->volume.quota;
	controller_job_reply(j, &response.base);
}

static void expand_on_quota(struct controller_job *j, int code, const void *)
{
	if (code)
		controller_job_fail_to(j, "set its quota", code);
	else
		expand_reply(j);
}

static void expand_on_found(struct controller_job *j)
{
	const Csi__ControllerExpandVolumeRequest *r = j->request;
	struct err err = { 0 };
	uint64_t quota;

	if (j->volume.presence != VOLUME_PROVISIONED) {
		controller_job_fail(j, GRPC_NOT_FOUND, NO_SUCH_VOLUME);
	} else if (controller_capacity_choose(r->capacity_range, &quota,
					      &err)) {
		controller_job_fail(j, GRPC_INVALID_ARGUMENT, "%s", err.msg);
	} else if (controller_capacity_fits(r->capacity_range,
					    j->volume.quota)) {
		expand_reply(j);
	} else if (quota < j->volume.quota) {
		controller_job_fail(j, GRPC_OUT_OF_RANGE,
				    "it has %" PRIu64
				    " bytes already, and does "
				    "not shrink: raise the limit",
				    j->volume.quota);
	} else {
		j->volume.quota = quota;
		controller_job_run(j, controller_set_quota(j->id, quota),
				   expand_on_quota);
	}
}

static void controller_expand(void *driver, struct grpc_call *call,
			      const void *request)
{
	const Csi__ControllerExpandVolumeRequest *r = request;
	const Csi__CapacityRange *range = r->capacity_range;
	struct controller_job *j;

	if (!*r->volume_id || !range ||
	    (!range->required_bytes && !range->limit_bytes))
		grpc_fail(call, GRPC_INVALID_ARGUMENT,
			  "the request needs a volume ID and a capacity range");
	else if (r->volume_capability && r->volume_capability->block)
		grpc_fail(call, GRPC_INVALID_ARGUMENT,
			  "acached has no block volumes: set volumeMode to "
			  "Filesystem");
	else if ((j = controller_job_for(call, r, r->volume_id)))
		controller_job_start(j, driver, r->secrets, r->n_secrets,
				     expand_on_found);
}

int csi_controller_start(const struct csi_driver *d, struct err *)
{
	static const struct grpc_method methods[] = {
		{ "/csi.v1.Controller/ControllerGetCapabilities", NULL,
		  controller_get_capabilities },
		{ "/csi.v1.Controller/CreateVolume",
		  &csi__create_volume_request__descriptor,
		  controller_create_volume },
		{ "/csi.v1.Controller/DeleteVolume",
		  &csi__delete_volume_request__descriptor,
		  controller_delete_volume },
		{ "/csi.v1.Controller/ValidateVolumeCapabilities",
		  &csi__validate_volume_capabilities_request__descriptor,
		  controller_validate },
		{ "/csi.v1.Controller/ControllerExpandVolume",
		  &csi__controller_expand_volume_request__descriptor,
		  controller_expand },
		{ 0 },
	};

	grpc_server_add(d->grpc, methods, (void *)d);
	return 0;
}
