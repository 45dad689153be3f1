/*
 * Forms one cluster from the nodes of a job, and keeps them in step.
 *
 * The nodes meet at node 0, which elects the master (election.h).  Each takes a
 * state directory (state_slots.h), and stays connected to the master's node
 * (meeting_room.h).  A single node uses neither the network nor the meeting
 * directory.
 *
 * All calls block, and need no attention in between.  All nodes must
 * make the same sequence of calls.
 */
#pragma once

#include "cli/run/slots/slot_use.h"

struct meeting_options {
	const struct launcher *launcher;
	const char *cache_dir; /* NULL: local_disk_choose() */
	const struct slot_use *use;
	bool writable;
	bool has_scratch; /* a storage has --scratch */
	bool only_reads;  /* Once the job runs, a dead node fails no barrier. */
	bool adopts;      /* --adopt-writes */
	bool recovers;    /* may choose a cluster that has unpersisted writes */
	bool skips_others; /* but none that may have some for other storages */
	const uint64_t *skipped; /* clusters not to choose; ends with 0 */
	/* How long to wait for each other run that is persisting; 0: forever.
	 */
	uint64_t await_ms;
	void *owner;
	/* Called once all nodes have met, and before any takes a slot.  `root`
	 * has this node's slots.  May be NULL. */
	int (*prepare)(void *owner, const char *root, struct err *err);
	/* Called every 100 ms of a wait, which true ends with -ECANCELED. */
	bool (*cancelled)(void *owner);
	void (*warn)(void *owner, const char *text);
	/* For a warning that concerns only speed.  May be NULL. */
	void (*advise)(void *owner, const char *text);
};

struct meeting_plan {
	uint64_t cluster;
	bool is_master;
	/* The last job that has used the slot; `n` is 0 for a new one. */
	struct slot_use previous;
	const char *state_dir; /* locked, and has cluster.key */
	const char *master;    /* the address for commands on this node */
	/* KEY=VALUE for --set of every role, ahead of the user's.  Ends with
	 * NULL. */
	char *sets[12];
	/* The default of host.name.  It is "" unless another machine of the job
	 * has the name of this one. */
	char host_name[80];
	/* If not 0, the cluster may have unpersisted writes of an earlier run,
	 * which ended at this time since 1970.  It then serves only to persist
	 * them, and no job may begin. */
	uint64_t interrupted_ms;
};

struct meeting;

/* A failure on one node fails it on all.  Sets *out to NULL then. */
int meeting_open(struct meeting **out, const struct meeting_options *o,
		 struct err *err) MUST_CHECK;
/* Instead, makes that call fail on the other nodes, if they arrive in time. */
void meeting_refuse(const struct meeting_options *o, const char *failure);
const struct meeting_plan *meeting_plan(const struct meeting *m);

/* A barrier of the start.  `failure` is this node's, or NULL.  Fails as soon as
 * any node has failed or died, with its name and message. */
int meeting_sync(struct meeting *m, const char *failure,
		 struct err *err) MUST_CHECK;
/* A barrier of the stop.  Like meeting_sync(), but waits for all live nodes
 * before it fails.  It may follow a barrier that has failed. */
int meeting_drain(struct meeting *m, const char *failure,
		  struct err *err) MUST_CHECK;
/* Like meeting_drain(), but only the master's node can make it fail. */
int meeting_verdict(struct meeting *m, const char *failure,
		    struct err *err) MUST_CHECK;
/* Like meeting_drain().  Gives all nodes the *value of the master's node. */
int meeting_share(struct meeting *m, const char *failure, int *value,
		  struct err *err) MUST_CHECK;
/* Like meeting_drain().  On the master's node, `fn` gets each node's `text`;
 * its own and those of dead nodes are empty. */
int meeting_gather(struct meeting *m, const char *text,
		   void (*fn)(void *arg, char **texts, unsigned n), void *arg,
		   struct err *err) MUST_CHECK;

/* Like meeting_sync(), and warns once for all nodes of leftovers in a default
 * directory that the job does not use. */
int meeting_sync_leftovers(struct meeting *m, const char *failure,
			   struct err *err) MUST_CHECK;
/* The same for a far larger disk than the default one. */
int meeting_sync_disks(struct meeting *m, const char *failure,
		       struct err *err) MUST_CHECK;

/* The last barrier before the command starts.  From then on the state directory
 * of a writable run is kept until a run closes it as MEETING_PERSISTED. */
int meeting_begin_writes(struct meeting *m, struct err *err) MUST_CHECK;

/* From then on, whether the job has got SIGTERM and has given up a dead or
 * frozen node (room_watch.h), and whether that is the master's node. */
bool meeting_has_lost_node(const struct meeting *m);
bool meeting_has_lost_master(const struct meeting *m);

/* This node's commands have succeeded, and its mountpoints have stopped.  Once
 * it has entered the next barrier, its death fails none, unless it has the
 * master, which alone knows whether everything is stored. */
void meeting_note_clean_end(struct meeting *m);

/* Records where the rest of this cluster's writes is, for kept_writes.h. */
void meeting_note_needs(struct meeting *m, const char *text);
/* Records which other storages have leftovers, before MEETING_OTHERS_REMAIN. */
void meeting_note_others(struct meeting *m, const char *uris);

/* What a run has found out about its cluster. */
enum meeting_end {
	MEETING_UNCHANGED,
	MEETING_PERSISTED, /* Nothing is left to persist. */
	MEETING_SETTLED,   /* The same, and no node can have written since. */
	MEETING_OTHERS_REMAIN, /* Only other storages still have leftovers. */
	MEETING_UNPERSISTED,   /* The last job has left writes after all. */
	MEETING_USELESS,       /* It has no writes, and no job can use it. */
};

/* Call this after the roles have ended.  `m` may be NULL. */
void meeting_close(struct meeting *m, enum meeting_end end);
