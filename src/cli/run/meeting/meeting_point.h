/* The address and the secret of --meet, which replace the meeting directory. */
#pragma once

#include "runtime/secrets/secret.h"

#define POINT_DEFAULT_PORT    29300
#define POINT_SECRET_VARIABLE "ACACHED_MEET_SECRET"
#define POINT_TEXT_SIZE       528

struct meeting_point {
	int port;        /* 0 if the job meets in a directory */
	bool has_moved;  /* by point_move() */
	char hosts[600]; /* a list of the hub's names or addresses */
	uint8_t secret[SECRET_KEY_LEN];
};

struct launcher_options;

/* Takes o->meet and the secret.
 * `first_host` is the launcher's value for "auto", or is empty. */
int point_load(struct meeting_point *p, const struct launcher_options *o,
	       const char *first_host, struct err *err) MUST_CHECK;

/* Reserves a port of this host for later meetings, and describes it in `text`.
 * A `port` of 0 is any.  Returns the descriptor that holds the reservation. */
int point_reserve(int port, char text[POINT_TEXT_SIZE],
		  struct err *err) MUST_CHECK;
/* Moves the point to such a port.  `known_ip` is tried first, unless it is
 * NULL.  Returns false if the text is malformed. */
bool point_move(struct meeting_point *p, const char *text,
		const char *known_ip);

/* Lists the hub's IP addresses.  Returns NULL, or the resolver's error. */
const char *point_resolve(const struct meeting_point *p, char *ips,
			  size_t size);
