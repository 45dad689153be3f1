/*
 * The connection between the driver and the standby.  The standby listens, and
 * the driver connects.  It carries the packets of launch/handover/message.h.
 *
 * A message that was sent keeps its descriptors open even while the peer is
 * frozen, and is delivered even if the sender has died meanwhile.
 */
#pragma once

#include "launch/handover/message.h"
#include "runtime/loop/loop.h"

struct csi_peer;

struct csi_peer_options {
	const char *dir; /* of the socket; it must stay valid */
	bool listens;
	void *owner;
	void (*connected)(void *owner);
	void (*received)(void *owner, struct message *m);
	void (*closed)(void *owner);
};

int csi_peer_new(struct csi_peer **out, struct loop *loop,
		 const struct csi_peer_options *o, struct err *err) MUST_CHECK;

/* Connects unless it is connected.  Returns -ENOENT if no standby runs. */
int csi_peer_connect(struct csi_peer *p);

/* Sends or queues the message, and empties *m.  Without a connection, it is
 * dropped. */
void csi_peer_send(struct csi_peer *p, struct message *m);
