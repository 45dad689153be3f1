/*
 * A master that becomes a member: it finds who leads, and asks to be taken.
 *
 * Any member that is named knows who leads.  It goes on until it is taken;
 * asked again, the leader says that it is one.  Master's loop.
 */
#pragma once

#include "rpc/client.h"

struct join {
	/* the caller's; all of it must stay */
	struct loop *loop;
	const struct rpc_identity *identity;
	uint64_t id;
	const char *address;    /* where other masters reach this one */
	const char *const *any; /* addresses of members, NULL-terminated */
	bool member;            /* it is one: it only sees whether of theirs */
	void *owner;
	/* 0: it is a member.  -EACCES, -EPROTO: it never will be, as it has
	 * another key, cluster or version. */
	void (*done)(void *owner, int code, const struct err *err);
	/* Nobody has taken it yet; comes after each attempt. */
	void (*waits)(void *owner, const struct err *err);

	/* private */
	bool busy, stopped;
	unsigned next; /* of `any` */
	struct rpc_client *rpc;
	struct rpc_pending pending;
	struct timer retry;
};

void join_begin(struct join *j);
/* No callback comes any more.  False: it is busy still, for a moment. */
bool join_stop(struct join *j);
