/*
 * Runs the `acached --role=fuse` command that serves one mountpoint, as a child
 * of this process.  launch/managed.h describes the other side.
 *
 * The command dies with this process.  It gets none of our secrets, and logs to
 * our standard error.
 *
 * It gets the mountpoint's descriptors by a takeover if another server runs,
 * and otherwise from this process.
 */
#pragma once

#include "csi/mountpoints/record.h"
#include "runtime/config/config.h"
#include "runtime/loop/loop.h"

/* They keep a mountpoint alive without a server.  Both are -1, or neither. */
struct descriptors {
	int device; /* /dev/fuse */
	int memory; /* the fuse process's memory file */
};

#define DESCRIPTORS_NONE ((struct descriptors){ -1, -1 })

void descriptors_close(struct descriptors *d);
/* Whether the kernel has ended the connection.  False for none. */
bool descriptors_are_broken(const struct descriptors *d);

/* Exempts this process from the OOM killer, which may otherwise kill its whole
 * cgroup and so close its descriptors.  Servers get the previous score.  Call
 * it once.  Returns 0 or -errno. */
int server_protect_parent(void) MUST_CHECK;

struct server;

struct server_options {
	const struct config *config;
	const char *state_dir; /* ours */
	const char *masters;
	const char *name; /* of our role */
	unsigned share;   /* It gets this fraction of memory.limit. */
	const struct record *record;
	bool create; /* mount, instead of continuing a mountpoint */
	struct descriptors held;

	void *owner;
	/* The owner takes the descriptors. */
	void (*ready)(void *owner, struct descriptors d);
	/* The last call; the server is freed afterwards.  `failure` is NULL if
	 * it has stopped or was taken over. */
	void (*exited)(void *owner, const char *failure);
};

int server_start(struct server **out, struct loop *loop,
		 const struct server_options *o, struct err *err) MUST_CHECK;
void server_signal(struct server *s, int signal);
