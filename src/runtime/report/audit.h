/*
 * The audit log records which user did what, from where, and with what result.
 * Each event is one line of JSON; acached-json(7) describes the
 * fields.
 *
 * audit_write() only copies the line to memory.  A dedicated thread writes the
 * buffered lines 100 ms later, without syncing.  If the disk fails or is too
 * slow, lines are dropped.  They are counted in a metric, reported in the
 * process log, and marked by a "lost" line as soon as writing works again.
 *
 * Thread-safe.
 */
#pragma once

#include "runtime/config/config.h"

struct audit;

/*
 * Opens the log `name` (such as "master") as configured by the audit.* keys.
 * Returns NULL if auditing is off.  This starts a thread, so signals that the
 * process reads from a signalfd must already be blocked.
 *
 * An unwritable log is not an error.  `warning` is set if the user configured
 * audit.dir and it is unwritable, or if the thread cannot be started.
 */
struct audit *audit_open(const struct config *c, const char *state_dir,
			 const char *name, struct err *warning);

/* Flushes and frees the log.  If flushing takes longer than `wait_ms`, the
 * writer thread is left running until the process exits.  `a` may be NULL. */
void audit_close(struct audit *a, unsigned wait_ms);

/* Like audit_close(), but frees nothing, so other threads may still call
 * audit_write().  Their lines are lost.  Returns whether the thread has ended.
 */
bool audit_finish(struct audit *a, unsigned wait_ms);

/* Whether audit.level is "all". */
bool audit_takes_all(const struct audit *a);

enum audit_result { AUDIT_OK, AUDIT_REFUSED, AUDIT_FAILED };

/* Strings may contain any bytes and are truncated after 4,096 bytes.  Empty
 * fields are omitted. */
struct audit_event {
	const char *via;  /* the gateway, or the role of the master's caller */
	const char *user; /* the authenticated user */
	/* The principal of a master's caller (wire/security.h). */
	const char *role, *identity;
	uint64_t identity_id, token_id;
	const char *caller;  /* the program that a mountpoint acts for */
	const char *claimed; /* the name given, if it was not authenticated */
	const char *agent;   /* the proxy user that acts on behalf of `user` */
	const char *from;
	const char *operation;
	const char *path, *to;
	const char *mountpoint;
	const char *detail;
	const char *acl; /* a new ACL, as text */
	enum audit_result result;
	int code; /* error code; the full message could contain a secret */
	unsigned status; /* HTTP status */
	bool cut;        /* The client did not receive the whole response. */
	uint64_t bytes_in, bytes_out, took_us;
};

void audit_write(struct audit *a, const struct audit_event *e);
