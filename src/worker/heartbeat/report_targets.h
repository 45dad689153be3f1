/*
 * Sends block reports (which files are cached here) to every master.
 *
 * The leader gets them in heartbeats (heartbeat.c), and the followers in
 * `holds` calls.  So a newly elected leader already knows our cache, and needs
 * only the latest changes.
 */
#pragma once

#include "rpc/client.h"
#include "worker/heartbeat/block_lists.h"
#include "worker/heartbeat/block_report.h"

struct heartbeat;

struct report_target {
	struct list link;
	uint64_t master; /* the master's id; 0: unknown */
	struct block_report changes;
	struct block_lists lists;

	/* For a follower.  A call may still be in flight when it becomes the
	 * leader. */
	struct rpc_pending call;
	bool asked; /* `call` is in flight. */
	/* It has not replied to the last call, or was never called. */
	bool unreachable;
	uint64_t next_ms; /* time of the next report, even without changes */
	struct heartbeat *hb;
};

struct report_targets {
	struct list all;
	struct report_target
		*leader; /* the master that we last registered with */
};

void report_targets_init(struct report_targets *l);
void report_targets_close(struct report_targets *l);

/* We have registered with this master, which has received our reports up to
 * number `heard`. */
void report_targets_set_leader(struct heartbeat *hb, uint64_t master,
			       uint64_t heard);
/* Queues a change for every master. */
void report_targets_add_change(struct report_targets *l, uint64_t file,
			       enum store_change what);
/* Sends a report to each follower for which one is due. */
void report_targets_send(struct heartbeat *hb);
/* Whether the leader, or a follower that is reachable, lacks some changes. */
bool report_targets_are_behind(const struct report_targets *all);
