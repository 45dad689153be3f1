/*
 * The journal: commands go through the raft log, in groups, and change the
 * namespace when they are committed.
 *
 * One raft entry is in flight; what arrives meanwhile goes into the next.  A
 * checkpoint is taken when the log since the last one has grown past
 * `checkpoint_bytes`: raft's own snapshot is a marker, written only after the
 * checkpoint is durable (checkpoint.h), so the log is never cut before.
 *
 * Everything is called, and calls back, on the loop given.  The raft_io comes
 * from outside: raft_uv in a process (raft_disk.h), a simulated one in tests.
 */
#pragma once

#include <raft.h>
#include <stdint.h>

#include "core/namespace/namespace.h"
#include "master/journal/arena.h"
#include "master/journal/checkpoint.h"
#include "master/journal/command_times.h"
#include "runtime/loop/awake.h"
#include "runtime/loop/timeout.h"
#include "runtime/threads/workpool.h"

struct journal;

/* The time without a leader after which one is elected.  Of other members, only
 * the minimum is known. */
#define JOURNAL_ELECTION_MIN_MS 500
#define JOURNAL_ELECTION_MS     timeout_scaled(JOURNAL_ELECTION_MIN_MS)

struct journal_options {
	struct loop *loop;
	struct workpool *pool; /* waits for checkpoints */
	struct raft_io *io;
	raft_id member;
	const char *address; /* where others reach it; NULL: it is alone */
	bool empty; /* nothing there yet: a cluster of this one member begins */
	bool alone; /* the other members are gone for good: go on without */
	struct checkpoints *checkpoints;
	const char *times_file;        /* saved_times.h; may be NULL */
	struct arena *arena;           /* for the namespace; zeroed */
	uint64_t checkpoint_bytes;     /* 0: 32 MiB */
	uint64_t (*wall_ms)(void *at); /* time for the stamps */
	/* What a new cluster gets. */
	uint8_t uuid[16];
	uint64_t block_size;
	bool newest_format; /* of a new cluster; false only in tests */

	void *owner; /* of these, and wall_ms's argument: */
	/* 0, in each term in which this member leads: what others have led to
	 * the log is applied, and commands are taken.  Else it never will. */
	void (*ready)(void *owner, int code, const struct err *err);
	/* It does not lead, or not any more: commands are refused.  `leader`:
	 * where who does is reached; NULL: not known.  May be NULL. */
	void (*follows)(void *owner, const char *leader);
	/* Carries a message to another member, or loses it; what it refers to
	 * is valid during the call.  NULL: there is no other. */
	void (*send)(void *owner, const struct raft_message *m);
	/* Since when a member has said nothing; NULL: all are there. */
	uint64_t (*silent_ms)(void *owner, raft_id member);
	/* Pings a member.  Returns for how long it has been busy, or 0; see
	 * peers_probe().  May be NULL. */
	uint64_t (*probe)(void *owner, raft_id member, uint64_t step_ms);
	/* Whether every member can apply records of that type; NULL: yes. */
	bool (*all_know)(void *owner, enum journal_type type);
	/* Whether the member is known to be too old for the namespace's format.
	 * It then gets no vote.  May be NULL. */
	bool (*is_too_old)(void *owner, raft_id member);
	/* With `alone`: whether a member, which raft has at `address`, may be
	 * there all the same; may block. */
	bool (*answers)(void *owner, raft_id member, const char *address);
	/* Downloads the checkpoint `index` from `member` into `checkpoints`,
	 * then calls journal_fetched().  One at a time. */
	void (*fetch)(void *owner, uint64_t index, raft_id member);
	/* Whether the disk has enough free space to start Raft.  Polled until
	 * it has.  NULL: it has. */
	bool (*has_space)(void *owner);
	/* Before each command; replays too.  May be NULL. */
	void (*applying)(void *owner, const struct namespace *ns,
			 const struct journal_record *record);
	/* After each command, before its own callback; replays too. */
	void (*applied)(void *owner, const struct journal_record *record,
			const struct namespace_result *res);
	/* After a record has ended the option to roll back.  Not called for a
	 * new cluster, or for the log found at the start.  May be NULL. */
	void (*finalized)(void *owner, const struct journal_record *record);
	struct command_times *times; /* gets each applied record; or NULL */
	/* Nothing more is applied or taken: the process must end. */
	void (*broken)(void *owner, const struct err *err);
};

/* Reads what is on disk; ready() comes later, also with a failure. */
struct journal *journal_start(const struct journal_options *o);

/* Whether Raft has not started yet, because has_space() returns false.  The
 * journal knows no members meanwhile, and drops all messages. */
bool journal_waits_for_space(const struct journal *j);

/* Takes nothing more, and fails what is not committed with -ESHUTDOWN (what is
 * in flight may be committed all the same). */
void journal_stop(struct journal *j);

/* Gives up a checkpoint under way, closes raft and its io, fails what was not
 * committed with -ESHUTDOWN, frees the journal and calls back. */
void journal_close(struct journal *j, void (*closed)(void *owner), void *owner);

