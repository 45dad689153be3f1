/*
 * A simulated cluster of stand-ins for writers: a master that has one file, and
 * workers that keep drafts in memory, each process on its own loop.
 */
#pragma once

#include "client/writer.h"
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
	struct edit *edits; /* behind `base_mark`, without their bytes */
	bool closed;
};

struct fake_process {
	struct fake_cluster *cluster;
	struct loop *loop;
	struct rpc_server *server; /* NULL: it is down */
	uint32_t id;               /* 0: the master */
	char address[16];
	struct fake_draft *drafts;
	int refusal; /* of draft_write; or 0 */
	unsigned writes, copies;
};

struct fake_cluster {
	struct sim_net *net;
	struct loop *loop; /* for its clock */
	struct fake_process master, worker[FAKE_WORKERS];
	unsigned n_workers; /* in the set */
	struct write_plan plan;

	/* The file.  Its versions before this one cannot be read. */
	uint64_t version;
	struct content content;
	unsigned sealed_on;     /* so many workers, when it was committed */
	uint8_t flags;          /* of that commit */
	bool removed, replaced; /* the latter in its storage */
	struct {
		struct origin origin;
		struct attr attr;
	} commits[FAKE_COMMITS];
	unsigned n_commits;
	bool forgetful; /* it cannot tell whether a commit has come before */

	unsigned persists;      /* calls */
	uint32_t storage_fails; /* with this errno; or 0 */
};

void fake_cluster_init(struct fake_cluster *f, uint64_t seed);
void fake_cluster_close(struct fake_cluster *f);

void fake_process_start(struct fake_process *p);
void fake_process_stop(struct fake_process *p);
/* As after a power cut that has left nothing. */
void fake_process_forget(struct fake_process *p);
unsigned fake_open_drafts(const struct fake_cluster *f);

struct attr fake_attr(const struct fake_cluster *f);
