/*
 * The state of the Node service, and what its methods share.  Private to
 * csi/node.
 */
#pragma once

#include "csi/common/driver.h"
#include "csi/node/probe.h"
#include "csi/node/sweeper.h"

struct node_service {
	const struct csi_driver *driver;
	struct csi_mountpoints *mountpoints;
	struct workpool *pool; /* for target.h; it never waits for FUSE */
	struct sweeper *sweeper;
	struct prober prober;
	struct list changes; /* in the order of their arrival */
};

/* A publish or an unpublish.  Those of one target run one after another. */
struct node_change {
	struct node_service *service;
	char *target;
	/* It must not end the change before it returns. */
	void (*run)(struct node_change *c);
	/* Only a publish has this.  An unpublish of the target has arrived, so
	 * the change should end now if it can. */
	void (*supersede)(struct node_change *c);
	struct list link;
};

/* Checks the fields that all methods have.  Returns the normalized path, which
 * the caller frees.  Otherwise it fails the call, with `if_relative` for a path
 * that cannot be a target, and returns NULL. */
char *node_check_request(struct grpc_call *call, const char *volume_id,
			 const char *path, enum grpc_code if_relative);

/* Calls c->run, possibly at once, when the target's earlier changes are over.
 */
void node_change_begin(struct node_change *c);
/* Lets the target's next change run.  A second call does nothing. */
void node_change_end(struct node_change *c);

/* Returns the mountpoint with that device, or NULL. */
const struct csi_mountpoint *node_find_mountpoint(const struct node_service *s,
						  dev_t device);

/* The methods.  `service` is the struct node_service. */
void node_serve_publish(void *service, struct grpc_call *call,
			const void *request);
void node_serve_unpublish(void *service, struct grpc_call *call,
			  const void *request);
void node_serve_stats(void *service, struct grpc_call *call,
		      const void *request);
