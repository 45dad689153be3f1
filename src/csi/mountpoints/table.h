/*
 * The table of mountpoints.  Private to this folder.
 *
 * Events only record facts and call table_wake().  One pass then acts on all of
 * them (mountpoints.c), as plan.h decides.  It also runs on a timer, and it is
 * the only place that frees an entry or completes a request.
 */
#pragma once

#include "csi/mountpoints/mountpoints.h"
#include "csi/mountpoints/plan.h"
#include "csi/mountpoints/server.h"
#include "runtime/threads/workpool.h"

struct table_entry {
	struct csi_mountpoints *table;
	struct csi_mountpoint info;
	struct record record;
	struct descriptors held;
	struct plan_mountpoint state;
	struct server *server; /* or NULL */
	bool announced;        /* to the peer, on this connection */
	bool removed;          /* It can be freed. */
	struct err err;        /* the last failure */
	uint64_t ready_ms, exited_ms, served_ms, stop_ms;

	/* The pool owns these while `working` is set. */
	bool working;
	struct task task;
	char *token; /* until the record is written */
	struct err work_err;
};

struct csi_mountpoints {
	struct loop *loop;
	const struct config *config;
	char *state_dir, *top; /* without symbolic links */
	char *masters;         /* the driver's, with commas between */
	unsigned max;          /* likewise its csi.max-mountpoints */
	struct workpool *pool;
	struct timer timer;

	struct table_entry **entries;
	size_t n;
	struct list requests;

	struct csi_peer *peer;
	struct plan_node node;
	unsigned peer_version; /* of the handover state */
	uint64_t progress_ms;  /* of the peer's takeovers */

	void (*left)(void *owner); /* NULL once it was called */
	void *left_owner;
	uint64_t leave_warning_ms;
};

/* ---- table.c ---- */

struct table_entry *table_find(const struct csi_mountpoints *m,
			       const char *key);
/* Adds an entry in PLAN_ACTIVE that holds nothing.  `path` may be NULL. */
struct table_entry *table_add(struct csi_mountpoints *m, const char *key,
			      const char *path, const char *options);
/* Adds the mountpoints that an earlier driver has left on the disk. */
int table_load(struct csi_mountpoints *m, struct err *err) MUST_CHECK;
/* Writes the record of a new entry, and starts its first server. */
void table_create(struct csi_mountpoints *m, const char *key,
		  const struct csi_mountpoint_spec *spec);
void table_remove(struct table_entry *e);
/* Takes ownership of the descriptors. */
void table_hold(struct table_entry *e, struct descriptors d);
/* Acts on each entry, and frees those that are removed. */
void table_advance(struct csi_mountpoints *m);
/* Describes why this process does not serve the entry.  Returns `code`. */
int table_explain(const struct table_entry *e, int code, struct err *err);

/* ---- mirror.c ---- */

int mirror_start(struct csi_mountpoints *m, struct err *err) MUST_CHECK;
/* Makes a driver look for the standby. */
void mirror_connect(struct csi_mountpoints *m);
void mirror_send_status(struct csi_mountpoints *m);
/* Sends the descriptors, unless the peer has been sent them already. */
void mirror_announce(struct table_entry *e);
void mirror_send_drop(struct csi_mountpoints *m, const char *key);

/* ---- requests.c ---- */

void requests_advance(struct csi_mountpoints *m);
/* Fails the requests that wait for the entry's first start. */
void requests_fail(struct table_entry *e);

/* ---- mountpoints.c ---- */

void table_wake(struct csi_mountpoints *m);
