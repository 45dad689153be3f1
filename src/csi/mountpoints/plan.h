/*
 * Decides what the driver or the standby does next with one mountpoint.  It has
 * no I/O and no clock.
 *
 * These rules only choose who serves.  That two processes never serve one
 * connection follows from the lock and the fence of the mountpoint's own
 * command (launch/handover/), even if both sides start one at the same time.
 */
#pragma once

#include <stdint.h>

#include "runtime/loop/timeout.h"

/* The standby steps in for a connected driver that serves nothing this long. */
#define PLAN_UNSERVED_MS timeout_scaled(1000)
/* A stopping driver waits this long for the next takeover to finish. */
#define PLAN_HANDOVER_MS timeout_scaled(15000)
/* More takeovers at a time would only lengthen the pause of each. */
#define PLAN_TAKEOVERS 8

enum plan_peer {
	PLAN_PEER_NONE,    /* it does not run */
	PLAN_PEER_PENDING, /* it may have more descriptors to send */
	PLAN_PEER_LISTED,
};

/* This process and its peer. */
struct plan_node {
	bool is_driver;
	bool leaving;
	enum plan_peer peer;
	bool peer_leaving;
	bool peer_stays;     /* It knows that we are leaving. */
	bool peer_fits;      /* It has our handover version. */
	unsigned starting;   /* servers of ours that are not ready yet */
	uint64_t stalled_ms; /* since the peer last took something over */
};

enum plan_phase {
	PLAN_PREPARING, /* its directory is being written */
	PLAN_CREATING,  /* its first server is starting */
	/* It was found on the disk without its mount.  Its bind mounts may
	 * still work, if the standby holds it. */
	PLAN_UNMOUNTED,
	PLAN_ACTIVE,
	PLAN_STOPPING, /* a server must commit what is dirty */
	PLAN_REMOVING,
};

/* Of the `acached --role=fuse` command that this process has started. */
enum plan_server {
	PLAN_SERVER_NONE,
	PLAN_SERVER_STARTING,
	PLAN_SERVER_READY,
	PLAN_SERVER_ENDING, /* it has been signalled */
};

struct plan_mountpoint {
	enum plan_phase phase;
	enum plan_server server;
	bool holds, peer_holds; /* the descriptors */
	bool broken;            /* The kernel has ended the connection. */
	bool overdue;           /* The stop has used up its time. */
	unsigned failures;      /* of our servers, in a row */

	/* These matter only while we have no server. */
	bool served;          /* by the peer's */
	bool fits;            /* We may serve state of its handover version. */
	uint64_t idle_ms;     /* since our last server exited */
	uint64_t unserved_ms; /* for which no server at all has been seen */
};

enum plan_action {
	PLAN_WAIT,
	PLAN_START,     /* a server, which takes over or resumes */
	PLAN_TERMINATE, /* our server */
	PLAN_REMOVE,
	PLAN_REMOVE_LOST, /* likewise, but pods may still have used it */
};

enum plan_action plan_next(const struct plan_node *n,
			   const struct plan_mountpoint *m);

/* Whether a process that is leaving may exit, as far as `m` is concerned. */
bool plan_may_exit(const struct plan_node *n, const struct plan_mountpoint *m);
