/* What the files of the persister share.  Private to master/persist/. */
#pragma once

#include "master/persist/persister.h"

#define PERSIST_PATH 8192

/* An entry that keeps changing is claimed so long after it became due. */
#define CLAIM_LATEST_MS 30000

enum persist_state {
	PERSIST_BLOCKED, /* by an earlier step */
	PERSIST_PAUSED,  /* while the timer `pause` runs */
	PERSIST_QUEUED,  /* in a queue of its storage */
	PERSIST_RUNNING, /* in a call to a worker */
	PERSIST_ENDED,   /* its end is to be journalled, or on its way */
};

/* The queues of a storage, in the order in which they are served. */
enum persist_queue {
	QUEUE_URGENT,  /* somebody waits for them */
	QUEUE_RETRIES, /* they have failed before */
	QUEUE_DELETES, /* of files, many in one call */
	QUEUE_NAMES,   /* they bring no bytes, and others may wait for them */
	QUEUE_FILES,
	QUEUES
};

/* A place in BACKLOG_QUEUED: behind the entry `ino`, if that still has
 * `since_ms`; else the beginning. */
struct due_place {
	uint64_t ino, since_ms;
};

/* The search for the due entries of one mount (claims.c). */
struct claim_pass {
	bool running; /* else the next one begins at `next_ms` */
	uint64_t next_ms;
	struct due_place at;
	/* No entry of the mount lies before this.  Until `start_expires_ms`. */
	struct due_place start;
	uint64_t start_expires_ms;
	uint64_t own, foreign, lost; /* entries that this pass has skipped */
	uint64_t were_lost;          /* in the last one */
	uint64_t claimed;            /* by this pass */
};

/* A mount that has steps or a backlog. */
struct persist_storage {
	struct list link;
	uint32_t mount;
	struct list queues[QUEUES];
	uint64_t steps;   /* of any state */
	uint64_t backlog; /* those that may begin, or run, for the first time */
	uint64_t failing;
	unsigned calls;
	uint64_t progress_ms; /* when a step was done last, or it was made */
	uint64_t next_retry_ms, next_deletes_ms;
	char *why; /* of the last failure */
	struct claim_pass pass;

	/* Steps that were attempted or held, by their `progress_ms`. */
	struct list watched;
	uint64_t advanced_ms; /* when any attempt last made progress */
	/* Attempts have failed and none has succeeded since; else 0.  It
	 * outlives steps that are given up and claimed again. */
	uint64_t troubled_ms;
	uint64_t failures_in_a_row;
};

/* A step of the tree that has not ended there. */
struct persist_step {
	struct persister *p;
	struct persist_storage *storage;
	uint64_t number, ino;
	enum persist_op_kind kind;
	uint32_t mode;
	uint64_t since; /* namespace_totals.applied when it was made */
	struct order_entry order;

	enum persist_state state;
	struct list link; /* in a queue, a call, `ended` or a round */
	struct timer pause;
	uint64_t clear_ms; /* Nothing of an attempt at it lands later. */
	struct persist_call *call; /* while it runs */
	bool checks_version;       /* a conditional delete */
	bool awaited;              /* by a call `persist`, now or before */
	bool urgent;               /* by one that waits for little else */
	bool blockers_awaited;     /* so are all steps that it waits for */
	bool tried; /* An attempt may have left something in the storage. */
	bool may_have_landed; /* An attempt has not had a definite answer. */
	bool in_backlog;
	bool held;            /* for readers, when it was last to begin */
	struct list watch;    /* in its storage's `watched` */
	uint64_t progress_ms; /* since when it is watched without progress */
	uint64_t moved;       /* files of its directory that were copied */

	unsigned failures;
	uint32_t trouble; /* the errno of the last of them, and its sentence */
	char *why;

	bool has_end;
	struct persist_op_end end; /* its versions are ours */
};

/* One persist record. */
struct persist_round {
	struct persister *p;
	struct journal_req req;
	struct list ended;
	uint64_t wanted[PERSIST_BATCH], claimed[PERSIST_BATCH];
	size_t n_wanted, n_claimed;
	bool awaited; /* Somebody waits for some of what it claims. */
};

/* persister.c */

struct namespace *persister_tree(const struct persister *p);
uint64_t persister_now_ms(const struct persister *p);
uint64_t persister_wall_ms(const struct persister *p);
void number_add(struct number_list *l, uint64_t number);
/* There may be something to do: soon, or at that time. */
void persister_look(struct persister *p);
void persister_look_at(struct persister *p, uint64_t at_ms);

