/*
 * One client's session at the leader.  Private to master/leases.
 *
 * sessions.c begins, renews and ends sessions.  session_leases.c grants and
 * ends their leases.  session_changes.c finds the sessions that a command
 * concerns, and queues its changes for them.  held_replies.c delays replies
 * until those are acknowledged.
 */
#pragma once

#include "master/leases/scoped_changes.h"
#include "master/leases/sessions.h"

/* A client that is further behind must invalidate everything. */
enum { SESSION_CHANGES_MAX = 4096 };

/* What the client knows of its leases and this leader does not. */
enum session_report {
	REPORT_COMPLETE,
	REPORT_NONE,    /* the session is inherited, and may hold every lease */
	REPORT_PARTIAL, /* its filter and shares stand for the rest */
};

/* What becomes of a lease when the client acknowledges a change. */
enum ending_kind {
	ENDING_NAMES, /* it no longer covers the absence of names */
	ENDING_ATTRS, /* the directory's attributes are muted */
	ENDING_ALL,
	ENDING_KINDS
};

struct dir_list {
	uint64_t *at;
	size_t n, size;
};

struct client_session {
	struct sessions *t;
	uint64_t id;
	unsigned holder; /* its number in the lease table */
	struct list link, behind;
	struct awake_timer expiry; /* runs once the journal has the session */
	uint64_t connection;       /* of the last renewal */

	bool program; /* its client is the library */
	pid_t pid;    /* of a program whose exit the leader can see; else 0 */
	struct timer exit_check;

	bool no_kernel;  /* its client is no mountpoint, or is unmounted */
	uint32_t census; /* the latest that it has answered */

	struct journal_req record;
	bool beginning; /* its record is not yet applied */

	/* Positions in the change log. */
	uint64_t begun; /* of its record; older cached data is invalid */
	uint64_t reset; /* of the last change that voids the whole cache */
	uint64_t owed;  /* of the last change that affects it */
	uint64_t owed_before; /* the previous value of `owed` */
	uint64_t heard;       /* it has received the changes up to here */
	uint64_t done;        /* it has acknowledged the changes up to here */

	struct rpc_call *renew; /* which waits for `reply`; or NULL */
	struct timer reply;
	uint64_t reply_by_ms; /* even if nothing has changed */

	/* Its changes after position `queued_from`, the oldest first.  Earlier
	 * ones are in the change log only. */
	struct change *queue;
	size_t n_queued, queue_size;
	uint64_t queued_from;

	struct sync_kept kept;

	bool may_share;          /* it is an unrestricted mountpoint */
	struct change *outdated; /* for renew_reply.outdated */
	size_t n_outdated;

	struct awaited_ack *acks; /* of held replies */
	size_t n_acks, acks_size;

	enum session_report report;
	uint64_t report_number; /* renew_reply.report */
	/* A filter counts only after this leader has asked for it.  Before
	 * that, it was meant for the earlier leader. */
	bool asked_for_held;

	uint64_t granted, paged; /* positions of its last lease, and page */
	struct map endings;      /* struct ending, by directory */
	struct muted_dir *muted;
	size_t n_muted;
	struct dir_list recalled; /* for the next replies */
	struct dir_list returned; /* leases that end at the next tick */
	struct list returning;    /* in sessions.returning, if there are any */

	struct scoped_changes *scoped; /* NULL if its client has no scope */
	/* From the principal, if its client has a user's keys; else NULL. */
	char *user_name;
	uint64_t user;
	/* A restricted client must acknowledge position `due` by `due_ms`. */
	uint64_t due, due_ms;
};

static inline const struct namespace *sessions_tree(const struct sessions *t)
{
	return journal_namespace(t->o.journal);
}

/* sessions.c */

/* Answers the pending `renew` at once if there is news, and else in time. */
void session_plan_reply(struct client_session *s);
/* While the session is behind, ends it as soon as its program has exited. */
void session_watch_exit(struct client_session *s);

/* session_leases.c */

/* Takes the leases that the request reports or gives back. */
void session_take_leases(struct client_session *s,
			 const struct renew_request *req);
/* Has the client leave its shares, and report all its leases anew. */
void session_ask_report(struct client_session *s);
/* Plans an ending for when the client has acknowledged the current position.
 * A new grant cancels it. */
void session_plan_ending(struct client_session *s, uint64_t dir,
			 enum ending_kind kind);
void session_cancel_endings(struct client_session *s, uint64_t dir);
/* Carries out the endings up to position s->done. */
void session_end_leases(struct client_session *s);
/* Forgets the leases that the client has offered back, which it then keeps. */
void session_keep_returned(struct client_session *s);
void session_free_leases(struct client_session *s);
/* Updates the table after a directory was moved or removed. */
void sessions_dir_left(struct sessions *t, uint64_t dir);
/* Has the table swept soon. */
void sessions_plan_sweep(struct sessions *t);

/* session_census.c */

/* The value for renew_reply.census. */
uint64_t session_census_due(const struct client_session *s);
void session_take_census(struct client_session *s,
			 const struct renew_request *req);
/* Call when the session expires, before it is unlinked. */
void session_note_absent(struct client_session *s);
void sessions_drop_absentees(struct sessions *t, uint64_t ms);

/* session_changes.c */

/* Queues a change at the current position.  No reply waits for it. */
void session_queue(struct client_session *s, struct change c);
/* The session has to acknowledge the current position. */
void session_fall_behind(struct client_session *s);
/* The author of a command learns of it from the reply, and need not acknowledge
 * it. */
void sessions_exempt_author(struct sessions *t, uint64_t author);
/* Drops the changes that the client has received. */
void session_trim_queue(struct client_session *s);
/* Sets `changes` and `all`.  `space` is for SESSION_CHANGES_MAX changes. */
void session_list_changes(const struct client_session *s, struct change *space,
			  struct renew_reply *reply);

/* held_replies.c */

/* Sends the replies that no longer wait for the session.  Unless `code` is 0,
 * it fails those instead. */
void session_release_replies(struct client_session *s, int code);
