/*
 * The state of a running master.  Private to src/master: master.c creates and
 * drives it, and the handlers in serve/ use it.
 *
 * These fields live as long as the process.  State that exists only while this
 * master is the leader is in struct term (term.h).
 */
#pragma once

#include "master/journal/journal.h"
#include "master/quorum/compare.h"
#include "master/quorum/join.h"
#include "master/quorum/leader_lease.h"
#include "master/quorum/peers.h"
#include "master/quorum/transfer.h"
#include "master/security/trust.h"
#include "master/state/call_queue.h"
#include "master/state/migration.h"
#include "master/state/options.h"
#include "master/state/root_wait.h"
#include "master/state/term.h"
#include "master/workers/report_pacer.h"

#define LISTEN_MAX 16

struct master {
	struct master_options o;
	struct rpc_identity identity;
	struct journal *journal;
	struct locator locator;
	struct peers *peers;
	struct roster roster;
	struct transfer transfer; /* downloads the leader's checkpoint */
	struct join join;
	struct compare compare;    /* of the masters' namespaces */
	struct rpc_server *server; /* NULL once its last call is answered */
	char addresses[LISTEN_MAX][300];
	unsigned n_addresses;
	char own_address[300]; /* see own_address() */
	char own_addresses[RPC_ADDRESSES_LEN];
	struct timer advertise; /* keeps own_addresses up to date */
	struct leader_lease lease;
	struct call_queue calls; /* that have passed the lease */
	struct trust_publisher trust;
	struct reports reports; /* of the workers */
	struct report_pacer report_pacer;
	struct worker_names *worker_names;
	struct health_monitor *health;
	struct fitness *fitness;
	struct guard_peers *guard_peers; /* of master/access; or NULL */
	struct change_log changes;
	struct ended_log ended;
	struct resume_notes notes;
	struct command_times times;
	struct root_wait root_wait;
	struct migration migration;
	struct term *term; /* NULL unless this master is the leader */
	char *leader;      /* address of another master that leads; or NULL */
	uint64_t started_ms;
	/* A backup has these bytes after the checkpoint with this index.  The
	 * two newest checkpoints can be read, and the newest is first here. */
	struct appendix {
		uint64_t index;
		char *bytes;
		size_t len;
	} appendices[2];
	char *block_size_warning; /* or NULL */
	bool fscking;             /* a namespace check is running */
	bool removing;            /* a member is being removed; one at a time */
	struct list leader_waits; /* calls, of serve_quorum.c */
	struct list page_calls;   /* of serve_page.c */
	struct timer page_turn;   /* runs while there are any */

	/* written only by master.c */
	struct list past; /* ended terms with requests still in flight */
	struct timer look;
	uint64_t installs; /* checkpoints received from another master */
	bool serves;       /* it has been leader or follower */
	bool removed;      /* the leader reported that it is not a member */
	bool join_heard;   /* an attempt to join has finished */
	bool told;         /* ready() has been called */
	struct err err;
	struct task failed;
	uint64_t idle_until_ms;
	struct journal_transfer
		leader_transfer; /* leadership transfer before shutdown */
	void (*stopped)(void *owner, bool clean); /* set when shutdown begins */
	void *stopped_owner;
};

extern const char master_removed_text[], master_no_space_text[];

/* Fails a call that only the leader can serve, and names the leader if it is
 * known. */
void master_refuse(const struct master *m, struct rpc_call *call);

/* The first advertised address, which does not change while the master runs; ""
 * if it listens only on a Unix socket. */
const char *own_address(const struct master *m);
/* All advertised addresses, as a list for rpc_client_new().  The pointer stays
 * valid, but the text changes with the host's IP addresses. */
const char *own_addresses(const struct master *m);
