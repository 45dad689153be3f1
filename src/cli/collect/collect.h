/*
 * The parts of `acached admin collect`.  Private to cli/collect.
 *
 * Commands run as child processes while this process queries the cluster's
 * processes.  Everything has the same deadline.  All text reaches the archive
 * through collection_add(), which redacts it, so the secrets must be learned
 * before the first member is added.
 */
#pragma once

#include <sys/types.h>

#include "cli/collect/redactor.h"
#include "cli/collect/tarball.h"
#include "cli/progress.h"
#include "launch/node.h"
#include "runtime/loop/timeout.h"

/* At most, for one call to a process. */
#define COLLECT_CALL_MS timeout_scaled(5000)

struct collection {
	struct cli *cli;
	uint64_t deadline_ms; /* loop time */
	struct local_node node;
	struct rpc_identity identity; /* for direct calls to processes */
	bool has_leader;
	struct redactor redactor;
	struct tarball *archive;
	unsigned members;
	json_t *missing; /* an array of {"what", "error"} */
	struct progress progress;

	struct collect_command *commands; /* of commands.c */
	size_t n_commands;
	struct collect_process *processes; /* of processes.c */
	size_t n_processes, processes_begun, processes_done;
};

/* collection.c */

void collection_add(struct collection *c, const char *name, const char *text,
		    size_t len);
/* Adds the end of a file, if it is large.  Closes `fd`. */
void collection_add_file(struct collection *c, const char *name, int fd);
/* Records that something could not be collected, and why. */
void collection_miss(struct collection *c, const char *what, const char *fmt,
		     ...) ATTR_PRINTF(3, 4);
/* The time until the deadline, but no more than `max_ms`. */
uint64_t collection_left_ms(const struct collection *c, uint64_t max_ms);
/* Calls the leader, and leaves most of the remaining time for other work.  A
 * failure is recorded under `what`. */
bool collection_call(struct collection *c, const char *what,
		     struct client_operation operation, cli_reply_fn fn);
/* Turns any string into one component of a member's name; the caller frees
 * it. */
char *collection_name(const char *string);

/* secrets.c: passes the secrets that this process can know to the redactor. */
void collect_learn_secrets(struct collection *c, const struct config *config);

/* host.c: the facts and the log files of this host. */
void collect_host(struct collection *c);

/* commands.c.  Start the commands before there are threads. */
void collect_commands_start(struct collection *c);
/* Returns how many are still running and worth waiting for. */
size_t collect_commands_poll(struct collection *c);
/* Kills the commands that still run, and adds the output of all. */
void collect_commands_end(struct collection *c);

/* processes.c.  Finding the processes also sets c->has_leader. */
void collect_processes_find(struct collection *c);
/* Starts the queries.  They end by the deadline, while the loop runs. */
void collect_processes_start(struct collection *c);
void collect_processes_close(struct collection *c);
