/*
 * A fake cluster for the tests of the file writer: a master that has one file,
 * and workers that keep drafts (data being written) in memory.  Each process
 * has its own simulated loop.
 */
#pragma once

#include "client/write/writer.h"
#include "lib/sim_net.h"
#include "rpc/server.h"

enum { FAKE_INO = 77, FAKE_WORKERS = 3, FAKE_COMMITS = 4096 };

struct content {
	uint8_t *bytes;
	uint64_t len;
};

void content_edit(struct content *c, const struct edit *e);

struct fake_draft {
	struct fake_draft *next;
	uint64_t name, base_mark, mark, sealed;
	struct content now;
	struct edit *edits; /* after `base_mark`, without their data */
	bool closed;
};

struct fake_process {
	struct fake_cluster *cluster;
	struct loop *loop;
	struct rpc_server *server; /* NULL while the process is down */
	uint32_t id;               /* 0: the master */
	char address[16];
	struct fake_draft *drafts;
	int refusal;       /* the error that draft_write returns, or 0 */
	bool stopping;     /* its replies say so */
	bool holds_copies; /* draft_copy runs until it is cancelled */
	bool holds_writes; /* so does draft_write, as with a hung disk */
	struct rpc_call *held_copy;
	/* Edit number `repeated` is applied, but has to be sent again. */
	uint64_t repeated;
	unsigned writes, copies;
};

struct fake_cluster {
	struct sim_net *net;
	struct loop *loop; /* for its clock */
	struct fake_process master, worker[FAKE_WORKERS];
	unsigned n_workers; /* in the worker set */
	struct write_plan plan;
	bool unsynced_copies; /* are expected, because a worker stops */

	/* The file.  Only its current version can be read. */
	uint64_t version;
	struct content content;
	unsigned sealed_on;     /* workers that had synced the last commit */
	uint8_t flags;          /* of that commit */
	bool removed, replaced; /* `replaced`: directly in its storage */
	struct {
		struct origin origin;
		struct attr attr;
	} commits[FAKE_COMMITS];
	unsigned n_commits;
	bool forgetful; /* the master cannot recognize a resent commit */

	unsigned persists;      /* calls */
	uint32_t storage_fails; /* with this errno; or 0 */
};

void fake_cluster_init(struct fake_cluster *f, uint64_t seed);
void fake_cluster_close(struct fake_cluster *f);

void fake_process_start(struct fake_process *p);
void fake_process_stop(struct fake_process *p);
/* Simulates a power cut that loses all drafts. */
void fake_process_forget(struct fake_process *p);
unsigned fake_open_drafts(const struct fake_cluster *f);

struct attr fake_attr(const struct fake_cluster *f);
