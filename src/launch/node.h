/*
 * What runs in a state directory, and how it is ended.
 *
 * The locks of the folders of roles say it (process_lock()): who holds one
 * runs, and the file names the command whose end is the end of the role.  One
 * command may run several roles, and several commands may share a state
 * directory, as a node does whose further mountpoints were started one by one.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>
#include <time.h>

#include "base/err.h"

struct node_role {
	const char *name; /* "master", "worker", "api", "fuse" */
	char *folder;
	char *mountpoint; /* fuse: as the kernel has it; NULL: not mounted */
	bool runs;        /* false: a mountpoint that nobody serves any more */
	pid_t pid;        /* of the command */
	time_t since;
};

struct node {
	char *dir;
	struct node_role *roles; /* master, worker, api, then mountpoints */
	size_t n;
};

/* Reads what runs in the state directory `dir`; nothing is no error.  -ENOENT:
 * it is no state directory, -EACCES: it is somebody else's.  node_close() frees
 * what *out has, after an error too. */
int node_read(struct node *out, const char *dir, struct err *err) MUST_CHECK;
void node_close(struct node *n);

/* The role that serves the mountpoint `point`; NULL: none here. */
const struct node_role *node_mountpoint(const struct node *n,
					const char *point);
/* What a command runs, the most that others need it for. */
enum node_rank { NODE_MOUNTPOINT, NODE_WORKER, NODE_MASTER };
enum node_rank node_rank(const struct node *n, pid_t pid);

/*
 * Locks `folder`, a role's in the state directory `dir`, as process_lock()
 * does. A mountpoint that was unmounted a moment ago is waited for.  -EBUSY:
 * the sentence says how to end who has it.
 */
int node_lock(const char *dir, const char *folder, int *fd,
	      struct err *err) MUST_CHECK;

/* Whether acached.pid in `dir` names a command that runs there. */
bool node_is_named(const char *dir);

/*
 * The state directories, besides `first`, in which processes of this machine
 * run that we may look at; of our own user only if `own`.  A NULL-terminated
 * array that starts with `first`, to be freed with what it has.
 */
char **node_find(const char *first, bool own);

/*
 * Ends the commands that run in `dir` and are of no higher rank than `top`, as
 * SIGTERM does: mountpoints first, the master last.  Blocks until they have
 * ended.  -ETIMEDOUT: one goes on after a minute; -EPERM: it is another user's.
 */
int node_end(const char *dir, enum node_rank top, struct err *err) MUST_CHECK;
/* The same of one command. */
int node_end_command(const char *dir, pid_t pid, struct err *err) MUST_CHECK;
