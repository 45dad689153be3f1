/*
 * The read module serves the calls with which clients and other workers open
 * and read files.
 *
 *	open.c     the `open` and `release` calls
 *	read.c     the `read` call
 *	offer.h    its part on the loop that has the connection
 *	grants.h   descriptors passed to clients for short-circuit reads
 *	use.h      passes on what programs use
 *	check_hint.h whether an open has to check the version
 *	mappings.h files that are mapped but no longer open
 *	busiest.h  statistics of the most opened files
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/fetcher.h"
#include "worker/load/loads.h"
#include "worker/read/busiest.h"
#include "worker/read/check_hint.h"
#include "worker/read/grants.h"
#include "worker/read/mappings.h"
#include "worker/read/use.h"
#include "worker/replicas/replicas.h"

struct reads_options {
	struct budget *budget;
	struct fetcher *fetcher;
	struct loads *loads;       /* slowed down while clients read */
	struct replicas *replicas; /* counts the uses of each block */
};

struct reads {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct budget *budget;
	struct fetcher *fetcher;
	struct loads *loads;
	struct replicas *replicas;

	uint64_t bytes;      /* requested by the `read` calls in progress */
	struct list waiting; /* calls that would exceed the limit on `bytes` */
	bool starting;       /* A caller up the stack is starting them. */
	struct grant_table grants;
	struct mappings mappings;
	struct busiest busiest;
	struct check_hints check_hints;
};

/* `reads` must be zeroed. */
void reads_init(struct reads *reads, struct worker_env *env,
		const struct reads_options *o);
/* Releases all grants and stops the timers, once the RPC server is closed. */
void reads_stop(struct reads *reads);
void reads_close(struct reads *reads);

void serve_open(struct reads *reads, struct rpc_call *call,
		const struct open_request *req);
/* Counts the open that a `read` call stands for. */
void reads_count_open(struct reads *reads, uint64_t id);
void serve_read(struct reads *reads, struct rpc_call *call,
		const struct read_request *req);
/* `tickets` is for the reply. */
void serve_release(struct reads *reads, struct rpc_call *call,
		   const struct release_request *req,
		   schema_ticket_array tickets);
void serve_busiest(struct reads *reads, struct rpc_call *call,
		   const struct busiest_request *req);
