/*
 * What the services of the CSI driver share.
 */
#pragma once

#include "csi/grpc/grpc.h"
#include "csi/schema/csi.pb-c.h"
#include "launch/role.h"

/* Valid until the process exits. */
struct csi_driver {
	/* env->login is NULL: the driver has no credential of its own. */
	const struct role_env *env;
	struct loop *loop;
	struct grpc_server *grpc;
	const char *name;    /* csi.driver-name */
	const char *node_id; /* host.name, or the system's host name */
};

/* The value of `key` in a map, or NULL.  Of repeated keys the last one counts,
 * as in protobuf's own maps. */
const char *csi_pair_find(Csi__Pair *const *pairs, size_t n, const char *key);
