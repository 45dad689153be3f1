/*
 * Declarations shared by the files of client/.
 *
 * run.c sends operations, and referrals.c follows the leader's referrals.
 * read.c splits reads into pieces (piece.c).  grants.c caches the descriptors
 * of short-circuit reads, and granted.c reads them.  in_use.c reports open
 * files to workers.  writer.c writes files, with draft.c and merge.c, and
 * open_drafts.c reports their drafts to workers.
 */
#pragma once

#include <stdatomic.h>

#include "base/map.h"
#include "client/calls/referrals.h"
#include "client/client.h"
#include "client/read/local_replicas.h"
#include "cluster/cluster.h"
#include "core/policy/latency.h"

#define CLIENT_WAIT_MS  30000
#define CLIENT_READ_MAX (4u << 20) /* bytes of one read call */

/* A batch of drafts to report to their workers. */
struct draft_uses {
	struct draft_use {
		uint32_t worker;
		uint64_t draft;
	} *at;
	size_t n, room;
};

struct open_drafts {
	struct list open; /* struct draft */
	struct draft_uses closed;
	struct timer open_timer, closed_timer;
	unsigned calls; /* in flight, of those that are not retried */
	void (*finished)(void *owner); /* from writers_finish(), or NULL */
	void *finished_owner;
};

struct client {
	struct loop *loop;
	struct rpc_identity identity;
	uint8_t joined[16]; /* the cluster that our ids are of */
	struct cluster cluster;
	uint64_t id, sequence;
	bool closed;
	unsigned refs;             /* our owner, and each call and read */
	struct list reads;         /* of granted files */
	struct latency latency[3]; /* of short reads, longer and long ones */
	struct hedge_budget hedge_budget;
	/* Blocks whose rest was cached when they were last read, by a hash, and
	 * the bytes asked of them: see piece_lane(). */
	uint32_t cached_blocks[64];
	uint64_t cached_bytes;

	/* Granted descriptors, least recently used first. */
	struct workpool *disk;
	unsigned max_grants, n_grants;
	struct map grants;
	struct list lru;
	struct timer sweep;
	bool sweeping;
	struct list opened; /* since the workers were told */
	struct timer tell;
	bool telling;
	/* A grant is asked for late, or may be again from `late_ms` on. */
	struct client_grant_ask late;
	uint64_t late_ms;

	struct {
		/* The workers of recently reported files, by file id. */
		struct map recent, older;
		uint64_t aged_ms;
		struct map used;    /* struct client_file, not yet reported */
		struct timer timer; /* runs while `used` has entries */
		/* The shortest interval that a worker wants, and that worker.
		 */
		uint32_t report_ms, report_worker;
		bool (*is_open)(void *owner, uint64_t id);
		void *owner;
	} in_use;

	struct local_reports local;
	struct open_drafts drafts;
	unsigned keep_reports; /* in flight, of keep_entries.c */
	struct referrals referrals;
};

void client_put(struct client *c);

/* ---- read.c ---- */

void reads_cancel(struct client *c);

/* ---- in_use.c ---- */

/* Keeps and renews the tickets for writing these files, whose ids are inos. */
void in_use_report_writing(struct client *c, const struct client_file *files,
			   size_t n);
/* A file was opened, and only `worker` knows.  0 stands for the home of its
 * first block. */
void in_use_note_opened_at(struct client *c, struct client_file file,
			   uint32_t worker);
/* Takes `report_ms` from a worker's reply. */
/* Reports at once which of these granted files are in use. */
void in_use_report_recalled(struct client *c, uint32_t worker,
			    schema_u64_array ids);
void in_use_set_interval(struct client *c, uint32_t worker, uint32_t ms);
void in_use_reports_init(struct client *c);
void in_use_reports_close(struct client *c);

/* ---- keep_entries.c ---- */

/* Tells the leader that these files are open. */
void keep_entries_report(struct client *c, const struct client_file *files,
			 size_t n);

/* ---- open_drafts.c ---- */

struct draft;

void open_drafts_init(struct client *c);
void open_drafts_end(struct client *c);
/* The draft counts as open until its `link` is removed from the list. */
void open_drafts_add(struct client *c, struct draft *d);
void open_drafts_close(struct client *c, uint32_t worker, uint64_t draft);

/* ---- grants.c ---- */

void client_grants_close(struct client *c);
/* Files that are granted no longer, or are in use.  Not told again: if the
 * worker is gone, so is what it granted. */
void grants_tell(struct client *c, uint32_t worker,
		 const struct release_request *req);
/* The worker has taken them all back. */
void grants_forget(struct client *c, uint32_t worker);
void client_grants_let_go(struct client *c, uint32_t worker,
			  const struct let_go_notice *notice);
