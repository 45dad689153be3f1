/*
 * The other masters, as raft's messages reach them.
 *
 * A message goes as calls `raft`, in pieces that fit in one, to where the
 * member says that it is, or to the address that raft's configuration has of
 * it.  What cannot go is lost, as raft expects: it says it again.  Master's
 * loop.
 */
#pragma once

#include <raft.h>

#include "rpc/client.h"
#include "rpc/server.h"

struct peers;

struct peers_options {
	struct loop *loop;
	const struct rpc_identity *identity;
	raft_id self;
	const char *address; /* where others reach us */
	/* Keeps where members say that they are, a line "ID ADDRESS" each; or
	 * NULL. */
	const char *file;
	/* A message has come; it is the owner's, as journal_receive() has it.
	 */
	void (*receive)(void *owner, struct raft_message *m);
	/* The term in which that member leads us; 0: it does not. */
	uint64_t (*follows)(void *owner, raft_id leader);
	/* A member has said that it follows us. */
	void (*followed)(void *owner);
	/* The leader has said that we are no member (any more). */
	void (*removed)(void *owner);
	void *owner;
};

/* What `o` points to must stay. */
struct peers *peers_new(const struct peers_options *o);
/* Nothing more is sent or received; it is freed once its calls have ended. */
void peers_close(struct peers *p);

/* What it refers to may go when this returns. */
void peers_send(struct peers *p, const struct raft_message *m);

/* Where a member is reached, of which raft's configuration says `configured`;
 * NULL: not known.  Valid during the turn. */
const char *peers_address(const struct peers *p, raft_id id,
			  const char *configured);

/* The highest type of a journal record that this member can apply; 0: it has
 * not spoken. */
uint32_t peers_records(const struct peers *p, raft_id id);

/* Milliseconds since a message of that member has come; UINT64_MAX: none has.
 */
uint64_t peers_silent_ms(const struct peers *p, raft_id id);

/* When the last of our messages went that kept this member from voting for
 * another one in that term: it said that it follows us.  0: none. */
uint64_t peers_followed_ms(const struct peers *p, raft_id id, uint64_t term);

/* Answers a call `raft`, of a master. */
void peers_take(struct peers *p, struct rpc_call *call,
		const struct raft_request *req);