/* The end of a fetch(); ignored if the journal has given it up. */
void journal_fetched(struct journal *j, int code, const struct err *err);

/* A message from another member has come.  It is raft's from now on, as if
 * raft_uv had received it: entries in one batch. */
void journal_receive(struct journal *j, struct raft_message *m);

/* Whether a follower has applied nearly all that its leader has committed. */
bool journal_has_caught_up(const struct journal *j);

/* The members of the quorum, as this one knows them. */
struct journal_member {
	raft_id id;
	const char *address; /* valid during the turn */
	bool votes;          /* not yet: it has to catch up first */
	bool self, leads;
	uint64_t index; /* of the last entry it has; 0: not known, as of others
			   if this one does not lead */
};

/* False: there are no more. */
bool journal_member(const struct journal *j, unsigned i,
		    struct journal_member *out);

/* A member that is to be there, or not; the caller's memory until `done`. */
struct journal_change {
	raft_id id;
	const char *address; /* NULL: it is removed */
	/* 0: the change is committed. */
	void (*done)(struct journal_change *c, int code);
	struct list link;
	struct task task;
};

/* While this member leads; done() comes later. */
void journal_change(struct journal *j, struct journal_change *c);

/* A request to transfer the leadership.  The caller keeps it valid until
 * `done`. */
struct journal_transfer {
	raft_id id; /* 0: the responsive voter with the longest log */
	/* 0: another master leads now. -ETIMEDOUT: the target did not take
	 * over, and this master remains the leader. */
	void (*done)(struct journal_transfer *h, int code);
};

/* Call on the leader.  Returns -ENOENT if there is no such voter, and -EBUSY if
 * a transfer is in progress.  Commands are refused until `done` is called. */
int journal_transfer_leadership(struct journal *j,
				struct journal_transfer *h) MUST_CHECK;

/* Increases with each leader. */
uint64_t journal_term(const struct journal *j);
/* The term in which that member leads this one; 0: it does not.  For
 * JOURNAL_ELECTION_MIN_MS after each word of it, this one votes for no other,
 * unless that was told by the leader to take over. */
uint64_t journal_follows(const struct journal *j, raft_id leader);
/* Whether this leader has started a leadership transfer in this term. */
bool journal_has_started_transfer(const struct journal *j);

/* The clock by which a leader judges the silence of workers and clients.  It
 * stops while this master is paused, or waits for a busy majority. */
const struct awake_clock *journal_serving_clock(const struct journal *j);

struct namespace *journal_namespace(struct journal *j);

/* A command on its way; the caller's memory, the journal's until `done`. */
struct journal_req {
	/* `res` is valid during the call, like what it points to.  A code that
	 * is the journal's own: -ESHUTDOWN, ERR_NOT_LEADER, -EAGAIN (too much
	 * is waiting), ERR_NOT_FINALIZED, and -EOPNOTSUPP (a master is too old
	 * for the format to which the record would finalize). */
	void (*done)(struct journal_req *req,
		     const struct namespace_result *res);
	struct list link;
};

/* Encodes the record at once; the stamp's time is set here. */
void journal_submit(struct journal *j, struct journal_record *record,
		    struct journal_req *req,
		    void (*done)(struct journal_req *req,
				 const struct namespace_result *res));

/* Takes a checkpoint soon, however short the log is. */
void journal_checkpoint(struct journal *j);

/* Somebody who wants a checkpoint of the tree as it is now; the caller's memory
 * until `done`. */
struct journal_save {
	/* 0: checkpoint `index` is durable, and the newest.  Else why there is
	 * none. */
	void (*done)(struct journal_save *s, int code, uint64_t index);
	/* Optional, and set by the caller.  The tree is now as that checkpoint
	 * will have it. */
	void (*begins)(struct journal_save *s);
	uint64_t least; /* the journal's: it has this entry */
	struct list link;
};

/* done() may come before this returns. */
void journal_save(struct journal *j, struct journal_save *s,
		  void (*done)(struct journal_save *s, int code,
			       uint64_t index));

/* Takes none for so long, so that who reads the newest one gets all of it, and
 * another member the log behind it. */
void journal_keep_checkpoint(struct journal *j, uint64_t ms);

struct journal_numbers {
	uint64_t begun;       /* index that grows with each start and leader */
	uint64_t index;       /* last applied */
	uint64_t entries;     /* applied since the start */
	uint64_t records;     /* in them */
	uint64_t bytes;       /* of log since the last checkpoint */
	uint64_t checkpoints; /* taken since the start */
	uint64_t installs;    /* trees that were taken over from a leader */
	uint64_t checkpoint_failures;
	uint64_t waiting; /* bytes of commands not yet proposed */
	bool disk_full;   /* the last command was refused for lack of space */
};

void journal_numbers(const struct journal *j, struct journal_numbers *out);

/*
 * The recent entries, for `admin journal dump`: the first one kept whose index
 * is above `after`; NULL if there is none.  Valid until the next turn.
 */
const void *journal_recent(const struct journal *j, uint64_t after,
			   uint64_t *index, size_t *len);