/* queues.c */

/* Takes the steps that the tree has made since the last time.  `inherited`:
 * they are from before this term. */
void queues_take(struct persister *p, bool inherited);
/* Begins all that can be. */
void queues_run(struct persister *p);
/* NULL: the mount has neither steps nor a backlog that was noticed. */
struct persist_storage *storage_find(const struct persister *p, uint32_t mount);
/* The same, created if need be. */
struct persist_storage *storage_of(struct persister *p, uint32_t mount);
/* So many more entries of the mount may be claimed. */
size_t queues_room(const struct persister *p, uint32_t mount);
void queues_close(struct persister *p);
/* Its pauses are short from now on; if `urgent`, it goes before others.  The
 * steps that block it, directly or not, inherit that. */
void step_await(struct persist_step *s, bool urgent);
/* Its attempt is over, and nothing of that can land after `clear_ms`. */
void step_ended(struct persist_step *s, const struct persist_op_end *end,
		uint64_t clear_ms);
void step_failed(struct persist_step *s, uint32_t trouble, const char *why,
		 uint64_t clear_ms);
/* The tree has not taken its conflict as its end, and it goes on. */
void step_resume(struct persist_step *s);
/* The tree has it no more. */
void step_forget(struct persist_step *s);

/* calls.c */

/* Of the live workers that have the draft, or of all if there is none, the one
 * that has least to do; NULL: none is live. */
struct known_worker *calls_choose(struct persister *p,
				  const struct staged *staged);
/* Takes `steps`, of which `req` tells; sets its permit, and makes a tag of the
 * step number in req->tag. */
void calls_begin(struct persister *p, struct known_worker *k,
		 struct list *steps, struct carry_out_request *req);
void calls_cancel_all(struct persister *p);
void calls_close(struct persister *p);

/* claims.c */

/* Adds what is to be claimed by now. */
void claims_gather(struct persister *p, struct persist_round *r);
/* Begins the next passes without their pauses. */
void claims_look_now(struct persister *p);
/* Whether no live worker has the bytes that a put needs. */
bool claims_is_lost(const struct persister *p, const struct staged *staged);

/* Whether the mount, or one below it, has entries in a backlog. */
bool claims_has_backlog(const struct persister *p, uint32_t mount);

/* backlog_walk.c */

#define WALK_SLICE 2000 /* entries that a walk visits in one turn */

/* Visits the next slice; true if that was the last.  Begins a walk if none is
 * running.  Entries that move meanwhile may be visited twice. */
bool backlog_walk(struct backlog_walk *w, const struct namespace *ns,
		  void (*visit)(void *owner, const struct backlog_view *b,
				const struct inode_view *v),
		  void *owner);

/* health.c */

/* The step has begun, advanced or ended. */
void health_progress(struct persist_step *s);
/* Updates the survey and the metrics when they are due. */
void health_look(struct persister *p);
/* Why the step has made no progress for a long time; NULL if it has, or if its
 * `trouble` says why. */
const char *health_step_stall(const struct persist_step *s);
/* The same for all steps and claims at once. */
const char *health_journal_stall(const struct persister *p);
void health_stop(void);

/* flush.c */

/* Hurries what stopping workers wait for, and answers them. */
void flushes_look(struct persister *p);
/* As claims_gather(), of that. */
void flushes_gather(struct persister *p, struct persist_round *r);
void flushes_stop(struct persister *p);

/* unstored.c */

void unstored_stop(struct persister *p);

/* conflicts.c */

/* Logs and counts those that the tree has had since the last call. */
void persister_log_conflicts(struct persister *p);
/* A warning about files that have a conflict name, to be freed; or NULL. */
char *persister_conflict_warning(const struct persister *p);
/* Calls for each such file below `top`, or whose old name is that of `top`. */
void persister_each_conflict(
	const struct persister *p, const struct inode_view *top,
	void (*each)(void *owner, const struct inode_view *v), void *owner);

/* waits.c */

/* Answers those for which all is done, and hurries the steps of the others. */
void waits_look(struct persister *p);
/* As claims_gather(), of what somebody waits for. */
void waits_gather(struct persister *p, struct persist_round *r);
void waits_stop(struct persister *p);
