/*
 * Connects the members of a job to one of them, the hub, for barriers.
 *
 * The hub puts its addresses and a secret into a private file on the shared
 * file system, and removes it when all have connected.  All else goes over TCP,
 * encrypted with that secret.  So the file of a killed job leads nowhere, and
 * the kernel detects dead members, even while the live ones are suspended.
 *
 * With a meeting point, the hub listens there instead, and there is no file.
 * Each link then has its own key, which is derived from the user's secret, the
 * job's name and size, and a nonce of each side.
 *
 * All calls block.
 */
#pragma once

#include "cli/run/meeting/launcher.h"
#include "cli/run/meeting/room_watch.h"

/* After this long, a task says that it is waiting for others. */
#define ROOM_NOTICE_MS 5000

struct room_options {
	/* Its `node` and `nodes` are this member and the number of members. */
	struct launcher job;
	const char *member; /* for messages: "node" or "rank" */
	unsigned hub;
	bool is_first; /* A task that was restarted waits in this room. */
	/* Until all have arrived, a member may leave and be started again. */
	bool allows_restarts;
	/* This member has no number.  It becomes hub 0 if it can listen at the
	 * meeting point. */
	bool is_unnumbered;
	void *owner;
	bool (*cancelled)(void *owner); /* may be NULL; true leaves the room */
	void (*warn)(void *owner, const char *text); /* may be NULL */
};

/* One barrier: each member sends a text to the hub, and gets one back. */
struct room_round {
	const char *text;    /* may be NULL */
	const char *failure; /* if not NULL, the round fails for all */
	bool patient;        /* wait for all live members even then */
	bool hub_only;       /* ignore the failure or death of other members */
	/* Runs on the hub, with the texts by member, unless the round has ended
	 * early.  It may replace each with an allocated answer. */
	void (*decide)(void *arg, char **texts, unsigned n);
	void *arg;
	const char *answer; /* valid until the next call */
};

/* Decides whether a member's death fails the later rounds.  The value is the
 * first byte of each of its texts. */
enum room_standing {
	ROOM_NEEDED = '+',
	ROOM_READER = '~', /* Other readers do not need it. */
	ROOM_FINISHED =
		'=', /* No member needs it.  The hub is never finished. */
};

struct room;

/* Returns when all members have arrived.  Call room_close() even after an
 * error. */
int room_open(struct room **out, const struct room_options *o,
	      struct err *err) MUST_CHECK;
int room_round(struct room *r, struct room_round *round,
	       struct err *err) MUST_CHECK;
/* The next round tells the peers, unless it has a failure of this member. */
void room_set_standing(struct room *r, enum room_standing standing);
bool room_is_hub(const struct room *r);
/* Calls room_watch_start() for this member's links.  Stop the watch before
 * room_close().  All later rounds must be patient. */
int room_begin_watch(struct room *r, struct room_watch **out,
		     const char *state_dir, struct err *err) MUST_CHECK;
const char *room_hub_host(const struct room *r);
/* The IP address at which this member has reached the hub. */
const char *room_hub_ip(const struct room *r);
void room_close(struct room *r);
