/*
 * The inside of the journal, for its own files only: journal.c applies and has
 * the life of it, journal_write.c proposes, journal_image.c takes checkpoints.
 */
#pragma once

#include "master/journal/entry.h"
#include "master/journal/group_commit.h"
#include "master/journal/journal.h"
#include "master/journal/recent.h"
#include "master/journal/saved_times.h"

/* Commands that go, or went, into one raft entry. */
struct batch {
	struct list link;
	struct list reqs;
	struct entry entry;
};

/* See election_timer.c.  All times are by `clock`. */
struct election_timer {
	struct awake_clock clock; /* libraft's */
	uint64_t tick_ms;
	/* The current run of libraft's timer. */
	uint64_t start_ms, extension_ms, patience_ms;
	unsigned give_ups;     /* how often the patience has run out lately */
	uint64_t long_wait_ms; /* when the shortest patience last did not do */
};

struct journal {
	struct journal_options o;
	struct raft raft;
	struct raft_fsm fsm;
	struct namespace *ns;
	struct server_times times;
	struct saved_times saved_times;
	msgpack_zone zone;
	struct recent recent;
	struct journal_numbers n;
	uint64_t replay_end; /* the last index of the log at the start */

	/* writing */
	struct list batches; /* to be proposed, oldest first */
	struct batch *flying;
	bool applying; /* an entry, of which some records may remain */
	struct raft_apply apply; /* its */
	struct task flush;
	bool flushing; /* `flush` is posted */
	struct group_commit group_commit;
	struct timer retry; /* of what waits for more, or for room on disk */
	uint64_t full_ms;   /* since when it has none; 0: it has */
	bool refusing;      /* for as long that commands are refused */

	/* raft's io: what it was before journal_io.c came in between. */
	struct raft_io disk;
	struct list lost;        /* entries that could not be written */
	raft_io_recv_cb receive; /* NULL: raft has not started */
	raft_io_recv_cb raft_receive;
	bool outdated; /* raft has a message of an older term */
	raft_io_tick_cb tick;
	struct election_timer election;
	struct awake_clock serving_clock;
	raft_term snapshot_term; /* of the one that was read last */
	uint64_t started_ms;
	uint64_t heard_ms;        /* a leader, last */
	raft_index leader_commit; /* as a leader has last reported it */

	/* checkpoints */
	struct {
		struct raft_io_snapshot_put *req;
		const struct raft_snapshot *snapshot;
		raft_io_snapshot_put_cb cb;
		unsigned trailing;
	} held;
	struct task waited;
	enum { IDLE, WRITING, PUTTING } checkpoint;
	bool wanted;            /* by journal_checkpoint() */
	struct list saves;      /* who waits for one */
	uint64_t saving, saved; /* index of the one under way, of the newest */
	uint64_t not_before_ms; /* after a failure */
	uint64_t at_bytes;      /* n.bytes when it began */
	struct timer late;      /* raft does not get done with its part */

	/* The tree of another member, on its way (journal_install.c). */
	struct {
		enum install_state {
			INSTALL_NOTHING,
			INSTALL_WAITS, /* for a checkpoint of our own */
			INSTALL_FETCHES,
			INSTALL_LOADS, /* on a pool thread */
			INSTALL_GIVEN, /* to raft, which restores next */
		} state;
		uint64_t index;
		struct raft_message message;
		char *address;
		struct arena arena;
		size_t len; /* that are used */
		struct err err;
		struct task task;
	} install;

	/* life */
	/* The term in which this member leads, or led last. */
	struct {
		raft_term term; /* 0: it does not lead */
		/* Behind all that others have led to the log. */
		struct raft_barrier barrier;
		bool asked;    /* for it */
		bool transfer; /* a leadership transfer was started */
		bool serves;   /* it is applied */
	} lead;
	raft_id leader;                    /* as was told last */
	struct list changes;               /* of members, wanted */
	struct raft_change change;         /* under way */
	struct journal_transfer *transfer; /* in progress, or NULL */
	struct journal_transfer disk_full_transfer;
	struct raft_transfer raft_transfer_req;
	struct timer transfer_timeout;
	struct journal_req cluster;
	bool looking; /* `look` is posted */
	bool started; /* raft is: close it */
	bool broken, stopped, closing;
	struct timer space_poll; /* runs until the disk has space to start */
	struct task look, tell;
	struct err err;
	void (*closed)(void *owner);
	void *closed_owner;
};

