/*
 * Adds this master to an existing cluster: finds the leader, and sends it a
 * `join` call.
 *
 * The configured addresses are tried in turn, since any member knows the
 * leader. Attempts repeat until one succeeds; `join` is idempotent.  Runs on
 * the master's loop.
 */
#pragma once

#include "rpc/client.h"

struct join {
	/* Set by the owner, and valid until the join has stopped. */
	struct loop *loop;
	const struct rpc_identity *identity;
	uint64_t id;
	const char *address;    /* where other masters reach this one */
	const char *addresses;  /* all of its addresses, separated by commas */
	const char *const *any; /* addresses of members, NULL-terminated */
	bool member; /* already a member: only compare the cluster ids */
	void *owner;
	/* 0: this master is a member.  -EACCES, -EPROTO: it cannot join,
	 * because its key, cluster id or protocol version differs. */
	void (*done)(void *owner, int code, const struct err *err);
	/* Called after each failed attempt that will be retried. */
	void (*waits)(void *owner, const struct err *err);

	/* Read by the owner: a member has named a leader, and that leader has
	 * not refused this master. */
	bool found_leader;

	/* private */
	bool busy, stopped;
	unsigned next; /* index in `any` */
	struct rpc_client *rpc;
	struct rpc_pending pending;
	struct timer retry;
};

void join_begin(struct join *j);
/* Suppresses all callbacks.  Returns false while a call is still being
 * cancelled; call it again shortly. */
bool join_stop(struct join *j);
