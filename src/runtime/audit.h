/*
 * An audit log: who did what, from where, and what came of it.  One line of
 * JSON an event; doc/monitoring.md has the fields.
 *
 * audit_write() only copies a line to memory.  A thread of the log's own writes
 * what has gathered a tenth of a second later, and does not sync.  What the
 * disk refuses, or is too slow for, is counted, told in the log of the process,
 * and marked by a line "lost" as soon as one can be written.
 *
 * Any thread.
 */
#pragma once

#include "runtime/config.h"

struct audit;

/*
 * The log `name` ("master") as the keys audit.* have it; NULL if there shall be
 * none.  Signals that the process reads from a descriptor must be blocked by
 * now.  A log that cannot be written stops nothing: if that is in a directory
 * which somebody has configured, `warning` says so, else it stays as it is.
 */
struct audit *audit_open(const struct config *c, const char *state_dir,
			 const char *name, struct err *warning);

/* Writes what is left.  A disk that takes longer than `wait_ms` for it is left
 * to the end of the process.  `a` may be NULL. */
void audit_close(struct audit *a, unsigned wait_ms);

/* Whether audit.level is "all". */
bool audit_takes_all(const struct audit *a);

enum audit_result { AUDIT_OK, AUDIT_REFUSED, AUDIT_FAILED };

/* Strings are any bytes, and cut behind 4,096.  Empty fields are left out. */
struct audit_event {
	const char *via;     /* the face, or the role of a master's peer */
	const char *user;    /* who it is known to be */
	const char *claimed; /* else the name that it gave */
	const char *agent;   /* the user who acts, or tries to, for that one */
	const char *from;
	const char *operation;
	const char *path, *to;
	const char *detail;
	enum audit_result result;
	int code;        /* why it failed; its sentence might quote a secret */
	unsigned status; /* of HTTP */
	bool cut;        /* who asked has not got all of the answer */
	uint64_t bytes_in, bytes_out, took_us;
};

void audit_write(struct audit *a, const struct audit_event *e);