/* Calls back with `code`. */
void journal_finish(struct journal_req *req, int code);
void journal_finish_all(struct list *reqs, int code);
/* Nothing more is taken: `err` of the journal says why. */
void journal_broken(struct journal *j);

/* journal_write.c */

/* Proposes what waits, soon; if nothing is in flight. */
void journal_post_flush(struct journal *j);
/* How many commands the next entry has so far. */
unsigned journal_waiting(const struct journal *j);
void batch_free(struct batch *b);
/* journal_io.c */

/* The time of now, also in the midst of a long turn: what this member promises
 * to a leader counts from the moment at which it says so. */
uint64_t journal_clock_ms(const struct journal *j);
/* Comes between raft and its io, after raft_init(). */
void journal_io_open(struct journal *j);
/* After raft_close(): what raft waits for does not come. */
void journal_io_cancel(struct journal *j);
/* When raft is closed. */
void journal_io_close(struct journal *j);

/* election_timer.c */

void election_timer_init(struct journal *j);
/* Passes a tick on to libraft. */
void election_timer_tick(struct journal *j);

/* journal_receive.c */

/* One that came, and that raft does not get. */
void journal_message_free(struct raft_message *m);

/* only_voter.c */

/* What raft is about to start with has been read; may change the first two. */
void only_voter_loaded(struct journal *j, raft_term *term, raft_id *voted_for,
		       const struct raft_snapshot *snapshot,
		       const struct raft_entry *entries, size_t n);
/* Before each tick of raft's. */
void only_voter_tick(struct journal *j);
/* Whether this member is the only voter and the sender is not a member.  Such a
 * sender cannot be its leader, and may have a log that has diverged since a
 * forced recovery. */
bool only_voter_ignores(const struct journal *j, const struct raft_message *m);

/* members.c */

/* On the leader: whether a membership change or promotion is pending, and
 * advancing it by one step. */
bool members_have_work(const struct journal *j);
void members_advance(struct journal *j);
void members_fail(struct journal *j, int code);

/* leader_transfer.c */

/* Whether libraft has finished the leadership transfer. */
bool leader_transfer_ended(const struct journal *j);
void leader_transfer_end(struct journal *j, int code);

/* recover_alone.c */

/* Makes this master the only member.  Call before Raft starts.  Returns a
 * libraft code; j->err may have details. */
int journal_recover_alone(struct journal *j, const char *address);

/* journal_image.c */

#define JOURNAL_CHECKPOINT_ENTRIES 65536 /* between small checkpoints */

/* Whether it is time for raft to take a snapshot. */
void journal_watch_growth(struct journal *j);
/* Tells who waits for a checkpoint that is there now; or, with a code, all. */
void journal_finish_saves(struct journal *j, int code);
int journal_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[],
		     unsigned *n_bufs);
int journal_restore(struct raft_fsm *fsm, struct raft_buffer *buf);
/* raft_io's snapshot_put: waits until the checkpoint is durable. */
int journal_hold_put(struct raft_io *io, unsigned trailing,
		     struct raft_io_snapshot_put *req,
		     const struct raft_snapshot *snapshot,
		     raft_io_snapshot_put_cb cb);

/* journal_install.c */

/* Takes the message. */
void install_begin(struct journal *j, struct raft_message *m);
/* Continues an installation that waited for our own checkpoint. */
void install_continue(struct journal *j);
/* Whether that tree was there, and is the journal's now. */
bool install_restore(struct journal *j, uint64_t index);
/* False: a thread has it, and calls journal_close_raft(). */
bool install_close(struct journal *j);

/* journal.c: once nothing is under way any more. */
void journal_close_raft(struct journal *j);
