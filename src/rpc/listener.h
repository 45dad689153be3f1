/*
 * The listening sockets for one configured address.
 *
 * A name gets one socket for each of its addresses that this host has.  The
 * name is resolved again in the background, so the sockets follow it when the
 * host's addresses change.
 *
 * For transport_real.c, on its loop.
 */
#pragma once

#include "rpc/transport.h"
#include "runtime/network/resolver.h"

struct listener_options {
	struct loop *loop;
	struct resolver *resolver;
	const char *address;
	void (*accepted)(void *owner, int fd); /* the owner takes `fd` */
	void *owner;
};

struct listener_sockets;

/* Blocks to resolve a name.  `bound` is as for socket_listen(). */
int listener_open(struct listener_sockets **out,
		  const struct listener_options *o, char *bound,
		  struct err *err) MUST_CHECK;
void listener_close(struct listener_sockets *l);
/* See transport_ops.describe. */
void listener_describe(const struct listener_sockets *l,
		       struct listener_info *out);
