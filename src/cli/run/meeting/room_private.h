/* Shared by meeting_room.c and room_arrival.c. */
#pragma once

#include <poll.h>
#include <sys/resource.h>

#include "cli/run/meeting/meeting_room.h"

#define ROOM_NO_REJOIN "A restarted node does not rejoin a running job"

struct room_peer {
	struct meeting_link link;
	unsigned received; /* the number of rounds */
	enum room_standing standing;
	bool is_dead;
	char host[65];
};

struct room {
	struct room_options o;
	unsigned self, size, round;
	uint64_t notice_ms; /* when to say that it waits; 0: never */
	char *dir, *name;
	uint8_t key[SECRET_KEY_LEN];
	char *hub_ip;
	struct room_peer *peers; /* by member; only the hub uses all */
	char **texts;            /* of this round */
	struct err failure;      /* the first of this round */
	struct err obstacle;     /* why the last attempt to meet has failed */
	struct rlimit files;     /* to restore, unless zero */
};

static inline bool room_has_point(const struct room *r)
{
	return r->o.job.point.port;
}

/* Whether it meets at the port of --meet, and not at one that the hub chose. */
static inline bool room_is_at_meet(const struct room *r)
{
	return room_has_point(r) && !r->o.job.point.has_moved;
}

/* Returns sentences for a user whose members do not arrive.  Free them. */
char *room_advice(const struct room *r);
void room_fail(struct room *r, unsigned member, const char *why);
void room_send(struct room *r, struct meeting_link *link, unsigned to,
	       const char *text, const char *failure);
/* Returns false if the wait was cancelled. */
bool room_poll(struct room *r, struct pollfd *fds, size_t n);
/* Waits for the text of each peer: of the hub, or on the hub, of all others. */
void room_collect(struct room *r, bool patient);
/* Connects the peers, or sets r->failure. */
void room_arrive(struct room *r);
