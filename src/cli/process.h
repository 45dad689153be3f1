/*
 * The processes of a cluster, as a command may choose them: the master, the
 * workers that are alive, and the mountpoints and the process of the faces over
 * HTTP whose state directory is on this machine.
 */

#pragma once

#include "cli/cli.h"

enum process_kind { PROCESS_MASTER, PROCESS_WORKER, PROCESS_API, PROCESS_FUSE };

struct process {
	enum process_kind kind;
	char *name; /* "master", "worker:1", "api", "fuse:/mnt/data" */
	uint32_t worker;
	char *address; /* NULL: the master's, which client/ finds */
	bool silent;   /* it did not answer when it was asked last */
};

struct processes {
	struct process *at;
	size_t n;
};

/* What --target takes, for the table of commands. */
#define PROCESS_TARGETS "master, worker[:ID], fuse[:MOUNTPOINT], api"

/* `target` is one of those, or NULL for all.  -ENOENT: there is none. */
int processes_find(struct cli *cli, const char *target, struct processes *out);
void processes_free(struct processes *all);

/* The socket of the faces' process in the state directory at hand, to be freed;
 * NULL if no command there has one. */
char *process_api_address(struct cli *cli);

/* The workers of all hosts may have the same socket path, so a worker may be
 * called at its socket only if this returns true.  `cli` is connected. */
bool process_worker_is_here(const struct cli *cli, const struct worker_info *w);
/* Returns a comma-separated list, which the caller frees.  It has a loopback
 * address only if there is no other, because another worker may listen there.
 */
char *process_worker_tcp_addresses(const struct worker_info *w);

/* Calls one and waits, as cli_call() does; for one that is not the master 3 s
 * at most. */
int process_call(struct cli *cli, struct process *p,
		 struct client_operation operation, cli_reply_fn fn, void *arg);
