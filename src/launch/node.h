/*
 * Finds and stops the acached processes on this host.
 *
 * A node is everything that runs in one state directory.  Each role (master,
 * worker, api, or one fuse mountpoint) locks its own subdirectory while it runs
 * (process_lock()).  The lock file holds the process ID of the command, that
 * is, of the `acached --role=...` invocation that started the role.  One
 * command may run several roles, and several commands may share a state
 * directory, as when mountpoints are added one by one.
 */
#pragma once

#include <sys/types.h>
#include <time.h>

#include "base/err.h"
#include "runtime/network/this_host.h"

struct node_role {
	const char *name; /* "master", "worker", "api", "fuse", or a CSI role */
	char *folder;
	char *mountpoint; /* fuse: path in the mount table; NULL if unmounted */
	bool runs; /* false for a dead mountpoint that is still mounted */
	bool csi; /* the CSI driver, its standby, or one of their mountpoints */
	pid_t pid; /* of the command */
	time_t since;
};

struct local_node {
	char *dir;
	struct node_role *roles; /* master, worker, api, then mountpoints */
	size_t n;
	/* A host whose running roles are left out, or "". */
	char other_host[THIS_HOST_SIZE];
};

/* The last user of a role's folder.  Only folders that hosts may share name it,
 * and those of release 0.3.0 never do. */
struct node_holder {
	bool is_this_host;
	char host[THIS_HOST_SIZE]; /* another host, or "" */
	bool shares_locks; /* It had our kernel and our mount of the folder. */
	bool runs_elsewhere; /* It is locked, but by no process that we see. */
};

struct node_holder node_holder_of(const char *folder);
void node_set_holder(const char *folder);

/* Lists the roles in the state directory `dir`; an empty list is not an error.
 * Returns -ENOENT if `dir` is not a state directory, and -EACCES if it belongs
 * to another user.  Call node_close() even after an error. */
int node_read(struct local_node *out, const char *dir,
	      struct err *err) MUST_CHECK;
/* Like node_read(), but then also lists the CSI driver, its standby and their
 * mountpoints.  Only Kubernetes may stop or replace those. */
int node_read_all(struct local_node *out, const char *dir,
		  struct err *err) MUST_CHECK;
bool node_has_csi(const struct local_node *n);
bool node_is_only_csi(const struct local_node *n);
void node_close(struct local_node *n);

/* Returns the role that serves the mountpoint `point`, or NULL. */
const struct node_role *node_mountpoint(const struct local_node *n,
					const char *point);
/* The most important role that a command runs.  Lower ranks stop first. */
enum node_rank { NODE_MOUNTPOINT, NODE_WORKER, NODE_MASTER };
enum node_rank node_rank(const struct local_node *n, pid_t pid);

/*
 * Locks the role directory `folder` of the state directory `dir`, like
 * process_lock().  Waits for a fuse process whose mountpoint was just
 * unmounted. On -EBUSY, `err` explains how to stop the lock's holder.
 */
int node_lock(const char *dir, const char *folder, int *fd,
	      struct err *err) MUST_CHECK;

/* Whether acached.pid in `dir` names a command that is running there. */
bool node_is_named(const char *dir);

/*
 * Returns `first`, followed by the state directories of all acached processes
 * on this host that we may inspect.  With `own`, only our user's processes
 * count. The array is NULL-terminated; the caller frees it and its strings.
 */
char **node_find(const char *first, bool own);
/* Like node_find(), with only the state directory of process `pid`, or
 * `otherwise` if that process shows none. */
char **node_find_process(pid_t pid, const char *otherwise);

/* Returns -EBUSY if its commands belong to `acached run` or to another host. */
int node_check_stoppable(const struct local_node *n,
			 struct err *err) MUST_CHECK;

/*
 * Sends SIGTERM to the commands in `dir` whose rank is at most `top`,
 * mountpoints first and the master last, and blocks until they exit.  Returns
 * -ETIMEDOUT if one is still running after a minute, and -EPERM if it belongs
 * to another user.
 */
int node_end(const char *dir, enum node_rank top, struct err *err) MUST_CHECK;
/* Like node_end(), for a single command. */
int node_end_command(const char *dir, pid_t pid, struct err *err) MUST_CHECK;
