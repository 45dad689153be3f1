/*
 * The connection from this process to one worker, and that worker's health.
 *
 * A worker's unix socket is preferred, on its own host only.  If that fails for
 * long enough (peer_unreached()), TCP is used, and after a while peer_rpc()
 * tries the socket again.  All TCP addresses are tried at once (rpc/dial.h).
 * The handshake checks that the process at the address is this worker.
 *
 * A worker is *unreachable* (`away`) if it does not respond to calls, or if
 * connecting has failed for one second.  The owner is notified, so that it can
 * use other workers.  The worker is then probed until it responds.
 *
 * Much earlier, a worker may be *suspect*: a call is taking longer than usual,
 * and nothing has been received since it was sent.  Reads then try other
 * replicas first.
 *
 * Use on one loop only.
 */
#pragma once

#include "core/policy/placement.h"
#include "rpc/client.h"
#include "wire/messages.h"

struct peer;

/* Settings and callbacks shared by all peers of one owner. */
struct peer_env {
	struct loop *loop;
	const struct rpc_identity *identity;
	const char *host; /* this host; NULL: never use unix sockets */
	/* The process may be in a container without the workers' sockets, so a
	 * socket is tried only if its file is accessible. */
	bool probes_sockets;
	/* Called when p->away has changed.  NULL disables health checks. */
	void (*health_changed)(struct peer *p);
	/* May be NULL.  Called when the connection is lost or replaced.  The
	 * worker then releases everything that it held for this process. */
	void (*lost)(void *owner, uint32_t worker);
	/* May be NULL: see rpc_notice_fn. */
	void (*notice)(void *owner, uint32_t worker, unsigned number,
		       const void *notice);
	void *owner;
};

struct peer {
	uint32_t id;
	bool away; /* unreachable */

	/* When it last asked writers to move their drafts; 0: it has not. */
	uint64_t stopping_ms;
	/* Until then, new copies go elsewhere: it was full or failing. */
	uint64_t avoided_until_ms;

	/* Maintained by struct peer_set. */
	struct list link;
	bool live, restarting;
	uint32_t pool; /* enum worker_pool */
	struct failure_domain domain;
	uint64_t weight, hash; /* see worker_entry_hash() */
	unsigned asked; /* this process's block calls in flight to the worker */
	/* The length of the worker's read queue, as reported at `waits_ms`. */
	unsigned waits;
	uint64_t waits_ms;

	/* private */
	struct peer_env *env;
	uint64_t node;    /* see struct rpc_identity */
	char **addresses; /* unix sockets, then one list of TCP addresses */
	unsigned n_addresses, current; /* `current` is the address in use */
	unsigned refused;        /* consecutive refused connections to it */
	uint64_t refused_ms;     /* time of the last one counted */
	uint64_t moved_ms;       /* when the address was last switched */
	uint64_t missing_ms;     /* start of the current outage, or 0 */
	uint64_t last_missed_ms; /* time of the last failed attempt */
	uint64_t failing_ms;     /* see peer_probe() */
	uint64_t suspected_ms;   /* suspect until data arrives after this */
	struct rpc_client *rpc;  /* NULL until first used */
};

/* `env` must stay valid. */
void peer_init(struct peer *p, struct peer_env *env, uint32_t id);
/* The peer's calls fail with -ECANCELED, asynchronously.  No callback of
 * struct peer_env is called. */
void peer_close(struct peer *p);
/* Sets the host, addresses and node that the worker advertises.  If the usable
 * addresses have changed, the worker is treated as a new process. */
void peer_set_addresses(struct peer *p, schema_str host,
			const schema_str_array *addresses, uint64_t node);
/* Disconnects and resets the health state, for a new or departed worker. */
void peer_forget(struct peer *p);
/* Whether the worker has an address usable from here.  If not, calls fail. */
bool peer_has_address(const struct peer *p);
/* Whether the worker listens on the host of `address`, which is HOST:PORT. */
bool peer_is_on_host(const struct peer *p, const char *address);
/* Whether the address in use is a unix socket on this host. */
bool peer_is_local(const struct peer *p);
/* Whether the worker has this host's name, and a unix socket. */
bool peer_has_socket(const struct peer *p);
/* Like peer_is_local(), but also true if a container hides that socket. */
bool peer_is_near(const struct peer *p);

/* Whether the worker has recently said that it is stopping. */
bool peer_is_stopping(const struct peer *p);

/* The connection for the next call.  It may change, so do not store it. */
struct rpc_client *peer_rpc(struct peer *p);
/* Reports that a call sent at `asked_ms` is taking longer than usual.  If
 * nothing has been received since then, the worker becomes suspect. */
void peer_suspect(struct peer *p, uint64_t asked_ms);
bool peer_is_suspect(const struct peer *p);
/* Reports that `call` failed with `code` without a reply.  The next call may
 * use another address.  Returns true if the worker has just become unreachable.
 */
bool peer_unreached(struct peer *p, const struct rpc_pending *call, int code);
/* For an owner without health checks.  If calls have failed and no connection
 * has been made since, tries to connect, and returns the time of the first
 * failure.  Otherwise returns 0. */
uint64_t peer_probe(struct peer *p);
