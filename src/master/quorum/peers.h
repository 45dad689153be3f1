/*
 * The transport for raft messages between masters.
 *
 * A message is sent as one or more `raft` calls, to the address that the
 * locator has for the member (locator.h).  Each call names the sender and the
 * receiver by id, and any other master refuses it.  A message that cannot be
 * sent is dropped; raft retransmits it.  Runs on the master's loop.
 */
#pragma once

#include <raft.h>

#include "master/quorum/locator.h"
#include "rpc/client.h"
#include "rpc/server.h"

struct peers;

struct peers_options {
	struct loop *loop;
	const struct rpc_identity *identity;
	raft_id self;
	struct locator *locator; /* also has the addresses of this master */
	/* Delivers a message, and passes ownership as journal_receive()
	 * expects. */
	void (*receive)(void *owner, struct raft_message *m);
	/* Returns the term in which this master follows `leader`, or 0. */
	uint64_t (*follows)(void *owner, raft_id leader);
	/* A member has acknowledged this master as its leader. */
	void (*followed)(void *owner);
	/* The leader has replied that this master is not a member. */
	void (*removed)(void *owner);
	void *owner;
};

/* Everything that `o` points to must outlive the result. */
struct peers *peers_new(const struct peers_options *o);
/* Stops sending and receiving.  `p` is freed once its calls have ended. */
void peers_close(struct peers *p);

/* Copies the message, which the caller may free afterwards. */
void peers_send(struct peers *p, const struct raft_message *m);

/* The highest journal record type that the member can apply; 0 if it has sent
 * nothing yet. */
uint32_t peers_records(const struct peers *p, raft_id id);

/* Milliseconds since the member's last message; UINT64_MAX if there was none.
 */
uint64_t peers_silent_ms(const struct peers *p, raft_id id);

/* Pings the member.  Returns 0 if it has responded since the last probe, or if
 * its process or host is gone.  Otherwise it is busy, and the result is the sum
 * of `step_ms` over the probes that have found it so. */
uint64_t peers_probe(struct peers *p, raft_id id, uint64_t step_ms);

/* The send time of the last message for which the member acknowledged this
 * master as the leader of `term`; 0 if none.  The member votes for no other
 * master within the election timeout from then. */
uint64_t peers_followed_ms(const struct peers *p, raft_id id, uint64_t term);

/* The connection to the member, or NULL if there is none.  It is valid for this
 * loop iteration, and its calls may be cancelled at any time. */
struct rpc_client *peers_connection(const struct peers *p, raft_id id);

/* Serves a `raft` call.  The caller must have been verified to be a master. */
void peers_take(struct peers *p, struct rpc_call *call,
		const struct raft_request *req);
